//! A domain is stored as the host passed it, so one mailbox can stand in the database as `ida@bücher.example` and as
//! `ida@xn--bcher-kva.example`. Erasure, holds and the search therefore try each spelling.

use super::email_address::{EmailAddress, without_invisible};

/// The texts under which an address may be stored. The first is `typed` itself, because earlier releases stored
/// invisible characters too. A text that is no address has no other spelling.
pub(crate) fn address_spellings(typed: &str) -> Vec<String> {
    let mut spellings = vec![typed.to_owned()];
    let visible = without_invisible(typed);
    let visible = visible.trim();
    let (Ok(address), Some((local_part, _))) = (EmailAddress::parse_exactly(visible), visible.rsplit_once('@')) else {
        return spellings;
    };

    let (readable, _) = idna::domain_to_unicode(address.domain());
    for other in [visible.to_owned(), format!("{local_part}@{}", address.domain()), format!("{local_part}@{readable}")]
    {
        if !spellings.iter().any(|known| known.eq_ignore_ascii_case(&other)) {
            spellings.push(other);
        }
    }
    spellings
}
