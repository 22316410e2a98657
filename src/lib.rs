#![doc = include_str!("../README.md")]
//! # Where to look
//!
//! A request calls [`Recorder::record`], and a [`Subsystem`] delivers. A host implements [`Channel`], [`Event`] and
//! [`directory::Directory`]. Operators' commands are in [`queue`]. [`actors`] is the supervised engine, without SQL and
//! HTTP.

#[cfg(feature = "http")]
pub mod admin;
pub mod channel;
pub mod channels;
pub mod content;
pub mod delivery;
pub mod directory;
pub mod event;
pub mod identity;
pub mod limits;
pub mod links;
pub mod mail;
mod metrics;
pub mod observers;
mod open_files;
pub mod outbound;
pub mod pooler;
#[cfg(feature = "cli")]
pub mod private_postgres;
pub mod queue;
pub mod recorder;
pub mod scim;
pub mod secrets;
pub mod signing;
pub mod ssf;
pub mod subsystem;
pub mod test_messages;
pub mod testing;
pub mod text_file;
#[cfg(feature = "http")]
pub mod unsubscribe;
mod wake;
pub mod webhooks;

pub use channel::{Channel, ChannelPolicy, Channels, Page};
pub use delivery::{InvalidDelivery, NewDelivery, metadata};
pub use event::{Event, Occurred};
pub use limits::Limits;
pub use metrics::HISTOGRAM_BUCKETS;
pub use queue::Connections;
pub use queue::{check_schema, migrate};
pub use recorder::{RecordError, Recorded, Recorder};
pub use subsystem::{Health, SetupError, Subsystem, SubsystemConfig};

pub use postrider_actors as actors;
