//! Sends one message over one connection: MAIL, RCPT, DATA, in this order and one reply at a time (RFC 5321 3.3).

use mail_send::smtp::message::Parameters;
use postrider_actors::{Reason, ReplyCode};
use smtp_proto::{EXT_8BIT_MIME, EXT_SIZE, EXT_SMTP_UTF8};
use tokio::time::{Instant, sleep_until, timeout_at};

use super::config::StageTimeouts;
use super::connection::{Connection, command, within};
use super::judge::{Cause, Refused, Stage, is_of_the_session, reason_of, reason_of_io, unexpected};
use super::patience::{Pace, Patience};
use super::wire::written;
use crate::channels::mail::Message;
use crate::outbound::note_code;

/// The fraction of the time left for the final answer that passes before the client asks for more time: one in so many.
const ASK_AFTER: u32 = 3;

impl Connection {
    /// Sends a message once, and not at all if the relay does not ask for it by `begin_by`. After that the relay has
    /// all the time up to the deadline, and then what `patience` gives it, because a message whose answer comes too late
    /// is sent again.
    pub(super) async fn transact(
        &mut self,
        message: &Message,
        begin_by: Instant,
        deadline: Instant,
        stages: &StageTimeouts,
        patience: &dyn Patience,
    ) -> Result<(), Refused> {
        let parameters = self.parameters(message).map_err(|reason| Refused::new(Stage::Session, reason, None))?;
        let mail = format!("MAIL FROM:<{}>{parameters}\r\n", written(message.from()));
        let rcpt = format!("RCPT TO:<{}>\r\n", written(message.to()));
        for line in [mail, rcpt] {
            let accepted = within(begin_by, stages.reply, command(&mut self.client, &line)).await;
            accepted.map_err(|reason| self.refused(Stage::Envelope, reason))?;
        }
        let asked_for = within(begin_by, stages.reply, self.begin_data()).await;
        asked_for.map_err(|reason| self.refused(Stage::Envelope, reason))?;
        let written = timeout_at(deadline, self.write_data(message.bytes())).await;
        written.unwrap_or(Err(Reason::Timeout)).map_err(|reason| self.refused(Stage::Data, reason))?;
        patience.set_pace(Pace::Unanswered);
        self.answer(deadline, patience).await.map_err(|reason| match reason {
            Reason::Code(_) => self.refused(Stage::Data, reason),
            _ => Refused { stage: Stage::Data, reason, cause: Cause::Unanswered },
        })
    }

    fn refused(&self, stage: Stage, reason: Reason) -> Refused {
        Refused::new(stage, reason, self.client.stream.status())
    }

