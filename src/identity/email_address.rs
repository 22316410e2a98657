//! Checks addresses by the rules of SMTP (RFC 5321 4.1.2, RFC 6531 3.3).

use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr};

use idna::AsciiDenyList;
use idna::uts46::{DnsLength, Hyphens, Uts46};
use postrider_actors::Reason;

/// The local part's limit in octets (RFC 5321 4.5.3.1.1).
const MAX_LOCAL_PART_BYTES: usize = 64;
/// The domain's limit in octets (RFC 5321 4.5.3.1.2).
const MAX_DOMAIN_BYTES: usize = 255;
/// The limit of a path in octets: the address with its `<` and `>` (RFC 5321 4.5.3.1.3).
const MAX_PATH_BYTES: usize = 256;
/// A longer text is refused before it is copied, as in `postrider.mail_address`. It leaves room for a long name.
const MAX_TYPED_BYTES: usize = 8192;

/// An address that a mail system accepts: `local-part@domain`, without a name, comments or white space around it.
///
/// Parsing removes the invisible characters that come along when an address is copied from a page, such as U+200B.
/// Otherwise the local part is kept as given, never encoded or normalised.
///
/// The local part may be a quoted string. Some phone companies gave
/// out addresses with dots that only a quoted string may have, such as `ada..l@phone.example`. Such a local part is
/// quoted, so it can be sent. The domain is an address literal (RFC 5321 4.1.3) or a name in lower case and in A-labels
/// (RFC 5890 2.3.2.1), so it needs no SMTP extension. No part holds a control character, a line break of any script,
/// `<` or `>`, not even inside quotes. So the address can be written into a command or a header as it is.
///
/// `Debug` shows no part of the address.
///
/// ```
/// use postrider::channels::mail::EmailAddress;
///
/// let address = EmailAddress::parse("josé@bücher.example")?;
/// assert_eq!(address.to_string(), "josé@xn--bcher-kva.example");
/// assert!(address.needs_smtputf8());
/// # Ok::<(), postrider::channels::mail::AddressError>(())
/// ```
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct EmailAddress {
    local_part: String,
    domain: String,
}

/// The fault of a text that is no address. It never shows any part of the text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum AddressError {
    /// There is no `@` outside quotes, or more than one, or nothing on one side of it.
    #[error("expected a name, an @ and a domain")]
    Syntax,
    /// A control character, a line break of any script, `<` or `>`.
    #[error("the address contains a control character, a line break, < or >")]
    Character,
    /// The local part is neither a dot-atom nor a quoted string (RFC 5321 4.1.2, RFC 6531 3.3).
    #[error("the part before the @ is not valid")]
    LocalPart,
    /// The local part is over 64 octets (RFC 5321 4.5.3.1.1).
    #[error("the part before the @ is longer than 64 bytes")]
    LocalPartTooLong,
    /// The domain is neither a host name (RFC 5891 if internationalised) nor an address literal (RFC 5321 4.1.3).
    #[error("the part after the @ is not a valid domain")]
    Domain,
    /// The domain is over 255 octets, or the address with `<` and `>` over 256 (RFC 5321 4.5.3.1).
    #[error("the address is too long")]
    TooLong,
}

impl From<AddressError> for Reason {
    fn from(_: AddressError) -> Self {
        Self::InvalidAddress
    }
}

impl EmailAddress {
    /// Parses an address.
    ///
    /// # Errors
    /// The first fault found, as a closed kind.
    pub fn parse(text: &str) -> Result<Self, AddressError> {
        check_typed_size(text)?;
        // A text that is an address only with its invisible characters keeps them. Earlier releases accepted it.
        Self::parse_exactly(&without_invisible(text)).or_else(|_| Self::parse_exactly(text))
    }

