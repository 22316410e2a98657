//! The local receivers, and the switches that make them misbehave. They count each message and keep none.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::Router;
use axum::body::Bytes;
use axum::http::{HeaderMap, StatusCode};
use postrider::channels::webhook::{EndpointSettings, Endpoints};
use postrider::identity::{NewClient, register_client};
use postrider::local::ca::Ca;
use postrider::local::https::Server;
use postrider::local::mailbox::Mailbox;
use postrider::{Settings, receivers};
use serde_json::Value;
use sqlx::PgConnection;
use tokio::sync::oneshot;
use uuid::Uuid;

use super::peer::Peer;
use super::tally::Tally;
use crate::demo::logout::{ALGORITHM, LogoutDemo, verify_logout_token};
use crate::demo::mail::MailDemo;
use crate::demo::webhooks::WebhookDemo;
use crate::demo::{LOOPBACK, Result, database, policy_allowing};

/// The reaction of an HTTPS receiver to the one request that it catches.
#[derive(Clone, Copy)]
pub(super) enum Trap {
    /// Takes the message, but answers only when the [`CaughtRequest`] is dropped.
    Stall,
    /// Answers 400.
    Refuse,
}

pub(super) struct CaughtRequest {
    pub(super) id: Uuid,
    release: oneshot::Sender<()>,
}

impl CaughtRequest {
    /// Whether the sender still waits for the answer.
    pub(super) fn is_open(&self) -> bool {
        !self.release.is_closed()
    }
}

#[derive(Default)]
struct Switches {
    down: BTreeSet<Peer>,
    traps: BTreeMap<Peer, (Trap, oneshot::Sender<CaughtRequest>)>,
}

/// The state that the HTTPS receivers share.
struct Handler {
    switches: Mutex<Switches>,
    jwks: Value,
    tally: Tally,
}

impl Handler {
    fn switches(&self) -> MutexGuard<'_, Switches> {
        self.switches.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn respond(&self, peer: Peer, headers: &HeaderMap, body: &[u8]) -> StatusCode {
        if self.switches().down.contains(&peer) {
            return StatusCode::SERVICE_UNAVAILABLE;
        }
        let id = if peer == Peer::Shop {
            let Some(claims) = verify_logout_token(body, &self.jwks, &peer.id()) else {
                return StatusCode::UNAUTHORIZED;
            };
            claims["jti"].as_str().and_then(|id| id.parse().ok())
        } else {
            headers.get("webhook-id").and_then(|id| id.to_str().ok()?.parse().ok())
        };
        let (release, released) = oneshot::channel();
        if let Some(Trap::Refuse) = id.and_then(|id| self.spring_trap(peer, CaughtRequest { id, release })) {
            return StatusCode::BAD_REQUEST;
        }
        self.tally.note_arrival(id);
        // Without a trap, `release` has been dropped already.
        let _ = released.await;
        StatusCode::OK
    }

    /// A trap lets repeats and the viewer's own messages pass, and ends when the script stops waiting for it.
    fn spring_trap(&self, peer: Peer, request: CaughtRequest) -> Option<Trap> {
        if self.tally.count_ids(&[request.id]).waiting == 0 {
            return None;
        }
        let (trap, script) = self.switches().traps.remove(&peer)?;
        script.send(request).is_ok().then_some(trap)
    }
}

pub(super) struct Receivers {
    relay: Mailbox,
    servers: Vec<(Peer, Server)>,
    handler: Arc<Handler>,
    /// The settings name its file.
    _ca: Ca,
}

impl Receivers {
    /// Starts the servers, and adds the settings of their channels.
    pub(super) async fn start(settings: &mut Settings, ca: Ca, tally: &Tally) -> Result<Self> {
        let jwks = LogoutDemo::new(settings)?.keys.jwks();
        let relay = MailDemo::new(settings, &ca).await?.server;
        WebhookDemo::new(settings)?;
        let handler = Arc::new(Handler { switches: Mutex::default(), jwks, tally: tally.clone() });
        let mut servers = Vec::new();
        for peer in [Peer::Shop, Peer::Acme, Peer::Globex] {
            let handler = Arc::clone(&handler);
            let respond =
                move |headers: HeaderMap, body: Bytes| async move { handler.respond(peer, &headers, &body).await };
            servers.push((peer, Server::start(ca.certify(&[LOOPBACK]), |_| Router::new().fallback(respond)).await?));
        }
        Ok(Self { relay, servers, handler, _ca: ca })
    }

    pub(super) async fn register(&self, connection: &mut PgConnection) -> Result<()> {
        let policy = policy_allowing([127, 0, 0, 1]);
        let by = database::operator("script")?;
        for (peer, server) in &self.servers {
            let url = format!("https://{}/{}", server.address(), peer.noun());
            if *peer == Peer::Shop {
                let client = NewClient {
                    id: &peer.id(),
                    name: peer.name(),
                    backchannel_logout_uri: Some(&url),
                    session_required: true,
                    algorithm: ALGORITHM,
                };
                register_client(connection, &client, &policy).await?;
            } else {
                let mut settings = EndpointSettings::default();
                settings.customer = Some(peer.id());
                receivers::add(&Endpoints, connection, Some(&url), &settings, &policy, &by).await?;
            }
        }
        Ok(())
    }

    /// Counts the e-mails that the relay has accepted since the last call.
    pub(super) fn collect_mail(&self) {
        for mail in self.relay.take() {
            let message_id = mail.field("Message-ID").unwrap_or_default();
            let id = message_id.trim_start_matches('<').split('@').next().and_then(|id| id.parse().ok());
            self.handler.tally.note_arrival(id);
        }
    }

    /// While it is down, the relay hangs up, and the others answer 503.
    pub(super) fn set_down(&self, peer: Peer, is_down: bool) {
        if peer == Peer::Relay {
            self.relay.set_down(is_down);
        } else if is_down {
            self.handler.switches().down.insert(peer);
        } else {
            self.handler.switches().down.remove(&peer);
        }
    }

    /// Waits for the next message to an HTTPS receiver.
    pub(super) async fn catch_request(&self, peer: Peer, trap: Trap) -> Option<CaughtRequest> {
        let (script, caught) = oneshot::channel();
        self.handler.switches().traps.insert(peer, (trap, script));
        caught.await.ok()
    }
}
