//! Records a logout through the SQL functions that hosts in other languages call.

use std::fmt::{self, Display};

use postrider_actors::TraceParent;
use serde::Serialize;

use crate::keys::signing::SigningAlgorithm;
use crate::queue::record::{Refusal, Statement};

const LOG_OUT_URI_SQL: &str = "select postrider.try_call(parameters => array[$1::pg_catalog.text],
    statement => 'select postrider.call_with_json(''log_out_client'', $1)')::pg_catalog.text as result";

const LOG_OUT_REGISTERED_SQL: &str = "select postrider.try_call(parameters => array[$1::pg_catalog.text],
    statement => 'select postrider.call_with_json(''log_out'', $1)')::pg_catalog.text as result";

/// Tells clients by OpenID Connect Back-Channel Logout that a subject or one of its sessions has ended. It needs a
/// [`subject`](Self::subject), a [`session`](Self::session) or both. `Debug` shows no part of it.
///
/// ```
/// let user: i64 = 7;
/// let logout = postrider::Logout::client("shop", "https://shop.example/logout").subject(user).session("s1");
/// ```
#[derive(Clone)]
#[must_use]
pub struct Logout(LogoutArguments);

#[derive(Clone, Default, Serialize)]
struct LogoutArguments {
    client: Option<String>,
    uri: Option<String>,
    subject: Option<String>,
    session: Option<String>,
    algorithm: Option<&'static str>,
    traceparent: Option<String>,
}

impl Logout {
    /// For a client in your own tables, with its `backchannel_logout_uri`.
    #[doc(alias = "log_out_client")]
    pub fn client(id: impl Display, uri: impl Into<String>) -> Self {
        Self(LogoutArguments { uri: Some(uri.into()), ..Self::registered_client(id).0 })
    }

    /// For one client that is registered with Postrider. If it is unknown or has no logout URI, there is no delivery.
    pub fn registered_client(id: impl Display) -> Self {
        Self(LogoutArguments { client: Some(id.to_string()), ..LogoutArguments::default() })
    }

    /// For every client that is registered with Postrider and has a logout URI.
    #[doc(alias = "log_out")]
    pub fn registered_clients() -> Self {
        Self(LogoutArguments::default())
    }

    /// Sets the `sub` of the ID tokens that you issued: a number, a UUID or any other text.
    pub fn subject(self, sub: impl Display) -> Self {
        Self(LogoutArguments { subject: Some(sub.to_string()), ..self.0 })
    }

    /// Sets the `sid` of the ID tokens that you issued. Without it, a client ends all sessions of the subject.
    pub fn session(self, sid: impl Display) -> Self {
        Self(LogoutArguments { session: Some(sid.to_string()), ..self.0 })
    }

    /// Sets the algorithm for a [`client`](Self::client). The default is that of the first signing key, or ES256 in a
    /// process without keys. A registered client has its own, so this is refused there.
    #[doc(alias = "algorithm")]
    pub fn signed_with(self, algorithm: SigningAlgorithm) -> Self {
        Self(LogoutArguments { algorithm: Some(algorithm.as_str()), ..self.0 })
    }

    /// Passes the host's trace on to the clients, as [`Recorder::within`](crate::Recorder::within) does.
    #[doc(alias = "traceparent")]
    pub fn within(self, traceparent: Option<TraceParent>) -> Self {
        Self(LogoutArguments { traceparent: traceparent.map(|parent| parent.to_string()), ..self.0 })
    }

    pub(crate) fn into_statement(self, default: Option<SigningAlgorithm>) -> Result<Statement, Refusal> {
        let Self(mut arguments) = self;
        if arguments.uri.is_some() {
            arguments.algorithm = arguments.algorithm.or(default.map(SigningAlgorithm::as_str));
            return Statement::new(LOG_OUT_URI_SQL, &arguments);
        }
        if arguments.algorithm.is_some() {
            let rule = "a registered client has its own algorithm: leave out signed_with, or use Logout::client";
            return Err(Refusal::new(Refusal::INVALID_SQLSTATE, rule));
        }
        Statement::new(LOG_OUT_REGISTERED_SQL, &arguments)
    }
}

impl fmt::Debug for Logout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Logout").finish_non_exhaustive()
    }
}
