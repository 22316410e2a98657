//! Before a claim returns, and so before anything is sent, it is on the standby, and on disk if a delivery has an
//! order.

use std::time::{Duration, Instant};

use postrider::Recorder;
use postrider::queue::{PgQueue, connect_options, pool_options};
use postrider_actors::{ChannelPolicy, Queue, RecordOptions, Search, Settled, Status, Verdict};
use sqlx::{Connection, PgConnection};

use crate::channel::{Happened, name, recording};
use crate::cluster::Cluster;
use crate::run_folder::RunFolder;
use support::eventually;

const LEASE: Duration = Duration::from_secs(3600);
const SOON: Duration = Duration::from_secs(60);

/// Records a delivery of a key for channel 0 and one without an order for channel 1.
pub async fn record(connection: &mut PgConnection) {
    let both = Happened { key: Some("key".into()), unordered: true, text: 1, destination: "nowhere".into() };
    let mut transaction = connection.begin().await.unwrap();
    Recorder::new(recording()).record(&mut transaction, &both).await.unwrap();
    transaction.commit().await.unwrap();
}

async fn claim(queue: &PgQueue, channel: usize) -> usize {
    queue.claim(&name(channel), 10.try_into().unwrap(), LEASE, Search::All).await.unwrap().len()
}

fn queue(cluster: &Cluster) -> PgQueue {
    PgQueue::new(pool_options(SOON * 2).connect_lazy_with(connect_options(cluster.options())))
}

pub async fn outlive_a_crash() {
    let scratch = RunFolder::new();
    // So a commit that does not wait for the disk stays in the server's memory until the test is long over.
    let mut cluster = Cluster::start(&scratch.path().join("db"), &[("wal_writer_delay", "10s")]).await;
    let mut connection = cluster.connect().await;
    record(&mut connection).await;

    assert_eq!(claim(&queue(&cluster), 0).await, 1);
    cluster.kill().await;
    cluster.start_again().await;
    let attempts: i32 = sqlx::query_scalar("select attempt from postrider.deliveries where ordering_key is not null")
        .fetch_one(&mut cluster.connect().await)
        .await
        .unwrap();
    assert_eq!(attempts, 1);
}

/// The claims wait even after the host's own commit has stopped waiting, because a failover would undo that commit.
pub async fn wait_for_the_standby() {
    let scratch = RunFolder::new();
    let cluster = Cluster::start(&scratch.path().join("db"), &[]).await;
    let (mut host, mut operator) = (cluster.connect().await, cluster.connect().await);
    commits_wait_for(&mut operator, "nobody").await;

    let recorded = record(&mut host);
    tokio::pin!(recorded);
    tokio::select! {
        biased;
        () = &mut recorded => panic!("the host's commit did not wait for the standby"),
        () = waiting(&mut operator, 1) => {}
    }
    sqlx::query("select pg_cancel_backend(pid) from pg_stat_activity where wait_event = 'SyncRep'")
        .execute(&mut operator)
        .await
        .unwrap();
    recorded.await;

    let queue = queue(&cluster);
    let claims = async { tokio::join!(claim(&queue, 0), claim(&queue, 1)) };
    tokio::pin!(claims);
    tokio::select! {
        biased;
        _ = &mut claims => panic!("claimed before the standby has it"),
        () = waiting(&mut operator, 1) => {}
    }
    commits_wait_for(&mut operator, "").await;
    assert_eq!(claims.await, (1, 1));
}

/// Gives up one claim after another while the standby is away.
pub async fn leave_no_connections_behind() {
    const MOST: u32 = 4;
    // The first claim waits for half of this time, and the others fail at once.
    let patience = Duration::from_secs(support::sized(8, 1));
    let scratch = RunFolder::new();
    let cluster = Cluster::start(&scratch.path().join("db"), &[]).await;
    let mut operator = cluster.connect().await;
    record(&mut operator).await;
    record(&mut operator).await;
    let pool = pool_options(patience).max_connections(MOST).connect_lazy_with(connect_options(cluster.options()));
    let queue = PgQueue::new(pool);
    let policy = ChannelPolicy::new(name(1), LEASE);
    let claimed = queue.claim(&name(1), 1.try_into().unwrap(), LEASE, Search::All).await.unwrap();
    commits_wait_for(&mut operator, "nobody").await;

    let mut most = 0;
    for _ in 0..20 {
        let ordered = name(0);
        let given_up = tokio::time::timeout(patience, queue.claim(&ordered, 1.try_into().unwrap(), LEASE, Search::All));
        assert!(!matches!(given_up.await, Ok(Ok(leases)) if !leases.is_empty()), "claimed without the standby");
        let count = "select count(*) from pg_stat_activity where application_name = 'postrider'";
        most = most.max(sqlx::query_scalar::<_, i64>(count).fetch_one(&mut operator).await.unwrap());
    }
    assert!(most <= i64::from(MOST) + 2, "{most} connections");
    // An outcome waits for no standby.
    let ended = claimed[0].ended(Verdict::Succeeded);
    assert_eq!(
        queue.record(&policy, &[ended], RecordOptions::default()).await.unwrap().settled,
        [Settled::Recorded(Status::Succeeded)]
    );

    commits_wait_for(&mut operator, "").await;
    let mut leases = Vec::new();
    eventually(SOON, "claims go on", async || {
        leases = queue.claim(&name(0), 1.try_into().unwrap(), LEASE, Search::All).await.unwrap_or_default();
        !leases.is_empty()
    })
    .await;
    assert_eq!(leases[0].attempt, 1, "a claim that was given back is no attempt");
}

/// Makes commits wait for the standby of this name, or for none if the name is empty.
pub async fn commits_wait_for(connection: &mut PgConnection, standby: &str) {
    let name = sqlx::AssertSqlSafe(format!("alter system set synchronous_standby_names = '{standby}'"));
    sqlx::raw_sql(name).execute(&mut *connection).await.unwrap();
    // The postmaster signals one process after another. The second round shows that the first has reached them all.
    reload(connection).await;
    reload(connection).await;
    // Commits wait only once the checkpointer has read the setting, which it does before a checkpoint.
    sqlx::raw_sql("checkpoint").execute(connection).await.unwrap();
}

async fn reload(connection: &mut PgConnection) {
    let reload = sqlx::query_scalar("select pg_conf_load_time()::text where pg_reload_conf()");
    let before: String = reload.fetch_one(&mut *connection).await.unwrap();
    // This is a loop, because the closure of `eventually` could not be sent to another thread.
    let (is_read, begun) = ("select pg_conf_load_time()::text <> $1", Instant::now());
    while !sqlx::query_scalar::<_, bool>(is_read).bind(&before).fetch_one(&mut *connection).await.unwrap() {
        assert!(begun.elapsed() < SOON, "the setting was not read");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

pub async fn waiting(connection: &mut PgConnection, commits: i64) {
    eventually(SOON, "commits wait for the standby", async || {
        let waiting = "select count(*) = $1 from pg_stat_activity where wait_event = 'SyncRep'";
        sqlx::query_scalar::<_, bool>(waiting).bind(commits).fetch_one(&mut *connection).await.unwrap()
    })
    .await;
}
