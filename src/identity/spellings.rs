//! A domain is stored as the host passed it, so one mailbox can stand in the database as `ida@bücher.example` and as
//! `ida@xn--bcher-kva.example`. Erasure, holds and the search therefore try each spelling.

use sqlx::PgConnection;

use super::email_address::{EmailAddress, without_invisible};

/// The texts under which an address may be stored. The first is `typed` itself, because earlier releases stored
/// invisible characters too. A text that is no address has no other spelling.
pub(crate) async fn address_spellings(connection: &mut PgConnection, typed: &str) -> Result<Vec<String>, sqlx::Error> {
    let mut spellings = vec![typed.to_owned()];
    let visible = without_invisible(typed);
    let visible = visible.trim();
    let (Ok(address), Some((local_part, _))) = (EmailAddress::parse_exactly(visible), visible.rsplit_once('@')) else {
        return Ok(spellings);
    };

    let mut others = vec![visible.to_owned(), format!("{local_part}@{}", address.domain())];
    let (readable, _) = idna::domain_to_unicode(address.domain());
    if !readable.is_ascii() && can_store(connection, &readable).await? {
        others.push(format!("{local_part}@{readable}"));
    }

    for other in others {
        if !spellings.iter().any(|known| known.eq_ignore_ascii_case(&other)) {
            spellings.push(other);
        }
    }
    Ok(spellings)
}

/// The server refuses a parameter with a character that its encoding lacks. In the rarer encodings, only the readable
/// spelling finds both.
async fn can_store(connection: &mut PgConnection, text: &str) -> Result<bool, sqlx::Error> {
    let encoding = sqlx::query_scalar("select pg_catalog.getdatabaseencoding()::text").persistent(false);
    let encoding: String = encoding.fetch_one(connection).await?;
    Ok(match encoding.as_str() {
        "UTF8" | "SQL_ASCII" => true,
        "LATIN1" | "WIN1252" => text.chars().all(|character| character <= '\u{ff}'),
        _ => false,
    })
}
