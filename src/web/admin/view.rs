//! Renders pages from templates and serves the files that they use.

use axum::extract::Path;
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{Html, IntoResponse, Response};
use chrono::{DateTime, SecondsFormat, Utc};
use handlebars::{Context, Handlebars, Helper, HelperResult, Output, RenderContext, TemplateError, html_escape};
use serde::Serialize;
use serde_json::{Value, json};
use uuid::Uuid;

use super::Admin;
use super::context::RequestContext;
use super::holds::held_channel_notices;
use crate::queue::inspect::messages::{ago, format_timestamp};

// A macro named `file` would replace the one that older releases of tracing call.
macro_rules! include_admin_file {
    ($name:expr) => {
        include_str!(concat!("../../../templates/admin/", $name))
    };
}

/// Pairs each name with the text of its file.
macro_rules! named_templates {
    ($($name:literal,)+) => {
        &[$(($name, include_admin_file!(concat!($name, ".html.hbs")))),+]
    };
}

const TEMPLATES: &[(&str, &str)] = named_templates![
    "frame",
    "time",
    "token",
    "owner",
    "flash",
    "tiles",
    "rows",
    "facts",
    "receivers",
    "overview",
    "wrong_now",
    "ordinary",
    "wrong_rows",
    "replicas",
    "actor",
    "edit",
    "input",
    "secret",
    "chart",
    "channel",
    "history",
    "list",
    "delivery",
    "confirm",
    "operation",
    "holds",
    "stop_mail",
    "announcements",
    "announcement",
    "problem",
    "log_in",
    "log_in_by_link",
];

pub(super) fn register_templates() -> Result<Handlebars<'static>, TemplateError> {
    let mut registry = Handlebars::new();
    registry.set_strict_mode(true);
    registry.register_helper("prose", Box::new(inline_code_helper));
    for (name, template) in TEMPLATES {
        registry.register_template_string(name, template)?;
    }
    Ok(registry)
}

/// Writes a sentence that the command line prints too. The parts between backticks become code.
fn inline_code_helper(
    helper: &Helper<'_>,
    _: &Handlebars<'_>,
    _: &Context,
    _: &mut RenderContext<'_, '_>,
    out: &mut dyn Output,
) -> HelperResult {
    let text = helper.param(0).and_then(|text| text.value().as_str()).unwrap_or_default();
    for (index, part) in text.split('`').map(html_escape).enumerate() {
        out.write(&if index % 2 == 1 { format!("<code>{part}</code>") } else { part })?;
    }
    Ok(())
}

pub(super) fn render(
    admin: &Admin,
    (base, context): (&str, Option<&RequestContext>),
    status: StatusCode,
    template: &str,
    title: &str,
    page: &Value,
) -> Response {
    let visitor = context
        .map_or(Value::Null, |context| json!({ "name": context.visitor.operator.name(), "acts": context.can_write() }));
    // The entry of the navigation that the page belongs to.
    let section = match template {
        "list" | "delivery" | "confirm" | "operation" => "deliveries",
        "channel" if context.is_some_and(|context| context.query.get("owner").is_some()) => "receivers",
        "edit" | "secret" => "receivers",
        "channel" | "announcement" => "overview",
        other => other,
    };

    let has_headline = template == "overview" && page["notice"]["replaces_headline"] != true;

    let frame = json!({
        "base": base,
        "title": title,
        "section": section,
        "version": env!("CARGO_PKG_VERSION"),
        "visitor": visitor,
        "token": context.map_or("", |context| &context.csrf_token),
        "form_id": Uuid::new_v4(),
        "remark": admin.0.remark,
        "log_out": admin.0.has_logout && context.is_some(),
        "addresses": context.is_some_and(RequestContext::shows_addresses),
        "held": context.map(|context| held_channel_notices(context, has_headline)).unwrap_or_default(),
        "page": page,
    });

    match admin.0.templates.render(template, &frame) {
        Ok(page) => (status, Html(page)).into_response(),
        Err(error) => {
            tracing::error!(%error, template, "cannot render a page of the admin page");
            (
                StatusCode::INTERNAL_SERVER_ERROR,
                "Postrider cannot show this page because of a bug. The log has the error.\n",
            )
                .into_response()
        }
    }
}

impl RequestContext {
    pub(super) fn render(&self, status: StatusCode, template: &str, title: &str, page: &Value) -> Response {
        render(&self.admin, (&self.base, Some(self)), status, template, title, page)
    }
}

/// Returns a time for the template `time`, both relative to `now` and absolute.
pub(super) fn time_view(time: DateTime<Utc>, now: DateTime<Utc>) -> Value {
    let ago = if (now - time).num_seconds() == 0 { "now".to_owned() } else { ago(time, now) };
    json!({ "iso": time.to_rfc3339_opts(SecondsFormat::Millis, true), "at": format_timestamp(time), "ago": ago })
}

/// Like [`time_view`], for something that has not happened yet, even if its time has passed.
pub(super) fn due_time_view(at: DateTime<Utc>, now: DateTime<Utc>) -> Value {
    let mut time = time_view(at, now);
    if at <= now {
        time["ago"] = "due now".into();
    }
    time
}

/// One figure for the template `tiles`. `path` leads to the things that it counts.
pub(super) fn stat_tile(name: &str, value: impl Serialize, path: Option<String>) -> Value {
    json!({ "name": name, "value": value, "path": path })
}

/// One line for the template `facts`.
pub(super) fn detail_row(name: &str, value: &str, path: Option<String>) -> Value {
    json!({ "name": name, "value": value, "path": path, "time": null })
}

pub(super) fn time_detail_row(name: &str, at: DateTime<Utc>, now: DateTime<Utc>) -> Value {
    json!({ "name": name, "value": null, "path": null, "time": time_view(at, now) })
}

/// Serves the style, the script and the icon, which change only with a release.
pub(super) async fn serve_asset(Path(name): Path<String>) -> Response {
    let (kind, content) = match name.as_str() {
        "admin.css" => {
            ("text/css; charset=utf-8", concat!(include_admin_file!("admin.css"), include_admin_file!("overview.css")))
        }
        "admin.js" => ("text/javascript; charset=utf-8", include_admin_file!("admin.js")),
        "icon.svg" => ("image/svg+xml", include_admin_file!("icon.svg")),
        _ => return (StatusCode::NOT_FOUND, "not found\n").into_response(),
    };
    ([(CONTENT_TYPE, kind), (CACHE_CONTROL, "no-cache")], content).into_response()
}
