//! Single steps of a failover: a server that is fenced, is a standby or vanishes, and leases that are owed afterwards.

use std::time::Duration;

use postrider::host::testing::Chaos;
use postrider::local::mailbox::Mailbox;
use postrider::primary::Primary;
use postrider::queue::{self, PgQueue};
use postrider::{Postrider, Settings, Subsystem, SubsystemConfig};
use postrider_actors::{Lease, Queue, QueueError, Search};
use sqlx::postgres::{PgConnectOptions, PgPoolOptions};
use sqlx::{PgConnection, PgPool};
use tempfile::TempDir;

use crate::channel::{name, recording};
use crate::cluster::{Cluster, DATABASE};
use crate::commits::{commits_wait_for, record, waiting};
use crate::proxy::Proxy;
use crate::run_folder::RunFolder;
use support::program::{self, Serve, TIMEOUT};
use support::{eventually, temp_dir};

/// Shorter than a lease, and than the time for which a silent connection may keep its place.
const SOON: Duration = Duration::from_secs(50);

/// A migrated server behind a proxy.
struct Server {
    proxy: Proxy,
    operator: PgConnection,
    cluster: Cluster,
    _scratch: RunFolder,
}

impl Server {
    async fn start() -> Self {
        let scratch = RunFolder::new();
        let cluster = Cluster::start(&scratch.path().join("db"), &[]).await;
        let mut operator = cluster.connect().await;
        // A fence must not keep the operator from lifting it.
        sqlx::raw_sql("set default_transaction_read_only = off").execute(&mut operator).await.unwrap();
        Self { proxy: Proxy::start(cluster.socket()).await, operator, cluster, _scratch: scratch }
    }

    fn options(&self) -> PgConnectOptions {
        self.proxy.url().parse().unwrap()
    }

