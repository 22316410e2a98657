//! Remembers the webhook keys that the endpoints' secrets come from. Another key derives other secrets without any
//! error, so no receiver could verify what it signs.
//!
//! A key becomes known if no endpoint depends on an earlier one, or if an operator confirms it. A start beside a known
//! key is not enough: the receivers still have the old key's secrets until `reseal` has stored them.

use sqlx::PgConnection;
use sqlx::types::Json;

use super::WebhookKey;
use crate::queue::replicas;
use crate::receivers::ReceiverError;

/// The entry of `compatibility.last_settings`, which 0.11.0 leaves alone.
const ENTRY_NAME: &str = "known webhook keys";

/// The fingerprints of the known keys, the oldest first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct KnownKeys(Vec<String>);

impl KnownKeys {
    /// Until this release has stored any, the keys of the last start are known.
    pub(crate) async fn read(connection: &mut PgConnection, key: &WebhookKey) -> Result<Self, sqlx::Error> {
        let known = sqlx::query_scalar(
            "select coalesce(c.last_settings -> $1::text, c.last_settings -> $2::text, '[]') from postrider.compatibility c",
        );
        let Json(known) = known.bind(ENTRY_NAME).bind(key.shared_setting().flag).fetch_one(connection).await?;
        Ok(Self(known))
    }

    /// Whether keys are known, and `key` has none of them.
    pub(crate) fn excludes(&self, key: &WebhookKey) -> bool {
        !self.0.is_empty() && !key.shared_setting().values.iter().any(|given| self.0.contains(given))
    }

    /// Stores what a start with `key` shows. Call it only if `key` is right: it has a known key, or no endpoint needs
    /// one.
    #[cfg(feature = "embed")]
    pub(crate) async fn note_start(
        mut self,
        connection: &mut PgConnection,
        key: &WebhookKey,
    ) -> Result<(), sqlx::Error> {
        let given = key.shared_setting().values;
        match self.0.iter().position(|known| given.contains(known)) {
            // The keys before this one are retired. A later one may be confirmed for a change that is still to come.
            Some(oldest_in_use) => self.0 = self.0.split_off(oldest_in_use),
            // The two replicas disagree, and nothing shows yet which one is right.
            None if key.is_used_by(&replicas(connection).await?) == Some(false) => self.0.extend(given),
            None => self.0 = given,
        }
        self.store(connection).await
    }

    async fn store(self, connection: &mut PgConnection) -> Result<(), sqlx::Error> {
        let store = sqlx::query(
            "update postrider.compatibility
                set last_settings = last_settings || pg_catalog.jsonb_build_object($1::text, $2::jsonb)
              where last_settings -> $1::text is distinct from $2::jsonb",
        );
        store.bind(ENTRY_NAME).bind(Json(self.0)).execute(connection).await.map(drop)
    }
}

/// Confirms that the first of `key` replaces a lost webhook key, as `postrider webhooks secret --new-key` does. It may
/// then sign, from the next start or reload on. The earlier key stays valid until a start without it.
///
/// Each secret that was derived from the lost key changes, so give every receiver its new
/// [`endpoint_secret`](super::endpoint_secret). If you still have the old key, call [`reseal`](super::reseal) instead,
/// which keeps the secrets.
///
/// # Errors
/// The database failed.
pub async fn confirm_key(connection: &mut PgConnection, key: &WebhookKey) -> Result<(), sqlx::Error> {
    let mut known = KnownKeys::read(connection, key).await?;
    let first = key.shared_setting().values.into_iter().next();
    // While no key is known, any is accepted. The one in use must not become a wrong one.
    let Some(first) = first.filter(|first| !known.0.is_empty() && !known.0.contains(first)) else { return Ok(()) };

    known.0.push(first);
    known.store(connection).await
}

/// Refuses a key that is not known.
pub(super) async fn require_known_key(connection: &mut PgConnection, key: &WebhookKey) -> Result<(), ReceiverError> {
    if !KnownKeys::read(connection, key).await?.excludes(key) {
        return Ok(());
    }
    Err(ReceiverError::refused_with_hint(
        "the endpoints' secrets come from another webhook key, so this key would give wrong ones",
        "use the --webhook-key that the replicas had before; if it is lost, run \
         `postrider webhooks secret CUSTOMER --webhook-key NEW --new-key`, or in Rust call webhook::confirm_key",
    ))
}

/// The fingerprints of the keys that the last start had, in any release.
pub(super) async fn keys_of_last_start(
    connection: &mut PgConnection,
    key: &WebhookKey,
) -> Result<Vec<String>, sqlx::Error> {
    let last = sqlx::query_scalar("select coalesce(c.last_settings -> $1::text, '[]') from postrider.compatibility c");
    let Json(last) = last.bind(key.shared_setting().flag).fetch_one(connection).await?;
    Ok(last)
}

/// Refuses a part of the keys of a rotation. If 0.11.0 began it, the new key counts as known, although the secrets
/// still come from the old one.
pub(super) async fn require_whole_rotation(
    connection: &mut PgConnection,
    key: &WebhookKey,
) -> Result<(), ReceiverError> {
    let last = keys_of_last_start(connection, key).await?;
    let given = key.shared_setting().values;
    if last.len() < 2 || last.iter().all(|name| given.contains(name)) {
        return Ok(());
    }

    Err(ReceiverError::refused_with_hint(
        "the last start had a further webhook key, and the endpoints' secrets may come from that one",
        "pass each --webhook-key that the replicas have",
    ))
}

/// Also accepts a key that the running replicas sign with, as `dev` does with a key of its own.
pub(super) async fn require_known_or_used_key(
    connection: &mut PgConnection,
    key: &WebhookKey,
) -> Result<(), ReceiverError> {
    match require_known_key(connection, key).await {
        Err(ReceiverError::Refused { .. }) if key.is_used_by(&replicas(connection).await?) == Some(true) => Ok(()),
        result => result,
    }
}
