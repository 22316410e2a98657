//! A model of a relay, whose behaviour is scripted by arbitrary input bytes. The model knows the correct outcome of
//! each message, and checks that the client matches every reply to its own command and message. A seeded test runs it,
//! and so does `fuzz/`.
#![allow(clippy::unwrap_used)]

use std::cell::Cell;
use std::time::Duration;

use postrider_actors::{DeliveryId, Reason};
use smtp_proto::EXT_PIPELINING;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream, duplex};

use super::connection::connection_from_stream;
use super::envelope::EnvelopeTimeouts;
use crate::channels::mail::relays::deadline::AttemptDeadline;
use crate::channels::mail::relays::judge::classify_unexpected_reply;
use crate::channels::mail::relays::timing::FixedDeadlineContext;
use crate::channels::mail::{Draft, EmailAddress, Mailbox, Message, compose};
use crate::model::cause::ErrorCause;

const MESSAGES_PER_RUN: usize = 6;

/// The relay's record of the current message.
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
    current: &'a Cell<usize>,
    expected_outcome: &'a Cell<ExpectedOutcome>,
    has_sender: bool,
    has_recipient: bool,
    /// Replies that wait for the end of the group.
    buffered_replies: Vec<u8>,
    /// Gives neighbouring refusals different codes.
    refusals: u16,
}

/// Sends some messages, over as many connections as the relay's behaviour requires. Run it with a paused clock.
///
/// # Panics
/// If a message does not end as the relay says, or if the client breaks a rule of SMTP.
#[allow(unreachable_pub)] // only a build for fuzzing exports it
pub async fn check_matching(choices: &[u8]) {
    let mut choices = choices.iter();
    let current = Cell::new(0);
    let expected_outcome = Cell::new(ExpectedOutcome::default());
    while current.get() < MESSAGES_PER_RUN {
        let is_pipelined = choices.next().is_none_or(|choice| choice % 4 > 0);
        let (client_stream, relay_stream) = duplex(8192);

        let client = async {
            let mut connection = connection_from_stream(client_stream, if is_pipelined { EXT_PIPELINING } else { 0 });
            loop {
                expected_outcome.take();
                let reply = Duration::from_secs(4);
                let deadline = AttemptDeadline::start(&FixedDeadlineContext, Duration::from_secs(60));
                let timeouts = EnvelopeTimeouts { first_reply: reply, reply, deadline: deadline.latest_send_start() };
                let result = connection
                    .send_message(&numbered_message(current.get()), timeouts, &deadline, |_| None)
                    .await
                    .map(drop);

                let expected = expected_outcome.get();
                assert_eq!(Some(result.map_err(|refused| refused.reason)), expected.result);
                let is_unanswered =
                    expected.has_the_message && result.is_err_and(|refused| !matches!(refused.reason, Reason::Code(_)));
                assert_eq!(
                    result.is_err_and(|refused| refused.cause == Some(ErrorCause::NoReplyAfterData)),
                    is_unanswered
                );

                if !connection.is_reusable() || current.get() + 1 == MESSAGES_PER_RUN {
                    break;
                }
                current.set(current.get() + 1);
            }
        };

        let relay = ScriptedRelay {
            stream: BufReader::new(relay_stream),
            choices: &mut choices,
            is_pipelined,
            current: &current,
            expected_outcome: &expected_outcome,
            has_sender: false,
            has_recipient: false,
            buffered_replies: Vec::new(),
            refusals: 0,
        };
        tokio::join!(client, relay.serve());
        current.set(current.get() + 1);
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
            let number = self.current.get();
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
        if self.expected_outcome.get().result.is_some() {
            assert!(received == ".\r\n" && !self.has_recipient, "a message after a refusal");
        } else {
            assert!(received.as_bytes() == [numbered_message(self.current.get()).bytes(), b".\r\n"].concat());
            self.expected_outcome.set(ExpectedOutcome { result: None, has_the_message: true });
        }
        let is_possible = self.has_recipient;
        (self.has_sender, self.has_recipient) = (false, false);
        if self.reply(250, is_possible).await? {
            self.set_expected_result(Ok(()));
        }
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

    fn set_expected_result(&self, result: Result<(), Reason>) {
        let expected_outcome = self.expected_outcome.get();
        self.expected_outcome
            .set(ExpectedOutcome { result: expected_outcome.result.or(Some(result)), ..expected_outcome });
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
}
