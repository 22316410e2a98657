//! Holds a database that was restored from a dump, so that a copy of production reaches nobody.
//!
//! A copy for staging, a recovery and a move have the same data, so only an operator can tell them apart. Until one
//! releases the database, every channel is held, except that of urgent mail. There only the mail that came with the
//! dump waits, so a recovery whose operator forgets the release still sends new resets.
//!
//! [`facts`] recognises a restore, [`mail`] sets the old mail aside, and [`watch`] keeps a process from claiming before
//! both are done. The result is ordinary holds and due times, which replicas of 0.11.0 obey too.

mod facts;
pub(super) mod mail;
pub(super) mod watch;

use chrono::{DateTime, Utc};
use serde_json::json;
use sqlx::{Connection, PgConnection};

pub(super) use self::facts::lock_mail_hold;
use self::facts::{DatabaseFacts, mark_as_copy, mark_as_own};
use self::mail::{MailCursor, bring_back, set_aside};
use crate::model::boxed::BoxFuture;
use crate::model::diagnosis::{RESTORE_HOLD_AUTHOR, URGENT_MAIL_CHANNEL};
use crate::queue::operate::action_log::log_action;
use crate::queue::operate::single::Operator;

/// A restore that no operator has released.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Restore {
    /// When it was noticed. `None` if no process has held the database yet.
    pub(crate) held_since: Option<DateTime<Utc>>,
}

/// Reads whether the database waits for [`release_restored`].
pub(crate) async fn read_restore(connection: &mut PgConnection) -> Result<Option<Restore>, sqlx::Error> {
    let facts = DatabaseFacts::read(connection).await?;
    let held_since = facts.restored_at.filter(|_| !facts.is_copy);
    Ok((facts.is_restored() && !facts.is_dev).then_some(Restore { held_since }))
}

/// Holds the database if it is restored, and returns whether it is. Senders do this too, but one of 0.11.0 does not.
#[cfg(feature = "embed")]
pub(crate) async fn hold_if_restored(connection: &mut PgConnection) -> Result<bool, sqlx::Error> {
    let is_restored = read_restore(connection).await?.is_some();
    if is_restored {
        hold(connection).await?;
    }
    Ok(is_restored)
}

/// Holds the channels, and sets the old mail aside. Another call continues one that was interrupted.
async fn hold(connection: &mut PgConnection) -> Result<(), sqlx::Error> {
    // A host can record in a built-in channel that no process has declared yet.
    sqlx::query(
        "insert into postrider.channels (name, max_age, errors, declared_at)
         select b.name, postrider.built_in_max_age(b.name), '{}', '-infinity'
           from pg_catalog.unnest(postrider.built_in_channels()) as b (name)
          where (select true from postrider.deliveries d
                  where d.channel = b.name and d.status = 'pending'
                  order by d.status_since
                  limit 1)
          order by b.name
             on conflict (name) do nothing",
    )
    .execute(&mut *connection)
    .await?;

    let mut next = Some(MailCursor::default());
    while let Some(cursor) = next.take() {
        let mut transaction = connection.begin().await?;
        // Another replica may have finished meanwhile, or an operator may have released the database.
        let facts = DatabaseFacts::lock_and_read(&mut transaction).await?;
        if facts.is_restored() {
            hold_channels(&mut transaction).await?;
        }

        if facts.is_copy {
            next = set_aside(&mut transaction, cursor, facts.has_other_table).await?;
            match next {
                Some(_) => mark_as_copy(&mut transaction).await?,
                None => mark_as_own(&mut transaction).await?,
            }
        }
        transaction.commit().await?;
    }
    Ok(())
}

/// Leaves an operator's hold as it is. The hold of the restore takes its place when it ends.
async fn hold_channels(transaction: &mut PgConnection) -> Result<(), sqlx::Error> {
    let hold = sqlx::query(
        "update postrider.channels c
            set restored_at = coalesce(c.restored_at, pg_catalog.statement_timestamp()),
                held_since = case when c.held_since is null and c.name <> $1
                                  then coalesce(c.restored_at, pg_catalog.statement_timestamp()) else c.held_since end,
                held_by = case when c.held_since is null and c.name <> $1 then $2 else c.held_by end",
    );
    hold.bind(URGENT_MAIL_CHANNEL).bind(RESTORE_HOLD_AUTHOR).execute(transaction).await.map(drop)
}

/// Lets a database send everything again after it was restored from a dump, as
/// `postrider deliveries release --restored` does. Call it after a recovery or a move, and never on a copy for tests.
/// Returns false if no restore holds the database.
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
    if DatabaseFacts::read(connection).await?.restored_at.is_some() {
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
        if !DatabaseFacts::read(connection).await?.is_restored() {
            return Ok(false);
        }

        let mut next = Some(MailCursor::default());
        while let Some(cursor) = next {
            let mut transaction = connection.begin().await?;
            DatabaseFacts::lock_and_read(&mut transaction).await?;
            // This stops a replica that is still setting mail aside.
            mark_as_own(&mut transaction).await?;

            restart_ages(&mut transaction).await?;
            next = bring_back(&mut transaction, cursor).await?;
            if next.is_none() {
                release_channels(&mut transaction, kind).await?;
            }

            if matches!(kind, Release::UntilRealSender) {
                mark_as_copy(&mut transaction).await?;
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
