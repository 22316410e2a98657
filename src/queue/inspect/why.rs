//! The reasons of a delivery as Rust programs get them. They add times and counts to the words of `model::diagnosis`.

use chrono::{DateTime, Utc};
use postrider_actors::DeliveryId;

use super::messages::{ago, error_in_words, format_timestamp};
use super::receipt::StoredReceipt;
use crate::model::diagnosis::{DelayCause, DeliverySituation, Diagnosis, Remedy, to_sentence};
use crate::model::hold::HoldKind;

/// The most deliveries of a key or an owner that are counted.
pub(super) const MAX_COUNTED_DELIVERIES: i64 = 1_000;

/// The error of a [`Why::Backoff`] of the whole owner. The enum is released and exhaustive, so it cannot have a new
/// variant.
pub(super) const RECEIVER_FAILING_ERROR: &str = "receiver_failing";

/// One reason. Several may hold at once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Why {
    /// The receiver has it since this time.
    Succeeded(DateTime<Utc>),
    /// It was cancelled at this time, for this kind of reason; `None`: by an operator.
    ///
    /// A delivery that succeeded without a send has this reason too, because its receiver got nothing.
    Cancelled(DateTime<Utc>, Option<String>),
    /// It failed at this time with this error, and stays so until an operator retries or cancels it.
    Failed(DateTime<Utc>, Option<String>),
    /// This many others of its key wait for it. Up to 1,000 are counted.
    HoldsBack(i64),
    /// An attempt is in flight, and its lease ends at this time.
    UnderWay(DateTime<Utc>),
    /// The lease ended at this time with no outcome recorded: the process died or lost the database. The delivery is
    /// sent again.
    LeaseEnded(DateTime<Utc>),
    /// It waits behind this many deliveries of its key, and this is the first of them. The reasons that follow are
    /// about that one. A mail that waits for an earlier one to its person has this reason too, with a count of 1.
    Behind(DeliveryId, i64),
    /// The owner or the whole channel is held since this time, by the named operator or by the customer.
    Held(DateTime<Utc>, String),
    /// The owner is held automatically, because the receiver is gone or keeps failing. The fields are the start of the
    /// hold and, if it is probed, the time of the next probe.
    ReceiverDead(DateTime<Utc>, Option<DateTime<Utc>>),
    /// The receiver asked for a wait until this time.
    AskedToWait(DateTime<Utc>),
    /// It waits for its owner's turn. This many attempts of the owner are in flight.
    OwnersTurn(i64),
    /// Another delivery of its key was cancelled during an attempt. The key waits until this time, when the attempt's
    /// lease ends.
    KeyRests(DateTime<Utc>),
    /// It is tried again at this time, after this many attempts. The last one ended with this error.
    ///
    /// With 0 attempts and the error `receiver_failing`, it is due but its owner is paused, because the receiver fails
    /// every attempt. The time is then that of the next probe.
    Backoff(DateTime<Utc>, i32, String),
    /// It must not be sent before this time.
    Delayed(DateTime<Utc>),
    /// It has been claimable since this time.
    Due(DateTime<Utc>),
    /// It has long been due, but no replica sends in its channel.
    NobodyServes(String),
    /// It fails unsent at this time if it still waits, because of its channel's MAX_AGE or its own.
    Expires(DateTime<Utc>),
}

impl Why {
    /// The reason as a sentence, with times also relative to `now`. The only text in it that comes from the host is an
    /// operator's name.
    pub fn sentence(&self, now: DateTime<Utc>) -> String {
        Vec::from_iter(self.reason_sentence().into_iter().chain(self.detail_sentence(now))).join(" ")
    }

    fn reason_sentence(&self) -> Option<String> {
        let held = |kind, by| DeliverySituation::Held { kind, by, is_whole_channel: false, last_error: None };
        let situation = match self {
            Self::Backoff(_, 0, _) => DeliverySituation::Late(DelayCause::ReceiverFailing(None)),
            Self::Cancelled(_, Some(error)) | Self::Failed(_, Some(error)) | Self::Backoff(.., error) => {
                return Some(to_sentence(&error_in_words(error)));
            }
            Self::Cancelled(..) => DeliverySituation::Cancelled(None),
            Self::Held(_, by) => held(HoldKind::Operator, Some(by.clone())),
            Self::ReceiverDead(..) => held(HoldKind::Automatic, None),
            Self::AskedToWait(_) => DeliverySituation::Late(DelayCause::RetryAfter),
            Self::NobodyServes(channel) => return Some(format!("No replica sends in the channel {channel}.")),
            Self::OwnersTurn(0) => return Some("It waits for its owner's turn.".to_owned()),
            _ => return None,
        };
        Some(situation.diagnose("").sentence)
    }

