//! Reads and changes the secrets and headers of endpoints. Each change locks the endpoint's row.

use std::collections::HashSet;

use serde_json::{Value, json};
use sqlx::types::Json;
use sqlx::{Connection, PgConnection};

use super::credentials::{Credentials, credential_columns, headers_label, secrets_label};
use super::headers::Headers;
use super::known_keys::{confirm_key, require_known_key, require_known_or_used_key, require_whole_rotation};
use super::{EndpointId, EndpointSecret, EndpointSettings, Endpoints, WebhookKey};
use crate::queue::{Operator, log_action, replicas};
use crate::receivers::{ReceiverError, ReceiverKind};

/// Each rotation adds a signature to every message for a day, and servers limit the length of a header.
const MAX_ROTATIONS_PER_DAY: i32 = 10;
/// The most origins with headers that a customer's changes leave behind. Senders read them all, in the statement that
/// also reads other customers' endpoints.
const MAX_HEADER_ORIGINS: usize = 10;

/// The secret that an endpoint's receiver verifies messages with. `None` if there is no such endpoint.
///
/// Take `key` from [`Postrider::webhook_key`](crate::Postrider::webhook_key), which has an example. The secret is
/// derived from the key. Another key is refused, but only once a `Postrider` has started with the right one.
///
/// This reads any endpoint's secret. For a customer's request, use [`Customer::secret`](crate::Customer::secret).
///
/// # Errors
/// The secret comes from another key, or the database failed.
pub async fn endpoint_secret(
    connection: &mut PgConnection,
    key: &WebhookKey,
    id: EndpointId,
) -> Result<Option<EndpointSecret>, ReceiverError> {
    let read = concat!("select ", credential_columns!(), " from postrider.webhook_endpoints e where e.id = $1");
    let found: Option<Credentials> = sqlx::query_as(read).bind(id).fetch_optional(&mut *connection).await?;
    let Some(credentials) = found else { return Ok(None) };

    if !credentials.sealed.contains_key(&secrets_label(credentials.generation)) {
        require_known_or_used_key(connection, key).await?;
    }
    Ok(Some(credentials.current_secret(key)?))
}

/// Gives an endpoint a new secret, records the action and returns the secret. `None` if there is no such endpoint.
///
/// Each earlier secret signs for a day after it was replaced, so the receiver can change over without losing a message.
///
/// Take `key` from [`Postrider::webhook_key`](crate::Postrider::webhook_key), as for [`endpoint_secret`]. For a
/// customer's request, use [`Customer::rotate`](crate::Customer::rotate).
///
/// # Errors
/// The secret was rotated ten times within a day, the endpoints depend on another key, or the database failed.
pub async fn rotate_endpoint_secret(
    connection: &mut PgConnection,
    key: &WebhookKey,
    id: EndpointId,
    by: &Operator,
) -> Result<Option<EndpointSecret>, ReceiverError> {
    let mut transaction = connection.begin().await?;
    let Some(mut credentials) = lock_credentials(&mut transaction, id).await? else { return Ok(None) };
    require_known_or_used_key(&mut transaction, key).await?;
    rotate(&mut transaction, &mut credentials).await?;
    let action = json!({ "receiver": Endpoints::NOUN, "owner": id, "changes": { "secret": {} }, "by": by.name() });
    log_action(&mut transaction, "receiver_changed", &action).await?;
    transaction.commit().await?;
    Ok(Some(key.secret(id, credentials.generation)))
}

/// Seals the secrets and headers of all endpoints under the first key, so that the other keys can be removed. Returns
/// the number of endpoints. Messages keep every signature that they had, so no receiver has to act.
///
/// Replicas may then send with the first key alone. If the old key is lost, call [`confirm_key`] instead.
///
/// # Errors
/// A running replica lacks the first key, the secrets come from none of the keys, no key opens a value, or the database
/// failed. Each endpoint is changed in a transaction of its own, and the call can be repeated.
pub async fn reseal(connection: &mut PgConnection, key: &WebhookKey, by: &Operator) -> Result<usize, ReceiverError> {
    check_sealing_key(connection, Some(key)).await?;
    // The secrets of a wrong old key would be stored for good. Running replicas vouch only for the new key.
    require_known_key(connection, key).await?;
    require_whole_rotation(connection, key).await?;

    let all = sqlx::query_scalar("select e.id from postrider.webhook_endpoints e order by e.id");
    let ids: Vec<EndpointId> = all.fetch_all(&mut *connection).await?;
    for id in &ids {
        reseal_endpoint(connection, key, *id).await.map_err(|error| match error {
            ReceiverError::Refused { why, next } => ReceiverError::Refused { why: format!("{id}: {why}"), next },
            error => error,
        })?;
    }

    confirm_key(connection, key).await?;
    log_action(connection, "endpoints_resealed", &json!({ "count": ids.len(), "by": by.name() })).await?;
    Ok(ids.len())
}

