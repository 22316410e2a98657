//! Prints messages for people.

use std::fmt::Display;
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};

use chrono::{SecondsFormat, Utc};
use serde_json::json;

use super::redaction::redact;
use super::suggestions::append_database_flags;

static IS_JSON_FORMAT: AtomicBool = AtomicBool::new(false);

/// From now on, each message is a JSON object with the fields of the log, because programs read it.
pub(super) fn enable_json_format() {
    IS_JSON_FORMAT.store(true, Ordering::Relaxed);
}

/// Writes a line to stderr. Ignores an error, because there is no other place to report it.
pub(super) fn print_stderr(line: impl Display) {
    let line = redact(&append_database_flags(&line.to_string()));
    let _ = if IS_JSON_FORMAT.load(Ordering::Relaxed) {
        let level = if line.starts_with("error: ") { "ERROR" } else { "INFO" };
        let at = Utc::now().to_rfc3339_opts(SecondsFormat::Micros, true);
        writeln!(io::stderr(), "{}", json!({ "timestamp": at, "level": level, "message": line.trim() }))
    } else {
        writeln!(io::stderr(), "{line}")
    };
}
