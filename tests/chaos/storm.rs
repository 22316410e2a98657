//! One run: hosts record, replicas deliver, and everything breaks. Then the faults end, and the rest must drain.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use postrider::local::ca::Ca;
use sqlx::PgConnection;
use sqlx::postgres::PgConnectOptions;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::clock::Clock;
use crate::cluster::Cluster;
use crate::fleet::Fleet;
use crate::hosting::Hosting;
use crate::hosts::{ACQUIRE_TIMEOUT, Commit, Host};
use crate::journal::Transition;
use crate::logins::{LoginHost, OTHER_HOST};
use crate::names::Names;
use crate::nemesis::{ChaosFixture, keep_replicas_running, storm};
use crate::operator::Desk;
use crate::receiver::Receiver;
use crate::record::Log;
use crate::report::Summary;
use crate::roles::create_roles;
use crate::run_folder::RunFolder;
use crate::settings::{BACKOFF_CAP, Size, TIMEOUT, lease, slowed};
use crate::worker_log::{Came, Line};
use crate::{gaps, journal, judge, script, worker_log};
use support::logins::Verdict;

/// Extra time for a busy machine, and for keys whose deliveries go out one by one.
fn margin() -> Duration {
    support::sized(TIMEOUT, slowed(Duration::from_secs(20)))
}

pub fn run(test: &'static str) {
    let hosting = Hosting::from_environment();
    let size = Size::from_environment().at(hosting);
    let make = if hosting == Hosting::Distant { "make chaos DISTANT=1 SEED" } else { "make chaos SEED" };
    let (seed, again) = (size.seed, support::sized("POSTRIDER_CHAOS_SEED", make));
    println!("seed {seed}: the same script again with `{again}={seed}`");
    let scratch = RunFolder::new();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    runtime.block_on(judged(test, size, &scratch));
}

async fn judged(test: &'static str, size: Size, scratch: &RunFolder) {
    let (ca, clock, log) = (Ca::new(), Clock::start(), Arc::new(Log::default()));
    // If replicas open too many connections, the run must count them, and others must still be able to connect.
    let cluster = Cluster::start(&scratch.path().join("db"), &[("max_connections", "400")]).await;
    let mut connection = cluster.connect().await;
    journal::attach(&mut connection).await;
    create_roles(&mut connection, size.replicas).await;
    let hosting = size.hosting;
    hosting.limit_connections(&mut connection).await;
    let mut proxies = Vec::new();
    for _ in 0..size.replicas {
        proxies.push(hosting.proxy(cluster.socket()).await);
    }
    let hosts = hosting.proxy(cluster.socket()).await;
    let receiver = Receiver::start(&ca, clock, size.seed, &scratch.path().join("received.jsonl")).await;
    let (names, roots, folder) = (Names::start().await, ca.path().to_owned(), scratch.path().to_owned());
    let fleet = Fleet::start(test, roots, folder, clock, names.address(), hosting, proxies).await;
    let logins_way = hosting.proxy(cluster.socket()).await;
    let for_logins = if hosting == Hosting::Distant { logins_way.url().parse().unwrap() } else { cluster.options() };
    let host = LoginHost::start(for_logins, receiver.url(), clock).await;
    let cluster = Mutex::new(cluster);
    let (to_end, spared) = Default::default();
    let (theirs, size_of_all) = (Arc::clone(&log), size.clone());
    let world = Arc::new(ChaosFixture {
        size: size_of_all,
        clock,
        log: theirs,
        cluster,
        fleet,
        hosts,
        host,
        receiver,
        names,
        to_end,
        spared,
    });

    let (storm_over, run_over) = (CancellationToken::new(), CancellationToken::new());
    let mut tasks = JoinSet::new();
    tasks.spawn(keep_replicas_running(Arc::clone(&world), run_over.clone()));
    let through_proxy = world.hosts.url().parse::<PgConnectOptions>().unwrap().application_name(OTHER_HOST);
    let (mut recording, enough) = (JoinSet::new(), CancellationToken::new());
    let places = Arc::new(AtomicU64::new(0));
    for number in 0..size.hosts {
        let host = Host {
            number,
            options: through_proxy.clone().username(&hosting.hosts_role()),
            destination: world.receiver.url(),
            clock,
            places: Arc::clone(&places),
            log: Arc::clone(&log),
        };
        recording.spawn(host.run(size.clone(), enough.clone()));
    }
    let desk = Desk { options: through_proxy.clone(), clock, log: Arc::clone(&log) };
    let (desk_over, seed) = (storm_over.clone(), size.seed);
    let working = tokio::spawn(async move { desk.work(seed, desk_over).await });
    let ends = async {
        if support::is_full() {
            enough.cancel();
            tokio::time::sleep(size.storm).await;
        } else {
            script::play(&world).await;
            enough.cancel();
        }
        recording.join_all().await;
        storm_over.cancel();
    };
    tokio::join!(storm(&world, &storm_over), ends);
    working.await.unwrap();

    // From here on nothing breaks.
    world.receiver.only_success();
    let logins = world.host.stop().await;
    let mut connection = world.cluster.lock().await.connect().await;
    let drained = drain(&log, clock, through_proxy, &mut connection).await;
    run_over.cancel();
    while let Some(ended) = tasks.join_next().await {
        ended.unwrap();
    }
    let evidence = evidence(size, &log, logins, &world.fleet, &world.receiver, &mut connection, drained).await;
    let missing = evidence.summary.missing();
    evidence.judged(scratch);
    assert!(missing.is_empty(), "a run without these proves nothing: {missing:?}");
}

