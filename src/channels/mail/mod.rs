//! E-mail: the channels [`Email`] and [`Announcement`]. They render, compose and sign messages, and hand them to relays
//! by SMTP or through a provider's HTTP API.
//!
//! Most hosts need nothing here. They record a [`Mail`], and [`Postrider::builder`] builds both channels from the
//! settings. A host that records through an [`Outbox`](crate::send::Outbox) needs a [`SealKey`].
//!
//! # Build the channels yourself
//!
//! A host that starts a [`Subsystem`](crate::Subsystem) itself builds the channels like this. The module `unsubscribe`
//! needs the feature `embed` or `http`.
//!
//! ```no_run
//! use std::{error::Error, sync::Arc};
//! use postrider::channels::{Announcement, Email};
//! use postrider::channels::mail::content::{Letterhead, Renderer};
//! use postrider::identity::directory::Directory;
//! use postrider::channels::mail::links::{LinkKeys, Links, Pages};
//! use postrider::channels::mail::{EmailAddress, Mailbox, Mailer, smtp::{Relay, Smtp, SmtpConfig}};
//! use postrider::channels::mail::unsubscribe::{Unsubscribe, router};
//! use postrider::Channels;
//!
//! fn mail(directory: Arc<dyn Directory>, pool: sqlx::PgPool) -> Result<(Channels, axum::Router), Box<dyn Error>> {
//!     let keys = LinkKeys::from_files(&["/etc/idp/link.key".into()])?;
//!     let links = Links { pages: Pages::new("https://idp.example")?, keys };
//!     let letterhead = Letterhead { service: "Example".into(), home: links.pages.home() };
//!     let from = Mailbox { name: Some("Example".into()), address: EmailAddress::parse("no-reply@idp.example")? };
//!     let relay = Relay::parse("smtps://idp:secret@relay.example")?;
//!     // Clones share the relay's limits, so that urgent mail comes first.
//!     let smtp = Smtp::new(SmtpConfig::new(vec![relay], "idp.example"))?;
//!     let mailer = || {
//!         Ok::<_, Box<dyn Error>>(Mailer::new(from.clone(), Renderer::new(&letterhead)?, Some(smtp.clone())))
//!     };
//!     let email = Email::new(directory.clone(), links.clone(), mailer()?);
//!     let announcement = Announcement::new(directory.clone(), links.clone(), mailer()?);
//!     let unsubscribe = router(Unsubscribe::new(directory, links.keys, pool));
//!     Ok((
//!         Channels::new(vec![Arc::new(email), Arc::new(announcement)])?,
//!         axum::Router::new().nest("/unsubscribe", unsubscribe),
//!     ))
//! }
//! ```
//!
//! Give both mailers the same keys, domains and templates, because `announcement` also sends your bulk mail.
//!
//! | to | call |
//! | --- | --- |
//! | use your own templates | `Renderer::from_folder(&letterhead, folder)` in place of `Renderer::new` |
//! | send sealed mail | `Mailer::with_seal_keys` |
//! | drop all mail, as `--drop-mail` does | `Mailer::always_dropping` |
//! | set `--bounce-address` | `Mailer::with_bounce_address` |
//! | run without a link key | `Email::without_links` and `Announcement::without_links` |
//!
#![doc = embed_link!("Postrider::builder")]

#[cfg(feature = "http")]
pub(crate) mod addresses;
pub(crate) mod announcement;
pub mod content;
mod custom;
pub(crate) mod dkim;
mod email;
pub mod links;
mod mailer;
pub(crate) mod message;
pub(crate) mod needed_keys;
mod owners;
pub(crate) mod receivers;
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
#[cfg(feature = "embed")]
pub(crate) use self::custom::waiting::{TemplateFit, sample_waiting_mail, try_templates};
pub use self::dkim::{DkimError, DkimSigner};
#[cfg(feature = "embed")]
pub(crate) use self::email::deliveries_for_event;
pub use self::email::{Email, EmailMessage, EmailPayload};
pub use self::mailer::{Letter, Mailer};
pub(crate) use self::message::check_header_text;
pub use self::message::{Attachment, ComposeError, Draft, Mailbox, Message, compose};
pub(crate) use self::owners::{choose_holds_to_release, find_owners_of_person, owners_of_address};
pub(crate) use self::receivers::MailReceivers;
#[cfg(feature = "cli")]
pub(crate) use self::receivers::test_content;
pub use self::receivers::{send_test, send_test_announcement};
pub use crate::identity::email_address::{AddressError, EmailAddress};
pub use crate::keys::seal_key::SealKey;
