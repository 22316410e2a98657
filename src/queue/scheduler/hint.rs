//! Lets the claim of a lone delivery skip the search for its owner, if the notification has named that.
//!
//! A name is only a hint: the lease refuses a held or paced owner by itself, and a usual claim follows soon.

use std::time::Duration;

/// The wait for the usual claim. The delivery is on its way by then.
pub(super) const SEARCH_AFTER_HINT: Duration = Duration::from_millis(5);

/// The notifications since the last claim began.
#[derive(Debug, Default)]
pub(super) enum Hint {
    #[default]
    None,
    /// There was one, and it named this owner.
    Owner(String),
    /// The next claim must search.
    Search,
}

impl Hint {
    pub(super) fn add(&mut self, owner: Option<&str>) {
        *self = match (&*self, owner) {
            (Self::None, Some(owner)) => Self::Owner(owner.to_owned()),
            _ => Self::Search,
        };
    }
}