/// Retries failures until nothing is pending or failed. Returns how long that took, and how long it may take.
pub async fn drain(
    log: &Arc<Log>,
    clock: Clock,
    options: PgConnectOptions,
    connection: &mut PgConnection,
) -> (Duration, Duration) {
    let desk = Desk { options, clock, log: Arc::clone(log) };
    let (from, deadline) = (clock.now(), longest_wait(connection).await + lease() + BACKOFF_CAP + margin());
    loop {
        let count = sqlx::query_as(
            "select count(*) filter (where status = 'pending'), count(*) filter (where status = 'failed')
               from postrider.deliveries
              where channel <> 'email'",
        );
        let (pending, failed): (i64, i64) = count.fetch_one(&mut *connection).await.unwrap();
        if failed > 0 {
            desk.retry_all_failed().await;
        }
        // After the deadline, the checker reports each delivery that is left.
        if (pending == 0 && failed == 0) || clock.now() - from > deadline {
            return (clock.now() - from, deadline);
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// The time until every current lease and wait is over. A lease is longer if the one before it ran out.
async fn longest_wait(connection: &mut PgConnection) -> Duration {
    let seconds: f64 = sqlx::query_scalar(
        "select coalesce(greatest(max(extract(epoch from due_at - statement_timestamp())), 0), 0)::float8
           from postrider.deliveries
          where status = 'pending'",
    )
    .fetch_one(connection)
    .await
    .unwrap();
    Duration::from_secs_f64(seconds)
}

/// Everything that was seen of a finished run.
pub struct Evidence {
    pub summary: Summary,
    journal: Vec<Transition>,
    lines: Vec<Line>,
    queue_ended_at: i64,
}

/// Ends the replicas and collects the evidence.
pub async fn evidence(
    size: Size,
    log: &Log,
    (host, login_commits): (Verdict, Vec<Commit>),
    fleet: &Fleet,
    receiver: &Receiver,
    connection: &mut PgConnection,
    (drained_in, drain_deadline): (Duration, Duration),
) -> Evidence {
    for place in 0..fleet.len() {
        fleet.kill(place).await;
    }
    let queue_ended_at = journal::now(connection).await;
    let (journal, received) = (journal::read(connection).await, receiver.received());
    let lines: Vec<_> = (1..=fleet.started()).flat_map(|replica| worker_log::read(&fleet.log(replica))).collect();
    let summary = Summary {
        gaps: gaps::hits(&journal, &received, &lines),
        healing: crate::healing::measure(&journal, &lines, log.commits().iter().chain(&login_commits)),
        size,
        commits: log.commits(),
        login_commits,
        host,
        waits_for_room: log.waits_for_room(),
        acts: log.acts(),
        faults: log.faults(),
        backends: log.backends(),
        received,
        processes: fleet.started(),
        turned_away: receiver.turned_away(),
        drained_in,
        drain_deadline,
    };
    Evidence { summary, journal, lines, queue_ended_at }
}

impl Evidence {
    /// Forgets the outcomes that were recorded in this time. Outcomes do not wait for the standby, so the primary may
    /// take some while it is cut off. They are lost with it, and their deliveries are sent again. Every other rule
    /// still holds.
    pub fn forget_outcomes(&mut self, from: Duration, until: Duration) {
        self.lines.retain(
            |line| !matches!(line, Line::Settled { settled: Came::Recorded(_), at, .. } if (from..=until).contains(at)),
        );
    }

    /// Lets the checker judge the evidence, prints the report, and fails if a rule was broken.
    pub fn judged(self, scratch: &RunFolder) {
        let Self { summary, journal, lines, queue_ended_at } = self;
        scratch.write("commits.jsonl", &summary.commits);
        scratch.write("logins.jsonl", &summary.login_commits);
        scratch.write("acts.jsonl", &summary.acts);
        scratch.write("faults.jsonl", &summary.faults);
        scratch.write("journal.jsonl", &journal);
        let report = judge::judge(&summary, &journal, &lines, queue_ended_at, margin());
        println!("{summary}{report}");
        assert!(summary.host.is_clean(), "the host was harmed");
        assert!(summary.waits_for_room.iter().all(|wait| *wait < ACQUIRE_TIMEOUT), "a host got no connection");
        assert!(report.is_clean(), "rules were broken: {}", report.violations.len());
        let excess = &summary.backends.excess;
        assert!(excess.is_empty(), "replicas had more backends than connections: {excess:?}");
        assert!(summary.drained_in <= summary.drain_deadline, "the backlog did not drain");
    }
}
