//! Finds the streams that an event goes to, and makes a token for each. Both SSF channels call it when an event is
//! recorded.

use sqlx::PgConnection;

use super::payload::{StoredEvent, StoredSetPayload};
use super::subject::{Subject, User};
use crate::identity::directory::events::{
    AccountDisabled, AccountEnabled, AccountPurged, CredentialChangeRequired, CredentialChanged,
    RecoveryInformationChanged, RecoveryRequested, RevokedBy, SessionRevoked, StreamUpdated,
    StreamVerificationRequested,
};
use crate::identity::directory::ids::{AccountId, SessionId, StreamId};
use crate::identity::directory::signals::{
    EventType, Initiator, RiscEvent, SecurityEvent, SubjectClaim, SubjectFormat,
};
use crate::identity::directory::{EventStream, StreamDelivery, StreamDirectory, StreamRecipient};
use crate::model::delivery::{MAX_KEY_BYTES, NewDelivery};
use crate::model::event::Occurred;
use crate::model::event::RecordError;

/// The content of a token, and the stream that it goes to.
pub(crate) struct StreamMessage {
    pub(crate) stream: StreamId,
    /// The account that the event is about, and its `sub` at this receiver; `None` if it is about the stream.
    pub(crate) account: Option<(AccountId, String)>,
    /// The subject of the delivery: the account or the stream.
    about: String,
    destination: String,
    payload: StoredSetPayload,
}

impl StreamMessage {
    /// The delivery. The stream is the owner.
    pub(crate) fn to_delivery(&self) -> Result<NewDelivery, RecordError> {
        let delivery = NewDelivery::new(self.stream.to_string(), self.destination.as_str(), &self.payload)?;
        Ok(delivery.about(self.about.as_str())?)
    }
}

/// An event about an account.
struct AccountEvent {
    account: AccountId,
    session: Option<SessionId>,
    event: StoredEvent,
    event_type: SubscribedEventType,
}

/// How a receiver names the event when it asks for it.
enum SubscribedEventType {
    Type(EventType),
    Risc(RiscEvent),
}

impl AccountEvent {
    fn new(account: AccountId, event_type: EventType, event: SecurityEvent) -> Self {
        Self {
            account,
            session: None,
            event: StoredEvent::WithClaims(event),
            event_type: SubscribedEventType::Type(event_type),
        }
    }

    fn from_risc(account: AccountId, event: RiscEvent) -> Self {
        Self { account, session: None, event: StoredEvent::Risc(event), event_type: SubscribedEventType::Risc(event) }
    }

    /// `None` if the event is not about an account, or not for receivers.
    fn from_event(event: &Occurred<'_>) -> Option<Self> {
        if let Some(revoked) = event.of::<SessionRevoked>() {
            let (by, reason) = describe_revocation(revoked.by);
            let content = SecurityEvent::SessionRevoked { by, reason: reason.to_owned() };
            let base = Self::new(revoked.account, EventType::SessionRevoked, content);
            Some(Self { session: Some(revoked.session), ..base })
        } else if let Some(changed) = event.of::<CredentialChanged>() {
            let CredentialChanged { account, credential, change, by } = *changed;
            let reason = "a credential of the account was changed".to_owned();
            let content = SecurityEvent::CredentialChange { credential, change, by, reason };
            Some(Self::new(account, EventType::CredentialChange, content))
        } else if let Some(disabled) = event.of::<AccountDisabled>() {
            let content = SecurityEvent::AccountDisabled { reason: disabled.reason };
            Some(Self::new(disabled.account, EventType::AccountDisabled, content))
        } else if let Some(AccountEnabled { account }) = event.of() {
            Some(Self::from_risc(*account, RiscEvent::AccountEnabled))
        } else if let Some(AccountPurged { account, .. }) = event.of() {
            Some(Self::from_risc(*account, RiscEvent::AccountPurged))
        } else if let Some(RecoveryRequested { account, .. }) = event.of() {
            Some(Self::from_risc(*account, RiscEvent::RecoveryActivated))
        } else if let Some(RecoveryInformationChanged { account }) = event.of() {
            Some(Self::from_risc(*account, RiscEvent::RecoveryInformationChanged))
        } else if let Some(CredentialChangeRequired { account }) = event.of() {
            Some(Self::from_risc(*account, RiscEvent::AccountCredentialChangeRequired))
        } else {
            None
        }
    }
}

