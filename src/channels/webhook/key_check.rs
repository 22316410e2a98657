//! Finds out whether a webhook key is the one that the endpoints depend on.

use sqlx::PgConnection;

use super::WebhookKey;
use super::credentials::{Credentials, credential_columns, secrets_label};
use super::known_keys::{KnownKeys, keys_of_last_start};

/// The most endpoints that are read. The oldest are the most likely to need an old key.
const MAX_SAMPLED_ENDPOINTS: i64 = 500;

pub(crate) struct WebhookKeyCheck {
    /// The endpoints with a sealed secret or header that none of the keys opens.
    pub(crate) undecryptable: usize,
    /// The endpoints whose secret is derived from a key, so that another key changes it without any error.
    pub(crate) derived: usize,
    /// Whether one of the keys of the last start is missing.
    pub(crate) lacks_previous_key: bool,
    /// Whether keys are known, and all of them are missing.
    pub(crate) is_unknown: bool,
    known: KnownKeys,
}

impl WebhookKeyCheck {
    pub(crate) async fn read(connection: &mut PgConnection, key: &WebhookKey) -> Result<Self, sqlx::Error> {
        let given = key.shared_setting();
        let last = keys_of_last_start(connection, key).await?;
        let known = KnownKeys::read(connection, key).await?;

        let oldest = concat!(
            "select ",
            credential_columns!(),
            " from postrider.webhook_endpoints e order by e.created_at limit $1"
        );
        let endpoints: Vec<Credentials> =
            sqlx::query_as(oldest).bind(MAX_SAMPLED_ENDPOINTS).fetch_all(connection).await?;
        let opens = |endpoint: &Credentials| {
            endpoint.current_secret(key).is_ok() && endpoint.headers(key, &endpoint.url).is_ok()
        };
        let is_derived = |endpoint: &Credentials| !endpoint.sealed.contains_key(&secrets_label(endpoint.generation));
        Ok(Self {
            undecryptable: endpoints.iter().filter(|endpoint| !opens(endpoint)).count(),
            derived: endpoints.iter().filter(|endpoint| is_derived(endpoint)).count(),
            lacks_previous_key: last.iter().any(|name| !given.values.contains(name)),
            is_unknown: known.excludes(key),
            known,
        })
    }

    /// Whether the endpoints depend on another key.
    pub(crate) fn is_wrong(&self) -> bool {
        self.is_unknown && self.derived + self.undecryptable > 0
    }

    /// Remembers `key` after a start, unless it is wrong.
    pub(crate) async fn note_start(self, connection: &mut PgConnection, key: &WebhookKey) -> Result<(), sqlx::Error> {
        if self.is_wrong() { Ok(()) } else { self.known.note_start(connection, key).await }
    }
}
