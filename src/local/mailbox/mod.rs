//! A mail server that keeps every message in memory.
//!
//! A host needs it only in tests, to read the mail that Postrider has sent.

mod received;

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

pub use self::received::Received;
use super::listener::{bind_loopback, spawn_accept_loop};
use crate::model::mutex::IgnorePoison;

/// More than the largest mail has when it is encoded.
const MAX_MESSAGE_BYTES: usize = 64 * 1024 * 1024;
const MAX_LINE_BYTES: u64 = 4096;
const EHLO_REPLY: &str = "250-mailbox.example.com\r\n250-PIPELINING\r\n250-8BITMIME\r\n250-SMTPUTF8\r\n250 AUTH PLAIN";

#[derive(Default)]
struct MailboxState {
    received: Mutex<Vec<Received>>,
    refusals: Mutex<HashMap<String, RecipientRefusal>>,
    /// The credentials that AUTH PLAIN must send. If empty, no login is needed.
    login: Mutex<String>,
    connections: AtomicUsize,
    down: AtomicBool,
    replies_to_drop: AtomicUsize,
    reply_delay: Mutex<Duration>,
    changed: Notify,
}

/// The reply for a refused recipient, and whether it is used only once.
#[derive(Clone)]
struct RecipientRefusal {
    reply: String,
    once: bool,
}

impl MailboxState {
    fn should_drop_reply(&self) -> bool {
        let one_less = |left: usize| left.checked_sub(1);
        self.replies_to_drop.try_update(Ordering::SeqCst, Ordering::SeqCst, one_less).is_ok()
    }

    fn store(&self, received: Received) {
        self.received.locked().push(received);
        self.changed.notify_one();
    }

    /// The reply to RCPT if the recipient is refused.
    fn next_refusal(&self, recipient: &str) -> Option<String> {
        let mut refusals = self.refusals.locked();
        let refusal = refusals.get(recipient)?.clone();
        if refusal.once {
            refusals.remove(recipient);
        }
        Some(refusal.reply)
    }
}

/// A mail server on loopback that keeps every message in memory. Dropping it ends the server and its connections.
pub struct Mailbox {
    address: SocketAddr,
    state: Arc<MailboxState>,
    _accept_loop: JoinSet<()>,
}

impl std::fmt::Debug for Mailbox {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Mailbox").field("address", &self.address).finish_non_exhaustive()
    }
}

impl Mailbox {
    /// Starts the server on 127.0.0.1, at a port that the system chooses. With `tls`, connections use TLS from the
    /// first byte.
    ///
    /// # Errors
    /// If no port is free.
    pub async fn start(tls: Option<TlsAcceptor>) -> io::Result<Self> {
        Self::spawn(bind_loopback().await?, tls)
    }

    fn spawn(listener: TcpListener, tls: Option<TlsAcceptor>) -> io::Result<Self> {
        let address = listener.local_addr()?;
        let state = Arc::<MailboxState>::default();
        let shared = Arc::clone(&state);
        let listening =
            spawn_accept_loop(listener, move |stream| handle_connection(stream, tls.clone(), Arc::clone(&shared)));
        Ok(Self { address, state, _accept_loop: listening })
    }

    /// The address and port of the server.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// All accepted messages, in the order of arrival.
    pub fn received(&self) -> Vec<Received> {
        self.state.received.locked().clone()
    }

    /// Returns the accepted messages and forgets them.
    pub fn take(&self) -> Vec<Received> {
        std::mem::take(&mut *self.state.received.locked())
    }

    /// The accepted messages for one recipient.
    pub fn received_by(&self, address: &str) -> Vec<Received> {
        self.state.received.locked().iter().filter(|received| received.to == address).cloned().collect()
    }

    /// The number of connections so far.
    pub fn connections(&self) -> usize {
        self.state.connections.load(Ordering::SeqCst)
    }

    /// Refuses every RCPT for `address` with `code` from now on.
    pub fn refuse(&self, address: &str, code: u16) {
        self.refuse_saying(address, &format!("{code} not here"));
    }

    /// Answers every RCPT for `address` with this line from now on.
    pub fn refuse_saying(&self, address: &str, reply: &str) {
        self.state
            .refusals
            .locked()
            .insert(address.to_owned(), RecipientRefusal { reply: reply.to_owned(), once: false });
    }

    /// Refuses the next RCPT for `address` with `code` and accepts later ones, as a greylisting server does.
    ///
    /// After a 4xx on a used connection, Postrider tries a new one within the same attempt. To keep a mail waiting, use
    /// [`set_down`](Self::set_down).
    pub fn refuse_once(&self, address: &str, code: u16) {
        self.state
            .refusals
            .locked()
            .insert(address.to_owned(), RecipientRefusal { reply: format!("{code} not here"), once: true });
    }

    /// Requires this login by AUTH PLAIN (RFC 4616) from now on.
    pub fn require_login(&self, user: &str, password: &str) {
        *self.state.login.locked() = BASE64_STANDARD.encode(format!("\0{user}\0{password}"));
    }

    /// Waits for the next message. Returns at once if one arrived since the last call.
    pub async fn changed(&self) {
        self.state.changed.notified().await;
    }

