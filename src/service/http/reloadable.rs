//! Leads each request to the routes of the current settings, so that routes which are mounted once follow a reload.

use axum::Router;
use axum::extract::{NestedPath, Request, State};
use axum::http::StatusCode;
use axum::response::Response;
use axum::routing::{any, get};
use hyper::service::Service;
use hyper_util::service::TowerToHyperService;
use tokio::sync::watch;

use super::routes::NOT_READY_BODY;

#[derive(Clone)]
pub(crate) struct ReloadableRouter(watch::Sender<Router>);

impl ReloadableRouter {
    /// Answers health probes while the start waits for the database or migrates it: alive, but not ready.
    pub(crate) fn with_startup_routes() -> Self {
        let router = Router::new()
            .route("/health/live", get(async || "starting\n"))
            .fallback(async || (StatusCode::SERVICE_UNAVAILABLE, "starting\n"));
        Self(watch::Sender::new(router))
    }

    /// Like [`with_startup_routes`](Self::with_startup_routes), for the public listener, which gives no reasons.
    pub(crate) fn with_public_startup_routes() -> Self {
        let router = Router::new()
            .route("/health/live", get(async || "alive\n"))
            .fallback(async || (StatusCode::SERVICE_UNAVAILABLE, NOT_READY_BODY));
        Self(watch::Sender::new(router))
    }

    pub(crate) fn set(&self, router: Router) {
        drop(self.0.send_replace(router));
    }

    pub(crate) fn all_routes(&self) -> Router {
        Router::new().fallback(forward_request).with_state(self.clone())
    }

    /// Has no fallback, because a host's router may have its own.
    pub(crate) fn routes_for<S: Clone + Send + Sync + 'static>(&self, paths: &[&str]) -> Router<S> {
        paths
            .iter()
            .fold(Router::new(), |router, path| router.route(path, any(forward_request)))
            .with_state(self.clone())
    }
}

async fn forward_request(State(routes): State<ReloadableRouter>, request: Request) -> Response {
    let router = routes.0.borrow().clone();
    call_router(router, strip_outer_routing(request)).await
}

pub(super) fn strip_outer_routing(mut request: Request) -> Request {
    // The outer router's path parameters would count as the inner one's. Links need the prefix that a host has mounted
    // at.
    if let Some(prefix) = std::mem::take(request.extensions_mut()).remove::<NestedPath>() {
        request.extensions_mut().insert(prefix);
    }
    request
}

pub(super) async fn call_router(router: Router, request: Request) -> Response {
    let Ok(response) = TowerToHyperService::new(router).call(request).await;
    response
}
