//! The life of a receiver, which is the same in every channel: add, change, list, test, hold, release and remove.
//!
//! A host needs this module to manage webhook endpoints, OIDC clients, streams or SCIM destinations from its own code.
//!
//! A receiver is the owner of its deliveries. A channel names its receivers and makes its test message through
//! [`Receivers`]. If operators register them, it also implements [`ReceiverKind`], which only reads and writes the
//! channel's table. The rules for waiting deliveries, holds and the record of actions are here.
//!
//! **These functions have an operator's rights.** They check neither whose receiver it is, nor a customer's limits. For
//! the requests of a webhook customer, use [`Postrider::customer`](crate::Postrider::customer).
//!
//! Automatic holds need no table, so the queue makes them: see [`Limits::hold_after`](crate::Limits::hold_after).

#[cfg(any(feature = "embed", feature = "http"))]
pub(crate) mod backlog;
mod changes;
pub(crate) mod endpoint_redirect;
mod error;
mod find;
mod known_customer;
pub(crate) mod lifecycle;
mod test_message;
#[cfg_attr(not(any(feature = "embed", feature = "http")), allow(dead_code))]
pub(crate) mod third_party;

use async_trait::async_trait;
use postrider_actors::{ChannelName, DeliveryId};
use serde::Serialize;
use sqlx::PgConnection;

#[cfg(any(feature = "embed", feature = "http"))]
pub(crate) use self::backlog::cancel_excess_backlog;
pub use self::error::{AccessChange, ReceiverError, refusal};
#[cfg(any(feature = "embed", feature = "http"))]
pub(crate) use self::find::with_holds;
pub use self::find::{Listed, get, list, named, names, search};
pub(crate) use self::find::{can_read_tables, find, find_by_id_name_or_url, named_each};
pub(crate) use self::known_customer::known_customers;
#[cfg(feature = "http")]
pub(crate) use self::lifecycle::at_old_url;
pub(crate) use self::lifecycle::cancel_unfinished;
pub use self::lifecycle::{Change, Changed, add, change, hold, release, remove};
#[cfg(any(feature = "embed", feature = "http"))]
pub(crate) use self::lifecycle::{begin_adding, begin_changing};
#[cfg(feature = "http")]
pub(crate) use self::test_message::last_attempt;
pub use self::test_message::{Tested, first_attempt, test};
use crate::outbound::AddressPolicy;

/// The parts that every receiver has.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Receiver {
    /// The owner of its deliveries.
    pub id: String,
    /// The name that operators know it by. Several receivers may share it.
    pub name: String,
    /// The URL for new deliveries. `None` if nothing is posted to it.
    pub url: Option<String>,
    /// The channel of its deliveries.
    pub channel: ChannelName,
}

/// Names the receivers of one or more channels, and makes their test message.
#[async_trait]
pub trait Receivers: Send + Sync {
    /// The channels whose owners they are.
    fn channels(&self) -> &'static [&'static str];

    /// The table that holds them, with its schema. A database without it has none of them.
    fn table(&self) -> &'static str;

    /// A statement that selects the fields of [`Receiver`] as text, in their order. It finds the receivers with one of
    /// the ids in `$1` and those with the name `$3`. `$2` holds the ids that are UUIDs, with that type. It ends
    /// with this condition, because [`search`] appends `or true` to select all.
    fn select(&self) -> &'static str;

    /// Whether a test message goes to an address instead of a registered receiver.
    fn tests_addresses(&self) -> bool {
        false
    }

    /// Records a message that changes nothing at the receiver. `to` is a receiver's id, or an address.
    async fn record_test(&self, connection: &mut PgConnection, to: &str) -> Result<DeliveryId, ReceiverError>;
}

/// Receivers that operators register. Call the functions of this module instead of these methods.
#[async_trait]
pub trait ReceiverKind: Receivers {
    /// The word for one of them in messages.
    const NOUN: &'static str;
    /// The effects of a removal besides the cancelled deliveries, in whole sentences.
    #[doc(hidden)]
    const REMOVAL: &'static str = "It gets no more messages.";
    /// Whether an attempt uses the receiver's current URL, so that waiting deliveries cannot keep an old one.
    const READS_URL_AT_SEND: bool = false;
    /// A statement that locks the receiver `$1` and selects two JSON objects for the history: its settings, and values
    /// that change with its secrets. The history gets only the names of the second.
    #[doc(hidden)]
    const RECORDED: Option<&'static str> = None;

    /// The settings besides the URL. Each is optional: a new receiver gets the default, and a change keeps the value.
    type Settings: Default + PartialEq + Sync;
    /// One receiver with all its settings. It serializes to an object.
    type Details: Serialize + Send;

    /// The customer that `settings` name, if receivers of this kind belong to one.
    #[doc(hidden)]
    fn customer(settings: &Self::Settings) -> Option<&str> {
        let _ = settings;
        None
    }

    /// Finds out whether adding a receiver would change an existing one. Returns the setting that shows it, and the
    /// consequence. The admin page then refuses it. Scripts may mean it, so they get a warning.
    #[doc(hidden)]
    async fn duplicate(
        &self,
        connection: &mut PgConnection,
        settings: &Self::Settings,
    ) -> Result<Option<(&'static str, &'static str)>, sqlx::Error> {
        let _ = (connection, settings);
        Ok(None)
    }

    /// Stores a new receiver and returns its id.
    async fn insert(
        &self,
        connection: &mut PgConnection,
        url: Option<&str>,
        settings: &Self::Settings,
        policy: &AddressPolicy,
    ) -> Result<String, ReceiverError>;

    /// Writes the settings that are named, and keeps all others. `url` is checked and in normal form.
    async fn update(
        &self,
        connection: &mut PgConnection,
        receiver: &Receiver,
        url: Option<&str>,
        settings: &Self::Settings,
    ) -> Result<(), ReceiverError>;

    /// Reads all receivers with their ids. It may leave out those that do not have `name`.
    async fn details(
        &self,
        connection: &mut PgConnection,
        name: Option<&str>,
    ) -> Result<Vec<(String, Self::Details)>, sqlx::Error>;

    /// Deletes the receiver's row.
    async fn delete(&self, connection: &mut PgConnection, id: &str) -> Result<(), sqlx::Error>;

    /// Updates the receiver's row when it is released. Returns true if the row itself had stopped deliveries.
    async fn on_release(&self, connection: &mut PgConnection, id: &str) -> Result<bool, sqlx::Error> {
        let _ = (connection, id);
        Ok(false)
    }
}
