//! The errors that stop a demo before its end.

use std::io;

use postrider::host::subsystem::SetupError;
use postrider::identity::{ActError, RegistrationError, RevokeError};
use postrider::keys::signing::{CryptographyFailed, SigningKeysError};
use postrider::outbound::HttpsSetupError;
use postrider::queue::pooler::SessionError;
use postrider::queue::{MigrateError, OperateError};

use super::mail::MailSetupError;

/// Why the demo stopped. Everything that it had started has ended.
#[derive(Debug, thiserror::Error)]
pub enum DemoError {
    /// The database cannot be reached.
    #[error("cannot reach the database")]
    Unreachable(#[source] sqlx::Error),
    /// The database is behind a pooler whose sessions do not last, or it accepts only one connection.
    #[error(transparent)]
    Session(SessionError),
    /// The schema could not be brought up to date.
    #[error(transparent)]
    Migrate(#[from] MigrateError),
    /// A query failed.
    #[error("database error")]
    Database(#[from] sqlx::Error),
    /// The database has pending deliveries of other programs. The demo would send them, signed with throw-away keys.
    #[error(
        "the database has {0} pending deliveries of other programs, which the demo would send: use another database"
    )]
    NotItsOwn(
        /// Pending deliveries that are not a demo's.
        usize,
    ),
    /// The database has active accounts that no demo created. The demo's announcements would go to them.
    #[error(
        "the database has {0} active accounts of other programs, which the demo would send e-mail to: use another database"
    )]
    NotItsOwnAccounts(
        /// Active accounts that are not a demo's.
        usize,
    ),
    /// Another demo holds the lock. Two demos would send each other's deliveries.
    #[error("another demo is running on this database: wait until it ends, or use another database")]
    AnotherRuns,
    /// A pending delivery of an earlier demo could not be cancelled.
    #[error("cannot cancel the deliveries of an earlier demo")]
    Leftover(#[from] OperateError),
    /// The throw-away certificates could not be generated.
    #[error("cannot create the receivers' certificates")]
    Certificates(#[from] rcgen::Error),
    /// The temporary folder for the root certificate could not be created.
    #[error("cannot create a folder for the receivers' root certificate")]
    TemporaryFolder(#[source] io::Error),
    /// The receivers' TLS configuration was refused.
    #[error("cannot set up the receivers' TLS")]
    Tls(#[from] rustls::Error),
    /// A receiver or the mailbox could not listen.
    #[error("a receiver cannot listen on {host}")]
    Listen {
        /// The address.
        host: &'static str,
        /// The system's error.
        source: io::Error,
    },
    /// The keys that sign logout tokens could not be generated.
    #[error(transparent)]
    Keys(#[from] CryptographyFailed),
    /// The signing keys do not form a key set.
    #[error(transparent)]
    KeySet(#[from] SigningKeysError),
    /// The outbound HTTPS client could not be set up.
    #[error(transparent)]
    Https(#[from] HttpsSetupError),
    /// The subsystem did not start.
    #[error(transparent)]
    Subsystem(#[from] SetupError),
    /// A client could not be registered.
    #[error(transparent)]
    Registration(#[from] RegistrationError),
    /// Sessions could not be ended.
    #[error(transparent)]
    Revoke(#[from] RevokeError),
    /// The mail channels could not be made.
    #[error(transparent)]
    Mail(#[from] MailSetupError),
    /// An operation on accounts, addresses or announcements failed.
    #[error(transparent)]
    Act(#[from] ActError),
    /// The output cannot be written, for example because the reader of a pipe is gone.
    #[error("cannot write the demo's output")]
    Output(#[source] io::Error),
}

impl From<SessionError> for DemoError {
    fn from(error: SessionError) -> Self {
        match error {
            SessionError::Unreachable(source) => Self::Unreachable(source),
            error => Self::Session(error),
        }
    }
}

impl From<postrider_actors::ConfigError> for DemoError {
    fn from(error: postrider_actors::ConfigError) -> Self {
        Self::Subsystem(SetupError::Config(error))
    }
}
