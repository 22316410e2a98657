//! Several relays: when the next one is tried, and which reason counts if none can be used.

use std::time::Duration;

use postrider::channels::mail::smtp::{Relay, Smtp, SmtpConfig, SmtpSetupError};
use postrider_actors::{Outcome, Reason};

use crate::mail::relays::mail::{code, message, message_to};
use crate::mail::relays::script::{Act, Point, Script, Server, config, say};
use crate::mail::relays::tls::Trusted;
use support::outbound::{Unanswering, vacant};

async fn nobody() -> Relay {
    Relay::parse(&format!("smtp+plain://127.0.0.1:{}", vacant().await)).unwrap()
}

/// However a relay fails before it has asked for the message, the next one gets the message in the same attempt.
#[tokio::test]
async fn a_relay_that_cannot_be_used_is_passed_over_within_the_attempt() {
    for script in [
        Script::clear().on(Point::Greeting, say("554 no service")),
        Script::clear().on(Point::Greeting, vec![Act::Close]),
        Script::clear().on(Point::Ehlo, say("421 closing")),
        Script::clear().on(Point::Ehlo, say("hello")),
        Script::clear().on(Point::Mail, say("421 busy")),
        Script::clear().on(Point::Mail, say("530 5.7.0 log in first")),
        Script::clear().on(Point::Mail, vec![Act::Close]),
        Script::clear().on(Point::Rcpt, say("421 busy")),
        Script::clear().on(Point::Rcpt, vec![Act::Reset]),
        Script::clear().on(Point::Rcpt, say("hello")),
        Script::clear().on(Point::Data, say("421 busy")),
        Script::clear().on(Point::Data, say("535 no login")),
        Script::clear().on(Point::Data, vec![Act::Reset]),
        Script::clear().on(Point::Data, say("250 odd")),
    ] {
        let (first, second) = (Server::like(script).await, Server::like(Script::clear()).await);
        let smtp = Smtp::new(config(vec![nobody().await, first.relay(), second.relay()])).unwrap();
        assert_eq!(smtp.send(&message()).await, Outcome::Succeeded);
        assert_eq!((first.log().messages().len(), second.log().messages().len()), (0, 1));
        assert_eq!(first.log().connections().len(), 1);
        // The first two have failed, so the other relay is tried first.
        assert_eq!(smtp.send(&message()).await, Outcome::Succeeded);
        assert_eq!(first.log().connections().len(), 1, "the one that failed is tried last");
        assert_eq!(second.log().only().messages.len(), 2);
    }
}

/// The relay works and has refused this very mail, or may have the message.
#[tokio::test]
async fn a_refused_mail_and_an_unanswered_message_go_to_no_other_relay() {
    for (point, acts, expected) in [
        (Point::Rcpt, say("550 no"), "failed 550"),
        (Point::Rcpt, say("451 later"), "retry 451"),
        (Point::Rcpt, say("450 4.1.2 Domain not found"), "retry 450"),
        (Point::Data, say("554 no"), "failed 554"),
        (Point::DataEnd, say("554 5.7.1 spam"), "failed 554"),
        (Point::DataEnd, say("550 5.1.1 nobody"), "failed 550"),
        (Point::Rcpt, say("452 4.2.2 full"), "retry mailbox_full"),
        (Point::DataEnd, vec![Act::Close], "retry connection"),
    ] {
        let (first, second) =
            (Server::like(Script::clear().on(point, acts)).await, Server::like(Script::clear()).await);
        let smtp = Smtp::new(config(vec![first.relay(), second.relay()])).unwrap();
        assert_eq!(words(smtp.send(&message()).await), expected);
        assert_eq!(second.log().connections().len(), 0, "{expected}");
    }
}

fn words(outcome: Outcome) -> String {
    match outcome {
        Outcome::Retry { reason, .. } => format!("retry {reason}"),
        Outcome::Failed { reason } => format!("failed {reason}"),
        other => format!("{other:?}"),
    }
}

async fn to_five(smtp: &Smtp) -> Vec<String> {
    let mut outcomes = Vec::new();
    for number in 0..5 {
        outcomes.push(words(smtp.send(&message_to(&format!("user{number}@rcpt.example"))).await));
    }
    outcomes
}

#[tokio::test]
async fn a_5xx_for_consecutive_recipients_is_retried_as_a_relay_fault() {
    for point in [Point::Rcpt, Point::Data, Point::DataEnd] {
        let server = Server::like(Script::clear().on(point, say("554 that is enough for this hour"))).await;
        let outcomes = to_five(&Smtp::new(server.config()).unwrap()).await;
        assert_eq!(outcomes, ["failed 554", "failed 554", "retry 554", "retry 554", "retry 554"], "{point:?}");
    }
}

