//! One-click unsubscribe (RFC 8058): the pages that a host mounts.
//!
//! Most hosts do not need this module. They start with [`Postrider::builder`], and mount
//! [`Postrider::receiver_routes`].
//!
//! Needs the feature `embed` or `http`.
//!
//! A mail client posts `List-Unsubscribe=One-Click` to the link in the header, without login, cookie or question. A GET
//! changes nothing, because link scanners send GETs. It shows a form that posts the same field. An invalid token
//! changes nothing and gets the same response as a valid one, so the response does not reveal which addresses exist.
//!
//! ```no_run
//! use std::sync::Arc;
//! use postrider::identity::ReferenceDirectory;
//! use postrider::channels::mail::links::LinkKeys;
//! use postrider::channels::mail::unsubscribe::{Unsubscribe, router};
//!
//! # fn host(pool: sqlx::PgPool, keys: LinkKeys) {
//! let unsubscribe = Unsubscribe::new(Arc::new(ReferenceDirectory), keys, pool);
//! let site: axum::Router = axum::Router::new().nest("/unsubscribe", router(unsubscribe));
//! # }
//! ```
//!
#![doc = embed_link!("Postrider::builder")]
#![doc = embed_link!("Postrider::receiver_routes")]

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::extract::rejection::PathRejection;
use axum::extract::{DefaultBodyLimit, FromRequest, Path, Request, State};
use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderName, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use mail_parser::{MessageParser, MessagePart};
use sqlx::{PgConnection, PgPool};

use super::Announcement;
use crate::channels::mail::links::LinkKeys;
use crate::identity::directory::Directory;
use crate::identity::directory::ids::AccountId;
use crate::model::directory::DirectoryTables;
use crate::queue::pooler::statement;
use crate::queue::{describe_sqlx_error, was_ever_served_from};

/// The form field that asks to unsubscribe (RFC 8058 3.2).
const ONE_CLICK_FIELD: &str = "List-Unsubscribe";
const ONE_CLICK_VALUE: &str = "One-Click";
/// No mail client sends more.
const MAX_BODY_BYTES: usize = 8 * 1024;
const DATABASE_TIMEOUT: Duration = Duration::from_secs(5);

/// The directory, keys and database that the pages use.
#[derive(Clone)]
pub struct Unsubscribe {
    directory: Arc<dyn Directory>,
    keys: LinkKeys,
    pool: PgPool,
}

impl Unsubscribe {
    /// Creates the pages. They opt accounts out through the `unsubscribe` method of `directory`, on a connection from
    /// the host's `pool`.
    pub fn new(directory: Arc<dyn Directory>, keys: LinkKeys, pool: PgPool) -> Self {
        Self { directory, keys, pool }
    }
}

impl std::fmt::Debug for Unsubscribe {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Unsubscribe")
    }
}

/// Returns a router that serves `/{token}`. Mount it at the path that [`Pages`](crate::channels::mail::links::Pages)
/// uses for its unsubscribe links. The pages need no session and neither read nor set cookies. If the host protects
/// itself against cross-site requests, exempt this path.
pub fn router(unsubscribe: Unsubscribe) -> Router {
    Router::new()
        .route("/{token}", get(show_form).post(opt_out))
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .with_state(unsubscribe)
}

/// Shows the form. The page is the same for every token.
async fn show_form() -> Response {
    render_page(
        StatusCode::OK,
        "Unsubscribe",
        "<p>Stop receiving announcements by e-mail?</p>\n\
         <form method=\"post\"><input type=\"hidden\" name=\"List-Unsubscribe\" value=\"One-Click\">\
         <button>Unsubscribe</button></form>",
    )
}

