//! Remembers how destinations differ from most others. This only saves requests, so it is not stored.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use crate::identity::directory::ids::DestinationId;
use crate::model::mutex::IgnorePoison;

/// How long a destination that does not say whether it supports PATCH is not asked again.
const UNDECLARED_FOR: Duration = Duration::from_secs(600);

/// The deviations of one destination.
#[derive(Debug, Clone, Copy)]
pub(super) struct Quirk {
    /// It cannot search by `externalId`.
    pub(super) ignores_external_ids: bool,
    /// It does not let a PATCH set all members of a group.
    pub(super) sets_no_members: bool,
    /// It cannot search for the users of a group.
    pub(super) searches_no_members: bool,
    /// It refuses a request for a list that offers to use cursors.
    pub(super) refuses_cursors: bool,
    /// Whether it takes a PATCH of a user, if PUT is stored as its method.
    pub(super) patches_users: Option<bool>,
    /// The most members that one request adds.
    pub(super) adds_at_once: usize,
    /// The most members that one request removes.
    pub(super) removes_at_once: usize,
    /// When it was asked whether it supports PATCH and did not say.
    pub(super) undeclared_at: Option<Instant>,
}

impl Quirk {
    /// Whether to assume for now that it supports PUT only.
    pub(super) fn declares_nothing(&self) -> bool {
        self.undeclared_at.is_some_and(|asked| asked.elapsed() < UNDECLARED_FOR)
    }

    /// Forgets which changes of members were refused.
    pub(super) fn forget_limits(&mut self) {
        let Self { sets_no_members, adds_at_once, removes_at_once, .. } = Self::default();
        *self = Self { sets_no_members, adds_at_once, removes_at_once, ..*self };
    }
}

impl Default for Quirk {
    /// No receiver with a documented limit for all requests allows less than 100 members, except Microsoft Entra ID.
    fn default() -> Self {
        Self {
            ignores_external_ids: false,
            sets_no_members: false,
            searches_no_members: false,
            refuses_cursors: false,
            patches_users: None,
            adds_at_once: 100,
            removes_at_once: 100,
            undeclared_at: None,
        }
    }
}

/// The quirks of all destinations.
#[derive(Debug, Default)]
pub(crate) struct Quirks(Mutex<HashMap<DestinationId, Quirk>>);

impl Quirks {
    pub(super) fn of(&self, destination: DestinationId) -> Quirk {
        self.0.locked().get(&destination).copied().unwrap_or_default()
    }

    pub(super) fn note(&self, destination: DestinationId, note: impl FnOnce(&mut Quirk)) {
        note(self.0.locked().entry(destination).or_default());
    }
}
