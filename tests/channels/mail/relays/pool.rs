//! Connections that are kept for the next message.

use std::sync::Arc;
use std::time::Duration;

use hickory_resolver::proto::rr::RecordType;
use postrider::channels::mail::smtp::{Relay, Smtp};
use postrider_actors::{Outcome, Reason};
use tokio::task::JoinSet;

use crate::clock::patient_smtp;
use crate::mail::relays::mail::{code, message, message_to};
use crate::mail::relays::script::{Act, Point, Script, Server, config, say};
use crate::mail::relays::tls::Trusted;
use support::outbound::{Ca, Dns, Found, vacant};

const TRANSACTION: [&str; 3] = ["MAIL", "RCPT", "DATA"];

#[tokio::test]
async fn a_connection_is_kept_for_the_next_message() {
    let trusted = Trusted::start(vec![Script::start_tls()]).await;
    let smtp = Smtp::new(trusted.config("smtp://mailer:secret@127.0.0.1")).unwrap();
    for _ in 0..3 {
        assert_eq!(smtp.send(&message()).await, Outcome::Succeeded);
    }
    let seen = trusted.server.log().only();
    assert_eq!(seen.verbs(), [&["EHLO", "STARTTLS", "EHLO", "AUTH"][..], &TRANSACTION.repeat(3)].concat());
    assert_eq!(seen.messages.len(), 3);
}

#[tokio::test]
async fn sessions_are_counted_by_the_relays_place_and_never_by_its_name() {
    let recorder = metrics_exporter_prometheus::PrometheusBuilder::new().build_recorder();
    let _guard = metrics::set_default_local_recorder(&recorder);
    let server = Server::like(Script::clear()).await;
    let nobody = Relay::parse(&format!("smtp+plain://127.0.0.1:{}", vacant().await)).unwrap();
    let smtp = Smtp::new(config(vec![nobody, server.relay()])).unwrap();
    for _ in 0..3 {
        assert_eq!(smtp.send(&message()).await, Outcome::Succeeded);
    }
    let page = recorder.handle().render();
    let counts: Vec<&str> = page.lines().filter(|line| line.starts_with("postrider_smtp")).collect();
    assert_eq!(counts, ["postrider_smtp_connections_opened_total{relay=\"1\"} 1"], "{page}");
    assert!(!page.contains("127.0.0.1"));
}

/// The name has two addresses, and only one accepts connections. Every attempt that connects looks the name up.
#[tokio::test]
async fn the_addresses_of_a_relay_are_tried_in_turn_and_private_ones_are_as_good() {
    let ca = Ca::new();
    let dns = Dns::saying(Found::fleeting(&["127.0.0.2", "127.0.0.1"])).await;
    let server = Server::certified(ca.certify(&["relay.example"]), vec![Script::tls()]).await;
    let mut settings = config(vec![server.relay_by("smtps://relay.example")]);
    settings.name_server = Some(dns.address());
    settings.extra_roots = Some(ca.path().to_owned());
    settings.connections.messages = 1;
    let smtp = Smtp::new(settings).unwrap();
    for _ in 0..2 {
        assert_eq!(smtp.send(&message()).await, Outcome::Succeeded);
    }
    assert_eq!(dns.count(RecordType::A), 2);
    assert!(dns.asked().iter().all(|(name, _)| name == "relay.example."), "{:?}", dns.asked());
}

#[tokio::test]
async fn a_connection_carries_no_more_messages_than_its_limit() {
    let server = Server::like(Script::clear()).await;
    let mut settings = server.config();
    settings.connections.messages = 2;
    let smtp = Smtp::new(settings).unwrap();
    for _ in 0..5 {
        assert_eq!(smtp.send(&message()).await, Outcome::Succeeded);
    }
    let counts = messages_by_connection(&server);
    assert_eq!(counts, [2, 2, 1]);
}

/// A connection that was idle for too long is closed with QUIT at the next send, and a new one is opened.
#[tokio::test]
async fn an_expired_connection_is_ended_and_not_used() {
    let server = Server::like(Script::clear()).await;
    let mut settings = server.config();
    settings.connections.idle = Duration::from_nanos(1);
    let smtp = Smtp::new(settings).unwrap();
    assert_eq!(smtp.send(&message()).await, Outcome::Succeeded);
    tokio::time::sleep(Duration::from_millis(1)).await; // the simulated clock may not have moved yet
    assert!(!server.log().only().gone);
    assert_eq!(smtp.send(&message()).await, Outcome::Succeeded);
    server.log().until("the first is gone", |all| all.len() == 2 && all[0].gone).await;
    assert!(server.log().connections()[0].clear.ends_with(b".\r\nQUIT\r\n"));
}

