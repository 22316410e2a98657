//! States, errors and times in words, as the admin page and the command line show them. For a host with a page of its own.

use chrono::{DateTime, TimeDelta, Utc};

use postrider_actors::Reason;

use crate::model::cause::Cause;
use crate::model::not_sent;
use crate::queue::DeliveryRow;

/// An instant as people compare it with their logs.
pub(crate) fn at(time: DateTime<Utc>) -> String {
    time.format("%Y-%m-%d %H:%M:%S UTC").to_string()
}

/// Explains the error of a delivery or an attempt, such as [`DeliveryRow::last_error`]. Returns a text that is no error
/// of this release as it is.
pub fn error_in_words(error: &str) -> String {
    let Ok(reason) = error.parse::<Reason>() else {
        let fault = Cause::stored(error).map(|fault| fault.words());
        return fault.or_else(|| not_sent::meaning(error)).unwrap_or(error).to_owned();
    };
    let words = match reason {
        Reason::Code(code) => match code.kind() {
            Some(kind) => kind.meaning(),
            None => return format!("the receiver answered {}", code.get()),
        },
        Reason::Dns => "the receiver's host name could not be resolved",
        Reason::Connection => "the receiver could not be reached, or closed the connection without an answer",
        Reason::Timeout => "the receiver did not answer in time",
        Reason::Tls => "no secure connection: the receiver's certificate is not valid, or the TLS handshake failed",
        Reason::Protocol => "the answer was not valid HTTP, SMTP or SCIM; a proxy may have answered instead",
        Reason::RefusedDestination => {
            "the receiver's URL is not HTTPS, or leads to an address that is not public; `serve` allows a network of your own \
             with --private-network, and this machine with --allow-network-for-tests-and-demos 127.0.0.0/8"
        }
        Reason::SigningKey => "no signing key has the algorithm that the receiver needs; add one with --signing-key",
        Reason::LinkKey => "no link key of this replica made the link; give all replicas the same link keys",
        Reason::InvalidAddress => "the e-mail address is not valid; correct it",
        Reason::InvalidMessage => "the message has a header or line that no mail system accepts; correct its text",
        Reason::Smtputf8 => "the e-mail address is not ASCII, and the relay does not support SMTPUTF8",
        Reason::Database => "the tables that the send reads could not be read; the log says why",
        Reason::UnreadablePayload => {
            "this release cannot read the payload; a newer release or another program wrote it"
        }
        Reason::Expired => "it reached its maximum age before it could be sent",
        Reason::Abandoned => {
            "it waited for 30 days behind a failed delivery of its ordering key, or for a receiver that held it back"
        }
        Reason::Superseded => "a newer delivery replaced it",
        Reason::Panicked => "the channel's code panicked; the log has the place",
        Reason::InvalidFilter => "the receiver cannot search by the attribute that identifies the resource",
        Reason::TooMany => "the search matched more resources than the receiver returns",
        Reason::Uniqueness => "another resource at the receiver already has this name",
        Reason::Mutability => "the receiver does not allow a change of this attribute",
        Reason::InvalidSyntax => "the receiver did not understand the request",
        Reason::InvalidPath => "the receiver does not have the attribute to change",
        Reason::NoTarget => "the receiver does not have the value to change",
        Reason::InvalidValue => "the receiver requires a value that is missing, or does not accept one",
        Reason::InvalidVersion => "the receiver uses another version of SCIM",
        Reason::Sensitive => "the receiver does not accept personal data in a URL",
        Reason::Secret => "the secret for this receiver is missing or unusable; the log names its file or variable",
        Reason::ReceiverPaused => "the receiver is paused; resume it to send",
        Reason::ReceiverDisabled => "the receiver was disabled",
        Reason::ReceiverRemoved => "the receiver was removed",
        Reason::Unfetched => "the receiver has not fetched it yet",
        Reason::InvalidRequest => "the receiver found the token malformed",
        Reason::InvalidKey => "the receiver does not know the signing key; it must reload /jwks.json",
        Reason::InvalidIssuer => "the receiver expects another issuer; compare it with --issuer",
        Reason::InvalidAudience => "the receiver expects another audience; compare it with the stream's --audience",
        Reason::AuthenticationFailed => "the receiver did not accept the Authorization header; compare the secret",
        Reason::AccessDenied => "the receiver does not allow you to send to it",
        Reason::InvalidState => "the receiver did not ask for this verification",
    };
    words.to_owned()
}

