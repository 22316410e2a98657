//! Commands in groups (RFC 2920). The model in src/channels/mail/relays/smtp/model.rs tries many more sequences of replies.

use postrider::channels::mail::smtp::Smtp;
use postrider_actors::{Outcome, Reason};

use crate::mail::relays::mail::{code, message};
use crate::mail::relays::script::{Act, Point, Script, Server, say};

/// Sends two messages. The second must succeed, whatever happens to the first.
async fn first_of_two(script: Script) -> (Outcome, Server) {
    let server = Server::start(vec![script, Script::clear()]).await;
    let smtp = Smtp::new(server.config()).unwrap();
    let first = smtp.send(&message()).await;
    assert_eq!(smtp.send(&message()).await, Outcome::Succeeded);
    (first, server)
}

#[tokio::test]
async fn a_message_takes_two_round_trips_with_pipelining_and_four_without() {
    for (extensions, each) in [(&["PIPELINING"][..], 2), (&[], 4)] {
        let server = Server::like(Script::clear().offering(extensions)).await;
        let smtp = Smtp::new(server.config()).unwrap();
        for _ in 0..10 {
            assert_eq!(smtp.send(&message()).await, Outcome::Succeeded);
        }
        assert_eq!(server.log().only().round_trips, 1 + 10 * each, "with EHLO");
    }
}

#[tokio::test]
async fn the_first_refusal_of_a_group_counts_and_the_next_group_begins_with_rset() {
    let script = Script::clear().nth(Point::Mail, 0, say("451 later")).nth(Point::Rcpt, 0, say("550 5.2.2 full"));
    let (first, server) = first_of_two(script).await;
    assert_eq!(first, Outcome::retry(code(451)));
    let seen = server.log().only();
    assert_eq!(seen.verbs(), ["EHLO", "MAIL", "RCPT", "DATA", "RSET", "MAIL", "RCPT", "DATA"]);
    assert_eq!(seen.round_trips, 4);
}

#[tokio::test]
async fn a_354_after_the_recipient_was_refused_gets_a_single_dot_whose_answer_decides_nothing() {
    for answer in ["250 queued", "554 no recipients"] {
        let script = Script::clear().lax().nth(Point::Rcpt, 0, say("450 later")).nth(Point::DataEnd, 0, say(answer));
        let (first, server) = first_of_two(script).await;
        assert_eq!(first, Outcome::retry(code(450)));
        assert_eq!(server.log().only().messages[0], b".\r\n");
    }
}

#[tokio::test]
async fn a_recipient_that_is_accepted_after_the_sender_was_refused_gets_no_empty_message() {
    let (first, server) = first_of_two(Script::clear().lax().on(Point::Mail, say("550 no"))).await;
    assert_eq!(first, Outcome::retry(code(550)));
    server.log().until("the client is gone", |all| all[0].gone).await;
    assert!(server.log().connections()[0].clear.ends_with(b"DATA\r\n"));
}

#[tokio::test]
async fn a_refusal_counts_if_the_relay_hangs_up_after_it() {
    let (first, server) =
        first_of_two(Script::clear().on(Point::Rcpt, [say("550 no"), vec![Act::Close]].concat())).await;
    assert_eq!((first, server.log().connections().len()), (Outcome::failed(code(550)), 2));
}

#[tokio::test]
async fn a_refusal_that_answers_no_command_fails_no_message() {
    let (first, server) = first_of_two(Script::clear().on(Point::Mail, say("550 stray\r\n250 ok"))).await;
    assert_eq!((first, server.log().messages().len()), (Outcome::retry(Reason::Protocol), 1));
}
