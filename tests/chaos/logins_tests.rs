//! Harms the host that logs in, in each way that its rules forbid, and checks what the excuses cover.

use std::ops::Range;
use std::time::{Duration, Instant};

use sqlx::{ConnectOptions, PgConnection};

use crate::cluster::Cluster;
use crate::run_folder::RunFolder;
use support::eventually;
use support::logins::{Blocker, Excuse, Incident, Login, Logins, Mishap, Rule, Seen, Settings, Verdict, Wait, Who};
use support::sql::execute;

const SOON: Duration = Duration::from_secs(60);
const LONGEST_WAIT: Duration = Duration::from_secs(1);

/// A host on a server of its own, because the tests end sessions in every database.
struct Rig {
    logins: Logins,
    other: PgConnection,
    cluster: Cluster,
    _scratch: RunFolder,
}

impl Rig {
    async fn start(records: &'static str) -> Self {
        let scratch = RunFolder::new();
        let cluster = Cluster::start(&scratch.path().join("db"), &[]).await;
        let mut other = cluster.options().application_name("other").connect().await.unwrap();
        let create = "create role app login; create table outbox (login bigint); grant insert on outbox to app";
        sqlx::raw_sql(create).execute(&mut other).await.unwrap();
        let logins =
            Logins::start(Settings { longest_wait: LONGEST_WAIT, ..Settings::new(cluster.options(), "app") }, records)
                .await;
        Self { logins, other, cluster, _scratch: scratch }
    }
}

const RECORDS: &str = "insert into outbox values ($1)";

fn broken(verdict: &Verdict) -> Vec<(Rule, usize)> {
    verdict.violations.iter().map(|(rule, all)| (*rule, all.len())).collect()
}

#[tokio::test]
async fn the_end_of_each_session_is_noticed_unless_the_server_was_down() {
    let mut rig = Rig::start(RECORDS).await;
    let from = Instant::now();
    rig.cluster.kill().await;
    rig.cluster.start_again().await;
    rig.logins.excuse(Excuse::ServerDown(from..Instant::now()));
    rig.other = rig.cluster.connect().await;
    rig.logins.until_all_sessions_work().await;
    let verdict = rig.logins.verdict();
    assert!(verdict.is_clean() && verdict.excused[&Rule::SessionEnded] >= 4, "{verdict}");

    execute(
        &mut rig.other,
        "select pg_terminate_backend(pid, 30000) from pg_stat_activity where application_name = 'logins'",
    )
    .await;
    let verdict = rig.logins.stop().await;
    assert_eq!(broken(&verdict), [(Rule::SessionEnded, 4)], "{verdict}");
}

#[tokio::test]
async fn a_failed_transaction_is_noticed_with_its_error() {
    let mut rig = Rig::start(RECORDS).await;
    execute(&mut rig.other, "revoke insert on outbox from app").await;
    eventually(SOON, "a login fails", async || !rig.logins.verdict().is_clean()).await;
    let verdict = rig.logins.stop().await;
    assert_eq!(verdict.violations.keys().collect::<Vec<_>>(), [&Rule::TransactionFailed], "{verdict}");
    assert!(verdict.to_string().contains("permission denied for table outbox"), "{verdict}");
    let rows: i64 = sqlx::query_scalar("select count(*) from host.logins").fetch_one(&mut rig.other).await.unwrap();
    assert_eq!(verdict.logins as i64, rows);
}

#[tokio::test]
async fn a_server_that_takes_no_writes_is_noticed_unless_it_was_down() {
    let mut rig = Rig::start(RECORDS).await;
    let from = Instant::now();
    execute(&mut rig.other, "alter system set default_transaction_read_only = on").await;
    execute(&mut rig.other, "select pg_reload_conf()").await;
    eventually(SOON, "a login fails", async || !rig.logins.verdict().is_clean()).await;
    rig.logins.excuse(Excuse::ServerDown(from..Instant::now() + 10 * SOON));
    let verdict = rig.logins.stop().await;
    assert!(verdict.is_clean() && verdict.excused[&Rule::TransactionFailed] > 0, "{verdict}");
}

