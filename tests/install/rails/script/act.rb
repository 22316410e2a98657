# Does what tests/install/rails_laravel.py names in the first argument.
action, argument = ARGV
add_user = -> { User.create!(email: argument, password: SecureRandom.hex) }

case action
when "versions"
  puts "Rails #{Rails.version}, Devise #{Gem.loaded_specs["devise"].version}, Ruby #{RUBY_VERSION}"
when "reset"
  add_user.call
  ActionDispatch::Integration::Session.new(Rails.application).post("/users/password", params: { user: { email: argument } })
when "owner"
  puts User.with_reset_password_token(argument.delete_prefix("token=")).email
when "rollback"
  user = add_user.call
  User.transaction do
    user.send_reset_password_instructions
    raise ActiveRecord::Rollback
  end
when "later"
  ActiveJob::Base.queue_adapter = :test
  user = add_user.call
  %i[deliver_later deliver_later!].each do |deliver|
    User.transaction do
      Devise.mailer.reset_password_instructions(user, "rolled-back").public_send(deliver)
      raise ActiveRecord::Rollback
    end
  end
  User.transaction { Devise.mailer.reset_password_instructions(user, "committed").deliver_later(queue: "mail") }
  NewsMailer.news(subject: "in an hour").deliver_later(wait: 1.hour)
  NewsMailer.with(edition: 2).news(subject: "tomorrow").deliver_later!(wait_until: 1.day.from_now)
  ActiveJob::Base.queue_adapter.enqueued_jobs.each { |job| puts job[:args].to_json[/rolled-back|committed|in an hour|tomorrow/] }
when "news"
  bcc = Array.new(Integer(argument)) { |number| "hidden#{number}@example.com" }
  NewsMailer.news(bcc: bcc, delivery_method_options: { bulk: true, reference: "news" }).deliver_now
when "refused"
  User.transaction do
    NewsMailer.news(to: "#{"a" * 65}@example.com").deliver_now
  rescue ActiveRecord::StatementInvalid => error
    puts error.message
    add_user.call
  end
when "from", "sender", "to"
  begin
    NewsMailer.news(action.to_sym => argument).deliver_now
  rescue RuntimeError => error
    puts error.message
  end
when "failed_reset"
  begin
    add_user.call.send_reset_password_instructions
  rescue RuntimeError => error
    puts error.message
  end
  puts "tokens: #{User.where(email: argument).where.not(reset_password_token: nil).count}"
end
