//! Helps the tests of a host. [`Expected`] finds the delivery that a transaction recorded. [`deliver_all`] lets
//! deliveries run to their end, with answers that the test gives for the receivers, and moves the clock when only later
//! ones are left. [`Chaos`] kills running actors in the middle of a send, and [`all_mail_sent`] waits for them.
//!
//! A host needs this module only in its tests.

mod chaos;
mod clock;
mod deliver;
mod expected;
mod sent;

pub use self::chaos::{Chaos, ChaosError, Pause, Paused};
pub use self::clock::let_pass;
pub use self::deliver::{DeliverError, TestAttempt, answer, deliver_all};
pub use self::expected::{Expected, Latest, NotRecorded};
pub use self::sent::{MailNotSent, all_mail_sent};
pub use super::subsystem::pauses::Moment;
