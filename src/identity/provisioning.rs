//! Implements [`ProvisioningDirectory`] on the tables of the reference domain, and records changes that other systems
//! must copy.

use async_trait::async_trait;
use serde_json::{Map, Value};
use sqlx::PgConnection;
use sqlx::types::Json;
use uuid::Uuid;

use super::action_result::{ActError, Acted};
use super::{AccountId, AccountState, DestinationId, GroupId, ReferenceDirectory, reference_lookups};
use crate::host::recorder::Recorder;
use crate::identity::directory::events::AccountChanged;
use crate::identity::directory::{ProvisionedEmail, ProvisionedGroup, ProvisionedUser, ProvisioningDirectory};
use crate::queue::pooler::statement;

/// Tells other systems that an account changed. Call this in the transaction that creates the account or changes its
/// handle, its state or its verified addresses. [`delete_account`](super::delete_account) tells them by itself.
///
/// # Errors
/// The database failed.
pub async fn account_changed(
    connection: &mut PgConnection,
    recorder: &Recorder,
    account: AccountId,
) -> Result<Acted<()>, ActError> {
    Ok(Acted::new((), vec![recorder.for_reference_domain().record(connection, &AccountChanged { account }).await?]))
}

/// Returns the groups that an account is a member of.
pub(super) async fn lock_account_groups(
    connection: &mut PgConnection,
    account: AccountId,
) -> Result<Vec<GroupId>, sqlx::Error> {
    // Memberships are locked before the groups' keys, as when an account leaves a group.
    let select = "select m.group_id from postrider_identity.group_members m where m.account_id = $1
                   order by m.group_id for update";
    statement::query_scalar(select).bind(account).fetch_all(connection).await
}

/// Selects a [`ReferenceUser`] for each account `a`. Planner hint: `is true` rules out the partial indexes.
macro_rules! select_users_sql {
    () => {
        "select a.id as account, a.handle, a.state, a.external_id,
                coalesce(e.addresses, '{}') as addresses, coalesce(e.primaries, '{}') as primaries,
                pg_catalog.jsonb_strip_nulls(pg_catalog.jsonb_build_object(
                    'name', case when coalesce(a.given_name, a.family_name) is not null
                                 then pg_catalog.jsonb_build_object(
                                     'givenName', coalesce(a.given_name, a.family_name),
                                     'familyName', coalesce(a.family_name, a.given_name)) end,
                    'displayName', coalesce(a.given_name || ' ' || a.family_name, a.given_name, a.family_name),
                    'preferredLanguage', a.language)) as attributes
           from postrider_identity.accounts a
           left join lateral (
                select pg_catalog.array_agg(e.address order by e.id) as addresses,
                       pg_catalog.array_agg(e.is_primary order by e.id) as primaries
                  from postrider_identity.email_addresses e
                 where e.account_id = a.id and (e.verified_at is not null and e.removed_at is null) is true) e on true"
    };
}
pub(crate) use select_users_sql;

/// All that a destination receives of an account, from one snapshot.
#[derive(sqlx::FromRow)]
pub(crate) struct ReferenceUser {
    pub(crate) account: AccountId,
    pub(crate) external_id: Option<String>,
    pub(crate) attributes: Json<Map<String, Value>>,
    handle: String,
    state: String,
    addresses: Vec<String>,
    /// For each of `addresses`, whether it is the primary one.
    primaries: Vec<bool>,
}

impl ReferenceUser {
    pub(crate) fn to_provisioned(&self) -> ProvisionedUser {
        let emails = self.addresses.iter().cloned().zip(self.primaries.iter().copied());
        ProvisionedUser {
            user_name: self.handle.clone(),
            is_active: self.state == AccountState::Active.as_str(),
            display_name: None,
            emails: emails.map(|(address, is_primary)| ProvisionedEmail { address, is_primary }).collect(),
        }
    }
}

