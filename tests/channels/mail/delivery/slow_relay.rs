//! A relay that takes long to answer a message. RFC 5321 4.5.3.2.6 allows it ten minutes.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use postrider::channels::Email;
use postrider::channels::mail::smtp::{Relay, Smtp, SmtpConfig};
use postrider::identity::ReferenceDirectory;
use postrider::identity::directory::Notice;
use postrider::queue::DeliveryRow;
use postrider::{Channel, Channels, Subsystem, SubsystemConfig};
use postrider_actors::{Backoff, ChildId, DeliveryId, EngineConfig, SenderIndex};
use tokio::net::{TcpListener, TcpStream};

use crate::clock::{self, patient_engine, patient_smtp};
use crate::mail::delivery::fixture::SOON;
use crate::mail::delivery::idp::Idp;
use support::eventually;

/// An attempt asks for more time after a third of its 90 s.
const STEP: Duration = Duration::from_secs(31);

/// Starts the channel with 90 s for an attempt and 300 s for its lease. The tests skip that time.
async fn start(idp: &Idp, answer_timeout: Option<Duration>) -> Subsystem {
    start_at(idp, idp.mailbox.address(), answer_timeout).await
}

async fn start_at(idp: &Idp, relay: SocketAddr, answer_timeout: Option<Duration>) -> Subsystem {
    let seconds = Duration::from_secs;
    let relay = Relay::parse(&format!("smtp+plain://{relay}")).unwrap();
    let settings = SmtpConfig { total_timeout: seconds(90), ..patient_smtp(relay) };
    let mailer = idp.mailer(Some(Smtp::new(settings).unwrap()));
    let mailer = match answer_timeout {
        Some(time) => mailer.with_answer_timeout(time),
        None => mailer,
    };
    let email: Arc<dyn Channel> = Arc::new(Email::new(Arc::new(ReferenceDirectory), idp.links.clone(), mailer));
    let engine = EngineConfig {
        lease: seconds(300),
        send_timeout: seconds(91),
        recording_margin: seconds(200),
        queue_timeout: seconds(200),
        backoff: Backoff { first: Duration::from_millis(1), cap: seconds(3600) },
        ..patient_engine()
    };
    let config = SubsystemConfig { engine, ..SubsystemConfig::default() };
    Subsystem::spawn(idp.database.options(), Channels::new(vec![email]).unwrap(), config).await.unwrap()
}

/// Records a notice and returns its delivery.
async fn notify(idp: &Idp) -> DeliveryId {
    let (account, _) = idp.account_with_address("ada").await;
    idp.notify(account, &Notice::PasskeyAdded { name: "Blue key".into() }).await;
    let id = sqlx::query_scalar("select id from postrider.deliveries").fetch_one(idp.database.pool()).await.unwrap();
    DeliveryId::from_uuid(id)
}

/// Waits until the relay has this many messages, then skips to the time when the attempt asks for more.
async fn keep_waiting(idp: &Idp, messages: usize) {
    eventually(SOON, "it has the message", async || idp.mailbox.received().len() >= messages).await;
    step(idp).await;
}

/// Skips a [`STEP`] in the process and for the lease, once the database has answered every call.
async fn step(idp: &Idp) {
    let seconds = STEP.as_secs();
    idp.database
        .execute(&format!(
            "update postrider.deliveries set due_at = due_at - interval '{seconds} s' where status = 'pending'"
        ))
        .await;
    let answered = "select bool_and(wait_event is not distinct from 'ClientRead') from pg_stat_activity
                     where datname = current_database() and backend_type = 'client backend' and pid <> pg_backend_pid()";
    until(idp, answered).await;
    clock::skip(STEP).await;
}

async fn until(idp: &Idp, query: &'static str) {
    eventually(SOON, query, async || sqlx::query_scalar(query).fetch_one(idp.database.pool()).await.unwrap()).await;
}

