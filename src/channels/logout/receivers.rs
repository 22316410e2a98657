//! The clients of the reference domain as receivers.

use async_trait::async_trait;
use postrider_actors::DeliveryId;
use sqlx::PgConnection;
use url::Url;
use uuid::Uuid;

use crate::identity::{ListedClient, clients};
use crate::keys::signing::SigningAlgorithm;
use crate::model::delivery::MAX_KEY_BYTES;
use crate::model::names;
use crate::outbound::AddressPolicy;
use crate::queue::TEST_SUBJECT;
use crate::receivers::{Receiver, ReceiverError, ReceiverKind, Receivers};

/// The clients that are told of logouts. Adding a client whose id exists changes that client, but is refused if the
/// client would lose its URL or get another.
#[derive(Debug, Clone, Copy, Default)]
pub struct Clients;

/// The settings of a client. The URL is the back-channel logout URI.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClientSettings {
    /// The client id. A new client needs it, and it never changes.
    pub id: Option<String>,
    /// The name for people. Default: the id.
    pub name: Option<String>,
    /// The algorithm of its ID tokens. Default: ES256.
    pub algorithm: Option<SigningAlgorithm>,
    /// Removes the logout URI, so that the client is no longer told.
    pub remove_url: bool,
    /// See [`LogoutOptions`](crate::identity::directory::LogoutOptions).
    pub jti_per_attempt: Option<bool>,
    /// See [`LogoutOptions`](crate::identity::directory::LogoutOptions).
    pub omit_typ: Option<bool>,
    /// See [`LogoutOptions`](crate::identity::directory::LogoutOptions).
    pub retry_400: Option<bool>,
}

#[async_trait]
impl Receivers for Clients {
    fn channels(&self) -> &'static [&'static str] {
        &[names::BACKCHANNEL_LOGOUT]
    }

    fn table(&self) -> &'static str {
        "postrider_identity.oidc_clients"
    }

    fn select(&self) -> &'static str {
        "select c.id, c.name, c.backchannel_logout_uri, 'backchannel_logout'
           from postrider_identity.oidc_clients c where c.id = any ($1) or c.name = $3"
    }

    async fn record_test(&self, connection: &mut PgConnection, to: &str) -> Result<DeliveryId, ReceiverError> {
        send_test(connection, to).await.map_err(|error| match error {
            sqlx::Error::RowNotFound => ReceiverError::refused_with_hint(
                format!("there is no client {to} with a logout URI"),
                "See `postrider clients list`.",
            ),
            error => error.into(),
        })
    }
}

#[async_trait]
impl ReceiverKind for Clients {
    const NOUN: &'static str = "client";
    const RECORDED: Option<&'static str> = Some(
        "select pg_catalog.jsonb_build_object(
                    'url', c.backchannel_logout_uri, 'name', c.name, 'algorithm', c.id_token_signed_response_alg,
                    'jti_per_attempt', c.logout_jti_per_attempt, 'omit_typ', c.logout_omit_typ, 'retry_400', c.logout_retry_400),
                '{}'::jsonb
           from postrider_identity.oidc_clients c where c.id = $1 for no key update",
    );
    const REMOVAL: &'static str =
        "The client is deleted from the identity schema. To stop only its logouts, clear its URL.";
    type Settings = ClientSettings;
    type Details = ListedClient;

    async fn duplicate(
        &self,
        connection: &mut PgConnection,
        settings: &ClientSettings,
    ) -> Result<Option<(&'static str, &'static str)>, sqlx::Error> {
        let exists =
            sqlx::query_scalar("select exists (select from postrider_identity.oidc_clients c where c.id = $1)");
        let exists: bool = exists.bind(&settings.id).fetch_one(connection).await?;
        Ok(exists.then_some(("id", "a client with this id exists, so adding it again changes that client")))
    }

    async fn insert(
        &self,
        connection: &mut PgConnection,
        url: Option<&str>,
        settings: &ClientSettings,
        _: &AddressPolicy,
    ) -> Result<String, ReceiverError> {
        let id = settings.id.as_deref().filter(|id| !id.is_empty()).ok_or(ReceiverError::Missing("id"))?;
        ReceiverError::check_trimmed("id", Some(id))?;
        // The id becomes the owner of deliveries, so a longer one would fail the host's logouts.
        if id.len() > MAX_KEY_BYTES {
            return Err(ReceiverError::Invalid {
                setting: "id",
                why: format!("an id has at most {MAX_KEY_BYTES} bytes"),
            });
        }
        let insert =
            "insert into postrider_identity.oidc_clients (id, name) values ($1, $1) on conflict (id) do nothing";
        sqlx::query(insert).bind(id).execute(&mut *connection).await?;
        check_url_is_kept(connection, id, url, settings).await?;
        update_client(connection, id, url, settings).await?;
        Ok(id.to_owned())
    }

    async fn update(
        &self,
        connection: &mut PgConnection,
        receiver: &Receiver,
        url: Option<&str>,
        settings: &ClientSettings,
    ) -> Result<(), ReceiverError> {
        Ok(update_client(connection, &receiver.id, url, settings).await?)
    }

    async fn details(
        &self,
        connection: &mut PgConnection,
        _: Option<&str>,
    ) -> Result<Vec<(String, ListedClient)>, sqlx::Error> {
        Ok(clients(connection).await?.into_iter().map(|client| (client.id.clone(), client)).collect())
    }

    async fn delete(&self, connection: &mut PgConnection, id: &str) -> Result<(), sqlx::Error> {
        sqlx::query("delete from postrider_identity.oidc_clients where id = $1").bind(id).execute(connection).await?;
        Ok(())
    }
}

