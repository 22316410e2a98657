require "rails"
require "active_record/railtie"
require "action_controller/railtie"
require "action_mailer/railtie"
require "rails/test_unit/railtie"
require "devise"

module Shop
  class Application < Rails::Application
    config.load_defaults Rails::VERSION::STRING.to_f
    config.eager_load = false
    config.hosts.clear
    config.action_controller.allow_forgery_protection = false
    config.active_record.schema_format = ENV.fetch("SHOP_SCHEMA_FORMAT", "ruby").to_sym
    config.action_mailer.default_url_options = { host: "shop.example" }
    # A new application has these two in config/environments.
    config.action_mailer.raise_delivery_errors = false
    config.action_mailer.delivery_method = :test if Rails.env.test?
  end
end
