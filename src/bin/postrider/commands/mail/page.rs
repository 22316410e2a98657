//! Serves previews on a local web page: the text beside the HTML, light, dark and narrow.

use std::collections::HashMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;
use handlebars::Handlebars;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::Preview;
use crate::failure::Failure;
use crate::or_fail::OrFail;
use crate::signals::ShutdownSignals;
use crate::stderr::print_stderr;

/// Allows only inline styles, and frames from this server. Mail clients allow as much or more.
const PREVIEW_CSP: &str = "default-src 'none'; style-src 'unsafe-inline'; frame-src 'self'; frame-ancestors 'self'";

/// All pages by path, rendered before the server starts.
type PagesByPath = Arc<HashMap<String, String>>;

/// Serves the previews on a port that the system chooses, until a signal comes.
pub(super) async fn serve(previews: Vec<Preview>, signals: &mut ShutdownSignals) -> Result<(), Failure> {
    let router = Router::new().route("/", get(index)).route("/{page}", get(page)).with_state(render_pages(previews)?);
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.or_fail("cannot listen")?;
    let address = listener.local_addr().or_fail("cannot listen")?;
    print_stderr(format!("listening on http://{address}: open it to see the e-mails, and press Ctrl-C to stop"));
    tokio::select! {
        served = axum::serve(listener, router) => served.or_fail("the preview server stopped"),
        () = signals.next() => Ok(()),
    }
}

fn render_pages(previews: Vec<Preview>) -> Result<PagesByPath, Failure> {
    let mut registry = Handlebars::new();
    registry.set_strict_mode(true);
    let all = previews.iter().map(|preview| json!({ "name": preview.name, "subject": preview.rendered.subject }));
    let all: Value = all.collect();
    let mut pages = HashMap::new();
    let mut add = |path: &str, shown: Value| {
        let values = json!({ "all": all, "shown": shown });
        let page = registry.render_template(include_str!("page.html.hbs"), &values).or_fail("cannot render a page")?;
        pages.insert(path.to_owned(), page);
        Ok::<_, Failure>(())
    };
    add("", Value::Null)?;
    for Preview { name, rendered, .. } in &previews {
        add(name, json!({ "name": name, "subject": rendered.subject, "text": rendered.text }))?;
    }
    pages.extend(previews.into_iter().map(|Preview { name, rendered, .. }| (format!("{name}.html"), rendered.html)));
    Ok(Arc::new(pages))
}

async fn index(State(pages): State<PagesByPath>) -> Response {
    page_response(&pages, "")
}

async fn page(State(pages): State<PagesByPath>, Path(path): Path<String>) -> Response {
    page_response(&pages, &path)
}

fn page_response(pages: &PagesByPath, path: &str) -> Response {
    let headers = [(CACHE_CONTROL, "no-store"), (CONTENT_SECURITY_POLICY, PREVIEW_CSP)];
    match pages.get(path) {
        Some(page) => (headers, Html(page.clone())).into_response(),
        None => (StatusCode::NOT_FOUND, headers, "there is no such preview\n").into_response(),
    }
}
