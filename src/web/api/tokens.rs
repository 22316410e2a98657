//! Adds, lists and revokes the tokens of the API. The database stores only their digests.
//!
//! A host needs this module only to manage tokens from its own code, in place of the command line.

use std::str::FromStr;
use std::time::Duration;

use chrono::{DateTime, Utc};
use serde::Serialize;
use serde_json::json;
use sqlx::{Connection, PgConnection, PgPool};
use uuid::Uuid;

use crate::customer::{NameError, check_name};
use crate::identity::directory::TokenDigest;
use crate::model::quotes::trim_whitespace_and_bom;
use crate::queue::{Operator, interval, log_action};

/// Lets scanners for leaked secrets recognize a token.
const PREFIX: &str = "postrider_";
/// Follows the prefix of a token that expires.
const EXPIRING_MARKER: &str = "x_";
/// Follows the prefix of a token that only sends.
const SEND_ONLY_MARKER: &str = "s_";
const RANDOM_BYTES: usize = 32;
const MAX_NAME_CHARS: usize = 100;

/// A token without its text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, sqlx::FromRow)]
#[non_exhaustive]
pub struct Token {
    #[serde(skip)]
    pub(super) id: Uuid,
    /// A unique name. The history shows its actions under the author `token NAME`.
    pub name: String,
    /// The customer that it is limited to.
    pub customer: Option<String>,
    /// Whether it only reads.
    pub is_read_only: bool,
    /// When it was added.
    pub created_at: DateTime<Utc>,
    /// The operator who added it.
    pub created_by: String,
    /// When it expires, by the database's clock.
    #[sqlx(skip)]
    pub expires_at: Option<DateTime<Utc>>,
    /// The privileges that it has besides managing receivers and deliveries.
    #[sqlx(skip)]
    pub permissions: Vec<Permission>,
    /// Whether it has only its permissions, and manages nothing.
    #[sqlx(skip)]
    pub is_send_only: bool,
}

/// A privilege that a token has only if it was added with it. No customer's token and no read-only one can have any.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Permission {
    /// Records events for the endpoints of any customer.
    Events,
    /// Records mail to any address.
    Mail,
    /// Adds, lists and revokes the tokens of customers.
    Tokens,
}

impl Permission {
    /// The word for it in the database, in JSON and on the command line.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Events => "events",
            Self::Mail => "mail",
            Self::Tokens => "tokens",
        }
    }
}

impl FromStr for Permission {
    type Err = TokenError;

    fn from_str(text: &str) -> Result<Self, TokenError> {
        [Self::Events, Self::Mail, Self::Tokens]
            .into_iter()
            .find(|permission| permission.as_str() == text)
            .ok_or(TokenError::Permission)
    }
}

/// The privileges of a new token. By default, it manages all receivers and deliveries until it is revoked. A token that
/// is allowed only [`Permission::Events`], [`Permission::Mail`] or both only sends, and manages nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Scope {
    /// Limits it to the webhook endpoints of this customer, and to their deliveries.
    pub customer: Option<String>,
    /// It changes nothing and sees no secret.
    pub is_read_only: bool,
    /// It expires after this time.
    pub expires_in: Option<Duration>,
    /// The token's permissions. With [`Permission::Tokens`], it also manages all receivers and deliveries.
    pub permissions: Vec<Permission>,
    /// Refuses `permissions` with which the token would do more than send.
    pub is_send_only: bool,
}

impl Scope {
    fn only_sends(&self) -> bool {
        !self.permissions.is_empty() && !self.permissions.contains(&Permission::Tokens)
    }
}

/// The reason that a token was not added.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TokenError {
    /// The name is not valid.
    #[error("a token's name has 1 to 100 characters, none of them a control character")]
    Name,
    /// The customer is not valid.
    #[error("a customer has 1 to 500 bytes, and no white space around them")]
    Customer,
    /// The customer's endpoints would hear of other customers.
    #[error("the customer `postrider` hears of the holds of all customers, so no token can be limited to it")]
    Reserved,
    /// The name is in use.
    #[error("another token has this name")]
    Taken,
    /// The system's random number generator failed.
    #[error("cannot get random numbers from the system")]
    Random,
    /// The database failed.
    #[error("database error")]
    Database(#[from] sqlx::Error),
    /// A word names no permission.
    #[error("expected events, mail or tokens")]
    Permission,
    /// The scope names a permission for a customer's token or a read-only one.
    #[error("a customer's token and a read-only one can have no further permission")]
    Limited,
    /// The token would expire at once.
    #[error("a token must last for at least a second")]
    Expiry,
    /// A token that only sends has no permission to send, or another one.
    #[error("a token that only sends needs the permission `events`, `mail` or both, and can have no other")]
    SendOnly,
}

