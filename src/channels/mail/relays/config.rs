//! The settings for relays, checked before the first message is sent.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use super::names::is_valid_ehlo_name;
use super::relay::{Relay, Security};
use crate::outbound::TlsSetupError;

/// The settings for handing messages to relays.
#[derive(Debug, Clone)]
pub struct SmtpConfig {
    /// The relays in order of preference; at least one.
    pub relays: Vec<Relay>,
    /// The name of this client in EHLO (RFC 5321 4.1.1.1): a fully qualified name, or an address literal.
    pub helo: String,
    /// A PEM file of certificates to trust in addition to the platform's: roots, or the certificates of single servers.
    pub extra_roots: Option<PathBuf>,
    /// The name server to ask for relays' names. `None` means the machine's own way, with /etc/hosts and search
    /// suffixes.
    pub name_server: Option<SocketAddr>,
    /// Allows `smtp+plain` relays on other machines. Anyone on the way can then read and change the messages. A login
    /// is never sent this way.
    pub allow_plain_to_any_host: bool,
    /// The time that a relay has to open a session, and again to ask for the message. 9.5 s by default. Outside a
    /// channel it is also the limit for the whole call. Keep it below the 10 s that the engine gives an attempt at
    /// first.
    pub total_timeout: Duration,
    /// The limits for the steps of an attempt, all within the total.
    pub stage_timeouts: StageTimeouts,
    /// The limits for reusing a connection.
    pub connections: ConnectionLimits,
}

/// Further limits for single steps before the message. Each is an hour by default, so that only
/// [`SmtpConfig::total_timeout`] counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StageTimeouts {
    /// For the look-up and all connects together.
    pub connect: Duration,
    /// For the TLS handshake.
    pub tls: Duration,
    /// For each reply up to the one to DATA.
    pub reply: Duration,
}

impl Default for StageTimeouts {
    fn default() -> Self {
        let hour = Duration::from_secs(3600);
        Self { connect: hour, tls: hour, reply: hour }
    }
}

/// The limits for using one connection for several messages. At the first limit the connection is closed with QUIT.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConnectionLimits {
    /// The most messages over one connection. 100 by default. Exim gets 10 at most.
    pub messages: u32,
    /// The longest time since the connection was made. 5 min by default.
    pub age: Duration,
    /// The longest time since the last message. 30 s by default. Zero gives every message a connection of its own.
    pub idle: Duration,
}

impl Default for ConnectionLimits {
    fn default() -> Self {
        Self { messages: 100, age: Duration::from_secs(300), idle: Duration::from_secs(30) }
    }
}

const DEFAULT_TOTAL_TIMEOUT: Duration = Duration::from_millis(9500);

impl SmtpConfig {
    /// The default settings for `relays`, with `helo` as the client's name in EHLO.
    pub fn new(relays: Vec<Relay>, helo: impl Into<String>) -> Self {
        Self {
            relays,
            helo: helo.into(),
            extra_roots: None,
            name_server: None,
            allow_plain_to_any_host: false,
            total_timeout: DEFAULT_TOTAL_TIMEOUT,
            stage_timeouts: StageTimeouts::default(),
            connections: ConnectionLimits::default(),
        }
    }

    pub(super) fn check(&self) -> Result<(), SmtpSetupError> {
        if self.relays.is_empty() {
            return Err(SmtpSetupError::NoRelay);
        }
        if !is_valid_ehlo_name(&self.helo) {
            return Err(SmtpSetupError::Helo);
        }
        let StageTimeouts { connect, tls, reply } = self.stage_timeouts;
        if [self.total_timeout, connect, tls, reply].iter().any(Duration::is_zero) {
            return Err(SmtpSetupError::Timeout);
        }
        if self.connections.messages == 0 {
            return Err(SmtpSetupError::Messages);
        }
        self.relays.iter().enumerate().try_for_each(|(index, relay)| self.check_relay(index, relay))
    }

    fn check_relay(&self, index: usize, relay: &Relay) -> Result<(), SmtpSetupError> {
        if relay.security() != Security::Plain {
            return if relay.server_name().is_some() { Ok(()) } else { Err(SmtpSetupError::TlsName { index }) };
        }
        match relay.loopback_addresses() {
            Some(_) => Ok(()),
            None if relay.login().is_some() => Err(SmtpSetupError::LoginInClear { index }),
            None if self.allow_plain_to_any_host => Ok(()),
            None => Err(SmtpSetupError::PlainToOtherHost { index }),
        }
    }
}

/// The fault of settings that cannot be used. Each names the setting, and none shows a login.
#[derive(Debug, thiserror::Error)]
pub enum SmtpSetupError {
    /// The list of relays is empty.
    #[error("relays: name at least one")]
    NoRelay,
    /// The EHLO name is neither a fully qualified name nor an address literal.
    #[error("helo: expected a fully qualified name, or an address literal such as [192.0.2.1]")]
    Helo,
    /// A timeout is zero.
    #[error("total_timeout and stage_timeouts must be longer than zero")]
    Timeout,
    /// The limit of messages over one connection is zero.
    #[error("connections.messages must be at least 1")]
    Messages,
    /// No certificate can carry the relay's name.
    #[error("relays[{index}]: no TLS certificate can be issued for this host name")]
    TlsName {
        /// The relay's position in the list, from 0.
        index: usize,
    },
    /// The relay is on another machine and the connection has no TLS.
    #[error("relays[{index}]: smtp+plain is only for relays on this machine, unless allow_plain_to_any_host is set")]
    PlainToOtherHost {
        /// The relay's position in the list, from 0.
        index: usize,
    },
    /// A login would go to another machine without TLS, which no setting allows (RFC 4954 4).
    #[error("relays[{index}]: smtp+plain would send the password in clear over the network; use smtps or smtp")]
    LoginInClear {
        /// The relay's position in the list, from 0.
        index: usize,
    },
    /// The root certificates or the TLS configuration.
    #[error("extra_roots")]
    Tls(#[from] TlsSetupError),
    /// Never returned: without a usable name server, 127.0.0.1 is asked, as the C library does. It stays for programs
    /// that match it.
    #[error("name_server: cannot set up name resolution")]
    Resolver {
        /// The cause.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
}
