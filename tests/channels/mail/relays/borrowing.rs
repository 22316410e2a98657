//! A newsletter uses more connections than it has slots, unless the host has set their number.

use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use postrider::channels::Announcement;
use postrider::channels::mail::smtp::{Relay, Smtp};
use postrider::identity::ReferenceDirectory;
use postrider::{Channels, Subsystem, SubsystemConfig};
use postrider_actors::EngineConfig;

use crate::clock::{patient_engine, patient_smtp};
use crate::mail::delivery::fixture::{MailFixture, SOON};
use support::eventually;

const TWO: NonZeroUsize = NonZeroUsize::new(2).unwrap();

/// A newsletter that waits, and its channel. No connection is replaced, so the mailbox counts those that were needed at
/// once.
async fn newsletter(readers: i32) -> (MailFixture, Channels) {
    let world = MailFixture::new(Arc::new(ReferenceDirectory)).await;
    world.mailbox.answer_after(Duration::from_millis(25));
    let record = "select postrider.send_mail(array[n || '@rcpt.example'], 'News', 'Text', bulk => true)
                    from generate_series(1, $1) n";
    sqlx::query(record).bind(readers).execute(world.database.pool()).await.unwrap();

    let mut config = patient_smtp(Relay::parse(&format!("smtp+plain://{}", world.mailbox.address())).unwrap());
    config.connections.messages = u32::MAX;
    config.connections.idle = SOON * 2;
    let channel = Announcement::without_links(world.mailer(Some(Smtp::new(config).unwrap())));
    (world, Channels::new(vec![Arc::new(channel)]).unwrap())
}

async fn start(world: &MailFixture, channels: Channels, engine: EngineConfig) -> Subsystem {
    let config = SubsystemConfig { engine, ..SubsystemConfig::default() };
    Subsystem::spawn(world.database.options(), channels, config).await.unwrap()
}

#[tokio::test]
async fn a_newsletter_borrows_connections_with_the_default_slots() {
    let (world, channels) = newsletter(2000).await;
    let subsystem = start(&world, channels, patient_engine()).await;
    eventually(SOON, "a fifth connection is open", async || world.mailbox.connections() > 4).await;
    subsystem.shut_down().await;
}

#[tokio::test]
async fn slots_that_the_host_has_set_are_the_limit() {
    let sends_within_four = async |engine, set_slots: fn(Channels) -> Channels| {
        let (world, channels) = newsletter(160).await;
        let subsystem = start(&world, set_slots(channels), engine).await;
        world.settled().await;
        subsystem.shut_down().await;
        world.mailbox.connections() <= 4
    };
    let verdicts = tokio::join!(
        sends_within_four(EngineConfig { slots_per_sender: TWO, ..patient_engine() }, |channels| channels),
        sends_within_four(patient_engine(), |all| all.with_policies(|it| it.with_default_slots_per_sender(TWO))),
        sends_within_four(patient_engine(), |all| all.with_policies(|it| it.with_least_slots_per_sender(TWO))),
    );
    assert_eq!(verdicts, (true, true, true));
}