    async fn run(&mut self, statements: &[&'static str]) {
        for statement in statements {
            sqlx::raw_sql(*statement).execute(&mut self.operator).await.unwrap();
        }
    }

    /// Open connections hear nothing more, and the address leads to a server again.
    fn vanish_and_come_back(&self) {
        self.proxy.go_silent();
        self.proxy.answer_new_connections();
    }
}

async fn start_serve(files: &TempDir, url: &str, mailbox: &Mailbox) -> Serve {
    let flags = [
        ["--database-url", url],
        ["--database-timeout", "60s"],
        ["--smtp-url", &format!("smtp+plain://{}", mailbox.address())],
        ["--mail-from", "post@id.example"],
        ["--name-server", "127.0.0.1:9"],
    ];
    Serve::start(files, flags.as_flattened()).await
}

async fn mail_arrives(host: &PgPool, mailbox: &Mailbox, address: &str) {
    let send = "select postrider.send_mail(array[$1], 'Hello', 'Hello')";
    eventually(SOON, "the host records", async || sqlx::query(send).bind(address).execute(host).await.is_ok()).await;
    eventually(SOON, address, async || !mailbox.received_by(address).is_empty()).await;
}

async fn is_not_ready_because(serve: &Serve, cause: &str) {
    eventually(SOON, cause, async || {
        let (status, _, body) = serve.get("/health/ready").await;
        status == 503 && body.contains(cause)
    })
    .await;
    assert_eq!(serve.get("/health/live").await.0, 200);
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn actors_pages_commands_and_the_hosts_pool_leave_a_fenced_server() {
    let (mut old, mut new) = tokio::join!(Server::start(), Server::start());
    let (files, mailbox) = (temp_dir(), Mailbox::start(None).await.unwrap());
    let (first, second) = (old.options().get_port(), new.options().get_port());
    let any = format!("postgresql://postgres@127.0.0.1:{first},127.0.0.1:{second}/{DATABASE}?sslmode=disable");
    let url = format!("{any}&target_session_attrs=read-write");
    let primary = Primary::find(url.parse().unwrap(), TIMEOUT).await.unwrap();
    let (host, serve) = (primary.pool(PgPoolOptions::new()), start_serve(&files, &url, &mailbox).await);
    mail_arrives(&host, &mailbox, "old@rcpt.example").await;
    // The API is off on a database without tokens.
    assert_eq!(serve.get("/api/v1/deliveries").await.0, 404);

    old.run(&["alter system set default_transaction_read_only = on", "select pg_reload_conf()"]).await;
    eventually(SOON, "the primary moves", async || primary.options().get_port() == second).await;
    mail_arrives(&host, &mailbox, "new@rcpt.example").await;
    program::run(&["tokens", "add", "operator", "--database-url", &url]).await.ok();
    assert_eq!(serve.get("/api/v1/deliveries").await.0, 401);
    let doctor = program::run(&["doctor", "--name-server", "127.0.0.1:9", "--database-url", &any]).await.stdout;
    assert!(doctor.contains("warn  writes"), "{doctor}");

    // This fence applies only to new sessions.
    new.run(&["alter database chaos set default_transaction_read_only = on"]).await;
    let fenced = "is fenced by default_transaction_read_only";
    is_not_ready_because(&serve, &format!("no primary: host 1 {fenced}; host 2 {fenced}")).await;
    let summary = program::run(&["deliveries", "summary", "--database-url", &url]).await;
    summary.failed(7, &[&format!("127.0.0.1:{second} {fenced}")]);

    old.run(&["alter system reset default_transaction_read_only", "select pg_reload_conf()"]).await;
    eventually(SOON, "the primary moves back", async || primary.options().get_port() == first).await;
    mail_arrives(&host, &mailbox, "back@rcpt.example").await;
    let log = serve.terminate().await;
    assert_eq!(log.matches("following the new primary").count(), 2, "{log}");
    assert!(!log.contains(" ERROR "), "{log}");
}

struct Parent;

impl ractor::Actor for Parent {
    type Msg = ();
    type State = ();
    type Arguments = ();

    async fn pre_start(&self, _: ractor::ActorRef<()>, (): ()) -> Result<(), ractor::ActorProcessingErr> {
        Ok(())
    }
}

#[tokio::test]
async fn a_linked_postrider_follows_a_failover_also_after_its_follower_has_died() {
    let (mut old, new) = tokio::join!(Server::start(), Server::start());
    let (first, second) = (old.options().get_port(), new.options().get_port());
    let hosts = format!("127.0.0.1:{first},127.0.0.1:{second}");
    let (mut settings, mailbox) = (Settings::default(), Mailbox::start(None).await.unwrap());
    settings.database_url =
        Some(format!("postgresql://postgres@{hosts}/{DATABASE}?sslmode=disable&target_session_attrs=read-write"));
    settings.database_timeout = TIMEOUT;
    settings.smtp_urls = vec![format!("smtp+plain://{}", mailbox.address())];
    settings.mail_from = Some("post@id.example".into());
    settings.name_server = Some("127.0.0.1:9".parse().unwrap());
    let (parent, _) = ractor::Actor::spawn(None, Parent, ()).await.unwrap();
    let post = Postrider::builder(settings).supervised_by(parent.get_cell()).start().await.unwrap();
    Chaos::new(post.subsystem()).kill("primary").await.unwrap();

    old.run(&["alter system set default_transaction_read_only = on", "select pg_reload_conf()"]).await;
    mail_arrives(&PgPool::connect_lazy_with(new.options()), &mailbox, "new@rcpt.example").await;
    assert_eq!(parent.get_children(), [post.subsystem().linked_actor().unwrap()]);
    post.shut_down().await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_lost_connection_does_not_lead_back_to_an_old_primary_that_runs_again() {
    let (mut old, mut new) = tokio::join!(Server::start(), Server::start());
    let (first, second) = (old.options().get_port(), new.options().get_port());
    let url = format!("postgresql://postgres@127.0.0.1:{first},127.0.0.1:{second}/{DATABASE}?sslmode=disable");
    old.cluster.stop().await;
    let primary = Primary::find(url.parse().unwrap(), TIMEOUT).await.unwrap();
    old.cluster.start_again().await;
    // Only the connection that checks the server lasts this long. The second one shows that the search is over.
    let end = "select pg_terminate_backend(pid, 30000) from pg_stat_activity
                where application_name = 'postrider' and query_start > backend_start + interval '0.9 s'";
    for _ in 0..2 {
        eventually(SOON, "the server is checked", async || {
            assert_eq!(primary.options().get_port(), second);
            sqlx::query(end).fetch_optional(&mut new.operator).await.unwrap().is_some()
        })
        .await;
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_standby_behind_the_address_is_named_and_logged_as_one_outage() {
    let mut server = Server::start().await;
    let (files, mailbox) = (temp_dir(), Mailbox::start(None).await.unwrap());
    let serve = start_serve(&files, &server.proxy.url(), &mailbox).await;
    server.cluster.stop().await;
    std::fs::write(server.cluster.data().join("standby.signal"), "").unwrap();
    server.cluster.start_again().await;
    is_not_ready_because(&serve, "the server is a standby").await;

    sqlx::raw_sql("select pg_promote()").execute(&mut server.cluster.connect().await).await.unwrap();
    mail_arrives(&PgPool::connect_lazy_with(server.options()), &mailbox, "ada@rcpt.example").await;
    eventually(SOON, "the outage ends", async || serve.stderr().contains("the database answers again")).await;
    let log = serve.terminate().await;
    assert_eq!(log.matches(" failures=1\n").count(), 1, "one actor begins the story: {log}");
    assert!(!log.contains(" ERROR "), "{log}");
}

async fn claim(queue: &PgQueue) -> Result<Vec<Lease>, QueueError> {
    queue.claim(&name(0), 10.try_into().unwrap(), Duration::from_secs(3600), Search::All).await
}

/// Does `fault` while a claim of an ordered delivery waits for the standby. The claim then fails or is given up.
async fn interrupt_a_claim(server: &mut Server, fault: impl FnOnce(&Proxy)) -> PgQueue {
    let [queue_timeout, until_given_up] = support::sized([20, 1], [5, 5]).map(Duration::from_secs);
    record(&mut server.operator).await;
    commits_wait_for(&mut server.operator, "nobody").await;
    let queue = PgQueue::new(queue::pool(&server.options().into(), queue_timeout, 6));
    let is_done = std::cell::Cell::new(false);
    let give_up = async {
        waiting(&mut server.operator, 1).await;
        fault(&server.proxy);
        is_done.set(true);
        tokio::time::sleep(until_given_up).await;
    };
    tokio::select! {
        claimed = claim(&queue) => assert!(claimed.is_err(), "{claimed:?}"),
        () = give_up => {}
    }
    assert!(is_done.get(), "the claim ended before the fault");
    queue
}

async fn is_claimed_for_the_first_time(queue: &PgQueue) {
    let mut leases = Vec::new();
    eventually(SOON, "the delivery is claimed again", async || {
        leases = claim(queue).await.unwrap_or_default();
        !leases.is_empty()
    })
    .await;
    assert_eq!(leases[0].attempt, 1, "a claim that was given back is no attempt");
}

#[tokio::test]
async fn a_failed_lease_release_is_retried_later() {
    let mut server = Server::start().await;
    let queue = interrupt_a_claim(&mut server, |proxy| proxy.lead_to("/nowhere".into())).await;
    commits_wait_for(&mut server.operator, "").await;
    server.proxy.lead_to(server.cluster.socket());
    is_claimed_for_the_first_time(&queue).await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn claims_go_on_after_the_primary_vanished_while_it_waited_for_its_standby() {
    let mut server = Server::start().await;
    let queue = interrupt_a_claim(&mut server, Proxy::go_silent).await;
    commits_wait_for(&mut server.operator, "").await;
    server.proxy.answer_new_connections();
    is_claimed_for_the_first_time(&queue).await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn silently_dead_connections_fail_no_call_and_leak_no_pool_slot() {
    let server = Server::start().await;
    let pool = queue::pool(&server.options().into(), SOON, 1);
    drop(pool.acquire().await.unwrap());
    eventually(SOON, "the connection is idle", async || pool.num_idle() == 1).await;
    let idle_since = std::time::Instant::now();

    let config = SubsystemConfig { listening_check_interval: Duration::from_secs(2), ..SubsystemConfig::default() };
    let subsystem = Subsystem::spawn(server.options(), recording(), config).await.unwrap();
    let hears = || subsystem.health().hears_other_processes;
    let only_listens = || hears() && subsystem.health().connections.in_use == 1;
    // A pool does not test a connection that it has just got back.
    eventually(SOON, "it is at rest", async || idle_since.elapsed() > Duration::from_secs(1) && only_listens()).await;
    server.vanish_and_come_back();
    // The proxy runs on this thread and delays each message for longer, so the listener cannot come back unseen.
    let notices = tokio::time::timeout(SOON, async {
        while hears() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    });
    let (called, noticed) = tokio::join!(sqlx::raw_sql("select").execute(&pool), notices);
    called.unwrap();
    noticed.expect("the listener did not notice the silence");
    eventually(SOON, "only the new listener is in use", async || only_listens()).await;
    subsystem.shut_down().await;
}
