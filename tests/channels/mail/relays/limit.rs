//! The rows of tests/data/smtp_limits.csv against scripted relays.

use postrider::channels::mail::smtp::{Relay, Smtp, SmtpConfig};
use postrider_actors::Outcome;

use crate::clock::patient_smtp;
use crate::mail::relays::mail::message;
use crate::mail::relays::script::{Point, Script, Server, config, say};
use support::is_full;
use support::outbound::rows;

const STEPS: [(&str, Point); 8] = [
    ("greeting", Point::Greeting),
    ("ehlo", Point::Ehlo),
    ("starttls", Point::StartTls),
    ("auth", Point::Auth),
    ("mail", Point::Mail),
    ("rcpt", Point::Rcpt),
    ("data", Point::Data),
    ("data_end", Point::DataEnd),
];

async fn saying(point: Point, reply: &str) -> (Server, Relay) {
    let (script, url) = match point {
        Point::StartTls => (Script::start_tls(), "smtp://127.0.0.1"),
        _ => (Script::clear(), "smtp+plain://mailer:secret@127.0.0.1"),
    };
    let server = Server::like(script.on(point, say(reply))).await;
    let relay = server.relay_by(url);
    (server, relay)
}

#[tokio::test]
async fn a_limit_defers_the_mail_and_a_refusal_that_looks_alike_does_not() {
    // With another relay to try, an attempt does not wait at a limit. So no time limit has to end it.
    let too_small = Server::like(Script::clear().offering(&["SIZE 10"])).await;
    for row in rows("smtp_limits.csv") {
        let expected = match &*row["meaning"] {
            "rate" | "connections" => Some("relay_busy"),
            "logins" => Some("too_many_logins"),
            "quota" => Some("sending_limit"),
            _ => None,
        };
        for (step, point) in STEPS.into_iter().filter(|(step, _)| is_full() || row["stage"] == *step) {
            let (_server, relay) = saying(point, &row["reply"]).await;
            let settings = SmtpConfig { relays: vec![relay.clone(), too_small.relay()], ..patient_smtp(relay) };
            let deferred = match Smtp::new(settings).unwrap().send(&message()).await {
                Outcome::Deferred { reason, .. } => Some(reason.to_string()),
                _ => None,
            };
            // At RCPT, the words of other limits than a rate may be about one mailbox.
            assert_eq!(
                deferred.as_deref(),
                expected.filter(|_| point != Point::Rcpt || row["meaning"] == "rate"),
                "{} at {step}",
                row["id"]
            );
        }
    }
}

#[tokio::test]
async fn at_each_limit_the_next_relay_gets_the_mail() {
    for (point, reply) in [
        (Point::Greeting, "421 Too many concurrent SMTP connections"),
        (Point::Auth, "454 4.7.0 Too many login attempts, please try again later."),
        (Point::Mail, "450 4.7.1 Error: too much mail from 192.0.2.1"),
        (Point::DataEnd, "454 Throttling failure: Daily message quota exceeded"),
    ] {
        let ((first, relay), second) = (saying(point, reply).await, Server::like(Script::clear()).await);
        let smtp = Smtp::new(config(vec![relay, second.relay()])).unwrap();
        assert_eq!(smtp.send(&message()).await, Outcome::Succeeded, "{reply}");
        assert_eq!((first.log().connections().len(), second.log().messages().len()), (1, 1), "{reply}");
    }
}

#[tokio::test]
async fn a_mail_that_meets_a_rate_is_offered_once_and_deferred() {
    let busy = say("454 Throttling failure: Maximum sending rate exceeded");
    let server = Server::like(Script::clear().nth(Point::DataEnd, 0, busy)).await;
    let smtp = Smtp::new(server.config()).unwrap();
    assert!(matches!(smtp.send(&message()).await, Outcome::Deferred { .. }));
    assert_eq!(server.log().only().messages.len(), 1);
    assert_eq!(smtp.send(&message()).await, Outcome::Succeeded);
}

#[tokio::test]
async fn a_quota_that_only_one_recipient_meets_does_not_stop_the_relay() {
    let spent = say("550 5.7.1 This user has exceeded the daily message limit");
    let (first, second) =
        (Server::like(Script::clear().nth(Point::Rcpt, 0, spent)).await, Server::like(Script::clear()).await);
    let smtp = Smtp::new(config(vec![first.relay(), second.relay()])).unwrap();
    assert!(matches!(smtp.send(&message()).await, Outcome::Retry { .. }));
    assert_eq!(smtp.send(&message()).await, Outcome::Succeeded);
    assert_eq!(second.log().connections().len(), 0);
}

#[tokio::test]
async fn a_recipient_who_is_busy_is_tried_once_in_each_attempt() {
    let (server, relay) = saying(Point::Rcpt, "451 4.7.500 Server busy. Please try again later").await;
    let smtp = Smtp::new(config(vec![relay])).unwrap();
    for _ in 0..3 {
        assert!(matches!(smtp.send(&message()).await, Outcome::Retry { .. }));
    }
    assert_eq!(server.log().only().verbs().iter().filter(|verb| *verb == "RCPT").count(), 3);
}

#[tokio::test]
async fn after_too_many_logins_no_clone_logs_in() {
    let (server, relay) = saying(Point::Auth, "454 4.7.0 Too many login attempts").await;
    let smtp = Smtp::new(config(vec![relay])).unwrap();
    for smtp in vec![smtp; 10] {
        assert!(matches!(smtp.send(&message()).await, Outcome::Deferred { .. }));
    }
    assert_eq!(server.log().connections().len(), 1);
}

#[tokio::test]
async fn any_refusal_of_the_login_pauses_logins() {
    let (server, relay) = saying(Point::Auth, "550 5.7.30 Basic authentication is not supported").await;
    let smtp = Smtp::new(config(vec![relay])).unwrap();
    for _ in 0..10 {
        smtp.send(&message()).await;
    }
    assert_eq!(server.log().connections().len(), 2);
}
