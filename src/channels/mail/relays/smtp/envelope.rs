//! Sends the commands before a message, MAIL, RCPT and DATA, and matches each reply to its command.
//!
//! A relay that offers PIPELINING gets them in one write, and answers in the same order (RFC 2920 3). The group may
//! travel behind the previous message: see `line`. The connection is used again only after every reply of the group has
//! been read.

use std::time::Duration;

use postrider_actors::Reason;
use smtp_proto::EXT_PIPELINING;
use tokio::time::Instant;

use super::connection::{SmtpConnection, TransactionState, with_stage_timeout};
use super::data;
use crate::channels::mail::relays::judge::{
    RelaySendError, SmtpStep, classify_smtp_error, classify_unexpected_reply, is_session_failure,
};
use crate::channels::mail::{EmailAddress, Message};

/// The only reply to DATA that allows the message (RFC 5321 4.1.1.4).
const START_MAIL_INPUT_CODE: u16 = 354;

pub(crate) const DATA_COMMAND: &str = "DATA\r\n";

/// All that the commands say about a message.
#[derive(Clone)]
pub(crate) struct Envelope {
    pub(crate) from: EmailAddress,
    pub(crate) to: EmailAddress,
    pub(crate) size: usize,
    pub(crate) is_8bit: bool,
    pub(crate) needs_smtputf8: bool,
}

impl Envelope {
    pub(crate) fn of(message: &Message) -> Self {
        Self {
            from: message.from().clone(),
            to: message.to().clone(),
            size: data::message_size(message.bytes()),
            is_8bit: !message.bytes().is_ascii(),
            needs_smtputf8: message.needs_smtputf8(),
        }
    }

    pub(crate) fn has_same_recipient(&self, other: &Self) -> bool {
        self.to == other.to
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum SmtpVerb {
    Rset,
    Mail,
    Rcpt,
    Data,
}

impl SmtpVerb {
    fn is_accepted_by(self, code: u16) -> bool {
        if self == Self::Data { code == START_MAIL_INPUT_CODE } else { code / 100 == 2 }
    }

    fn step(self) -> SmtpStep {
        match self {
            Self::Rset | Self::Mail => SmtpStep::Mail,
            Self::Rcpt => SmtpStep::Rcpt,
            Self::Data => SmtpStep::Data,
        }
    }
}

/// The time for the commands: a limit for the first reply, one for each other, and one for all.
#[derive(Clone, Copy)]
pub(crate) struct EnvelopeTimeouts {
    pub(crate) first_reply: Duration,
    pub(crate) reply: Duration,
    pub(crate) deadline: Instant,
}

impl SmtpConnection {
    /// Sends the commands up to DATA, so that the relay asks for the content. `mail` and `rcpt` are whole lines. If the
    /// relay refuses several commands, the error is that of the first.
    pub(crate) async fn send_envelope(
        &mut self,
        mail: &str,
        rcpt: &str,
        timeouts: EnvelopeTimeouts,
    ) -> Result<(), RelaySendError> {
        let state = std::mem::replace(&mut self.state, TransactionState::Busy);
        let needs_reset = state == TransactionState::Refused;
        let commands = [
            (SmtpVerb::Rset, "RSET\r\n"),
            (SmtpVerb::Mail, mail),
            (SmtpVerb::Rcpt, rcpt),
            (SmtpVerb::Data, DATA_COMMAND),
        ];
        let commands = &commands[usize::from(!needs_reset)..];

        let is_pipelined = self.extensions.has_capability(EXT_PIPELINING);
        let group: String = commands.iter().map(|(_, line)| *line).collect();
        // If the group has travelled behind the previous message, only its replies are left to read.
        let unsent_group = (state != TransactionState::EnvelopeSent).then_some(group.as_str());

        for (index, (verb, line)) in commands.iter().enumerate() {
            let unsent = if is_pipelined { unsent_group.filter(|_| index == 0) } else { Some(*line) };
            let reply_timeout = if index == 0 { timeouts.first_reply } else { timeouts.reply };
            let command_timeouts = EnvelopeTimeouts { reply: reply_timeout, ..timeouts };
            let reason = match self.send_and_read_reply(unsent, command_timeouts).await {
                Ok(code) if verb.is_accepted_by(code) => continue,
                Ok(code) => classify_unexpected_reply(code),
                Err(reason) => reason,
            };

            let refused = self.client.stream.report_failure(verb.step(), reason);
            if *verb == SmtpVerb::Rset || is_session_failure(reason) {
                let timed_out_after_a_reply = index > 0 && reason == Reason::Timeout;
                let is_stale = refused.limit().is_none() && !timed_out_after_a_reply;
                return Err(RelaySendError { is_stale, ..refused });
            }
            let unanswered = if is_pipelined { &commands[index + 1..] } else { &[] };
            return Err(self.drain_pipelined_replies(refused, unanswered, timeouts).await);
        }
        Ok(())
    }

    /// Reads the replies that follow a refusal, so that none is taken for that of a later command. If that
    /// fails, the refusal still counts, because many relays hang up after one.
    async fn drain_pipelined_replies(
        &mut self,
        refused: RelaySendError,
        unanswered: &[(SmtpVerb, &str)],
        timeouts: EnvelopeTimeouts,
    ) -> RelaySendError {
        let mut has_recipient = false;
        for (verb, _) in unanswered {
            match (verb, self.send_and_read_reply(None, timeouts).await) {
                // Some relays ask for a message that has no recipient. A single dot ends it (RFC 2920 3.1).
                (SmtpVerb::Data, Ok(START_MAIL_INPUT_CODE)) if !has_recipient => {
                    if matches!(self.send_and_read_reply(Some(".\r\n"), timeouts).await, Ok(421) | Err(_)) {
                        return refused;
                    }
                }
                // DATA never gets a 2xx. The replies are out of step, so the refusal may not be of this message.
                (SmtpVerb::Data, Ok(200..300)) => return RelaySendError::new(SmtpStep::Data, Reason::Protocol, None),
                (_, Ok(200..300)) => has_recipient = true,
                (_, Ok(code)) if !is_session_failure(classify_unexpected_reply(code)) => {}
                // This includes a 354 with a recipient, who would get an empty message if a dot followed.
                _ => return refused,
            }
        }

        self.state = TransactionState::Refused;
        refused
    }

    /// Sends `lines`, if there are any, and returns the code of the next reply.
    async fn send_and_read_reply(&mut self, lines: Option<&str>, timeouts: EnvelopeTimeouts) -> Result<u16, Reason> {
        with_stage_timeout(timeouts.deadline, timeouts.reply, async {
            let reply = match lines {
                Some(lines) => self.client.cmd(lines).await,
                None => {
                    self.client.stream.expect_next_reply();
                    self.client.read().await
                }
            };
            reply.map(|reply| reply.code).map_err(|error| classify_smtp_error(&error))
        })
        .await
    }
}
