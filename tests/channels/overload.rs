//! An attempt that waits too long for the database is deferred, and blames no receiver.

use std::sync::Arc;
use std::time::Duration;

use postrider::identity::ReferenceDirectory;
use postrider::{Channel, Channels, Subsystem, SubsystemConfig, queue};
use postrider_actors::EngineConfig;
use support::program::TIMEOUT;
use support::sql::intercept_reads;
use support::{TestDatabase, eventually};

use crate::clock::patient_engine;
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
                                where h !~ ' deferred .* (database|overloaded)')";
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
    assert!(problems.iter().any(|problem| problem.error.as_deref() == Some("overloaded")), "{problems:?}");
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
