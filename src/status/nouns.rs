//! The operators' words for the messages and the receivers of each channel.

use crate::model::diagnosis::{Party, StateLabel};
use crate::model::names;
use crate::queue::{Counted, DeliveryRow, Problem, ProblemState, TEST_SUBJECT};

/// The operators' word for one receiver of `channel`, such as `customer`.
#[cfg(feature = "http")]
pub(crate) fn receiver_noun(channel: &str) -> &'static str {
    ChannelNouns::for_channel(channel).owner[0]
}

/// Each pair is a singular and a plural.
pub(super) struct ChannelNouns {
    message: [&'static str; 2],
    owner: [&'static str; 2],
}

impl ChannelNouns {
    pub(super) fn for_channel(channel: &str) -> Self {
        let (message, owner) = match channel {
            names::EMAIL | names::ANNOUNCEMENT => (["e-mail", "e-mails"], ["person", "people"]),
            names::BACKCHANNEL_LOGOUT => (["logout", "logouts"], ["client", "clients"]),
            names::WEBHOOK => (["webhook", "webhooks"], ["customer", "customers"]),
            names::SSF_PUSH | names::SSF_POLL => (["security event", "security events"], ["stream", "streams"]),
            names::SCIM => (["update", "updates"], ["destination", "destinations"]),
            _ => (["delivery", "deliveries"], ["receiver", "receivers"]),
        };
        Self { message, owner }
    }

    /// Names those whom a problem concerns. A name comes with its role.
    pub(super) fn describe_affected(&self, problem: &Problem) -> (String, Option<&'static str>) {
        let [singular, plural] = self.owner;
        let is_of_the_channel =
            matches!(problem.state, ProblemState::Held | ProblemState::Unserved | ProblemState::Disagreeing);
        let description = match (&problem.receiver, &problem.owner, problem.owners) {
            (Some(name), Some(_), _) => return (name.clone(), Some(singular)),
            // The owner of a mail is an id that says nothing to people.
            (None, Some(_), _) if singular == "person" => "One person".to_owned(),
            (None, Some(owner), _) => return (owner.clone(), Some(singular)),
            _ if problem.is_restored_mail() => "Mail from before the restore".to_owned(),
            _ if is_of_the_channel => "The whole channel".to_owned(),
            _ if problem.diagnosis.party == Party::Relay => "The mail relay".to_owned(),
            (.., least) => format!("{} {plural}", Counted { least: least as u64, more: problem.is_truncated }),
        };
        (description, None)
    }

    /// Says how many deliveries a problem has. It is empty if the problem is not about deliveries.
    pub(super) fn count_sentences(&self, problem: &Problem) -> String {
        let count = problem.count();
        let [singular, plural] = self.message;
        let is_one = count == Counted { least: 1, more: false };
        let own = match (problem.diagnosis.label, is_one) {
            (StateLabel::Mismatch, _) => return String::new(),
            _ if count.least == 0 => "Nothing is waiting.".to_owned(),
            (StateLabel::Bounced, true) => format!("1 {singular} has bounced."),
            (StateLabel::Bounced, false) => format!("{count} {plural} have bounced."),
            (StateLabel::Failed, true) => format!("1 {singular} has failed."),
            (StateLabel::Failed, false) => format!("{count} {plural} have failed."),
            (_, true) => format!("1 {singular} is waiting."),
            (_, false) => format!("{count} {plural} are waiting."),
        };

        // A SCIM attempt sends the current state.
        let is_carried = problem.channel == names::SCIM && problem.state != ProblemState::Failed;
        match problem.blocked {
            0 => own,
            1 if is_carried => format!("{own} Each attempt also carries 1 later update."),
            least if is_carried => {
                format!("{own} Each attempt also carries {} later updates.", Counted { least, more: false })
            }
            1 => format!("{own} 1 more is blocked, because it has the same ordering key."),
            least => format!(
                "{own} {} more are blocked, because they have the same ordering key.",
                Counted { least, more: false }
            ),
        }
    }
}

/// The event type for a list. A test mail uses the template `alert`, but must not look like a real alert.
pub fn listed_event_type<'a>(row: &DeliveryRow, event_type: Option<&'a str>) -> Option<&'a str> {
    let is_test_mail = row.channel == names::EMAIL && row.subject.as_deref() == Some(TEST_SUBJECT);
    if is_test_mail { Some("test mail") } else { event_type }
}
