//! Finds the receiver behind a request's access token, and checks its scope (RFC 6750).

use async_trait::async_trait;
use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use sqlx::PgPool;

use super::refusal::StreamRequestError;
use super::rows;
use crate::queue::Operator;

const WRONG_RECEIVER_MESSAGE: &str = "the token is not that of this stream's receiver";

/// Checks the access tokens of receivers. [`IssuerTokens`](super::IssuerTokens) does so for JWTs. Implement it for
/// opaque tokens.
#[async_trait]
pub trait AccessTokens: Send + Sync + 'static {
    /// Checks that the host issued `token` for these endpoints, and that it has neither expired nor been revoked.
    ///
    /// # Errors
    /// See [`TokenError`].
    async fn check(&self, token: &str) -> Result<AccessToken, TokenError>;
}

/// The content of a valid access token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccessToken {
    client_id: String,
    scope: String,
}

impl AccessToken {
    /// The client owns the streams that it creates, and its id is their `aud`. `scope` has names separated by spaces:
    /// `ssf.read` allows reading and polling, `ssf.manage` everything.
    pub fn new(client_id: impl Into<String>, scope: impl Into<String>) -> Self {
        Self { client_id: client_id.into(), scope: scope.into() }
    }
}

/// The reason that a token is not accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TokenError {
    /// The token is not valid. The receiver gets a 401 with this text.
    #[error("{0}")]
    Invalid(&'static str),
    /// The token cannot be checked now. The receiver gets a 503.
    #[error("access tokens cannot be checked now")]
    Unavailable,
}

/// The scope that a request needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::channels::ssf) enum Scope {
    Read,
    Manage,
}

impl Scope {
    pub(super) const fn as_str(self) -> &'static str {
        match self {
            Self::Read => "ssf.read",
            Self::Manage => "ssf.manage",
        }
    }
}

/// The receiver that made a request.
pub(super) struct AuthorizedClient {
    pub(super) id: String,
    /// The receiver's name in the record of actions.
    pub(super) author: Operator,
}

/// Takes the token only from the Authorization header, because a URL ends up in logs.
pub(super) async fn authorize(
    tokens: &dyn AccessTokens,
    headers: &HeaderMap,
    needs: Scope,
) -> Result<AuthorizedClient, StreamRequestError> {
    let header = headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok());
    let bearer =
        header.and_then(|value| value.split_once(' ')).filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
    let (_, token) = bearer.ok_or(StreamRequestError::NoToken)?;
    let AccessToken { client_id, scope } = tokens.check(token.trim()).await?;
    let author = Operator::new(format!("receiver {client_id}")).filter(|_| !client_id.is_empty());
    let author =
        author.ok_or(StreamRequestError::InvalidToken("the client id must be one line of 1 to 191 characters"))?;
    if !scope.split(' ').any(|name| name == needs.as_str() || name == Scope::Manage.as_str()) {
        return Err(StreamRequestError::LacksScope(needs));
    }
    Ok(AuthorizedClient { id: client_id, author })
}

/// Checks that the request's access token is that of the stream's own receiver. The token is judged before the stream,
/// so no answer tells which streams exist.
pub(in crate::channels::ssf) async fn authorize_poll(
    tokens: &dyn AccessTokens,
    pool: &PgPool,
    stream: &str,
    headers: &HeaderMap,
) -> Result<(), StreamRequestError> {
    StreamRequestError::with_timeout(async {
        let client = authorize(tokens, headers, Scope::Read).await?;
        match rows::get_stream(&mut *pool.acquire().await?, &client, stream).await {
            Err(StreamRequestError::NoSuchStream) => Err(StreamRequestError::InvalidToken(WRONG_RECEIVER_MESSAGE)),
            found => found.map(drop),
        }
    })
    .await
}
