//! Keeps the answers of name servers for half a minute at most.
//!
//! Two questions for each message would cost about as much as the request, and could exceed the name server's rate
//! limit. Only the answer is kept, never a judgement of it: each look-up judges all of its addresses.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Mutex;
use std::time::Duration;

use hickory_resolver::proto::rr::{Name, RecordType};
use tokio::time::Instant;

use super::query::AddressRecords;
use crate::model::mutex::IgnorePoison;

/// No answer is kept longer, whatever its time to live. Container platforms give minutes to addresses that change at
/// each restart.
pub(super) const MAX_TTL: Duration = Duration::from_secs(30);
/// The time to live of an answer that led to no response. It is not zero, or the backlog of a receiver that is down
/// would flood the name server.
const TTL_AFTER_FAILURE: Duration = Duration::from_secs(1);

type CacheKey = (Name, RecordType);

#[derive(Default)]
pub(super) struct Cache(Mutex<Entries>);

#[derive(Default)]
struct Entries {
    answers: HashMap<CacheKey, Entry>,
    /// When the expired answers were last removed.
    swept_at: Option<Instant>,
}

struct Entry {
    addresses: Vec<IpAddr>,
    asked_at: Instant,
    time_to_live: Duration,
}

impl Cache {
    pub(super) fn get(&self, question: &CacheKey, max_age: Duration) -> Option<Vec<IpAddr>> {
        let entries = self.0.locked();
        let entry = entries.answers.get(question)?;
        (entry.asked_at.elapsed() < entry.time_to_live.min(max_age)).then(|| entry.addresses.clone())
    }

    pub(super) fn expire_early(&self, question: &CacheKey) {
        if let Some(entry) = self.0.locked().answers.get_mut(question) {
            entry.time_to_live = entry.time_to_live.min(TTL_AFTER_FAILURE);
        }
    }

    /// The time to live counts from `asked_at`, because the answer may have been in flight since then.
    pub(super) fn insert(&self, question: CacheKey, records: &AddressRecords, asked_at: Instant) {
        let now = Instant::now();
        let mut entries = self.0.locked();
        if entries.swept_at.is_none_or(|swept_at| now - swept_at >= MAX_TTL) {
            entries.answers.retain(|_, entry| now < entry.asked_at + entry.time_to_live);
            entries.swept_at = Some(now);
        }
        let time_to_live = records.time_to_live.unwrap_or(MAX_TTL).min(MAX_TTL);
        entries.answers.insert(question, Entry { addresses: records.addresses.clone(), asked_at, time_to_live });
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use tokio::time::advance;

    use super::*;

    fn question(name: &str) -> CacheKey {
        (Name::from_ascii(name).unwrap(), RecordType::A)
    }

    fn records_with_ttl(seconds: u64) -> AddressRecords {
        AddressRecords { addresses: vec![[127, 0, 0, 1].into()], time_to_live: Some(Duration::from_secs(seconds)) }
    }

    #[tokio::test(start_paused = true)]
    async fn the_time_to_live_counts_from_the_question() {
        let cache = Cache::default();
        let asked_at = Instant::now();
        advance(Duration::from_millis(1999)).await;
        cache.insert(question("a.example."), &records_with_ttl(2), asked_at);
        assert!(cache.get(&question("a.example."), MAX_TTL).is_some());
        advance(Duration::from_millis(1)).await;
        assert_eq!(cache.get(&question("a.example."), MAX_TTL), None);
    }

    #[tokio::test(start_paused = true)]
    async fn names_that_are_not_used_again_do_not_pile_up() {
        let cache = Cache::default();
        for nth in 0..600 {
            cache.insert(question(&format!("n{nth}.example.")), &records_with_ttl(300), Instant::now());
            advance(Duration::from_secs(1)).await;
        }
        assert!(cache.0.locked().answers.len() <= 60);
    }
}
