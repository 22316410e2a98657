//! The verdict on a channel agrees with the messages that its receivers got. `VERDICT_SEEDS=1000` tries more worlds.

mod advice;
mod lone_mail;
mod obsolete;
mod pings;
mod reasons;
mod replaced;
mod scorecard;

use std::time::Duration;

use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusRecorder};
use postrider::internal::diagnosis::{Headline, Party, Severity, read_status};
use postrider::queue::PgQueue;
use postrider::queue::audit::audit;
use postrider_actors::{AuditPolicy, FindingKind, Queue, laws};
use serde_json::{Value, json};
use tokio::sync::{Mutex, MutexGuard};

use crate::telemetry::metrics::{file, promtool};
use support::{SeededRng, TempDirExt, TestDatabase, sized, temp_dir};

const MINUTE: u64 = 60;
const HOUR: u64 = 3_600;
/// Six minutes, less the time between two verdicts.
const LAST_VERDICT_IN_SIX_MINUTES: u64 = 330;
const LOGOUT: &str = "backchannel_logout";
/// Leaves the replicas as a crash does, or a database that refuses their heartbeats.
const SILENCE_REPLICAS: &str = "update postrider.replicas set seen_at = now() - interval '30 s'";

/// A message and its fate. Times are seconds before now.
#[derive(Debug, Clone)]
struct Message {
    owner: String,
    event: u64,
    recorded: u64,
    /// The error of its first attempt, and the cause.
    error: &'static str,
    /// A status, or one of `expired`, `recovery_ended`, `superseded`, `late` and `under_way`.
    status: &'static str,
    ended: u64,
}

impl Message {
    fn new(owner: &str, recorded: u64, status: &'static str, error: &'static str) -> Self {
        Self { owner: owner.to_owned(), event: recorded, recorded, error, status, ended: recorded }
    }

    fn has_arrived(&self) -> bool {
        self.status == "succeeded"
    }
}

struct Stage {
    database: TestDatabase,
    recorder: PrometheusRecorder,
    _turn: MutexGuard<'static, ()>,
}

impl Stage {
    async fn new() -> Self {
        // A process has one list of published gauges.
        static TURN: Mutex<()> = Mutex::const_new(());
        Self {
            _turn: TURN.lock().await,
            database: support::database().await,
            recorder: PrometheusBuilder::new().build_recorder(),
        }
    }

    /// Replaces the queue by `messages`, as the actors leave them.
    async fn set(&self, channel: &str, is_held: bool, messages: &[Message]) {
        self.clear().await;
        self.add(channel, is_held, messages).await;
    }

    async fn clear(&self) {
        self.database.execute("delete from postrider.deliveries; delete from postrider.delivery_holds; delete from postrider.delivery_lanes;
             delete from postrider.owner_rates; delete from postrider.channels; delete from postrider.replicas")
        .await;
    }

    /// Adds a channel with a replica that sends in it.
    async fn add(&self, channel: &str, is_held: bool, messages: &[Message]) {
        let hold = if is_held { "now(), 'kim'" } else { "null, null" };
        let mut sql = format!(
            r#"insert into postrider.channels (name, max_age, errors, declared_at, held_since, held_by)
               values ('{channel}', '1 day', '{{}}', now(), {hold});
               insert into postrider.replicas values ('{channel}', '1', '{{"{channel}": {{}}}}', now(), 'infinity');"#
        );
        let row = |Message { owner, event, recorded, error, status, ended }: &Message| {
            format!("('{owner}', '{event}', interval '{recorded} s', '{error}', '{status}', interval '{ended} s')")
        };
        if !messages.is_empty() {
            sql += &format!(
                "insert into postrider.deliveries (id, event_id, channel, owner, subject, destination, payload, status, created_at,
                                                   status_since, ready_at, due_at, claim_token, attempt, last_error, history)
                 select gen_random_uuid(), md5(event)::uuid, '{channel}', owner, owner, 'd', '{{}}',
                        case status when 'expired' then 'failed' when 'recovery_ended' then 'succeeded'
                                    when 'superseded' then 'cancelled'
                                    when 'late' then 'pending' when 'under_way' then 'pending' else status end,
                        now() - recorded, now() - ended, now() - recorded,
                        case status when 'late' then now() - recorded else now() + '1 hour' end,
                        case status when 'under_way' then gen_random_uuid() end, (status <> 'late')::integer,
                        case when status in ('expired', 'recovery_ended', 'superseded') then status
                             when status <> 'succeeded' then nullif(split_part(error, ' ', 1), '') end,
                        case when error <> '' then
                            array[concat_ws(' ', 1, (extract(epoch from now() - recorded) * 1000)::bigint, 5, 'retried a', error)]
                            || case status when 'expired' then array['2 1 0 failed a expired']
                                           when 'recovery_ended' then array['2 1 0 succeeded a recovery_ended'] end end
                   from (values {}) m (owner, event, recorded, error, status, ended)",
                messages.iter().map(row).collect::<Vec<_>>().join(", ")
            );
        }
        self.database.execute(&sql).await;
    }

