//! Logs the text with which a relay or a receiver refuses a request.
//!
//! A code alone often hides the cause, but a peer's text can repeat an address or a secret. So the text is never
//! stored, and is logged only at DEBUG, under a target that an operator can turn on alone. A direct test message prints
//! it instead.

use std::cell::RefCell;

use postrider_actors::internal::{attempted_delivery, current_attempt};
use tracing::Level;

const TARGET: &str = "postrider::refusals";

/// The most bytes of a refusal that are logged, before they are escaped.
pub(crate) const MAX_BYTES: usize = 2000;

tokio::task_local! {
    static CAPTURED: RefCell<Vec<String>>;
}

/// Runs an attempt, and also returns one escaped line for each refusal by a mail relay.
#[cfg(feature = "cli")]
pub(crate) async fn capture<T>(attempt: impl Future<Output = T>) -> (T, Vec<String>) {
    CAPTURED.scope(RefCell::default(), async { (attempt.await, CAPTURED.with(RefCell::take)) }).await
}

/// Whether this attempt is a direct test. That tries each relay alone, and reports the results itself.
pub(crate) fn is_captured() -> bool {
    CAPTURED.try_with(|_| ()).is_ok()
}

pub(super) fn is_enabled() -> bool {
    tracing::enabled!(target: TARGET, Level::DEBUG)
}

/// `step` is an SMTP step or an HTTP method.
pub(crate) fn write(step: &str, text: &[u8]) {
    // The attempt's span has the id too, but under another target, which may be off.
    let delivery = current_attempt().map(|running| tracing::field::display(attempted_delivery(&running)));
    let start = text.get(..MAX_BYTES).unwrap_or(text);
    let text = String::from_utf8_lossy(start.trim_ascii());
    // `Debug` escapes line ends and control characters, so the text can neither forge a line nor steer a terminal.
    tracing::debug!(target: TARGET, delivery, step, ?text, "refused");
    let _ = CAPTURED.try_with(|lines| lines.borrow_mut().push(format!("{step}: {text:?}")));
}
