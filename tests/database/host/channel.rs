//! The effect of a channel's policy in the subsystem.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use postrider::queue::{Effect, Reads};
use postrider::{
    Channel, ChannelPolicy, Channels, NewDelivery, Occurred, RecordError, Recorder, SetupError, Subsystem,
    SubsystemConfig,
};
use postrider_actors::laws::{Harness, channel_named, wishes};
use postrider_actors::{Backoff, EngineConfig, Jitter, Outcome, Reason, Transport};
use sqlx::PgConnection;

use crate::queue::by_hand::Asked;
use crate::queue::harness::postgres;
use crate::queue::scripted::{Script, channels, patient};
use support::eventually;

const SOON: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);

#[tokio::test]
async fn a_channels_own_timing_that_cannot_keep_a_guarantee_is_refused_by_name() {
    let postgres = postgres().await;
    let channels = channels(&Script::new(|_| async { Outcome::Succeeded }))
        .with_policies(|policy| policy.with_send_timeout(Duration::from_secs(50)));
    let refused = Subsystem::spawn(postgres.database.options(), channels, SubsystemConfig::default()).await;
    let refused = refused.unwrap_err();
    assert!(matches!(refused, SetupError::Start(_)));
    for named in ["channel laws", "send timeout (50s)", "recording margin (10s)", "lease (60s)"] {
        assert!(refused.to_string().contains(named), "{refused}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn attempts_and_retries_go_by_the_channels_own_policy() {
    let postgres = postgres().await;
    let script = Script::new(|_| std::future::pending());
    let backoff = Backoff { first: HOUR / 2, cap: HOUR / 2 };
    let channels = channels(&script)
        .with_policies(|policy| policy.with_backoff(backoff).with_send_timeout(Duration::from_millis(100)));
    // An attempt with the engine's send timeout would outlast this test, and each wait is as long as its bound.
    let engine = EngineConfig { jitter: Jitter::from_fn(|| 0.0), ..patient().engine };
    let config = SubsystemConfig { engine, ..SubsystemConfig::default() };
    let id = postgres.record(wishes(1, None)).await[0];
    let subsystem = Subsystem::spawn(postgres.database.options(), channels, config).await.unwrap();
    eventually(SOON, "the attempt is cut off", async || {
        postgres.look(id).await.is_some_and(|look| look.last_error == Some(Reason::Timeout))
    })
    .await;
    let wait = "select extract(epoch from due_at - now())::float8 from postrider.deliveries";
    let wait: f64 = sqlx::query_scalar(wait).fetch_one(postgres.database.pool()).await.unwrap();
    assert!((1700.0..=1800.0).contains(&wait), "due in {wait} s");
    subsystem.shut_down().await;
}

struct Delaying;

#[async_trait]
impl Channel for Delaying {
    fn policy(&self) -> ChannelPolicy {
        ChannelPolicy::new(channel_named("laws").name)
    }

    async fn deliveries(&self, _: &mut PgConnection, _: &Occurred<'_>) -> Result<Vec<NewDelivery>, RecordError> {
        Ok(vec![NewDelivery::new("owner", "destination", &serde_json::json!({}))?.after(3650 * 24 * HOUR)])
    }

    fn transport(&self, _: &Reads) -> Arc<dyn Transport<Effect>> {
        Arc::new(Script::new(|_| async { Outcome::Succeeded }))
    }
}

#[tokio::test]
async fn a_delivery_is_due_at_the_maximum_age_that_its_channel_is_given_at_the_latest() {
    let postgres = postgres().await;
    let channels = Channels::new(vec![Arc::new(Delaying)]).unwrap().with_policies(|policy| policy.with_max_age(HOUR));
    let mut connection = postgres.database.connect().await;
    Recorder::new(channels).record(&mut connection, &Asked(Vec::new())).await.unwrap();
    let delay = "select extract(epoch from due_at - status_since)::float8 from postrider.deliveries";
    let delay: f64 = sqlx::query_scalar(delay).fetch_one(&mut connection).await.unwrap();
    assert!((delay - 3600.0).abs() < 1.0, "due after {delay} s");
}
