//! The reference domain: an identity provider's accounts, groups, addresses, sessions, OIDC clients, inboxes and
//! announcements, in the schema `postrider_identity`. With it, the channels work end to end before a host writes its
//! own.
//!
//! A host needs these functions only if it keeps its accounts in this schema. A host with tables of its own needs only
//! the ids and events here, and the traits in [`directory`].
//!
//! Each function that changes something takes a connection inside the caller's transaction. It locks the account first,
//! so changes to one account run one after another. All times come from the database's clock.

mod accounts;
mod action_result;
mod address_removal;
mod addresses;
pub(crate) mod announcement_batch;
mod announcements;
mod clients;
mod credentials;
pub mod directory;
mod disable;
pub(crate) mod email_address;
mod groups;
mod inbox;
pub(crate) mod link_keys;
mod notice;
mod notify;
mod preferences;
pub(crate) mod provisioning;
mod purge;
mod recipient;
mod recovery;
mod reference_directory;
pub(crate) mod reference_lookups;
mod secure;
#[cfg_attr(not(feature = "http"), allow(dead_code))]
pub(crate) mod sent_announcements;
mod sessions;
mod spellings;
pub(crate) mod stream_directory;
mod streams;
mod verification;

pub use crate::identity::directory::events::{
    AccountChanged, AccountDisabled, AccountEnabled, AccountPurged, AnnouncementSent, CredentialChangeRequired,
    CredentialChanged, GroupChanged, Notified, RecoveryInformationChanged, RecoveryRequested, RevokedBy,
    SessionRevoked, StreamUpdated, StreamVerificationRequested, VerificationRequested,
};
pub use crate::identity::directory::ids::{
    AccountId, AddressId, AnnouncementId, DestinationId, GroupId, NotificationId, RecoveryId, SessionId, StreamId,
};

pub use self::accounts::{AccountState, create_account, set_state};
pub use self::action_result::{ActError, Acted, Missing};
pub use self::address_removal::{remove_address, replace_address};
pub use self::addresses::{Address, add_address, addresses, make_primary, primary};
pub use self::announcements::{AnnouncementDraft, Reach, draft_announcement, preview_announcement, send_announcement};
pub use self::clients::{ListedClient, NewClient, RegistrationError, clients, register_client, set_logout_options};
pub use self::disable::{disable_account, enable_account};
pub use self::groups::{create_group, delete_group, join_group, leave_group, rename_group};
pub use self::inbox::{InboxEntry, InboxText, inbox, mark_read};
pub use self::notify::notify;
pub use self::preferences::{set_announcements, wants_announcements};
pub use self::provisioning::account_changed;
pub use self::purge::delete_account;
pub use self::recipient::owner_of_mail;
pub(crate) use self::recipient::{
    AccountIdentifiers, MAIL_BY_ADDRESS_JOIN_SQL, RecipientIdentifiers, can_read_accounts,
};
pub use self::recovery::{Recovered, cancel_recovery, request_recovery, undo_recovery, use_recovery};
pub use self::reference_directory::ReferenceDirectory;
pub use self::secure::secure_account;
pub use self::sessions::{RevokeError, Revoked, Sessions, create_session, issue_code, redeem_code, revoke_sessions};
pub(crate) use self::spellings::address_spellings;
#[cfg(feature = "http")]
pub(crate) use self::streams::write_status as write_stream_status;
pub use self::streams::{
    ListedStream, NewStream, StreamError, StreamOptions, add_stream, add_stream_with, remove_stream,
    request_verification as request_stream_verification, set_stream_status, set_subject_claim, streams, subject_claims,
};
pub use self::verification::{Verified, request_verification, verify_address};
