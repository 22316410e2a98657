//! Registers OIDC clients and finds the ones to notify when a session ends.

use serde::Serialize;
use sqlx::PgConnection;

use super::SessionId;
use super::stream_directory::parse_column;
use crate::identity::directory::{LogoutOptions, SessionClient};
use crate::keys::signing::SigningAlgorithm;
use crate::outbound::{AddressPolicy, Destination, DestinationError};
use crate::queue::pooler::statement;

/// A client to register.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewClient<'a> {
    /// The client id.
    pub id: &'a str,
    /// The client's name for display.
    pub name: &'a str,
    /// The URI that receives logout tokens. A client without one is not notified.
    pub backchannel_logout_uri: Option<&'a str>,
    /// Whether the client requires `sid` in logout tokens.
    pub session_required: bool,
    /// The algorithm that signs the client's ID tokens.
    pub algorithm: SigningAlgorithm,
}

/// The reason that a client could not be registered.
#[derive(Debug, thiserror::Error)]
pub enum RegistrationError {
    /// The client's logout URI is not a valid destination.
    #[error("backchannel_logout_uri of client {client}: {source}")]
    Uri {
        /// The client id.
        client: String,
        /// The problem with the URI. It never contains the URI itself.
        source: DestinationError,
    },
    /// The database failed.
    #[error("database error")]
    Database(#[from] sqlx::Error),
}

/// Registers a client, or updates the one with the same id. The URI is stored in normal form.
///
/// If the URI contains an IP address, `policy` checks it here. Each send checks again, including every address that a
/// host name then resolves to.
///
/// # Errors
/// The URI is not an absolute https URL without fragment and user part, `policy` refuses its address, or the database
/// failed.
pub async fn register_client(
    connection: &mut PgConnection,
    client: &NewClient<'_>,
    policy: &AddressPolicy,
) -> Result<(), RegistrationError> {
    let uri = match client.backchannel_logout_uri.map(|uri| Destination::parse_with(uri, policy)) {
        None => None,
        Some(Ok(destination)) => Some(destination.as_str().to_owned()),
        Some(Err(source)) => return Err(RegistrationError::Uri { client: client.id.into(), source }),
    };
    statement::query(
        "insert into postrider_identity.oidc_clients
                (id, name, backchannel_logout_uri, backchannel_logout_session_required, id_token_signed_response_alg)
         values ($1, $2, $3, $4, $5)
             on conflict (id) do update
            set name = excluded.name, backchannel_logout_uri = excluded.backchannel_logout_uri,
                backchannel_logout_session_required = excluded.backchannel_logout_session_required,
                id_token_signed_response_alg = excluded.id_token_signed_response_alg",
    )
    .bind(client.id)
    .bind(client.name)
    .bind(uri)
    .bind(client.session_required)
    .bind(client.algorithm.as_str())
    .execute(connection)
    .await?;
    Ok(())
}

/// A registered client, as operators see it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, sqlx::FromRow)]
#[non_exhaustive]
pub struct ListedClient {
    /// The client id.
    pub id: String,
    /// The client's name for display.
    pub name: String,
    /// The URI that receives logout tokens, if there is one.
    pub backchannel_logout_uri: Option<String>,
    /// The algorithm that signs the client's ID tokens and logout tokens.
    pub algorithm: String,
    /// See [`LogoutOptions::jti_per_attempt`].
    pub jti_per_attempt: bool,
    /// See [`LogoutOptions::omit_typ`].
    pub omit_typ: bool,
    /// See [`LogoutOptions::retry_400`].
    pub retry_400: bool,
}

impl ListedClient {
    /// The options that the columns hold.
    pub const fn options(&self) -> LogoutOptions {
        LogoutOptions { jti_per_attempt: self.jti_per_attempt, omit_typ: self.omit_typ, retry_400: self.retry_400 }
    }
}

/// Lists all clients, ordered by id.
///
/// # Errors
/// The database failed.
pub async fn clients(connection: &mut PgConnection) -> Result<Vec<ListedClient>, sqlx::Error> {
    statement::query_as(
        "select c.id, c.name, c.backchannel_logout_uri, c.id_token_signed_response_alg as algorithm,
                c.logout_jti_per_attempt as jti_per_attempt, c.logout_omit_typ as omit_typ,
                c.logout_retry_400 as retry_400
           from postrider_identity.oidc_clients c
          order by c.id",
    )
    .fetch_all(connection)
    .await
}

/// Sets the options of a client for logouts that are recorded from now on. Returns false if there is no such client.
/// [`register_client`] keeps them.
///
/// # Errors
/// The database failed.
pub async fn set_logout_options(
    connection: &mut PgConnection,
    client: &str,
    options: LogoutOptions,
) -> Result<bool, sqlx::Error> {
    let set = statement::query(
        "update postrider_identity.oidc_clients
            set logout_jti_per_attempt = $2, logout_omit_typ = $3, logout_retry_400 = $4
          where id = $1",
    )
    .bind(client)
    .bind(options.jti_per_attempt)
    .bind(options.omit_typ)
    .bind(options.retry_400)
    .execute(connection)
    .await?;
    Ok(set.rows_affected() > 0)
}

/// Returns the clients that received tokens from the session and have a logout URI.
pub(super) async fn list_for_session(
    connection: &mut PgConnection,
    session: SessionId,
) -> Result<Vec<(SessionClient, LogoutOptions)>, sqlx::Error> {
    let rows: Vec<(_, _, _, _, String, _, _, _)> = statement::query_as(
        "select c.id, c.backchannel_logout_uri, sc.sub, sc.sid, c.id_token_signed_response_alg,
                c.logout_jti_per_attempt, c.logout_omit_typ, c.logout_retry_400
           from postrider_identity.oidc_session_clients sc
           join postrider_identity.oidc_clients c on c.id = sc.client_id
          where sc.session_id = $1 and c.backchannel_logout_uri is not null
          order by c.id",
    )
    .bind(session)
    .fetch_all(connection)
    .await?;
    let mut clients = Vec::new();
    for (client_id, backchannel_logout_uri, sub, sid, algorithm, jti_per_attempt, omit_typ, retry_400) in rows {
        let client =
            SessionClient { client_id, backchannel_logout_uri, sub, sid, algorithm: parse_column(&algorithm)? };
        clients.push((client, LogoutOptions { jti_per_attempt, omit_typ, retry_400 }));
    }
    Ok(clients)
}
