//! Writes the body as a text, as HTML, or as both. A mail client shows one of the two (RFC 2046 5.1.4).

use encodify::base64::MIME;
use encodify::qp;
use mail_send::mail_builder::headers::content_type::ContentType;
use mail_send::mail_builder::mime::MimePart;
use postrider_actors::DeliveryId;

use super::Draft;

/// The parts of a draft that are sent.
#[derive(Clone, Copy)]
pub(super) enum Body {
    Text,
    Html,
    Both,
}

impl Body {
    /// Writes the body's own headers, an empty line and its parts, all in lines of at most 76 octets.
    pub(super) fn write(self, draft: &Draft<'_>, output: &mut Vec<u8>) {
        let body = match self {
            Self::Text => part("text/plain", draft.text),
            Self::Html => part("text/html", draft.html),
            Self::Both => alternatives(draft.delivery, draft.text, draft.html),
        };
        body.write_part(output);
    }
}

fn alternatives(delivery: DeliveryId, text: &str, html: &str) -> MimePart<'static> {
    // Quoted-printable and base64 never contain `=_` (RFC 2045 6.7), and every part uses one of them. So no part can
    // contain the boundary. It is derived from the delivery, so that each attempt sends the same bytes.
    let boundary = format!("=_{delivery}");
    let content_type = ContentType::new("multipart/alternative").attribute("boundary", boundary);
    // The plainest part comes first (RFC 2046 5.1.4).
    MimePart::new(content_type, vec![part("text/plain", text), part("text/html", html)])
}

/// Writes one part in the shorter of the two encodings. Even short plain ASCII is encoded.
fn part(content_type: &'static str, content: &str) -> MimePart<'static> {
    // The canonical form of text ends lines in CRLF (RFC 2046 4.1.1).
    let content = content.replace("\r\n", "\n").replace('\r', "\n").replace('\n', "\r\n");
    let (encoding, encoded) = match qp::BODY.encoded_len_within(&content, MIME.encoded_len(content.len())) {
        Some(_) => ("quoted-printable", qp::BODY.encode(&content)),
        None => ("base64", MIME.encode(&content)),
    };
    MimePart::new(content_type, encoded).transfer_encoding(encoding)
}