    /// Accepts the next `messages` messages, but disconnects instead of confirming them.
    pub fn lose_answers(&self, messages: usize) {
        self.state.replies_to_drop.store(messages, Ordering::SeqCst);
    }

    /// Waits for `time` before it confirms a message, from now on.
    pub fn answer_after(&self, time: Duration) {
        *self.state.reply_delay.locked() = time;
    }

    /// Takes the server down or brings it back. While it is down, it closes each new connection at once and each open
    /// one at its next command.
    pub fn set_down(&self, down: bool) {
        self.state.down.store(down, Ordering::SeqCst);
    }
}

async fn handle_connection(stream: TcpStream, tls: Option<TlsAcceptor>, state: Arc<MailboxState>) -> io::Result<()> {
    if state.down.load(Ordering::SeqCst) {
        return Ok(());
    }
    // Otherwise the second reply to a group of commands would wait for the client's delayed ACK.
    stream.set_nodelay(true)?;
    let connection = state.connections.fetch_add(1, Ordering::SeqCst);
    match tls {
        Some(tls) => run_smtp_session(tls.accept(stream).await?, &state, connection).await,
        None => run_smtp_session(stream, &state, connection).await,
    }
}

async fn run_smtp_session(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    state: &MailboxState,
    connection: usize,
) -> io::Result<()> {
    let mut stream = BufReader::new(stream);
    let mut from = None;
    let mut to = None;
    let mut logged_in = false;

    write_reply(&mut stream, "220 mailbox.example.com ESMTP").await?;
    while let Some(line) = read_line(&mut stream).await? {
        if state.down.load(Ordering::SeqCst) {
            return Ok(());
        }

        let command = line.get(..4).unwrap_or_default().to_ascii_uppercase();
        let reply = match command.as_str() {
            "EHLO" => EHLO_REPLY,
            "AUTH" => {
                let required_login = state.login.locked().clone();
                logged_in = required_login.is_empty() || line.split(' ').nth(2) == Some(&required_login);
                if logged_in { "235 2.7.0 ok" } else { "535 5.7.8 who is this?" }
            }
            "MAIL" if !logged_in && !state.login.locked().is_empty() => "530 5.7.0 log in first",
            "MAIL" => {
                (from, to) = (parse_envelope_address(&line), None);
                "250 2.1.0 ok"
            }
            "RCPT" => {
                let recipient = parse_envelope_address(&line);
                if let Some(refusal) = recipient.as_deref().and_then(|recipient| state.next_refusal(recipient)) {
                    write_reply(&mut stream, &refusal).await?;
                    continue;
                }
                to = recipient;
                "250 2.1.5 ok"
            }
            "DATA" => {
                let (Some(from), Some(to)) = (from.take(), to.take()) else {
                    write_reply(&mut stream, "503 5.5.1 MAIL and RCPT first").await?;
                    continue;
                };

                write_reply(&mut stream, "354 go on").await?;
                let bytes = read_message(&mut stream).await?;
                state.store(Received { from, to, bytes, connection });

                if state.should_drop_reply() {
                    return Ok(());
                }
                let reply_delay = *state.reply_delay.locked();
                tokio::time::sleep(reply_delay).await;
                "250 2.0.0 kept"
            }
            "RSET" | "NOOP" => {
                (from, to) = (None, None);
                "250 2.0.0 ok"
            }
            "QUIT" => return write_reply(&mut stream, "221 2.0.0 bye").await,
            _ => "502 5.5.2 no such command",
        };
        write_reply(&mut stream, reply).await?;
    }
    Ok(())
}

async fn write_reply(stream: &mut (impl AsyncWrite + Unpin), reply: &str) -> io::Result<()> {
    stream.write_all(format!("{reply}\r\n").as_bytes()).await?;
    stream.flush().await
}

/// Reads a line and removes its line break. Returns `None` at the end of the connection.
async fn read_line(stream: &mut (impl AsyncBufReadExt + Unpin)) -> io::Result<Option<String>> {
    let mut line = Vec::new();
    let read = (&mut *stream).take(MAX_LINE_BYTES).read_until(b'\n', &mut line).await?;
    Ok((read > 0).then(|| String::from_utf8_lossy(&line).trim_end().to_owned()))
}

/// Reads a message up to the line with a single dot, and removes dot-stuffing (RFC 5321 4.5.2).
async fn read_message(stream: &mut (impl AsyncBufReadExt + Unpin)) -> io::Result<Vec<u8>> {
    let mut message = Vec::new();
    loop {
        let start = message.len();
        if (&mut *stream).take(MAX_LINE_BYTES).read_until(b'\n', &mut message).await? == 0 || start > MAX_MESSAGE_BYTES
        {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if &message[start..] == b".\r\n" {
            message.truncate(start);
            return Ok(message);
        }
        if message[start..].starts_with(b".") {
            message.remove(start);
        }
    }
}

/// The address between the angle brackets.
fn parse_envelope_address(line: &str) -> Option<String> {
    let (_, rest) = line.split_once('<')?;
    Some(rest.split_once('>')?.0.to_owned())
}