    async fn headline(&self) -> Headline {
        read_status(&mut self.database.pool().acquire().await.unwrap(), None, None).await.unwrap().headline
    }

    /// The gauges after a count by new actors.
    async fn gauges(&self) -> String {
        let _recording = metrics::set_default_local_recorder(&self.recorder);
        PgQueue::new(self.database.pool().clone()).count_pending(&[]).await.unwrap();
        self.recorder.handle().render()
    }

    async fn is_down(&self, channel: &str, messages: &[Message]) -> bool {
        self.set(channel, false, messages).await;
        self.gauges().await.contains(&format!("postrider_channel_down{{channel=\"{channel}\"}} 1"))
    }
}

/// A fault of the receivers, from a time until another one, or until now.
#[derive(Debug)]
struct Fault {
    error: &'static str,
    is_final: bool,
    percent: u64,
    from: u64,
    until: u64,
}

#[derive(Debug)]
struct ChannelScenario {
    channel: &'static str,
    is_held: bool,
    faults: Vec<Fault>,
    /// The oldest first.
    messages: Vec<Message>,
}

impl ChannelScenario {
    fn of(seed: u64) -> Self {
        let rng = &mut SeededRng::new(seed, 0);
        let channel = rng.choose(&["email", LOGOUT]);
        let faults: Vec<_> = (0..rng.below(3)).map(|_| Self::fault(rng, channel)).collect();
        let receivers = if channel == LOGOUT { rng.choose(&[1, 2, 5, 30]) } else { u64::MAX };
        let max_age = if channel == LOGOUT { HOUR } else { rng.choose(&[5 * MINUTE, 24 * HOUR]) };
        let mut times: Vec<_> = (0..rng.choose(&[0, 5, 40, 300])).map(|_| 1 + rng.below(3 * HOUR)).collect();
        times.sort_unstable();
        times.dedup();
        let message = |recorded: u64| {
            let owner = rng.below(receivers);
            let new = |status, error| Message::new(&owner.to_string(), recorded, status, error);
            let hits =
                |fault: &&Fault, at| (fault.until..=fault.from).contains(&at) && owner % 100 * 37 % 100 < fault.percent;
            let Some(fault) = faults.iter().find(|fault| hits(fault, recorded)) else {
                return if channel != LOGOUT && rng.percent_chance(4) {
                    new("failed", "550")
                } else {
                    new("succeeded", "")
                };
            };
            // It is tried once a minute.
            let mut retries = (recorded.saturating_sub(max_age)..recorded).rev().step_by(MINUTE as usize);
            match retries.find(|at| !faults.iter().any(|fault| hits(&fault, *at))) {
                _ if fault.is_final => new("failed", fault.error),
                Some(ended) => Message { ended, ..new("succeeded", fault.error) },
                None if recorded > max_age => {
                    let ends = &["failed", "expired", "recovery_ended"][..if channel == LOGOUT { 2 } else { 3 }];
                    Message { ended: recorded - max_age, ..new(rng.choose(ends), fault.error) }
                }
                None => new("pending", fault.error),
            }
        };
        let messages = times.into_iter().rev().map(message).collect();
        Self { channel, is_held: rng.percent_chance(5), faults, messages }
    }

