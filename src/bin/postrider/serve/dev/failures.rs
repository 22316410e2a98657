//! Shows each delivery that did not arrive in the inbox, with its reason, until it arrives.

use std::error::Error;
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use postrider::internal::messages::error_in_words;
use postrider::internal::{Topic, receiver_names, topics};
use postrider::telemetry::observers::{Observer, Transition};
use postrider_actors::{Reason, Status};
use sqlx::PgPool;

use super::entry::{DevInboxEntry, EntryKind};
use super::inbox::Inbox;
use crate::stderr::print_stderr;

const REMOTE_RECEIVER_MESSAGE: &str = "`postrider dev` sends nothing off this machine. Give the receiver a URL on localhost, or one \
                           of the inbox that begins with /hooks/.";
const WRONG_SEAL_KEY_MESSAGE: &str = "the mail is sealed with another key. Give your application the POSTRIDER_SEAL_KEY that \
                         `postrider dev` printed, or start `postrider dev` with your application's.";

pub(super) struct FailureObserver {
    pub(super) inbox: Arc<Inbox>,
    /// Set before the actors start.
    pub(super) pool: Arc<OnceLock<PgPool>>,
}

#[async_trait]
impl Observer for FailureObserver {
    fn name(&self) -> &'static str {
        "dev_inbox"
    }

    async fn settled(&self, transition: &Transition) -> Result<(), Box<dyn Error + Send + Sync>> {
        let delivery = transition.delivery.as_uuid();
        let (kind, reason) = match (transition.status, transition.reason) {
            // A receiver that polls has not failed.
            (_, Some(Reason::Unfetched)) => return Ok(()),
            (Status::Failed | Status::Pending, Some(reason @ Reason::RefusedDestination)) => {
                (EntryKind::Refused, reason)
            }
            (Status::Failed, Some(reason)) => (EntryKind::Failed, reason),
            (Status::Pending, Some(reason)) => (EntryKind::Retrying, reason),
            (status, reason) => {
                let had_failed = self.inbox.take_failure(delivery).is_some();
                if status == Status::Succeeded
                    && let Some(why) = reason
                {
                    print_stderr(format!("delivery {delivery} was not sent: {}", error_in_words(&why.to_string())));
                } else if had_failed && status == Status::Succeeded {
                    print_stderr(format!("delivery {delivery} has arrived now"));
                }
                return Ok(());
            }
        };

        let Topic { event_type, address, .. } = self.read_topic(transition).await.unwrap_or_default();
        let channel = transition.channel.as_str();
        // Every mail that the host wrote itself has the type `mail`, which adds nothing to the channel's name.
        let subject = match event_type.filter(|event_type| event_type != "mail") {
            _ if kind == EntryKind::Refused => format!("{channel} to another machine"),
            Some(event_type) => format!("{channel} {event_type}"),
            None => channel.to_owned(),
        };
        let to = match address {
            Some(address) => address,
            None => self.read_receiver_name(transition).await.unwrap_or_else(|| transition.owner.clone()),
        };

        self.inbox.add_failure(DevInboxEntry::from_failure(
            kind,
            delivery,
            to,
            subject,
            reason,
            describe_reason(reason),
        ));
        Ok(())
    }
}

impl FailureObserver {
    /// `None` if the database fails. The failure is then shown by its channel and owner.
    async fn read_topic(&self, transition: &Transition) -> Option<Topic> {
        let mut connection = self.pool.get()?.acquire().await.ok()?;
        let id = transition.delivery.as_uuid();
        topics(&mut connection, &[id]).await.ok()?.remove(&id)
    }

    async fn read_receiver_name(&self, transition: &Transition) -> Option<String> {
        let mut connection = self.pool.get()?.acquire().await.ok()?;
        let owner = (transition.channel.as_str(), transition.owner.as_str());
        receiver_names(&mut connection, &[owner]).await.ok()?.into_values().next()
    }
}

/// Some of the usual descriptions name flags that only `serve` has.
fn describe_reason(reason: Reason) -> String {
    let declared = match reason {
        Reason::Declared(kind) => Some(kind),
        Reason::Code(code) => code.kind(),
        _ => None,
    };
    match declared {
        _ if reason == Reason::RefusedDestination => REMOTE_RECEIVER_MESSAGE.to_owned(),
        Some(kind) if kind.name() == "missing_seal_key" => WRONG_SEAL_KEY_MESSAGE.to_owned(),
        Some(kind) => kind.meaning().to_owned(),
        None => error_in_words(&reason.to_string()),
    }
}
