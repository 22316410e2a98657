//! The rules for database work that a third party asks for: a customer's token, or a receiver that manages its streams.
//!
//! It uses one connection at a time, so its slow requests leave the pool to others. It waits only briefly for a lock,
//! and then rolls back and starts over. So it never keeps its own locks while it waits for a host that needs them.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};
use tokio::time::{Instant, sleep};

use crate::model::mutex::IgnorePoison;
#[cfg(feature = "http")]
use crate::model::sqlstate::{has_code, is_lock_timeout};
#[cfg(feature = "http")]
use crate::queue::was_cut_off;

/// Begins a third party's transaction. A removal can wait for up to six locks while it holds an ordering key. Together
/// they must take less than a second: PostgreSQL then looks for a deadlock, and could end the host's transaction.
///
/// The commit waits for standbys if the database says so, because a failover must not lose a confirmed change.
///
/// The pool may be the host's, so the transaction brings its own limits, with
/// `LONGEST_SILENCE`.
pub(crate) const BEGIN_SQL: &str = "begin; set local lock_timeout = '150ms'; set local synchronous_commit to default;
     set local statement_timeout = '5s'; set local idle_in_transaction_session_timeout = '700ms'";

const RETRY_DELAY: Duration = Duration::from_millis(100);
const RETRY_TIMEOUT: Duration = Duration::from_secs(5);

/// Whether the transaction was rolled back for the host's sake: it waited too long for a lock, or stalled with its own.
#[cfg(feature = "http")]
pub(crate) fn is_lock_or_idle_timeout(error: &sqlx::Error) -> bool {
    // `object_in_use`: it needs a table that another request holds, which waits for this one.
    was_cut_off(error) || is_lock_timeout(error) || has_code(error, &["55006"])
}

/// The retries of one request that gave way.
#[derive(Default)]
pub(crate) struct LockRetries {
    until: Option<Instant>,
}

impl LockRetries {
    /// Waits until the request may start over. Returns false if it has tried for long enough.
    pub(crate) async fn wait(&mut self) -> bool {
        let has_time = Instant::now() < *self.until.get_or_insert_with(|| Instant::now() + RETRY_TIMEOUT);
        if has_time {
            sleep(RETRY_DELAY).await;
        }
        has_time
    }
}

/// A lock for each third party, which exists only while a request holds it or waits for it.
#[derive(Debug, Default)]
pub(crate) struct KeyedMutex(Mutex<HashMap<String, Weak<AsyncMutex<()>>>>);

impl KeyedMutex {
    /// Waits behind the party's earlier requests. The caller sets the deadline.
    pub(crate) async fn lock(&self, party: &str) -> OwnedMutexGuard<()> {
        let lock = {
            let mut all = self.0.locked();
            all.retain(|_, lock| lock.strong_count() > 0);
            let lock = all.get(party).and_then(Weak::upgrade).unwrap_or_default();
            all.insert(party.to_owned(), Arc::downgrade(&lock));
            lock
        };
        lock.lock_owned().await
    }
}
