//! Mail that is due, but waits for its person's earlier mail or for room among the large ones.

use std::sync::Arc;

use postrider::channels::mail::Mail;
use postrider::host::testing::{Chaos, Moment};
use postrider::identity::ReferenceDirectory;
use postrider::queue::{self, Why};
use postrider::send::Outbox;
use postrider::{Subsystem, SubsystemConfig};
use postrider_actors::{DeliveryId, EngineConfig};
use sqlx::AssertSqlSafe;

use super::fixture::{MailFixture, SOON};
use crate::clock::patient_engine;
use support::eventually;
use support::outbound::NEVER;

/// A relay's quota has deferred the mail.
const LIMITED: &str = "last_error = 'sending_limit'";
const NOT_DUE: &str = "due_at = now() + '89 s', ready_at = now() + '89 s'";

async fn send(world: &MailFixture, to: &str) -> DeliveryId {
    Outbox::new().send(&mut *world.pooled().await, Mail::new("Code", "Text").to(to)).await.unwrap()[0]
}

async fn set(world: &MailFixture, id: DeliveryId, columns: &str) {
    let update = format!("update postrider.deliveries set {columns} where id = '{id}'");
    sqlx::raw_sql(AssertSqlSafe(update)).execute(world.database.pool()).await.unwrap();
}

#[tokio::test]
async fn explain_names_the_earlier_mail_that_a_mail_waits_for() {
    let world = MailFixture::new(Arc::new(ReferenceDirectory)).await;
    let [first, second] = [send(&world, "ada@rcpt.example").await, send(&world, "ada@rcpt.example").await];
    let explain = async || queue::explain(&mut *world.pooled().await, second, &[]).await.unwrap().unwrap().1;
    let told = explain().await;
    assert!(matches!(told[..], [Why::Behind(head, 1), Why::Due(_), ..] if head == first), "{told:?}");
    set(&world, first, &format!("{LIMITED}, {NOT_DUE}")).await;
    assert!(matches!(explain().await[0], Why::Due(_)), "it has met no limit, so it passes");
    set(&world, second, LIMITED).await;
    let told = explain().await;
    assert!(matches!(told[..], [Why::Behind(head, 1), Why::Backoff(..), ..] if head == first), "{told:?}");
    set(&world, second, "expires_at = now()").await;
    assert!(matches!(explain().await[..], [Why::Due(_), .., Why::Expires(_)]));
}

#[tokio::test]
async fn explain_does_not_name_an_earlier_mail_that_is_passed() {
    let world = MailFixture::new(Arc::new(ReferenceDirectory)).await;
    let to_ada = async || send(&world, "ada@rcpt.example").await;
    let [capped, awaited, last] = [to_ada().await, to_ada().await, to_ada().await];
    set(&world, capped, "last_error = 'bulk_limit', due_at = now() + '1 hour', ready_at = now() + '1 hour'").await;
    set(&world, awaited, &format!("{LIMITED}, {NOT_DUE}")).await;
    set(&world, last, LIMITED).await;
    let (_, told) = queue::explain(&mut *world.pooled().await, last, &[]).await.unwrap().unwrap();
    assert_eq!(told[0], Why::Behind(awaited, 1));
}

#[tokio::test]
async fn a_claim_searches_for_earlier_mail_only_if_the_person_has_other_mail_pending() {
    let world = MailFixture::new(Arc::new(ReferenceDirectory)).await;
    let note_calls = "
        create table public.searched (owner text);
        alter function postrider.earlier_mail rename to search;
        create function postrider.earlier_mail(
            of_channel text, of_owner text, recorded timestamptz, lease interval, large integer, is_claim boolean
        ) returns uuid language sql as $$
            insert into public.searched values ($2);
            select postrider.search($1, $2, $3, $4, $5, $6) $$";
    sqlx::raw_sql(note_calls).execute(world.database.pool()).await.unwrap();

    let [awaited, waiting] = [send(&world, "bob@rcpt.example").await, send(&world, "bob@rcpt.example").await];
    set(&world, awaited, &format!("{LIMITED}, {NOT_DUE}")).await;
    set(&world, waiting, LIMITED).await;
    let [ended, alone] = [send(&world, "ada@rcpt.example").await, send(&world, "ada@rcpt.example").await];
    set(&world, ended, "status = 'cancelled'").await;

    let _subsystem = world.start().await;
    eventually(SOON, "Ada's mail is sent", async || world.row(alone).await.status == "succeeded").await;
    let searched = sqlx::query_scalar::<_, String>("select distinct owner from public.searched");
    let waiting = world.row(waiting).await;
    assert_eq!(searched.fetch_all(world.database.pool()).await.unwrap(), [waiting.owner]);
    assert_eq!(waiting.attempts, 0);
}