/// The columns of a [`TokenRow`], from the tokens `t`.
macro_rules! token_columns_sql {
    () => {
        "t.id, t.name, t.customer, t.is_read_only, t.created_at, t.created_by, t.expires_at, t.permissions, t.is_send_only,
         (t.expires_at <= pg_catalog.statement_timestamp()) is true as has_expired"
    };
}

/// Leaves out the admin page's one-time links, which share the table `t`.
macro_rules! is_api_token_sql {
    () => {
        "'admin_page' <> all (t.permissions)"
    };
}

/// Hosts can read a [`Token`] from statements that lack the newer columns, so those stand here.
#[derive(sqlx::FromRow)]
struct TokenRow {
    #[sqlx(flatten)]
    token: Token,
    expires_at: Option<DateTime<Utc>>,
    permissions: Vec<String>,
    is_send_only: bool,
    has_expired: bool,
}

impl From<TokenRow> for Token {
    fn from(TokenRow { token, expires_at, permissions, is_send_only, .. }: TokenRow) -> Self {
        // A newer release may know more permissions.
        let permissions = permissions.iter().filter_map(|word| word.parse().ok()).collect();
        Self { expires_at, permissions, is_send_only, ..token }
    }
}

/// Adds a token and returns its **secret** text, which cannot be read again.
///
/// # Errors
/// See [`TokenError`].
pub async fn add(
    connection: &mut PgConnection,
    name: &str,
    scope: &Scope,
    by: &Operator,
) -> Result<String, TokenError> {
    Ok(issue(connection, Uuid::now_v7(), name, scope, None, by).await?.1)
}

/// Adds a token, and returns it with its secret text. It expires after `scope.expires_in` (`$8`) or at `latest` (`$9`),
/// whichever comes first.
pub(super) async fn issue(
    connection: &mut PgConnection,
    id: Uuid,
    name: &str,
    scope: &Scope,
    latest: Option<DateTime<Utc>>,
    by: &Operator,
) -> Result<(Token, String), TokenError> {
    check_name_and_scope(name, scope)?;

    let mut random = [0; RANDOM_BYTES];
    aws_lc_rs::rand::fill(&mut random).map_err(|_| TokenError::Random)?;
    let marker = if scope.only_sends() { Some(SEND_ONLY_MARKER) } else { scope.expires_in.map(|_| EXPIRING_MARKER) };
    let token_text = [PREFIX, marker.unwrap_or_default(), &hex::encode(random)].concat();

    let mut transaction = connection.begin().await?;
    delete_expired(&mut transaction, name).await?;
    let added: Option<TokenRow> = sqlx::query_as(concat!(
        "insert into postrider.api_tokens as t
                (id, name, digest, customer, is_read_only, created_by, permissions, expires_at, is_send_only)
         values ($1, $2, $3, $4, $5, $6, $7, least(pg_catalog.statement_timestamp() + $8, $9), $10)
             on conflict (name) do nothing
         returning ",
        token_columns_sql!()
    ))
    .bind(id)
    .bind(name)
    .bind(TokenDigest::of_text(&token_text).0)
    .bind(&scope.customer)
    .bind(scope.is_read_only)
    .bind(by.name())
    .bind(scope.permissions.iter().map(|permission| permission.as_str()).collect::<Vec<_>>())
    .bind(scope.expires_in.map(interval))
    .bind(latest)
    .bind(scope.only_sends())
    .fetch_optional(&mut *transaction)
    .await?;
    let token = Token::from(added.ok_or(TokenError::Taken)?);

    let Token { customer, is_read_only, expires_at, permissions, is_send_only, .. } = &token;
    let action = json!({
        "name": name, "customer": customer, "is_read_only": is_read_only, "expires_at": expires_at,
        "permissions": permissions, "is_send_only": is_send_only, "by": by.name(),
    });
    log_action(&mut transaction, "token_added", &action).await?;
    transaction.commit().await?;
    Ok((token, token_text))
}

