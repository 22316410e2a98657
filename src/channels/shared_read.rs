//! Lets attempts that begin together share one read of the database.
//!
//! One attempt reads at a time, for all that wait. Each of them has asked before the read begins, so a change counts as
//! it does with a read for each attempt. If the read fails or its attempt is dropped, the next attempt reads for the
//! others. One reader also leaves the other connection for reads to a password reset.

use std::sync::Mutex;

use postrider_actors::QueueError;
use postrider_actors::internal::{LocalWaitError, wait_locally};
use tokio::sync::{MutexGuard, oneshot};

use crate::model::mutex::IgnorePoison;
use crate::queue::{Reading, read_timeout_error};

/// The attempts that wait for the value `V` of their key `K`.
pub(super) struct SharedRead<K, V> {
    /// These came after the last read began.
    new_waiters: Mutex<Vec<Waiter<K, V>>>,
    /// The attempt that reads holds this lock. The waiters stay in here until a read has succeeded.
    batch: tokio::sync::Mutex<Vec<Waiter<K, V>>>,
}

struct Waiter<K, V> {
    key: K,
    reply: oneshot::Sender<V>,
}

/// The end of an attempt's wait.
pub(super) enum Joined<'a, K, V> {
    /// Another attempt has read the value.
    Answered(V),
    /// This attempt reads for all.
    Reader(Batch<'a, K, V>),
}

/// The right to read. Dropping it passes that right to the next attempt.
pub(super) struct Batch<'a, K, V> {
    new_waiters: &'a Mutex<Vec<Waiter<K, V>>>,
    waiters: MutexGuard<'a, Vec<Waiter<K, V>>>,
    own: K,
}

impl<K, V> Default for SharedRead<K, V> {
    fn default() -> Self {
        Self { new_waiters: Mutex::default(), batch: tokio::sync::Mutex::default() }
    }
}

impl<K: Copy, V> SharedRead<K, V> {
    /// Waits for the value of `key`, or for the turn to read it.
    pub(super) async fn join(&self, key: K) -> Result<Joined<'_, K, V>, LocalWaitError> {
        let (reply, mut result) = oneshot::channel();
        self.new_waiters.locked().push(Waiter { key, reply });
        let waiters = tokio::select! {
            biased;
            Ok(value) = &mut result => return Ok(Joined::Answered(value)),
            turn = wait_locally(self.batch.lock()) => turn?,
        };

        Ok(match result.try_recv() {
            Ok(value) => Joined::Answered(value),
            Err(_) => Joined::Reader(Batch { new_waiters: &self.new_waiters, waiters, own: key }),
        })
    }
}

impl<K: Copy, V> Batch<'_, K, V> {
    /// Waits for `connection`, and returns it with the keys of all attempts that have asked by then.
    pub(super) async fn begin(
        &mut self,
        connection: impl Future<Output = Result<Reading, QueueError>>,
    ) -> Result<(Reading, Vec<K>), QueueError> {
        // The other attempts of the same claim are about to start, and can share this read.
        tokio::task::yield_now().await;
        let reading = wait_locally(connection).await;

        // This also happens after an error, so that attempts that have ended do not pile up during an outage.
        self.waiters.append(&mut self.new_waiters.locked());
        self.waiters.retain(|waiter| !waiter.reply.is_closed());

        let keys = self.waiters.iter().map(|waiter| waiter.key).chain([self.own]).collect();
        Ok((reading.map_err(read_timeout_error)??, keys))
    }

    /// Gives each waiting attempt the value of its key, and returns the reader's own.
    pub(super) fn answer(mut self, value_of: impl Fn(K) -> V) -> V {
        for waiter in self.waiters.drain(..) {
            let _ = waiter.reply.send(value_of(waiter.key));
        }
        value_of(self.own)
    }
}
