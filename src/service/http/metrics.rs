//! The process's recorder of metrics, and /metrics.

use std::sync::OnceLock;
use std::time::Duration;

use axum::Router;
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::routing::get;
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};

use crate::service::failure::{Exit, Failure};
use crate::telemetry::metrics::HISTOGRAM_BUCKETS;

/// How often the recorder sorts its new samples into histograms.
const UPKEEP_INTERVAL: Duration = Duration::from_secs(5);

/// A process has one recorder, however often it starts Postrider.
static PROMETHEUS_HANDLE: OnceLock<Result<PrometheusHandle, Failure>> = OnceLock::new();

pub(crate) fn install_recorder() -> Result<(), Failure> {
    let installed = PROMETHEUS_HANDLE.get_or_init(|| {
        let with_buckets = HISTOGRAM_BUCKETS.iter().try_fold(PrometheusBuilder::new(), |builder, (metric, buckets)| {
            builder.set_buckets_for_metric(Matcher::Full((*metric).to_owned()), buckets)
        });
        let recorder = with_buckets.map_err(|error| Failure::of(Exit::Failed, &error))?.build_recorder();
        let handle = recorder.handle();
        metrics::set_global_recorder(recorder).map(|()| handle).map_err(|_| {
            Failure::new(Exit::Usage, "cannot install a recorder of metrics, because this process has one")
                .advise("leave out `install_metrics`: your own recorder gets Postrider's metrics too")
        })
    });
    installed.clone().map(drop)
}

fn installed_handle() -> Option<&'static PrometheusHandle> {
    PROMETHEUS_HANDLE.get()?.as_ref().ok()
}

/// Runs until it is dropped.
pub(crate) async fn run_upkeep() {
    while let Some(metrics) = installed_handle() {
        tokio::time::sleep(UPKEEP_INTERVAL).await;
        metrics.run_upkeep();
    }
}

pub(crate) fn router(is_enabled: bool) -> Router {
    let render = async move || match installed_handle().filter(|_| is_enabled) {
        Some(metrics) => {
            let headers = [(CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8"), (CACHE_CONTROL, "no-store")];
            Ok((headers, strip_nan_samples(&metrics.render())))
        }
        None => Err((StatusCode::NOT_FOUND, "no metrics here, because the host has not called install_metrics\n")),
    };
    Router::new().route("/metrics", get(render))
}

/// Removes gauges without a number, so that dashboards show no value instead of a wrong one.
fn strip_nan_samples(rendered: &str) -> String {
    rendered
        .lines()
        .filter(|line| line.starts_with('#') || !line.ends_with(" NaN"))
        .flat_map(|line| [line, "\n"])
        .collect()
}

#[cfg(test)]
mod tests {
    use super::strip_nan_samples;

    #[test]
    fn gauges_without_a_number_are_left_out() {
        let rendered = "# TYPE a gauge\na{channel=\"x\"} NaN\na{channel=\"y\"} 1\n";
        assert_eq!(strip_nan_samples(rendered), "# TYPE a gauge\na{channel=\"y\"} 1\n");
    }
}
