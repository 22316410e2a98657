//! Starts the log, which goes to stderr.

use std::io;
use std::sync::OnceLock;

use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Registry, reload};

use super::arguments::LogFormat;
use super::failure::{Exit, Failure};
use super::or_fail::OrFail;
use super::{redaction, stderr};

/// Levels for dependencies that log hosts, requests or statements below WARN. A filter that names one of them overrides
/// its level here. At WARN, hickory quotes the answers of name servers, and sqlx quotes the parts of a database URL
/// that it does not understand.
const DEPENDENCY_LOG_LEVELS: &str = "hyper=warn,hyper_util=warn,hickory_resolver=error,hickory_proto=error,hickory_net=error,rustls=warn,\
                    tokio_rustls=warn,sqlx=warn,sqlx_core=warn,sqlx_postgres=warn,\
                    sqlx_postgres::options=error,axum=warn";

/// The levels of a filter, from silent to everything.
const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];

/// A word that is no level names a part of the program, and switches everything else off.
#[derive(Debug, thiserror::Error)]
#[error("{0:?} is neither a level nor a part of the program")]
struct UnknownDirectiveError(String);

static FILTER_RELOAD_HANDLE: OnceLock<reload::Handle<EnvFilter, Registry>> = OnceLock::new();

/// Starts logging with `filter`, in the syntax of tracing's `EnvFilter`.
pub(super) fn init(filter: &str, format: LogFormat) -> Result<(), Failure> {
    let (filter, handle) = reload::Layer::new(parse_filter(filter)?);
    let colour = super::colour::is_enabled(&io::stderr());
    // The layer would report a failed write with `eprintln!`, which panics if stderr is full or closed.
    let output = tracing_subscriber::fmt::layer().with_writer(|| redaction::RedactingStderr).log_internal_errors(false);
    let subscriber = tracing_subscriber::registry().with(filter);
    // A second call, for example in a test, keeps the first subscriber.
    let _ = FILTER_RELOAD_HANDLE.set(handle);
    let _ = match format {
        LogFormat::Text => subscriber.with(output.with_ansi(colour)).try_init(),
        LogFormat::Json => {
            stderr::enable_json_format();
            subscriber.with(output.json().flatten_event(true)).try_init()
        }
    };
    Ok(())
}

/// Replaces the filter of the running log.
pub(super) fn set_filter(filter: &str) -> Result<(), Failure> {
    let Some(handle) = FILTER_RELOAD_HANDLE.get() else { return Ok(()) };
    handle.reload(parse_filter(filter)?).or_fail("cannot change the log filter")
}

fn parse_filter(filter: &str) -> Result<EnvFilter, Failure> {
    let refused = |error: &dyn std::error::Error| {
        Failure::new(Exit::Usage, format!("--log (POSTRIDER_LOG) {filter:?} is not a valid filter"))
            .because(error)
            .advise(format!("use one of {}, or levels for parts such as info,postrider=debug", LEVELS.join(", ")))
    };
    if let Some(word) = find_unknown_directive(filter) {
        return Err(refused(&UnknownDirectiveError(word.to_owned())));
    }
    let mut parts: Vec<&str> = filter.split(',').map(str::trim).collect();
    // sqlx shows statements at DEBUG, so operators ask for that. The library logs its own at TRACE, to spare hosts.
    let level_of = |target| parts.iter().rev().find_map(|part| part.strip_prefix(target));
    if level_of("sqlx::query=").or(level_of("sqlx=")).is_some_and(|level| level.eq_ignore_ascii_case("debug")) {
        parts.push("sqlx::query=trace");
    }
    EnvFilter::try_new(format!("{DEPENDENCY_LOG_LEVELS},{}", parts.join(","))).map_err(|error| refused(&error))
}

/// A single word of the filter that is no level and no path of a module, such as `verbose` or `inof`.
fn find_unknown_directive(filter: &str) -> Option<&str> {
    let is_level = |word: &str| word.parse::<u8>().is_ok_and(|level| level <= 5) || LEVELS.contains(&word);
    let is_part = |word: &str| word.starts_with("postrider") || word.contains([':', '=', '[']);
    filter
        .split(',')
        .map(str::trim)
        .find(|word| !word.is_empty() && !is_level(&word.to_ascii_lowercase()) && !is_part(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistyped_level_is_refused_and_does_not_silence_the_log() {
        for filter in ["info", "WARN", "3", "", "info,postrider=debug", "postrider", "sqlx::query", "info, off"] {
            assert_eq!(find_unknown_directive(filter), None, "{filter}");
        }
        assert_eq!(
            [find_unknown_directive("verbose"), find_unknown_directive("info,inof")],
            [Some("verbose"), Some("inof")]
        );
    }
}
