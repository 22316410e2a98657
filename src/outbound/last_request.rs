//! Remembers the code of the last response in an attempt, or the cause of its TLS error, for the delivery's history. Also remembers
//! whether the last request went out.
//!
//! The outcome of a success has no place for a code. The HTTPS and SMTP clients note it here, so every channel that uses
//! them keeps its codes without any code of its own.

use std::cell::Cell;

use postrider_actors::ReplyCode;

use crate::model::cause::ErrorCause;

/// The facts about an attempt's last request.
#[derive(Clone, Copy, Default)]
pub(crate) struct LastRequest {
    pub(crate) code: Option<ReplyCode>,
    pub(crate) cause: Option<ErrorCause>,
    /// It had a connection, so a failure may be about its message.
    pub(crate) was_sent: bool,
}

tokio::task_local! {
    static LAST_REQUEST: Cell<LastRequest>;
}

/// Notes how a request ended; `None` if it got no response. Does nothing outside [`track_last_request`].
pub(crate) fn set_last_code(code: Option<ReplyCode>) {
    let _ = LAST_REQUEST.try_with(|last| last.set(LastRequest { code, ..last.get() }));
}

/// Notes why the attempt failed; `None` if the cause has no name.
pub(crate) fn set_last_cause(cause: Option<ErrorCause>) {
    let _ = LAST_REQUEST.try_with(|last| last.set(LastRequest { cause, ..last.get() }));
}

pub(super) fn set_request_sent(was_sent: bool) {
    let _ = LAST_REQUEST.try_with(|last| last.set(LastRequest { was_sent, ..last.get() }));
}

/// The fault that this attempt noted last.
pub(crate) fn last_cause() -> Option<ErrorCause> {
    LAST_REQUEST.try_with(|last| last.get().cause).ok().flatten()
}

/// Runs an attempt, and also returns what it has noted.
pub(crate) async fn track_last_request<T>(attempt: impl Future<Output = T>) -> (T, LastRequest) {
    LAST_REQUEST.scope(Cell::default(), async { (attempt.await, LAST_REQUEST.with(Cell::get)) }).await
}
