//! A model of a relay, whose behaviour is scripted by arbitrary input bytes. The model knows the correct outcome of
//! each message, and checks that the client matches every reply to its own command and message. A seeded test runs it,
//! and so does `fuzz/`.
//!
//! The input also chooses the messages that lead a pair, and so carry the next envelope behind their content.
#![allow(clippy::unwrap_used)]

use std::cell::Cell;
use std::time::Duration;

use postrider_actors::{DeliveryId, Reason};
use smtp_proto::EXT_PIPELINING;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream, duplex};

use super::connection::{SmtpConnection, connection_from_stream};
use super::envelope::{Envelope, EnvelopeTimeouts};
use crate::channels::mail::relays::deadline::AttemptDeadline;
use crate::channels::mail::relays::judge::classify_unexpected_reply;
use crate::channels::mail::relays::timing::FixedDeadlineContext;
use crate::channels::mail::{Draft, EmailAddress, Mailbox, Message, compose};
use crate::model::cause::ErrorCause;

const MESSAGES_PER_RUN: usize = 6;

/// The relay's record of one message on one connection.
#[derive(Clone, Copy, Default)]
struct ExpectedOutcome {
    /// The first reply that was no acceptance, or else the acceptance of the message.
    result: Option<Result<(), Reason>>,
    has_the_message: bool,
}

struct ScriptedRelay<'a, 'b> {
    stream: BufReader<DuplexStream>,
    choices: &'a mut std::slice::Iter<'b, u8>,
    is_pipelined: bool,
    /// The message that the client is sending.
    current: &'a Cell<usize>,
    /// The message that the relay is answering. A follower's envelope comes before the client turns to that message.
    number: usize,
    expected_outcomes: &'a [Cell<ExpectedOutcome>],
    has_sender: bool,
    has_recipient: bool,
    /// Replies that wait for the end of the group.
    buffered_replies: Vec<u8>,
    /// Gives neighbouring refusals different codes.
    refusals: u16,
}

/// Sends some messages, over as many connections as the relay's behaviour requires. Returns how many of them led a
/// pair. Run it with a paused clock.
///
/// # Panics
/// If a message does not end as the relay says, or if the client breaks a rule of SMTP.
#[allow(unreachable_pub)] // only a build for fuzzing exports it
pub async fn check_matching(choices: &[u8]) -> usize {
    let mut choices = choices.iter();
    let current = Cell::new(0);
    let mut pairs = 0;
    while current.get() < MESSAGES_PER_RUN {
        // The two lowest bits choose the relay's extension, and each further bit lets one message lead.
        let choice = choices.next().copied().unwrap_or(u8::MAX);
        let is_pipelined = choice & 0b11 != 0;
        let leaders = choice >> 2;

        let expected_outcomes = vec![Cell::new(ExpectedOutcome::default()); MESSAGES_PER_RUN];
        let (client_stream, relay_stream) = duplex(8192);
        let mut connection = connection_from_stream(client_stream, if is_pipelined { EXT_PIPELINING } else { 0 });
        // As on a kept connection, the first message may lead.
        connection.was_quick = true;

        let relay = ScriptedRelay {
            stream: BufReader::new(relay_stream),
            choices: &mut choices,
            is_pipelined,
            current: &current,
            number: current.get(),
            expected_outcomes: &expected_outcomes,
            has_sender: false,
            has_recipient: false,
            buffered_replies: Vec::new(),
            refusals: 0,
        };
        let (led, _) = tokio::join!(send_and_check(connection, leaders, &current, &expected_outcomes), relay.serve());
        pairs += led;
        current.set(current.get() + 1);
    }
    pairs
}

