//! Attempts begin a few at a time. One that waits too long for the database is deferred, and blames no receiver.

use std::net::TcpListener;
use std::sync::Arc;
use std::time::{Duration, Instant};

use postrider::channels::webhook::{Webhook, WebhookKey};
use postrider::identity::ReferenceDirectory;
use postrider::{Channel, Channels, Subsystem, SubsystemConfig, queue};
use postrider_actors::{ChildId, EngineConfig, SenderIndex};
use support::outbound::{Ca, client};
use support::program::TIMEOUT;
use support::sql::intercept_reads;
use support::{TestDatabase, eventually};

use crate::clock::patient_engine;
use crate::logout::fixture::LogoutFixture;
use crate::mail::delivery::fixture::MailFixture;
use crate::scim::fixture::Imitated;
use crate::scim::mock::PLAIN;
use crate::ssf::fixture::SsfFixture;

const HANG: &str = "perform pg_sleep(600)";

async fn start(database: &TestDatabase, channels: Channels, engine: EngineConfig) -> Subsystem {
    let config = SubsystemConfig { engine, ..SubsystemConfig::default() };
    Subsystem::spawn(database.options(), channels, config).await.unwrap()
}

async fn assert_all_are_deferred(database: &TestDatabase, channels: Channels) {
    let engine = EngineConfig { send_timeout: Duration::from_millis(500), ..patient_engine() };
    let _subsystem = start(database, channels, engine).await;
    let have_ended = "select bool_and(history is not null) from postrider.deliveries where claimable";
    eventually(TIMEOUT, "each has an outcome", async || database.scalar(have_ended).await).await;
    let others = "select array(select h from postrider.deliveries, unnest(history) h
                                where h !~ ' deferred .* (database|replica_overloaded)')";
    assert_eq!(database.scalar::<Vec<String>>(others).await, [""; 0]);
}

/// Records mails with a file of about 150 kB.
async fn record_invoices(world: &MailFixture, count: u32) {
    let record = format!(
        "select postrider.send_mail(array[n || '@rcpt.example'], 'Invoice', 'Text', attachments => jsonb_build_array(
                    jsonb_build_object('filename', 'a.pdf', 'content', repeat('AAAA', 50000))))
           from generate_series(1, {count}) n"
    );
    world.database.execute(&record).await;
}

#[tokio::test]
async fn mail_whose_body_cannot_be_read_in_time_is_deferred_and_shown_as_our_fault() {
    let world = MailFixture::new(Arc::new(ReferenceDirectory)).await;
    record_invoices(&world, 20).await;
    world.database.execute(&intercept_reads("postrider.bodies", "as is_last", HANG)).await;
    assert_all_are_deferred(&world.database, world.channels()).await;
    let problems = queue::problems(&mut *world.pooled().await).await.unwrap();
    assert!(problems.iter().any(|problem| problem.error.as_deref() == Some("replica_overloaded")), "{problems:?}");
}

#[tokio::test]
async fn a_security_event_whose_stream_cannot_be_read_in_time_is_deferred() {
    let world = SsfFixture::new().await;
    let receiver = world.answering(&["202 Accepted"]).await;
    world.pushing("rp", &receiver).await;
    world.sign_out().await;
    world.database.execute(&intercept_reads("postrider_identity.event_streams", "audience", HANG)).await;
    assert_all_are_deferred(&world.database, world.channels_over(Arc::new(ReferenceDirectory))).await;
}

#[tokio::test]
async fn a_scim_change_whose_account_cannot_be_read_in_time_is_deferred() {
    let site = Imitated::new(PLAIN).await;
    site.world.account("ada").await;
    site.world.database.execute(&intercept_reads("postrider_identity.accounts", "handle", HANG)).await;
    let channels = Channels::new(vec![Arc::new(site.world.channel()) as Arc<dyn Channel>]).unwrap();
    assert_all_are_deferred(&site.world.database, channels).await;
}

#[tokio::test]
async fn medium_files_get_most_slots_and_leave_some_to_a_reset() {
    let world = MailFixture::new(Arc::new(ReferenceDirectory)).await;
    record_invoices(&world, 40).await;
    world.database.execute(&intercept_reads("postrider.bodies", "as is_last", HANG)).await;
    let _subsystem = start(&world.database, world.channels(), patient_engine()).await;
    let begun = "select count(*) from postrider.deliveries where attempt > 0";
    eventually(TIMEOUT, "the invoices begin", async || world.database.scalar::<i64>(begun).await >= 28).await;

    // This person's invoice still waits.
    world.database.execute("select postrider.send_mail('{40@rcpt.example}', 'Reset', 'Link')").await;
    eventually(TIMEOUT, "the reset arrives", async || world.mailbox.received().len() == 1).await;
    assert_eq!(world.database.scalar::<i64>(begun).await, 29);
}

