//! The events of an identity provider. Each channel turns the ones that concern it into deliveries.

use serde::Serialize;

use super::ids::{AccountId, AddressId, AnnouncementId, GroupId, NotificationId, RecoveryId, SessionId, StreamId};
use super::signals::{AccountDisabledReason, Credential, CredentialChange, Initiator, StreamStatus};

use crate::model::event::Event;

/// A host asks for an e-mail with a link that verifies an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct VerificationRequested {
    /// The account that has the address.
    pub account: AccountId,
    /// The address to verify.
    pub address: AddressId,
}

impl Event for VerificationRequested {
    const KIND: &'static str = "verification_requested";
}

/// A host asks for a recovery link to an account's primary address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct RecoveryRequested {
    /// The account to recover.
    pub account: AccountId,
    /// The recovery that the link opens.
    pub recovery: RecoveryId,
    /// The account's primary address.
    pub address: AddressId,
}

impl Event for RecoveryRequested {
    const KIND: &'static str = "recovery_requested";
}

/// A notification was written to an account's inbox.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Notified {
    /// The account that owns the inbox.
    pub account: AccountId,
    /// The notification in the inbox.
    pub notification: NotificationId,
}

impl Event for Notified {
    const KIND: &'static str = "notified";
}

/// An announcement was written to its recipients' inboxes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct AnnouncementSent {
    /// The announcement that was sent.
    pub announcement: AnnouncementId,
}

impl Event for AnnouncementSent {
    const KIND: &'static str = "announcement_sent";
}

/// Why a session ended early.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum RevokedBy {
    /// The user signed out.
    SignOut,
    /// An administrator ended the session.
    Administrator,
    /// The account was recovered, secured or changed in another way that affects its security.
    Security,
    /// The account was deleted.
    AccountDeleted,
}

impl RevokedBy {
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::SignOut => "sign_out",
            Self::Administrator => "administrator",
            Self::Security => "security",
            Self::AccountDeleted => "account_deleted",
        }
    }
}

/// A session ended early.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct SessionRevoked {
    /// The session that ended.
    pub session: SessionId,
    /// The account that the session belonged to.
    pub account: AccountId,
    /// The reason for the early end.
    pub by: RevokedBy,
}

impl Event for SessionRevoked {
    const KIND: &'static str = "session_revoked";
}

/// A credential of an account was created, changed, revoked or deleted. The reference domain records this event with
/// its notices about passkeys. A host records it for every other kind of credential, for example a password.
///
/// Streams know an account from `put_account` by the id that you passed there, and any other by the UUID in `account`.
/// The setting `ssf` refuses this event if Postrider's tables lack the account. For such a user, build the channel with
/// your own `StreamDirectory`, or call `postrider.tell_streams`:
///
/// ```
/// # async fn host(transaction: &mut sqlx::PgConnection) -> Result<(), sqlx::Error> {
/// let details = serde_json::json!({ "credential": "password", "change": "update", "by": "user" });
/// let call = sqlx::query("select postrider.tell_streams('credential-change', $1, $2)");
/// call.bind("42").bind(details).execute(transaction).await?;
/// # Ok(()) }
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[doc(alias = "tell_streams")]
pub struct CredentialChanged {
    /// The account that the credential belongs to.
    pub account: AccountId,
    /// The kind of credential.
    pub credential: Credential,
    /// The kind of change.
    pub change: CredentialChange,
    /// The party that caused the change.
    pub by: Initiator,
}

impl Event for CredentialChanged {
    const KIND: &'static str = "credential_changed";
}

/// An account was disabled.
///
/// If Postrider's tables lack the account, call `postrider.tell_streams` instead, as [`CredentialChanged`] shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct AccountDisabled {
    /// The disabled account.
    pub account: AccountId,
    /// The reason, if receivers of security events should learn it.
    pub reason: Option<AccountDisabledReason>,
}

impl Event for AccountDisabled {
    const KIND: &'static str = "account_disabled";
}

/// A disabled account was enabled again.
///
/// If Postrider's tables lack the account, call `postrider.tell_streams` instead, as [`CredentialChanged`] shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct AccountEnabled {
    /// The enabled account.
    pub account: AccountId,
}

impl Event for AccountEnabled {
    const KIND: &'static str = "account_enabled";
}

/// An address, telephone or another means to recover an account has changed. The reference
/// domain does not record this event; a host does if its receivers of security events asked for it.
///
/// Like [`CredentialChanged`], it is refused for a user of your own tables. Call `postrider.tell_streams` instead.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct RecoveryInformationChanged {
    /// The account that can be recovered.
    pub account: AccountId,
}

impl Event for RecoveryInformationChanged {
    const KIND: &'static str = "recovery_information_changed";
}

/// An account's user must change a credential, for example a password that became known. The reference domain does not
/// record this event; a host does if its receivers of security events asked for it.
///
/// Like [`CredentialChanged`], it is refused for a user of your own tables. Call `postrider.tell_streams` instead.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct CredentialChangeRequired {
    /// The account that the credential belongs to.
    pub account: AccountId,
}

impl Event for CredentialChangeRequired {
    const KIND: &'static str = "credential_change_required";
}

/// An account was created, or data changed that other systems copy from it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct AccountChanged {
    /// The account to copy again.
    pub account: AccountId,
}

impl Event for AccountChanged {
    const KIND: &'static str = "account_changed";
}

/// An account is being purged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct AccountPurged {
    /// The purged account.
    pub account: AccountId,
    /// The groups that the account was a member of.
    pub groups: Vec<GroupId>,
}

impl Event for AccountPurged {
    const KIND: &'static str = "account_purged";
}

/// A group was created, renamed or deleted, or its members changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct GroupChanged {
    /// The group to copy again.
    pub group: GroupId,
}

impl Event for GroupChanged {
    const KIND: &'static str = "group_changed";
}

/// The status of a stream changed on this side. The stream's receiver is told.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct StreamUpdated {
    /// The stream whose status changed.
    pub stream: StreamId,
    /// The new status.
    pub status: StreamStatus,
    /// The reason, in a few words for the receiver.
    pub reason: Option<String>,
}

impl Event for StreamUpdated {
    const KIND: &'static str = "stream_updated";
}

/// A receiver or an operator asked for a verification event, which shows that the stream works.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct StreamVerificationRequested {
    /// The stream to verify.
    pub stream: StreamId,
    /// The `state` that the receiver sent with its request. The verification event returns it.
    pub state: Option<String>,
}

impl Event for StreamVerificationRequested {
    const KIND: &'static str = "stream_verification_requested";
}
