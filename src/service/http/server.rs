//! Postrider's own HTTP listener.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use axum::Router;
use tokio::net::TcpListener;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use super::connections::{HttpServerLimits, serve};
use crate::service::failure::{Exit, Failure};

/// How long responses in flight may take after everything else has ended.
pub(crate) const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct HttpServer {
    address: SocketAddr,
    task: TaskTracker,
    shutdown: CancellationToken,
    /// Frees the port if the start fails or is given up.
    startup_guard: Option<DropGuard>,
}

impl HttpServer {
    pub(crate) fn start(listener: TcpListener, router: Router) -> Result<Self, Failure> {
        let address = listener.local_addr().map_err(|error| Failure::of(Exit::Failed, &error))?;
        let task = TaskTracker::new();
        let shutdown = CancellationToken::new();
        task.spawn(serve(listener, router, HttpServerLimits::default(), shutdown.clone()));
        task.close();
        Ok(Self { address, task, startup_guard: Some(shutdown.clone().drop_guard()), shutdown })
    }

    /// From now on, it runs until it is stopped, as the actors do.
    pub(crate) fn detach(mut self) -> Self {
        self.startup_guard.take().map(DropGuard::disarm);
        self
    }

    pub(crate) const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Waits until the server has ended, whether it was asked to or not.
    pub(crate) fn wait_until_stopped(&self) -> impl Future<Output = ()> + use<> {
        let task = self.task.clone();
        async move { task.wait().await }
    }

    /// Accepts no more requests, and gives those in flight a moment to finish.
    pub(crate) async fn stop(&self) {
        self.shutdown.cancel();
        let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, self.wait_until_stopped()).await;
    }
}

/// Also returns the address that was bound, whose port the system may have chosen.
pub async fn bind(address: SocketAddr) -> Result<(TcpListener, SocketAddr), Failure> {
    bind_setting(address, "--listen", "POSTRIDER_LISTEN").await
}

pub(super) async fn bind_setting(
    address: SocketAddr,
    flag: &str,
    variable: &str,
) -> Result<(TcpListener, SocketAddr), Failure> {
    let bound = async {
        let listener = TcpListener::bind(address).await?;
        let listen = listener.local_addr()?;
        Ok((listener, listen))
    };
    bound.await.map_err(|error: io::Error| {
        let failure = Failure::new(Exit::Failed, format!("cannot listen on {flag} ({variable}) {address}"));
        let failure = failure.because(&error);
        if error.kind() == io::ErrorKind::AddrInUse {
            return failure
                .advise(format!("another process uses this port: stop it, or choose another port with {flag}"));
        }
        failure
    })
}