fn messages_by_connection(server: &Server) -> Vec<usize> {
    server.log().connections().iter().map(|seen| seen.messages.len()).collect()
}

#[tokio::test]
async fn only_exim_gets_no_more_than_ten_messages_over_one_connection() {
    for (point, reply, expected) in [
        (Point::Greeting, "220 relay.example ESMTP Exim 4.96", &[10, 2][..]),
        (Point::DataEnd, "250 OK id=1xisPq-00004T-2c", &[10, 2]),
        (Point::Greeting, "220 relay.example ESMTP Postfix", &[12]),
    ] {
        let trusted = Trusted::start(vec![Script::start_tls().on(point, say(reply))]).await;
        let smtp = Smtp::new(trusted.config("smtp://127.0.0.1")).unwrap();
        for _ in 0..12 {
            assert_eq!(smtp.send(&message()).await, Outcome::Succeeded);
        }
        assert_eq!(messages_by_connection(&trusted.server), expected, "{reply}");
    }
}

#[tokio::test]
async fn a_4xx_on_a_used_connection_is_tried_once_on_a_new_one() {
    for (point, reply) in [(Point::Data, "452 4.4.5 enough for one session"), (Point::Mail, "452 4.5.3 too many sent")]
    {
        let limited = Script::clear().nth(point, 1, say(reply));
        let server = Server::start(vec![limited.clone(), limited, Script::clear().on(point, say(reply))]).await;
        let smtp = Smtp::new(server.config()).unwrap();
        for is_accepted in [true, true, false] {
            assert_eq!(smtp.send(&message()).await == Outcome::Succeeded, is_accepted, "{reply}");
        }
        assert_eq!(messages_by_connection(&server), [1, 1, 0], "{reply}");
    }
}

#[tokio::test]
async fn a_connection_ends_after_three_refusals() {
    let server = Server::like(Script::clear().on(Point::Rcpt, say("550 5.1.1 nobody"))).await;
    let smtp = Smtp::new(server.config()).unwrap();
    for connections in [1, 1, 1, 2] {
        assert_eq!(smtp.send(&message()).await, Outcome::failed(code(550)));
        assert_eq!(server.log().connections().len(), connections);
    }
}

/// A kept connection ends in many ways, at every step before the message. The attempt still succeeds over a new one.
#[tokio::test]
async fn a_kept_connection_that_is_gone_is_replaced_within_the_attempt() {
    let after_the_dot = |act| [say("250 ok"), vec![act]].concat();
    let unasked = [say("250 ok"), say("421 4.4.2 idle for too long"), vec![Act::Close]].concat();
    for (what, kept) in [
        ("closed while idle", Script::clear().on(Point::DataEnd, after_the_dot(Act::Close))),
        ("reset while idle", Script::clear().on(Point::DataEnd, after_the_dot(Act::Reset))),
        ("421 while idle", Script::clear().on(Point::DataEnd, unasked)),
        ("421 at MAIL", Script::clear().nth(Point::Mail, 1, [say("421 busy"), vec![Act::Close]].concat())),
        ("closed at MAIL", Script::clear().nth(Point::Mail, 1, vec![Act::Close])),
        ("421 at RCPT", Script::clear().nth(Point::Rcpt, 1, [say("421 busy"), vec![Act::Close]].concat())),
        ("reset at RCPT", Script::clear().nth(Point::Rcpt, 1, vec![Act::Reset])),
        ("not SMTP at RCPT", Script::clear().nth(Point::Rcpt, 1, say("hello"))),
        ("421 at DATA", Script::clear().nth(Point::Data, 1, [say("421 busy"), vec![Act::Close]].concat())),
        ("reset at DATA", Script::clear().nth(Point::Data, 1, vec![Act::Reset])),
        ("the login forgotten", Script::clear().nth(Point::Mail, 1, say("530 5.7.0 log in first"))),
    ] {
        let server = Server::start(vec![kept, Script::clear()]).await;
        let smtp = Smtp::new(server.config()).unwrap();
        assert_eq!(smtp.send(&message()).await, Outcome::Succeeded);
        assert_eq!(smtp.send(&message()).await, Outcome::Succeeded, "{what}");
        let connections = server.log().connections();
        let counts: Vec<usize> = connections.iter().map(|seen| seen.messages.len()).collect();
        assert_eq!(counts, [1, 1], "{what}");
    }
}

