//! Refuses the parameters and bodies that a route does not take. A filter that is ignored would show more than the caller
//! asked for, such as the rows of other customers. Also refuses a token without the route's permission, and reads periods.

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

use super::call::Call;
use super::limits::LARGEST_BODY;
use super::problem::Refusal;
use super::tokens::Permission;
use crate::model::time::Moment;
use crate::queue::{self, Period};

/// The most characters of an unknown name that a refusal repeats.
const LONGEST_NAME: usize = 40;

/// The inputs of a route. The default has none.
#[derive(Default)]
pub(super) struct Inputs {
    parameters: Vec<String>,
    /// The body's own type refuses unknown fields.
    has_body: bool,
    permission: Option<Permission>,
}

impl Inputs {
    /// Reads them from the OpenAPI document, so that the two cannot differ.
    pub(super) fn of(operation: &Operation, permission: Option<Permission>) -> Self {
        let parameters = operation.parameters.iter().flatten().filter_map(|parameter| match parameter {
            RefOr::T(parameter) if parameter.parameter_in == ParameterIn::Query => Some(parameter.name.clone()),
            _ => None,
        });
        Self { parameters: parameters.collect(), has_body: operation.request_body.is_some(), permission }
    }

    /// Checks each request before `route` gets it.
    pub(super) fn before(self, route: MethodRouter) -> MethodRouter {
        route.route_layer(from_fn_with_state(Arc::new(self), check))
    }

    fn check_query(&self, query: &str) -> Result<(), Refusal> {
        let mut names = url::form_urlencoded::parse(query.as_bytes()).map(|(name, _)| name);
        let Some(unknown) = names.find(|name| !self.parameters.iter().any(|known| known == name)) else {
            return Ok(());
        };
        let unknown: String = unknown.chars().take(LONGEST_NAME).collect();
        let next = match self.parameters.as_slice() {
            [] => "this route takes none, so leave it out".to_owned(),
            known => format!("use one of: {}", known.join(", ")),
        };
        Err(Refusal::new(StatusCode::BAD_REQUEST, format!("the query parameter `{unknown}` is unknown; {next}")))
    }
}

async fn check(State(inputs): State<Arc<Inputs>>, request: Request, next: Next) -> Result<Response, Refusal> {
    if let Some(permission) = inputs.permission {
        request
            .extensions()
            .get::<Call>()
            .ok_or_else(|| Refusal::no_token("the token is missing"))?
            .require(permission)?;
    }
    inputs.check_query(request.uri().query().unwrap_or_default())?;
    if inputs.has_body {
        return Ok(next.run(request).await);
    }
    let (head, body) = request.into_parts();
    if !to_bytes(body, LARGEST_BODY).await.is_ok_and(|body| says_nothing(&body)) {
        return Err(Refusal::invalid("this route takes no fields; send it without a body"));
    }
    Ok(next.run(Request::from_parts(head, Body::empty())).await)
}

/// The period from `since` to `until`, by the database's clock.
pub(super) async fn period(
    connection: &mut PgConnection,
    since: Option<Moment>,
    until: Option<Moment>,
) -> Result<Period, Refusal> {
    if since.is_none() && until.is_none() {
        return Ok(Period::default());
    }
    let period = Period::between(since, until, queue::database_now(connection).await?);
    period.map_err(|empty| Refusal::new(StatusCode::BAD_REQUEST, empty))
}

/// The reason why nothing can be in `period`, in words.
pub(super) async fn why_empty(connection: &mut PgConnection, period: Period) -> Result<Option<String>, sqlx::Error> {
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
fn says_nothing(body: &[u8]) -> bool {
    match serde_json::from_slice(body) {
        Ok(Value::Object(fields)) => fields.is_empty(),
        Ok(Value::String(text)) => text.is_empty(),
        Ok(value) => value.is_null(),
        Err(_) => body.trim_ascii().is_empty(),
    }
}
