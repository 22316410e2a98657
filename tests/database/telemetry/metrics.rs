//! The subsystem publishes its metrics through the recorder that the host installed.

use std::time::{Duration, Instant};

use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle, PrometheusRecorder};
use postrider::{HISTOGRAM_BUCKETS, SubsystemConfig};
use postrider_actors::laws::{Harness, channel_named, wishes};
use postrider_actors::{ChildId, EngineConfig, Outcome, Reason};

use crate::queue::harness::postgres;
use crate::queue::scripted::{Script, subsystem};
use support::{eventually, sized};

const SOON: Duration = Duration::from_secs(60);

fn recorder() -> PrometheusRecorder {
    let builder = HISTOGRAM_BUCKETS.iter().fold(PrometheusBuilder::new(), |builder, (metric, buckets)| {
        builder.set_buckets_for_metric(Matcher::Full((*metric).to_owned()), buckets).unwrap()
    });
    builder.build_recorder()
}

/// A metric's value by its name and labels.
fn value(shown: &PrometheusHandle, series: &str) -> Option<f64> {
    let rendered = shown.render();
    let line = rendered.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ').map(str::to_owned));
    line.map(|value| value.parse().unwrap())
}

#[tokio::test]
async fn attempts_are_counted_and_timed_and_so_are_claims_and_recordings() {
    let recorder = recorder();
    let shown = recorder.handle();
    let _guard = metrics::set_default_local_recorder(&recorder);
    let postgres = postgres().await;
    let ids = postgres.record(wishes(7, None)).await;
    postgres.let_pass(Duration::from_secs(20)).await;
    let (refused, began) = (ids[0], Instant::now());
    let script = Script::new(move |lease| async move {
        tokio::time::sleep(Duration::from_millis(60)).await;
        if lease.delivery.id == refused { Outcome::failed(Reason::Tls) } else { Outcome::Succeeded }
    });
    let subsystem = subsystem(&postgres, &script, SubsystemConfig::default()).await;
    let attempts = |outcome| format!("postrider_deliveries_attempts_total{{channel=\"laws\",outcome=\"{outcome}\"}}");
    eventually(SOON, "all are counted", async || value(&shown, &attempts("succeeded")) == Some(6.0)).await;
    eventually(SOON, "and the one that failed", async || value(&shown, &attempts("failed")) == Some(1.0)).await;
    assert_eq!(value(&shown, &attempts("lease_lost")), Some(0.0), "the counter is there before the first lost lease");
    subsystem.shut_down().await;

    let histogram =
        |name: &str, rest: &str| value(&shown, &format!("postrider_{name}{{channel=\"laws\"{rest}}}")).unwrap();
    let of_bucket = |name: &str, le: &str| histogram(&format!("{name}_bucket"), &format!(",le=\"{le}\""));
    assert_eq!(histogram("deliveries_send_duration_seconds_count", ""), 7.0);
    assert_eq!(
        (
            of_bucket("deliveries_send_duration_seconds", "0.05"),
            of_bucket("deliveries_send_duration_seconds", sized("+Inf", "5"))
        ),
        (0.0, 7.0)
    );
    assert!(histogram("deliveries_send_duration_seconds_sum", "") <= 7.0 * began.elapsed().as_secs_f64());
    // The deliveries were due 20 s before the subsystem started.
    assert_eq!(
        (of_bucket("deliveries_pick_up_delay_seconds", "10"), of_bucket("deliveries_pick_up_delay_seconds", "60")),
        (0.0, 7.0)
    );
    assert_eq!(histogram("claim_deliveries_sum", ""), 7.0);
    assert_eq!(histogram("record_deliveries_sum", ""), 7.0);
    let claims = value(&shown, "postrider_database_call_duration_seconds_count{call=\"claim\"}").unwrap();
    assert!(claims >= histogram("claim_deliveries_count", ""), "{claims}");
}