/// Where the delivery stands: `due in 12s`, `being sent, 43s left`, `owner held or limited`, `for 3m`. Take `now` from
/// the database, whose clock sets the times of a delivery.
pub fn when(row: &DeliveryRow, now: DateTime<Utc>) -> String {
    if row.not_sent().is_some() {
        return format!("not sent, {}", ago(row.status_since, now));
    }
    if row.status != "pending" {
        return format!("for {}", length(now - row.status_since));
    }
    if row.in_lane {
        return "owner held or limited".to_owned();
    }
    if !row.claimable {
        return "waits behind its key's head".to_owned();
    }
    match (row.leased_until, row.due_at) {
        (Some(until), _) if until > now => format!("being sent, {} left", length(until - now)),
        (Some(until), _) => format!("lease expired {} ago", length(now - until)),
        (None, Some(due)) if (due - now).num_seconds() == 0 => "due now".to_owned(),
        (None, Some(due)) if due > now => format!("due in {}", length(due - now)),
        (None, Some(due)) => format!("due {} ago", length(now - due)),
        (None, None) => format!("for {}", length(now - row.status_since)),
    }
}

/// `3m ago` or `in 3m`.
pub fn ago(at: DateTime<Utc>, now: DateTime<Utc>) -> String {
    if at > now { format!("in {}", length(at - now)) } else { format!("{} ago", length(now - at)) }
}

/// Writes a length of time in its largest suitable unit. A negative length, from a clock that was set back, is zero.
pub(crate) fn length(delta: TimeDelta) -> String {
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

    fn at(seconds: i64) -> DateTime<Utc> {
        DateTime::from_timestamp(1_800_000_000 + seconds, 0).unwrap()
    }

    fn pending() -> DeliveryRow {
        DeliveryRow {
            id: uuid::Uuid::nil(),
            channel: "channel".to_owned(),
            status: "pending".to_owned(),
            status_since: at(0),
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
            created_at: at(0),
            dedup_key: None,
            metadata: None,
        }
    }

    #[test]
    fn each_situation_has_its_words() {
        let now = at(100);
        assert_eq!(when(&DeliveryRow { due_at: Some(at(112)), ..pending() }, now), "due in 12s");
        assert_eq!(when(&DeliveryRow { due_at: Some(at(97)), ..pending() }, now), "due 3s ago");
        assert_eq!(when(&DeliveryRow { leased_until: Some(at(143)), ..pending() }, now), "being sent, 43s left");
        assert_eq!(when(&DeliveryRow { leased_until: Some(at(90)), ..pending() }, now), "lease expired 10s ago");
        assert_eq!(when(&DeliveryRow { claimable: false, ..pending() }, now), "waits behind its key's head");
        let in_lane = DeliveryRow { claimable: false, in_lane: true, ..pending() };
        assert_eq!(when(&in_lane, now), "owner held or limited");
        assert_eq!(when(&DeliveryRow { status: "failed".to_owned(), ..pending() }, at(190)), "for 3m");
    }

    #[test]
    fn lengths_are_short() {
        let lengths =
            [(-5, "0s"), (0, "0s"), (119, "119s"), (120, "2m"), (7_199, "119m"), (7_200, "2h"), (172_800, "2d")];
        for (seconds, words) in lengths {
            assert_eq!(length(TimeDelta::seconds(seconds)), words);
        }
    }
}
