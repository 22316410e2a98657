class CreateUsers < ActiveRecord::Migration[6.1]
  def change
    create_table :users do |t|
      t.string :email, :encrypted_password, :reset_password_token
      t.datetime :reset_password_sent_at
    end
  end
end