#[tokio::test]
async fn a_kept_connection_that_fails_at_rset_is_replaced_within_the_attempt() {
    for extensions in [&[][..], &["PIPELINING"]] {
        for acts in [[say("421 busy"), vec![Act::Close]].concat(), say("500 what"), say("hello"), vec![Act::Reset]] {
            let kept = Script::clear().offering(extensions).nth(Point::Rcpt, 0, say("550 no")).on(Point::Rset, acts);
            let server = Server::start(vec![kept, Script::clear()]).await;
            let smtp = Smtp::new(server.config()).unwrap();
            assert_eq!(smtp.send(&message()).await, Outcome::failed(code(550)));
            assert_eq!(smtp.send(&message()).await, Outcome::Succeeded);
            let counts = messages_by_connection(&server);
            assert_eq!(counts, [0, 1]);
        }
    }
}

/// A connection that a firewall has forgotten costs the time of one step, not the attempt.
#[tokio::test]
async fn a_kept_connection_that_stalls_at_its_first_command_is_replaced_within_the_attempt() {
    let server = Server::start(vec![Script::clear().nth(Point::Mail, 1, vec![Act::Stall]), Script::clear()]).await;
    let mut settings = server.config();
    settings.stage_timeouts.reply = Duration::from_millis(500);
    let smtp = Smtp::new(settings).unwrap();
    for _ in 0..2 {
        assert_eq!(smtp.send(&message()).await, Outcome::Succeeded);
    }
    assert_eq!(server.log().connections().len(), 2);
}

/// Only a kept connection is replaced. A new one that breaks in the same way ends the attempt.
#[tokio::test]
async fn a_fresh_connection_that_breaks_is_not_replaced() {
    for (acts, reason) in
        [(vec![Act::Close], Reason::Connection), ([say("421 busy"), vec![Act::Close]].concat(), code(421))]
    {
        for point in [Point::Mail, Point::Rcpt, Point::Data] {
            let server = Server::like(Script::clear().on(point, acts.clone())).await;
            let smtp = Smtp::new(server.config()).unwrap();
            assert_eq!(smtp.send(&message()).await, Outcome::retry(reason), "{point:?}");
            assert_eq!(server.log().connections().len(), 1, "{point:?}");
        }
    }
}

/// A refusal leaves the connection in order, so it is kept.
#[tokio::test]
async fn smtp_message_41_a_refusal_leaves_the_connection_usable() {
    for point in [Point::Mail, Point::Rcpt, Point::Data, Point::DataEnd] {
        let server = Server::like(Script::clear().nth(point, 0, say("550 no"))).await;
        let smtp = Smtp::new(server.config()).unwrap();
        let refused = if point == Point::Mail { Outcome::retry(code(550)) } else { Outcome::failed(code(550)) };
        assert_eq!(smtp.send(&message()).await, refused, "{point:?}");
        assert_eq!(smtp.send(&message()).await, Outcome::Succeeded, "{point:?}");
        let verbs = server.log().only().verbs();
        assert_eq!(verbs[verbs.len() - 4..], ["RSET", "MAIL", "RCPT", "DATA"], "{point:?}");
    }
}

/// Concurrent sends never share a connection, so no command comes between those of another transaction.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn smtp_message_41_a_connection_carries_one_transaction_at_a_time() {
    let server = Server::like(Script::clear()).await;
    let smtp = Arc::new(Smtp::new(patient_smtp(server.relay())).unwrap());
    for _ in 0..3 {
        let mut sends = JoinSet::new();
        for number in 0..8 {
            let smtp = Arc::clone(&smtp);
            sends.spawn(async move { smtp.send(&message_to(&format!("user{number}@rcpt.example"))).await });
        }
        assert!(sends.join_all().await.iter().all(|outcome| *outcome == Outcome::Succeeded));
    }
    let connections = server.log().connections();
    assert!(connections.len() <= 8, "those of the first round are used again");
    assert_eq!(server.log().messages().len(), 24);
    for seen in connections {
        let verbs = seen.verbs();
        let commands: Vec<&str> = verbs.iter().map(String::as_str).collect();
        assert!(commands[1..].chunks(3).all(|transaction| transaction == TRANSACTION), "{verbs:?}");
    }
}

