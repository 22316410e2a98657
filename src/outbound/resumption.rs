//! Resumes TLS sessions, so that a new connection to a known server needs neither its signature nor a check of its
//! certificate.
//!
//! A resumed session brings new tickets, so a certificate might never be checked again. All sessions are therefore
//! forgotten at intervals.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rustls::ClientConfig;
use rustls::client::Resumption;
use rustls::pki_types::ServerName;
use tokio::time::Instant;
use tokio_rustls::TlsConnector;

use crate::model::mutex::IgnorePoison;

const MAX_SESSION_AGE: Duration = Duration::from_secs(600);
/// rustls reckons eight for each name.
const MAX_SESSIONS: usize = 4096;

pub(super) struct ResumingConnector {
    /// It resumes nothing.
    plain: TlsConnector,
    sessions: Mutex<Option<Sessions>>,
}

struct Sessions {
    connector: TlsConnector,
    began_at: Instant,
    /// The names that have completed a handshake, and whether their sessions may be resumed.
    may_resume: HashMap<ServerName<'static>, bool>,
}

impl ResumingConnector {
    pub(super) fn new(config: ClientConfig) -> Self {
        Self { plain: TlsConnector::from(Arc::new(config)), sessions: Mutex::default() }
    }

    /// The connector, and whether it may offer a session.
    pub(super) fn for_name(&self, name: &ServerName<'static>) -> (TlsConnector, bool) {
        self.with_sessions(|sessions| match sessions.may_resume.get(name) {
            Some(false) => (self.plain.clone(), false),
            known => (sessions.connector.clone(), known.is_some()),
        })
    }

    pub(super) fn note_success(&self, name: &ServerName<'static>) {
        self.with_sessions(|sessions| _ = sessions.may_resume.entry(name.clone()).or_insert(true));
    }

    /// Offers this name no session for now. Some servers give out tickets, and then end each handshake that has one.
    pub(super) fn stop_resuming(&self, name: &ServerName<'static>) {
        self.with_sessions(|sessions| sessions.may_resume.insert(name.clone(), false));
    }

    fn with_sessions<T>(&self, access: impl FnOnce(&mut Sessions) -> T) -> T {
        let mut sessions = self.sessions.locked();
        sessions.take_if(|sessions| sessions.began_at.elapsed() >= MAX_SESSION_AGE);

        access(sessions.get_or_insert_with(|| {
            let mut config = ClientConfig::clone(self.plain.config());
            config.resumption = Resumption::in_memory_sessions(MAX_SESSIONS);
            Sessions { connector: Arc::new(config).into(), began_at: Instant::now(), may_resume: HashMap::new() }
        }))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use rustls::crypto::aws_lc_rs;
    use rustls::pki_types::PrivatePkcs8KeyDer;
    use rustls::{HandshakeKind, ServerConfig};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio_rustls::TlsAcceptor;

    use super::*;
    use crate::outbound::tls::client_config;

    #[tokio::test(start_paused = true)]
    async fn sessions_are_resumed_until_they_are_ten_minutes_old_or_a_handshake_has_failed() {
        let certified = rcgen::generate_simple_self_signed(["hooks.example".to_owned()]).unwrap();
        let pinned = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&pinned, certified.cert.pem()).unwrap();
        let connector = ResumingConnector::new(client_config(Some(pinned.path())).unwrap());

        let key = PrivatePkcs8KeyDer::from(certified.signing_key.serialize_der());
        let server = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
        let server = server.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
        let server = server.with_single_cert(vec![certified.cert.der().clone()], key.into()).unwrap();
        let acceptor = TlsAcceptor::from(Arc::new(server));

        let (full, resumed) = (HandshakeKind::Full, HandshakeKind::Resumed);
        let name = ServerName::try_from("hooks.example").unwrap();
        assert!(!connector.for_name(&name).1, "there is no session to offer");

        for (fails, expected) in [
            (false, full),
            (false, resumed),
            (false, resumed),
            (false, full),
            (true, full),
            (false, full),
            (false, full),
            (false, resumed),
        ] {
            if fails {
                connector.stop_resuming(&name);
            }
            let (near, far) = tokio::io::duplex(1 << 16);
            let (client, server) =
                tokio::join!(connector.for_name(&name).0.connect(name.clone(), near), acceptor.accept(far));
            let (mut client, mut server) = (client.unwrap(), server.unwrap());
            connector.note_success(&name);
            // The tickets come before the first byte.
            server.write_u8(1).await.unwrap();
            client.read_u8().await.unwrap();

            assert_eq!(client.get_ref().1.handshake_kind(), Some(expected));
            tokio::time::advance(Duration::from_secs(200)).await;
        }
    }
}