#[tokio::test]
async fn restarts_and_an_unreachable_database_are_published_by_kind_and_the_end_too() {
    let recorder = recorder();
    let shown = recorder.handle();
    let _guard = metrics::set_default_local_recorder(&recorder);
    let postgres = postgres().await;
    let script = Script::new(|_| async { Outcome::Succeeded });
    let subsystem = subsystem(&postgres, &script, SubsystemConfig::default()).await;
    let actors = |actor, state| value(&shown, &format!("postrider_actors{{actor=\"{actor}\",state=\"{state}\"}}"));
    eventually(SOON, "all run", async || actors("sender", "running") == Some(4.0)).await;
    subsystem.kill(&ChildId::Claimer(channel_named("laws").name));
    let restarts = "postrider_actor_restarts_total{actor=\"claimer\"}";
    eventually(SOON, "the restart is counted", async || value(&shown, restarts) == Some(1.0)).await;
    assert_eq!(value(&shown, "postrider_actor_restarts_total{actor=\"sender\"}"), Some(0.0));

    let errors = || {
        let kinds = ["connection", "shutdown", "refused", "given_up"];
        let counts = kinds.map(|kind| value(&shown, &format!("postrider_database_errors_total{{kind=\"{kind}\"}}")));
        counts.into_iter().map(Option::unwrap).sum::<f64>()
    };
    // The call that the killed claimer had under way may count as given up.
    let before = errors();
    postgres.set_reachable(false).await;
    eventually(SOON, "both claimers notice", async || actors("claimer", "database_unreachable") == Some(2.0)).await;
    assert!(errors() > before, "{}", shown.render());
    postgres.set_reachable(true).await;
    eventually(SOON, "both run again", async || actors("claimer", "running") == Some(2.0)).await;
    subsystem.shut_down().await;
    assert_eq!((actors("claimer", "stopped"), actors("claimer", "running")), (Some(2.0), Some(0.0)));
}

/// The published maximum is the number of connections that the check at start asks for.
#[tokio::test]
async fn the_actors_connections_are_published() {
    let recorder = recorder();
    let shown = recorder.handle();
    let _guard = metrics::set_default_local_recorder(&recorder);
    let postgres = postgres().await;
    let script = Script::new(|_| async { Outcome::Succeeded });
    let engine = EngineConfig { poll_interval: Duration::from_millis(20), ..EngineConfig::default() };
    let subsystem = subsystem(&postgres, &script, SubsystemConfig { engine, ..SubsystemConfig::default() }).await;
    assert_eq!(subsystem.health().connections.most, 10);
    eventually(SOON, "there are some", async || {
        let open = ["in_use", "idle"]
            .map(|state| value(&shown, &format!("postrider_database_connections{{state=\"{state}\"}}")));
        open.into_iter().flatten().sum::<f64>() > 0.0
    })
    .await;
    assert_eq!(value(&shown, "postrider_database_connections_max"), Some(10.0));
    subsystem.shut_down().await;
}

#[tokio::test]
async fn the_gauges_of_problems_have_no_value_while_their_count_fails() {
    let recorder = recorder();
    let shown = recorder.handle();
    let _guard = metrics::set_default_local_recorder(&recorder);
    let (postgres, channels) = (postgres().await, [channel_named("laws").name]);
    let gauges = || {
        let troubled = "postrider_deliveries_in_trouble{channel=\"laws\",state=\"retrying\",error=\"\"}";
        [troubled, "postrider_deliveries_blocked{channel=\"laws\"}"].map(|name| value(&shown, name).unwrap().is_nan())
    };
    for (change, is_unknown) in [
        ("select", false),
        ("alter table postrider.delivery_holds rename to away", true),
        ("alter table postrider.away rename to delivery_holds", false),
    ] {
        sqlx::raw_sql(change).execute(postgres.database.pool()).await.unwrap();
        postrider_actors::Queue::count_pending(&*postgres.queue, &channels).await.unwrap();
        assert_eq!(gauges(), [is_unknown; 2]);
    }
}