fn check_name_and_scope(name: &str, scope: &Scope) -> Result<(), TokenError> {
    let customer = scope.customer.as_deref();
    let customer_error = customer.and_then(|customer| check_name(customer).err());
    let is_padded = customer.is_some_and(|customer| trim_whitespace_and_bom(customer) != customer);
    if customer_error == Some(NameError::Length) || is_padded {
        Err(TokenError::Customer)
    } else if Operator::new(name).is_none() || name.chars().count() > MAX_NAME_CHARS {
        Err(TokenError::Name)
    } else if customer_error == Some(NameError::Reserved) {
        Err(TokenError::Reserved)
    } else if !scope.permissions.is_empty() && (customer.is_some() || scope.is_read_only) {
        Err(TokenError::Limited)
    } else if scope.is_send_only && !scope.only_sends() {
        Err(TokenError::SendOnly)
    } else if scope.expires_in.is_some_and(|time| time.as_secs() == 0) {
        Err(TokenError::Expiry)
    } else {
        Ok(())
    }
}

/// Frees `name` if its token has expired, and deletes some others. Those stay for a day, so that a refusal can name its
/// cause.
pub(in crate::web) async fn delete_expired(connection: &mut PgConnection, name: &str) -> Result<(), sqlx::Error> {
    sqlx::query(
        "delete from postrider.api_tokens
          where (name = $1 and expires_at <= pg_catalog.statement_timestamp())
             or id = any (array(
                select o.id
                  from postrider.api_tokens o
                 where o.expires_at < pg_catalog.statement_timestamp() - interval '1 day'
                 order by o.expires_at
                 limit 100
                   for update skip locked))",
    )
    .bind(name)
    .execute(connection)
    .await
    .map(drop)
}

/// Lists the tokens that have not expired, by name.
///
/// # Errors
/// The database failed.
pub async fn list(connection: &mut PgConnection) -> Result<Vec<Token>, sqlx::Error> {
    let all = concat!(
        "select ",
        token_columns_sql!(),
        " from postrider.api_tokens t where (t.expires_at <= pg_catalog.statement_timestamp()) is not true and ",
        is_api_token_sql!(),
        " order by t.name"
    );
    Ok(sqlx::query_as::<_, TokenRow>(all).fetch_all(connection).await?.into_iter().map(Token::from).collect())
}

/// Lists up to `limit` customers' tokens that have not expired, by id.
pub(super) async fn list_customer_tokens(
    connection: &mut PgConnection,
    customer: Option<&str>,
    after: Option<Uuid>,
    limit: u32,
) -> Result<Vec<Token>, sqlx::Error> {
    let page = sqlx::query_as::<_, TokenRow>(concat!(
        "select ",
        token_columns_sql!(),
        " from postrider.api_tokens t
          where (t.expires_at <= pg_catalog.statement_timestamp()) is not true and t.customer is not null
            and ($1::text is null or t.customer = $1) and ($2::uuid is null or t.id > $2)
          order by t.id
          limit $3"
    ));
    let page = page.bind(customer).bind(after).bind(i64::from(limit)).persistent(false);
    Ok(page.fetch_all(connection).await?.into_iter().map(Token::from).collect())
}

/// Revokes a token, and the customers' tokens that it has added. Every replica refuses the next request with any of
/// them.
///
/// It also revokes those if their backend's token is gone, as it is after a tenant has moved to another database.
/// Returns false if there was nothing to revoke.
///
/// # Errors
/// The database failed.
pub async fn revoke(connection: &mut PgConnection, name: &str, by: &Operator) -> Result<bool, sqlx::Error> {
    Ok(revoke_and_count(connection, name, by).await?.is_some())
}