/// Sends messages from `current` on while the connection lasts, and compares each result with the relay's record.
/// Returns how many of them led a pair.
async fn send_and_check(
    mut connection: SmtpConnection,
    leaders: u8,
    current: &Cell<usize>,
    expected_outcomes: &[Cell<ExpectedOutcome>],
) -> usize {
    let mut pairs = 0;
    let mut is_follower = false;
    loop {
        let number = current.get();
        let is_last = number + 1 == MESSAGES_PER_RUN;
        let may_lead = leaders & (1 << number) != 0 && !is_last && connection.can_lead();
        let mut is_leader = false;
        let next_commands = |connection: &SmtpConnection| {
            is_leader = may_lead;
            may_lead.then(|| connection.command_group(&Envelope::of(&numbered_message(number + 1))).unwrap())
        };

        let reply = Duration::from_secs(4);
        let deadline = AttemptDeadline::start(&FixedDeadlineContext, Duration::from_secs(60));
        let timeouts = EnvelopeTimeouts { first_reply: reply, reply, deadline: deadline.latest_send_start() };
        let result = connection.send_message(&numbered_message(number), timeouts, &deadline, next_commands).await;
        let error = result.err();

        let expected = expected_outcomes[number].get();
        assert_eq!(Some(error.map_or(Ok(()), |error| Err(error.reason))), expected.result);
        let is_unanswered = expected.has_the_message && error.is_some_and(|error| error.code().is_none());
        assert_eq!(error.is_some_and(|error| error.cause == Some(ErrorCause::NoReplyAfterData)), is_unanswered);

        let is_offered_again = error.is_some_and(|error| error.may_be_caused_by_pair(is_leader, is_follower));
        assert!(!(is_offered_again && is_unanswered), "a mail that the relay may have is repeated at once");
        // If the follower has left, another mail's content would go to its recipient.
        assert!(!(is_leader && connection.is_reusable()), "a connection with a follower's envelope may be kept");

        pairs += usize::from(is_leader);
        is_follower = is_leader && error.is_none();
        if is_last || !(is_follower || connection.is_reusable()) {
            return pairs;
        }
        current.set(number + 1);
    }
}

pub(crate) fn numbered_message(number: usize) -> Message {
    numbered_message_at(number, "mail.example")
}

pub(crate) fn numbered_message_at(number: usize, domain: &str) -> Message {
    let address = |name: &str| EmailAddress::parse(&format!("{name}-{number}@{domain}")).unwrap();
    let draft = Draft {
        delivery: DeliveryId::from_uuid(uuid::Uuid::nil()),
        date: chrono::DateTime::UNIX_EPOCH,
        from: &Mailbox { name: None, address: address("from") },
        to: &address("to"),
        reply_to: None,
        subject: "Hello",
        text: "RSET",
        html: "DATA",
        unsubscribe: None,
    };
    compose(&draft).unwrap()
}

impl ScriptedRelay<'_, '_> {
    /// Returns when either side has ended the connection.
    async fn serve(mut self) -> Option<()> {
        loop {
            let line = self.read_line().await?;
            self.number = self.number.max(self.current.get());
            let number = self.number;
            assert!(self.is_pipelined || self.stream.buffer().is_empty(), "a group, although none is allowed");
            match line.as_str() {
                "RSET\r\n" => {
                    self.reply(250, true).await?;
                    (self.has_sender, self.has_recipient) = (false, false);
                }
                "DATA\r\n" => {
                    assert!(self.stream.buffer().is_empty(), "DATA does not end its group");
                    if self.reply(354, self.has_recipient).await? {
                        self.receive_message().await?;
                    }
                }
                _ if line.starts_with("MAIL") => {
                    assert_eq!(line, format!("MAIL FROM:<from-{number}@mail.example>\r\n"));
                    assert!(!self.has_sender && !self.has_recipient, "MAIL inside a transaction");
                    self.has_sender = self.reply(250, true).await?;
                }
                _ => {
                    assert_eq!(line, format!("RCPT TO:<to-{number}@mail.example>\r\n"));
                    self.has_recipient = self.reply(250, self.has_sender).await?;
                }
            }
        }
    }

    async fn receive_message(&mut self) -> Option<()> {
        let mut received = String::new();
        while received != ".\r\n" && !received.ends_with("\r\n.\r\n") {
            received += &self.read_line().await?;
        }
        if self.expected_outcome().get().result.is_some() {
            assert!(received == ".\r\n" && !self.has_recipient, "a message after a refusal");
        } else {
            let own_content = [numbered_message(self.number).bytes(), b".\r\n"].concat();
            assert!(received.as_bytes() == own_content, "the recipient gets other content");
            self.expected_outcome().set(ExpectedOutcome { result: None, has_the_message: true });
        }

        let has_follower = !self.stream.buffer().is_empty();
        let is_possible = self.has_recipient;
        (self.has_sender, self.has_recipient) = (false, false);
        if self.reply(250, is_possible).await? {
            self.set_expected_result(Ok(()));
        }
        self.number += usize::from(has_follower);
        Some(())
    }

