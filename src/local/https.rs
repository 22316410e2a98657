//! Local HTTPS servers: a [`Server`] for any router, and a [`Receiver`] that keeps requests and answers by a script.
//!
//! A host needs them only in tests, to play a webhook endpoint, an OIDC client or a provider's API.
//!
//! Needs the feature `cli`.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::body::Bytes;
use axum::http::{HeaderMap, Method, Uri};
use axum::response::{IntoResponse, Response};
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

use super::ca::Identity;
use super::listener::{bind_loopback, spawn_accept_loop};
use crate::model::mutex::IgnorePoison;

/// Serves a router over TLS.
pub struct Server {
    address: SocketAddr,
    _accept_loop: JoinSet<()>,
}

impl std::fmt::Debug for Server {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Server").field("address", &self.address).finish_non_exhaustive()
    }
}

/// Marks a response that is not sent: the server closes the connection instead.
#[derive(Clone)]
struct HangUpMarker;

impl Server {
    /// Starts the server. `router` gets the server's address, for pages that link to it.
    ///
    /// # Errors
    /// No port is free.
    pub async fn start(identity: Identity, router: impl FnOnce(SocketAddr) -> Router) -> io::Result<Self> {
        let listener = bind_loopback().await?;
        let address = listener.local_addr()?;
        Ok(Self::spawn(listener, address, identity, router(address)))
    }

    fn spawn(listener: TcpListener, address: SocketAddr, identity: Identity, router: Router) -> Self {
        let tls = TlsAcceptor::from(Arc::new(identity.server_config()));
        let router = TowerToHyperService::new(router);
        let accepting = spawn_accept_loop(listener, move |stream| {
            let handshake = tls.accept(stream);
            let router = router.clone();
            let service = service_fn(move |request| {
                let response = router.call(request);
                async {
                    let Ok(response) = response.await;
                    let is_sent = response.extensions().get::<HangUpMarker>().is_none();
                    is_sent.then_some(response).ok_or("hung up")
                }
            });
            async {
                let stream = TokioIo::new(handshake.await?);
                http1::Builder::new().serve_connection(stream, service).await.map_err(io::Error::other)
            }
        });
        Self { address, _accept_loop: accepting }
    }

    /// The server's address and port.
    pub const fn address(&self) -> SocketAddr {
        self.address
    }
}

/// A request that a [`Receiver`] has read in full.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Request {
    /// The method.
    pub method: Method,
    /// The path and the query.
    pub uri: Uri,
    /// The header fields.
    pub headers: HeaderMap,
    /// The body.
    pub body: Bytes,
}

impl Request {
    /// The value of a header field, if the request has it in ASCII.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }
}

/// The reaction of a [`Receiver`] to a request.
#[derive(Debug)]
#[non_exhaustive]
pub enum Answer {
    /// Sends this response.
    Send(Response),
    /// Sends nothing until the client disconnects.
    Silence,
    /// Closes the connection without a response.
    HangUp,
}

impl Answer {
    /// Sends a status, or anything else that a handler of axum may return.
    pub fn with(response: impl IntoResponse) -> Self {
        Self::Send(response.into_response())
    }
}

/// A server that keeps every request in memory.
pub struct Receiver {
    server: Server,
    requests: Arc<Mutex<Vec<Request>>>,
}

impl std::fmt::Debug for Receiver {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Receiver").field("server", &self.server).finish_non_exhaustive()
    }
}

impl Receiver {
    /// Starts the receiver. `script` gets each request, and the number of requests before it.
    ///
    /// # Errors
    /// No port is free.
    pub async fn start(
        identity: Identity,
        script: impl Fn(&Request, usize) -> Answer + Send + Sync + 'static,
    ) -> io::Result<Self> {
        let requests = Arc::<Mutex<Vec<Request>>>::default();
        let kept = Arc::clone(&requests);
        let receive = Arc::new(move |request: Request| {
            let mut kept = kept.locked();
            let answer = script(&request, kept.len());
            kept.push(request);
            answer
        });
        Ok(Self { server: Server::start(identity, |_| Self::router(receive)).await?, requests })
    }

    fn router(receive: Arc<dyn Fn(Request) -> Answer + Send + Sync>) -> Router {
        let handler = move |method: Method, uri: Uri, headers: HeaderMap, body: Bytes| async move {
            match receive(Request { method, uri, headers, body }) {
                Answer::Send(response) => response,
                Answer::Silence => std::future::pending().await,
                Answer::HangUp => axum::Extension(HangUpMarker).into_response(),
            }
        };
        Router::new().fallback(handler)
    }

    /// The receiver's address and port.
    pub const fn address(&self) -> SocketAddr {
        self.server.address()
    }

    /// The URL of `path`, which begins with a slash.
    pub fn url(&self, path: &str) -> String {
        format!("https://{}{path}", self.address())
    }

    /// All requests so far, in the order of arrival.
    pub fn requests(&self) -> Vec<Request> {
        self.requests.locked().clone()
    }
}
