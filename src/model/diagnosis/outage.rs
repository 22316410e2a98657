//! Judges whether deliveries that share a fault show that their whole channel is down. A wrong "yes" wakes an operator.
//!
//! One person's mailbox, one customer's endpoint and one broken message show nothing about the others. Bulk mail can wait.

use chrono::{DateTime, TimeDelta, Utc};

use super::{Diagnosis, Fault, Party, Severity, sentence};
use crate::model::cause::Cause;
use crate::model::names;

/// This many owners must have met a fault that may concern only one message.
const FEW: usize = 3;
/// Successes are quick and timeouts are slow, so one event's successes come a while before its failures.
const SAME_BURST: TimeDelta = TimeDelta::minutes(5);
/// Attempts that were under way at the first failure may still succeed for this long.
const UNDER_WAY: TimeDelta = TimeDelta::minutes(1);

/// How far a fault has spread among the pending deliveries of a channel.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Spread {
    /// `None`: too many to name.
    pub(crate) owners: Option<usize>,
    /// When the first of the deliveries met it.
    pub(crate) first: DateTime<Utc>,
    /// When the last of them met it for the first time.
    pub(crate) last: DateTime<Utc>,
}

impl Spread {
    /// The channel is down if it has delivered nothing after this time. `None` if the fault shows no outage in any case.
    pub(crate) fn down_unless_delivered_after(self, channel: &str, fault: &Fault) -> Option<DateTime<Utc>> {
        let are_few = self.owners.is_some_and(|owners| owners < FEW);
        let for_long = (self.first + UNDER_WAY).min(self.last - SAME_BURST);
        match fault.read(channel).party {
            _ if channel == names::ANNOUNCEMENT || fault.is_pause() => None,
            Party::Relay => (!are_few || is_of_the_session(fault)).then_some(self.last),
            // Other mail has another template.
            _ if fault.error == "missing_template" => None,
            Party::Service => (!are_few).then_some(for_long),
            Party::Operator => None,
            _ => self.owners.is_none().then_some(for_long),
        }
    }
}

/// Whether the relay failed before it knew the message.
fn is_of_the_session(fault: &Fault) -> bool {
    match fault.cause.as_deref().and_then(Cause::stored) {
        Some(Cause::SlowAnswer | Cause::MailRefused | Cause::RefusesAll | Cause::Unanswered) => false,
        Some(_) => true,
        None => ["dns", "connection", "tls", "530", "534", "535"].contains(&fault.error.as_str()),
    }
}

impl Diagnosis {
    /// Makes this the diagnosis of an outage. So many people or receivers do not fail at once by themselves.
    pub(crate) fn mark_as_outage(&mut self) {
        self.severity = Severity::Critical;
        let (party, step) = match self.party {
            Party::Person => (
                Party::Relay,
                "look into the log of the mail relay, because the relay refuses mail for every recipient",
            ),
            Party::Customer | Party::Receiver => {
                (Party::Service, "check your own network and name servers, because no receiver gets anything")
            }
            _ => return,
        };
        (self.party, self.next_step) = (party, Some(sentence(step)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether the channel is down, if its last success came `success` seconds after the first of failures that went on for
    /// `lasted` seconds.
    fn is_down(channel: &str, (error, cause): (&str, &str), owners: Option<usize>, lasted: i64, success: i64) -> bool {
        let at = |seconds| DateTime::UNIX_EPOCH + TimeDelta::seconds(seconds);
        let fault = Fault { error: error.to_owned(), cause: Some(cause.to_owned()), meaning: None };
        let after = Spread { owners, first: at(0), last: at(lasted) }.down_unless_delivered_after(channel, &fault);
        after.is_some_and(|after| at(success) <= after)
    }

    #[test]
    fn one_mail_shows_an_outage_only_if_the_relay_never_saw_it() {
        assert!(is_down("email", ("535", "smtp_login"), Some(1), 0, -1));
        assert!(!is_down("email", ("535", "smtp_login"), Some(1), 0, 1));
        assert!(!is_down("email", ("missing_template", ""), None, 0, -3600));
        assert!(!is_down("announcement", ("535", "smtp_login"), None, 0, -1));
        for fault in [("connection", "smtp_unanswered"), ("sender_refused", ""), ("missing_mail_domain", "")] {
            assert!(!is_down("email", fault, Some(2), 0, -3600), "{fault:?}");
            assert!(is_down("email", fault, Some(3), 0, -3600), "{fault:?}");
        }
    }

    #[test]
    fn many_receivers_show_an_outage_only_if_no_other_has_got_anything_meanwhile() {
        for (channel, fault) in [("webhook", ("timeout", "")), ("email", ("451", ""))] {
            assert!(is_down(channel, fault, None, 600, 5));
            assert!(!is_down(channel, fault, Some(25), 600, 5), "they are few enough to be named");
            assert!(!is_down(channel, fault, None, 0, -10), "the others got the same event");
            assert!(
                !is_down(channel, fault, None, 86_400, 80_000),
                "dead endpoints have built up, and the night is quiet"
            );
        }
    }
}
