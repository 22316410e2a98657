//! Renders pages from templates and serves the files that they use.

use axum::extract::Path;
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{Html, IntoResponse, Response};
use chrono::{DateTime, SecondsFormat, Utc};
use handlebars::{Handlebars, TemplateError};
use serde::Serialize;
use serde_json::{Value, json};

use super::visit::Visit;
use super::{Admin, Role};
use crate::queue::inspect::messages::{ago, at};

macro_rules! file {
    ($name:literal) => {
        include_str!(concat!("../../../templates/admin/", $name))
    };
}

const TEMPLATES: [(&str, &str); 15] = [
    ("frame", file!("frame.html.hbs")),
    ("time", file!("time.html.hbs")),
    ("token", file!("token.html.hbs")),
    ("overview", file!("overview.html.hbs")),
    ("wrong_now", file!("wrong_now.html.hbs")),
    ("chart", file!("chart.html.hbs")),
    ("channel", file!("channel.html.hbs")),
    ("history", file!("history.html.hbs")),
    ("list", file!("list.html.hbs")),
    ("delivery", file!("delivery.html.hbs")),
    ("confirm", file!("confirm.html.hbs")),
    ("operation", file!("operation.html.hbs")),
    ("holds", file!("holds.html.hbs")),
    ("problem", file!("problem.html.hbs")),
    ("log_in", file!("log_in.html.hbs")),
];

pub(super) fn templates() -> Result<Handlebars<'static>, TemplateError> {
    let mut registry = Handlebars::new();
    registry.set_strict_mode(true);
    for (name, template) in TEMPLATES {
        registry.register_template_string(name, template)?;
    }
    Ok(registry)
}

/// The values for the frame around every page.
#[derive(Serialize)]
struct Frame<'a, T> {
    base: &'a str,
    title: &'a str,
    version: &'static str,
    visitor: Value,
    token: &'a str,
    remark: Option<&'a str>,
    log_out: bool,
    page: &'a T,
}

pub(super) fn render<T: Serialize>(
    admin: &Admin,
    (base, visit): (&str, Option<&Visit>),
    status: StatusCode,
    template: &str,
    title: &str,
    page: &T,
) -> Response {
    let visitor = visit.map_or(Value::Null, |visit| {
        let acts = visit.visitor.role == Role::Operator;
        json!({ "name": visit.visitor.operator.name(), "acts": acts })
    });
    let frame = Frame {
        base,
        title,
        version: env!("CARGO_PKG_VERSION"),
        visitor,
        token: visit.map_or("", |visit| &visit.token),
        remark: admin.0.remark.as_deref(),
        log_out: admin.0.log_out && visit.is_some(),
        page,
    };
    html(&admin.0.templates, status, template, &frame)
}

fn html(templates: &Handlebars<'_>, status: StatusCode, template: &str, page: &impl Serialize) -> Response {
    match templates.render(template, page) {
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

impl Visit {
    pub(super) fn render<T: Serialize>(&self, status: StatusCode, template: &str, title: &str, page: &T) -> Response {
        render(&self.admin, (&self.base, Some(self)), status, template, title, page)
    }
}

/// Returns a time for the template `time`, both relative to `now` and absolute.
pub(super) fn time(time: DateTime<Utc>, now: DateTime<Utc>) -> Value {
    json!({ "iso": time.to_rfc3339_opts(SecondsFormat::Millis, true), "at": at(time), "ago": ago(time, now) })
}

/// Serves the style, the script and the icon, which change only with a release.
pub(super) async fn asset(Path(name): Path<String>) -> Response {
    let (kind, content) = match name.as_str() {
        "admin.css" => ("text/css; charset=utf-8", file!("admin.css")),
        "admin.js" => ("text/javascript; charset=utf-8", file!("admin.js")),
        "icon.svg" => ("image/svg+xml", file!("icon.svg")),
        _ => return (StatusCode::NOT_FOUND, "not found\n").into_response(),
    };
    ([(CONTENT_TYPE, kind), (CACHE_CONTROL, "no-cache")], content).into_response()
}
