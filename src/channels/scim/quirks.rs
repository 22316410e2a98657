//! Remembers how destinations differ from most others. An attempt can learn it again, so it is not stored.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use super::subject::Subject;
use crate::identity::directory::ids::DestinationId;
use crate::model::mutex::IgnorePoison;

/// The quirks of a destination are forgotten this long after the first, because it may have been upgraded or fixed.
const QUIRK_RETENTION: Duration = Duration::from_secs(600);

/// The deviations of one destination.
#[derive(Debug, Clone, Copy)]
pub(super) struct DestinationQuirks {
    /// It cannot search by `externalId`.
    pub(super) ignores_external_ids: bool,
    /// It confirms a change with an empty 200, or with another body than JSON.
    pub(super) confirms_without_json: bool,
    /// It cannot search for the users of a group.
    pub(super) lacks_member_search: bool,
    /// It refuses a request for a list that offers to use cursors.
    pub(super) refuses_cursors: bool,
    /// Whether it takes a PATCH of a user, if PUT is stored as its method.
    pub(super) patches_users: Option<bool>,
    /// The most members that one request adds.
    pub(super) max_additions: usize,
    /// The most members that one request removes.
    pub(super) max_removals: usize,
    /// The latest group whose attempt was interrupted at a refused member. The group's next attempt sends single
    /// members, even if other members have to change by then. Another interrupted group takes its place, and it expires
    /// with the other quirks. Then the group begins with large requests again.
    pub(super) interrupted_group: Option<Subject>,
    /// Whether it declares support for PATCH, if it says. `None` until it has been asked.
    pub(super) declared_patch: Option<Option<bool>>,
    /// It takes no PATCH of a group.
    pub(super) refuses_group_patch: bool,
    /// It has refused a PATCH of attributes, and has taken a PUT instead.
    pub(super) has_needed_put: bool,
}

impl DestinationQuirks {
    /// Call it when a PUT has worked right after the refusal of PATCH. A refusal alone may come from an outage.
    pub(super) fn prefer_put_for_groups(&mut self) {
        self.refuses_group_patch = true;
    }

    /// Forgets which changes of members were refused.
    pub(super) fn reset_member_limits(&mut self) {
        let Self { max_additions, max_removals, .. } = Self::default();
        *self = Self { max_additions, max_removals, ..*self };
    }
}

impl Default for DestinationQuirks {
    /// No receiver with a documented limit for all requests allows less than 100 members, except Microsoft Entra ID.
    fn default() -> Self {
        Self {
            ignores_external_ids: false,
            confirms_without_json: false,
            lacks_member_search: false,
            refuses_cursors: false,
            patches_users: None,
            max_additions: 100,
            max_removals: 100,
            interrupted_group: None,
            declared_patch: None,
            refuses_group_patch: false,
            has_needed_put: false,
        }
    }
}

#[derive(Debug)]
struct Entry {
    quirks: DestinationQuirks,
    expires_at: Instant,
}

impl Entry {
    fn current_quirks(&self) -> DestinationQuirks {
        if self.expires_at > Instant::now() {
            return self.quirks;
        }
        // To learn this again, a change would be sent twice, and some destinations would list a member twice.
        DestinationQuirks { confirms_without_json: self.quirks.confirms_without_json, ..DestinationQuirks::default() }
    }
}

/// The quirks of all destinations.
#[derive(Debug, Default)]
pub(crate) struct QuirkCache(Mutex<HashMap<DestinationId, Entry>>);

impl QuirkCache {
    pub(super) fn get(&self, destination: DestinationId) -> DestinationQuirks {
        self.0.locked().get(&destination).map(Entry::current_quirks).unwrap_or_default()
    }

    /// An update does not extend the entry's life, or a busy destination would keep its quirks for ever.
    pub(super) fn update(&self, destination: DestinationId, update: impl FnOnce(&mut DestinationQuirks)) {
        let now = Instant::now();
        let new_entry = || Entry { quirks: DestinationQuirks::default(), expires_at: now + QUIRK_RETENTION };

        let mut entries = self.0.locked();
        let entry = entries.entry(destination).or_insert_with(new_entry);
        if entry.expires_at <= now {
            *entry = Entry { quirks: entry.current_quirks(), ..new_entry() };
        }
        update(&mut entry.quirks);
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn quirks_end_after_ten_minutes_even_at_a_busy_destination() {
        let cache = QuirkCache::default();
        let destination = DestinationId::generate();
        cache.update(destination, |quirks| quirks.patches_users = Some(false));

        advance(Duration::from_secs(599)).await;
        cache.update(destination, DestinationQuirks::reset_member_limits);
        assert_eq!(cache.get(destination).patches_users, Some(false));

        advance(Duration::from_secs(1)).await;
        assert_eq!(cache.get(destination).patches_users, None);

        cache.update(destination, |quirks| quirks.refuses_cursors = true);
        assert!(cache.get(destination).refuses_cursors);
        assert_eq!(cache.get(destination).patches_users, None);
    }
}
