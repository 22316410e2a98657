//! Adds, lists and revokes the tokens of customers, for a portal's backend.

use std::ops::RangeInclusive;
use std::time::Duration;

use axum::Json;
use axum::extract::{Path, Query};
use axum::http::StatusCode;
use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};
use utoipa::openapi::HttpMethod::{Delete, Get, Post};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::UtoipaMethodRouter;
use uuid::Uuid;

use super::context::ApiContext;
use super::inputs::whole_number;
use super::openapi::RouteBuilder;
use super::paging::{Page, Paging};
use super::problem::ApiError;
use super::tokens::{self, Permission, Scope, Token, TokenError};

const DEFAULT_LIFETIME_SECONDS: u32 = 3600;
const LIFETIME_SECONDS_RANGE: RangeInclusive<u32> = 1..=366 * 86_400;
/// With the end of the id, it fits into a token's name.
const MAX_LABEL_CHARS: usize = 80;

pub(super) fn routes() -> Vec<UtoipaMethodRouter> {
    vec![
        RouteBuilder::new(Post, "/tokens", "add_token", "Add a customer's token that expires")
            .description("Only this answer has the token's text. A repeat adds another token.")
            .requires(Permission::Tokens)
            .body::<NewToken>()
            .response::<AddedToken>(201)
            .handler(add),
        RouteBuilder::new(Get, "/tokens", "list_tokens", "List the customers' tokens that have not expired, by id")
            .requires(Permission::Tokens)
            .query::<CustomerFilter>()
            .paged_response::<CustomerToken>()
            .handler(list),
        RouteBuilder::new(Delete, "/tokens/{id}", "revoke_token", "Revoke a customer's token")
            .description("Every replica refuses the next request with it.")
            .requires(Permission::Tokens)
            .no_content()
            .handler(revoke),
    ]
}

/// A token that reaches only one customer's endpoints and their deliveries.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewToken {
    /// The name that your service sends events with.
    #[schema(examples("acme"))]
    customer: String,
    /// Default: an hour. It ends sooner if the token that adds it expires or is revoked.
    #[schema(minimum = 1, maximum = 31622400)]
    #[serde(default, deserialize_with = "whole_number")]
    expires_in_seconds: Option<u32>,
    /// It changes nothing and sees no secret.
    is_read_only: Option<bool>,
    /// The beginning of its name, such as the user who gets it. Default: the customer.
    #[schema(max_length = 80)]
    label: Option<String>,
}

/// A customer's token without its text.
#[derive(Serialize, ToSchema)]
struct CustomerToken {
    id: Uuid,
    /// Actions are stored with the author `token NAME`.
    name: String,
    customer: String,
    is_read_only: bool,
    /// Null for a token from the command line that never expires.
    #[schema(required)]
    expires_at: Option<DateTime<Utc>>,
    created_at: DateTime<Utc>,
    created_by: String,
}

impl From<Token> for CustomerToken {
    fn from(Token { id, name, customer, is_read_only, expires_at, created_at, created_by, .. }: Token) -> Self {
        Self { id, name, customer: customer.unwrap_or_default(), is_read_only, expires_at, created_at, created_by }
    }
}

#[derive(Serialize, ToSchema)]
struct AddedToken {
    #[serde(flatten)]
    details: CustomerToken,
    /// The secret text, for `Authorization: Bearer`. It cannot be read again.
    token: String,
}

async fn add(context: ApiContext, Json(new): Json<NewToken>) -> Result<(StatusCode, Json<AddedToken>), ApiError> {
    let seconds = new.expires_in_seconds.unwrap_or(DEFAULT_LIFETIME_SECONDS);
    if !LIFETIME_SECONDS_RANGE.contains(&seconds) {
        return Err(ApiError::invalid(format!(
            "expires_in_seconds must be from 1 to {}, which is 366 days",
            LIFETIME_SECONDS_RANGE.end()
        )));
    }

    let label_from_customer =
        || new.customer.chars().filter(|character| !character.is_control()).take(MAX_LABEL_CHARS).collect();
    let label: String = new.label.unwrap_or_else(label_from_customer);
    if label.chars().count() > MAX_LABEL_CHARS {
        return Err(ApiError::invalid(format!("label has more than {MAX_LABEL_CHARS} characters; shorten it")));
    }

    // The id ends in random digits, so a portal can use one label for all of a user's sessions.
    let id = Uuid::now_v7();
    let id_text = id.to_string();
    let random_digits = &id_text[24..];
    let name = format!("{label}-{random_digits}");
    let scope = Scope {
        customer: Some(new.customer),
        is_read_only: new.is_read_only.unwrap_or_default(),
        expires_in: Some(Duration::from_secs(seconds.into())),
        ..Scope::default()
    };

    let mut transaction = context.begin().await?;
    if !tokens::lock_against_revocation(&mut transaction, &context.token).await? {
        return Err(ApiError::invalid_token("the token was revoked; get a new one"));
    }
    let issued =
        tokens::issue(&mut transaction, id, &name, &scope, context.token.expires_at, &context.operator()).await;
    let (details, token) = issued.map_err(to_api_error)?;
    transaction.commit().await?;
    Ok((StatusCode::CREATED, Json(AddedToken { details: details.into(), token })))
}

fn to_api_error(error: TokenError) -> ApiError {
    match error {
        TokenError::Database(error) => error.into(),
        TokenError::Random | TokenError::Taken => ApiError::internal(&error),
        TokenError::Name => ApiError::invalid("label has a control character; pass one line of text"),
        error => ApiError::invalid(error),
    }
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct CustomerFilter {
    /// Only the tokens of this customer.
    customer: Option<String>,
}

async fn list(
    context: ApiContext,
    Query(CustomerFilter { customer }): Query<CustomerFilter>,
    Query(paging): Query<Paging>,
) -> Result<Json<Page<CustomerToken>>, ApiError> {
    let after = paging.decode_cursor()?;
    let limit = paging.limit()?;
    let found =
        tokens::list_customer_tokens(&mut *context.connect().await?, customer.as_deref(), after, limit + 1).await?;
    Ok(Json(Page::new(found, limit, |token| token.id, CustomerToken::from)))
}

async fn revoke(context: ApiContext, Path(id): Path<String>) -> Result<StatusCode, ApiError> {
    let mut transaction = context.begin().await?;
    if !tokens::revoke_customer_token(&mut transaction, id.parse().unwrap_or_default(), &context.operator()).await? {
        return Err(ApiError::not_found("token of a customer"));
    }
    transaction.commit().await?;
    Ok(StatusCode::NO_CONTENT)
}
