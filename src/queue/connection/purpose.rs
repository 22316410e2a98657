//! The purpose of a call that needs a connection. That decides the settings of its session, and with which calls it
//! takes turns.

use crate::queue::connection::plans::PlanCacheMode;

/// A channel's use of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(in crate::queue) enum ConnectionUse {
    Claims,
    Outcomes,
    /// Writes outcomes on the claim's connection, while no claim is needed.
    OutcomesInsteadOfClaim,
}

impl ConnectionUse {
    pub(in crate::queue) const fn error_context(self) -> &'static str {
        match self {
            Self::Claims => "claiming",
            Self::Outcomes | Self::OutcomesInsteadOfClaim => "recording outcomes",
        }
    }
}

/// The settings that differ between the actors' sessions. A new session has the default.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct SessionSetup {
    pub(super) plans: PlanCacheMode,
    /// Outcomes wait only 100 ms for a row that another session has locked: see
    /// [`locked`](crate::queue::outcome::locked).
    pub(super) limits_lock_waits: bool,
}

impl SessionSetup {
    pub(super) fn to_sql(self) -> String {
        format!("{}; set lock_timeout = {};", self.plans.settings_sql(), if self.limits_lock_waits { 100 } else { 0 })
    }
}

/// The turn that a call waits for. Calls that take turns share a connection, so that an idle replica holds few.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) enum CallPriority {
    /// The call waits for no turn, and may open a connection.
    #[default]
    Urgent,
    /// The claims of idle channels take turns on one connection.
    IdleClaim,
    /// Counts, cleanup and heartbeats take turns on another.
    Upkeep,
}

#[derive(Debug, Clone, Copy, Default)]
pub(in crate::queue) struct CallPurpose {
    pub(super) during: &'static str,
    pub(super) setup: SessionSetup,
    pub(super) priority: CallPriority,
    /// The call surely leaves no transaction open, so its connection needs no test afterwards.
    pub(super) skips_transaction_check: bool,
    /// The caller repeats the call if its connection turns out to be closed, so one that was used lately needs no test
    /// before.
    pub(super) skips_ping: bool,
}

impl CallPurpose {
    /// A call that a message waits for.
    pub(in crate::queue) fn urgent(during: &'static str) -> Self {
        Self { during, ..Self::default() }
    }

    pub(in crate::queue) fn for_channel(usage: ConnectionUse, plans: PlanCacheMode) -> Self {
        // The usual outcome write sets its own limit. Otherwise it would change the settings twice for each message of
        // a trickle.
        let limits_lock_waits = usage != ConnectionUse::Claims && plans == PlanCacheMode::Custom;
        Self {
            setup: SessionSetup { plans, limits_lock_waits },
            ..Self::urgent(usage.error_context()).skip_transaction_check()
        }
    }

    pub(in crate::queue) fn skip_transaction_check(self) -> Self {
        Self { skips_transaction_check: true, ..self }
    }

    pub(in crate::queue) fn skip_ping_if(self, skips_ping: bool) -> Self {
        Self { skips_ping, ..self }
    }

    pub(in crate::queue) fn with_plan_cache_mode(self, plans: PlanCacheMode) -> Self {
        Self { setup: SessionSetup { plans, ..self.setup }, ..self }
    }

    pub(in crate::queue) fn with_priority(self, priority: CallPriority) -> Self {
        Self { priority, ..self }
    }
}
