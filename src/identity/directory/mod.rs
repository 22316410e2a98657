//! The interface between channels and the host's own tables: traits, ids and events. The reference domain in
//! [`identity`](crate::identity) implements it.
//!
//! A host implements these traits if it records events about accounts in its own tables. A host that only calls
//! [`Postrider::send`] does not need them.
//!
#![doc = embed_link!("Postrider::send")]

use async_trait::async_trait;
use sqlx::PgConnection;

pub(crate) mod events;
pub(crate) mod ids;
mod logout;
mod mail;
mod provisioning;
pub(crate) mod signals;
mod streams;
mod token_digest;

pub use self::logout::{LogoutOptions, SessionClient};
pub(crate) use self::mail::NO_INBOX;
pub use self::mail::{
    Addressee, AnnouncementMail, LinkRecipient, Notice, NotificationMail, RecoveryRecipient, SecuringStep,
};
pub use self::provisioning::{ProvisionedEmail, ProvisionedGroup, ProvisionedUser, ProvisioningDirectory};
pub use self::streams::{EventStream, StreamDelivery, StreamDirectory, StreamRecipient};
pub use self::token_digest::TokenDigest;
use crate::identity::directory::ids::{AccountId, AddressId, AnnouncementId, NotificationId, RecoveryId, SessionId};
use crate::model::directory::{DirectoryTables, NotImplementedError};

