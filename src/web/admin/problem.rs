//! The pages for requests that fail. Each one names the problem and the remedy.

use axum::extract::{NestedPath, Request, State};
use axum::http::{Method, StatusCode};
use axum::response::Response;
use postrider_actors::DeliveryId;
use serde_json::json;

use super::Admin;
use super::context::RequestContext;
use super::once::MayHaveChanged;
use super::view::render;
use crate::model::sqlstate::is_lock_timeout;
use crate::queue::{OperateError, was_cut_off};
use crate::receivers::ReceiverError;
use crate::receivers::third_party::LockRetries;

const CHECK_FIRST_ADVICE: &str = "The action may have been carried out all the same. Check before you repeat it.";

/// The reason that a request failed. The page says nothing about a database error except that there was one.
#[derive(Debug)]
pub(super) enum PageError {
    /// The database does not answer or refused the statement.
    Database(sqlx::Error),
    /// A statement took longer than its limit.
    TooMuch,
    /// A statement gave up its wait for a lock.
    Locked,
    /// The server had ended the session and rolled back its transaction, as it does after a stall.
    CutOff,
    /// The database takes no writes.
    ReadOnly,
    /// The page's role in the database lacks a privilege.
    NoPrivilege,
    /// The database has no identity schema.
    NoIdentitySchema,
    /// The page lacks the key that webhooks are signed with.
    NoWebhookKey,
    /// There is no such receiver of this kind.
    NoReceiver(&'static str),
    /// This field cannot be parsed.
    MalformedField(&'static str),
    /// This field is refused, for this reason.
    InvalidField(&'static str, String),
    /// The list has no filter with this name.
    UnknownFilter(String),
    /// The delivery does not exist.
    NoDelivery(DeliveryId),
    /// The plan of the operation does not exist, or has expired.
    NoOperation,
    /// The status of the delivery does not allow the action.
    NotAllowed(String),
    /// An action on a receiver was refused, for this reason.
    Refused(String),
    /// A receiver was saved, and its test failed for this reason.
    NotTested(String),
    /// The request, or an earlier one with the same form, has ended without a result.
    ResultUnknown,
    /// The typed number is not the number of deliveries.
    NotConfirmed,
    /// The maximum number of operations is running.
    Busy,
    /// The form did not come from this page.
    CsrfCheckFailed,
    /// The visitor is a viewer and cannot change anything.
    ViewerRole,
}

/// Repeats an action for some seconds while it meets a lock, or the server ends its stalled transaction.
pub(super) async fn retry_on_lock_timeout<T, F: Future<Output = Result<T, PageError>>>(
    action: impl Fn() -> F,
) -> Result<T, PageError> {
    let mut retries = LockRetries::default();
    loop {
        match action().await {
            Err(PageError::Locked | PageError::CutOff) if retries.wait().await => {}
            done => return done,
        }
    }
}

impl From<sqlx::Error> for PageError {
    fn from(error: sqlx::Error) -> Self {
        if is_lock_timeout(&error) {
            return Self::Locked;
        }
        if was_cut_off(&error) {
            return Self::CutOff;
        }
        let Some(refused) = error.as_database_error() else { return Self::Database(error) };
        match refused.code().as_deref().unwrap_or_default() {
            // `statement_timeout` ended the statement.
            "57014" => Self::TooMuch,
            "25006" => Self::ReadOnly,
            "42501" => Self::NoPrivilege,
            "3F000" | "42P01" if refused.message().contains("postrider_identity") => Self::NoIdentitySchema,
            // Data exceptions, violated constraints, and values that are too large for an index.
            code if matches!(code.get(..2), Some("22" | "23" | "54")) => {
                Self::Refused(format!("the database refuses a value ({})", refused.message()))
            }
            _ => Self::Database(error),
        }
    }
}

impl From<OperateError> for PageError {
    fn from(error: OperateError) -> Self {
        match error {
            OperateError::NotFound(id) => Self::NoDelivery(id),
            OperateError::NotAllowed { .. } => Self::NotAllowed(error.to_string()),
            OperateError::Database(error) => error.into(),
        }
    }
}

impl From<ReceiverError> for PageError {
    fn from(error: ReceiverError) -> Self {
        match error {
            ReceiverError::Database(error) => error.into(),
            error => Self::Refused(describe_receiver_error(&error)),
        }
    }
}

/// The reason for a refusal, and the next step if it has one.
pub(super) fn describe_receiver_error(error: &ReceiverError) -> String {
    match error {
        ReceiverError::Refused { why, next: Some(next) } => format!("{why}; {}", next.trim_end_matches('.')),
        error => error.to_string(),
    }
}

impl PageError {
    pub(super) const fn status(&self) -> StatusCode {
        match self {
            Self::Database(_)
            | Self::TooMuch
            | Self::Busy
            | Self::Locked
            | Self::CutOff
            | Self::ReadOnly
            | Self::ResultUnknown => StatusCode::SERVICE_UNAVAILABLE,
            Self::MalformedField(_)
            | Self::InvalidField(..)
            | Self::UnknownFilter(_)
            | Self::Refused(_)
            | Self::NotConfirmed => StatusCode::BAD_REQUEST,
            Self::NoDelivery(_) | Self::NoOperation | Self::NoReceiver(_) | Self::NoIdentitySchema => {
                StatusCode::NOT_FOUND
            }
            Self::NotAllowed(_) | Self::NotTested(_) | Self::NoWebhookKey => StatusCode::CONFLICT,
            Self::CsrfCheckFailed | Self::ViewerRole | Self::NoPrivilege => StatusCode::FORBIDDEN,
        }
    }

    pub(super) fn advice(&self) -> &'static str {
        self.message_and_advice().1
    }

    /// The problem and the remedy as one text, for a page that shows more.
    pub(super) fn summary(&self) -> String {
        let (message, advice) = self.message_and_advice();
        if let Self::Refused(why) = self { why.clone() } else { format!("{message}. {}", advice.trim_end_matches('.')) }
    }

    /// Marks the page of this problem if the connection to the database broke, because a commit may have arrived.
    pub(super) fn mark_response(&self, mut response: Response) -> Response {
        if matches!(self, Self::Database(_)) {
            response.extensions_mut().insert(MayHaveChanged);
        }
        response
    }

    pub(super) fn log(&self) {
        if let Self::Database(error) = self {
            tracing::warn!(%error, "the admin page cannot read the database");
        }
    }

    fn message_and_advice(&self) -> (String, &'static str) {
        let (message, advice) = match self {
            Self::Database(_) => (
                "The database does not answer, or is a read-only standby",
                "Nothing is lost: deliveries wait until it is back. `postrider doctor` and the log of this process name the cause. Then reload the page.",
            ),
            Self::TooMuch => (
                "The database took too long",
                "Narrow a search down: filter by channel and status, or by receiver. Repeat an action: its finished batches stay done.",
            ),
            Self::Locked => ("Another transaction has locked what this request needs", "Try again in a moment."),
            Self::CutOff => (
                "The database ended the session and rolled back its transaction",
                "It does that if this process or its network stalls. Try again in a moment.",
            ),
            Self::ReadOnly => (
                "The database is read-only now",
                "Try again when it takes writes. `postrider doctor` says why it does not.",
            ),
            Self::NoPrivilege => (
                "The page's role in the database lacks a privilege",
                "Grant it the use of the receivers' tables, or use the command line with a role that has it.",
            ),
            Self::NoIdentitySchema => (
                "Clients, streams and SCIM destinations need the identity schema",
                "Run `postrider migrate` without `--without-identity`.",
            ),
            Self::NoWebhookKey => (
                "Nothing was changed: this page lacks the key that signs webhooks",
                "Give every replica the same `--webhook-key`. A host in Rust calls `Admin::with_webhook_key`.",
            ),
            Self::NoReceiver(noun) => {
                return (format!("There is no such {noun}"), "It may have been removed. The history says by whom.");
            }
            Self::NotTested(why) => {
                return (format!("Saved, but not tested: {why}"), "The receiver's page can send a test message later.");
            }
            Self::InvalidField(field, why) => {
                return (format!("“{field}” is not valid: {why}"), "Go back and correct it.");
            }
            Self::MalformedField(field) => {
                let advice = match *field {
                    "error" => "An error is a status code such as 503, or a kind such as timeout or connection.",
                    "since" | "until" => "Give a date and a time in UTC.",
                    "channel" => "There is no such channel. The filter of the list offers the existing ones.",
                    "kind" => "The kinds of receivers are endpoint, client, stream and destination.",
                    _ => "Go back and correct it.",
                };
                return (format!("“{field}” is not valid"), advice);
            }
            Self::UnknownFilter(name) => {
                return (format!("There is no filter “{name}”"), "Open the list of deliveries, and use its form.");
            }
            Self::NoDelivery(id) => {
                let advice = "By default, finished deliveries are deleted after 7 or 30 days. Search the list by receiver or ordering key.";
                return (format!("There is no delivery {id}"), advice);
            }
            Self::NoOperation => (
                "The plan is unknown or has expired",
                "A plan is kept for an hour. The history shows what it has changed. To make a new one, start again from the list.",
            ),
            Self::NotAllowed(why) => {
                return (
                    format!("Nothing was changed: {why}"),
                    "It has changed since the page was loaded. Reload the page.",
                );
            }
            Self::Refused(why) => return (format!("Nothing was done: {why}"), "Go back and correct it."),
            Self::ResultUnknown => ("The result of this form is unknown", CHECK_FIRST_ADVICE),
            Self::NotConfirmed => (
                "Nothing was changed: the typed number is wrong",
                "Go back and type the number of deliveries, without commas.",
            ),
            Self::Busy => ("Two operations are already running", "Wait until one of them ends, then try again."),
            Self::CsrfCheckFailed => (
                "Nothing was changed: the form did not come from this page",
                "Allow cookies, reload the page and try again. A proxy must pass on cookies and the Host header unchanged.",
            ),
            Self::ViewerRole => (
                "Nothing was changed: you have the role of a viewer",
                "Ask an operator to do it, or to give you the role `operator`.",
            ),
        };
        (message.to_owned(), advice)
    }
}

impl RequestContext {
    pub(super) fn error_page(&self, error: &PageError) -> Response {
        error.log();
        let (message, advice) = error.message_and_advice();
        error.mark_response(self.render(error.status(), "problem", &message, &json!({ "advice": advice })))
    }
}

/// Answers a visitor that the host does not know.
pub(super) fn unauthenticated_page(admin: &Admin, base: &str, method: &Method) -> Response {
    let advice =
        "Sign in to the service that this page belongs to, with an account that may see it. Then reload the page.";
    let page = json!({ "advice": advice });
    let title =
        if method == Method::POST { "Nothing was saved: you are not signed in" } else { "You are not signed in" };
    render(admin, (base, None), StatusCode::FORBIDDEN, "problem", title, &page)
}

pub(super) fn timeout_page(admin: &Admin, base: &str) -> Response {
    let page = json!({ "advice": CHECK_FIRST_ADVICE });
    render(admin, (base, None), StatusCode::SERVICE_UNAVAILABLE, "problem", "No answer in time", &page)
}

pub(super) async fn not_found_page(State(admin): State<Admin>, request: Request) -> Response {
    let base = request.extensions().get::<NestedPath>().map_or("", NestedPath::as_str);
    let page = json!({ "advice": "Start again from the overview." });
    render(&admin, (base, None), StatusCode::NOT_FOUND, "problem", "This page does not exist", &page)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_that_the_server_has_ended_blames_no_lock() {
        let cut_off = PageError::from(sqlx::Error::Io(std::io::ErrorKind::BrokenPipe.into())).summary();
        assert!(cut_off.contains("rolled back") && !cut_off.contains("lock"), "{cut_off}");
    }
}
