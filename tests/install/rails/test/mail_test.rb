require "test_helper"

class MailTest < ActiveSupport::TestCase
  include ActionMailer::TestHelper

  test "the list of deliveries has the mail" do
    assert_difference("ActionMailer::Base.deliveries.size") { NewsMailer.news.deliver_now }
  end

  test "another delivery method still gets its job" do
    assert_enqueued_emails(1) { NewsMailer.news.deliver_later }
  end

  test "Postrider records the mail" do
    NewsMailer.news(delivery_method: :postrider).deliver_now
    assert_equal 1, ApplicationRecord.connection.select_value("select count(*) from postrider.deliveries")
  end
end
