//! Reads and changes the account's choice to receive announcements by e-mail.

use sqlx::PgConnection;

use super::AccountId;
use crate::queue::pooler::statement;

/// Returns whether `account` receives announcements that are not essential by e-mail. It does unless it opted out.
///
/// # Errors
/// The database failed.
pub async fn wants_announcements(connection: &mut PgConnection, account: AccountId) -> Result<bool, sqlx::Error> {
    let found = statement::query_scalar(
        "select p.announcements from postrider_identity.email_preferences p where p.account_id = $1",
    )
    .bind(account)
    .fetch_optional(connection)
    .await?;
    Ok(found.unwrap_or(true))
}

/// Opts `account` in to or out of announcements. Returns true if the choice changed. An account that no longer exists
/// is not an error.
///
/// # Errors
/// The database failed.
pub async fn set_announcements(
    connection: &mut PgConnection,
    account: AccountId,
    wanted: bool,
) -> Result<bool, sqlx::Error> {
    let changed = statement::query(
        "insert into postrider_identity.email_preferences as p (account_id, announcements)
         select a.id, $2 from postrider_identity.accounts a where a.id = $1
             on conflict (account_id) do update
            set announcements = excluded.announcements, changed_at = excluded.changed_at
          where p.announcements <> excluded.announcements",
    )
    .bind(account)
    .bind(wanted)
    .execute(connection)
    .await?;
    Ok(changed.rows_affected() == 1)
}
