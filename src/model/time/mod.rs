//! Reads the times and durations that people type: in flags, variables, the admin page and the API. docs/cli.md lists
//! the forms.

pub mod duration;
mod moment;
mod range;

pub use self::moment::{Moment, ParseTimeError};
pub use self::range::EmptyRangeError;
