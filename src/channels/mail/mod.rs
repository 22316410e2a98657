//! E-mail: the channels [`Email`] and [`Announcement`]. They render, compose and sign messages, and hand them to relays
//! by SMTP or through a provider's HTTP API.

pub(crate) mod announcement;
pub mod content;
mod custom;
mod dkim;
mod email;
pub mod links;
mod mailer;
mod message;
mod needed_keys;
mod owners;
mod receivers;
mod recipient_reader;
pub(crate) mod relays;
pub mod smtp;
mod transport;
mod unsent;
#[cfg(any(feature = "embed", feature = "http"))]
pub mod unsubscribe;

pub use self::announcement::{Announcement, AnnouncementPayload};
#[doc(no_inline)]
pub use self::custom::Mail;
#[cfg(fuzzing)]
pub use self::custom::fuzzed_message;
pub use self::dkim::{DkimError, DkimSigner};
pub use self::email::{Email, EmailMessage, EmailPayload};
pub use self::mailer::{Letter, Mailer};
pub use self::message::{Attachment, ComposeError, Draft, Mailbox, Message, check_header_text, compose};
#[doc(hidden)]
pub use self::needed_keys::{NeededKey, needed_keys};
pub(crate) use self::owners::find_owners_of_person;
pub(crate) use self::receivers::MailReceivers;
#[cfg(feature = "cli")]
pub(crate) use self::receivers::test_content;
pub use self::receivers::{TEST_PAGE, send_test, send_test_announcement};
pub use crate::identity::email_address::{AddressError, EmailAddress};
pub use crate::keys::seal_key::SealKey;

/// The examples of docs/rust-parts.md are compiled with the documentation's tests.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/rust-parts.md")]
struct Guide;
