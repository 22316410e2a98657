//! Closes connections to a relay that limits their number. The relay counts a connection until the relay has answered QUIT.
//!
//! The attempt that last used the connection must not wait for that answer: if its sender died meanwhile, the outcome would be
//! lost, and an accepted message would be sent again. So a separate task sends QUIT, and the attempt that opens the next connection
//! waits for the answer.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::connection::Connection;

/// The longest wait for the answer to QUIT.
const FOR_QUIT: Duration = Duration::from_millis(500);

/// The tasks that end one relay's connections, the oldest first. Each new connection takes one out, so they do not pile up.
#[derive(Default)]
pub(super) struct Closing(Mutex<VecDeque<JoinHandle<()>>>);

impl Closing {
    fn tasks(&self) -> MutexGuard<'_, VecDeque<JoinHandle<()>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn begin(&self, connection: Connection) {
        self.tasks().push_back(tokio::spawn(connection.quit_by(Instant::now() + FOR_QUIT)));
    }

    /// Waits until the oldest connection has ended. False if there is none.
    pub(super) async fn one_has_ended(&self) -> bool {
        let Some(oldest) = self.tasks().pop_front() else { return false };
        let _ = oldest.await;
        true
    }
}
