Devise.setup do |config|
  require "devise/orm/active_record"
  config.secret_key = Rails.application.secret_key_base
  config.mailer_sender = "Shop <no-reply@shop.example>"
end
