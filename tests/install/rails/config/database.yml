# The variables of libpq name the server.
development:
  adapter: postgresql
  database: <%= ENV.fetch("SHOP_DATABASE") %>
test:
  adapter: postgresql
  database: <%= ENV.fetch("SHOP_DATABASE") %>_test
