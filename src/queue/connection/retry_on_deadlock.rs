//! Repeats calls that the server ended in favour of another session, because of a deadlock (40P01) or a serialization
//! failure (40001).
//!
//! Postrider's own statements take their locks in one order and cause neither among themselves. A host that locks
//! Postrider's rows, or has triggers on them, may cause both. Such a call has changed nothing, so it can be repeated.

use std::future::Future;
use std::time::Duration;

use postrider_actors::QueueError;

use crate::model::sqlstate::has_code;
use crate::queue::connection::idle_transaction::was_cut_off;

const MAX_TRIES: u32 = 4;
/// The pause before the second call. It is longer before each later one.
const BASE_RETRY_DELAY: Duration = Duration::from_millis(10);

/// Makes `call`, and repeats it a bounded number of times if the server ended it in favour of another session, or
/// because this process was silent inside its transaction.
pub(in crate::queue) async fn retry_on_deadlock<T, F>(call: impl Fn() -> F + Send) -> Result<T, QueueError>
where
    F: Future<Output = Result<T, QueueError>> + Send,
{
    let mut made = 1;
    loop {
        match call().await {
            Err(error) if made < MAX_TRIES && is_retryable(&error) => {
                tracing::debug!(made, error = %error, "PostgreSQL ended the call to free its locks; repeating it");
                tokio::time::sleep(BASE_RETRY_DELAY * made).await;
                made += 1;
            }
            ended => return ended,
        }
    }
}

fn is_retryable(error: &QueueError) -> bool {
    let Some(error) = std::error::Error::source(error).and_then(|source| source.downcast_ref::<sqlx::Error>()) else {
        return false;
    };
    was_cut_off(error) || has_code(error, &["40P01", "40001"])
}
