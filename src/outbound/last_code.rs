//! Remembers the code of the last answer in an attempt, for the delivery's history.
//!
//! The outcome of a success has no place for a code. The HTTPS and SMTP clients note it here, so every channel that uses
//! them keeps its codes without any code of its own.

use std::cell::Cell;

use postrider_actors::ReplyCode;

tokio::task_local! {
    static LAST: Cell<Option<ReplyCode>>;
}

/// Notes how a request ended; `None` if it got no answer. Does nothing outside [`with_last_code`].
pub(crate) fn note_code(code: Option<ReplyCode>) {
    let _ = LAST.try_with(|last| last.set(code));
}

/// Runs an attempt. Also returns the code of the answer to its last request.
pub(crate) async fn with_last_code<T>(attempt: impl Future<Output = T>) -> (T, Option<ReplyCode>) {
    LAST.scope(Cell::new(None), async { (attempt.await, LAST.with(Cell::get)) }).await
}
