//! Ends the hold of a copy.

use serde_json::json;
use sqlx::{Connection, PgConnection};

use super::facts::DatabaseFacts;
use super::mail::{MailCursor, bring_back};
use super::marks::{
    forget_addresses, lock_marks_and_channels, mark_channels_as_copied, mark_channels_as_own, renew_mark,
};
use super::verdict::{Verdict, judge};
use crate::model::boxed::BoxFuture;
use crate::queue::operate::action_log::log_action;
use crate::queue::operate::single::Operator;

/// Says that this database is the real one, so that it sends everything again, as
/// `postrider deliveries release --restored` does. Call it after every recovery or move, and never on a copy for tests.
/// Returns false if no restore holds the database. The next replica's address is accepted in either case.
///
/// The holds of operators and customers stay, and so does each delay. MAX_AGE starts over, but a message's own
/// `max_age` does not. Records a `channel_released` event for each channel, with the operator's name. It works before
/// the first sender has started, too.
///
/// ```no_run
/// # use postrider::queue::Operator;
/// # async fn recover(connection: &mut sqlx::PgConnection, by: &Operator) -> Result<(), sqlx::Error> {
/// postrider::queue::release_restored(connection, by).await?;
/// # Ok(()) }
/// ```
///
/// # Errors
/// The database failed, or another session has locked a waiting mail. Some mail may be released already. Repeat the
/// call for the rest.
pub async fn release_restored(connection: &mut PgConnection, by: &Operator) -> Result<bool, sqlx::Error> {
    release(connection, Release::ByOperator(by)).await
}

/// Lifts the holds of a restore for `dev` or the testing kit, which only pretend to send. The database stays a copy,
/// so the next real sender holds it again.
pub(crate) async fn lift_restore_holds(connection: &mut PgConnection) -> Result<(), sqlx::Error> {
    if DatabaseFacts::read(connection, None).await?.restored_at.is_some() {
        release(connection, Release::UntilRealSender).await?;
    }
    Ok(())
}

#[derive(Clone, Copy)]
enum Release<'a> {
    ByOperator(&'a Operator),
    UntilRealSender,
}

fn release<'a>(connection: &'a mut PgConnection, kind: Release<'a>) -> BoxFuture<'a, Result<bool, sqlx::Error>> {
    Box::pin(async move {
        if matches!(kind, Release::ByOperator(_)) {
            forget_addresses(connection).await?;
        }
        if judge(&DatabaseFacts::read(connection, None).await?, None) == Verdict::Own {
            return Ok(false);
        }

        let mut next = Some(MailCursor::default());
        while let Some(cursor) = next {
            let mut transaction = connection.begin().await?;
            lock_marks_and_channels(&mut transaction).await?;
            let facts = DatabaseFacts::read(&mut transaction, None).await?;

            // This stops the replicas that set mail aside.
            renew_mark(&mut transaction, &facts).await?;
            mark_channels_as_own(&mut transaction).await?;
            sqlx::query("update postrider.channels set old_mail_before = null").execute(&mut *transaction).await?;

            restart_ages(&mut transaction).await?;
            next = bring_back(&mut transaction, cursor).await?;
            if next.is_none() {
                release_channels(&mut transaction, kind).await?;
            }

            if matches!(kind, Release::UntilRealSender) {
                mark_channels_as_copied(&mut transaction).await?;
            }
            transaction.commit().await?;
        }
        Ok(true)
    })
}

/// A channel that an operator holds gets its new age at its own release.
async fn restart_ages(transaction: &mut PgConnection) -> Result<(), sqlx::Error> {
    let restart = "update postrider.channels c set released_at = pg_catalog.statement_timestamp()
                    where c.held_since is null or c.held_since = c.restored_at";
    sqlx::query(restart).execute(transaction).await.map(drop)
}

async fn release_channels(transaction: &mut PgConnection, kind: Release<'_>) -> Result<(), sqlx::Error> {
    let released: Vec<String> = sqlx::query_scalar(
        "with changed as (
             update postrider.channels c
                set restored_at = null, held_since = nullif(c.held_since, c.restored_at),
                    held_by = case when c.held_since = c.restored_at then null else c.held_by end
          returning c.name, c.held_since)
         select changed.name from changed where changed.held_since is null order by changed.name",
    )
    .fetch_all(&mut *transaction)
    .await?;

    let Release::ByOperator(by) = kind else { return Ok(()) };
    for channel in released {
        log_action(&mut *transaction, "channel_released", &json!({ "channel": channel, "by": by.name() })).await?;
    }
    Ok(())
}
