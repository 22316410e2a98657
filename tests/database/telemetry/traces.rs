//! With the manual's lines, an attempt appears in the trace of the request that has recorded it.

use opentelemetry::trace::{SpanId, TracerProvider};
use opentelemetry_sdk::trace::{InMemorySpanExporter, SdkTracerProvider, SpanData};
use postrider::actors::TraceParent;
use postrider::channels::simple::{Attempt, Outcome, SimpleMessage};
use postrider::local::mailbox::Mailbox;
use postrider::{Mail, Postrider};
use serde::{Deserialize, Serialize};
use tracing::Instrument;
use tracing_subscriber::layer::SubscriberExt;

use self::manual::{connect_traces, current_trace};
use crate::service::no_channel;
use support::eventually;
use support::program::TIMEOUT;

mod manual {
    include!("traces_of_the_manual.rs");
}

#[derive(Serialize, Deserialize)]
struct Sms {
    replaces: Option<String>,
}

impl SimpleMessage for Sms {
    const CHANNEL: &str = "sms";

    fn account(&self) -> Option<String> {
        Some("7".to_owned())
    }

    fn replacement_key(&self) -> Option<String> {
        self.replaces.clone()
    }

    fn traceparent(&self) -> Option<TraceParent> {
        current_trace()
    }
}

#[test]
fn the_manual_has_these_lines() {
    assert!(include_str!("../../../docs/monitoring.md").contains(include_str!("traces_of_the_manual.rs")));
}

#[tokio::test]
async fn an_attempt_is_a_child_of_its_request_or_else_the_root_of_its_own_trace() {
    let exporter = InMemorySpanExporter::default();
    let provider = SdkTracerProvider::builder().with_simple_exporter(exporter.clone()).build();
    let layer = tracing_opentelemetry::layer().with_tracer(provider.tracer("host"));
    let _subscriber = tracing::subscriber::set_default(tracing_subscriber::registry().with(layer));
    connect_traces();

    let database = support::granted_database().await;
    let relay = Mailbox::start(None).await.unwrap();
    let (mut settings, _dns) = no_channel().await;
    settings.database_url = Some(database.url());
    settings.migrate = false;
    settings.smtp_urls = vec![format!("smtp+plain://{}", relay.address())];
    settings.mail_from = Some("post@mill.example".into());
    let builder = Postrider::builder(settings).simple_channel(async |_: Sms, _: Attempt| Outcome::Succeeded);
    let post = builder.start().await.unwrap();

    let connection = &mut database.connect().await;
    let request = async {
        let mail = Mail::new("Reset", "Link").to("ada@rcpt.example").within(current_trace());
        post.send(connection, mail).await.unwrap();
        post.send(connection, Sms { replaces: None }).await.unwrap();
        post.send(connection, Sms { replaces: Some("code".to_owned()) }).await.unwrap();
    };
    request.instrument(tracing::info_span!("request")).await;
    post.send(connection, Sms { replaces: None }).await.unwrap();

    let named = |name: &str| -> Vec<SpanData> {
        exporter.get_finished_spans().unwrap().into_iter().filter(|span| span.name == name).collect()
    };
    eventually(TIMEOUT, "four attempts", async || named("attempt").len() == 4).await;
    post.shut_down().await;

    let request = named("request").pop().unwrap();
    let is_in_request = |span: &SpanData| {
        span.span_context.trace_id() == request.span_context.trace_id()
            && span.parent_span_id == request.span_context.span_id()
    };
    let (children, others): (Vec<_>, Vec<_>) = named("attempt").into_iter().partition(is_in_request);
    assert_eq!((children.len(), others[0].parent_span_id), (3, SpanId::INVALID));
    assert_eq!(request.events.iter().filter(|event| event.name == "recorded").count(), 3);
}