/// Like [`revoke`]. Returns the number of added tokens that were revoked, or `None` if there was nothing to revoke.
///
/// # Errors
/// The database failed.
#[doc(hidden)]
pub async fn revoke_and_count(
    connection: &mut PgConnection,
    name: &str,
    by: &Operator,
) -> Result<Option<u64>, sqlx::Error> {
    let mut transaction = connection.begin().await?;
    let delete = concat!("delete from postrider.api_tokens t where t.name = $1 returning ", token_columns_sql!());
    let row: Option<TokenRow> = sqlx::query_as(delete).bind(name).fetch_optional(&mut *transaction).await?;
    let token = row.map(Token::from);

    // This is a later statement, so it also sees a token whose request has held up the deletion above.
    let added_count = match &token {
        Some(Token { customer: Some(_), .. }) => 0,
        token => revoke_added(&mut transaction, name, token.as_ref().map(|token| token.id)).await?,
    };
    if token.is_none() && added_count == 0 {
        return Ok(None);
    }

    let mut action = json!({ "name": name, "by": by.name() });
    if added_count > 0 {
        action["added_tokens"] = added_count.into();
    }
    log_action(&mut transaction, "token_revoked", &action).await?;
    transaction.commit().await?;
    Ok(Some(added_count))
}

/// Deletes the tokens that the token `name` has added, and returns their number.
///
/// They are known by their author. Unlike an id, it is in the rows of every release, and keeps its meaning in a copy to
/// another database.
async fn revoke_added(transaction: &mut PgConnection, name: &str, id: Option<Uuid>) -> Result<u64, sqlx::Error> {
    // `erase` appends the end of the id to a name that had an address, but not to the author that repeats the name.
    let id_end = id.map(|id| format!("-{}", &id.to_string()[24..]));
    let short_name = id_end.and_then(|end| name.strip_suffix(&end)).unwrap_or(name);

    let delete = sqlx::query("delete from postrider.api_tokens where created_by in ($1, $2) and customer is not null");
    Ok(delete.bind(author(name)).bind(author(short_name)).execute(transaction).await?.rows_affected())
}

/// The author of the actions of the token `name`.
pub(super) fn author(name: &str) -> String {
    format!("token {name}")
}

/// Makes a revocation of `token` wait for this transaction. Returns false if it is revoked already.
pub(super) async fn lock_against_revocation(
    transaction: &mut PgConnection,
    token: &Token,
) -> Result<bool, sqlx::Error> {
    let lock = sqlx::query("select from postrider.api_tokens t where t.id = $1 for key share").bind(token.id);
    Ok(lock.fetch_optional(transaction).await?.is_some())
}

/// Revokes a customer's token by its id, in the caller's transaction. Returns false if there is none.
pub(super) async fn revoke_customer_token(
    transaction: &mut PgConnection,
    id: Uuid,
    by: &Operator,
) -> Result<bool, sqlx::Error> {
    let name = "select t.name from postrider.api_tokens t where t.id = $1 and t.customer is not null for update";
    match sqlx::query_scalar::<_, String>(name).bind(id).fetch_optional(&mut *transaction).await? {
        Some(name) => revoke(transaction, &name, by).await,
        None => Ok(false),
    }
}

/// The result of looking up a request's token.
pub(super) enum TokenLookup {
    Valid(Token),
    Expired,
    Unknown,
    /// The text is missing, or does not have the form of a token.
    Malformed,
}

pub(super) async fn find(pool: &PgPool, text: &str) -> Result<TokenLookup, sqlx::Error> {
    let random = text
        .strip_prefix(PREFIX)
        .map(|rest| rest.strip_prefix(EXPIRING_MARKER).or(rest.strip_prefix(SEND_ONLY_MARKER)).unwrap_or(rest));
    if random.is_none_or(|random| random.len() != 2 * RANDOM_BYTES) {
        return Ok(TokenLookup::Malformed);
    }
    let find =
        sqlx::query_as(concat!("select ", token_columns_sql!(), " from postrider.api_tokens t where t.digest = $1"));
    Ok(match find.bind(TokenDigest::of_text(text).0).fetch_optional(pool).await? {
        Some(TokenRow { has_expired: true, .. }) => TokenLookup::Expired,
        Some(row) => TokenLookup::Valid(row.into()),
        None => TokenLookup::Unknown,
    })
}

pub(super) async fn any_exists(pool: &PgPool) -> Result<bool, sqlx::Error> {
    let exists = concat!("select exists (select from postrider.api_tokens t where ", is_api_token_sql!(), ")");
    sqlx::query_scalar(exists).fetch_one(pool).await
}
