//! Sends one message over one connection (RFC 5321 3.3), in the form that the relay accepts.

use mail_send::smtp::message::Parameters;
use postrider_actors::{Reason, ReplyCode};
use smtp_proto::{EXT_8BIT_MIME, EXT_SIZE, EXT_SMTP_UTF8};

use super::attempt::RetryPace;
use super::connection::{SmtpConnection, TransactionState};
use super::data;
use super::deadline::AttemptDeadline;
use super::envelope::EnvelopeTimeouts;
use super::hint::RefusalHint;
use super::judge::{RelaySendError, SmtpStep, is_session_failure};
use crate::channels::mail::Message;
use crate::model::error_kinds::{NO_8BITMIME, TOO_LARGE};
use crate::model::receipt::ProviderMessageId;

impl SmtpConnection {
    /// Sends a message once, and not at all if the relay does not ask for it in time. After that the relay has the rest of the
    /// attempt's time, and then what can be added to it, because a message whose reply comes too late is sent again.
    pub(super) async fn send_message(
        &mut self,
        message: &Message,
        timeouts: EnvelopeTimeouts,
        deadline: &AttemptDeadline<'_>,
    ) -> Result<Option<ProviderMessageId>, RelaySendError> {
        let encoded = self.missing_extension(message).and_then(|_| message.to_seven_bit());
        let message = encoded.as_ref().unwrap_or(message);
        let unsupported = |reason| RelaySendError {
            hint: Some(RefusalHint::UnsupportedMessage),
            ..RelaySendError::new(SmtpStep::Mail, reason, None)
        };
        let mail =
            format!("MAIL FROM:<{}>{}\r\n", message.from(), self.mail_from_parameters(message).map_err(unsupported)?);
        let rcpt = format!("RCPT TO:<{}>\r\n", message.to());
        self.send_envelope(&mail, &rcpt, timeouts).await?;
        let unwritten = |reason| RelaySendError::new(SmtpStep::Data, reason, None);
        deadline.ensure_time_to_send().await.map_err(unwritten)?;
        self.write_data(message.bytes(), deadline).await.map_err(unwritten)?;
        deadline.context.set_retry_pace(RetryPace::Unanswered);
        let result = self.read_final_reply(deadline).await;
        match result {
            Ok(_) => self.state = TransactionState::Ready,
            Err(reason) if !is_session_failure(reason) => self.state = TransactionState::Refused,
            Err(_) => {}
        }
        deadline.context.set_retry_pace(RetryPace::Usual);
        result.map_err(|reason| self.client.stream.report_failure(SmtpStep::EndOfData, reason))
    }

    /// Names the extension that the message needs and the relay does not offer.
    fn missing_extension(&self, message: &Message) -> Option<Reason> {
        let lacks_8bitmime = !self.extensions.has_capability(EXT_8BIT_MIME) && !message.bytes().is_ascii();
        if message.needs_smtputf8() && (lacks_8bitmime || !self.extensions.has_capability(EXT_SMTP_UTF8)) {
            return Some(Reason::Smtputf8);
        }
        lacks_8bitmime.then(|| Reason::declared(&NO_8BITMIME))
    }

    /// The parameters of MAIL: each only if the relay offers it and the message needs it (RFC 1870 4, RFC 6152 3, RFC
    /// 6531 3.4).
    ///
    /// Fails if the relay can never accept the message: it is larger than the relay's SIZE (the relay would answer 552,
    /// RFC 1870 6.1), or it needs an extension that the relay does not offer.
    fn mail_from_parameters(&self, message: &Message) -> Result<Parameters<'static>, Reason> {
        let mut parameters = Parameters::new();
        if self.extensions.has_capability(EXT_SIZE) {
            let (size, limit) = (data::message_size(message.bytes()), self.extensions.size);
            if limit != 0 && size > limit {
                tracing::warn!(size, limit, "a message has more bytes than a mail relay accepts");
                let code = ReplyCode::new(552).map(|code| code.with_kind(&TOO_LARGE));
                return Err(code.map_or(Reason::declared(&TOO_LARGE), Reason::Code));
            }
            parameters.add((String::from("SIZE"), size.to_string()));
        }
        if let Some(reason) = self.missing_extension(message) {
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
    pub(super) fn is_reusable(&self) -> bool {
        self.state != TransactionState::Busy && self.client.stream.is_idle()
    }
}