/// Fits into a listener's backlog.
const BURST: usize = 100;

/// A receiver that never answers, and its URL.
fn silent_receiver() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let url = format!("https://{}/", listener.local_addr().unwrap());
    (listener, url)
}

/// Records one webhook for each of [`BURST`] endpoints.
async fn webhook_burst(database: &TestDatabase, url: &str) -> Channels {
    let record = format!(
        "insert into postrider.webhook_endpoints (id, owner, url, event_types)
         select gen_random_uuid(), 'acme', '{url}', array['*'] from generate_series(1, {BURST});
         select postrider.send_webhook('acme', 'order.paid', '{{}}')"
    );
    database.execute(&record).await;
    let folder = support::temp_dir();
    let key = WebhookKey::from_file(support::program::secret(&folder, "webhook.key").as_ref()).unwrap();
    Channels::new(vec![Arc::new(Webhook::new(client(&Ca::new()), key)) as Arc<dyn Channel>]).unwrap()
}

/// The test shares its one thread with the attempts, as a host's route would. Returns the most connections that they
/// opened between two of its turns.
async fn most_begun_at_once(receiver: &TcpListener) -> usize {
    let deadline = Instant::now() + TIMEOUT;
    let mut connections = Vec::new();
    let mut most = 0;
    while connections.len() < BURST {
        assert!(Instant::now() < deadline, "only {} attempts began", connections.len());
        tokio::task::yield_now().await;
        let before = connections.len();
        connections.extend(receiver.incoming().map_while(Result::ok));
        most = most.max(connections.len() - before);
    }
    most
}

#[tokio::test]
async fn the_webhooks_of_a_burst_begin_a_few_at_a_time() {
    let database = support::database().await;
    let (receiver, url) = silent_receiver();
    let _subsystem = start(&database, webhook_burst(&database, &url).await, patient_engine()).await;
    let most = most_begun_at_once(&receiver).await;
    assert!(most <= 16, "{most} began at once");
}

#[tokio::test]
async fn the_logouts_of_a_burst_begin_a_few_at_a_time() {
    let world = LogoutFixture::new().await;
    let (receiver, url) = silent_receiver();
    let record = format!(
        "select postrider.log_out_client('client-' || n, '{url}', 'ada', 'sid', 'ES256') from generate_series(1, {BURST}) n"
    );
    world.database.execute(&record).await;
    let _subsystem = world.start_with(patient_engine()).await;
    let most = most_begun_at_once(&receiver).await;
    assert!(most <= 16, "{most} began at once");
}

#[tokio::test]
async fn the_waiters_of_a_dropped_read_of_endpoints_share_the_next_one() {
    let database = support::database().await;
    let (receiver, url) = silent_receiver();
    let channels = webhook_burst(&database, &url).await;
    let hang_once = format!("if currval('public.reads') = 1 then {HANG}; end if");
    database.execute(&intercept_reads("postrider.webhook_endpoints", "as failing_for", &hang_once)).await;
    let subsystem = start(&database, channels, patient_engine()).await;
    let all_wait =
        "select bool_and(claim_token is not null) and (select is_called from public.reads) from postrider.deliveries";
    eventually(TIMEOUT, "all wait for the first read", async || database.scalar(all_wait).await).await;

    // Either sender may have the reader. The attempts of the first are back in line before the second dies.
    for index in SenderIndex::BOTH {
        let attempts = "select sum(attempt) from postrider.deliveries";
        let before: i64 = database.scalar(attempts).await;
        subsystem.kill(&ChildId::Sender(Webhook::channel_name(), index));
        let are_back =
            format!("select bool_and(claim_token is not null) and sum(attempt) > {before} from postrider.deliveries");
        eventually(TIMEOUT, "its attempts begin again", async || database.scalar(&are_back).await).await;
    }
    most_begun_at_once(&receiver).await;
    let reads: i64 = database.scalar("select last_value from public.reads").await;
    assert!(reads <= 10, "{reads} reads");
}
