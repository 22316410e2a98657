//! Remembers the code of the last response in an attempt, or the cause of its TLS error, for the delivery's history.
//! Also remembers whether the last request went out, and the receipt of a mail.
//!
//! The outcome of a success has no place for a code. The HTTPS and SMTP clients note it here, so every channel that
//! uses them keeps its codes without any code of its own.

use std::cell::RefCell;
use std::sync::Arc;

use postrider_actors::ReplyCode;

use crate::model::cause::ErrorCause;
use crate::model::receipt::Receipt;

/// The facts about an attempt's last request.
#[derive(Clone, Default)]
pub(crate) struct LastRequest {
    pub(crate) code: Option<ReplyCode>,
    pub(crate) cause: Option<ErrorCause>,
    /// It had a connection, so a failure may be about its message.
    pub(crate) was_sent: bool,
    /// It got no response on a kept connection, which may have been dead before.
    pub(crate) was_connection_stale: bool,
    /// Behind a pointer, so that the outcomes of other channels stay small.
    pub(crate) receipt: Option<Arc<Receipt>>,
}

tokio::task_local! {
    static LAST_REQUEST: RefCell<LastRequest>;
}

/// Notes how a request ended; `None` if it got no response. Does nothing outside [`track_last_request`].
pub(crate) fn set_last_code(code: Option<ReplyCode>) {
    let _ = LAST_REQUEST.try_with(|last| last.borrow_mut().code = code);
}

/// Notes why the attempt failed; `None` if the cause has no name.
pub(crate) fn set_last_cause(cause: Option<ErrorCause>) {
    let _ = LAST_REQUEST.try_with(|last| last.borrow_mut().cause = cause);
}

/// Notes that a relay has accepted the attempt's mail.
pub(crate) fn set_receipt(receipt: Receipt) {
    let _ = LAST_REQUEST.try_with(|last| last.borrow_mut().receipt = Some(Arc::new(receipt)));
}

pub(super) fn set_request_sent(was_sent: bool) {
    let _ = LAST_REQUEST.try_with(|last| {
        let mut last = last.borrow_mut();
        last.was_sent = was_sent;
        last.was_connection_stale = false;
    });
}

pub(super) fn set_connection_stale() {
    let _ = LAST_REQUEST.try_with(|last| last.borrow_mut().was_connection_stale = true);
}

/// The fault that this attempt noted last.
pub(crate) fn last_cause() -> Option<ErrorCause> {
    LAST_REQUEST.try_with(|last| last.borrow().cause).ok().flatten()
}

/// Runs an attempt, and also returns what it has noted.
pub(crate) async fn track_last_request<T>(attempt: impl Future<Output = T>) -> (T, LastRequest) {
    LAST_REQUEST.scope(RefCell::default(), async { (attempt.await, LAST_REQUEST.with(RefCell::take)) }).await
}