    fn fault(rng: &mut SeededRng, channel: &str) -> Fault {
        let some = rng.choose(&[5, 30, 70, 100]);
        let of_logouts =
            [("timeout", false, some), ("dns", false, 100), ("400", true, some), ("signing_key", false, 100)];
        let of_mail = [
            ("535 smtp_login", false, 100),
            ("connection", false, 100),
            ("451", false, some),
            ("554 smtp_content", true, some),
            ("template_fields", true, some),
        ];
        let (error, is_final, percent) = rng.choose(if channel == LOGOUT { &of_logouts[..] } else { &of_mail });
        let from = 10 * MINUTE + rng.below(2 * HOUR);
        Fault { error, is_final, percent, from, until: if rng.percent_chance(30) { rng.below(from) } else { 0 } }
    }

    /// Compares `severity` with the messages that the receivers got. Returns the reason if it does not fit them.
    fn objection(&self, severity: Severity) -> Option<&'static str> {
        let wanted = || self.messages.iter().filter(|one| one.error != "550");
        let of_last_hour = wanted().filter(|one| (3 * MINUTE..HOUR - MINUTE).contains(&one.recorded));
        let (arrived, missing): (Vec<_>, Vec<_>) = of_last_hour.partition(|one| one.has_arrived());
        let last_arrival = wanted().filter(|one| one.has_arrived()).map(|one| one.ended).min().unwrap_or(u64::MAX);
        let since_then = || wanted().filter(|one| one.recorded < last_arrival);
        let is_outage = |one: &&Message| {
            self.faults.iter().any(|fault| fault.percent == 100 && one.recorded <= fault.from && fault.until == 0)
        };
        let is_critical = severity == Severity::Critical;
        if self.is_held {
            (!is_critical).then_some("not critical, although all is held")
        } else if severity == Severity::Notice && missing.len() > arrived.len() {
            Some("green, although most are missing")
        } else if severity != Severity::Notice && wanted().all(Message::has_arrived) {
            Some("not green, although all have arrived")
        } else if is_critical && since_then().count() == 0 {
            Some("critical, although the latest has arrived")
        } else if is_critical && since_then().count() < 3 && self.faults.iter().all(|fault| fault.percent < 100) {
            Some("critical for one or two messages")
        } else if !is_critical && since_then().filter(is_outage).filter(|one| one.recorded > 6 * MINUTE).count() >= 10 {
            Some("not critical, although nothing arrives")
        } else {
            None
        }
    }
}

fn seeds() -> std::ops::Range<u64> {
    0..std::env::var("VERDICT_SEEDS").map_or(sized(40, 80), |seeds| seeds.parse().unwrap())
}