async fn reseal_endpoint(connection: &mut PgConnection, key: &WebhookKey, id: EndpointId) -> Result<(), ReceiverError> {
    let mut transaction = connection.begin().await?;
    let Some(mut credentials) = lock_credentials(&mut transaction, id).await? else { return Ok(()) };
    prune_credentials(&mut transaction, &mut credentials, None).await?;
    for label in credentials.sealed.keys().cloned().collect::<Vec<_>>() {
        let content: Option<Value> = credentials.unseal(key, &label)?;
        credentials.store_sealed(key, label, &content)?;
    }
    for generation in credentials.needed_generations() {
        // A receiver may have been shown the secret of any key. Most have that of the last, so it is shown from now on.
        let mut derived = key.derive_secrets(id, generation);
        derived.reverse();
        if derived.len() > 1 && !credentials.sealed.contains_key(&secrets_label(generation)) {
            credentials.store_secrets(key, generation, &derived)?;
        }
    }
    write_credentials(&mut transaction, &credentials).await?;
    Ok(transaction.commit().await?)
}

/// Stores the secret and the headers of a new endpoint.
pub(super) async fn store_initial_credentials(
    connection: &mut PgConnection,
    id: EndpointId,
    settings: &EndpointSettings,
) -> Result<(), ReceiverError> {
    if settings.secret.is_none() && settings.headers.is_empty() {
        return Ok(());
    }
    let Some(mut credentials) = lock_credentials(connection, id).await? else { return Ok(()) };
    if let Some(secret) = &settings.secret {
        let key = check_sealing_key(connection, settings.key.as_ref()).await?;
        credentials.store_secrets(key, credentials.generation, std::slice::from_ref(secret))?;
    }
    let url = credentials.url.clone();
    change_headers(connection, &mut credentials, &url, settings).await?;
    Ok(write_credentials(connection, &credentials).await?)
}

/// Changes the secret and the headers of an endpoint, before its row gets the new `url`.
pub(super) async fn update_credentials(
    connection: &mut PgConnection,
    id: EndpointId,
    url: Option<&str>,
    settings: &EndpointSettings,
) -> Result<(), ReceiverError> {
    if url.is_none() && settings.secret.is_none() && settings.headers.is_empty() {
        return Ok(());
    }
    let Some(mut credentials) = lock_credentials(connection, id).await? else { return Ok(()) };
    if let Some(secret) = &settings.secret {
        let key = check_sealing_key(connection, settings.key.as_ref()).await?;
        if credentials.current_secret(key).ok().as_ref() != Some(secret) {
            rotate(connection, &mut credentials).await?;
            credentials.store_secrets(key, credentials.generation, std::slice::from_ref(secret))?;
        }
    }
    let url = url.map_or_else(|| credentials.url.clone(), str::to_owned);
    let before = credentials.origin_count();
    change_headers(connection, &mut credentials, &url, settings).await?;
    prune_credentials(connection, &mut credentials, Some(&url)).await?;
    if settings.pins_headers && credentials.origin_count() > before.max(MAX_HEADER_ORIGINS) {
        let why = format!("unfinished deliveries keep the endpoint's headers for {MAX_HEADER_ORIGINS} servers already");
        return Err(ReceiverError::refused_with_hint(
            why,
            "first pass redirect_waiting=true without a URL, or cancel them",
        ));
    }
    Ok(write_credentials(connection, &credentials).await?)
}

/// Gives an endpoint a new secret, before its row gets the new customer of `settings` and the new `url`. Unlike after a
/// rotation, no earlier secret signs the new customer's messages.
pub(super) async fn hand_over_secret(
    connection: &mut PgConnection,
    id: EndpointId,
    url: Option<&str>,
    settings: &EndpointSettings,
) -> Result<(), ReceiverError> {
    let Some(mut credentials) = lock_credentials(connection, id).await? else { return Ok(()) };

    if let Some(secret) = &settings.secret {
        let key = check_sealing_key(connection, settings.key.as_ref()).await?;
        // A customer that only gets a new name keeps its server, and may keep its secret by naming it.
        let moves = url.is_some_and(|url| url != credentials.url);
        if moves && credentials.signing_secrets(key).is_ok_and(|known| known.contains(secret)) {
            let why = "the endpoint's present customer knows this secret, so the new one must not get it";
            return Err(ReceiverError::refused_with_hint(why, "leave the secret out, and the endpoint gets a new one"));
        }
        credentials.store_secrets(key, credentials.generation + 1, std::slice::from_ref(secret))?;
        write_credentials(connection, &credentials).await?;
    }

    let replace = sqlx::query(
        "update postrider.webhook_endpoints e
            set generation = e.generation + 1, rotated_at = null, earlier_rotations = '{}',
                former_generations = (e.former_generations - $2::text) || pg_catalog.jsonb_build_object(e.owner, e.generation)
          where e.id = $1",
    );
    replace.bind(id).bind(&settings.customer).execute(connection).await?;
    Ok(())
}