/// The time until the next attempt, once this many have ended.
async fn wait_after(idp: &Idp, delivery: DeliveryId, attempts: i32) -> (DeliveryRow, i64) {
    eventually(SOON, "the attempt has ended", async || {
        let ended = "select attempt = $1 and claim_token is null from postrider.deliveries";
        sqlx::query_scalar(ended).bind(attempts).fetch_one(idp.database.pool()).await.unwrap()
    })
    .await;
    let wait = "select extract(epoch from due_at - now())::bigint from postrider.deliveries";
    let wait = sqlx::query_scalar(wait).fetch_one(idp.database.pool()).await.unwrap();
    (idp.row(delivery).await, wait)
}

#[tokio::test]
async fn a_relay_that_answers_after_the_lease_gets_one_copy() {
    let idp = Idp::new().await;
    let delivery = notify(&idp).await;
    idp.mailbox.answer_after(12 * STEP);
    let subsystem = start(&idp, None).await;
    keep_waiting(&idp, 1).await;
    let renewed = "select due_at > now() + interval '300 s' from postrider.deliveries";
    until(&idp, renewed).await;
    for _ in 1..12 {
        step(&idp).await;
    }
    idp.settled().await;
    let row = idp.row(delivery).await;
    assert_eq!((row.status.as_str(), row.attempts), ("succeeded", 1));
    assert_eq!(idp.mailbox.received().len(), 1, "copies");
    subsystem.shut_down().await;
}

#[tokio::test]
async fn a_mail_that_gets_no_more_time_from_the_database_is_deferred_and_blames_no_relay() {
    let idp = Idp::new().await;
    notify(&idp).await;
    let refuse_renewals = "
        create function public.refuse() returns trigger language plpgsql as $$ begin raise exception 'no'; end $$;
        create trigger refuse before update of due_at on postrider.deliveries
           for each row when (new.claim_token = old.claim_token) execute function public.refuse()";
    idp.database.execute(refuse_renewals).await;
    let gate = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let _subsystem = start_at(&idp, gate.local_addr().unwrap(), None).await;

    // The greeting comes after three quarters of the attempt's time.
    let (mut client, _) = tokio::time::timeout(SOON, gate.accept()).await.unwrap().unwrap();
    clock::skip(Duration::from_secs(68)).await;
    let mut relay = TcpStream::connect(idp.mailbox.address()).await.unwrap();
    tokio::spawn(async move { tokio::io::copy_bidirectional(&mut client, &mut relay).await });

    until(&idp, "select history is not null from postrider.deliveries").await;
    let first: String = idp.database.scalar("select history[1] from postrider.deliveries").await;
    assert!(first.contains(" deferred ") && first.contains(" database"), "{first}");
    assert!(idp.mailbox.received().is_empty());
}

#[tokio::test]
async fn a_message_whose_answer_never_came_is_sent_again_once_soon_and_then_seldom() {
    let idp = Idp::new().await;
    let delivery = notify(&idp).await;
    idp.mailbox.answer_after(Duration::from_secs(600));
    let subsystem = start(&idp, Some(Duration::from_millis(1))).await;
    keep_waiting(&idp, 1).await;
    keep_waiting(&idp, 2).await;
    let (row, wait) = wait_after(&idp, delivery, 2).await;
    assert_eq!((row.status.as_str(), row.last_error.as_deref()), ("pending", Some("timeout")));
    assert!((3500..=3600).contains(&wait), "{wait} s instead of an hour");
    let later = "due_at = now(), ready_at = now(), status_since = status_since - interval '3 hours'";
    idp.database.execute(&format!("update postrider.deliveries set {later}")).await;
    keep_waiting(&idp, 3).await;
    let (_, wait) = wait_after(&idp, delivery, 3).await;
    assert!((10_700..=11_100).contains(&wait), "{wait} s instead of three hours, its age");
    let received = idp.mailbox.received();
    assert!(received.len() == 3 && received[0].bytes == received[2].bytes, "the same message, with its Message-ID");
    subsystem.shut_down().await;
}

