//! The result of one check.

use std::time::Duration;

use serde::Serialize;
use tokio::time::timeout;

use crate::service::failure::{Exit, Failure};
use crate::service::settings::naming::SettingNameStyle;

/// How a check ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum CheckVerdict {
    Pass,
    /// It works, but needs attention.
    Warn,
    /// It does not work, or a guarantee is not kept.
    Fail,
}

impl CheckVerdict {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Pass => "pass",
            Self::Warn => "warn",
            Self::Fail => "fail",
        }
    }
}

/// The name of a check, its result, and how to fix the problem.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct CheckResult {
    pub name: &'static str,
    #[serde(rename = "result")]
    pub verdict: CheckVerdict,
    pub found: String,
    /// Always `None` if the check passed.
    pub mend: Option<String>,
    /// `serve` could deliver nothing, or would do harm, so it does not start.
    #[serde(skip)]
    pub is_fatal: bool,
}

impl CheckResult {
    pub fn pass(name: &'static str, found: impl Into<String>) -> Self {
        Self { name, verdict: CheckVerdict::Pass, found: found.into(), mend: None, is_fatal: false }
    }

    pub fn warn(name: &'static str, found: impl Into<String>, fix: impl Into<String>) -> Self {
        Self { name, verdict: CheckVerdict::Warn, found: found.into(), mend: Some(fix.into()), is_fatal: false }
    }

    pub fn fail(name: &'static str, found: impl Into<String>, fix: impl Into<String>) -> Self {
        Self { verdict: CheckVerdict::Fail, ..Self::warn(name, found, fix) }
    }

    /// A failed check, with the message and the next steps of `failure`.
    pub fn from_failure(name: &'static str, failure: &Failure) -> Self {
        let (found, fix) = failure.told();
        Self { name, verdict: CheckVerdict::Fail, found, mend: fix, is_fatal: false }
    }

    /// Logs a check that did not pass.
    pub(in crate::service) fn log(&self, naming: SettingNameStyle) {
        if let Self { name, found, mend: Some(fix), is_fatal: false, .. } = self {
            tracing::warn!(check = name, next = naming.rewrite_flags(fix), "{}", naming.rewrite_flags(found));
        }
    }

    /// Marks a failed check that stops the start.
    pub fn into_fatal(self) -> Self {
        Self { is_fatal: true, ..self }
    }
}

/// The time limit for each group of checks.
const CHECK_TIMEOUT: Duration = Duration::from_secs(15);

pub async fn run_with_timeout(
    name: &'static str,
    future: impl Future<Output = Result<Vec<CheckResult>, sqlx::Error>>,
) -> Vec<CheckResult> {
    match timeout(CHECK_TIMEOUT, future).await {
        Ok(Ok(checks)) => checks,
        Ok(Err(error)) => {
            let failure = Failure::new(Exit::Failed, "the check failed").because(&error);
            vec![CheckResult::from_failure(name, &failure.advise("look into the server's log"))]
        }
        Err(_) => vec![CheckResult::fail(
            name,
            format!("the check did not finish within {CHECK_TIMEOUT:?}"),
            "find out what the server is busy with: select pid, state, query from pg_stat_activity;",
        )],
    }
}
