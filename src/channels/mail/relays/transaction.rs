//! Sends one message over one connection (RFC 5321 3.3), in the form that the relay accepts.

use mail_send::smtp::message::Parameters;
use postrider_actors::{Reason, ReplyCode};
use smtp_proto::{EXT_8BIT_MIME, EXT_SIZE, EXT_SMTP_UTF8};
use tokio::time::Instant;

use super::attempt::Pace;
use super::connection::{Connection, State};
use super::data;
use super::envelope::Limits;
use super::hint::{Hint, NO_8BITMIME, TOO_LARGE};
use super::judge::{Refused, Step, is_of_the_session};
use super::term::Term;
use crate::channels::mail::Message;

impl Connection {
    /// Sends a message once, and not at all if the relay does not ask for it in time. After that the relay has the rest of the
    /// term, and then what can be added to it, because a message whose answer comes too late is sent again.
    pub(super) async fn transact(&mut self, message: &Message, limits: Limits, term: &Term<'_>) -> Result<(), Refused> {
        let encoded = self.lacks_for(message).and_then(|_| message.seven_bit());
        let message = encoded.as_ref().unwrap_or(message);
        let unfit = |reason| Refused { hint: Some(Hint::Unfit), ..Refused::new(Step::Mail, reason, None) };
        let mail = format!("MAIL FROM:<{}>{}\r\n", message.from(), self.parameters(message).map_err(unfit)?);
        let rcpt = format!("RCPT TO:<{}>\r\n", message.to());
        self.send_envelope(&mail, &rcpt, limits).await?;
        let is_in_time = Instant::now() <= term.begin_by();
        let written = if is_in_time { self.write_data(message.bytes(), term).await } else { Err(Reason::Timeout) };
        written.map_err(|reason| Refused::new(Step::Data, reason, None))?;
        term.context.set_pace(Pace::Unanswered);
        let answer = self.answer(term).await;
        match answer {
            Ok(()) => self.state = State::Ready,
            Err(reason) if !is_of_the_session(reason) => self.state = State::Refused,
            Err(_) => {}
        }
        term.context.set_pace(Pace::Usual);
        answer.map_err(|reason| self.client.stream.refused(Step::Dot, reason))
    }

    /// Names the extension that the message needs and the relay does not offer.
    fn lacks_for(&self, message: &Message) -> Option<Reason> {
        let lacks_8bitmime = !self.offers.has_capability(EXT_8BIT_MIME) && !message.bytes().is_ascii();
        if message.needs_smtputf8() && (lacks_8bitmime || !self.offers.has_capability(EXT_SMTP_UTF8)) {
            return Some(Reason::Smtputf8);
        }
        lacks_8bitmime.then(|| Reason::declared(&NO_8BITMIME))
    }

    /// The parameters of MAIL: each only if the relay offers it and the message needs it (RFC 1870 4, RFC 6152 3, RFC
    /// 6531 3.4).
    ///
    /// Fails if the relay can never accept the message: it is larger than the relay's SIZE (the relay would answer 552,
    /// RFC 1870 6.1), or it needs an extension that the relay does not offer.
    fn parameters(&self, message: &Message) -> Result<Parameters<'static>, Reason> {
        let mut parameters = Parameters::new();
        if self.offers.has_capability(EXT_SIZE) {
            let (size, limit) = (data::size(message.bytes()), self.offers.size);
            if limit != 0 && size > limit {
                tracing::warn!(size, limit, "a message has more bytes than a mail relay accepts");
                let code = ReplyCode::new(552).map(|code| code.with_kind(&TOO_LARGE));
                return Err(code.map_or(Reason::declared(&TOO_LARGE), Reason::Code));
            }
            parameters.add((String::from("SIZE"), size.to_string()));
        }
        if let Some(reason) = self.lacks_for(message) {
            return Err(reason);
        }
        if !message.bytes().is_ascii() {
            parameters.add((String::from("BODY"), String::from("8BITMIME")));
        }
        if message.needs_smtputf8() {
            parameters.add(String::from("SMTPUTF8"));
        }
        Ok(parameters)
    }

    /// Whether the connection can carry another message: both sides know that the last transaction is over, and no bytes
    /// are outstanding.
    pub(super) fn can_go_on(&self) -> bool {
        self.state != State::Busy && self.client.stream.is_quiet()
    }
}
