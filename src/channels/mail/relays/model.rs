//! A model of a relay, whose behaviour is scripted by arbitrary input bytes. The model knows the correct outcome of each message,
//! and checks that the client matches every reply to its own command and message. A seeded test runs it, and so does `fuzz/`.
#![allow(clippy::unwrap_used)]

use std::cell::Cell;
use std::time::Duration;

use postrider_actors::{DeliveryId, Reason};
use smtp_proto::EXT_PIPELINING;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream, duplex};

use super::attempt::FixedTime;
use super::connection::over;
use super::envelope::Limits;
use super::judge::unexpected;
use super::term::Term;
use crate::channels::mail::{Draft, EmailAddress, Mailbox, Message, compose};
use crate::model::cause::ErrorCause;

const MESSAGES: usize = 6;

/// The relay's record of the current message.
#[derive(Clone, Copy, Default)]
struct Fate {
    /// The first reply that was no acceptance, or else the acceptance of the message.
    end: Option<Result<(), Reason>>,
    has_the_message: bool,
}

struct Relay<'a, 'b> {
    stream: BufReader<DuplexStream>,
    choices: &'a mut std::slice::Iter<'b, u8>,
    is_pipelined: bool,
    current: &'a Cell<usize>,
    fate: &'a Cell<Fate>,
    has_sender: bool,
    has_recipient: bool,
    /// Replies that wait for the end of the group.
    held: Vec<u8>,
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
    let (current, fate) = (Cell::new(0), Cell::new(Fate::default()));
    while current.get() < MESSAGES {
        let is_pipelined = choices.next().is_none_or(|choice| choice % 4 > 0);
        let (ours, theirs) = duplex(8192);
        let client = async {
            let mut connection = over(ours, if is_pipelined { EXT_PIPELINING } else { 0 });
            loop {
                fate.take();
                let (reply, term) = (Duration::from_secs(4), Term::begin(&FixedTime, Duration::from_secs(60)));
                let limits = Limits { first_reply: reply, reply, begin_by: term.begin_by() };
                let end = connection.transact(&message(current.get()), limits, &term).await;
                let expected = fate.get();
                assert_eq!(Some(end.map_err(|refused| refused.reason)), expected.end);
                let is_open = expected.has_the_message && end.is_err_and(|end| !matches!(end.reason, Reason::Code(_)));
                assert_eq!(end.is_err_and(|refused| refused.cause == Some(ErrorCause::NoReplyAfterData)), is_open);
                if !connection.can_go_on() || current.get() + 1 == MESSAGES {
                    break;
                }
                current.set(current.get() + 1);
            }
        };
        let relay = Relay {
            stream: BufReader::new(theirs),
            choices: &mut choices,
            is_pipelined,
            current: &current,
            fate: &fate,
            has_sender: false,
            has_recipient: false,
            held: Vec::new(),
            refusals: 0,
        };
        tokio::join!(client, relay.serve());
        current.set(current.get() + 1);
    }
}

pub(super) fn message(number: usize) -> Message {
    message_at(number, "mail.example")
}

pub(super) fn message_at(number: usize, domain: &str) -> Message {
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

impl Relay<'_, '_> {
    /// Returns when either side has ended the connection.
    async fn serve(mut self) -> Option<()> {
        loop {
            let (line, number) = (self.line().await?, self.current.get());
            assert!(self.is_pipelined || self.stream.buffer().is_empty(), "a group, although none is allowed");
            match line.as_str() {
                "RSET\r\n" => {
                    self.reply(250, true).await?;
                    (self.has_sender, self.has_recipient) = (false, false);
                }
                "DATA\r\n" => {
                    assert!(self.stream.buffer().is_empty(), "DATA does not end its group");
                    if self.reply(354, self.has_recipient).await? {
                        self.take_message().await?;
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

    async fn take_message(&mut self) -> Option<()> {
        let mut heard = String::new();
        while heard != ".\r\n" && !heard.ends_with("\r\n.\r\n") {
            heard += &self.line().await?;
        }
        if self.fate.get().end.is_some() {
            assert!(heard == ".\r\n" && !self.has_recipient, "a message after a refusal");
        } else {
            assert!(heard.as_bytes() == [message(self.current.get()).bytes(), b".\r\n"].concat());
            self.fate.set(Fate { end: None, has_the_message: true });
        }
        let is_possible = self.has_recipient;
        (self.has_sender, self.has_recipient) = (false, false);
        if self.reply(250, is_possible).await? {
            self.ends(Ok(()));
        }
        Some(())
    }

    /// Answers one command, usually with `accepting` if that `is_possible`. Returns whether it did.
    async fn reply(&mut self, accepting: u16, is_possible: bool) -> Option<bool> {
        let (choice, form) = (self.choose() % 32, self.choose());
        self.refusals = (self.refusals + 1) % 20;
        let code = match choice {
            0..20 if is_possible => accepting,
            // A lax relay accepts RCPT without a sender, or DATA without a recipient.
            0..8 => accepting,
            8..24 => 550 + self.refusals,
            24..28 => 450 + self.refusals,
            28 => 421,
            29 => return self.break_off(Reason::Connection, "").await,
            30 => return self.break_off(Reason::Timeout, "250-and then silence\r\n").await,
            _ => return self.break_off(Reason::Protocol, "hello\r\n").await,
        };
        if code != accepting {
            self.ends(Err(unexpected(code)));
        }
        let more_lines = format!("{code}-250 354\r\n").repeat(usize::from(form % 3));
        self.held.extend(format!("{more_lines}{code} 550\r\n").bytes());
        if self.stream.buffer().is_empty() || form % 2 == 0 {
            self.flush(usize::from(form / 2) + 1).await?;
        }
        Some(code == accepting)
    }

    async fn break_off(&mut self, reason: Reason, last_words: &str) -> Option<bool> {
        self.ends(Err(reason));
        self.held.extend(last_words.bytes());
        self.flush(usize::MAX).await?;
        while reason == Reason::Timeout && self.line().await.is_some() {}
        None
    }

    async fn flush(&mut self, piece: usize) -> Option<()> {
        for piece in std::mem::take(&mut self.held).chunks(piece) {
            tokio::task::yield_now().await;
            self.stream.write_all(piece).await.ok()?;
        }
        Some(())
    }

    fn ends(&self, end: Result<(), Reason>) {
        let fate = self.fate.get();
        self.fate.set(Fate { end: fate.end.or(Some(end)), ..fate });
    }

    async fn line(&mut self) -> Option<String> {
        let mut line = String::new();
        (self.stream.read_line(&mut line).await.ok()? > 0).then_some(line)
    }

    fn choose(&mut self) -> u8 {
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
