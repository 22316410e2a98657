//! The error for a database URL that cannot be used.

use std::error::Error;

/// A database URL is malformed, or demands something that Postrider cannot do. The message never repeats its password.
#[derive(Debug, thiserror::Error)]
#[error("the database URL {problem}: {}", advice.join("; "))]
pub struct UrlError {
    problem: String,
    advice: Vec<String>,
    source: Option<Box<dyn Error + Send + Sync>>,
}

impl UrlError {
    /// The fault of the URL, as the rest of a sentence that begins with its name.
    pub fn problem(&self) -> &str {
        &self.problem
    }

    /// The steps that fix it.
    pub fn advice(&self) -> &[String] {
        &self.advice
    }

    pub(super) fn with_advice(mut self, advice: impl Into<String>) -> Self {
        self.advice.push(advice.into());
        self
    }

    pub(super) fn with_source(self, source: impl Error + Send + Sync + 'static) -> Self {
        Self { source: Some(Box::new(source)), ..self }
    }
}

pub(super) fn url_error(problem: &str) -> UrlError {
    UrlError { problem: problem.to_owned(), advice: Vec::new(), source: None }
}