/// A second application that is added under a used id would take the logouts of the first.
async fn check_url_is_kept(
    connection: &mut PgConnection,
    id: &str,
    url: Option<&str>,
    settings: &ClientSettings,
) -> Result<(), ReceiverError> {
    let lock =
        "select c.backchannel_logout_uri from postrider_identity.oidc_clients c where c.id = $1 for no key update";
    let stored: Option<String> = sqlx::query_scalar(lock).bind(id).fetch_one(connection).await?;
    let Some(stored) = stored else { return Ok(()) };

    // A host may have stored a URL that is not in normal form.
    let is_kept = url.map_or(!settings.remove_url, |url| Url::parse(url) == Url::parse(&stored));
    if is_kept {
        return Ok(());
    }
    Err(ReceiverError::refused_with_hint(
        "a client with this id has another URL, and would get no more logouts there",
        "choose another id, or change that client; `postrider clients set --help` says how",
    ))
}

async fn update_client(
    connection: &mut PgConnection,
    id: &str,
    url: Option<&str>,
    settings: &ClientSettings,
) -> Result<(), sqlx::Error> {
    sqlx::query(
        "update postrider_identity.oidc_clients
            set backchannel_logout_uri = coalesce($2, case when not $3 then backchannel_logout_uri end),
                name = coalesce($4, name), id_token_signed_response_alg = coalesce($5, id_token_signed_response_alg),
                logout_jti_per_attempt = coalesce($6, logout_jti_per_attempt),
                logout_omit_typ = coalesce($7, logout_omit_typ), logout_retry_400 = coalesce($8, logout_retry_400)
          where id = $1",
    )
    .bind(id)
    .bind(url)
    .bind(settings.remove_url)
    .bind(&settings.name)
    .bind(settings.algorithm.map(SigningAlgorithm::as_str))
    .bind(settings.jti_per_attempt)
    .bind(settings.omit_typ)
    .bind(settings.retry_400)
    .execute(connection)
    .await
    .map(drop)
}

/// Records a logout of a subject and a session that do not exist, for one registered client.
///
/// The token always has a `sid`, because some clients refuse one without, although they have not registered that need.
///
/// # Errors
/// [`RowNotFound`](sqlx::Error::RowNotFound) if there is no such client with a logout URI, or the database failed.
pub async fn send_test(connection: &mut PgConnection, client: &str) -> Result<DeliveryId, sqlx::Error> {
    let id: Uuid = sqlx::query_scalar(
        "select case when postrider.log_out(subject => $1, client => c.id, session => $1) = 1
                     then (postrider.last_delivery_ids())[1] end
           from postrider_identity.oidc_clients c
          where c.id = $2 and c.backchannel_logout_uri is not null",
    )
    .bind(TEST_SUBJECT)
    .bind(client)
    .fetch_one(connection)
    .await?;
    Ok(DeliveryId::from_uuid(id))
}
