//! The tasks beside the actors are restarted, and health shows it.

use std::sync::atomic::{AtomicBool, Ordering};

use postrider::host::testing::{Chaos, Moment};
use postrider::{Mail, Postrider};
use postrider_actors::{ActorState, RestartReason};
use serde_json::{Value, json};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

use crate::service::with_relay;
use support::eventually;
use support::outbound::capture_with;
use support::program::TIMEOUT;

fn shown(post: &Postrider, name: &str) -> Value {
    let report: Value = serde_json::from_str(&post.health_answer("actors", "").body).unwrap();
    let task = report["tasks"].as_array().unwrap().iter().find(|task| task["name"] == name).expect(name);
    json!([task["state"], task["restarts"], task["last_restart"]])
}

#[tokio::test]
async fn each_killed_task_runs_again() {
    let database = support::database().await;
    let (settings, _relay, _dns) = with_relay(&database).await;
    let post = Postrider::builder(settings).database_of(database.pool()).start().await.unwrap();
    let chaos = Chaos::new(post.subsystem()).within(TIMEOUT);
    for name in ["heartbeat", "listener", "notifier", "primary", "metrics", "failure log"] {
        chaos.kill(name).await.unwrap();
        assert_eq!(shown(&post, name), json!(["running", 1, "killed"]), "{name}");
    }
    let mut connection = database.connect().await;
    sqlx::query("delete from postrider.replicas").execute(&mut connection).await.unwrap();
    eventually(TIMEOUT, "the heartbeat and the listener work", async || {
        let is_listed = sqlx::query_scalar("select exists (select from postrider.replicas)");
        is_listed.fetch_one(&mut connection).await.unwrap() && post.health().hears_other_processes
    })
    .await;
    eventually(TIMEOUT, "a heartbeat that keeps dying turns readiness off", async || {
        chaos.kill("heartbeat").await.unwrap();
        post.health_answer("ready", "").body == "task heartbeat down\n"
    })
    .await;
    post.shut_down().await;
    assert!(post.subsystem().tasks().iter().all(|task| task.state == ActorState::Stopped));
}

#[tokio::test]
async fn the_outcome_of_a_locked_delivery_is_recorded_after_its_writer_has_died() {
    let database = support::database().await;
    let (settings, relay, _dns) = with_relay(&database).await;
    let post = Postrider::builder(settings).start().await.unwrap();
    let chaos = Chaos::new(post.subsystem()).within(TIMEOUT);
    let pause = chaos.pause("email", Moment::AfterSend).unwrap();
    post.send(&mut database.connect().await, Mail::new("Hello", "Hello.").to("ada@rcpt.example")).await.unwrap();
    let mail = pause.reached().await.unwrap();
    let mut host = database.pool().begin().await.unwrap();
    sqlx::query("select from postrider.deliveries for update").execute(&mut *host).await.unwrap();
    let (delivered, ()) = tokio::join!(mail.delivered(), async {
        chaos.kill("locked outcomes").await.unwrap();
        host.commit().await.unwrap();
    });
    assert_eq!((delivered.unwrap().attempts, relay.received().len()), (1, 1));
    post.shut_down().await;
}

/// A host's subscriber that panics at the first line of the listener.
struct PanicsOnce(AtomicBool);

impl<S: tracing::Subscriber> Layer<S> for PanicsOnce {
    fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
        assert!(event.metadata().target() != "postrider::host::wake" || self.0.swap(true, Ordering::Relaxed));
    }
}

#[tokio::test]
async fn a_listener_that_panics_listens_again() {
    let database = support::database().await;
    let (settings, _relay, _dns) = with_relay(&database).await;
    let _capturing = capture_with(tracing_subscriber::registry().with(PanicsOnce(AtomicBool::new(false))));
    let post = Postrider::builder(settings).start().await.unwrap();
    eventually(TIMEOUT, "it is restarted and hears", async || {
        let has_failed = post.subsystem().tasks().iter().any(|task| task.last_restart == Some(RestartReason::Failed));
        has_failed && post.health().hears_other_processes
    })
    .await;
    assert_eq!(shown(&post, "listener"), json!(["running", 1, "failed"]));
    post.shut_down().await;
}
