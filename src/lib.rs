//! Postrider delivers the mail, webhooks and logout tokens of your service. You record them in your own PostgreSQL
//! transaction, and supervised actors in your process send them after the commit, at least once.
//!
//! ```no_run
//! # #[cfg(feature = "embed")]
//! # async fn host(pool: sqlx::PgPool) -> Result<(), Box<dyn std::error::Error>> {
//! use postrider::{Logout, Mail, Postrider, WebhookEvent};
//!
//! // First in `main`. Otherwise rustls can panic if another dependency turns on its feature `ring`.
//! let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
//!
//! // Reads DATABASE_URL, POSTRIDER_SMTP_URLS, POSTRIDER_SEAL_KEY and the other variables.
//! let post = Postrider::from_env()?.start().await?;
//!
//! // In a request, beside your own changes:
//! let mut transaction = pool.begin().await?;
//! let code = Mail::new("Your code", "It is 493 817.").with_max_age(std::time::Duration::from_secs(600));
//! post.send(&mut transaction, code.to("ada@example.com")).await?;
//! post.send(&mut transaction, WebhookEvent::new("acme", "user.locked", &serde_json::json!({ "user": 7 }))).await?;
//! post.send(&mut transaction, Logout::client("shop", "https://shop.example/logout").subject(7)).await?;
//! transaction.commit().await?;
//!
//! // At the end:
//! post.shut_down().await;
//! # Ok(()) }
//! ```
//!
//! # The items that a host needs
//!
//! | to | use |
//! | --- | --- |
//! | start, send, mount routes, reload and shut down | [`Postrider`], from [`Postrider::builder`] or [`Postrider::from_env`] |
//! | set it up in code | [`Settings`], [`Key`] |
//! | write a message | [`Mail`] with an [`Attachment`], [`WebhookEvent`], [`Logout`] |
//! | let a customer manage its webhook endpoints | [`Customer`] |
//! | add an endpoint or a client as an operator | [`receivers::add`], as [`Postrider::webhook_key`] shows |
//! | read, cancel or retry a delivery | [`queue::get`], [`queue::cancel`], [`queue::retry`] |
//! | hold or find the messages of a person or a customer | [`channels::owners_meant`] |
//! | test your service | [`Expected`](host::testing::Expected), [`Mailbox`](local::mailbox::Mailbox) |
//! | send text messages, or call a provider's API | a [simple channel](channels::simple) |
//! | record with another driver than sqlx 0.9 | [`Statement`] |
//! | only record, and let another process send | [`Outbox`](send::Outbox) |
//! | handle errors | [`Failure`] at the start; [`SendError`] and [`Refusal`] in a request |
//!
//! The guide is `docs/embedding.md`, which begins with `examples/reset_mail.rs`. `docs/auth-service.md` adds your own
//! tables. **`docs/rust-tasks.md` has or links to examples of everyday tasks,** including security events, SCIM and
//! erasure.
//!
//! # Features
//!
//! | feature | adds |
//! | --- | --- |
//! | none | recording, the channels, the actors, and a local relay for tests |
//! | `embed` | `Postrider` with its settings, and routes for health and metrics. **Most hosts want this,** with `default-features = false` |
//! | `http` | the admin page, the API and the receivers' pages, as axum routers |
//! | `service` | `embed` and `http`: `Postrider` also serves the admin page, the API and the routes of security events |
//! | `cli` (default) | `service`, the program, and more local servers for tests |
//! | `mimalloc` (default) | the program's allocator. The library never sets one |
//! | `ractor-async-trait`, `ractor-cluster` | for a host that turns on that feature of ractor |
//!
//! # Further
//!
//! A [`Recorder`] records an [`Event`], and each [`Channel`] derives its deliveries, if need be from your
//! [`Directory`](identity::directory::Directory). Operators' commands are in [`queue`].
//!
//! A host that starts a `Postrider` builds no [`Subsystem`], mailer or router by hand, and needs little of [`actors`],
//! the supervised engine. The head of each module says whether a host needs it.

// With fewer features, items of `internal` are unreachable too.
#![cfg_attr(feature = "cli", warn(unreachable_pub))]
#![warn(missing_debug_implementations)]
// Only the private PostgreSQL needs unsafe code, to prepare its process.
#![cfg_attr(not(feature = "cli"), forbid(unsafe_code))]
#![cfg_attr(docsrs, feature(doc_cfg))]

/// Defines a rustdoc link to an item of the feature `embed`.
#[cfg(feature = "embed")]
macro_rules! embed_link {
    ($path:literal) => {
        concat!("[`", $path, "`]: crate::", $path)
    };
}

/// Without that feature, the link leads to the table of features.
#[cfg(not(feature = "embed"))]
macro_rules! embed_link {
    ($path:literal) => {
        concat!("[`", $path, "`]: crate#features")
    };
}

pub mod channels;
#[cfg(any(feature = "embed", feature = "http"))]
mod customer;
pub mod host;
pub mod identity;
#[doc(hidden)]
pub mod internal;
pub mod keys;
pub mod local;
pub mod model;
pub mod outbound;
pub mod primary;
pub mod queue;
pub mod receivers;
mod schema;
pub mod send;
#[cfg(feature = "embed")]
pub mod service;
mod status;
pub mod telemetry;
#[cfg(feature = "http")]
pub mod web;

#[doc(inline)]
pub use channels::mail::Attachment;
pub use host::channel::{Channel, ChannelPolicy, Channels, Page};
pub use host::recorder::{RecordError, Recorded, Recorder};
pub use host::subsystem::{Health, SetupError, Subsystem, SubsystemConfig};
pub use model::delivery::{InvalidDelivery, NewDelivery, metadata};
pub use model::event::{Event, Occurred};
pub use model::limits::Limits;
pub use schema::{check_schema, migrate, migrate_without_identity};
#[doc(inline)]
pub use send::{Logout, Mail, Refusal, SendError, Statement, WebhookEvent};
#[cfg(feature = "embed")]
#[doc(inline)]
pub use service::{Customer, CustomerError, Failure, Key, Postrider, Settings};
pub use telemetry::metrics::HISTOGRAM_BUCKETS;

pub use postrider_actors as actors;

#[cfg(all(doctest, feature = "embed"))]
#[doc = include_str!("../README.md")]
struct Readme;
