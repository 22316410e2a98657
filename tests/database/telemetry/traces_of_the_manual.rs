use opentelemetry::propagation::TextMapPropagator;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use postrider::actors::TraceParent;
use std::collections::HashMap;
use tracing_opentelemetry::OpenTelemetrySpanExt;

pub fn connect_traces() {
    postrider::telemetry::continue_traces(|attempt, request| {
        let headers = HashMap::from([("traceparent".to_owned(), request.to_string())]);
        let _ = attempt.set_parent(TraceContextPropagator::new().extract(&headers));
    });
}

pub fn current_trace() -> Option<TraceParent> {
    let mut headers = HashMap::new();
    TraceContextPropagator::new().inject_context(&tracing::Span::current().context(), &mut headers);
    headers.get("traceparent")?.parse().ok()
}
