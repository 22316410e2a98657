//! Ranges of ids, and the times in them. The first 48 bits of a UUIDv7 are its time in milliseconds.

use chrono::{DateTime, Utc};
use uuid::Uuid;

/// The bits behind the time.
const RANDOM_BITS: u32 = 80;
const MAX_TIMESTAMP_MILLIS: u64 = (1 << 48) - 1;

/// The ids from `lowest` to `highest`, including both.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct IdRange {
    pub(super) lowest: Uuid,
    pub(super) highest: Uuid,
}

impl IdRange {
    pub(super) const ALL: Self = Self { lowest: Uuid::nil(), highest: Uuid::max() };

    /// The part below a cursor, if there is any.
    pub(super) fn below(self, cursor: Option<Uuid>) -> Option<Self> {
        let Some(cursor) = cursor else { return Some(self) };
        let highest = self.highest.min(Uuid::from_u128(cursor.as_u128().checked_sub(1)?));
        (highest >= self.lowest).then_some(Self { highest, ..self })
    }

    /// The part above `id`, if there is any. It begins at a whole millisecond if it can, so that a cursor is only a
    /// time and shows nothing of a delivery that the caller may not see.
    pub(super) fn above(self, id: Uuid) -> Option<Self> {
        let next_millisecond = (id.as_u128() | ((1 << RANDOM_BITS) - 1)).checked_add(1);
        let beginnings = [next_millisecond, id.as_u128().checked_add(1)].into_iter().flatten().map(Uuid::from_u128);
        beginnings
            .map(|lowest| lowest.max(self.lowest))
            .find(|lowest| *lowest <= self.highest)
            .map(|lowest| Self { lowest, ..self })
    }
}

pub(super) fn timestamp_of(id: Uuid) -> DateTime<Utc> {
    let millis = i64::try_from(id.as_u128() >> RANDOM_BITS).ok();
    millis.and_then(DateTime::from_timestamp_millis).unwrap_or_default()
}

pub(in crate::queue) fn first_id_at(time: DateTime<Utc>) -> Uuid {
    let millis = u64::try_from(time.timestamp_millis()).unwrap_or(0).min(MAX_TIMESTAMP_MILLIS);
    Uuid::from_u128(u128::from(millis) << RANDOM_BITS)
}
