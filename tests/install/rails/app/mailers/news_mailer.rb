class NewsMailer < ActionMailer::Base
  def news(**options)
    attachments["bytes.bin"] = (0..255).to_a.pack("C*")
    mail(from: "Shop <news@shop.example>", to: "o'neil@example.com", subject: "Grüße ✓", **options) do |format|
      format.text { render plain: "Grüße?\n.\nEnde" }
      format.html { render html: "<p>Grüße</p>".html_safe }
    end
  end
end
