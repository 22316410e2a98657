//! The primary dies and its synchronous standby takes over. No commit that a host saw acknowledged is lost, order
//! holds, the replicas recover by themselves, and they leave the host's sessions on the new primary alone.

use std::collections::HashSet;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, Instant};

use postrider::local::ca::Ca;
use sqlx::PgConnection;
use sqlx::postgres::PgConnectOptions;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::clock::Clock;
use crate::cluster::Cluster;
use crate::fault::{Fault, FaultKind, Scope};
use crate::fleet::Fleet;
use crate::hosting::Hosting;
use crate::hosts::{Fate, Host};
use crate::journal;
use crate::logins::{LoginHost, OTHER_HOST};
use crate::names::Names;
use crate::proxy::Proxy;
use crate::receiver::Receiver;
use crate::record::Log;
use crate::roles::{PLAIN, create_roles, role};
use crate::run_folder::RunFolder;
use crate::settings::{Size, TIMEOUT};
use crate::silence::catch_calls;
use crate::storm::{drain, evidence};
use support::logins::{APPLICATION, Excuse};
use support::{is_full, sized};

/// The longest time that a replica may need to send again, on a busy machine.
fn recovery() -> Duration {
    sized(TIMEOUT, Duration::from_secs(40))
}

/// The places whose connections stay open and hear nothing more, as if the primary's machine had lost power. One has a
/// plain role and one a superuser's. The connections of the third replica are closed.
const SILENCED: [usize; 2] = [PLAIN, 2];

pub fn run(test: &'static str) {
    let scratch = RunFolder::new();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    runtime.block_on(judged(test, &scratch));
}

fn size() -> Size {
    let seed = Size::from_environment().seed;
    let storm = Duration::from_secs(4);
    Size {
        replicas: 3,
        hosts: sized(2, 6),
        transactions_per_host: sized(10, 130),
        keys: sized(10, 60),
        storm,
        ..Size::short(seed)
    }
}

