Rails.application.routes.draw { devise_for :users }