#[tokio::test]
async fn refusals_in_a_row_go_to_the_spare_unless_they_name_the_mailbox() {
    for (reply, failed) in [("550 Invalid recipient", 2), ("550 5.1.1 nobody", 5), ("550 Unrouteable address", 5)] {
        let (first, spare) =
            (Server::like(Script::clear().on(Point::Rcpt, say(reply))).await, Server::like(Script::clear()).await);
        let outcomes = to_five(&Smtp::new(config(vec![first.relay(), spare.relay()])).unwrap()).await;
        assert_eq!(outcomes[..failed], vec!["failed 550"; failed], "{reply}");
        assert_eq!(spare.log().messages().len(), 5 - failed, "{reply}");
    }
}

#[tokio::test]
async fn a_relay_level_refusal_fails_over_to_the_next_relay() {
    for (point, reply) in [
        (Point::Mail, "550 no"),
        (Point::Mail, "452 4.3.1 Insufficient system storage"),
        (Point::Rcpt, "454 4.7.1 <ida@rcpt.example>: Relay access denied"),
        (Point::Rcpt, "550 relay not permitted"),
        (Point::Rcpt, "550 5.1.2 Relay not allowed."),
        (Point::Rcpt, "550 5.7.54 SMTP; Unable to relay recipient in non-accepted domain"),
        (Point::Rcpt, "550-Unrouteable address\r\n550 Sender verify failed"),
        (Point::DataEnd, "421 busy"),
        (Point::DataEnd, "451 4.3.0 Error: queue file write error"),
        (Point::DataEnd, "554 Message rejected: Sending paused for this account."),
        (Point::Mail, "550 5.1.8 Access denied, bad outbound sender"),
        (Point::DataEnd, "550 5.4.5 Daily user sending limit exceeded."),
    ] {
        let (first, second) =
            (Server::like(Script::clear().on(point, say(reply))).await, Server::like(Script::clear()).await);
        let smtp = Smtp::new(config(vec![first.relay(), second.relay()])).unwrap();
        assert_eq!(smtp.send(&message()).await, Outcome::Succeeded, "{reply}");
        assert_eq!((first.log().connections().len(), second.log().messages().len()), (1, 1), "{reply}");
    }
}

#[tokio::test]
async fn the_first_relays_error_is_reported_if_all_relays_fail() {
    let busy = Server::like(Script::clear().on(Point::Greeting, say("421 busy"))).await;
    let odd = Server::like(Script::clear().on(Point::Greeting, say("hello"))).await;
    let smtp = Smtp::new(config(vec![busy.relay(), odd.relay(), nobody().await])).unwrap();
    assert_eq!(smtp.send(&message()).await, Outcome::retry(code(421)));
    let smtp = Smtp::new(config(vec![nobody().await, odd.relay(), busy.relay()])).unwrap();
    assert_eq!(smtp.send(&message()).await, Outcome::retry(Reason::Connection));
    assert_eq!((busy.log().connections().len(), odd.log().connections().len()), (2, 2), "all were tried");
}

/// A relay that refuses the login or cannot set up TLS is passed over. If no other relay can be used, that reason is
/// recorded, and not one that may pass by itself.
#[tokio::test]
async fn login_and_tls_errors_fail_over_and_outrank_transient_errors() {
    let trusted = Trusted::start(vec![Script::tls().on(Point::Auth, say("535 5.7.8 no"))]).await;
    let refuses = trusted.server.relay_by("smtps://mailer:secret@127.0.0.1");
    let untrusted = Server::like(Script::start_tls()).await;
    let not_certified = untrusted.relay_by("smtp://127.0.0.1");
    let stripped = Server::like(Script::clear()).await;
    let without_tls = stripped.relay_by("smtp://127.0.0.1");
    let good = Server::like(Script::clear()).await;
    let send = async |relays| {
        let settings = SmtpConfig { relays, ..trusted.config("smtps://127.0.0.1") };
        Smtp::new(settings).unwrap().send(&message()).await
    };
    for bad in [&refuses, &not_certified, &without_tls] {
        assert_eq!(send(vec![bad.clone(), good.relay()]).await, Outcome::Succeeded, "{bad}");
    }
    assert_eq!(good.log().messages().len(), 3);
    let (login, tls) = (Outcome::retry(code(535)), Outcome::retry(Reason::Tls));
    assert_eq!(send(vec![nobody().await, refuses.clone()]).await, login);
    assert_eq!(send(vec![nobody().await, not_certified.clone(), refuses.clone()]).await, tls, "the first of two");
    assert_eq!(send(vec![refuses, without_tls, nobody().await]).await, login);
}

