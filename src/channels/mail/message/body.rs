//! Writes the body as a text, as HTML, or as both, and then the attachments. Given both, a mail client shows either the
//! text or the HTML (RFC 2046 5.1.4).

use encodify::base64::MIME;
use encodify::qp;
use mail_send::mail_builder::headers::content_type::ContentType;
use mail_send::mail_builder::mime::MimePart;

use super::{Attachment, Draft};

const MULTIPART_ALTERNATIVE: &str = "multipart/alternative";

/// The parts of a draft that are sent.
#[derive(Clone, Copy)]
pub(super) enum BodyFormat {
    Text,
    Html,
    Both,
}

impl BodyFormat {
    /// Writes the body's own headers, an empty line and its parts, all in lines of at most 76 octets.
    pub(super) fn write(self, draft: &Draft<'_>, files: Vec<Attachment>, output: &mut Vec<u8>) {
        // Quoted-printable and base64 never contain `=_` (RFC 2045 6.7), and every part uses one of them. So no part
        // can contain a boundary. It is derived from the delivery, so that each attempt sends the same bytes.
        let multipart = |kind: &'static str, mark: &str| {
            ContentType::new(kind).attribute("boundary", format!("=_{mark}{}", draft.delivery))
        };

        let text = || encode_part("text/plain", draft.text);
        let html = || encode_part("text/html", draft.html);
        let (mut body, root) = match self {
            Self::Text => (text(), "text/plain"),
            Self::Html => (html(), "text/html"),
            // The plainest part comes first (RFC 2046 5.1.4).
            Self::Both => {
                (MimePart::new(multipart(MULTIPART_ALTERNATIVE, ""), vec![text(), html()]), MULTIPART_ALTERNATIVE)
            }
        };

        let (images, others): (Vec<_>, Vec<_>) = files.into_iter().partition(Attachment::is_inline);
        let related = multipart("multipart/related", "related_").attribute("type", root);
        for (content_type, files) in [(related, images), (multipart("multipart/mixed", "mixed_"), others)] {
            if !files.is_empty() {
                let parts = [body].into_iter().chain(files.into_iter().map(Attachment::into_part));
                body = MimePart::new(content_type, parts.collect::<Vec<_>>());
            }
        }
        body.write_part(output);
    }
}

/// Writes one part in the shorter of the two encodings. Even short plain ASCII is encoded.
fn encode_part(content_type: &'static str, content: &str) -> MimePart<'static> {
    // The canonical form of text ends lines in CRLF (RFC 2046 4.1.1).
    let content = content.replace("\r\n", "\n").replace('\r', "\n").replace('\n', "\r\n");
    let (encoding, encoded) = match qp::BODY.encoded_len_within(&content, MIME.encoded_len(content.len())) {
        Some(_) => ("quoted-printable", qp::BODY.encode(&content)),
        None => ("base64", MIME.encode(&content)),
    };
    MimePart::new(content_type, encoded).transfer_encoding(encoding)
}