    pub(super) fn parse_exactly(text: &str) -> Result<Self, AddressError> {
        if text.chars().any(is_forbidden_char) {
            return Err(AddressError::Character);
        }
        let (local_part, domain) = split_local_and_domain(text)?;
        let local_part = parse_local_part(local_part)?;
        let domain = parse_domain(domain)?;
        if local_part.len() + "@".len() + domain.len() + "<>".len() > MAX_PATH_BYTES {
            return Err(AddressError::TooLong);
        }
        Ok(Self { local_part, domain })
    }

    /// Parses an address as people type it: perhaps with white space around it, or as `Name <address>`. Returns the
    /// name too.
    ///
    /// # Errors
    /// Those of [`EmailAddress::parse`]. A list of addresses is an error.
    pub fn parse_with_name(text: &str) -> Result<(Option<String>, Self), AddressError> {
        check_typed_size(text)?;
        Self::parse_stored(text)
    }

    /// Like [`parse_with_name`](Self::parse_with_name), for a recorded recipient, whose name may have any length.
    pub(crate) fn parse_stored(text: &str) -> Result<(Option<String>, Self), AddressError> {
        // The text as it was typed comes first, because a name in Hebrew or Arabic needs its marks of direction.
        Self::split_and_parse(text).or_else(|_| Self::split_and_parse(&without_invisible(text)))
    }

    fn split_and_parse(text: &str) -> Result<(Option<String>, Self), AddressError> {
        let text = text.trim_matches([' ', '\t', '\r', '\n']);
        let Some((name, address)) = text.strip_suffix('>').and_then(|rest| rest.rsplit_once('<')) else {
            return Ok((None, Self::parse(text)?));
        };
        let name = name.trim_end_matches(' ');
        let is_quoted = name.starts_with('"') && end_of_quotes(name) == Some(name.len());
        if name.chars().any(is_control_or_line_break) || !is_quoted && name.contains(['@', '<', '>']) {
            return Err(AddressError::Character);
        }
        let name = if is_quoted { unescape(&name[1..name.len() - 1]) } else { name.to_owned() };
        Ok((Some(name).filter(|name| !name.is_empty()), Self::parse(address)?))
    }

    /// The part before the `@`.
    pub fn local_part(&self) -> &str {
        &self.local_part
    }

    /// The part after the `@`, in A-labels.
    pub fn domain(&self) -> &str {
        &self.domain
    }

    /// Whether the local part is not ASCII. Such an address can go only to a relay that offers SMTPUTF8 (RFC 6531 3.2).
    pub fn needs_smtputf8(&self) -> bool {
        !self.local_part.is_ascii()
    }
}

fn check_typed_size(text: &str) -> Result<(), AddressError> {
    if text.len() > MAX_TYPED_BYTES { Err(AddressError::TooLong) } else { Ok(()) }
}

/// Removes soft hyphens, zero-width spaces, word joiners, byte-order marks and marks of direction, as
/// `postrider.mail_address` does. U+200C and U+200D stay, because Persian needs them.
pub(super) fn without_invisible(text: &str) -> String {
    text.replace(['\u{ad}', '\u{200b}', '\u{2060}', '\u{feff}'], "").replace(is_direction_mark, "")
}

