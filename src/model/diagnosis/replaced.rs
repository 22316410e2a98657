//! People who get no code ask again, and each new message cancels the one that has met the fault. No waiting message
//! then grows old enough to show an outage. So replaced messages remain witnesses, as if they were still retried.

use std::collections::{HashMap, HashSet};

use chrono::{DateTime, Utc};

use super::rule::{DeliveryGroup, DeliveryState, Finding};
use crate::model::names;

/// Whether replaced deliveries are evidence in `channel`. In SCIM, for example, replacing is an operator's repair.
pub(crate) fn counts_replaced(channel: &str) -> bool {
    channel == names::EMAIL || !names::BUILT_IN_CHANNELS.contains(&channel)
}

/// Keeps the `replaced` deliveries whose fault may still last. They get no further attempt, so the `current` ones must
/// show that: one of them has the same error, or one of the same owner awaits its outcome.
pub(crate) fn retain_unrefuted(replaced: &mut Vec<DeliveryGroup>, current: &[DeliveryGroup]) {
    if replaced.is_empty() {
        return;
    }
    let mut errors = HashSet::new();
    let mut awaiting_owners = HashSet::new();
    for group in current.iter().filter(|group| !group.is_test && group.counts.after_success > 0) {
        if group.has_fault || group.status != DeliveryState::Pending {
            errors.insert((group.channel.as_str(), group.root_cause().error));
        } else if group.is_due || group.is_claimed || group.is_deferred {
            awaiting_owners.insert((group.channel.as_str(), group.owner.as_str()));
        }
    }
    replaced.retain(|group| {
        errors.contains(&(group.channel.as_str(), group.fault.error.clone()))
            || awaiting_owners.contains(&(group.channel.as_str(), group.owner.as_str()))
    });
}

/// For each owner and error, the time of the first fault among one channel's `replaced` deliveries.
pub(crate) fn first_replaced_faults(replaced: &[Finding]) -> HashMap<(&str, &str), DateTime<Utc>> {
    let mut first = HashMap::new();
    for Finding { group, .. } in replaced {
        let since = first.entry((group.owner.as_str(), group.fault.error.as_str())).or_insert(group.counts.error_since);
        *since = group.counts.error_since.min(*since);
    }
    first
}