#[tokio::test]
async fn a_mail_passes_an_earlier_one_that_another_session_keeps_locked() {
    let world = MailFixture::new(Arc::new(ReferenceDirectory)).await;
    let (mut host, mut later) = (world.database.pool().begin().await.unwrap(), Vec::new());
    for (to, lock) in [("ada@rcpt.example", "share"), ("bob@rcpt.example", "update")] {
        let earlier = send(&world, to).await;
        let lock = format!("select from postrider.deliveries where id = '{earlier}' for {lock}");
        sqlx::raw_sql(AssertSqlSafe(lock)).execute(&mut *host).await.unwrap();
        later.push(send(&world, to).await);
    }
    let _subsystem = world.start().await;
    eventually(SOON, "the later ones arrive", async || world.mailbox.received().len() == later.len()).await;
    host.rollback().await.unwrap();
    eventually(SOON, "the earlier ones follow", async || world.mailbox.received().len() == 4).await;
}

#[tokio::test]
async fn a_mail_behind_an_earlier_one_fails_at_its_own_maximum_age_and_at_its_channels() {
    let world = MailFixture::new(Arc::new(ReferenceDirectory)).await;
    let mut expired = Vec::new();
    for (to, age) in [("ada@rcpt.example", "expires_at = now()"), ("bob@rcpt.example", "status_since = '2020-01-01'")] {
        let [first, second] = [send(&world, to).await, send(&world, to).await];
        set(&world, first, &format!("{LIMITED}, {NOT_DUE}")).await;
        set(&world, second, &format!("{LIMITED}, {age}")).await;
        expired.push(second);
    }
    let _subsystem = world.start().await;
    for id in expired {
        eventually(SOON, "it has expired", async || world.row(id).await.last_error.as_deref() == Some("expired")).await;
    }
}

#[tokio::test]
async fn claims_do_not_read_a_backlog_of_large_mail_again_for_each_one_that_is_sent() {
    let world = MailFixture::new(Arc::new(ReferenceDirectory)).await;
    let pool = world.database.pool();
    // Three of the four slots are for large mail. No poll searches everything.
    let engine = EngineConfig { slots_per_sender: 2.try_into().unwrap(), poll_interval: NEVER, ..patient_engine() };
    let config = SubsystemConfig { engine, ..SubsystemConfig::default() };
    let subsystem = Subsystem::spawn(world.database.options(), world.channels(), config).await.unwrap();
    let chaos = Chaos::new(subsystem.clone()).within(SOON);
    let pause = || chaos.pause("email", Moment::BeforeSend).unwrap();
    let [first, second, third] = [pause(), pause(), pause()];
    let backlog = r"
        select postrider.send_mail('{ada@rcpt.example}',
                   mime => convert_to(E'Subject: s\r\n\r\n' || repeat(repeat('x', 510) || E'\r\n', 2049), 'UTF8'));
        insert into postrider.deliveries (id, event_id, channel, owner, destination, payload, status, claimable, ready_at)
        select postrider.new_id(), event_id, channel, gen_random_uuid(), destination, payload, status, true, now() - interval '1 min'
          from postrider.deliveries, generate_series(1, 1000);
        update postrider.deliveries set ready_at = now() - interval '1 min';
        create sequence public.reads;
        -- Nothing can be deleted through the view, and the copies need the body after the first success.
        create or replace function postrider.release_bodies(events uuid[]) returns void language sql as '';
        alter table postrider.bodies rename to counted;
        create view postrider.bodies as select * from postrider.counted where nextval('public.reads') > 0";
    sqlx::raw_sql(backlog).execute(pool).await.unwrap();
    let reads = async || -> i64 { sqlx::query_scalar("select nextval('public.reads')").fetch_one(pool).await.unwrap() };
    let resets_arrive = async || {
        let enough = world.mailbox.received().len() + 2;
        eventually(SOON, "two resets arrive", async || {
            send(&world, &format!("{}@rcpt.example", uuid::Uuid::new_v4())).await;
            world.mailbox.received().len() >= enough
        })
        .await;
    };
    let (first, _second, _third) = tokio::try_join!(first.reached(), second.reached(), third.reached()).unwrap();
    resets_arrive().await;
    // The next pause must catch a large mail.
    eventually(SOON, "no reset is left", async || {
        let rest =
            "delete from postrider.deliveries where payload #>> '{message,subject}' = 'Code' and claim_token is null";
        sqlx::query(rest).execute(pool).await.unwrap();
        world.counts("email").await["pending"] == 1001
    })
    .await;

    let (before, next) = (reads().await, pause());
    first.delivered().await.unwrap();
    let _next = next.reached().await.unwrap();
    resets_arrive().await;
    let read = reads().await - before;
    assert!(read < 500, "{read} bodies were read");
}
