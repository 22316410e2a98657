//! The HTTP server of `serve`: keys, metrics, health, and the pages of other modules.

use std::time::Duration;

use axum::extract::{RawQuery, State};
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use axum::{Json, Router};
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};
use postrider::HISTOGRAM_BUCKETS;
use postrider::channels::mail::unsubscribe::Unsubscribe;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::connections::{Limits, serve};
use super::health::{Check, Readiness};
use crate::failure::{Exit, Failure};

/// How long receivers may cache the key set. A new key must be published for as long before it signs.
const KEY_SET_LIFETIME: &str = "public, max-age=300";
/// How often the metrics recorder sorts its new samples into histograms.
const UPKEEP: Duration = Duration::from_secs(5);
/// How long answers under way may take after everything else has ended.
const LAST_ANSWERS: Duration = Duration::from_secs(2);

/// Installs the recorder of this process's metrics, and returns the handle that /metrics reads.
pub(super) fn install_metrics() -> Result<PrometheusHandle, Failure> {
    let with_buckets = HISTOGRAM_BUCKETS.iter().try_fold(PrometheusBuilder::new(), |builder, (metric, buckets)| {
        builder.set_buckets_for_metric(Matcher::Full((*metric).to_owned()), buckets)
    });
    let recorder = with_buckets.map_err(|error| Failure::of(Exit::Failed, &error))?.build_recorder();
    let handle = recorder.handle();
    metrics::set_global_recorder(recorder)
        .map_err(|error| Failure::new(Exit::Failed, "cannot record metrics").because(&error))?;
    Ok(handle)
}

/// The running HTTP server.
pub(super) struct Server {
    tasks: TaskTracker,
    /// Asks the tasks to end.
    end: CancellationToken,
    /// Cancelled when the server has ended, whether it was asked to or not.
    ended: CancellationToken,
}

/// The pages that are served besides health.
pub(super) struct Pages {
    pub(super) jwks: String,
    pub(super) metrics: PrometheusHandle,
    /// Present if there are link keys.
    pub(super) unsubscribe: Option<Unsubscribe>,
    /// Present with `--ssf`.
    pub(super) ssf: Option<Router>,
    /// Present in `postrider dev`.
    pub(super) inbox: Option<Router>,
    pub(super) admin: Option<Router>,
    pub(super) api: Router,
}

#[derive(Clone)]
struct Shared {
    jwks: String,
    metrics: PrometheusHandle,
    readiness: Readiness,
}

impl Server {
    pub(super) fn start(listener: TcpListener, pages: Pages, readiness: Readiness) -> Self {
        let Pages { jwks, metrics, unsubscribe, ssf, inbox, admin, api } = pages;
        let (tasks, end, ended) = (TaskTracker::new(), CancellationToken::new(), CancellationToken::new());
        tasks.spawn(keep_up(metrics.clone(), end.clone()));
        let router = router(Shared { jwks, metrics, readiness }).nest_service("/api/v1", api);
        let router = match unsubscribe {
            Some(unsubscribe) => {
                router.nest("/unsubscribe", postrider::channels::mail::unsubscribe::router(unsubscribe))
            }
            None => router,
        };
        let router = match admin {
            Some(admin) => router.nest("/admin", admin).route("/admin/", get(async || Redirect::to("/admin"))),
            None => router,
        };
        let router = [ssf, inbox].into_iter().flatten().fold(router, Router::merge);
        let serving = serve(listener, router, Limits::default(), end.clone());
        let says_so = ended.clone().drop_guard();
        tasks.spawn(async move {
            let _says_so = says_so;
            serving.await;
        });
        tasks.close();
        Self { tasks, end, ended }
    }

    /// Waits until the server has ended.
    pub(super) async fn ended(&self) {
        self.ended.cancelled().await;
    }

    /// Accepts no more requests, and gives those under way a moment to finish.
    pub(super) async fn stop(&self) {
        self.end.cancel();
        let _ = tokio::time::timeout(LAST_ANSWERS, self.tasks.wait()).await;
    }
}

async fn keep_up(metrics: PrometheusHandle, end: CancellationToken) {
    let mut pace = tokio::time::interval(UPKEEP);
    loop {
        tokio::select! {
            () = end.cancelled() => return,
            _ = pace.tick() => metrics.run_upkeep(),
        }
    }
}

fn router(shared: Shared) -> Router {
    Router::new()
        .route("/jwks.json", get(jwks))
        .route("/metrics", get(render_metrics))
        .route("/health/live", get(live))
        .route("/health/ready", get(ready))
        .route("/health/actors", get(actors))
        .with_state(shared)
}

async fn jwks(State(shared): State<Shared>) -> Response {
    let headers = [(CONTENT_TYPE, "application/jwk-set+json"), (CACHE_CONTROL, KEY_SET_LIFETIME)];
    (headers, shared.jwks).into_response()
}

async fn render_metrics(State(shared): State<Shared>) -> Response {
    let headers = [(CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8"), (CACHE_CONTROL, "no-store")];
    (headers, without_nan(&shared.metrics.render())).into_response()
}

/// Removes gauges without a number, so that dashboards show no value instead of a wrong one.
fn without_nan(rendered: &str) -> String {
    rendered
        .lines()
        .filter(|line| line.starts_with('#') || !line.ends_with(" NaN"))
        .flat_map(|line| [line, "\n"])
        .collect()
}

async fn live(State(shared): State<Shared>) -> Response {
    match shared.readiness.dead() {
        None => say(StatusCode::OK, "alive\n".to_owned()),
        Some(why) => say(StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")),
    }
}

/// The reasons why this process is not ready, one a line. With `?verbose`, all conditions.
async fn ready(State(shared): State<Shared>, RawQuery(query): RawQuery) -> Response {
    let checks = shared.readiness.checks();
    let is_ready = checks.iter().all(|check| check.wrong.is_none());
    let status = if is_ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    let verbose = query.is_some_and(|query| query.split('&').any(|word| word == "verbose"));
    let line = |check: &Check| match &check.wrong {
        Some(wrong) if verbose => Some(format!("[-] {wrong}\n")),
        Some(wrong) => Some(format!("{wrong}\n")),
        None => verbose.then(|| format!("[+] {}\n", check.well)),
    };
    let mut text: String = checks.iter().filter_map(line).collect();
    if is_ready {
        text.push_str("ready\n");
    }
    say(status, text)
}

async fn actors(State(shared): State<Shared>) -> Response {
    ([(CACHE_CONTROL, "no-store")], Json(shared.readiness.report())).into_response()
}

fn say(status: StatusCode, text: String) -> Response {
    (status, [(CACHE_CONTROL, "no-store")], text).into_response()
}

#[cfg(test)]
mod tests {
    use super::without_nan;

    #[test]
    fn gauges_without_a_number_are_left_out() {
        let rendered = "# TYPE a gauge\na{channel=\"x\"} NaN\na{channel=\"y\"} 1\n";
        assert_eq!(without_nan(rendered), "# TYPE a gauge\na{channel=\"y\"} 1\n");
    }
}
