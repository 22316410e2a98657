//! Sends the commands before a message, MAIL, RCPT and DATA, and matches each reply to its command.
//!
//! A relay that offers PIPELINING gets them in one write, and answers in the same order (RFC 2920 3). A group never holds
//! commands of two messages, and the connection is used again only after every reply of the group has been read.

use std::time::Duration;

use postrider_actors::Reason;
use smtp_proto::EXT_PIPELINING;
use tokio::time::Instant;

use super::connection::{Connection, State, within};
use super::judge::{Refused, Step, is_of_the_session, reason_of, unexpected};

/// The only reply to DATA that allows the message (RFC 5321 4.1.1.4).
const GO_AHEAD: u16 = 354;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Verb {
    Rset,
    Mail,
    Rcpt,
    Data,
}

impl Verb {
    fn is_accepted_by(self, code: u16) -> bool {
        if self == Self::Data { code == GO_AHEAD } else { code / 100 == 2 }
    }

    fn step(self) -> Step {
        match self {
            Self::Rset | Self::Mail => Step::Mail,
            Self::Rcpt => Step::Rcpt,
            Self::Data => Step::Data,
        }
    }
}

/// The time for the commands: a limit for the first reply, one for each other, and one for all.
#[derive(Clone, Copy)]
pub(super) struct Limits {
    pub(super) first_reply: Duration,
    pub(super) reply: Duration,
    pub(super) begin_by: Instant,
}

impl Connection {
    /// Gets the relay to ask for the message. `mail` and `rcpt` are whole lines. The first refusal counts.
    pub(super) async fn send_envelope(&mut self, mail: &str, rcpt: &str, limits: Limits) -> Result<(), Refused> {
        let needs_reset = std::mem::replace(&mut self.state, State::Busy) == State::Refused;
        let commands = [(Verb::Rset, "RSET\r\n"), (Verb::Mail, mail), (Verb::Rcpt, rcpt), (Verb::Data, "DATA\r\n")];
        let commands = &commands[usize::from(!needs_reset)..];
        let is_pipelined = self.offers.has_capability(EXT_PIPELINING);
        let group: String = commands.iter().map(|(_, line)| *line).collect();
        for (index, (verb, line)) in commands.iter().enumerate() {
            let unsent = if is_pipelined { (index == 0).then_some(group.as_str()) } else { Some(*line) };
            let reply = if index == 0 { limits.first_reply } else { limits.reply };
            let reason = match self.reply(unsent, Limits { reply, ..limits }).await {
                Ok(code) if verb.is_accepted_by(code) => continue,
                Ok(code) => unexpected(code),
                Err(reason) => reason,
            };
            let refused = self.client.stream.refused(verb.step(), reason);
            if *verb == Verb::Rset || is_of_the_session(reason) {
                let is_stale = refused.limit().is_none() && (index == 0 || reason != Reason::Timeout);
                return Err(Refused { is_stale, ..refused });
            }
            let unanswered = if is_pipelined { &commands[index + 1..] } else { &[] };
            return Err(self.end_group(refused, unanswered, limits).await);
        }
        Ok(())
    }

    /// Reads the replies that follow a refusal, so that none is taken for that of a later command. If that
    /// fails, the refusal still counts, because many relays hang up after one.
    async fn end_group(&mut self, refused: Refused, unanswered: &[(Verb, &str)], limits: Limits) -> Refused {
        let mut has_recipient = false;
        for (verb, _) in unanswered {
            match (verb, self.reply(None, limits).await) {
                // Some relays ask for a message that has no recipient. A single dot ends it (RFC 2920 3.1).
                (Verb::Data, Ok(GO_AHEAD)) if !has_recipient => {
                    if matches!(self.reply(Some(".\r\n"), limits).await, Ok(421) | Err(_)) {
                        return refused;
                    }
                }
                // DATA never gets a 2xx. The replies are out of step, so the refusal may not be of this message.
                (Verb::Data, Ok(200..300)) => return Refused::new(Step::Data, Reason::Protocol, None),
                (_, Ok(200..300)) => has_recipient = true,
                (_, Ok(code)) if !is_of_the_session(unexpected(code)) => {}
                // This includes a 354 with a recipient, who would get an empty message if a dot followed.
                _ => return refused,
            }
        }
        self.state = State::Refused;
        refused
    }

    /// Sends `lines`, if there are any, and returns the code of the next reply.
    async fn reply(&mut self, lines: Option<&str>, limits: Limits) -> Result<u16, Reason> {
        within(limits.begin_by, limits.reply, async {
            let reply = match lines {
                Some(lines) => self.client.cmd(lines).await,
                None => {
                    self.client.stream.expect_next_reply();
                    self.client.read().await
                }
            };
            reply.map(|reply| reply.code).map_err(|error| reason_of(&error))
        })
        .await
    }
}
