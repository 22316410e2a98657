//! A stream between mail-send and the relay that lets only whole, well-formed replies through.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use postrider_actors::internal::EnhancedStatus;
use postrider_actors::{Reason, ReplyCode};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::reply::{MalformedReplyError, ReplyReader};
use crate::channels::mail::relays::hint::RefusalHint;
use crate::channels::mail::relays::judge::{RelaySendError, SmtpStep};
use crate::outbound::refusal_log;

/// The error that ended the session. It is the inner error of the I/O error that the guard returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SmtpStreamError {
    /// Bytes that are not a reply, or that answer no command.
    #[error("the relay's answer is not valid SMTP")]
    Protocol,
    /// The relay closed the connection.
    #[error("the relay closed the connection")]
    Closed,
    /// The relay announced that it ends the session (RFC 5321 3.8).
    #[error("the relay is shutting down")]
    ShuttingDown,
}

impl SmtpStreamError {
    pub(crate) fn reason(self) -> Reason {
        match self {
            Self::Protocol => Reason::Protocol,
            Self::Closed => Reason::Connection,
            Self::ShuttingDown => ReplyCode::new(421).map_or(Reason::Connection, Reason::Code),
        }
    }
}

impl From<SmtpStreamError> for io::Error {
    fn from(error: SmtpStreamError) -> Self {
        Self::other(error)
    }
}

impl From<MalformedReplyError> for SmtpStreamError {
    fn from(_: MalformedReplyError) -> Self {
        Self::Protocol
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum NextSpeaker {
    /// A command has been written, or the greeting is awaited.
    Relay,
    /// The reply has been handed out. The client writes next, and the relay may send nothing before that.
    Client,
}

/// Allows one reply to each command. If the relay sends more before the next command, the reply still counts but the
/// next write fails, so that the extra bytes are never read as the reply to that command.
pub(crate) struct GuardedStream<S> {
    stream: S,
    next_speaker: NextSpeaker,
    reader: ReplyReader,
    /// Bytes read from the relay and not parsed yet.
    input: Vec<u8>,
    /// The part of a whole reply that has not been handed out yet.
    output: Vec<u8>,
    /// The hint of the last reply.
    hint: Option<RefusalHint>,
    /// The enhanced status code of the last reply.
    status: Option<EnhancedStatus>,
    /// The start of the last reply as the relay sent it, for the log of refusals.
    text: Vec<u8>,
    /// A reply has shown that the relay is Exim.
    pub(crate) is_exim: bool,
}

impl<S> GuardedStream<S> {
    /// A new connection, on which the relay speaks first.
    pub(crate) fn awaiting_greeting(stream: S) -> Self {
        let reader = ReplyReader::default();
        let input = Vec::new();
        let output = Vec::new();
        Self {
            stream,
            next_speaker: NextSpeaker::Relay,
            reader,
            input,
            output,
            hint: None,
            status: None,
            text: Vec::new(),
            is_exim: false,
        }
    }

    /// A connection whose TLS has just been set up after STARTTLS, on which the client speaks first.
    pub(crate) fn after_start_tls(stream: S) -> Self {
        Self { next_speaker: NextSpeaker::Client, ..Self::awaiting_greeting(stream) }
    }

    /// Whether no bytes of the relay are left and no reply is outstanding.
    pub(crate) fn is_idle(&self) -> bool {
        self.next_speaker == NextSpeaker::Client && self.input.is_empty() && self.output.is_empty()
    }

    /// Lets the next read take the reply to the next command of a group that was written at once.
    pub(crate) fn expect_next_reply(&mut self) {
        self.next_speaker = NextSpeaker::Relay;
        self.hint = None;
        self.status = None;
        self.text.clear();
    }

    /// The failure of `step`, with the hint of the reply to the last command. Logs the text of a refusal.
    pub(crate) fn report_failure(&self, step: SmtpStep, reason: Reason) -> RelaySendError {
        if matches!(reason, Reason::Code(_)) {
            refusal_log::write(step_name(step), &self.text);
        }
        let status = self.status.filter(|_| matches!(reason, Reason::Code(_)));
        RelaySendError { status, ..RelaySendError::new(step, reason, self.hint) }
    }

    /// The inner stream, for a TLS handshake.
    ///
    /// # Errors
    /// [`SmtpStreamError::Protocol`] if bytes in clear follow the reply (RFC 3207 4.2).
    pub(crate) fn into_inner(self) -> Result<S, SmtpStreamError> {
        if self.is_idle() { Ok(self.stream) } else { Err(SmtpStreamError::Protocol) }
    }

    /// Feeds input to the reader up to the end of a reply.
    fn parse_input(&mut self) -> Result<(), SmtpStreamError> {
        let mut taken = 0;
        for byte in &self.input {
            taken += 1;
            if self.text.len() < refusal_log::MAX_BYTES {
                self.text.push(*byte);
            }
            if let Some(reply) = self.reader.push(*byte)? {
                self.output = reply.wire;
                self.hint = reply.hint;
                self.status = reply.status;
                self.is_exim |= reply.is_from_exim;
                break;
            }
        }
        self.input.drain(..taken);
        Ok(())
    }
}

const fn step_name(step: SmtpStep) -> &'static str {
    match step {
        SmtpStep::Connect | SmtpStep::Greeting => "greeting",
        SmtpStep::Login => "AUTH",
        SmtpStep::Mail => "MAIL",
        SmtpStep::Rcpt => "RCPT",
        SmtpStep::Data => "DATA",
        SmtpStep::EndOfData => "message",
    }
}

impl<S: AsyncRead + Unpin> GuardedStream<S> {
    fn poll_fill(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut bytes = [0; 4096];
        let mut buffer = ReadBuf::new(&mut bytes);
        ready!(Pin::new(&mut self.stream).poll_read(cx, &mut buffer))?;
        if buffer.filled().is_empty() {
            return Poll::Ready(Err(SmtpStreamError::Closed.into()));
        }
        self.input.extend_from_slice(buffer.filled());
        Poll::Ready(Ok(()))
    }

    /// Checks before a command that the relay has sent nothing since its last reply.
    fn check_no_unsolicited_input(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        if self.input.is_empty()
            && let Poll::Ready(read) = self.poll_fill(cx)
        {
            read?;
        }
        match self.input.as_slice() {
            [] => Ok(()),
            [b'4', b'2', b'1', ..] => {
                self.text.clone_from(&self.input);
                Err(SmtpStreamError::ShuttingDown.into())
            }
            _ => Err(SmtpStreamError::Protocol.into()),
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for GuardedStream<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.next_speaker == NextSpeaker::Client {
            return Poll::Ready(Err(SmtpStreamError::Protocol.into())); // mail-send reads on after a whole reply
        }
        while this.output.is_empty() {
            if this.input.is_empty() {
                ready!(this.poll_fill(cx))?;
            }
            this.parse_input()?;
        }
        let count = this.output.len().min(buffer.remaining());
        buffer.put_slice(&this.output[..count]);
        this.output.drain(..count);
        if this.output.is_empty() {
            this.next_speaker = NextSpeaker::Client;
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for GuardedStream<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        if this.next_speaker == NextSpeaker::Client {
            this.check_no_unsolicited_input(cx)?;
            this.expect_next_reply();
        }
        Pin::new(&mut this.stream).poll_write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(cx)
    }
}