async fn judged(test: &'static str, scratch: &RunFolder) {
    let (size, ca, clock, log) = (size(), Ca::new(), Clock::start(), Arc::new(Log::default()));
    let mut primary = Cluster::start(&scratch.path().join("db"), &[]).await;
    let mut connection = primary.connect().await;
    journal::attach(&mut connection).await;
    create_roles(&mut connection, size.replicas).await;
    let replication = Proxy::start(primary.socket()).await;
    let standby = standby_of(&mut primary, &scratch.path().join("standby"), &replication).await;
    let mut connection = primary.connect().await;
    // From here on a commit is acknowledged only once the standby has it.
    for statement in ["alter system set synchronous_standby_names = 'standby'", "select pg_reload_conf()"] {
        sqlx::query(statement).execute(&mut connection).await.unwrap();
    }
    support::eventually(TIMEOUT, "the standby is synchronous", async || {
        let state = sqlx::query_scalar::<_, String>("select sync_state from pg_stat_replication");
        state.fetch_optional(&mut connection).await.unwrap().as_deref() == Some("sync")
    })
    .await;
    let mut on_primary = connection;

    let mut proxies = Vec::new();
    for _ in 0..size.replicas {
        proxies.push(Proxy::start(primary.socket()).await);
    }
    let hosts_way = Proxy::start(primary.socket()).await;
    let receiver = Receiver::start(&ca, clock, size.seed, &scratch.path().join("received.jsonl")).await;
    let (names, roots, folder) = (Names::start().await, ca.path().to_owned(), scratch.path().to_owned());
    let fleet = Fleet::start(test, roots, folder, clock, names.address(), Hosting::Near, proxies).await;
    let logins_way = Proxy::start(primary.socket()).await;
    let host = LoginHost::start(logins_way.url().parse().unwrap(), receiver.url(), clock).await;
    let options = hosts_way.url().parse::<PgConnectOptions>().unwrap().application_name(OTHER_HOST);
    let (places, mut recording) = (Arc::new(AtomicU64::new(0)), JoinSet::new());
    let enough = CancellationToken::new();
    for number in 0..size.hosts {
        let (destination, places, log) = (receiver.url(), Arc::clone(&places), Arc::clone(&log));
        recording.spawn(
            Host { number, options: options.clone(), destination, clock, places, log }
                .run(size.clone(), enough.clone()),
        );
    }

    // Fail over in the middle of the load, after the time that it takes to catch calls.
    support::eventually(TIMEOUT, "a fifth is recorded, and replicas send", async || {
        log.commits().len() as u64 > size.hosts * size.transactions_per_host / 5 && !receiver.received().is_empty()
    })
    .await;
    support::eventually(TIMEOUT, "the replicas that will be silenced have started", async || {
        postrider::queue::replicas(&mut on_primary).await.unwrap().iter().count() >= SILENCED.len()
    })
    .await;
    let from = clock.now();
    // This commit returns when the standby has all earlier claims and outcomes.
    sqlx::raw_sql("select pg_logical_emit_message(true, 'chaos', '')").execute(&mut on_primary).await.unwrap();
    // Cut the standby off shortly before. The primary acknowledges no commit that the standby does not have.
    let mut connection = standby.connect().await;
    let silenced = SILENCED.map(|place| &fleet.proxies[place]);
    tokio::join!(silence_in_mid_call(silenced[0]), silence_in_mid_call(silenced[1]));
    let cut_off = Instant::now();
    replication.stall(1, true);
    support::eventually(TIMEOUT, "commits wait for the standby", async || {
        let waiting = "select count(*) > $1 and bool_or(application_name = $2)
                         from pg_stat_activity where wait_event = 'SyncRep'";
        let waiting = sqlx::query_scalar::<_, bool>(waiting).bind(sized(1_i64, 3)).bind(OTHER_HOST);
        waiting.fetch_one(&mut on_primary).await.unwrap()
    })
    .await;
    let killed = Instant::now();
    host.logins.excuse(Excuse::StandbyAway(cut_off..killed));
    primary.kill().await;
    let promoted: bool = sqlx::query_scalar("select pg_promote()").fetch_one(&mut connection).await.unwrap();
    assert!(promoted, "the standby was not promoted");
    hosts_way.lead_to(standby.socket());
    let committed = || log.commits().iter().filter(|commit| commit.fate == Fate::Committed).count();
    let before = committed();
    logins_way.lead_to(standby.socket());
    host.logins.excuse(Excuse::ServerDown(killed..Instant::now()));
    host.logins.until_all_sessions_work().await;
    let of_the_host = backend_of_logins(&mut connection).await;
    for (place, way) in fleet.proxies.iter().enumerate() {
        if SILENCED.contains(&place) {
            way.move_to(standby.socket(), of_the_host);
        } else {
            way.lead_to(standby.socket());
        }
    }
    // Replicas look for the database again after 5 s at the latest. Outcomes of that time may be recorded too late.
    let promoted = clock.now();
    let until = promoted + sized(TIMEOUT, Duration::from_secs(6));
    log.fault(Fault { kind: FaultKind::PostmasterKilled, scope: Scope::Database, from, until });
    support::eventually(recovery(), "hosts record after the failover", async || committed() > before).await;
    enough.cancel();
    recording.join_all().await;
    let unknown = log.commits().iter().any(|commit| commit.fate == Fate::Unknown);
    assert!(unknown, "no commit was under way when the primary was killed");

    receiver.only_success();
    support::eventually(recovery(), "replicas ask the new primary about a silent session and give it up", async || {
        let verdict = host.logins.verdict();
        assert!(verdict.is_clean(), "the host was harmed:\n{verdict}");
        silenced.iter().all(|way| way.has_given_up_a_silent_session())
    })
    .await;
    support::eventually(recovery(), "each replica sends again", async || {
        let received = receiver.received();
        let senders = received.iter().filter(|one| one.at > promoted).map(|one| one.replica);
        senders.collect::<HashSet<_>>().len() == size.replicas
    })
    .await;
    // A slow replica can log an answer of the old primary after the promotion.
    let last_old_outcome = sized(clock.now(), promoted);
    for (place, kind) in
        SILENCED.into_iter().zip([FaultKind::SilentServerAsPlainRole, FaultKind::SilentServerAsSuperuser])
    {
        let scope = Scope::Replica { replica: fleet.replica(place).await };
        log.fault(Fault { kind, scope, from, until: clock.now() });
    }
    let logins = host.stop().await;
    let drained = drain(&log, clock, options, &mut connection).await;
    assert!(fleet.mend().await.is_empty(), "a replica ended by itself");
    assert_eq!(fleet.started() as usize, size.replicas, "the replicas came back by themselves");
    let mut evidence = evidence(size, &log, logins, &fleet, &receiver, &mut connection, drained).await;
    evidence.forget_outcomes(from, last_old_outcome);
    evidence.judged(scratch);
}

async fn silence_in_mid_call(way: &Proxy) {
    if is_full() {
        assert!(catch_calls(way, 1).await, "a replica made no call");
    } else {
        way.catch_calls(Some(1));
        // Three can be those of the heartbeat, cleanup and the gauge.
        support::eventually(TIMEOUT, "a claimer's call is caught", async || way.calls_caught() > 3).await;
        way.catch_calls(None);
    }
    way.go_silent();
}

/// The host's session that logs in with a replica's role. Every replica has the right to end it.
async fn backend_of_logins(connection: &mut PgConnection) -> i32 {
    let session = sqlx::query_scalar(
        "select pid from pg_stat_activity where application_name = $1 and usename = $2 and datname = current_database()",
    );
    session.bind(APPLICATION).bind(role(PLAIN)).fetch_one(connection).await.unwrap()
}

/// Makes a standby that follows the primary. It copies the files of the stopped primary, which takes no program but cp.
async fn standby_of(primary: &mut Cluster, folder: &Path, way: &Proxy) -> Cluster {
    let follows = format!("{}&application_name=standby", way.url());
    // Let the private server make its own folder, then replace the cluster in it with a copy of the primary's.
    let mut standby = Cluster::start(folder, &[("primary_conninfo", &follows), ("hot_standby", "on")]).await;
    standby.stop().await;
    primary.stop().await;
    std::fs::remove_dir_all(standby.data()).unwrap();
    let copied = Command::new("cp").arg("-a").arg(primary.data()).arg(standby.data()).status().unwrap();
    assert!(copied.success(), "the primary was not copied");
    std::fs::write(standby.data().join("standby.signal"), "").unwrap();
    primary.start_again().await;
    standby.start_again().await;
    standby
}