fn is_direction_mark(character: char) -> bool {
    matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

fn is_forbidden_char(character: char) -> bool {
    is_control_or_line_break(character) || matches!(character, '<' | '>')
}

/// Splits the address at the `@` outside quotes.
fn split_local_and_domain(text: &str) -> Result<(&str, &str), AddressError> {
    let at = if text.starts_with('"') { end_of_quotes(text) } else { text.find('@') };
    let (local_part, rest) = text.split_at_checked(at.ok_or(AddressError::Syntax)?).ok_or(AddressError::Syntax)?;
    let domain = rest.strip_prefix('@').ok_or(AddressError::Syntax)?;
    if local_part.is_empty() || domain.is_empty() || domain.contains('@') {
        return Err(AddressError::Syntax);
    }
    Ok((local_part, domain))
}

/// The position after the quoted string that `text` starts with.
fn end_of_quotes(text: &str) -> Option<usize> {
    let mut escaped = false;
    for (at, character) in text.char_indices().skip(1) {
        match character {
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            '"' => return Some(at + 1),
            _ => {}
        }
    }
    None
}

/// The content of a quoted string without the backslashes that escape.
fn unescape(content: &str) -> String {
    let mut characters = content.chars();
    std::iter::from_fn(|| characters.next().and_then(|next| if next == '\\' { characters.next() } else { Some(next) }))
        .collect()
}

/// The local part as it is sent.
fn parse_local_part(text: &str) -> Result<String, AddressError> {
    let quoted = text.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    let is_valid = match quoted {
        Some(content) => is_quoted_content(content),
        None => text.chars().all(|c| c == '.' || is_atom_text(c)) && text.chars().any(is_atom_text),
    };
    if !is_valid {
        return Err(AddressError::LocalPart);
    }
    let needs_quotes = quoted.is_none() && text.split('.').any(str::is_empty);
    let local_part = if needs_quotes { format!("\"{text}\"") } else { text.to_owned() };
    if local_part.len() > MAX_LOCAL_PART_BYTES { Err(AddressError::LocalPartTooLong) } else { Ok(local_part) }
}

/// `atext` (RFC 5322 3.2.3), extended by every non-ASCII character (RFC 6531 3.3) except white space.
fn is_atom_text(character: char) -> bool {
    character.is_ascii_alphanumeric()
        || "!#$%&'*+-/=?^_`{|}~".contains(character)
        || !character.is_ascii() && !character.is_whitespace()
}

/// At least one `QcontentSMTP` (RFC 5321 4.1.2), extended in the same way. [`split_local_and_domain`] has checked that
/// the closing `"` has no backslash before it.
fn is_quoted_content(content: &str) -> bool {
    let mut escaped = false;
    for character in content.chars() {
        let is_valid = match character {
            ' '..='~' if escaped => true,
            '"' => false,
            _ => character.is_ascii() || !escaped && !character.is_whitespace(),
        };
        if !is_valid {
            return false;
        }
        escaped = !escaped && character == '\\';
    }
    !content.is_empty() && !escaped
}

fn parse_domain(text: &str) -> Result<String, AddressError> {
    // In A-labels each character is one octet or more.
    if text.chars().count() > MAX_DOMAIN_BYTES {
        return Err(AddressError::TooLong);
    }
    if let Some(literal) = text.strip_prefix('[') {
        return literal.strip_suffix(']').and_then(normalize_address_literal).ok_or(AddressError::Domain);
    }
    normalize_host_name(text).ok_or(AddressError::Domain)
}

/// Converts a host name to lower case and A-labels (RFC 5321 4.1.2 `Domain`, RFC 5890 2.3.2.1): letters, digits and
/// hyphens, at most 63 octets in a label and 253 in all.
pub(crate) fn normalize_host_name(text: &str) -> Option<String> {
    let name = Uts46::new().to_ascii(text.as_bytes(), AsciiDenyList::STD3, Hyphens::CheckFirstLast, DnsLength::Verify);
    name.map(String::from).ok()
}

/// Rewrites an IPv4 or IPv6 address literal (RFC 5321 4.1.3) in its usual spelling.
fn normalize_address_literal(text: &str) -> Option<String> {
    const IPV6_PREFIX: &str = "IPv6:";
    match text.split_at_checked(IPV6_PREFIX.len()) {
        Some((tag, address)) if tag.eq_ignore_ascii_case(IPV6_PREFIX) => {
            address.parse::<Ipv6Addr>().ok().map(|address| format!("[{IPV6_PREFIX}{address}]"))
        }
        _ => text.parse::<Ipv4Addr>().ok().map(|address| format!("[{address}]")),
    }
}

impl fmt::Display for EmailAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.local_part, self.domain)
    }
}

impl fmt::Debug for EmailAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("EmailAddress")
    }
}

/// Whether a character may not stand in an address or a header: a control character or a Unicode line or paragraph end.
pub(crate) fn is_control_or_line_break(character: char) -> bool {
    character.is_control() || matches!(character, '\u{2028}' | '\u{2029}')
}
