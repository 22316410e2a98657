//! Sets up a session for migrations, and restores its settings afterwards.

use sqlx::PgConnection;

/// For locks that no login queues behind. It is long enough for autovacuum to give way.
pub(super) const LOCK_TIMEOUT: &str = "5s";

/// A role or database may have limits that suit its requests. They would end a migration of a large table, or override
/// the limits that a migration needs.
pub(super) const MIGRATION_SESSION_SETTINGS: [(&str, &str); 11] = [
    ("statement_timeout", "0"),
    ("lock_timeout", LOCK_TIMEOUT),
    ("idle_in_transaction_session_timeout", "0"),
    ("idle_session_timeout", "0"),
    ("transaction_timeout", "0"),
    ("default_transaction_read_only", "off"),
    ("default_transaction_isolation", "read committed"),
    ("standard_conforming_strings", "on"),
    ("check_function_bodies", "on"),
    // `drop … if exists` sends a notice for each object that is gone.
    ("client_min_messages", "warning"),
    ("search_path", "pg_catalog"),
];

#[derive(Debug)]
pub(super) struct SavedSessionSettings(Vec<(String, String)>);

impl SavedSessionSettings {
    /// Sets the session up for migrations, and returns its old settings.
    pub(super) async fn save_and_override(connection: &mut PgConnection) -> Result<Self, sqlx::Error> {
        let names = MIGRATION_SESSION_SETTINGS.map(|(name, _)| name);
        // A setting that this server does not know is null.
        let before = sqlx::query_as(
            "select s.name, s.value
               from (select n.name, pg_catalog.current_setting(n.name, true) as value
                       from pg_catalog.unnest($1::text[]) as n (name)) s
              where s.value is not null",
        )
        .bind(names.as_slice())
        .fetch_all(&mut *connection)
        .await?;
        let before = Self(before);
        let known = |(name, _): &(&str, &str)| before.0.iter().any(|(known, _)| known == name);
        set_all(connection, MIGRATION_SESSION_SETTINGS.into_iter().filter(known)).await?;
        Ok(before)
    }

    /// Restores the session's settings. In a transaction that has failed this fails too, and the rollback restores
    /// them.
    pub(super) async fn restore(self, connection: &mut PgConnection) {
        let settings = self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        if let Err(error) = set_all(connection, settings).await {
            tracing::debug!(error = %error, "cannot restore the session's settings after the migration");
        }
    }
}

async fn set_all<'a>(
    connection: &mut PgConnection,
    settings: impl Iterator<Item = (&'a str, &'a str)> + Send,
) -> Result<(), sqlx::Error> {
    let (names, values): (Vec<&str>, Vec<&str>) = settings.unzip();
    sqlx::query(
        "select pg_catalog.set_config(s.name, s.value, false) from unnest($1::text[], $2::text[]) as s (name, value)",
    )
    .bind(names)
    .bind(values)
    .execute(connection)
    .await
    .map(drop)
}
