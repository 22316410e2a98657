//! Sends one message over one connection (RFC 5321 3.3), in the form that the relay accepts.

use mail_send::smtp::message::Parameters;
use postrider_actors::{Reason, ReplyCode};
use smtp_proto::{EXT_8BIT_MIME, EXT_PIPELINING, EXT_SIZE, EXT_SMTP_UTF8};
use tokio::time::Instant;

use super::connection::{SmtpConnection, TransactionState};
use super::envelope::{DATA_COMMAND, Envelope, EnvelopeTimeouts};
use crate::channels::mail::Message;
use crate::channels::mail::relays::deadline::AttemptDeadline;
use crate::channels::mail::relays::hint::RefusalHint;
use crate::channels::mail::relays::judge::{RelaySendError, SmtpStep, is_session_failure};
use crate::channels::mail::relays::line::MAX_QUICK_REPLY;
use crate::channels::mail::relays::timing::RetryPace;
use crate::model::error_kinds::{NO_8BITMIME, TOO_LARGE};
use crate::model::receipt::ProviderMessageId;

impl SmtpConnection {
    /// Sends a message once, and not at all if the relay does not ask for it in time. For its final reply, the relay
    /// gets the rest of the attempt's time and any extension of that time, because a message whose reply comes too late
    /// is sent again.
    ///
    /// The commands from `next_commands` are sent behind the content. The closure runs just before the content is
    /// written.
    pub(crate) async fn send_message(
        &mut self,
        message: &Message,
        timeouts: EnvelopeTimeouts,
        deadline: &AttemptDeadline<'_>,
        next_commands: impl FnOnce(&Self) -> Option<String>,
    ) -> Result<Option<ProviderMessageId>, RelaySendError> {
        let seven_bit = self.missing_extension(&Envelope::of(message)).and_then(|_| message.to_seven_bit());
        let message = seven_bit.as_ref().unwrap_or(message);
        let unsupported = |reason| RelaySendError {
            hint: Some(RefusalHint::UnsupportedMessage),
            ..RelaySendError::new(SmtpStep::Mail, reason, None)
        };
        let [mail, rcpt] = self.mail_and_rcpt(&Envelope::of(message)).map_err(unsupported)?;

        self.was_quick = false;
        let began = Instant::now();
        self.send_envelope(&mail, &rcpt, timeouts).await?;
        let envelope_took = began.elapsed();

        let unwritten = |reason| RelaySendError::new(SmtpStep::Data, reason, None);
        deadline.ensure_time_to_send().await.map_err(unwritten)?;
        let following_commands = next_commands(self);
        let content_began = Instant::now();
        self.write_data(message.bytes(), following_commands.as_deref().unwrap_or_default(), deadline)
            .await
            .map_err(unwritten)?;

        // If the attempt is cut off during this wait, the relay may have accepted the message.
        deadline.context.set_retry_pace(RetryPace::Unanswered);
        let result = self.read_final_reply(deadline).await;
        deadline.context.set_retry_pace(RetryPace::Usual);

        // A relay may keep its reply back until it has checked the next mail's envelope, so both times count.
        self.was_quick = result.is_ok() && envelope_took.max(content_began.elapsed()) <= MAX_QUICK_REPLY;
        self.state = match result {
            Ok(_) if following_commands.is_some() => TransactionState::EnvelopeSent,
            Ok(_) => TransactionState::Ready,
            // After a refusal, the relay may have read the next commands in the old transaction.
            Err(reason) if following_commands.is_some() || is_session_failure(reason) => TransactionState::Busy,
            Err(_) => TransactionState::Refused,
        };
        result.map_err(|reason| self.client.stream.report_failure(SmtpStep::EndOfData, reason))
    }

    /// Whether the next message may have another one's envelope behind it.
    pub(crate) fn can_lead(&self) -> bool {
        self.was_quick && self.extensions.has_capability(EXT_PIPELINING)
    }

    /// The commands of an envelope as one group. `None` if the relay cannot accept the message as it is.
    pub(crate) fn command_group(&self, envelope: &Envelope) -> Option<String> {
        // Asking for the commands would log the size once for each leader.
        if self.is_too_large(envelope) {
            return None;
        }
        let [mail, rcpt] = self.mail_and_rcpt(envelope).ok()?;
        Some(mail + &rcpt + DATA_COMMAND)
    }

    fn mail_and_rcpt(&self, envelope: &Envelope) -> Result<[String; 2], Reason> {
        let parameters = self.mail_from_parameters(envelope)?;
        Ok([format!("MAIL FROM:<{}>{parameters}\r\n", envelope.from), format!("RCPT TO:<{}>\r\n", envelope.to)])
    }

    fn is_too_large(&self, envelope: &Envelope) -> bool {
        self.extensions.has_capability(EXT_SIZE) && self.extensions.size != 0 && envelope.size > self.extensions.size
    }

    /// Names the extension that the message needs and the relay does not offer.
    fn missing_extension(&self, envelope: &Envelope) -> Option<Reason> {
        let lacks_8bitmime = !self.extensions.has_capability(EXT_8BIT_MIME) && envelope.is_8bit;
        if envelope.needs_smtputf8 && (lacks_8bitmime || !self.extensions.has_capability(EXT_SMTP_UTF8)) {
            return Some(Reason::Smtputf8);
        }
        lacks_8bitmime.then(|| Reason::declared(&NO_8BITMIME))
    }

    /// The parameters of MAIL: each only if the relay offers it and the message needs it (RFC 1870 4, RFC 6152 3, RFC
    /// 6531 3.4).
    ///
    /// Fails if the relay can never accept the message: it is larger than the relay's SIZE (the relay would answer 552,
    /// RFC 1870 6.1), or it needs an extension that the relay does not offer.
    fn mail_from_parameters(&self, envelope: &Envelope) -> Result<Parameters<'static>, Reason> {
        let mut parameters = Parameters::new();
        if self.is_too_large(envelope) {
            let limit = self.extensions.size;
            tracing::warn!(size = envelope.size, limit, "a message has more bytes than a mail relay accepts");
            let code = ReplyCode::new(552).map(|code| code.with_kind(&TOO_LARGE));
            return Err(code.map_or(Reason::declared(&TOO_LARGE), Reason::Code));
        }
        if self.extensions.has_capability(EXT_SIZE) {
            parameters.add((String::from("SIZE"), envelope.size.to_string()));
        }
        if let Some(reason) = self.missing_extension(envelope) {
            return Err(reason);
        }
        if envelope.is_8bit {
            parameters.add((String::from("BODY"), String::from("8BITMIME")));
        }
        if envelope.needs_smtputf8 {
            parameters.add(String::from("SMTPUTF8"));
        }
        Ok(parameters)
    }

    /// Whether the connection can carry another message: both sides know that the last transaction is over, and no
    /// bytes are outstanding.
    pub(crate) fn is_reusable(&self) -> bool {
        matches!(self.state, TransactionState::Ready | TransactionState::Refused) && self.client.stream.is_idle()
    }
}