#[tokio::test]
async fn a_long_wait_for_a_lock_is_noticed_with_its_blocker() {
    let mut rig = Rig::start(RECORDS).await;
    execute(&mut rig.other, "begin; lock table outbox").await;
    let mut looking = rig.cluster.connect().await;
    // A watcher may still have to prepare its statement. Then it looks, and notes the result before it looks again.
    for _ in 0..3 {
        let mut since: Option<String> = None;
        eventually(SOON, "both logins have waited", async || {
            let waited =
                "select now()::text from pg_locks where waitstart < now() - interval '1.1 s' having count(*) = 2";
            since = sqlx::query_scalar(waited).fetch_optional(&mut looking).await.unwrap();
            since.is_some()
        })
        .await;
        eventually(SOON, "both watchers have looked", async || {
            let looked = "select count(*) = 2 from pg_stat_activity
                           where application_name = 'watcher of logins' and state = 'idle'
                             and query_start > $1::timestamptz";
            sqlx::query_scalar(looked).bind(&since).fetch_one(&mut looking).await.unwrap()
        })
        .await;
    }
    execute(&mut rig.other, "commit").await;
    let verdict = rig.logins.stop().await;
    assert_eq!(broken(&verdict), [(Rule::WaitedForLock, 2)], "{verdict}");
    assert!(verdict.to_string().contains(r#""other" (idle in transaction: begin; lock table outbox)"#), "{verdict}");
    assert!(verdict.longest_lock_wait <= verdict.longest_login, "{verdict}");
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_slow_login_that_waits_for_no_lock_breaks_no_rule() {
    let verdict = Rig::start("select pg_sleep(1.2)").await.logins.stop().await;
    assert!(verdict.is_clean() && verdict.longest_login > Duration::from_secs(1), "{verdict}");
}

const LOGS_IN: Who = Who { is_superuser: false, is_idle: false };
const IDLE: Who = Who { is_superuser: true, is_idle: true };

#[test]
fn an_excuse_covers_only_its_own_time_and_kind() {
    let start = Instant::now();
    let period = |from, to| start + Duration::from_secs(from)..start + Duration::from_secs(to);
    let is_excused = |excuse: fn(Range<Instant>) -> Excuse, who, mishap, during| {
        let incidents = vec![Incident { who, mishap, during, error: String::new() }];
        Seen { incidents, ..Seen::default() }.judge(&[excuse(period(5, 7))], LONGEST_WAIT).is_clean()
    };
    for mishap in [Mishap::Ended, Mishap::Refused] {
        assert!(is_excused(Excuse::ServerDown, IDLE, mishap, period(4, 9)));
        assert!(!is_excused(Excuse::ServerDown, IDLE, mishap, period(3, 4)));
        assert!(!is_excused(Excuse::ServerDown, IDLE, mishap, period(8, 9)));
        assert!(!is_excused(Excuse::StandbyAway, LOGS_IN, mishap, period(5, 6)));
    }
    assert!(!is_excused(Excuse::ServerDown, LOGS_IN, Mishap::Failed, period(5, 6)));
    assert!(is_excused(Excuse::SessionsTerminated, LOGS_IN, Mishap::Ended, period(5, 6)));
    assert!(!is_excused(Excuse::SessionsTerminated, LOGS_IN, Mishap::Ended, period(8, 9)));
    assert!(!is_excused(Excuse::SessionsTerminated, IDLE, Mishap::Ended, period(5, 6)));
    assert!(!is_excused(Excuse::SessionsTerminated, LOGS_IN, Mishap::Refused, period(5, 6)));
}

#[test]
fn the_waits_of_a_login_add_up_except_those_for_other_hosts() {
    let is_clean = |waits: &[(u64, &[&str])]| {
        let blocker = |name: &&str| Blocker { application: (*name).into(), statement: String::new() };
        let wait = |(millis, names): &(u64, &[&str])| Wait {
            lasted: Duration::from_millis(*millis),
            blockers: names.iter().map(blocker).collect(),
        };
        let (during, waits) = (Instant::now()..Instant::now(), waits.iter().map(wait).collect());
        let logins = vec![Login { who: LOGS_IN, number: 0, during, is_committed: true, waits }];
        Seen { logins, ..Seen::default() }.judge(&[Excuse::LocksOf("host")], LONGEST_WAIT).is_clean()
    };
    assert!(is_clean(&[(1000, &["postrider"])]));
    assert!(!is_clean(&[(600, &["postrider"]), (600, &["postrider"])]));
    assert!(is_clean(&[(600, &["postrider"]), (5000, &["host"]), (5000, &["postrider", "host"])]));
    assert!(!is_clean(&[(5000, &["host"]), (1100, &["postrider"])]));
}
