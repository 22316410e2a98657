//! A browser sends a form twice after a double click or a reload, perhaps to two replicas. This layer carries out the
//! first request, and answers each repeat with its result.
//!
//! Each rendered page gives its forms a new id. A request reserves the digest of that id and its fields in the
//! database, acts, and stores its [`FormResult`]. A repeat finds the reservation and waits for the result. A refused
//! request gives the reservation back, so it can be sent again when the obstacle is gone.
//!
//! Some actions take several transactions, so the reservation commits before the action. If the process ends between
//! the two, a repeat changes nothing and says that the result is unknown.

use std::time::Duration;

use aws_lc_rs::hmac::{self, HMAC_SHA256};
use axum::Extension;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::Method;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::Admin;
use super::context::ActionRequest;
use super::edit::secret::{self, NewSecret};
use super::fields::build_query;
use super::middleware::REQUEST_TIMEOUT;
use super::problem::{PageError, retry_on_lock_timeout};
use crate::queue::interval;
use crate::web::request_results::store_result;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// A tab that stays open must not show a secret to the next person who reloads it.
const MAX_SECRET_AGE: Duration = Duration::from_secs(10 * 60);

/// Stands for the form's owner in a stored path. An owner can be an address, which `erase` would not find there.
const OWNER_PLACEHOLDER: &str = "{owner}";

/// The result of a form that was carried out. It is stored, so it holds no secret.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum FormResult {
    /// The path of the page that shows the result.
    Page(String),
    Secret(NewSecret),
    /// A receiver was saved, and its test failed for this reason.
    NotTested(String),
}

impl FormResult {
    fn with_replaced_path(self, from: &str, to: &str) -> Self {
        match self {
            Self::Page(path) => Self::Page(path.replace(from, to)),
            other => other,
        }
    }
}

/// Marks the response to a request that has failed, but perhaps only after its commit.
#[derive(Debug, Clone, Copy)]
pub(super) struct MayHaveChanged;

impl IntoResponse for FormResult {
    /// The layer replaces this response with the page, in the same way for the first request and for a repeat.
    fn into_response(self) -> Response {
        Extension(self).into_response()
    }
}

impl ActionRequest {
    /// Ends an action with the path of the page that shows its result, or with its problem.
    pub(super) fn finish(&self, path: Result<String, PageError>) -> Response {
        match path {
            Ok(path) => FormResult::Page(path).into_response(),
            Err(error) => self.context.error_page(&error),
        }
    }
}

/// Handlers get their [`ActionRequest`] only from this layer, so no form can bypass it.
pub(super) async fn carry_out_once(State(admin): State<Admin>, request: Request, next: Next) -> Response {
    if request.method() != Method::POST {
        return next.run(request).await;
    }

    let (parts, body) = request.into_parts();
    let action = match ActionRequest::read(Request::from_parts(parts.clone(), body), &admin).await {
        Ok(action) => action,
        Err(refusal) => return refusal,
    };
    let key = FormKey::of(&action, parts.uri.path());
    let mut request = Request::from_parts(parts, Body::empty());
    request.extensions_mut().insert(action.clone());

    // At the second click, a browser closes the first request's connection. That must not cancel the action halfway.
    let context = action.context.clone();
    let task = tokio::spawn(timeout(REQUEST_TIMEOUT, async move { answer(&action, key, next.run(request)).await }));
    match task.await {
        Ok(Ok(Ok(response))) => response,
        Ok(Ok(Err(error))) => context.error_page(&error),
        Ok(Err(_)) | Err(_) => context.error_page(&PageError::ResultUnknown),
    }
}