/// Registers the changed headers with the origin of `url`. If the endpoint moves, its former origin keeps its headers,
/// for the deliveries that still go there.
async fn change_headers(
    connection: &mut PgConnection,
    credentials: &mut Credentials,
    url: &str,
    settings: &EndpointSettings,
) -> Result<(), ReceiverError> {
    let changes = &settings.headers;
    let key = settings.key.as_ref();
    let label = headers_label(url);
    let changes_origin = label != headers_label(&credentials.url);
    if changes.is_empty() && !changes_origin {
        return Ok(());
    }

    // If all headers are replaced, the stored ones need not be unsealed, so this works even if their key is lost.
    let replaces_all = credentials.header_names.iter().all(|name| changes.names(name));
    let kept = match replaces_all {
        true => Headers::new(),
        false if changes_origin && settings.pins_headers => {
            let why = "the endpoint's stored headers do not follow it to another server";
            return Err(ReceiverError::refused_with_hint(
                why,
                "set or remove each of its `header_names` with the new URL",
            ));
        }
        false => credentials.headers(key.ok_or_else(missing_key_error)?, &credentials.url)?,
    };

    let headers = changes.apply_to(kept)?;
    credentials.header_names = headers.keys().cloned().collect();
    if headers.is_empty() {
        credentials.sealed.remove(&label);
        return Ok(());
    }
    credentials.store_sealed(check_sealing_key(connection, key).await?, label, &headers)
}

/// Drops the secrets whose day is over, and the headers of origins that no delivery goes to any more.
async fn prune_credentials(
    connection: &mut PgConnection,
    credentials: &mut Credentials,
    new_url: Option<&str>,
) -> Result<(), sqlx::Error> {
    let mut used: HashSet<String> = credentials.needed_generations().into_iter().map(secrets_label).collect();
    used.extend(new_url.into_iter().chain([credentials.url.as_str()]).map(headers_label));
    if credentials.sealed.keys().any(|label| !used.contains(label)) {
        let unfinished = sqlx::query_scalar(
            "select distinct d.destination
               from postrider.deliveries d
              -- Planner hint: `<> 'succeeded'` repeats the condition of the index deliveries_by_owner.
              where d.channel = 'webhook' and d.owner = $1 and d.status in ('pending', 'failed') and d.status <> 'succeeded'",
        );
        let urls: Vec<String> = unfinished.bind(credentials.id.to_string()).fetch_all(connection).await?;
        used.extend(urls.iter().map(|url| headers_label(url)));
        credentials.sealed.retain(|label, _| used.contains(label));
    }
    Ok(())
}

pub(super) async fn rotate(connection: &mut PgConnection, credentials: &mut Credentials) -> Result<(), ReceiverError> {
    if credentials.rotations >= MAX_ROTATIONS_PER_DAY {
        let why = format!(
            "the secret was rotated {MAX_ROTATIONS_PER_DAY} times within a day, and each earlier one still signs every message"
        );
        return Err(ReceiverError::refused_with_hint(
            why,
            "rotate again when the first of these rotations is a day old",
        ));
    }
    sqlx::query(
        "update postrider.webhook_endpoints e
            set generation = e.generation + 1, rotated_at = pg_catalog.statement_timestamp(),
                earlier_rotations = array(select r.at from pg_catalog.unnest(e.rotated_at || e.earlier_rotations) r (at)
                                           where r.at > pg_catalog.statement_timestamp() - interval '1 day')
          where e.id = $1",
    )
    .bind(credentials.id)
    .execute(connection)
    .await?;
    credentials.generation += 1;
    credentials.rotations += 1;
    Ok(())
}

/// Returns `key` unless the processes that send are known to be unable to open what it seals.
async fn check_sealing_key<'a>(
    connection: &mut PgConnection,
    key: Option<&'a WebhookKey>,
) -> Result<&'a WebhookKey, ReceiverError> {
    let key = key.ok_or_else(missing_key_error)?;
    if key.is_used_by(&replicas(connection).await?) == Some(false) {
        let why = "a running replica lacks this webhook key, so it could not open what the key seals";
        return Err(ReceiverError::refused_with_hint(
            why,
            "name first a --webhook-key that every `serve` has; in Rust, such a WebhookKey",
        ));
    }
    Ok(key)
}

fn missing_key_error() -> ReceiverError {
    let why = "an endpoint's own secret and headers are sealed, so this change needs the webhook key";
    ReceiverError::refused_with_hint(why, "pass the --webhook-key that `serve` has; in Rust, the replicas' WebhookKey")
}

pub(super) async fn lock_credentials(
    connection: &mut PgConnection,
    id: EndpointId,
) -> Result<Option<Credentials>, sqlx::Error> {
    let lock = concat!(
        "select ",
        credential_columns!(),
        " from postrider.webhook_endpoints e where e.id = $1 for no key update of e"
    );
    sqlx::query_as(lock).bind(id).fetch_optional(connection).await
}

async fn write_credentials(connection: &mut PgConnection, credentials: &Credentials) -> Result<(), sqlx::Error> {
    sqlx::query("update postrider.webhook_endpoints set header_names = $2, sealed = $3 where id = $1")
        .bind(credentials.id)
        .bind(&credentials.header_names)
        .bind(Json(&credentials.sealed))
        .execute(connection)
        .await
        .map(drop)
}
