//! Remembers the code of the last answer in an attempt, or the cause of its TLS error, for the delivery's history.
//!
//! The outcome of a success has no place for a code. The HTTPS and SMTP clients note it here, so every channel that uses
//! them keeps its codes without any code of its own.

use std::cell::Cell;

use postrider_actors::ReplyCode;

use crate::model::cause::Cause;

tokio::task_local! {
    static LAST: Cell<(Option<ReplyCode>, Option<Cause>)>;
}

/// Notes how a request ended; `None` if it got no answer. Does nothing outside [`with_last_code`].
pub(crate) fn note_code(code: Option<ReplyCode>) {
    let _ = LAST.try_with(|last| last.set((code, last.get().1)));
}

/// Notes why the attempt failed; `None` if the cause has no name.
pub(crate) fn note_cause(fault: Option<Cause>) {
    let _ = LAST.try_with(|last| last.set((last.get().0, fault)));
}

/// The fault that this attempt noted last.
pub(crate) fn last_cause() -> Option<Cause> {
    LAST.try_with(|last| last.get().1).ok().flatten()
}

/// Runs an attempt. Also returns the code of the answer to its last request, and the last cause of a failure.
pub(crate) async fn with_last_code<T>(attempt: impl Future<Output = T>) -> (T, (Option<ReplyCode>, Option<Cause>)) {
    LAST.scope(Cell::default(), async { (attempt.await, LAST.with(Cell::get)) }).await
}
