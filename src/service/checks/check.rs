//! The result of one check.

use serde::Serialize;

use crate::failure::Failure;

/// How a check ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Verdict {
    Pass,
    /// It works, but needs attention.
    Warn,
    /// It does not work, or a guarantee is not kept.
    Fail,
}

impl Verdict {
    pub(super) const fn as_str(self) -> &'static str {
        match self {
            Self::Pass => "pass",
            Self::Warn => "warn",
            Self::Fail => "fail",
        }
    }
}

/// The name of a check, its result, and how to fix the problem.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Check {
    pub(super) name: &'static str,
    #[serde(rename = "result")]
    pub(super) verdict: Verdict,
    pub(super) found: String,
    /// Always `None` if the check passed.
    pub(super) mend: Option<String>,
    /// `serve` could deliver nothing, so it does not start.
    #[serde(skip)]
    pub(super) stops_all: bool,
}

impl Check {
    pub(crate) fn pass(name: &'static str, found: impl Into<String>) -> Self {
        Self { name, verdict: Verdict::Pass, found: found.into(), mend: None, stops_all: false }
    }

    pub(crate) fn warn(name: &'static str, found: impl Into<String>, mend: impl Into<String>) -> Self {
        Self { name, verdict: Verdict::Warn, found: found.into(), mend: Some(mend.into()), stops_all: false }
    }

    pub(crate) fn fail(name: &'static str, found: impl Into<String>, mend: impl Into<String>) -> Self {
        Self { name, verdict: Verdict::Fail, found: found.into(), mend: Some(mend.into()), stops_all: false }
    }

    /// A failed check, with the message and the next steps of `failure`.
    pub(crate) fn failed(name: &'static str, failure: &Failure) -> Self {
        let (found, mend) = failure.told();
        Self { name, verdict: Verdict::Fail, found, mend, stops_all: false }
    }

    /// Logs a check that did not pass.
    pub(crate) fn log(&self) {
        if let Self { name, found, mend: Some(mend), stops_all: false, .. } = self {
            tracing::warn!(check = name, next = mend, "{found}");
        }
    }

    /// Marks a failed check that stops every delivery.
    pub(super) fn stopping_all(self) -> Self {
        Self { stops_all: true, ..self }
    }
}
