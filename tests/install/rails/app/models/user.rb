class User < ApplicationRecord
  devise :database_authenticatable, :recoverable

  # FROM THE MANUAL
end
