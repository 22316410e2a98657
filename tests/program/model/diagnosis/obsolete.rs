//! A failure that cannot be retried stops alerting after a day.

use super::{Stage, alert_test, each, run_alert_tests};

/// The hours since a code failed, its other columns, and whether it is obsolete.
const FAILURES: [(u64, &str, bool); 6] = [
    (25, "expires_at = status_since", true),
    (25, "erased_at = status_since", true),
    (23, "expires_at = status_since", false),
    (25, "expires_at = null", false),
    (25, "expires_at = now() + '1 day'", false),
    (25, "expires_at = status_since, ordering_key = 'ada', ordinal = 1", false),
];

async fn gauges_after_failure(stage: &Stage, hours: u64, columns: &str) -> String {
    let messages = [each("ada", hours * 60, "expired", "503"), each("ben", 5, "succeeded", "")];
    stage.set("sms", false, &messages.concat()).await;
    stage.database.execute(&format!("update postrider.deliveries set {columns} where status = 'failed'")).await;
    stage.gauges().await
}

fn counts_obsolete(gauges: &str) -> bool {
    gauges.lines().any(|line| line.starts_with("postrider_deliveries_obsolete{") && !line.ends_with(" 0"))
}

#[tokio::test]
async fn an_old_failure_is_obsolete_unless_it_can_be_retried_or_blocks_a_key() {
    let stage = Stage::new().await;
    for (hours, columns, is_obsolete) in FAILURES {
        let gauges = gauges_after_failure(&stage, hours, columns).await;
        assert_eq!(counts_obsolete(&gauges), is_obsolete, "{hours} h, {columns}");
        assert!(gauges.contains(r#"in_trouble{channel="sms",state="failed",error="expired"} 1"#), "{gauges}");
    }
}

#[tokio::test]
async fn a_failure_stays_obsolete_behind_more_bounces_than_are_read() {
    let stage = Stage::new().await;
    assert!(counts_obsolete(&gauges_after_failure(&stage, 25, "expires_at = status_since").await));
    let copies = "insert into postrider.deliveries (id, event_id, channel, owner, destination, payload, status,
                                                    status_since, last_error, expires_at)
                  select gen_random_uuid(), event_id, channel, owner, destination, payload, status,
                         now() - interval '2 hours', 'invalid_address', expires_at
                    from postrider.deliveries, generate_series(1, 10001) where status = 'failed'";
    stage.database.execute(copies).await;
    assert!(counts_obsolete(&stage.gauges().await));
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_failure_alerts_until_it_is_obsolete() {
    let stage = Stage::new().await;
    let mut tests = Vec::new();
    for (hours, columns, is_obsolete) in FAILURES {
        let gauges = gauges_after_failure(&stage, hours, columns).await + "postrider_build_info 1";
        tests.push(alert_test(&format!("{hours} h, {columns}"), &gauges, "warning|critical", !is_obsolete));
    }
    run_alert_tests(&tests);
}
