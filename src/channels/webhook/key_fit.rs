//! Finds out whether a webhook key is the one that the endpoints depend on.

use sqlx::PgConnection;
use sqlx::types::Json;

use super::WebhookKey;
use super::credentials::{Credentials, credential_columns, secrets_label};

/// The most endpoints that are read. The oldest are the most likely to need an old key.
const SAMPLE: i64 = 500;

pub(crate) struct KeyFit {
    /// The endpoints with a sealed secret or header that none of the keys opens.
    pub(crate) unopened: usize,
    /// The endpoints whose secret is derived from a key, so that another key changes it without any error.
    pub(crate) derived: usize,
    /// Whether one of the keys of the last start is missing.
    pub(crate) lacks_a_last_key: bool,
    /// Whether one of the keys of the last start is present.
    pub(crate) has_a_last_key: bool,
}

impl KeyFit {
    pub(crate) async fn read(connection: &mut PgConnection, key: &WebhookKey) -> Result<Self, sqlx::Error> {
        let given = key.setting();
        let last =
            sqlx::query_scalar("select coalesce(c.last_settings -> $1::text, '[]') from postrider.compatibility c");
        let Json(last): Json<Vec<String>> = last.bind(&given.flag).fetch_one(&mut *connection).await?;
        let oldest = concat!(
            "select ",
            credential_columns!(),
            " from postrider.webhook_endpoints e order by e.created_at limit $1"
        );
        let endpoints: Vec<Credentials> = sqlx::query_as(oldest).bind(SAMPLE).fetch_all(connection).await?;
        let opens =
            |endpoint: &Credentials| endpoint.secret(key).is_ok() && endpoint.headers(key, &endpoint.url).is_ok();
        let is_derived = |endpoint: &Credentials| !endpoint.sealed.contains_key(&secrets_label(endpoint.generation));
        Ok(Self {
            unopened: endpoints.iter().filter(|endpoint| !opens(endpoint)).count(),
            derived: endpoints.iter().filter(|endpoint| is_derived(endpoint)).count(),
            lacks_a_last_key: last.iter().any(|name| !given.values.contains(name)),
            has_a_last_key: last.iter().any(|name| given.values.contains(name)),
        })
    }
}