#[tokio::test]
async fn an_unanswered_message_whose_sender_dies_is_sent_again_soon_only_once() {
    let idp = Idp::new().await;
    let delivery = notify(&idp).await;
    idp.mailbox.answer_after(Duration::from_secs(600));
    let subsystem = start(&idp, None).await;
    for messages in 1..=2 {
        keep_waiting(&idp, messages).await;
        until(&idp, "select due_at > now() + interval '300 s' from postrider.deliveries").await;
        for index in SenderIndex::BOTH {
            subsystem.kill(&ChildId::Sender("email".parse().unwrap(), index));
        }
    }
    let (row, wait) = wait_after(&idp, delivery, 2).await;
    assert_eq!((row.leased_until, row.last_error.as_deref()), (None, Some("sender_died")));
    assert!((3500..=3600).contains(&wait), "{wait} s instead of an hour");
    subsystem.shut_down().await;
}

#[tokio::test]
async fn a_long_wait_leaves_a_code_half_of_its_time() {
    let idp = Idp::new().await;
    let delivery = notify(&idp).await;
    idp.database.execute("update postrider.deliveries set expires_at = now() + interval '10 minutes'").await;
    idp.mailbox.refuse_saying("ada@rcpt.example", "552 5.2.2 The email account that you tried to reach is over quota.");
    let subsystem = start(&idp, None).await;
    let (row, wait) = wait_after(&idp, delivery, 1).await;
    assert_eq!(row.status, "pending");
    assert!((200..=300).contains(&wait), "{wait} s instead of five minutes");
    subsystem.shut_down().await;
}

#[tokio::test]
async fn a_long_wait_leaves_a_recovery_link_half_of_its_hour() {
    let idp = Idp::new().await;
    idp.ask_to_recover(idp.account_with_address("ada").await.0).await;
    let id = sqlx::query_scalar("select id from postrider.deliveries").fetch_one(idp.database.pool()).await.unwrap();
    idp.mailbox.refuse_saying("ada@rcpt.example", "552 5.2.2 The email account that you tried to reach is over quota.");
    let subsystem = start(&idp, None).await;
    let (_, wait) = wait_after(&idp, DeliveryId::from_uuid(id), 1).await;
    assert!((1700..=1800).contains(&wait), "{wait} s instead of half an hour");
    subsystem.shut_down().await;
}

/// The reply is Google's ("Gmail SMTP errors and codes").
#[tokio::test]
async fn a_full_mailbox_is_tried_again_but_not_soon() {
    let idp = Idp::new().await;
    let delivery = notify(&idp).await;
    idp.mailbox.refuse_saying("ada@rcpt.example", "552 5.2.2 The email account that you tried to reach is over quota.");
    let subsystem = start(&idp, None).await;
    let (row, wait) = wait_after(&idp, delivery, 1).await;
    assert_eq!((row.status.as_str(), row.last_error.as_deref()), ("pending", Some("mailbox_full")));
    assert!((3500..=3600).contains(&wait), "{wait} s instead of an hour");
    subsystem.shut_down().await;
}

/// With two round trips for each message, this number decides how many a distant relay gets in a second.
#[tokio::test]
async fn by_default_a_relay_that_accepts_them_gets_32_connections() {
    let idp = Idp::new().await;
    idp.mailbox.answer_after(Duration::from_secs(600));
    idp.database
        .execute("select postrider.send_mail(array[n || '@rcpt.example'], 'Hi', 'Hello') from generate_series(1, 40) n")
        .await;
    let relay = Relay::parse(&format!("smtp+plain://{}", idp.mailbox.address())).unwrap();
    // No attempt asks for more time, which would give its slot to another.
    let smtp = Smtp::new(patient_smtp(relay));
    let email: Arc<dyn Channel> = Arc::new(Email::without_links(idp.mailer(Some(smtp.unwrap()))));
    let config = SubsystemConfig { engine: patient_engine(), ..SubsystemConfig::default() };
    let _subsystem =
        Subsystem::spawn(idp.database.options(), Channels::new(vec![email]).unwrap(), config).await.unwrap();
    eventually(SOON, "each connection has a message", async || idp.mailbox.received().len() >= 32).await;
    assert_eq!(idp.mailbox.connections(), 32);
}