/// A relay that falls silent in mid-session leaves the next one its share of the time, and is not asked twice.
#[tokio::test]
async fn a_relay_that_stalls_before_the_message_is_passed_over_in_time() {
    for point in [Point::Mail, Point::Rcpt, Point::Data] {
        let stalls = Server::like(Script::clear().on(point, vec![Act::Stall])).await;
        let good = Server::like(Script::clear()).await;
        let relays = vec![stalls.relay(), good.relay()];
        let settings = SmtpConfig { total_timeout: Duration::from_secs(2), ..config(relays) };
        let smtp = Smtp::new(settings).unwrap();
        assert_eq!(smtp.send(&message()).await, Outcome::Succeeded, "{point:?}");
        assert_eq!((stalls.log().connections().len(), good.log().messages().len()), (1, 1), "{point:?}");
    }
}

/// A silent relay takes only its share of the time and leaves the rest to the next one.
#[tokio::test]
async fn a_relay_that_stalls_leaves_the_next_one_its_share_of_the_time() {
    let silent = Server::like(Script::clear().on(Point::Greeting, vec![Act::Stall])).await;
    let good = Server::like(Script::clear()).await;
    let settings = SmtpConfig { total_timeout: Duration::from_secs(2), ..config(vec![silent.relay(), good.relay()]) };
    assert!(settings.stage_timeouts.reply > settings.total_timeout, "only the share ends it");
    assert_eq!(Smtp::new(settings).unwrap().send(&message()).await, Outcome::Succeeded);
    let unanswering = Unanswering::start().await;
    let relay = Relay::parse(&format!("smtp+plain://127.0.0.1:{}", unanswering.port())).unwrap();
    let settings = SmtpConfig { total_timeout: Duration::from_secs(2), ..config(vec![relay, good.relay()]) };
    assert_eq!(Smtp::new(settings).unwrap().send(&message()).await, Outcome::Succeeded);
    assert_eq!(good.log().messages().len(), 2);
}

/// A missing extension is no reason to fail while another relay may have it.
#[tokio::test]
async fn unsupported_mail_fails_only_if_every_relay_was_reached() {
    let without = Server::like(Script::clear().offering(&[])).await;
    let small = Server::like(Script::clear().offering(&["SIZE 10"])).await;
    let with = Server::like(Script::clear().offering(&["SMTPUTF8", "8BITMIME"])).await;
    let mail = message_to("jos\u{e9}@rcpt.example");
    let send = async |relays| Smtp::new(config(relays)).unwrap().send(&mail).await;
    assert_eq!(send(vec![without.relay(), with.relay()]).await, Outcome::Succeeded);
    assert_eq!(send(vec![without.relay(), small.relay()]).await, Outcome::failed(Reason::Smtputf8));
    let too_large = send(vec![small.relay(), without.relay()]).await;
    assert!(matches!(too_large, Outcome::Failed { reason } if reason.to_string() == "too_large"), "{too_large:?}");
    assert_eq!(send(vec![without.relay(), nobody().await]).await, Outcome::retry(Reason::Connection));
    assert_eq!(without.log().messages().len() + small.log().messages().len(), 0);
}

#[test]
fn settings_that_cannot_be_used_are_refused_by_name() {
    let good = config(vec![Relay::parse("smtp+plain://127.0.0.1").unwrap()]);
    let said = |settings: SmtpConfig| Smtp::new(settings).map(|_| ()).unwrap_err().to_string();
    assert!(matches!(Smtp::new(config(vec![])), Err(SmtpSetupError::NoRelay)));
    assert!(said(SmtpConfig { helo: "localhost".into(), ..good.clone() }).starts_with("helo:"));
    assert!(said(SmtpConfig { total_timeout: Duration::ZERO, ..good.clone() }).starts_with("total_timeout"));
    let mut none = good.clone();
    none.connections.messages = 0;
    assert!(said(none).starts_with("connections.messages"));
    let missing = SmtpConfig { extra_roots: Some("/nonexistent/roots.pem".into()), ..good };
    assert_eq!(said(missing), "extra_roots");
}

#[tokio::test]
async fn trying_out_logs_in_at_each_relay_and_sends_no_mail() {
    let working = Server::like(Script::clear()).await;
    let refusing = Server::like(Script::clear().on(Point::Auth, say("535 no"))).await;
    let without_tls = Server::like(Script::clear()).await;
    let with_login = "smtp+plain://mailer:secret@127.0.0.1";
    let relays =
        vec![working.relay_by(with_login), refusing.relay_by(with_login), without_tls.relay_by("smtp://127.0.0.1")];
    let results = Smtp::new(config(relays)).unwrap().try_out().await;
    let reasons = Vec::from_iter(results.iter().map(|(_, usable)| usable.as_ref().err().map(ToString::to_string)));
    assert_eq!(reasons, [None, Some(code(535).to_string()), Some("no_starttls".to_owned())]);
    assert_eq!(results[0].0, format!("smtp+plain://127.0.0.1:{}", working.relay().port()));
    let verbs = working.log().only().verbs();
    assert!(verbs.iter().any(|verb| verb == "AUTH") && verbs.iter().all(|verb| verb != "MAIL"), "{verbs:?}");
}
