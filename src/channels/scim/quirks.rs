//! Remembers how destinations differ from most others. An attempt can learn it again, so it is not stored.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use crate::identity::directory::ids::DestinationId;
use crate::model::mutex::IgnorePoison;

/// The quirks of a destination are forgotten this long after the first, because it may have been upgraded or fixed.
const QUIRK_RETENTION: Duration = Duration::from_secs(600);

/// The deviations of one destination.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct DestinationQuirks {
    /// It cannot search by `externalId`.
    pub(super) ignores_external_ids: bool,
    /// It confirms a change with an empty 200, or with another body than JSON.
    pub(super) confirms_without_json: bool,
    /// It cannot search for the users of a group.
    pub(super) lacks_member_search: bool,
    /// It refuses a request for a list that offers to use cursors.
    pub(super) refuses_cursors: bool,
    /// Whether a user takes PATCH, after the destination has refused one method and taken the other.
    pub(super) patches_users: Option<bool>,
    /// Whether it declares support for PATCH, if it says. `None` until it has been asked.
    pub(super) declared_patch: Option<Option<bool>>,
    /// It takes no PATCH of a group.
    pub(super) refuses_group_patch: bool,
    /// It has answered a request with a SCIM 404, and then failed every probe.
    pub(super) had_outage_with_scim_404: bool,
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
        cache.update(destination, |quirks| quirks.refuses_group_patch = true);
        assert_eq!(cache.get(destination).patches_users, Some(false));

        advance(Duration::from_secs(1)).await;
        assert_eq!(cache.get(destination).patches_users, None);

        cache.update(destination, |quirks| quirks.refuses_cursors = true);
        assert!(cache.get(destination).refuses_cursors);
        assert_eq!(cache.get(destination).patches_users, None);
    }
}
