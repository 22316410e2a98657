//! Accepts the connections of the HTTP server, and closes those of clients that are slow or idle for long.

mod phase;
mod waiting;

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

use self::phase::{InTime, Phase, watched};
use self::waiting::Waiting;

/// How long to wait after the system refused to accept a connection, for example because it has no free file
/// descriptor.
const AFTER_A_REFUSAL: Duration = Duration::from_secs(1);

/// The time limits for clients, and the number of connections that may wait.
#[derive(Debug, Clone, Copy)]
pub(super) struct Limits {
    /// For the head of a request. The time starts at its first byte, for the first request at the connect.
    head: Duration,
    /// For the body of a request.
    body: Duration,
    /// From an answer to the next request. This includes the client's time for reading the answer.
    idle: Duration,
    /// The most connections without a request under way. One more closes the one that has waited longest.
    waiting: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            head: Duration::from_secs(10),
            body: Duration::from_secs(30),
            idle: Duration::from_secs(75), // load balancers close idle connections after 60 s, and must do so first
            waiting: 256,
        }
    }
}

/// Accepts connections until `end`, then waits until the requests under way are answered.
pub(super) async fn serve(listener: TcpListener, router: Router, limits: Limits, end: CancellationToken) {
    let (connections, waiting) = (TaskTracker::new(), Arc::new(Waiting::new(limits.waiting)));
    while let Some(accepted) = end.run_until_cancelled(listener.accept()).await {
        match accepted {
            Ok((stream, _)) => {
                connections.spawn(serve_connection(
                    stream,
                    router.clone(),
                    limits,
                    end.child_token(),
                    Arc::clone(&waiting),
                ));
            }
            Err(error) if is_of_the_client(&error) => {}
            Err(error) => {
                tracing::error!(%error, "the HTTP server cannot accept connections");
                let _ = end.run_until_cancelled(sleep(AFTER_A_REFUSAL)).await;
            }
        }
    }
    drop(listener);
    connections.close();
    connections.wait().await;
}

fn is_of_the_client(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::ConnectionRefused | ErrorKind::ConnectionAborted | ErrorKind::ConnectionReset)
}

async fn serve_connection(
    stream: TcpStream,
    router: Router,
    limits: Limits,
    closing: CancellationToken,
    waiting: Arc<Waiting>,
) {
    let (phase, mut phases) = watch::channel(Phase::Head(Instant::now() + limits.head));
    let phase = Arc::new(phase);
    let stream = watched(stream, Arc::clone(&phase), limits.head);
    let service = service_fn(|request| answer(router.clone(), request, limits, Arc::clone(&phase)));
    let serving = http1::Builder::new().header_read_timeout(None).serve_connection(TokioIo::new(stream), service);
    let (mut serving, mut is_closing) = (pin!(serving), false);
    loop {
        let phase = *phases.borrow_and_update();
        let (until, _place) = match phase {
            Phase::Answering => (None, None),
            Phase::Head(until) | Phase::Idle(until) => (Some(until), Some(waiting.enter(&closing))),
        };
        tokio::select! {
            biased; // a request that has just arrived wins over its timeout
            _ = serving.as_mut() => return,
            _ = phases.changed() => {}
            () = sleep_until(until.unwrap_or_else(Instant::now)), if until.is_some() => return,
            () = closing.cancelled(), if !is_closing => {
                if matches!(phase, Phase::Head(_)) {
                    return;
                }
                is_closing = true;
                serving.as_mut().graceful_shutdown();
            }
        }
    }
}

async fn answer(
    router: Router,
    request: Request<Incoming>,
    limits: Limits,
    phase: Arc<watch::Sender<Phase>>,
) -> Result<Response, Infallible> {
    phase.send_replace(Phase::Answering);
    let request = request.map(|body| Body::new(InTime::new(body, limits.body)));
    let answer = TowerToHyperService::new(router).call(request).await;
    phase.send_replace(Phase::Idle(Instant::now() + limits.idle));
    answer
}

#[cfg(test)]
mod tests;
