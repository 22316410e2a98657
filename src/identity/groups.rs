//! Creates, renames and deletes groups of accounts, and changes their members.

use sqlx::PgConnection;

use super::action_result::{ActError, Acted, Missing};
use super::{AccountId, GroupId};
use crate::host::recorder::Recorder;
use crate::identity::directory::events::GroupChanged;
use crate::queue::pooler::statement;

/// Creates a group without members.
///
/// # Errors
/// The name is taken, or the database failed.
pub async fn create_group(
    connection: &mut PgConnection,
    recorder: &Recorder,
    name: &str,
) -> Result<Acted<GroupId>, ActError> {
    let group = GroupId::generate();
    let insert = "insert into postrider_identity.groups (id, name) values ($1, $2)";
    statement::query(insert).bind(group).bind(name).execute(&mut *connection).await?;
    record_group_changed(connection, recorder, group, group).await
}

/// Renames a group.
///
/// # Errors
/// The group does not exist, the name is taken, or the database failed.
pub async fn rename_group(
    connection: &mut PgConnection,
    recorder: &Recorder,
    group: GroupId,
    name: &str,
) -> Result<Acted<()>, ActError> {
    let update = "update postrider_identity.groups set name = $2 where id = $1";
    if statement::query(update).bind(group).bind(name).execute(&mut *connection).await?.rows_affected() == 0 {
        return Err(ActError::NoSuch(Missing::Group));
    }
    record_group_changed(connection, recorder, group, ()).await
}

/// Deletes a group. The accounts in it are not changed.
///
/// # Errors
/// The group does not exist, or the database failed.
pub async fn delete_group(
    connection: &mut PgConnection,
    recorder: &Recorder,
    group: GroupId,
) -> Result<Acted<()>, ActError> {
    let delete = "delete from postrider_identity.groups where id = $1";
    if statement::query(delete).bind(group).execute(&mut *connection).await?.rows_affected() == 0 {
        return Err(ActError::NoSuch(Missing::Group));
    }
    record_group_changed(connection, recorder, group, ()).await
}

/// Adds an account to a group. Returns true if the account was not a member before.
///
/// # Errors
/// The group or the account does not exist, or the database failed.
pub async fn join_group(
    connection: &mut PgConnection,
    recorder: &Recorder,
    group: GroupId,
    account: AccountId,
) -> Result<Acted<bool>, ActError> {
    super::accounts::lock_account(connection, account).await?;
    let exists = "select from postrider_identity.groups g where g.id = $1 for key share";
    if statement::query(exists).bind(group).fetch_optional(&mut *connection).await?.is_none() {
        return Err(ActError::NoSuch(Missing::Group));
    }
    let insert = "insert into postrider_identity.group_members (group_id, account_id) values ($1, $2)
                      on conflict (group_id, account_id) do nothing";
    let joined =
        statement::query(insert).bind(group).bind(account).execute(&mut *connection).await?.rows_affected() == 1;
    if joined {
        // At REPEATABLE READ, a concurrent change of the account would miss this group's destinations. Now it fails.
        let touch = "update postrider_identity.accounts a set state = a.state
                      where a.id = $2 and exists (select from postrider_identity.scim_assignments s where s.group_id = $1)";
        statement::query(touch).bind(group).bind(account).execute(&mut *connection).await?;
        record_group_changed(connection, recorder, group, true).await
    } else {
        Ok(Acted::new(false, Vec::new()))
    }
}

/// Removes an account from a group. Returns true if the account was a member.
///
/// # Errors
/// The database failed.
pub async fn leave_group(
    connection: &mut PgConnection,
    recorder: &Recorder,
    group: GroupId,
    account: AccountId,
) -> Result<Acted<bool>, ActError> {
    let delete = "delete from postrider_identity.group_members where group_id = $1 and account_id = $2";
    let left = statement::query(delete).bind(group).bind(account).execute(&mut *connection).await?.rows_affected() == 1;
    if left { record_group_changed(connection, recorder, group, true).await } else { Ok(Acted::new(false, Vec::new())) }
}

async fn record_group_changed<T>(
    connection: &mut PgConnection,
    recorder: &Recorder,
    group: GroupId,
    value: T,
) -> Result<Acted<T>, ActError> {
    Ok(Acted::new(value, vec![recorder.for_reference_domain().record(connection, &GroupChanged { group }).await?]))
}