/// This happens when the sending actor is killed. The next message gets a new connection, whatever the step.
#[tokio::test]
async fn a_send_that_is_dropped_leaves_no_connection_behind() {
    for point in [Point::Greeting, Point::Ehlo, Point::Mail, Point::Rcpt, Point::Data, Point::DataEnd] {
        let server = Server::start(vec![Script::clear().on(point, vec![Act::Stall]), Script::clear()]).await;
        let smtp = Arc::new(Smtp::new(server.config()).unwrap());
        let first = {
            let smtp = Arc::clone(&smtp);
            tokio::spawn(async move { smtp.send(&message()).await })
        };
        let stalled: &[u8] = match point {
            Point::Greeting => b"",
            Point::Ehlo => b"EHLO client.example.org\r\n",
            Point::Mail => b"MAIL FROM:",
            Point::Rcpt => b"RCPT TO:",
            Point::Data => b"DATA\r\n",
            _ => b"\r\n.\r\n",
        };
        let come_to = |clear: &[u8]| stalled.is_empty() || clear.windows(stalled.len()).any(|part| part == stalled);
        server.log().until("it stalls", |all| all.first().is_some_and(|seen| come_to(&seen.clear))).await;
        first.abort();
        assert!(first.await.unwrap_err().is_cancelled());
        server.log().all_gone().await;
        assert_eq!(smtp.send(&message()).await, Outcome::Succeeded, "{point:?}");
        assert_eq!(server.log().connections().len(), 2, "{point:?}");
    }
}

/// Sends `each` messages one after the other in each of 16 slots.
async fn in_all_slots(smtp: Smtp, each: usize) -> Vec<Outcome> {
    let smtp = Arc::new(smtp);
    let slot = |smtp: Arc<Smtp>| async move {
        let mut outcomes = Vec::new();
        for _ in 0..each {
            outcomes.push(smtp.send(&message()).await);
        }
        outcomes
    };
    (0..16).map(|_| slot(Arc::clone(&smtp))).collect::<JoinSet<_>>().join_all().await.concat()
}

#[tokio::test]
async fn a_thousand_messages_make_few_logins_with_a_password_that_is_refused() {
    let server = Server::like(Script::clear().on(Point::Auth, say("535 no"))).await;
    let smtp = Smtp::new(config(vec![server.relay_by("smtp+plain://mailer:wrong@127.0.0.1")])).unwrap();
    for outcome in in_all_slots(smtp, 64).await {
        assert!(
            matches!(outcome, Outcome::Retry { reason, .. } | Outcome::Deferred { reason, .. } if reason == code(535))
        );
    }
    let logins = server.log().connections().len();
    assert!((2..=5).contains(&logins), "{logins} logins");
}

#[tokio::test]
async fn a_login_is_tried_again_when_the_deferred_messages_come_back() {
    let refusing = Script::clear().on(Point::Auth, say("535 no"));
    let server = Server::start(vec![refusing.clone(), refusing, Script::clear()]).await;
    let smtp = Smtp::new(config(vec![server.relay_by("smtp+plain://mailer:secret@127.0.0.1")])).unwrap();
    for _ in 0..2 {
        assert_eq!(smtp.send(&message()).await, Outcome::retry(code(535)));
    }
    let Outcome::Deferred { wait, .. } = smtp.send(&message()).await else { panic!("a third login at once") };
    tokio::time::advance(wait + Duration::from_millis(1)).await;
    assert_eq!(smtp.send(&message()).await, Outcome::Succeeded);
}

#[tokio::test]
async fn messages_queue_for_the_connections_that_a_relay_allows() {
    let slow =
        Script::clear().on(Point::DataEnd, [vec![Act::Pause(Duration::from_millis(50))], say("250 ok")].concat());
    let full = Script::clear().on(Point::Greeting, [say("421 too many connections"), vec![Act::Close]].concat());
    let server = Server::start(vec![slow.clone(), slow.clone(), slow, full]).await;
    assert_eq!(in_all_slots(Smtp::new(server.config()).unwrap(), 3).await, [Outcome::Succeeded; 48]);
    let all = server.log().connections();
    assert!((4..=7).contains(&all.len()), "{} connections", all.len());
    assert!(all[..3].iter().all(|seen| seen.messages.len() > 8), "all three are used");
}

#[tokio::test]
async fn connections_that_a_relay_leaves_unanswered_hold_up_no_other_message() {
    let slow =
        Script::clear().on(Point::DataEnd, [vec![Act::Pause(Duration::from_millis(20))], say("250 ok")].concat());
    let server = Server::start(vec![slow.clone(), slow, Script::clear().on(Point::Greeting, vec![Act::Stall])]).await;
    let mut settings = server.config();
    settings.stage_timeouts.reply = Duration::from_secs(2);
    assert_eq!(in_all_slots(Smtp::new(settings).unwrap(), 2).await, [Outcome::Succeeded; 32]);
}