    /// The parameters of MAIL: each only if the relay offers it and the message needs it (RFC 1870 4, RFC 6152 3, RFC
    /// 6531 3.4).
    ///
    /// Fails if the relay can never accept the message: it is larger than the relay's SIZE (the relay would answer 552,
    /// RFC 1870 6.1), or it needs an extension that the relay does not offer.
    fn parameters(&self, message: &Message) -> Result<Parameters<'static>, Reason> {
        let mut parameters = Parameters::new();
        let bytes = message.bytes();
        if self.offers.has_capability(EXT_SIZE) {
            let size = without_last_line_end(bytes).len() + 2;
            if self.offers.size != 0 && size > self.offers.size {
                return Err(ReplyCode::new(552).map_or(Reason::InvalidMessage, Reason::Code));
            }
            parameters.add((String::from("SIZE"), size.to_string()));
        }
        let ascii_envelope = [message.from(), message.to()].into_iter().all(|address| written(address).is_ascii());
        let needs_smtputf8 = message.needs_smtputf8() || !ascii_envelope;
        if !bytes.is_ascii() {
            if !self.offers.has_capability(EXT_8BIT_MIME) {
                return Err(if needs_smtputf8 { Reason::Smtputf8 } else { Reason::InvalidMessage });
            }
            parameters.add((String::from("BODY"), String::from("8BITMIME")));
        }
        if needs_smtputf8 {
            if !self.offers.has_capability(EXT_SMTP_UTF8) {
                return Err(Reason::Smtputf8);
            }
            parameters.add(String::from("SMTPUTF8"));
        }
        Ok(parameters)
    }

    /// Asks to send the message. Only a 354 allows it (RFC 5321 4.1.1.4).
    async fn begin_data(&mut self) -> Result<(), Reason> {
        let reply = self.client.cmd("DATA\r\n").await.map_err(|error| reason_of(&error))?;
        if reply.code == 354 { Ok(()) } else { Err(unexpected(reply.code)) }
    }

    /// Sends the message with its final dot.
    async fn write_data(&mut self, bytes: &[u8]) -> Result<(), Reason> {
        // `write_message` doubles leading dots and ends the last line and the message.
        self.client.write_message(without_last_line_end(bytes)).await.map_err(|error| reason_of_io(&error))
    }

    /// Waits for the answer to the final dot. Any 2xx accepts the message (RFC 5321 4.2.1). If the answer does not come
    /// soon, asks for more time while there is enough left to get it.
    async fn answer(&mut self, deadline: Instant, patience: &dyn Patience) -> Result<(), Reason> {
        let now = Instant::now();
        let ask_at = now + deadline.saturating_duration_since(now) / ASK_AFTER;
        let out_of_time = async {
            sleep_until(ask_at).await;
            let later = timeout_at(deadline, patience.more_time()).await.ok().flatten();
            sleep_until(later.unwrap_or(deadline)).await;
        };
        tokio::select! {
            biased;
            reply = self.client.read() => {
                let reply = reply.map_err(|error| reason_of(&error))?;
                note_code(ReplyCode::new(reply.code));
                if reply.is_positive_completion() { Ok(()) } else { Err(unexpected(reply.code)) }
            }
            () = out_of_time => Err(Reason::Timeout),
        }
    }

    /// Whether the connection can carry another message after a transaction that ended with `end`: both sides know that
    /// it is over, the relay accepts messages from this client, and no bytes are outstanding.
    pub(super) fn can_go_on(&self, end: &Result<(), Refused>) -> bool {
        let is_over = match end {
            Ok(()) => true,
            Err(Refused { stage: Stage::Session, .. }) => true,
            Err(Refused { reason, .. }) => !is_of_the_session(*reason),
        };
        is_over && self.client.stream.is_quiet()
    }
}

fn without_last_line_end(bytes: &[u8]) -> &[u8] {
    bytes.strip_suffix(b"\r\n").unwrap_or(bytes)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::time::Duration;

    use smtp_proto::EhloResponse;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;
    use crate::channels::mail::smtp::connection::over;
    use crate::channels::mail::smtp::patience::FixedTime;

    /// The bytes that go out for `bytes`, up to the relay's 250.
    async fn sent(bytes: &[u8]) -> String {
        let (ours, mut theirs) = duplex(64);
        let mut connection = Connection { client: over(ours), offers: EhloResponse::new(String::new()) };
        let relay = async {
            let mut heard = Vec::new();
            while !heard.ends_with(b"\r\n.\r\n") {
                theirs.read_buf(&mut heard).await.unwrap();
            }
            theirs.write_all(b"250 ok\r\n").await.unwrap();
            String::from_utf8(heard).unwrap()
        };
        let (written, heard) = tokio::join!(connection.write_data(bytes), relay);
        assert_eq!(written, Ok(()));
        assert_eq!(connection.answer(Instant::now() + Duration::from_secs(5), &FixedTime).await, Ok(()));
        heard
    }

    #[tokio::test]
    async fn smtp_message_34_each_line_that_begins_with_a_dot_gets_one_more() {
        for (bytes, wire) in [
            ("A: b\r\n\r\nx\r\n", "A: b\r\n\r\nx\r\n.\r\n"),
            ("A: b\r\n\r\nx", "A: b\r\n\r\nx\r\n.\r\n"),
            ("A: b\r\n\r\n.\r\n", "A: b\r\n\r\n..\r\n.\r\n"),
            ("A: b\r\n\r\n.a\r\n..\r\na.\r\n", "A: b\r\n\r\n..a\r\n...\r\na.\r\n.\r\n"),
            ("A: b\r\n\r\n\r\n", "A: b\r\n\r\n\r\n.\r\n"),
        ] {
            assert_eq!(sent(bytes.as_bytes()).await, wire, "{bytes:?}");
        }
        let body = ".\r\n".repeat(1000);
        assert_eq!(sent(format!("A: b\r\n\r\n{body}").as_bytes()).await.matches("..\r\n").count(), 1000);
    }
}
