//! Holds the channels of a copy, and sets its old mail aside.

use sqlx::{Connection, PgConnection};

use super::facts::DatabaseFacts;
use super::mail::{MailCursor, has_due_old_mail, set_aside};
use super::marks::{lock_marks_and_channels, mark_channels_as_copied, mark_channels_as_own, replace_marks};
use super::verdict::{Silence, Verdict, judge};
use crate::model::diagnosis::{RESTORE_HOLD_AUTHOR, URGENT_MAIL_CHANNEL};

/// Holds every channel but that of urgent mail, and stores which mail is old. It judges the database again, because
/// another replica may have held it meanwhile, or an operator may have released it.
pub(super) async fn hold_copy(
    connection: &mut PgConnection,
    addresses: Option<&[String]>,
    silence: Option<Silence>,
) -> Result<(), sqlx::Error> {
    declare_recorded_channels(connection).await?;

    let mut transaction = connection.begin().await?;
    lock_marks_and_channels(&mut transaction).await?;
    let facts = DatabaseFacts::read(&mut transaction, addresses).await?;
    let old_mail = match judge(&facts, silence) {
        Verdict::Copy(old_mail) => Some(old_mail),
        Verdict::Held => None,
        Verdict::Own | Verdict::Undecided(..) => return transaction.rollback().await,
    };

    // Without a channel's row, only the foreign mark shows the copy.
    let has_channels = hold_channels(&mut transaction).await?;
    if has_channels && let Some(old_mail) = old_mail {
        let store = sqlx::query("update postrider.channels set old_mail_before = $1");
        store.bind(old_mail.recorded_before()).execute(&mut *transaction).await?;
        mark_channels_as_copied(&mut transaction).await?;
        // A snapshot gets a fingerprint of its own too, so that claims notice when it is reset from the original.
        replace_marks(&mut transaction, &facts).await?;
    }
    transaction.commit().await
}

/// A host can record in a built-in channel that no process has declared yet.
async fn declare_recorded_channels(connection: &mut PgConnection) -> Result<(), sqlx::Error> {
    let declare = sqlx::query(
        "insert into postrider.channels (name, max_age, errors, declared_at)
         select b.name, postrider.built_in_max_age(b.name), '{}', '-infinity'
           from pg_catalog.unnest(postrider.built_in_channels()) as b (name)
          where (select true from postrider.deliveries d
                  where d.channel = b.name and d.status = 'pending'
                  order by d.status_since
                  limit 1)
          order by b.name
             on conflict (name) do nothing",
    );
    declare.execute(connection).await.map(drop)
}

/// Returns whether there is a channel. Leaves an operator's hold as it is. The hold of the restore takes its place when
/// it ends.
async fn hold_channels(transaction: &mut PgConnection) -> Result<bool, sqlx::Error> {
    let hold = sqlx::query(
        "update postrider.channels c
            set restored_at = coalesce(c.restored_at, pg_catalog.statement_timestamp()),
                held_since = case when c.held_since is null and c.name <> $1
                                  then coalesce(c.restored_at, pg_catalog.statement_timestamp()) else c.held_since end,
                held_by = case when c.held_since is null and c.name <> $1 then $2 else c.held_by end",
    );
    let held = hold.bind(URGENT_MAIL_CHANNEL).bind(RESTORE_HOLD_AUTHOR).execute(transaction).await?;
    Ok(held.rows_affected() > 0)
}

/// Sets aside the old mail of a held copy, in at most `max_batches`. Another call goes on with the rest, and with the
/// mail that a load has added since the hold.
pub(super) async fn set_old_mail_aside(
    connection: &mut PgConnection,
    facts: &DatabaseFacts,
    max_batches: usize,
) -> Result<(), sqlx::Error> {
    let Some(old_mail) = facts.held_mail() else { return Ok(()) };
    if !facts.has_channel_from_elsewhere && !has_due_old_mail(connection, old_mail).await? {
        return Ok(());
    }

    let mut cursor = MailCursor::default();
    for _ in 0..max_batches {
        let mut transaction = connection.begin().await?;
        lock_marks_and_channels(&mut transaction).await?;
        // An operator may have released the database, or loaded another dump.
        let facts = DatabaseFacts::read(&mut transaction, None).await?;
        let Some(old_mail) = facts.held_mail().filter(|_| judge(&facts, None) == Verdict::Held) else {
            return transaction.rollback().await;
        };

        let Some(next) = set_aside(&mut transaction, cursor, old_mail).await? else {
            mark_channels_as_own(&mut transaction).await?;
            return transaction.commit().await;
        };
        transaction.commit().await?;
        cursor = next;
    }
    Ok(())
}
