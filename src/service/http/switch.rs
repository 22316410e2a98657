//! Leads each request to the routes of the current settings, so that routes which are mounted once follow a reload.

use axum::Router;
use axum::extract::{NestedPath, Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use axum::routing::{any, get};
use hyper::service::Service;
use hyper_util::service::TowerToHyperService;
use tokio::sync::watch;

#[derive(Clone)]
pub(crate) struct Switch(watch::Sender<Router>);

impl Switch {
    /// Answers health probes while the start waits for the database or migrates it: alive, but not ready.
    pub(crate) fn starting() -> Self {
        let router = Router::new()
            .route("/health/live", get(async || "starting\n"))
            .fallback(async || (StatusCode::SERVICE_UNAVAILABLE, "starting\n"));
        Self(watch::Sender::new(router))
    }

    pub(crate) fn set(&self, router: Router) {
        drop(self.0.send_replace(router));
    }

    pub(crate) fn everything(&self) -> Router {
        Router::new().fallback(pass_on).with_state(self.clone())
    }

    /// Has no fallback, because a host's router may have its own.
    pub(crate) fn only<S: Clone + Send + Sync + 'static>(&self, paths: &[&str]) -> Router<S> {
        paths.iter().fold(Router::new(), |router, path| router.route(path, any(pass_on))).with_state(self.clone())
    }
}

async fn pass_on(State(switch): State<Switch>, request: Request) -> Response {
    let router = switch.0.borrow().clone();
    call(router, without_outer_routing(request)).await
}

pub(super) fn without_outer_routing(mut request: Request) -> Request {
    // The outer router's path parameters would count as the inner one's. Links need the prefix that a host has mounted at.
    if let Some(prefix) = std::mem::take(request.extensions_mut()).remove::<NestedPath>() {
        request.extensions_mut().insert(prefix);
    }
    request
}

pub(super) async fn call(router: Router, request: Request) -> Response {
    let Ok(response) = TowerToHyperService::new(router).call(request).await;
    response
}