    /// The times, counts and other deliveries that the reason adds to a diagnosis.
    fn detail_sentence(&self, now: DateTime<Utc>) -> Option<String> {
        let when = |time: &DateTime<Utc>| format!("{} ({})", ago(*time, now), format_timestamp(*time));
        let counted = |count: &i64| match *count {
            1 => "1 delivery".to_owned(),
            MAX_COUNTED_DELIVERIES.. => "1,000 or more deliveries".to_owned(),
            count => format!("{count} deliveries"),
        };

        Some(match self {
            Self::Succeeded(since) => format!("It was accepted {}.", when(since)),
            Self::Cancelled(since, _) => format!("It ended {}, and is not sent.", when(since)),
            Self::Failed(since, _) => {
                format!("Failed {}. It is not sent again until an operator retries it.", when(since))
            }
            Self::HoldsBack(count) => format!("It blocks {} with the same ordering key.", counted(count)),
            Self::UnderWay(until) => format!("It is being sent. Its lease ends {}.", when(until)),
            Self::LeaseEnded(since) => {
                format!("The last attempt's lease expired {} without an outcome, so it is sent again.", when(since))
            }
            Self::Behind(head, count) => {
                format!(
                    "It waits behind {} with the same ordering key or recipient. About the first, {head}:",
                    counted(count)
                )
            }
            Self::Held(since, _) | Self::ReceiverDead(since, None) => {
                format!("The hold began {}. It waits until it is released.", when(since))
            }
            Self::ReceiverDead(_, Some(next)) if *next > now => format!("The next test is {}.", when(next)),
            Self::ReceiverDead(..) => "The next delivery that is due tests it.".to_owned(),
            Self::AskedToWait(until) => format!("Sending starts again {}.", when(until)),
            Self::OwnersTurn(0) | Self::NobodyServes(_) => return None,
            Self::OwnersTurn(count) => {
                format!("It waits for its turn, because its owner has {} under way.", counted(count))
            }
            Self::KeyRests(until) => format!(
                "A delivery with the same ordering key was cancelled during an attempt and may still arrive. The key continues {}.",
                when(until)
            ),
            // With 0 attempts, the delivery waits because its owner is paused.
            Self::Backoff(_, 0, _) => {
                "Postrider sends one delivery a second there. The others follow when one succeeds.".to_owned()
            }
            Self::Backoff(until, ..) => format!("The next attempt is {}.", when(until)),
            Self::Delayed(until) => format!("It is due {}.", when(until)),
            Self::Due(since) => format!("It became due {}.", when(since)),
            Self::Expires(at) if *at > now => {
                format!("This delivery reaches its maximum age {}. If it still waits then, it fails unsent.", when(at))
            }
            Self::Expires(at) => {
                format!("This delivery passed its maximum age {}. The next claim fails it unsent.", when(at))
            }
        })
    }

    /// Like [`detail_sentence`](Self::detail_sentence), without promising an attempt that `diagnosis` rules out.
    pub(super) fn detail_for_diagnosis(&self, diagnosis: &Diagnosis, now: DateTime<Utc>) -> Option<String> {
        match (self, diagnosis.remedy) {
            (Self::Backoff(until, 1.., _), Some(Remedy::Release)) => Some(format!(
                "After the release, it also waits for its backoff, which ends {} ({}).",
                ago(*until, now),
                format_timestamp(*until)
            )),
            (Self::Backoff(..), Some(Remedy::Resume)) => None,
            (Self::Failed(since, _), Some(Remedy::Cancel)) => {
                Some(format!("Failed {} ({}).", ago(*since, now), format_timestamp(*since)))
            }
            _ => self.detail_sentence(now),
        }
    }

    /// Replaces [`detail_sentence`](Self::detail_sentence) for a mail that has a receipt.
    pub(super) fn detail_with_receipt(&self, receipt: &StoredReceipt, now: DateTime<Utc>) -> Option<String> {
        let relay = receipt.relay.as_ref()?;
        let with_id = receipt.provider_message_id.as_ref().map(|id| format!(", with the id {id}")).unwrap_or_default();
        let when = |time: &DateTime<Utc>| format!("{} ({})", ago(*time, now), format_timestamp(*time));
        match self {
            Self::Succeeded(since) => Some(format!("The relay {relay} accepted it {}{with_id}.", when(since))),
            Self::Cancelled(since, _) => {
                Some(format!("It ended {} during an attempt, and the relay {relay} accepted it{with_id}.", when(since)))
            }
            _ => None,
        }
    }

    /// The other delivery that the reason refers to.
    pub const fn other(&self) -> Option<DeliveryId> {
        match self {
            Self::Behind(head, _) => Some(*head),
            _ => None,
        }
    }
}
