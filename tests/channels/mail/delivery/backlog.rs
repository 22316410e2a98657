//! A backlog that keeps all connections busy, so that envelopes travel behind other mail (RFC 2920 3.1).

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use postrider::channels::mail::Mail;
use postrider::channels::mail::smtp::{Relay, Smtp};
use postrider::channels::{Announcement, Email};
use postrider::identity::ReferenceDirectory;
use postrider::internal::with_exceedable_slots;
use postrider::send::Outbox;
use postrider::{Channel, ChannelPolicy, Channels, Subsystem, SubsystemConfig};
use postrider_actors::{Backoff, EngineConfig};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::fixture::{MailFixture, SOON};
use crate::clock::{patient_engine, patient_smtp};
use support::eventually;
use support::outbound::NEVER;

const MAILS: usize = 45;
/// The slots of both senders in [`deliver`].
const SLOTS: usize = 4;

type SetSlots = fn(ChannelPolicy, NonZeroUsize) -> ChannelPolicy;

#[derive(Clone, Copy)]
struct Backlog {
    set_slots: SetSlots,
    mails: usize,
    /// The relay's time for a message. The claims must keep all connections busy meanwhile.
    delay: Duration,
}

const SMALL: Backlog = Backlog { set_slots: with_exceedable_slots, mails: MAILS, delay: Duration::from_millis(80) };

/// The relay's reaction to commands that come together with the end of a message.
#[derive(Clone, Copy, PartialEq)]
enum OnPair {
    Accepts,
    /// It has not offered PIPELINING.
    IsSurprised,
    RefusesTheMessage,
    RefusesTheNextSender,
    HangsUpAfterStoring,
}

#[derive(Clone, Default)]
struct Observed {
    open_connections: usize,
    /// The most that were open when a message ended. The client may open one before the relay sees another close.
    connections: usize,
    /// The copies for each RCPT command.
    copies: BTreeMap<String, usize>,
    pairs: usize,
}

async fn serve(stream: TcpStream, delay: Duration, on_pair: OnPair, observed: Arc<Mutex<Observed>>) -> Option<()> {
    stream.set_nodelay(true).ok()?;
    let mut stream = BufReader::new(stream);
    let mut reply = "220 relay";
    let mut recipient = String::new();
    let mut is_behind_message = false;
    loop {
        stream.write_all(format!("{reply}\r\n").as_bytes()).await.ok()?;
        let line = read_line(&mut stream).await?;
        if reply.starts_with("354") {
            while read_line(&mut stream).await? != ".\r\n" {}
            is_behind_message = !stream.buffer().is_empty();
            tokio::time::sleep(delay).await;
            reply = take_message(&recipient, on_pair, is_behind_message, &observed)?;
            continue;
        }

        reply = match &line[..4] {
            "EHLO" if on_pair == OnPair::IsSurprised => "250 relay",
            "EHLO" => "250-relay\r\n250 PIPELINING",
            "MAIL" if is_behind_message && on_pair == OnPair::RefusesTheNextSender => "503 nested MAIL",
            "RCPT" if reply.starts_with('5') => "503 no sender",
            "RCPT" if line.contains("nobody") => "550 5.1.1 no such user",
            "RCPT" => {
                recipient = line;
                "250 ok"
            }
            "DATA" if reply.starts_with('5') => "554 no recipient",
            "DATA" => "354 go on",
            _ => "250 ok",
        };
        is_behind_message = false;
    }
}

async fn read_line(stream: &mut BufReader<TcpStream>) -> Option<String> {
    let mut line = String::new();
    (stream.read_line(&mut line).await.ok()? > 0).then_some(line)
}

/// The reply to the end of a message. `None` if the relay hangs up.
fn take_message(to: &str, on_pair: OnPair, is_pair: bool, observed: &Mutex<Observed>) -> Option<&'static str> {
    let mut observed = observed.lock().unwrap();
    observed.connections = observed.connections.max(observed.open_connections);
    observed.pairs += usize::from(is_pair);
    if is_pair && on_pair == OnPair::RefusesTheMessage {
        return Some("554 SMTP synchronization error");
    }
    *observed.copies.entry(to.to_owned()).or_default() += 1;
    (!is_pair || on_pair != OnPair::HangsUpAfterStoring).then_some("250 queued")
}

