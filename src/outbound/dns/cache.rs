//! Keeps the answers of name servers for a few seconds.
//!
//! Two questions for each message would cost about as much as the request, and could exceed the name server's rate limit.
//! Only the answer is kept, never a judgement of it: each attempt judges all of its addresses.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Mutex;
use std::time::Duration;

use hickory_resolver::proto::rr::{Name, RecordType};
use tokio::time::Instant;

use super::query::AddressRecords;
use crate::model::mutex::IgnorePoison;

/// No answer is kept longer, whatever its time to live. Container platforms give minutes to addresses that change at each restart.
const MAX_TTL: Duration = Duration::from_secs(5);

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
    expires: Instant,
}

impl Cache {
    pub(super) fn get(&self, question: &CacheKey) -> Option<Vec<IpAddr>> {
        let entries = self.0.locked();
        let entry = entries.answers.get(question)?;
        (Instant::now() < entry.expires).then(|| entry.addresses.clone())
    }

    /// The time to live counts from `asked_at`, because the answer may have been in flight since then.
    pub(super) fn insert(&self, question: CacheKey, records: &AddressRecords, asked_at: Instant) {
        let now = Instant::now();
        let mut entries = self.0.locked();
        if entries.swept_at.is_none_or(|swept_at| now - swept_at >= MAX_TTL) {
            entries.answers.retain(|_, entry| now < entry.expires);
            entries.swept_at = Some(now);
        }
        let expires = asked_at + records.time_to_live.unwrap_or(MAX_TTL).min(MAX_TTL);
        entries.answers.insert(question, Entry { addresses: records.addresses.clone(), expires });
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
        assert!(cache.get(&question("a.example.")).is_some());
        advance(Duration::from_millis(1)).await;
        assert_eq!(cache.get(&question("a.example.")), None);
    }

    #[tokio::test(start_paused = true)]
    async fn names_that_are_not_used_again_do_not_pile_up() {
        let cache = Cache::default();
        for nth in 0..100 {
            cache.insert(question(&format!("n{nth}.example.")), &records_with_ttl(300), Instant::now());
            advance(Duration::from_secs(1)).await;
        }
        assert!(cache.0.locked().answers.len() <= 10);
    }
}