    /// Answers one command, usually with `accepting` if that `is_possible`. Returns whether it did.
    async fn reply(&mut self, accepting: u16, is_possible: bool) -> Option<bool> {
        let choice = self.next_choice() % 32;
        let form = self.next_choice();
        self.refusals = (self.refusals + 1) % 20;
        let code = match choice {
            0..20 if is_possible => accepting,
            // A lax relay accepts RCPT without a sender, or DATA without a recipient.
            0..8 => accepting,
            8..24 => 550 + self.refusals,
            24..28 => 450 + self.refusals,
            28 => 421,
            29 => return self.abort_session(Reason::Connection, "").await,
            30 => return self.abort_session(Reason::Timeout, "250-and then silence\r\n").await,
            _ => return self.abort_session(Reason::Protocol, "hello\r\n").await,
        };
        if code != accepting {
            self.set_expected_result(Err(classify_unexpected_reply(code)));
        }
        let more_lines = format!("{code}-250 354\r\n").repeat(usize::from(form % 3));
        self.buffered_replies.extend(format!("{more_lines}{code} 550\r\n").bytes());
        if self.stream.buffer().is_empty() || form.is_multiple_of(2) {
            self.flush(usize::from(form / 2) + 1).await?;
        }
        Some(code == accepting)
    }

    async fn abort_session(&mut self, reason: Reason, last_words: &str) -> Option<bool> {
        self.set_expected_result(Err(reason));
        self.buffered_replies.extend(last_words.bytes());
        self.flush(usize::MAX).await?;
        while reason == Reason::Timeout && self.read_line().await.is_some() {}
        None
    }

    async fn flush(&mut self, piece: usize) -> Option<()> {
        for piece in std::mem::take(&mut self.buffered_replies).chunks(piece) {
            tokio::task::yield_now().await;
            self.stream.write_all(piece).await.ok()?;
        }
        Some(())
    }

    fn expected_outcome(&self) -> &Cell<ExpectedOutcome> {
        &self.expected_outcomes[self.number]
    }

    fn set_expected_result(&self, result: Result<(), Reason>) {
        let expected = self.expected_outcome().get();
        self.expected_outcome().set(ExpectedOutcome { result: expected.result.or(Some(result)), ..expected });
    }

    async fn read_line(&mut self) -> Option<String> {
        let mut line = String::new();
        (self.stream.read_line(&mut line).await.ok()? > 0).then_some(line)
    }

    fn next_choice(&mut self) -> u8 {
        self.choices.next().copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    proptest! {
        #![proptest_config(ProptestConfig {
            cases: support::sized(400, 2000),
            rng_seed: RngSeed::Fixed(2920),
            failure_persistence: None,
            ..ProptestConfig::default()
        })]

        #[test]
        fn every_reply_is_matched_to_its_own_command_and_message(choices in vec(any::<u8>(), 0..80)) {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
            runtime.unwrap().block_on(super::check_matching(&choices));
        }
    }

    #[test]
    fn a_fault_at_any_step_of_a_pair_ends_only_its_own_message() {
        const ALL_MESSAGES_LEAD: u8 = u8::MAX;
        // 5xx, 4xx, 421, a closed connection, silence, and bytes that are no reply.
        const FAULTS: [u8; 6] = [20, 24, 28, 29, 30, 31];

        // MAIL, RCPT, DATA and the dot of a leader, and then of its follower, which leads the next pair.
        for step in 0..8 {
            for fault in FAULTS {
                // The relay sends each reply at once, or keeps it until the end of its group.
                for form in [0, 1] {
                    let choices = [vec![ALL_MESSAGES_LEAD], [0, form].repeat(step), vec![fault, form]].concat();
                    let runtime =
                        tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
                    let pairs = runtime.unwrap().block_on(super::check_matching(&choices));
                    assert!(pairs >= 3, "only {pairs} pairs with fault {fault} at step {step}");
                }
            }
        }
    }
}
