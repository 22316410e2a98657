#![allow(clippy::unwrap_used)]

use mail_parser::MessageParser;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;
use crate::identity::email_address::EmailAddress;

fn message(text: &str) -> Message {
    let address = EmailAddress::parse("ada@mail.example").unwrap();
    let bytes = text.replace('\n', "\r\n").into_bytes();
    Message { from: address.clone(), to: address, needs_smtputf8: true, bytes }
}

fn encode(text: &str) -> String {
    String::from_utf8(message(text).to_seven_bit().unwrap().bytes).unwrap().replace("\r\n", "\n")
}

/// The content of each part, also in enclosed messages.
fn part_contents(message: &mail_parser::Message<'_>) -> Vec<Vec<u8>> {
    let leaves = message.parts().filter(|part| !part.is_multipart() && !part.is_message());
    leaves.map(|part| part.decoded().into_owned()).collect()
}

#[test]
fn a_text_without_mime_headers_gets_them() {
    assert_eq!(
        encode("Subject: Hi\n\nGrüße aus der alten Stadt\n"),
        "Subject: Hi\nMIME-Version: 1.0\nContent-Type: text/plain; charset=utf-8\n\
         Content-Transfer-Encoding: quoted-printable\n\nGr=C3=BC=C3=9Fe aus der alten Stadt\n"
    );
}

#[test]
fn only_the_parts_that_need_it_change() {
    let around = |encoding: &str, preamble: &str, second: &str| {
        format!(
            "MIME-Version: 1.0\nContent-Type: Multipart/Mixed; boundary=b\n{TRANSFER_ENCODING_HEADER}: {encoding}\n\n{preamble}--b\n\n\
             --bb\n\n--b \nContent-Type: image/png\n{TRANSFER_ENCODING_HEADER}: {second}\n--b--\nThe end\n"
        )
    };
    assert_eq!(encode(&around("8bit", "Für alte Programme\n", "8Bit\n\né")), around("7bit", "", "base64\n\nw6k=\n"));
}

#[test]
fn signed_and_malformed_content_stays_as_it_is() {
    assert_eq!(message("Subject: Hi\n\nHello\n").to_seven_bit(), None);
    assert_eq!(message("DKIM-Signature: v=1\n\nGrüße\n").to_seven_bit(), None);
    for given in [
        "Content-Type: multipart/signed; boundary=b\n\n--b\n\nGrüße\n--b--\n",
        "Content-Type: multipart/mixed; boundary=b\n\nGrüße\n",
        "Content-Type: multipart/mixed\n\n--\n\nGrüße\n",
        "Content-Type: message/partial\n\nGrüße\n",
        "Content-Transfer-Encoding: x-uuencode\n\nGrüße\n",
        "To: josé@mail.example\n\nHello\n",
    ] {
        assert_eq!(encode(given), given);
    }
    let deep = format!("{}\nGrüße\n", "Content-Type: message/rfc822\n\n".repeat(10_000));
    assert!(encode(&deep).ends_with("\n\nGrüße\n"));
}

#[test]
fn a_soft_line_break_makes_no_delimiter() {
    for indent in 60..80 {
        let text = format!("{}--b\n{}é", "x".repeat(indent), "y".repeat(60));
        let sent = encode(&format!("Content-Type: multipart/mixed; boundary=b\n\n--b\n\n{text}\n--b--\n"));
        assert_eq!(sent.matches("\n--b").count(), 2, "{sent}");
    }
}

#[test]
fn texts_names_and_file_names_in_headers_are_encoded() {
    let file = "Rechnung für März und die Monate davor.pdf";
    let given = message(&format!(
        "From: \"Mühle, Alt\" <post@bücher.example>\nTo: Zoë <zoe@mail.example>,\n bob@mail.example\n\
         Subject: =?utf-8?q?Gr=C3=BC=C3=9Fe?= aus\n der Mühle\nContent-Type: application/pdf\n\
         Content-Disposition: attachment; size=1; filename=\"{file}\"\n\nx\n"
    ));
    let sent = given.to_seven_bit().unwrap();
    assert!(is_seven_bit_safe(&sent.bytes) && !sent.needs_smtputf8, "{}", String::from_utf8_lossy(&sent.bytes));
    let read = MessageParser::new().parse(&sent.bytes).unwrap();
    let from = read.from().unwrap().first().unwrap();
    assert_eq!((from.name(), from.address()), (Some("Mühle, Alt"), Some("post@xn--bcher-kva.example")));
    assert_eq!(read.to(), MessageParser::new().parse(&given.bytes).unwrap().to());
    assert_eq!((read.subject(), read.attachment_name()), (Some("Grüße aus der Mühle"), Some(file)));
    assert!(message("To: josé@mail.example\n\nx\n").to_seven_bit().unwrap().needs_smtputf8);
}

/// A part or a message, with parts of its own.
fn arbitrary_entity() -> impl Strategy<Value = String> {
    let line = prop_oneof![4 => "[a-c é世=.\t]{0,90}[a-c]", 1 => "[a-c]{995,1002}", 1 => Just(String::new())];
    let kind = prop_oneof![Just("text/plain; charset=utf-8"), Just("application/pdf")];
    let leaf = (kind, vec(line, 1..4), 0..3).prop_map(|(kind, lines, encoding)| {
        let text = lines.join("\n");
        let (encoding, text) = match encoding {
            0 => ("8bit", text),
            1 => ("base64", encodify::base64::STANDARD.encode(&text)),
            _ => ("quoted-printable", text.replace('=', "=3D")),
        };
        format!("Content-Type: {kind}\n{TRANSFER_ENCODING_HEADER}: {encoding}\n\n{text}")
    });
    leaf.prop_recursive(3, 12, 3, |inner| {
        (vec(inner, 1..4), any::<u32>(), any::<bool>()).prop_map(|(parts, number, is_enclosed)| {
            let parts: String = parts.iter().map(|part| format!("--b{number}x\n{part}\n")).collect();
            let enclosing = if is_enclosed { "Content-Type: message/rfc822\n\nSubject: Hi\n" } else { "" };
            format!("{enclosing}Content-Type: multipart/mixed; boundary=b{number}x\n\n{parts}--b{number}x--")
        })
    })
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(6152),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn a_reader_sees_the_same_content(entity in arbitrary_entity()) {
        let given = message(&format!("Subject: Grüße\n{entity}\n"));
        let sent = given.to_seven_bit().unwrap();
        prop_assert!(is_seven_bit_safe(&sent.bytes));
        let read = |message: &Message| part_contents(&MessageParser::new().parse(&message.bytes).unwrap());
        prop_assert_eq!(read(&sent), read(&given), "{}", String::from_utf8_lossy(&sent.bytes));
    }
}