#[tokio::test]
async fn headline_severity_matches_delivery_in_random_scenarios() {
    let (stage, mut wrong) = (Stage::new().await, Vec::new());
    for seed in seeds() {
        let world = ChannelScenario::of(seed);
        stage.set(world.channel, world.is_held, &world.messages).await;
        let Headline { severity, text, .. } = stage.headline().await;
        wrong.extend(world.objection(severity).map(|why| format!("seed {seed} is {why}: {text} {:?}", world.faults)));
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_critical_alert_fires_exactly_when_the_headline_is_critical() {
    let mut tests = Vec::new();
    let mut stage = Stage::new().await;
    for seed in seeds().take(40) {
        let world = ChannelScenario::of(seed);
        stage.recorder = PrometheusBuilder::new().build_recorder();
        stage.set(world.channel, world.is_held, &world.messages).await;
        let severity = stage.headline().await.severity;
        let gauges = stage.gauges().await + "postrider_build_info 1";
        // The clock runs, so a world may pass a threshold between two looks.
        if stage.headline().await.severity != severity {
            continue;
        }
        let is_critical = severity == Severity::Critical;
        tests.push(alert_test(&format!("seed {seed}"), &gauges, "critical", is_critical));
    }
    run_alert_tests(&tests);
}

/// A test for promtool: if the gauges stay for half an hour, one alert with a matching severity fires, or none.
fn alert_test(name: &str, gauges: &str, severities: &str, fires: bool) -> Value {
    let samples = gauges.lines().filter(|line| line.starts_with("postrider_")).filter_map(|line| line.rsplit_once(' '));
    let series: Value =
        samples.map(|(series, value)| json!({ "series": series, "values": format!("{value}x30") })).collect();
    let firing = fires.then(|| json!({ "labels": "{}", "value": 1 }));
    let expr = format!(r#"count(ALERTS{{alertstate="firing", severity=~"{severities}"}})"#);
    let test = json!({ "expr": expr, "eval_time": "29m", "exp_samples": Vec::from_iter(firing) });
    json!({ "name": name, "interval": "1m", "input_series": series, "promql_expr_test": [test] })
}

fn run_alert_tests(tests: &[Value]) {
    let scratch = temp_dir();
    let rules = ["ops/prometheus/recording.yml", "ops/prometheus/alerts.yml"].map(file);
    std::fs::write(scratch.join("worlds.json"), json!({ "rule_files": rules, "tests": tests }).to_string()).unwrap();
    promtool(&["test", "rules", &scratch.arg("worlds.json")]);
}

/// A message to each of `owners`, `minutes` ago.
fn each(owners: &str, minutes: u64, status: &'static str, error: &'static str) -> Vec<Message> {
    (0..)
        .zip(owners.split(' '))
        .map(|(nth, owner)| Message::new(owner, minutes * MINUTE + nth, status, error))
        .collect()
}

#[tokio::test]
async fn the_ordinary_faults_of_a_quiet_night_wake_nobody() {
    let stage = Stage::new().await;
    let one_mail = each("a b c d", 30, "failed", "554 smtp_content").into_iter().map(|one| Message { event: 1, ..one });
    let long_dead = [each("a b", 600, "pending", "dns"), each("a b a b", 30, "pending", "dns")].concat();
    let given_up = each("a b", 1_500, "failed", "dns").into_iter().map(|one| Message { ended: HOUR, ..one });
    for (what, channel, messages) in [
        (
            "endpoints that have been dead for a day",
            "webhook",
            given_up.chain(each("a b a", 30, "pending", "dns")).collect(),
        ),
        ("codes that expired during a hold", "email", each("a b c", 30, "expired", "")),
        ("mistyped addresses", "email", each("a b c d e f g h i j k", 30, "failed", "550")),
        ("mistyped domains", "email", each("a b c", 30, "pending", "450")),
        ("codes for full mailboxes", "email", each("a b c", 30, "expired", "mailbox_full")),
        ("names that are taken", "scim", each("a a a", 30, "failed", "uniqueness")),
        ("one refused mail", "email", one_mail.collect()),
        ("bulk mail at a limit", "announcement", each("a b c", 30, "pending", "sending_limit")),
        ("one customer", "webhook", each("a a a a", 30, "pending", "503")),
        ("two customers", "webhook", each("a a b", 30, "pending", "503")),
        ("a staging client", LOGOUT, each("a a a", 30, "pending", "connection")),
        (
            "a silent staging client",
            LOGOUT,
            [each("a", 30, "pending", "timeout"), each("a a a", 20, "late", "")].concat(),
        ),
        ("long attempts in a host's channel", "orders", each("z z z", 30, "under_way", "")),
        ("endpoints that have long been dead", "webhook", long_dead),
        ("a stream that is not polled", "ssf_poll", each("a a a", 30, "expired", "unfetched")),
        ("a paused stream", "ssf_push", each("a a a", 30, "expired", "receiver_paused")),
        ("a short fault", LOGOUT, each("a b c", 2, "pending", "timeout")),
    ] {
        assert!(!stage.is_down(channel, &[each("z", 120, "succeeded", ""), messages].concat()).await, "{what}");
    }
}

#[tokio::test]
async fn an_outage_lasts_until_a_delivery_succeeds_or_all_are_cancelled() {
    let stage = Stage::new().await;
    for (channel, messages) in [
        ("email", each("a", 2_000, "expired", "421 smtp_session")),
        ("email", each("a b c", 90, "failed", "template_fields")),
        ("webhook", each("a b c", 6, "pending", "dns")),
        (LOGOUT, each("z z z", 6, "pending", "timeout")),
    ] {
        for (success, is_down) in [(3_000, true), (1, false)] {
            let all = [each("z", success, "succeeded", ""), messages.clone()].concat();
            assert_eq!(stage.is_down(channel, &all).await, is_down, "{all:?}");
        }
        let cancelled: Vec<_> = messages.into_iter().map(|one| Message { status: "cancelled", ..one }).collect();
        assert!(!stage.is_down(channel, &cancelled).await);
    }
}

#[tokio::test]
async fn an_outage_outlasts_the_reset_links_that_met_it() {
    let stage = Stage::new().await;
    let link = Message { ended: HOUR, ..Message::new("a", 2 * HOUR, "recovery_ended", "535 smtp_login") };
    assert!(stage.is_down("email", std::slice::from_ref(&link)).await);
    let text = stage.headline().await.text;
    assert!(
        text.contains("A reset link has ended unsent, because the mail relay refuses the SMTP credentials"),
        "{text}"
    );
    // The person has asked again, and that mail got out before the first link ended.
    assert!(!stage.is_down("email", &[link, Message::new("a", 90 * MINUTE, "succeeded", "")]).await);
}

#[tokio::test]
async fn mistyped_domains_of_earlier_hours_leave_the_headline_green() {
    let stage = Stage::new().await;
    for success in [5, 280] {
        let all = [each("a b c", 300, "pending", "450"), each("y z", success, "succeeded", "")].concat();
        stage.set("email", false, &all).await;
        assert_eq!(stage.headline().await.severity, Severity::Notice, "{success}");
    }
    let many = [each("a b c d e f g h i j", 300, "pending", "450"), each("z", 280, "succeeded", "")].concat();
    stage.set("email", false, &many).await;
    assert_eq!(stage.headline().await.severity, Severity::Warning, "most are stuck");
    stage.set("email", false, &each("a b", 300, "pending", "450")).await;
    assert_eq!(stage.headline().await.severity, Severity::Warning, "nothing has got out since");
}

#[tokio::test]
async fn a_green_headline_summarizes_the_last_hours_deliveries() {
    let stage = Stage::new().await;
    stage.set("email", false, &[each("a b", 5, "succeeded", ""), each("c", 9, "failed", "550")].concat()).await;
    assert_eq!(stage.headline().await.text, "The last e-mail was accepted 5m ago; 2 of 3 in the last hour.");
    stage.set("email", false, &each("a", 90, "succeeded", "")).await;
    assert_eq!(stage.headline().await.text, "No e-mail was due in the last hour.");
}

#[tokio::test]
async fn the_actors_after_a_reload_clear_the_gauges_of_those_before() {
    let stage = Stage::new().await;
    for (status, count) in [("pending", 2), ("succeeded", 0)] {
        stage.set("orders", false, &each("a b", 5, status, "503")).await;
        let gauge = format!(r#"in_trouble{{channel="orders",state="retrying",error="503"}} {count}"#);
        assert!(stage.gauges().await.contains(&gauge), "{gauge}");
    }
}

#[tokio::test]
async fn mail_that_waits_for_the_next_minutes_turn_is_no_outage() {
    let stage = Stage::new().await;
    for (last_success, is_down) in [(25, false), (2 * MINUTE, true)] {
        let messages = [
            Message::new("ada", last_success, "succeeded", ""),
            Message::new("bob", 3, "pending", "relay_busy"),
            Message::new("eve", 2, "pending", "relay_busy"),
            Message::new("uli", 1, "pending", "relay_busy"),
        ];
        assert_eq!(stage.is_down("email", &messages).await, is_down, "{last_success} s after the last success");
    }
}

#[tokio::test]
async fn bounces_warn_at_ten_recipients_and_a_fifth_of_the_mail() {
    let stage = Stage::new().await;
    for (bounced, delivered, severity) in [
        ("a b c d e f g h i j", 40, Severity::Warning),
        ("a b c d e f g h i j", 41, Severity::Notice),
        ("a b c d e f g h i i", 20, Severity::Notice),
    ] {
        let mut messages = vec![Message::new("z", MINUTE, "succeeded", ""); delivered];
        messages.extend(each(bounced, 10, "failed", "550"));
        stage.set("email", false, &messages).await;
        assert_eq!(stage.headline().await.severity, severity, "{bounced} beside {delivered}");
    }
}

#[tokio::test]
async fn refusals_warn_until_a_mail_is_delivered_or_a_day_has_passed() {
    let stage = Stage::new().await;
    let warning = "Some resets and other e-mails are not being delivered. The latest ones have failed.";
    let green = "No e-mail was due in the last hour.";
    for (refused, delivered, text) in [(120, 300, warning), (120, 90, green), (1_500, 1_600, green)] {
        let messages = [each("a a b", refused, "failed", "554 smtp_content"), each("z", delivered, "succeeded", "")];
        stage.set("email", false, &messages.concat()).await;
        assert_eq!(stage.headline().await.text, text);
    }
}

#[tokio::test]
async fn a_relay_that_never_answers_is_a_warning_and_then_an_outage() {
    let stage = Stage::new().await;
    for (minutes, severity) in [(1, Severity::Warning), (6, Severity::Critical)] {
        stage.set("email", false, &each("a b c", minutes, "under_way", "")).await;
        let headline = stage.headline().await;
        assert_eq!(headline.severity, severity);
        assert!(headline.text.contains("The mail relay has not answered 3 e-mails yet"), "{}", headline.text);
    }
    // A time in the future stays recent on a slow machine.
    for change in ["ready_at = now() + '1 hour'", "status_since = now() + '1 hour' where status = 'succeeded'"] {
        stage.set("email", false, &[each("a b c", 6, "under_way", ""), each("z", 9, "succeeded", "")].concat()).await;
        stage.database.execute(&format!("update postrider.deliveries set {change}")).await;
        assert_eq!(stage.headline().await.severity, Severity::Notice, "{change}");
    }
}

#[tokio::test]
async fn the_audit_agrees_that_bulk_mail_may_wait_while_some_is_delivered() {
    let stage = Stage::new().await;
    for (name, last_success, is_overdue) in [("announcement", 1, false), ("announcement", 15, true), ("email", 1, true)]
    {
        stage.set(name, false, &[each("a b", 20, "late", ""), each("z", last_success, "succeeded", "")].concat()).await;
        let channel = laws::channel_named(name);
        let older_than = Duration::from_secs(10 * MINUTE);
        let policy = AuditPolicy { channels: vec![channel], older_than, rows: 100.try_into().unwrap() };
        let audited = audit(&mut stage.database.connect().await, &policy, Duration::from_secs(MINUTE)).await.unwrap();
        let kinds: Vec<_> = audited.findings.iter().map(|finding| finding.kind).collect();
        assert_eq!(kinds, Vec::from_iter(is_overdue.then_some(FindingKind::Overdue)), "{name}, {last_success}");
    }
}

#[tokio::test]
async fn a_replica_that_is_switched_off_hides_no_fault_of_another() {
    let stage = Stage::new().await;
    for (other, severity) in
        [(r#"{"is_off": true}"#, Severity::Warning), (r#"{"fault": "the disk is full"}"#, Severity::Critical)]
    {
        stage.set("email", false, &each("a", 1, "late", "")).await;
        let replicas = format!(
            r#"update postrider.replicas set channels = '{{"email": {{"is_off": true}}}}';
               insert into postrider.replicas values ('other', '1', '{{"email": {other}}}', now(), 'infinity')"#
        );
        stage.database.execute(&replicas).await;
        assert_eq!(stage.headline().await.severity, severity, "{other}");
    }
}

#[tokio::test]
async fn the_examples_of_the_verdict_are_true() {
    let stage = Stage::new().await;
    let source = include_str!("../../../../src/model/diagnosis/evidence.rs");
    let rows = Vec::from_iter(source.lines().filter_map(|line| line.strip_prefix("//! | ")).skip(2));
    assert!(rows.len() > 10);
    for row in rows {
        let [channel, owners, minutes, status, error, down, _] = Vec::from_iter(row.split(" | "))[..] else {
            panic!("{row}")
        };
        let messages = [each("main", 120, "succeeded", ""), each(owners, minutes.parse().unwrap(), status, error)];
        assert_eq!(stage.is_down(channel, &messages.concat()).await, down == "yes", "{row}");
    }
}

#[tokio::test]
async fn one_refused_code_among_many_leaves_the_headline_green() {
    let stage = Stage::new().await;
    stage.set("sms", false, &[each("a b c d e", 5, "succeeded", ""), each("f", 2, "failed", "400")].concat()).await;
    stage.database.execute("update postrider.deliveries set owner = 'provider'").await;
    assert_eq!(stage.headline().await.severity, Severity::Notice);
}

#[tokio::test]
async fn one_mail_shows_an_outage_only_if_that_outage_has_lasted() {
    let stage = Stage::new().await;
    let code = |life| Message { ended: HOUR - life, ..Message::new("a", HOUR, "expired", "api_unavailable") };
    assert!(stage.is_down("email", &[code(5 * MINUTE)]).await, "an expiry repairs nothing");
    assert!(!stage.is_down("email", &[code(3 * MINUTE)]).await, "the code has seen only three minutes");
    let own_fault = Message { error: "api_unavailable 500", ..code(5 * MINUTE) };
    assert!(!stage.is_down("email", &[own_fault]).await, "an expiry keeps the status of the fault");

    let waiting = each("a", 6, "pending", "api_unavailable 503");
    assert!(stage.is_down("email", &waiting).await, "only a retry can show that the fault has ended");
    let messages = [waiting, each("b", 1, "succeeded", "")].concat();
    assert!(!stage.is_down("email", &messages).await, "the relay or its spare has taken a later mail");

    let messages = [each("a", 30, "pending", "450"), each("b", 1, "pending", "api_unavailable")].concat();
    assert!(!stage.is_down("email", &messages).await, "the older mail has a fault of its own");

    let timeout = "update postrider.deliveries
                      set last_error = 'timeout', history = history || '2 1 5 retried a timeout smtp_connect'::text";
    for (first_error, severity) in [("450", Severity::Warning), ("451 smtp_mail451", Severity::Critical)] {
        stage.set("email", false, &each("a", 30, "pending", first_error)).await;
        stage.database.execute(timeout).await;
        assert_eq!(stage.headline().await.severity, severity, "a timeout after {first_error}");
        stage.database.execute(timeout).await;
        assert_eq!(stage.headline().await.severity, Severity::Critical, "two timeouts after {first_error}");
    }

    let messages = [each("a", 30, "pending", "450"), each("a", 6, "pending", "timeout smtp_connect")].concat();
    stage.set("email", false, &messages).await;
    stage.database.execute(timeout).await;
    assert_eq!(stage.headline().await.severity, Severity::Critical, "the second mail has met only timeouts");
}

#[tokio::test]
async fn a_lasting_overload_is_our_own_outage_in_each_channel() {
    let stage = Stage::new().await;
    for (channel, owners) in [("email", "a"), (LOGOUT, "a a a"), ("webhook", "a a a"), ("scim", "a a a")] {
        for (minutes, severity) in [(1, Severity::Warning), (6, Severity::Critical)] {
            let messages = [each("z", 120, "succeeded", ""), each(owners, minutes, "pending", "replica_overloaded")];
            stage.set(channel, false, &messages.concat()).await;
            let defer = "update postrider.deliveries
                            set attempt = 0, history = array[replace(history[1], 'retried', 'deferred')]
                          where status = 'pending'";
            stage.database.execute(defer).await;
            let status = read_status(&mut stage.database.connect().await, None, None).await.unwrap();
            let diagnosis = &status.incidents[0].reasons[0].diagnosis;
            assert_eq!((diagnosis.party, diagnosis.severity), (Party::Service, severity), "{channel}");
        }
    }
}

#[tokio::test]
async fn the_codes_of_one_or_two_people_are_no_large_share_of_a_channel() {
    let stage = Stage::new().await;
    for (people, is_degraded) in [("a a a", 0), ("a b a b", 0), ("a b c", 1)] {
        stage.set("sms", false, &[each(people, 9, "failed", "400"), each("z", 5, "succeeded", "")].concat()).await;
        stage.database.execute("update postrider.deliveries set owner = 'provider'").await;
        let gauge = format!(r#"postrider_channel_degraded{{channel="sms"}} {is_degraded}"#);
        assert!(stage.gauges().await.contains(&gauge), "{people}");
    }
}
