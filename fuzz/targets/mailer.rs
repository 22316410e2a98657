//! The mailer and the checks that the targets for mail share.

use std::sync::LazyLock;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use postrider::actors::DeliveryId;
use postrider::channels::mail::content::{Letterhead, Renderer};
use postrider::channels::mail::{EmailAddress, Mailbox, Mailer, Message, SealKey, fuzzed_message};
use postrider::keys::link_key::LinkKey;

pub const RECIPIENT: &str = "user@rcpt.example";
const DOMAIN: &str = "sender.example";

static MAILER: LazyLock<Mailer> = LazyLock::new(|| {
    let address = EmailAddress::parse(&format!("noreply@{DOMAIN}")).expect("an address");
    let letterhead = Letterhead { service: "Example".into(), home: format!("https://{DOMAIN}/") };
    let renderer = Renderer::new(&letterhead).expect("the built-in templates");
    Mailer::new(Mailbox { name: None, address }, renderer, None).with_seal_keys(vec![key()])
});

pub fn key() -> SealKey {
    SealKey::new(&LinkKey::from_bytes(&[7; 32]).expect("32 bytes")).expect("a key")
}

/// The message of a payload that has `content` in the field `name`.
pub fn message(name: &str, content: &[u8]) -> Option<Message> {
    let content = BASE64_STANDARD.encode(content);
    let envelope = format!(r#""kind": "mail", "address": "{RECIPIENT}", "recipients": ["{RECIPIENT}"]"#);
    let payload = format!(r#"{{"account": "", "message": {{{envelope}, "{name}": "{content}"}}}}"#);
    fuzzed_message(&MAILER, DeliveryId::generate(), &payload)
}

pub fn check(message: &Message) {
    assert_eq!((message.from().domain(), message.to().to_string().as_str()), (DOMAIN, RECIPIENT));
    let text = String::from_utf8_lossy(message.bytes()).to_ascii_lowercase();
    assert!(!text.replace("\r\n", "").contains(['\r', '\n', '\0']), "a lone line end");
    assert!(message.bytes().split(|byte| *byte == b'\n').all(|line| line.len() <= 999), "a long line");
    let (header, _) = text.split_once("\r\n\r\n").expect("the end of the header");
    let count = |name: &str| header.split("\r\n").filter(|line| line.starts_with(name)).count();
    assert_eq!((count("from:"), count("bcc:")), (1, 0));
    assert!(count("date:") > 0 && count("message-id:") > 0);
}
