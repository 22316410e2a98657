//! Accepts the connections of the HTTP server, and closes those of clients that are slow or idle for long.

mod idle;
mod phase;

use std::convert::Infallible;
use std::io::{self, ErrorKind};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::response::Response;
use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::idle::IdleHttpConnections;
use self::phase::{ConnectionPhase, TimeoutBody, track_request_start};

/// How long to wait after the system refused to accept a connection, for example because it has no free file
/// descriptor.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_secs(1);

/// The time limits for clients, and the number of connections that may wait.
#[derive(Debug, Clone, Copy)]
pub(super) struct HttpServerLimits {
    /// For the head of a request. The time starts at its first byte, for the first request at the connect.
    head_timeout: Duration,
    /// For the body of a request.
    body_timeout: Duration,
    /// From a response to the next request. This includes the client's time for reading the response.
    idle_timeout: Duration,
    /// Counts the connections without a request in flight. One more closes the one that has waited longest.
    max_idle_connections: usize,
}

impl Default for HttpServerLimits {
    fn default() -> Self {
        Self {
            head_timeout: Duration::from_secs(10),
            body_timeout: Duration::from_secs(30),
            idle_timeout: Duration::from_secs(75), // load balancers close idle connections after 60 s, and must do so first
            max_idle_connections: 256,
        }
    }
}

/// Accepts connections until `shutdown`, then waits for the requests in flight.
pub(super) async fn serve(
    listener: TcpListener,
    router: Router,
    limits: HttpServerLimits,
    shutdown: CancellationToken,
) {
    let connections = TaskTracker::new();
    let idle = Arc::new(IdleHttpConnections::new(limits.max_idle_connections));
    while let Some(accepted) = shutdown.run_until_cancelled(listener.accept()).await {
        match accepted {
            Ok((stream, _)) => {
                connections.spawn(serve_connection(
                    stream,
                    router.clone(),
                    limits,
                    shutdown.child_token(),
                    Arc::clone(&idle),
                ));
            }
            Err(error) if is_connection_error(&error) => {}
            Err(error) => {
                tracing::error!(%error, "the HTTP server cannot accept connections");
                let _ = shutdown.run_until_cancelled(sleep(ACCEPT_RETRY_DELAY)).await;
            }
        }
    }

    drop(listener);
    connections.close();
    connections.wait().await;
}

fn is_connection_error(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::ConnectionRefused | ErrorKind::ConnectionAborted | ErrorKind::ConnectionReset)
}

/// `closing` is cancelled by a shutdown, or by `idle` if too many connections wait for a request.
async fn serve_connection(
    stream: TcpStream,
    router: Router,
    limits: HttpServerLimits,
    closing: CancellationToken,
    idle: Arc<IdleHttpConnections>,
) {
    let (phase_sender, mut phase_changes) =
        watch::channel(ConnectionPhase::ReadingHead(Instant::now() + limits.head_timeout));
    let phase_sender = Arc::new(phase_sender);
    let stream = track_request_start(stream, Arc::clone(&phase_sender), limits.head_timeout);
    let service = service_fn(|request| handle_request(router.clone(), request, limits, Arc::clone(&phase_sender)));
    let serving = http1::Builder::new().header_read_timeout(None).serve_connection(TokioIo::new(stream), service);
    let mut serving = pin!(serving);

    let mut is_closing = false;
    loop {
        let phase = *phase_changes.borrow_and_update();
        let (deadline, _idle_guard) = match phase {
            ConnectionPhase::Responding => (None, None),
            ConnectionPhase::ReadingHead(deadline) | ConnectionPhase::Idle(deadline) => {
                (Some(deadline), Some(idle.register(&closing)))
            }
        };
        tokio::select! {
            biased; // a request that has just arrived wins over its timeout
            _ = serving.as_mut() => return,
            _ = phase_changes.changed() => {}
            () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => return,
            () = closing.cancelled(), if !is_closing => {
                if matches!(phase, ConnectionPhase::ReadingHead(_)) {
                    return;
                }
                is_closing = true;
                serving.as_mut().graceful_shutdown();
            }
        }
    }
}

async fn handle_request(
    router: Router,
    request: Request<Incoming>,
    limits: HttpServerLimits,
    phase: Arc<watch::Sender<ConnectionPhase>>,
) -> Result<Response, Infallible> {
    phase.send_replace(ConnectionPhase::Responding);
    let request = request.map(|body| Body::new(TimeoutBody::new(body, limits.body_timeout)));
    let response = TowerToHyperService::new(router).call(request).await;
    phase.send_replace(ConnectionPhase::Idle(Instant::now() + limits.idle_timeout));
    response
}

#[cfg(test)]
mod tests;
