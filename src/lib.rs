#![doc = include_str!("../README.md")]
//! # Where to look
//!
//! A request calls [`Recorder::record`], and a [`Subsystem`] delivers. A host implements [`Channel`], [`Event`] and
//! [`identity::directory::Directory`]. Operators' commands are in [`queue`]. [`actors`] is the supervised engine, without
//! SQL and HTTP.

pub mod channels;
mod compat;
pub mod host;
pub mod identity;
pub mod keys;
#[cfg(feature = "cli")]
pub mod local;
pub mod model;
pub mod outbound;
pub mod primary;
pub mod queue;
pub mod receivers;
mod schema;
pub mod send;
#[cfg(feature = "service")]
pub mod service;
pub mod telemetry;
#[cfg(feature = "http")]
pub mod web;

#[doc(hidden)]
pub use compat::*;
pub use host::channel::{Channel, ChannelPolicy, Channels, Page};
pub use host::recorder::{RecordError, Recorded, Recorder};
pub use host::subsystem::{Health, SetupError, Subsystem, SubsystemConfig};
pub use model::delivery::{InvalidDelivery, NewDelivery, metadata};
pub use model::event::{Event, Occurred};
pub use model::limits::Limits;
pub use queue::Connections;
pub use schema::{check_schema, migrate, migrate_without_identity};
#[doc(inline)]
pub use send::{Logout, Mail, Refusal, SendError, Statement, WebhookEvent};
#[cfg(feature = "service")]
#[doc(inline)]
pub use service::{Failure, Key, Postrider, Settings};
pub use telemetry::metrics::HISTOGRAM_BUCKETS;

pub use postrider_actors as actors;
