//! Refuses the parameters and bodies that a route does not take. A filter that is ignored would show more than the
//! caller asked for, such as the rows of other customers. Also refuses a token without the route's permission, and
//! reads periods.

use std::sync::Arc;

use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use axum::routing::MethodRouter;
use serde::de::Error;
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use sqlx::PgConnection;
use utoipa::openapi::RefOr;
use utoipa::openapi::path::{Operation, ParameterIn};

use super::context::ApiContext;
use super::limits::MAX_BODY_BYTES;
use super::problem::ApiError;
use super::tokens::Permission;
use crate::model::time::Moment;
use crate::queue::{self, Period};

/// An error repeats at most this many characters of an unknown name.
const MAX_ECHOED_NAME_CHARS: usize = 40;

/// The inputs of a route. The default has none.
#[derive(Default)]
pub(super) struct AllowedInputs {
    parameters: Vec<String>,
    /// The body's own type refuses unknown fields.
    has_body: bool,
    permission: Option<Permission>,
}

impl AllowedInputs {
    /// Reads them from the OpenAPI document, so that the two cannot differ.
    pub(super) fn from_operation(operation: &Operation, permission: Option<Permission>) -> Self {
        let parameters = operation.parameters.iter().flatten().filter_map(|parameter| match parameter {
            RefOr::T(parameter) if parameter.parameter_in == ParameterIn::Query => Some(parameter.name.clone()),
            _ => None,
        });
        Self { parameters: parameters.collect(), has_body: operation.request_body.is_some(), permission }
    }

    /// Checks each request before `route` gets it.
    pub(super) fn enforce_on(self, route: MethodRouter) -> MethodRouter {
        route.route_layer(from_fn_with_state(Arc::new(self), check_request))
    }

    fn check_query(&self, query: &str) -> Result<(), ApiError> {
        let mut names = url::form_urlencoded::parse(query.as_bytes()).map(|(name, _)| name);
        let Some(unknown) = names.find(|name| !self.parameters.iter().any(|known| known == name)) else {
            return Ok(());
        };
        let unknown: String = unknown.chars().take(MAX_ECHOED_NAME_CHARS).collect();
        let next = match self.parameters.as_slice() {
            [] => "this route takes none, so leave it out".to_owned(),
            known => format!("use one of: {}", known.join(", ")),
        };
        Err(ApiError::new(StatusCode::BAD_REQUEST, format!("the query parameter `{unknown}` is unknown; {next}")))
    }
}

async fn check_request(
    State(inputs): State<Arc<AllowedInputs>>,
    request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    if let Some(permission) = inputs.permission {
        request
            .extensions()
            .get::<ApiContext>()
            .ok_or_else(|| ApiError::no_token("the token is missing"))?
            .require(permission)?;
    }
    inputs.check_query(request.uri().query().unwrap_or_default())?;
    if inputs.has_body {
        return Ok(next.run(request).await);
    }
    let (head, body) = request.into_parts();
    if !to_bytes(body, MAX_BODY_BYTES).await.is_ok_and(|body| is_empty_body(&body)) {
        return Err(ApiError::invalid("this route takes no fields; send it without a body"));
    }
    Ok(next.run(Request::from_parts(head, Body::empty())).await)
}

/// The period from `since` to `until`, by the database's clock.
pub(super) async fn resolve_period(
    connection: &mut PgConnection,
    since: Option<Moment>,
    until: Option<Moment>,
) -> Result<Period, ApiError> {
    if since.is_none() && until.is_none() {
        return Ok(Period::default());
    }
    let period = Period::between(since, until, queue::database_now(connection).await?);
    period.map_err(|empty| ApiError::new(StatusCode::BAD_REQUEST, empty))
}

/// The reason why nothing can be in `period`, in words.
pub(super) async fn empty_period_warning(
    connection: &mut PgConnection,
    period: Period,
) -> Result<Option<String>, sqlx::Error> {
    if period.since.is_none() {
        return Ok(None);
    }
    Ok(period.why_empty(None, queue::database_now(connection).await?).map(|empty| empty.to_string()))
}

/// Also reads `300.0`, which is an integer in JSON Schema. Python's `total_seconds()` gives such numbers.
pub(super) fn whole_number<'de, D: Deserializer<'de>>(from: D) -> Result<Option<u32>, D::Error> {
    let Some(number) = Option::<f64>::deserialize(from)? else { return Ok(None) };
    let whole = number.to_string().parse();
    whole.map(Some).map_err(|_| D::Error::custom("expected a whole number from 0 to 4294967295"))
}

/// Many clients send `{}` or `null` with a POST that has no body.
fn is_empty_body(body: &[u8]) -> bool {
    match serde_json::from_slice(body) {
        Ok(Value::Object(fields)) => fields.is_empty(),
        Ok(Value::String(text)) => text.is_empty(),
        Ok(value) => value.is_null(),
        Err(_) => body.trim_ascii().is_empty(),
    }
}
