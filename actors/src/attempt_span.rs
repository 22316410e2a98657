//! The tracing span of one attempt. With the events of the same target, it follows a delivery from `record` to its
//! receipt.

use std::sync::OnceLock;

use tracing::Span;

use crate::{Lease, TraceParent};

type Continuation = Box<dyn Fn(&Span, TraceParent) + Send + Sync>;

/// There is one for the process, as there is one global subscriber.
static CONTINUATION: OnceLock<Continuation> = OnceLock::new();

/// Lets attempts continue the traces of the requests that recorded them. Call it once, where you set up `tracing`.
/// Later calls change nothing.
///
/// Each attempt has the span `attempt`, with the target `postrider::delivery` at the level DEBUG. If its delivery has a
/// `traceparent`, `set_parent` gets the span before it is entered, and can pass both on to `tracing-opentelemetry`.
pub fn continue_traces(set_parent: impl Fn(&Span, TraceParent) + Send + Sync + 'static) {
    CONTINUATION.get_or_init(|| Box::new(set_parent));
}

pub(crate) fn attempt_span(lease: &Lease) -> Span {
    let Lease { delivery, attempt, .. } = lease;
    // The span of the sender lasts as long as that actor, and would make one endless trace of all attempts.
    let span = tracing::debug_span!(
        target: "postrider::delivery",
        parent: None,
        "attempt",
        delivery = %delivery.id,
        channel = %delivery.channel,
        attempt,
        traceparent = delivery.traceparent.map(tracing::field::display),
    );

    if let Some((set_parent, traceparent)) = CONTINUATION.get().zip(delivery.traceparent)
        && !span.is_disabled()
    {
        set_parent(&span, traceparent);
    }
    span
}