/// Sends `mails` as a backlog, and returns how many have each status once each has had an attempt.
pub async fn deliver(smtp: Smtp, mails: impl Iterator<Item = Mail<'static>>) -> BTreeMap<String, i64> {
    deliver_with_slots(with_exceedable_slots, smtp, mails).await
}

async fn deliver_with_slots(
    set_slots: SetSlots,
    smtp: Smtp,
    mails: impl Iterator<Item = Mail<'static>>,
) -> BTreeMap<String, i64> {
    let world = MailFixture::new(Arc::new(ReferenceDirectory)).await;
    let mut connection = world.pooled().await;
    for mail in mails {
        Outbox::new().send(&mut connection, mail).await.unwrap();
    }

    let email: Arc<dyn Channel> = Arc::new(Email::without_links(world.mailer(Some(smtp.clone()))));
    let bulk: Arc<dyn Channel> = Arc::new(Announcement::without_links(world.mailer(Some(smtp.clone()))));
    let engine = EngineConfig { backoff: Backoff { first: 1000 * NEVER, cap: 1000 * NEVER }, ..patient_engine() };
    let config = SubsystemConfig { engine, ..SubsystemConfig::default() };
    let channels = Channels::new(vec![email, bulk]).unwrap();
    let channels = channels.with_policies(|policy| set_slots(policy, (SLOTS / 2).try_into().unwrap()));
    let subsystem = Subsystem::spawn(world.database.options(), channels, config).await.unwrap();

    let attempted = "select bool_and(attempt > 0 and claim_token is null) from postrider.deliveries";
    let has_ended = async || sqlx::query_scalar(attempted).fetch_one(world.database.pool()).await.unwrap();
    eventually(SOON, "each mail has had an attempt", has_ended).await;
    subsystem.shut_down().await;
    smtp.close().await;

    let counts = "select status, count(*) from postrider.deliveries group by status";
    sqlx::query_as(counts).fetch_all(&mut *connection).await.unwrap().into_iter().collect()
}

pub fn statuses<const N: usize>(counts: [(&str, usize); N]) -> BTreeMap<String, i64> {
    counts.into_iter().map(|(status, count)| (status.to_owned(), count as i64)).collect()
}

fn mail_to(name: &str, number: usize) -> Mail<'static> {
    Mail::new("Hello", "Text").to(format!("{name}-{number}@rcpt.example"))
}

async fn deliver_to_relay(
    Backlog { set_slots, mails, delay }: Backlog,
    on_pair: OnPair,
    mail: impl Fn(usize) -> Mail<'static>,
) -> (BTreeMap<String, i64>, Observed) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let relay = Relay::parse(&format!("smtp+plain://{}", listener.local_addr().unwrap())).unwrap();
    let observed = Arc::new(Mutex::new(Observed::default()));

    let accepting = async {
        let mut sessions = JoinSet::new();
        loop {
            let (stream, _) = listener.accept().await.unwrap();
            let observed = Arc::clone(&observed);
            sessions.spawn(async move {
                observed.lock().unwrap().open_connections += 1;
                serve(stream, delay, on_pair, Arc::clone(&observed)).await;
                observed.lock().unwrap().open_connections -= 1;
            });
        }
    };
    let counts = tokio::select! {
        counts = deliver_with_slots(set_slots, Smtp::new(patient_smtp(relay)).unwrap(), (0..mails).map(mail)) => counts,
        never = accepting => never,
    };

    let observed = observed.lock().unwrap().clone();
    assert!(observed.copies.values().all(|copies| *copies == 1), "{:?}", observed.copies);
    (counts, observed)
}

