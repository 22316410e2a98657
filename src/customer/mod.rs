//! The rights of a webhook customer, for the HTTP API and for Rust.
//!
//! A [`Caller`] is a customer, or an operator whom every rule lets pass. An action that names a receiver or a delivery
//! takes it as a [`VisibleReceiver`](receivers::VisibleReceiver) or a [`VisibleDelivery`](deliveries::VisibleDelivery).
//! Only a check of ownership makes those, so an interface cannot forget the check.
//!
//! The interface begins and commits the transaction. It must roll back after an error, because some rules refuse after
//! a write. It also limits the rate of requests.

mod caller;
mod checks;
mod connections;
pub(crate) mod deliveries;
pub(crate) mod endpoints;
mod error;
mod kind;
mod rate;
pub(crate) mod receivers;
mod settings;
pub(crate) mod test_message;

use std::time::Duration;

pub(crate) use self::caller::{ActionConfig, Caller, NameError, check_name};
#[cfg(feature = "http")]
pub(crate) use self::connections::ConnectionWithPermit;
pub(crate) use self::error::ActionError;
#[cfg(feature = "http")]
pub(crate) use self::kind::ManagedKind;
pub(crate) use self::kind::ReceiverQuery;

/// The time for a whole request or call, with its waits for locks and for a test message.
pub(crate) const ACTION_TIMEOUT: Duration = Duration::from_secs(30);
/// The most items in one page of a list.
pub(crate) const MAX_PAGE_SIZE: u32 = 100;
