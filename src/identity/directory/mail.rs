//! The recipients and texts that the e-mail channels read from the host's tables.

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use crate::identity::directory::ids::{AccountId, AddressId, NotificationId, RecoveryId};
use crate::identity::directory::token_digest::TokenDigest;

/// The recipient of a link, read from the tables when the link is sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LinkRecipient {
    /// The address to write to.
    pub address: String,
    /// The account's handle.
    pub handle: String,
    /// SHA-256 of the link's token. The token itself is never stored.
    pub token_digest: TokenDigest,
}

/// The recipient of a recovery link and the time until which the link works.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecoveryRecipient {
    /// The recipient.
    pub to: LinkRecipient,
    /// When the link expires.
    pub expires_at: DateTime<Utc>,
}

/// An address that a notification is mailed to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Addressee {
    /// The id of the address.
    pub address_id: AddressId,
    /// The address itself. The delivery copies it.
    pub address: String,
}

/// A notification and the addresses that it is mailed to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NotificationMail {
    /// The account whose inbox holds the notification.
    pub account: AccountId,
    /// The account's handle.
    pub handle: String,
    /// When the reported event happened.
    pub at: DateTime<Utc>,
    /// The message.
    pub notice: Notice,
    /// The addresses, each at most once. If the list is empty, no e-mail is sent.
    pub addressees: Vec<Addressee>,
}

/// A step that was taken to secure an account.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SecuringStep {
    /// Every session was ended.
    SessionsEnded,
    /// Recoveries under way were cancelled.
    RecoveriesCancelled,
    /// Passkeys were removed.
    PasskeysRemoved,
    /// Addresses were removed.
    AddressesRemoved,
}

/// The message of a notification. The inbox and the e-mail say the same.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Notice {
    /// The account was secured.
    AccountSecured {
        /// The steps that were taken, ordered as the message lists them.
        done: Vec<SecuringStep>,
    },
    /// The account was recovered by a link.
    AccountRecovered {
        /// The recovery, as long as a passkey of the account can still undo it.
        undoable: Option<RecoveryId>,
    },
    /// Another address replaced this one.
    AddressReplaced,
    /// This address was removed from the account.
    AddressRemoved,
    /// An address was added to the account.
    AddressAdded,
    /// A passkey was added.
    PasskeyAdded {
        /// The name that the user gave the passkey.
        name: String,
    },
    /// A passkey was removed.
    PasskeyRemoved {
        /// The name that the user gave the passkey.
        name: String,
    },
    /// A new device signed in.
    NewSignIn {
        /// The device in the host's words, for example "Firefox on Debian".
        device: String,
    },
    /// A message from the host that the account's owner should read.
    Alert {
        /// A headline of a few words.
        title: String,
        /// The message in full sentences.
        text: String,
    },
}

/// An announcement for one recipient, read from the tables when the e-mail is sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AnnouncementMail {
    /// The recipient's primary verified address.
    pub address: String,
    /// The recipient's handle.
    pub handle: String,
    /// The announcement's subject.
    pub subject: String,
    /// The announcement's text, without markup.
    pub text: String,
    /// Essential announcements also go to recipients who opted out. They carry no unsubscribe link.
    pub essential: bool,
    /// The notification in the recipient's inbox. With the nil UUID, the mail links to no inbox.
    pub notification: NotificationId,
}

/// The notification of an announcement that links to no inbox.
pub(crate) const NO_INBOX: NotificationId = NotificationId(uuid::Uuid::nil());

impl AnnouncementMail {
    /// An announcement that has an unsubscribe link, and links to no inbox.
    pub fn new(
        address: impl Into<String>,
        handle: impl Into<String>,
        subject: impl Into<String>,
        text: impl Into<String>,
    ) -> Self {
        Self {
            address: address.into(),
            handle: handle.into(),
            subject: subject.into(),
            text: text.into(),
            essential: false,
            notification: NO_INBOX,
        }
    }

    /// Sets whether the announcement is essential. An essential one has no unsubscribe link.
    #[must_use]
    pub fn essential(self, essential: bool) -> Self {
        Self { essential, ..self }
    }

    pub(crate) fn is_in_inbox(&self) -> bool {
        self.notification != NO_INBOX
    }
}