/// The host's own tables, as channels read them.
///
/// Each channel's documentation names the methods that it calls. A host implements only the methods that its channels
/// need. The default of each method returns an error. If a channel calls it while an event is recorded, the recording
/// fails. If a channel calls it at send time, the delivery stays pending and is tried again. Either way the gap is seen
/// and no message is lost.
///
/// # A host with integer ids
///
/// Ids are UUIDs, but Postrider only passes them back to you. So put your number into one, and take it out again. This
/// keeps the order of positive numbers, which [`announcement_recipients`](Self::announcement_recipients) needs.
///
/// ```
/// use postrider::identity::directory::{Directory, LinkRecipient, TokenDigest};
/// use postrider::identity::{AccountId, AddressId, VerificationRequested};
/// use sqlx::PgConnection;
/// use uuid::Uuid;
///
/// fn uuid_of(user: i64) -> Uuid {
///     Uuid::from_u64_pair(0, user.cast_unsigned())
/// }
///
/// fn user_of(AccountId(id): AccountId) -> Option<i64> {
///     id.as_u128().try_into().ok()
/// }
///
/// struct Tables;
///
/// #[async_trait::async_trait]
/// impl Directory for Tables {
///     async fn verification(
///         &self,
///         db: &mut PgConnection,
///         account: AccountId,
///         address: AddressId,
///     ) -> sqlx::Result<Option<LinkRecipient>> {
///         let row = sqlx::query_as(
///             "select email, name, link_digest from users where id = $1 and link_id = $2 and not verified",
///         );
///         let row = row.bind(user_of(account)).bind(address).fetch_optional(db).await?;
///         Ok(row.map(|(address, handle, digest)| LinkRecipient { address, handle, token_digest: TokenDigest(digest) }))
///     }
/// }
///
/// // The link's token is derived from the address's id. So draw a new `link_id` for each address of a user,
/// // or the link to an old address would verify the new one.
/// let link_id = AddressId(Uuid::new_v4());
/// let event = VerificationRequested { account: AccountId(uuid_of(7)), address: link_id };
/// assert_eq!(user_of(event.account), Some(7));
/// ```
///
/// Pass the directory to `Builder::directory`, and record the event with `Postrider::recorder`.
///
/// If a method begins a transaction during a send, PostgreSQL ends that transaction once it has been idle for 0.7 s. If
/// a statement fails at send time, the delivery waits with the error `database`.
///
/// # Beside `postrider serve`
///
/// `serve` reads only Postrider's tables, so your accounts look deleted to it. It therefore leaves your links,
/// announcements, pushed security events and SCIM changes to your service. It recognises them by the member `directory`
/// of their metadata, so keep that member if you replace a delivery's metadata. `docs/auth-service.md` has
/// the other rules.
///
/// - A delivery waits with `left_to_host` if `serve` has claimed it while your service runs. It is due again after a
///   second.
/// - It waits with `missing_directory` if your service is down, or does not send in this channel. Start the service,
///   and the delivery is due again within a minute.
/// - It waits with `missing_reference_tables` if your service has claimed it, but its recipient is only in Postrider's
///   tables, as after `postrider announce`. Start `serve` with that channel.
///
/// These waits use no attempts, but the maximum age applies.
///
/// ## A directory that wraps `ReferenceDirectory`
///
/// Such a wrapper reads the same tables as `serve`, so either process can send its deliveries. To say so, return true
/// from `reads_reference_tables`, in each of `Directory`, `StreamDirectory` and `ProvisioningDirectory` that you
/// implement. A service that only records with a wrapper need not run as a sender.
///
/// Without that method, a delivery can wait for one particular process. For example, only your service ends a SCIM
/// change or a link that it has recorded with `record`, if the account is gone by then. So implement the method before
/// you retire `serve` or your service's own actors. To make Postrider forget a retired process, stop all replicas and
/// run `update postrider.channels set served_from = '{}'`.
///
/// ## Move to Postrider's tables
///
/// 1. Copy your rows with the same ids, so that waiting mail, security events and SCIM changes are sent.
/// 2. Make Postrider forget your directory, as above.
/// 3. Cancel the deliveries that still wait, with `postrider deliveries cancel --error missing_directory`.
/// 4. Run `postrider scim sync`, which deletes the accounts that you did not copy at each destination.
#[async_trait]
pub trait Directory: Send + Sync + 'static {
    /// Returns the clients to notify when `session` ends. Called in the transaction that records the end.
    async fn session_clients(
        &self,
        connection: &mut PgConnection,
        session: SessionId,
    ) -> Result<Vec<SessionClient>, sqlx::Error> {
        let _ = (connection, session);
        Err(not_implemented_error("session_clients"))
    }

    /// Returns the same clients, each with its options. The channel calls only this method. Implement it in addition to
    /// [`session_clients`](Self::session_clients) if a client needs options; the default gives none to all of them.
    async fn session_clients_with_options(
        &self,
        connection: &mut PgConnection,
        session: SessionId,
    ) -> Result<Vec<(SessionClient, LogoutOptions)>, sqlx::Error> {
        let clients = self.session_clients(connection, session).await?;
        Ok(clients.into_iter().map(|client| (client, LogoutOptions::default())).collect())
    }

    /// Returns the recipient of the verification link for `address`. Called when the link is sent. Returns `None` if
    /// there is nothing left to verify: the address was removed, replaced or verified, or the account is not active.
    async fn verification(
        &self,
        connection: &mut PgConnection,
        account: AccountId,
        address: AddressId,
    ) -> Result<Option<LinkRecipient>, sqlx::Error> {
        let _ = (connection, account, address);
        Err(not_implemented_error("verification"))
    }

    /// Returns the recipient of the link for `recovery`. `address` is the account's primary address at the time of the
    /// request. Called when the link is sent.
    ///
    /// Returns `None` if the recovery was used or cancelled, if it expired by the database's clock, if the account is
    /// disabled, or if the address was removed or is no longer the primary one. A person who can still read a former
    /// address must not get back in. The code that redeems the link checks the same conditions again.
    async fn recovery(
        &self,
        connection: &mut PgConnection,
        recovery: RecoveryId,
        address: AddressId,
    ) -> Result<Option<RecoveryRecipient>, sqlx::Error> {
        let _ = (connection, recovery, address);
        Err(not_implemented_error("recovery"))
    }

    /// Returns the message of a notification and the addresses that it is mailed to. Called in the transaction that
    /// records the notification; the deliveries copy the result. Returns `None` if the notification does not exist.
    async fn notification(
        &self,
        connection: &mut PgConnection,
        notification: NotificationId,
    ) -> Result<Option<NotificationMail>, sqlx::Error> {
        let _ = (connection, notification);
        Err(not_implemented_error("notification"))
    }

    /// Returns the accounts that receive an announcement by e-mail. These have a primary verified address and did not
    /// opt out; an essential announcement includes accounts that did. Called in the transaction that sends the
    /// announcement, for up to `limit` accounts at a time, ordered by id and starting after `after`.
    async fn announcement_recipients(
        &self,
        connection: &mut PgConnection,
        announcement: AnnouncementId,
        after: Option<AccountId>,
        limit: u32,
    ) -> Result<Vec<AccountId>, sqlx::Error> {
        let _ = (connection, announcement, after, limit);
        Err(not_implemented_error("announcement_recipients"))
    }

    /// Returns the announcement for one recipient. Called when the e-mail is sent. Returns `None` if there is nothing
    /// to send: the account has no primary verified address, is no longer a recipient, or has opted out of an
    /// announcement that is not essential.
    async fn announcement(
        &self,
        connection: &mut PgConnection,
        announcement: AnnouncementId,
        account: AccountId,
    ) -> Result<Option<AnnouncementMail>, sqlx::Error> {
        let _ = (connection, announcement, account);
        Err(not_implemented_error("announcement"))
    }

    /// Returns the language of `account`, such as `de-CH`. It chooses the templates of an announcement. None by
    /// default.
    async fn language(&self, connection: &mut PgConnection, account: AccountId) -> Result<Option<String>, sqlx::Error> {
        let _ = (connection, account);
        Ok(None)
    }

    /// Opts `account` out of announcements. Calling it again changes nothing, and an account that no longer exists is
    /// not an error.
    async fn unsubscribe(&self, connection: &mut PgConnection, account: AccountId) -> Result<(), sqlx::Error> {
        let _ = (connection, account);
        Err(not_implemented_error("unsubscribe"))
    }

    /// Whether this directory reads Postrider's own tables. Return true if yours only wraps
    /// [`ReferenceDirectory`](crate::identity::ReferenceDirectory). It then shares all deliveries with
    /// `postrider serve`, and the `None` of either ends one. By default, each leaves the other's deliveries alone.
    fn reads_reference_tables(&self) -> bool {
        false
    }
}

fn not_implemented_error(method: &'static str) -> sqlx::Error {
    sqlx::Error::Configuration(Box::new(NotImplementedError(method)))
}

impl dyn Directory {
    pub(crate) fn tables(&self) -> DirectoryTables {
        DirectoryTables::new(self.reads_reference_tables())
    }
}
