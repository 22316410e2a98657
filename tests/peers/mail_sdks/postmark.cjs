// Sends the mail of main.py with Postmark's SDK. Its constructors choose the names of the fields.
const { Attachment, Header, Message, Models, ServerClient } = require("postmark");

const [requestHost, token, messageId] = process.argv.slice(2);
const unset = undefined;
const invoice = new Attachment("März.pdf", btoa("%PDF"), "application/pdf");
// The constructor sets it to null, which means the same as no field.
delete invoice.ContentID;
const message = new Message(
  '"Mühle, Inc." <post@mill.example>',
  "Grüße",
  '<img src="cid:logo">',
  "One\r\nTwo",
  "ada@rcpt.example",
  unset,
  unset,
  "Help <help@mill.example>",
  unset,
  unset,
  Models.LinkTrackingOptions.None,
  [
    new Header("X-PM-KeepID", "true"),
    new Header("Message-ID", messageId),
    new Header("Auto-Submitted", "auto-generated"),
  ],
  [new Attachment("logo.png", btoa("PNG"), "image/png", "cid:logo"), invoice],
);
new ServerClient(token, { useHttps: false, requestHost }).sendEmail(message);
