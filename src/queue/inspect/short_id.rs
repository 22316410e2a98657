//! Finds a delivery by the beginning and the end of its id, as the admin page shows it.

use std::str::FromStr;

use postrider_actors::DeliveryId;
use sqlx::PgConnection;
use uuid::Uuid;

use crate::queue::inspect::list::SCAN_LIMIT;

/// The fewest digits that can name a delivery.
const MIN_DIGITS: usize = 6;
/// The digits that lists show of the beginning and of the end.
const PREFIX_DIGITS: usize = 8;
const SUFFIX_DIGITS: usize = 12;

/// The id of a delivery, or its last digits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ShortId {
    /// The whole id.
    Whole(DeliveryId),
    /// The id's last digits, in lower case. The first eight digits and `…` may stand before them.
    Ending(String),
}

impl ShortId {
    /// An id as lists show it. The first digits are its time, so [`find_by_ending`] finds it at any age.
    pub fn shown(id: Uuid) -> String {
        let id = id.to_string();
        format!("{}…{}", &id[..PREFIX_DIGITS], &id[id.len() - SUFFIX_DIGITS..])
    }
}

impl FromStr for ShortId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if let Ok(id) = text.parse() {
            return Ok(Self::Whole(id));
        }
        let short = text.replace("...", "…").trim_start_matches(['…', '-']).to_lowercase();
        let (first, ending) = split_at_ellipsis(&short);
        let is_ending =
            (MIN_DIGITS..36).contains(&ending.len()) && ending.bytes().all(|b| b.is_ascii_hexdigit() || b == b'-');
        if is_ending
            && first.is_none_or(|first| first.len() == PREFIX_DIGITS && first.bytes().all(|b| b.is_ascii_hexdigit()))
        {
            Ok(Self::Ending(short))
        } else {
            Err(
                "it is not a delivery id: expected a UUID such as 0190b5a4-8c7e-7c3a-9d52-3f1e6a7b8c9d, or at least its last 6 digits",
            )
        }
    }
}

fn split_at_ellipsis(short: &str) -> (Option<&str>, &str) {
    short.split_once('…').map_or((None, short), |(first, ending)| (Some(first), ending))
}

/// Finds up to two deliveries with the id of a [`ShortId::Ending`]. Without the first digits, it searches the latest
/// 20,000 of each channel and status.
///
/// # Errors
/// The database failed.
pub async fn find_by_ending(connection: &mut PgConnection, ending: &str) -> Result<Vec<DeliveryId>, sqlx::Error> {
    let (first_digits, ending) = split_at_ellipsis(ending);
    let query = if let Some(first_digits) = first_digits {
        sqlx::query_scalar(
            "select d.id
               from postrider.deliveries d
              where d.id between pg_catalog.rpad($2, 32, '0')::uuid and pg_catalog.rpad($2, 32, 'f')::uuid
                and pg_catalog.right(d.id::text, pg_catalog.length($1)) = $1
              order by d.id
              limit 2",
        )
        .bind(ending)
        .bind(first_digits)
    } else {
        sqlx::query_scalar(
            "select distinct d.id
               from postrider.channels c
              -- Delayed deliveries stand at the end of their delay, so they would crowd out the other pending ones.
              cross join (select pg_catalog.unnest('{pending,failed,cancelled,succeeded}'::text[]), timestamptz 'infinity'
                           union all
                          select 'pending', pg_catalog.statement_timestamp()) as s (status, until)
              cross join lateral (
                    select d.id
                      from postrider.deliveries d
                     where d.channel = c.name and d.status = s.status and d.status_since <= s.until
                     order by d.status_since desc, d.id desc
                     limit $2) d
              where pg_catalog.right(d.id::text, pg_catalog.length($1)) = $1
              limit 2",
        )
        .bind(ending)
        .bind(SCAN_LIMIT)
    };

    let found: Vec<Uuid> = query.persistent(false).fetch_all(connection).await?;
    Ok(found.into_iter().map(DeliveryId::from_uuid).collect())
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn an_id_can_be_given_by_its_end() {
        let id = "0190b5a4-8c7e-7c3a-9d52-3f1e6a7b8c9d";
        assert_eq!(id.parse(), Ok(ShortId::Whole(id.parse().unwrap())));
        for text in ["3f1e6a7b8c9d", "3F1E6A7B8C9D", "…3f1e6a7b8c9d"] {
            assert_eq!(text.parse(), Ok(ShortId::Ending("3f1e6a7b8c9d".to_owned())));
        }
        let shown = ShortId::shown(id.parse().unwrap());
        assert_eq!(shown, "0190b5a4…3f1e6a7b8c9d");
        assert_eq!("0190B5A4...3f1e6a7b8c9d".parse(), Ok(ShortId::Ending(shown)));
        for text in ["", "8c9d", "0190…3f1e6a7b8c9d", "delivery", "0190b5a4-8c7e-7c3a-9d52-3f1e6a7b8c9d0"] {
            assert!(text.parse::<ShortId>().is_err(), "{text}");
        }
    }
}