/// Awaits `handler` only if no earlier request has the key. A request without a key is always new.
async fn answer(
    action: &ActionRequest,
    key: Option<FormKey>,
    handler: impl Future<Output = Response>,
) -> Result<Response, PageError> {
    let admin = &action.context.admin;
    let owner = build_query(&[], &[("owner", action.form.get("owner").unwrap_or_default())]);
    while let Some(key) = &key
        && let Some(earlier) = retry_on_lock_timeout(|| key.reserve(admin)).await?
    {
        match serde_json::from_str::<FormResult>(&earlier.result) {
            Ok(stored) => {
                let result = stored.with_replaced_path(OWNER_PLACEHOLDER, &owner);
                return Ok(show(action, result, earlier.may_show_secret).await);
            }
            Err(_) if earlier.may_be_running => sleep(POLL_INTERVAL).await,
            Err(_) => return Err(PageError::ResultUnknown),
        }
    }

    let mut response = handler.await;
    let result = response.extensions_mut().remove::<FormResult>();
    let may_have_changed = response.extensions().get::<MayHaveChanged>().is_some();
    let to_store = result.clone().map(|result| result.with_replaced_path(&owner, OWNER_PLACEHOLDER));
    if let Some(key) = key.filter(|_| !may_have_changed)
        && let Err(error) = key.end_reservation(admin, to_store.as_ref()).await
    {
        tracing::warn!(%error, "cannot store the result of a form of the admin page");
    }

    let may_show_secret = true;
    Ok(match result {
        Some(result) => show(action, result, may_show_secret).await,
        None => response,
    })
}

async fn show(action: &ActionRequest, result: FormResult, may_show_secret: bool) -> Response {
    let context = &action.context;
    match result {
        FormResult::Page(path) => context.redirect(Ok(path)),
        FormResult::Secret(secret) if may_show_secret => secret::show(context, &secret).await,
        FormResult::Secret(secret) => context.redirect(Ok(secret.path_without_secret())),
        FormResult::NotTested(why) => context.error_page(&PageError::NotTested(why)),
    }
}

/// The digest of a form's id, fields, path and sender.
struct FormKey {
    digest: hmac::Tag,
}

/// The first request with a key.
#[derive(sqlx::FromRow)]
struct EarlierRequest {
    /// Empty until the request has ended.
    result: String,
    may_be_running: bool,
    may_show_secret: bool,
}

impl FormKey {
    /// The digest is keyed with the browser's token, which the database never sees. A field can hold a password that is
    /// easy to guess.
    fn of(action: &ActionRequest, path: &str) -> Option<Self> {
        action.form.get("form_id")?;
        let token = hmac::Key::new(HMAC_SHA256, action.context.csrf_token.as_bytes());
        let request = json!([action.operator().name(), path, action.form]);
        Some(Self { digest: hmac::sign(&token, request.to_string().as_bytes()) })
    }

    /// Reserves the key, or returns the request that has it.
    async fn reserve(&self, admin: &Admin) -> Result<Option<EarlierRequest>, PageError> {
        // The statement cannot read a row that was committed while it ran. That request has only just begun.
        let reserve = sqlx::query_as(
            "with reserved as (
                 insert into postrider.api_requests (key_digest, request_digest) values ($1, $1)
                     on conflict (key_digest) do nothing
                 returning true)
             select coalesce(r.result, '') as result,
                    (r.created_at > pg_catalog.statement_timestamp() - $2) is not false as may_be_running,
                    (r.created_at > pg_catalog.statement_timestamp() - $3) is not false as may_show_secret
               from (select) as one_row
               left join postrider.api_requests r on r.key_digest = $1
              where not exists (select from reserved)",
        );
        let reserve = reserve.bind(self.digest.as_ref()).bind(interval(REQUEST_TIMEOUT)).bind(interval(MAX_SECRET_AGE));
        Ok(reserve.fetch_optional(&admin.0.pool).await?)
    }

    /// Stores the result, or frees the key of a request that was refused.
    async fn end_reservation(&self, admin: &Admin, result: Option<&FormResult>) -> Result<(), sqlx::Error> {
        let mut connection = admin.0.pool.acquire().await?;
        if let Some(result) = result {
            return store_result(&mut connection, self.digest.as_ref(), &json!(result).to_string()).await;
        }

        let free = sqlx::query("delete from postrider.api_requests where key_digest = $1");
        free.bind(self.digest.as_ref()).execute(&mut *connection).await.map(drop)
    }
}