/// On a busy machine, the claims can be so slow that no mail waits for a connection. This then sends another backlog.
async fn deliver_in_pairs(
    backlog: Backlog,
    on_pair: OnPair,
    mail: impl Fn(usize) -> Mail<'static>,
) -> (BTreeMap<String, i64>, Observed) {
    let until_a_pair = async {
        loop {
            let (counts, observed) = deliver_to_relay(backlog, on_pair, &mail).await;
            if observed.pairs > 0 {
                return (counts, observed);
            }
        }
    };
    tokio::time::timeout(SOON, until_a_pair).await.expect("an envelope travels behind a message")
}

#[tokio::test]
async fn envelopes_travel_behind_other_mail_and_each_refusal_reaches_its_own_mail() {
    let mail = |number| mail_to(if number % 15 == 7 { "nobody" } else { "ada" }, number);
    let (counts, observed) = deliver_in_pairs(SMALL, OnPair::Accepts, mail).await;

    assert_eq!(counts, statuses([("failed", 3), ("succeeded", MAILS - 3)]));
    assert_eq!(observed.copies.len(), MAILS - 3);
}

#[tokio::test]
async fn a_relay_that_offers_no_pipelining_gets_no_pair_and_no_more_connections_than_slots() {
    let (counts, observed) = deliver_to_relay(SMALL, OnPair::IsSurprised, |number| mail_to("ada", number)).await;
    assert_eq!((counts, observed.pairs), (statuses([("succeeded", MAILS)]), 0));
    assert!(observed.connections <= SLOTS);
}

#[tokio::test]
async fn no_mail_travels_behind_bulk_mail() {
    let (counts, observed) = deliver_to_relay(SMALL, OnPair::Accepts, |number| mail_to("ada", number).bulk()).await;
    assert_eq!((counts, observed.pairs), (statuses([("succeeded", MAILS)]), 0));
}

#[tokio::test]
async fn a_relay_that_refuses_pairs_gets_each_mail_alone_in_its_first_attempt() {
    for on_pair in [OnPair::RefusesTheMessage, OnPair::RefusesTheNextSender] {
        let (counts, observed) = deliver_in_pairs(SMALL, on_pair, |number| mail_to("ada", number)).await;
        assert_eq!(counts, statuses([("succeeded", MAILS)]));
        assert!(observed.pairs <= 3 * SLOTS, "{} pairs", observed.pairs);
    }
}

#[tokio::test]
async fn a_broken_connection_leaves_only_the_mail_before_the_envelope_in_doubt() {
    let (counts, observed) =
        deliver_in_pairs(SMALL, OnPair::HangsUpAfterStoring, |number| mail_to("ada", number)).await;

    assert_eq!(counts, statuses([("pending", observed.pairs), ("succeeded", MAILS - observed.pairs)]));
    assert_eq!(observed.copies.len(), MAILS);
    assert!(observed.pairs <= SLOTS, "{} pairs", observed.pairs);
}

#[tokio::test]
async fn pairs_need_no_more_connections_than_slots() {
    let (counts, observed) = deliver_in_pairs(SMALL, OnPair::Accepts, |number| mail_to("ada", number)).await;
    assert_eq!(counts, statuses([("succeeded", MAILS)]));
    assert!(observed.connections <= SLOTS, "{} connections", observed.connections);
}

#[tokio::test]
async fn slots_that_the_host_has_set_allow_no_pair() {
    let backlog = Backlog { set_slots: ChannelPolicy::with_default_slots_per_sender, ..SMALL };
    let (counts, observed) = deliver_to_relay(backlog, OnPair::Accepts, |number| mail_to("ada", number)).await;
    assert_eq!((counts, observed.pairs), (statuses([("succeeded", MAILS)]), 0));
}

#[tokio::test]
async fn the_default_slots_allow_pairs_on_32_connections() {
    let backlog = Backlog { set_slots: |policy, _| policy, mails: 250, delay: Duration::from_millis(200) };
    let (counts, observed) = deliver_in_pairs(backlog, OnPair::Accepts, |number| mail_to("ada", number)).await;
    assert_eq!(counts, statuses([("succeeded", 250)]));
    assert!(observed.connections <= 32, "{} connections", observed.connections);
}
