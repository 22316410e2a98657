//! Remembers the code of the last answer in an attempt, or the cause of its TLS error, for the delivery's history.
//!
//! The outcome of a success has no place for a code. The HTTPS and SMTP clients note it here, so every channel that uses
//! them keeps its codes without any code of its own.

use std::cell::Cell;

use postrider_actors::ReplyCode;

use crate::model::tls_fault::TlsFault;

tokio::task_local! {
    static LAST: Cell<(Option<ReplyCode>, Option<TlsFault>)>;
}

/// Notes how a request ended; `None` if it got no answer. Does nothing outside [`with_last_code`].
pub(crate) fn note_code(code: Option<ReplyCode>) {
    let _ = LAST.try_with(|last| last.set((code, last.get().1)));
}

/// Notes why there was no secure connection; `None` if the cause has no name.
pub(crate) fn note_tls_fault(fault: Option<TlsFault>) {
    let _ = LAST.try_with(|last| last.set((last.get().0, fault)));
}

/// The fault that this attempt noted last.
pub(crate) fn last_tls_fault() -> Option<TlsFault> {
    LAST.try_with(|last| last.get().1).ok().flatten()
}

/// Runs an attempt. Also returns the code of the answer to its last request, and its last TLS fault.
pub(crate) async fn with_last_code<T>(attempt: impl Future<Output = T>) -> (T, (Option<ReplyCode>, Option<TlsFault>)) {
    LAST.scope(Cell::default(), async { (attempt.await, LAST.with(Cell::get)) }).await
}
