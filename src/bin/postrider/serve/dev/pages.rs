//! The routes of the inbox, and those that catch requests.

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::{Path, Query, Request, State};
use axum::http::header::{
    CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
    X_DNS_PREFETCH_CONTROL,
};
use axum::http::request::Parts;
use axum::http::{HeaderValue, StatusCode};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::{any, get};
use axum::{Json, Router};
use serde::Deserialize;
use uuid::Uuid;

use super::address::can_read_inbox;
use super::entry::DevInboxEntry;
use super::inbox::Inbox;

const INBOX_HTML: &str = include_str!("../../../../../templates/dev/inbox.html");
const INBOX_CSS: &str = include_str!("../../../../../templates/dev/inbox.css");
const INBOX_JS: &str = include_str!("../../../../../templates/dev/inbox.js");

/// The script parses an e-mail for its links, and browsers would report each style in it.
const PAGE_CSP: &str = "default-src 'none'; style-src 'self' 'unsafe-inline'; script-src 'self'; img-src 'self'; connect-src 'self'; \
                           frame-src 'self'; form-action 'none'; base-uri 'none'; frame-ancestors 'none'";
/// An e-mail runs no script and loads nothing, even if it is opened outside its frame.
const MAIL_CSP: &str = "sandbox allow-popups allow-popups-to-escape-sandbox; default-src 'none'; \
                           style-src 'unsafe-inline'; img-src data:; font-src data:; form-action 'none'; \
                           frame-ancestors 'self'";

type InboxState = State<Arc<Inbox>>;

/// The empty inbox shows `commands`.
pub(super) fn router(inbox: Arc<Inbox>, commands: &[String], in_container: bool) -> Router {
    let page = INBOX_HTML.replace("{commands}", &handlebars::html_escape(&commands.join("\n")));
    Router::new()
        .route("/", get(Html(page)))
        .route("/inbox/inbox.css", get(([(CONTENT_TYPE, "text/css; charset=utf-8")], INBOX_CSS)))
        .route("/inbox/inbox.js", get(([(CONTENT_TYPE, "text/javascript; charset=utf-8")], INBOX_JS)))
        .route("/inbox/messages", get(list).delete(clear))
        .route("/inbox/messages/{id}", get(show))
        .route("/inbox/messages/{id}/html", get(show_html))
        .route("/inbox/messages/{id}/raw", get(show_raw))
        .route("/inbox/messages/{id}/attachments/{index}", get(download_attachment))
        .route_layer(from_fn_with_state(in_container, require_local_request))
        .route("/hooks/{*name}", any(capture_request))
        .with_state(inbox)
}

async fn require_local_request(State(in_container): State<bool>, request: Request, next: Next) -> Response {
    if !can_read_inbox(request.headers(), in_container) {
        return (StatusCode::FORBIDDEN, "the inbox answers only as localhost, and not through a proxy\n")
            .into_response();
    }
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    headers.entry(CONTENT_SECURITY_POLICY).or_insert(HeaderValue::from_static(PAGE_CSP));
    for (name, value) in [
        (CACHE_CONTROL, "no-store"),
        (REFERRER_POLICY, "no-referrer"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (X_DNS_PREFETCH_CONTROL, "off"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}

async fn list(State(inbox): InboxState) -> Response {
    let all = inbox.all();
    Json(all.iter().map(|entry| &entry.summary).collect::<Vec<_>>()).into_response()
}

async fn clear(State(inbox): InboxState) -> StatusCode {
    inbox.clear();
    StatusCode::NO_CONTENT
}

async fn show(State(inbox): InboxState, Path(id): Path<Uuid>) -> Response {
    or_not_found(inbox.get(id).as_deref().map(Json))
}

async fn show_html(State(inbox): InboxState, Path(id): Path<Uuid>) -> Response {
    let html = inbox.get(id).and_then(|entry| entry.html_for_iframe());
    or_not_found(html.map(|html| ([(CONTENT_SECURITY_POLICY, MAIL_CSP)], Html(html))))
}

async fn show_raw(State(inbox): InboxState, Path(id): Path<Uuid>) -> Response {
    or_not_found(inbox.get(id).map(|entry| ([(CONTENT_TYPE, "text/plain; charset=utf-8")], entry.raw.clone())))
}

async fn download_attachment(State(inbox): InboxState, Path((id, index)): Path<(Uuid, u32)>) -> Response {
    let bytes = inbox.get(id).and_then(|entry| entry.attachment(index));
    or_not_found(bytes.map(|bytes| ([(CONTENT_DISPOSITION, "attachment")], bytes)))
}

fn or_not_found(response: Option<impl IntoResponse>) -> Response {
    response.ok_or((StatusCode::NOT_FOUND, "the inbox has no such message\n")).into_response()
}

/// `?status=503` in the URL makes the catcher play a receiver that fails.
#[derive(Deserialize)]
struct ResponseStatusQuery {
    status: Option<u16>,
}

async fn capture_request(
    State(inbox): InboxState,
    Query(query): Query<ResponseStatusQuery>,
    head: Parts,
    body: Bytes,
) -> StatusCode {
    inbox.add(DevInboxEntry::from_request(&head, body.to_vec()));
    query.status.filter(|status| *status >= 200).and_then(|status| status.try_into().ok()).unwrap_or(StatusCode::OK)
}
