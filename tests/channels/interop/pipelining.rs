//! Commands in groups (RFC 2920) at real relays, with refusals between the messages that arrive.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use postrider::channels::mail::Mail;
use postrider::channels::mail::smtp::Smtp;
use postrider_actors::Outcome;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::interop::exim::Exim;
use crate::interop::postfix::PASSWORD;
use crate::interop::relay::{Relaying, failed, relay, retry, smtp_trusting, to};
use crate::logout::fixture::SOON;
use crate::mail::delivery::backlog::{deliver, statuses};
use support::eventually;
use support::outbound::Ca;

/// Three of these messages arrive. `later` is the relay's code for a delay.
async fn send_with_refusals(smtp: &Smtp, later: u16) {
    for (name, expected) in [
        ("later", retry(later)),
        ("someone", Outcome::Succeeded),
        ("nobody", failed(550)),
        ("someone", Outcome::Succeeded),
        ("someone", Outcome::Succeeded),
    ] {
        assert_eq!(smtp.send(&to(&format!("{name}@mail.test"))).await, expected, "{name}");
    }
    smtp.close().await;
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn postfix_answers_each_group_for_its_own_message_over_one_connection() {
    let relaying = Relaying::new().await;
    send_with_refusals(&relaying.smtp(), 450).await;
    relaying.postfix.messages("someone@mail.test", 3).await;
    eventually(SOON, "the connection has ended", async || relaying.postfix.messages_by_connection() == [3]).await;
    let log = relaying.postfix.log();
    assert!(log.contains("mail=5 rcpt=3/5 data=3/5 rset=2"), "DATA was sent before RCPT had its answer: {log}");
    assert!(!log.contains("improper command pipelining"), "{log}");
}

/// Exim ends a session whose client sends a command too early.
#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn exim_answers_each_group_for_its_own_message() {
    let own = Ca::of_server(&["127.0.0.1"], |_| ());
    let exim = Exim::start(&own).await;
    send_with_refusals(&smtp_trusting(&own, &format!("smtp://127.0.0.1:{}", exim.port())), 451).await;
    assert_eq!(exim.mailbox(3).await.matches("for someone@mail.test;").count(), 3);
    let log = exim.log();
    assert!(log.contains("MAIL,RCPT,DATA,RSET,MAIL,RCPT,DATA,MAIL"), "DATA was sent before RCPT had its answer: {log}");
}

/// Leads to a relay, and delays its replies. Adds the client's round trips to `round_trips`, apart from the first
/// `set_up`.
async fn forward(mut client: TcpStream, port: u16, set_up: usize, round_trips: Arc<AtomicUsize>) -> Option<()> {
    let mut server = TcpStream::connect(("127.0.0.1", port)).await.ok()?;
    client.set_nodelay(true).and(server.set_nodelay(true)).ok()?;
    let [mut request, mut reply] = [vec![0; 1 << 16], vec![0; 1 << 16]];
    let mut turns = 0;
    let mut has_replied = false;
    loop {
        tokio::select! {
            read = client.read(&mut request) => {
                let bytes = read.ok().filter(|bytes| *bytes > 0)?;
                if std::mem::take(&mut has_replied) {
                    turns += 1;
                    round_trips.fetch_add(usize::from(turns > set_up), Ordering::Relaxed);
                }
                server.write_all(&request[..bytes]).await.ok()?;
            }
            _ = server.readable() => {
                tokio::time::sleep(Duration::from_millis(80)).await;
                let Ok(bytes) = server.try_read(&mut reply) else { continue };
                client.write_all(reply.get(..bytes).filter(|reply| !reply.is_empty())?).await.ok()?;
                has_replied = true;
            }
        }
    }
}

const BACKLOG: usize = 72;
const BACKLOG_ACCEPTED: usize = BACKLOG - 2 * BACKLOG / 12;

/// Sends a backlog to the relay at `port`, which refuses or delays each sixth mail. A session takes `set_up` round
/// trips to open.
async fn send_backlog_with_refusals(port: u16, set_up: usize, smtp_at: impl Fn(u16) -> Smtp) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let smtp = smtp_at(listener.local_addr().unwrap().port());
    let round_trips = Arc::new(AtomicUsize::new(0));
    let accepting = async {
        let mut sessions = JoinSet::new();
        loop {
            sessions.spawn(forward(listener.accept().await.unwrap().0, port, set_up, Arc::clone(&round_trips)));
        }
    };

    let name = |number: usize| match number % 12 {
        3 => "later",
        9 => "nobody",
        _ => "someone",
    };
    let mails = (0..BACKLOG).map(|number| Mail::new("Hello", "Text").to(format!("{}@mail.test", name(number))));
    let counts = tokio::select! {
        counts = deliver(smtp, mails) => counts,
        never = accepting => never,
    };

    let refused = BACKLOG / 12;
    assert_eq!(counts, statuses([("failed", refused), ("pending", refused), ("succeeded", BACKLOG_ACCEPTED)]));
    let without_pairs = BACKLOG + BACKLOG_ACCEPTED;
    let round_trips = round_trips.load(Ordering::Relaxed);
    assert!(round_trips < without_pairs, "{round_trips} round trips");
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn postfix_takes_envelopes_behind_other_mail_with_refusals_in_between() {
    let relaying = Relaying::new().await;
    let smtp_at = |port| relaying.smtp_at(&relay("smtp", PASSWORD, port));
    send_backlog_with_refusals(relaying.postfix.ports.starttls, 5, smtp_at).await;

    relaying.postfix.messages("someone@mail.test", BACKLOG_ACCEPTED).await;
    let log = relaying.postfix.log();
    assert!(!log.contains("improper command pipelining"), "{log}");
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn exim_takes_envelopes_behind_other_mail_with_refusals_in_between() {
    let own = Ca::of_server(&["127.0.0.1"], |_| ());
    let exim = Exim::start(&own).await;
    send_backlog_with_refusals(exim.port(), 4, |port| smtp_trusting(&own, &format!("smtp://127.0.0.1:{port}"))).await;

    assert_eq!(exim.mailbox(BACKLOG_ACCEPTED).await.matches("for someone@mail.test;").count(), BACKLOG_ACCEPTED);
    assert!(!exim.log().contains("synchronization error"), "{}", exim.log());
}