/// Reads those of `accounts` that exist, in any order.
pub(crate) async fn read_users(
    connection: &mut PgConnection,
    accounts: &[AccountId],
) -> Result<Vec<ReferenceUser>, sqlx::Error> {
    // A host with its own tables may have no privileges on these.
    if accounts.is_empty() {
        return Ok(Vec::new());
    }
    let select = concat!(select_users_sql!(), " where a.id = any ($1)");
    statement::query_as(select).bind(accounts).fetch_all(connection).await
}

/// Every destination receives every account, unless it is assigned groups. Disabled and closed accounts are inactive
/// there.
#[async_trait]
impl ProvisioningDirectory for ReferenceDirectory {
    fn reads_reference_tables(&self) -> bool {
        true
    }

    fn is_reference_directory(&self) -> bool {
        true
    }

    async fn user(
        &self,
        connection: &mut PgConnection,
        _: DestinationId,
        account: AccountId,
    ) -> Result<Option<ProvisionedUser>, sqlx::Error> {
        reference_lookups::mark_lookup();
        Ok(read_users(connection, &[account]).await?.first().map(ReferenceUser::to_provisioned))
    }

    /// The real names and the language that `postrider.put_account` stored. Many destinations require both parts of a
    /// name, so a single one serves as both.
    async fn user_attributes(
        &self,
        connection: &mut PgConnection,
        _: DestinationId,
        account: AccountId,
    ) -> Result<Map<String, Value>, sqlx::Error> {
        Ok(read_users(connection, &[account]).await?.pop().map(|user| user.attributes.0).unwrap_or_default())
    }

    async fn external_id(&self, connection: &mut PgConnection, id: Uuid) -> Result<Option<String>, sqlx::Error> {
        statement::query_scalar(
            "select coalesce((select a.external_id from postrider_identity.accounts a where a.id = $1),
                             (select g.external_id from postrider_identity.groups g where g.id = $1))",
        )
        .bind(id)
        .fetch_one(connection)
        .await
    }

    async fn ids_of(
        &self,
        connection: &mut PgConnection,
        external_id: &str,
    ) -> Result<Option<(AccountId, GroupId)>, sqlx::Error> {
        let derive = "select postrider.account_id($1), postrider.group_id($1)";
        statement::query_as(derive).bind(external_id).fetch_optional(connection).await
    }

    async fn group(
        &self,
        connection: &mut PgConnection,
        _: DestinationId,
        group: GroupId,
    ) -> Result<Option<ProvisionedGroup>, sqlx::Error> {
        reference_lookups::mark_lookup();
        let found: Option<(String, Vec<AccountId>)> = statement::query_as(
            "select g.name, array(select m.account_id from postrider_identity.group_members m
                                   where m.group_id = g.id order by m.account_id)
               from postrider_identity.groups g
              where g.id = $1",
        )
        .bind(group)
        .fetch_optional(connection)
        .await?;
        Ok(found.map(|(name, members)| ProvisionedGroup { name, members }))
    }

    async fn accounts(
        &self,
        connection: &mut PgConnection,
        after: Option<AccountId>,
        limit: u32,
    ) -> Result<Vec<AccountId>, sqlx::Error> {
        statement::query_scalar("select a.id from postrider_identity.accounts a where a.id > $1 order by a.id limit $2")
            .bind(after.map_or(Uuid::nil(), |account| account.0))
            .bind(i64::from(limit))
            .persistent(false)
            .fetch_all(connection)
            .await
    }

    async fn groups(
        &self,
        connection: &mut PgConnection,
        after: Option<GroupId>,
        limit: u32,
    ) -> Result<Vec<GroupId>, sqlx::Error> {
        statement::query_scalar("select g.id from postrider_identity.groups g where g.id > $1 order by g.id limit $2")
            .bind(after.map_or(Uuid::nil(), |group| group.0))
            .bind(i64::from(limit))
            .persistent(false)
            .fetch_all(connection)
            .await
    }
}
