//! States, errors and times in words, as the admin page and the command line show them. For a host with a page of its
//! own.

use chrono::{DateTime, TimeDelta, Utc};

pub use crate::model::diagnosis::error_in_words;
use crate::queue::DeliveryRow;

/// An instant as people compare it with their logs.
pub(crate) fn format_timestamp(time: DateTime<Utc>) -> String {
    time.format("%Y-%m-%d %H:%M:%S UTC").to_string()
}

/// Where the delivery stands: `due in 12s`, `being sent, 43s left`, `for 3m`. Take `now` from
/// the database, whose clock sets the times of a delivery.
pub fn when(row: &DeliveryRow, now: DateTime<Utc>) -> String {
    if row.not_sent().is_some() {
        return format!("not sent, {}", ago(row.status_since, now));
    }
    // The row does not say whether a hold, a lane or its ordering key keeps it back.
    if row.status != "pending" || !row.claimable {
        return format!("for {}", format_duration(now - row.status_since));
    }
    match (row.leased_until, row.due_at) {
        (Some(until), _) if until > now => format!("being sent, {} left", format_duration(until - now)),
        (Some(until), _) => format!("lease expired {} ago", format_duration(now - until)),
        (None, Some(due)) if (due - now).num_seconds() == 0 => "due now".to_owned(),
        (None, Some(due)) if due > now => format!("due in {}", format_duration(due - now)),
        (None, Some(due)) => format!("due {} ago", format_duration(now - due)),
        (None, None) => format!("for {}", format_duration(now - row.status_since)),
    }
}

/// `3m ago` or `in 3m`.
pub fn ago(at: DateTime<Utc>, now: DateTime<Utc>) -> String {
    if at > now { format!("in {}", format_duration(at - now)) } else { format!("{} ago", format_duration(now - at)) }
}

/// Writes a length of time in its largest suitable unit. A negative length, from a clock that was set back, is zero.
pub fn format_duration(delta: TimeDelta) -> String {
    let seconds = delta.num_seconds().max(0);
    match seconds {
        0..120 => format!("{seconds}s"),
        120..7_200 => format!("{}m", seconds / 60),
        7_200..172_800 => format!("{}h", seconds / 3_600),
        _ => format!("{}d", seconds / 86_400),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn timestamp(seconds: i64) -> DateTime<Utc> {
        DateTime::from_timestamp(1_800_000_000 + seconds, 0).unwrap()
    }

    fn pending_row() -> DeliveryRow {
        DeliveryRow {
            id: uuid::Uuid::nil(),
            channel: "channel".to_owned(),
            status: "pending".to_owned(),
            status_since: timestamp(0),
            owner: "owner".to_owned(),
            subject: None,
            ordering_key: None,
            ordinal: None,
            destination: "destination".to_owned(),
            claimable: true,
            in_lane: false,
            due_at: None,
            leased_until: None,
            attempts: 0,
            last_error: None,
            created_at: timestamp(0),
            dedup_key: None,
            metadata: None,
        }
    }

    #[test]
    fn when_describes_each_delivery_state() {
        let now = timestamp(100);
        assert_eq!(when(&DeliveryRow { due_at: Some(timestamp(112)), ..pending_row() }, now), "due in 12s");
        assert_eq!(when(&DeliveryRow { due_at: Some(timestamp(97)), ..pending_row() }, now), "due 3s ago");
        assert_eq!(
            when(&DeliveryRow { leased_until: Some(timestamp(143)), ..pending_row() }, now),
            "being sent, 43s left"
        );
        assert_eq!(
            when(&DeliveryRow { leased_until: Some(timestamp(90)), ..pending_row() }, now),
            "lease expired 10s ago"
        );
        assert_eq!(when(&DeliveryRow { claimable: false, ..pending_row() }, now), "for 100s");
        let in_lane = DeliveryRow { claimable: false, in_lane: true, ..pending_row() };
        assert_eq!(when(&in_lane, now), "for 100s");
        assert_eq!(when(&DeliveryRow { status: "failed".to_owned(), ..pending_row() }, timestamp(190)), "for 3m");
    }

    #[test]
    fn durations_use_the_largest_suitable_unit() {
        let lengths =
            [(-5, "0s"), (0, "0s"), (119, "119s"), (120, "2m"), (7_199, "119m"), (7_200, "2h"), (172_800, "2d")];
        for (seconds, expected) in lengths {
            assert_eq!(format_duration(TimeDelta::seconds(seconds)), expected);
        }
    }
}
