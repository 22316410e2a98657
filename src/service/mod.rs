//! All of Postrider inside your process: [`Settings`], start, routes and shutdown.
//!
//! Most hosts start here, with [`Postrider::builder`] or [`Postrider::from_env`].
//!
//! Needs the feature `embed`.
//!
//! ```no_run
//! # async fn host() -> Result<(), postrider::Failure> {
//! let post = postrider::Postrider::from_env()?.start().await?;
//! // Health has no login, so serve these on a private port.
//! let health: axum::Router = post.health_routes();
//! // Serve the application, and at its end:
//! post.shut_down().await;
//! # Ok(()) }
//! ```
//!
//! `postrider serve` is a host of this module too. The module installs no signal handler and no logger, and a recorder
//! of metrics only [on request](Builder::install_metrics).

mod builder;
#[allow(missing_docs)] // only `internal` exports the items without them
pub(crate) mod checks;
mod customer;
#[allow(missing_docs)] // only `internal` exports the items without them
pub(crate) mod database;
pub(crate) mod failure;
mod generation;
#[allow(missing_docs)] // only `internal` exports the items without them
pub(crate) mod http;
mod monitor;
pub(crate) mod plan;
mod running;
pub(crate) mod settings;

pub use self::builder::Builder;
#[doc(no_inline)]
pub use self::customer::{Customer, CustomerError};
#[doc(no_inline)]
pub use self::failure::Failure;
pub use self::http::health::HealthAnswer;
#[doc(no_inline)]
pub use self::running::Postrider;
#[doc(no_inline)]
pub use self::settings::Settings;
#[doc(no_inline)]
pub use self::settings::given_keys::Key;
pub use self::settings::networks::Networks;
