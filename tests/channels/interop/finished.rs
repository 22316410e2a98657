//! Files, and finished 8-bit messages, through Postfix with and without 8BITMIME. Python's e-mail package and dkimpy read them.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use postrider::Channels;
use postrider::channels::Email;
use postrider::channels::mail::{Attachment, DkimSigner, Mail, Mailer};
use postrider::identity::ReferenceDirectory;
use postrider::keys::signing::{SigningAlgorithm, SigningKey};
use postrider::send::Outbox;
use serde_json::json;

use crate::interop::postfix::PASSWORD;
use crate::interop::relay::{Relaying, relay};
use crate::mail::delivery::fixture::MailFixture;
use crate::mail::message::reader::Reader;
use crate::mail::message::sample::address;
use support::peer::Peer;

const TEXT: &str = "Grüße aus der Mühle, und bis zum nächsten Mal";
const FILE: &str = "Größe;Preis";
const OWN_HEADERS: [&str; 5] = ["List-Id", "References", "In-Reply-To", "Feedback-ID", "Precedence"];

fn mime(kind: &str) -> String {
    let own: String = OWN_HEADERS.iter().map(|name| format!("{name}: <1@id.example>\n")).collect();
    format!(
        "From: Mühle <post@id.example>\nSubject: Grüße\n{own}X-Relay-Option: 1\nMIME-Version: 1.0\n\
         Content-Type: multipart/{kind}; boundary=b\n\n\
         --b\nContent-Type: text/plain; charset=utf-8\nContent-Transfer-Encoding: 8bit\n\n{TEXT}\n\
         --b\nContent-Type: application/octet-stream; name=\"Größen.csv\"\nContent-Transfer-Encoding: 8bit\n\n{FILE}\n--b--\n"
    )
}

/// Sends each message to one mailbox. Returns the errors.
async fn send(world: &MailFixture, mailer: Mailer, messages: &[String]) -> Vec<String> {
    for mime in messages {
        Outbox::new().send(&mut world.connect().await, Mail::mime(mime.clone()).to("someone@mail.test")).await.unwrap();
    }
    let subsystem = world.start_with(Channels::new(vec![Arc::new(Email::without_links(mailer))]).unwrap()).await;
    world.settled().await;
    subsystem.shut_down().await;
    let errors = sqlx::query_scalar("select last_error from postrider.deliveries where status = 'failed'");
    errors.fetch_all(world.database.pool()).await.unwrap()
}

fn assert_same_in_seven_bits(delivered: &[u8]) {
    assert!(delivered.is_ascii(), "{}", String::from_utf8_lossy(delivered));
    let read = Reader::start().read_bytes(delivered);
    assert_eq!((read.mailbox("from"), read.value("subject")), (("Mühle", "post@id.example"), "Grüße"));
    assert_eq!([&read.parts[0].content, &read.parts[1].content], [TEXT, FILE]);
    assert_eq!(read.defects, Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_relay_without_8bitmime_gets_seven_bits_unless_the_content_is_signed() {
    let (world, relaying) = (MailFixture::new(Arc::new(ReferenceDirectory)).await, Relaying::new().await);
    let smtp = relaying.smtp_at(&relay("smtp", PASSWORD, relaying.postfix.ports.bare));
    assert_eq!(send(&world, world.mailer(Some(smtp)), &[mime("mixed"), mime("signed")]).await, ["no_8bitmime"]);
    assert_same_in_seven_bits(&relaying.postfix.messages("someone@mail.test", 1).await[0]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_signature_is_made_over_seven_bits_and_covers_the_callers_headers() {
    let (world, relaying) = (MailFixture::new(Arc::new(ReferenceDirectory)).await, Relaying::new().await);
    let key = SigningKey::generate(SigningAlgorithm::EdDsa).unwrap();
    let private_key = key.to_pkcs8_pem().unwrap();
    let signer = Arc::new(DkimSigner::new("id.example", "s1", key).unwrap());
    let mailer = world.mailer(Some(relaying.smtp())).signing(Arc::clone(&signer));
    let mailer = mailer.with_bounce_address(address("back@id.example"));
    assert_eq!(send(&world, mailer, &[format!("References: <0@id.example>\n{}", mime("mixed"))]).await, [""; 0]);
    let delivered = relaying.postfix.messages("someone@mail.test", 1).await.remove(0);
    assert_same_in_seven_bits(&delivered);
    let delivered = String::from_utf8(delivered).unwrap();
    assert!(delivered.starts_with("Return-Path: <back@id.example>\n"), "{delivered}");

    let mut verifier = Peer::start("verify_dkim.py");
    let mut is_valid = |message: &str| {
        let (message, name) = (STANDARD.encode(message), signer.record_name());
        verifier.ask(&json!({ "message": message, "private_key": &*private_key, "name": name }))["valid"] == true
    };
    assert!(is_valid(&delivered) && is_valid(&delivered.replace("X-Relay-Option: 1\n", "")), "{delivered}");
    assert!(!is_valid(&delivered.replace("<0@", "<2@")), "a header that stands twice is signed twice");
    for name in OWN_HEADERS {
        assert!(!is_valid(&delivered.replace(&format!("{name}: <1@"), &format!("{name}: <2@"))), "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_pdf_opens_from_the_mailbox_and_its_signature_holds() {
    let (world, relaying) = (MailFixture::new(Arc::new(ReferenceDirectory)).await, Relaying::new().await);
    let key = SigningKey::generate(SigningAlgorithm::EdDsa).unwrap();
    let private_key = key.to_pkcs8_pem().unwrap();
    let signer = Arc::new(DkimSigner::new("id.example", "s1", key).unwrap());
    let pdf = format!("%PDF-1.7\n{}%%EOF\n", "% 0123456789ü\n".repeat(20_000));
    let mail = Mail::new("Invoice 7", "See the file.").to("someone@mail.test");
    let mail = mail.with_attachment(Attachment::new("Größe.pdf", "application/pdf", &pdf));
    Outbox::new().send(&mut world.connect().await, mail).await.unwrap();
    assert_eq!(send(&world, world.mailer(Some(relaying.smtp())).signing(Arc::clone(&signer)), &[]).await, [""; 0]);

    let delivered = relaying.postfix.messages("someone@mail.test", 1).await.remove(0);
    let read = Reader::start().read_bytes(&delivered);
    assert!(read.parts[1].content == pdf && read.defects.is_empty(), "{:?}", read.defects);
    let question =
        json!({ "message": STANDARD.encode(delivered), "private_key": &*private_key, "name": signer.record_name() });
    assert_eq!(Peer::start("verify_dkim.py").ask(&question)["valid"], true);
}