/// Whether any stream could get a token for `event`.
#[cfg(feature = "embed")]
pub(crate) fn concerns_streams(event: &Occurred<'_>) -> bool {
    AccountEvent::from_event(event).is_some()
        || event.of::<StreamVerificationRequested>().is_some()
        || event.of::<StreamUpdated>().is_some()
}

/// The account that the tokens for `event` would name.
#[cfg(feature = "embed")]
pub(crate) fn account_of(event: &Occurred<'_>) -> Option<AccountId> {
    AccountEvent::from_event(event).map(|event| event.account)
}

/// The tokens for an event, one for each stream whose receiver asked for it. `destination` chooses the streams: it
/// returns `None` for those of another channel. Events that are not for receivers have no tokens.
pub(crate) async fn build_stream_messages(
    directory: &dyn StreamDirectory,
    connection: &mut PgConnection,
    event: &Occurred<'_>,
    destination: fn(&StreamDelivery) -> Option<&str>,
) -> Result<Vec<StreamMessage>, RecordError> {
    let build_message = |stream: &EventStream, subject, content| {
        let payload = StoredSetPayload {
            audience: stream.audience.clone(),
            issued_at: event.at(),
            transaction: event.id(),
            subject,
            event: content,
            algorithm: stream.algorithm,
            subject_claim: SubjectClaim::default(),
        };
        let destination = destination(&stream.delivery)?.to_owned();
        Some(StreamMessage { stream: stream.id, account: None, about: stream.id.to_string(), destination, payload })
    };

    if let Some(account_event) = AccountEvent::from_event(event) {
        let recipients = match account_event.event_type {
            SubscribedEventType::Type(event_type) => {
                directory.streams_for(connection, event_type, account_event.account).await?
            }
            SubscribedEventType::Risc(event_type) => {
                directory.streams_for_risc(connection, event_type, account_event.account).await?
            }
        };

        let mut messages = Vec::new();
        for StreamRecipient { stream, sub, email } in recipients {
            let subject = build_subject(stream.subject_format, sub.clone(), email, account_event.session);
            if let Some(mut message) = build_message(&stream, subject, account_event.event.clone()) {
                // `tell_streams` uses the `sub` too, and a retry finds a later event only under the same subject.
                let is_about_sub = directory.reads_reference_tables() && sub.len() <= MAX_KEY_BYTES;
                message.about = if is_about_sub { sub.clone() } else { account_event.account.to_string() };
                message.account = Some((account_event.account, sub));
                message.payload.subject_claim = directory.subject_claim(connection, stream.id).await?;
                messages.push(message);
            }
        }
        return Ok(messages);
    }

    let (stream_id, content) = if let Some(request) = event.of::<StreamVerificationRequested>() {
        (request.stream, SecurityEvent::Verification { state: request.state.clone() })
    } else if let Some(updated) = event.of::<StreamUpdated>() {
        (updated.stream, SecurityEvent::StreamUpdated { status: updated.status, reason: updated.reason.clone() })
    } else {
        return Ok(Vec::new());
    };

    let stream = directory.stream(connection, stream_id).await?;
    let message =
        stream.and_then(|stream| build_message(&stream, Subject::Stream(stream_id), StoredEvent::WithClaims(content)));
    Ok(message.into_iter().collect())
}

fn build_subject(format: SubjectFormat, sub: String, email: Option<String>, session: Option<SessionId>) -> Subject {
    match (format, email, session) {
        (SubjectFormat::Email, Some(email), _) => Subject::User(User::Email(email)),
        (SubjectFormat::Complex, _, Some(session)) => {
            Subject::Session { user: User::IssSub(sub), session: session.to_string() }
        }
        _ => Subject::User(User::IssSub(sub)),
    }
}

/// The initiator and the reason for the end of a session, to be read by a receiver's administrators.
const fn describe_revocation(by: RevokedBy) -> (Initiator, &'static str) {
    match by {
        RevokedBy::SignOut => (Initiator::User, "the person signed out"),
        RevokedBy::Administrator => (Initiator::Admin, "an administrator ended the session"),
        RevokedBy::Security => (Initiator::System, "the security of the account changed"),
        RevokedBy::AccountDeleted => (Initiator::System, "the account was deleted"),
    }
}