async fn opt_out(
    State(unsubscribe): State<Unsubscribe>,
    token: Result<Path<String>, PathRejection>,
    request: Request,
) -> Response {
    if !has_one_click_field(request).await {
        return render_page(
            StatusCode::BAD_REQUEST,
            "Not unsubscribed",
            "<p>The request was incomplete. Open the link in the e-mail again and press the button.</p>",
        );
    }

    let account = token.ok().and_then(|Path(token)| unsubscribe.keys.read_unsubscribe_token(&token));
    if let Some(account) = account {
        let unsubscribing = async {
            let mut connection = unsubscribe.pool.acquire().await?;
            unsubscribe.directory.unsubscribe(&mut connection, account).await?;
            may_be_in_other_tables(&mut connection, &*unsubscribe.directory, account).await
        };
        match tokio::time::timeout(DATABASE_TIMEOUT, unsubscribing).await {
            Ok(Ok(false)) => {}
            Ok(Ok(true)) => {
                tracing::warn!(
                    "cannot unsubscribe an account, because Postrider's tables lack it; route /unsubscribe to the \
                     service that has its own directory"
                );
                return try_again_page();
            }
            Ok(Err(error)) => {
                tracing::warn!(error = %describe_sqlx_error(&error), "cannot unsubscribe an account");
                tracing::debug!(%error, "the whole error of the unsubscribe");
                return try_again_page();
            }
            Err(_) => {
                tracing::warn!("cannot unsubscribe an account: the database did not answer in time");
                return try_again_page();
            }
        }
    }

    render_page(StatusCode::OK, "Done", "<p>You no longer receive announcements by e-mail.</p>")
}

/// Whether the reference tables lack the account, while a host announces to accounts of its own.
async fn may_be_in_other_tables(
    connection: &mut PgConnection,
    directory: &dyn Directory,
    account: AccountId,
) -> Result<bool, sqlx::Error> {
    if !directory.reads_reference_tables() {
        return Ok(false);
    }
    let exists = statement::query_scalar("select exists (select from postrider_identity.accounts a where a.id = $1)");
    let exists: bool = exists.bind(account).fetch_one(&mut *connection).await?;
    Ok(!exists && was_ever_served_from(connection, &Announcement::channel_name(), DirectoryTables::Host).await?)
}

fn try_again_page() -> Response {
    render_page(
        StatusCode::SERVICE_UNAVAILABLE,
        "Not unsubscribed yet",
        "<p>Something went wrong on our side. Please try again in a minute.</p>",
    )
}

/// Returns true if the body contains the field exactly once, in either of the formats that clients use (RFC 8058 3.2).
async fn has_one_click_field(request: Request) -> bool {
    let content_type = request.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let content_type = content_type.unwrap_or_default().to_owned();
    let Ok(body) = Bytes::from_request(request, &()).await else { return false };
    match content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase().as_str() {
        "application/x-www-form-urlencoded" => url::form_urlencoded::parse(&body)
            .filter(|(name, _)| name == ONE_CLICK_FIELD)
            .map(|(_, value)| value)
            .eq([ONE_CLICK_VALUE]),
        "multipart/form-data" => {
            // Such a form is the body of a MIME message (RFC 7578).
            let form = [format!("Content-Type: {content_type}\r\n\r\n").as_bytes(), &body].concat();
            let Some(form) = MessageParser::new().parse(&form) else { return false };
            let is_field = |part: &MessagePart<'_>| {
                part.content_disposition().and_then(|field| field.attribute("name")) == Some(ONE_CLICK_FIELD)
            };
            form.parts().filter(is_field).map(|part| part.decoded()).eq([ONE_CLICK_VALUE.as_bytes()])
        }
        _ => false,
    }
}

/// Builds a small page that loads nothing from other servers.
fn render_page(status: StatusCode, title: &str, body: &str) -> Response {
    const RESPONSE_HEADERS: [(HeaderName, HeaderValue); 5] = [
        (CONTENT_TYPE, HeaderValue::from_static("text/html; charset=utf-8")),
        (CACHE_CONTROL, HeaderValue::from_static("no-store")),
        (REFERRER_POLICY, HeaderValue::from_static("no-referrer")),
        (X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff")),
        (
            CONTENT_SECURITY_POLICY,
            HeaderValue::from_static(
                "default-src 'none'; style-src 'unsafe-inline'; form-action 'self'; frame-ancestors 'none'",
            ),
        ),
    ];
    let html = format!(
        "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\"><title>{title}</title>\
         <meta name=\"viewport\" content=\"width=device-width\"><meta name=\"robots\" content=\"noindex\">\
         <style>:root{{color-scheme:light dark}}body{{font:1.1rem/1.5 system-ui,sans-serif;max-width:32rem;margin:4rem auto;\
         padding:0 1rem}}button{{font:inherit;padding:.5rem 1rem}}</style></head>\n\
         <body><h1>{title}</h1>\n{body}\n</body></html>\n"
    );
    (status, RESPONSE_HEADERS, html).into_response()
}
