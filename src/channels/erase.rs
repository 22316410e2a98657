//! Finds a person and erases her for an operator. `postrider.erase` does the erasing.

use serde::Serialize;
use serde_json::json;
use sqlx::{Connection, PgConnection};

use crate::identity::{address_spellings, can_read_accounts};
use crate::queue::{Operator, log_action};
use crate::schema::has_identity_schema;

/// The arguments of `postrider.erase`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Person {
    /// The host's id of her account.
    pub account: Option<String>,
    /// Her address.
    pub address: Option<String>,
    /// The host's own channels whose subjects are accounts.
    pub channels: Vec<String>,
}

/// The result of `postrider.erase`.
#[derive(Debug, Clone, Copy, Default, Serialize, sqlx::FromRow)]
#[non_exhaustive]
pub struct Erasure {
    /// How many deliveries are gone.
    pub erased: i64,
    /// How many deliveries must still be sent, and how many rows were in use.
    pub remaining: i64,
    /// Whether anything of hers was stored: an account, a delivery, or her address in the history.
    #[sqlx(skip)]
    pub found: bool,
}

/// The names of an account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, sqlx::FromRow)]
#[non_exhaustive]
pub struct Account {
    /// The host's id, or else the UUID.
    pub id: String,
    /// The user name.
    pub handle: String,
    /// A verified address: the one that was asked for, or else the primary one.
    pub address: Option<String>,
}

/// A name of an account. No two accounts have the same.
#[derive(Debug, Clone, Copy)]
pub enum Key<'a> {
    /// The host's id, or the UUID.
    Id(&'a str),
    /// The user name.
    Handle(&'a str),
    /// A verified address, in any letter case, and with either spelling of an international domain.
    Address(&'a str),
}

impl Account {
    /// Reads an account. A database without the identity schema has none.
    ///
    /// # Errors
    /// The database failed.
    pub async fn find(connection: &mut PgConnection, key: Key<'_>) -> Result<Option<Self>, sqlx::Error> {
        if !has_identity_schema(connection).await? {
            return Ok(None);
        }
        let Key::Address(address) = key else { return Self::find_as_spelled(connection, key).await };
        for spelling in address_spellings(address.trim()) {
            if let Some(account) = Self::find_as_spelled(connection, Key::Address(&spelling)).await? {
                return Ok(Some(account));
            }
        }
        Ok(None)
    }

    async fn find_as_spelled(connection: &mut PgConnection, key: Key<'_>) -> Result<Option<Self>, sqlx::Error> {
        let (id, handle, address) = match key {
            Key::Id(id) => (Some(id), None, None),
            Key::Handle(handle) => (None, Some(handle), None),
            Key::Address(address) => (None, None, Some(address.trim())),
        };
        let find = sqlx::query_as(
            "select coalesce(a.external_id, a.id::text) as id, a.handle,
                    (select e.address from postrider_identity.email_addresses e
                      where e.account_id = a.id and e.verified_at is not null and e.removed_at is null
                      order by pg_catalog.lower(e.address) = pg_catalog.lower($3) desc, e.is_primary desc, e.id
                      limit 1) as address
               from postrider_identity.accounts a
              where a.id = coalesce(
                        postrider.account_id(id => $1),
                        (select h.id from postrider_identity.accounts h where h.handle = $2),
                        (select e.account_id from postrider_identity.email_addresses e
                          where pg_catalog.lower(e.address) = any (postrider.lower_forms(words => $3))
                            and e.verified_at is not null and e.removed_at is null
                          limit 1))",
        );
        find.bind(id).bind(handle).bind(address).persistent(false).fetch_optional(connection).await
    }

    /// The arguments that erase this account and no other, also if they are repeated.
    pub fn person(&self, channels: &[String]) -> Person {
        Person { account: Some(self.id.clone()), address: self.address.clone(), channels: channels.to_vec() }
    }
}

impl Person {
    /// The people who have this name as their id, owner id, handle or address. If no account has it, the result is one
    /// person, who may have no data here.
    ///
    /// # Errors
    /// Those of [`erase`](Self::erase).
    pub async fn named(
        connection: &mut PgConnection,
        name: &str,
        channels: &[String],
    ) -> Result<Vec<Self>, sqlx::Error> {
        let own = resolve_mail_owner_id(connection, name).await?.unwrap_or_else(|| name.to_owned());
        let is_address = own.split_once('@').is_some_and(|(local, domain)| !local.is_empty() && !domain.is_empty());
        let by_id = Account::find(connection, Key::Id(&own)).await?;
        let by_handle = Account::find(connection, Key::Handle(name)).await?;
        let by_address = Account::find(connection, Key::Address(&own)).await?;
        let is_taken = by_address.is_some() || by_id.is_some();
        let mut people: Vec<Self> = Vec::new();
        for account in [by_address, by_id, by_handle].iter().flatten() {
            if people.iter().all(|known| known.account.as_ref() != Some(&account.id)) {
                people.push(account.person(channels));
            }
        }
        // Many people have no account here, or no longer. Only their deliveries show that the name is theirs.
        let (account, address) = if is_address { (None, Some(own)) } else { (Some(own), None) };
        let other = Self { account, address, channels: channels.to_vec() };
        if people.is_empty() || (!is_taken && other.is_stored(connection).await?) {
            people.push(other);
        }
        Ok(people)
    }

    /// The account that [`erase`](Self::erase) would remove. Beside an id, an address never finds another account.
    ///
    /// # Errors
    /// The database failed.
    pub async fn her_account(&self, connection: &mut PgConnection) -> Result<Option<Account>, sqlx::Error> {
        match (self.account.as_deref().filter(|id| !id.is_empty()), &self.address) {
            (Some(id), _) => Account::find(connection, Key::Id(id)).await,
            (None, Some(address)) => Account::find(connection, Key::Address(address)).await,
            (None, None) => Ok(None),
        }
    }

    /// Erases her, and records the action without her name. Records nothing if nothing of hers was found.
    ///
    /// # Errors
    /// The function refused an argument, one of her rows is in use, or the database failed. Nothing was erased.
    pub async fn erase(&self, connection: &mut PgConnection, by: &Operator) -> Result<Erasure, sqlx::Error> {
        let mut transaction = connection.begin().await?;
        let erasure = self.execute_erase(&mut transaction).await?;
        if erasure.found {
            let action = json!({ "count": erasure.erased, "remaining": erasure.remaining, "by": by.name() });
            log_action(&mut transaction, "person_erased", &action).await?;
        }
        transaction.commit().await?;
        Ok(erasure)
    }

    /// Returns the result that [`erase`](Self::erase) would have now, and changes nothing.
    ///
    /// # Errors
    /// Those of [`erase`](Self::erase).
    pub async fn preview(&self, connection: &mut PgConnection) -> Result<Erasure, sqlx::Error> {
        let mut transaction = connection.begin().await?;
        let erasure = self.execute_erase(&mut transaction).await?;
        transaction.rollback().await?;
        Ok(erasure)
    }

    /// Whether anything of hers is stored. Changes nothing.
    ///
    /// # Errors
    /// Those of [`erase`](Self::erase).
    pub async fn is_stored(&self, connection: &mut PgConnection) -> Result<bool, sqlx::Error> {
        let mut transaction = connection.begin().await?;
        // The log would otherwise have each warning twice, or warnings about a person whom the operator did not mean.
        sqlx::query("set local client_min_messages = error").execute(&mut *transaction).await?;
        let found = self.execute_erase(&mut transaction).await?.found;
        transaction.rollback().await?;
        Ok(found)
    }

    async fn execute_erase(&self, transaction: &mut PgConnection) -> Result<Erasure, sqlx::Error> {
        // The call locks her account and her ordering keys first. A login that needs those must not wait for a third
        // session.
        sqlx::query("set local lock_timeout = '250ms'").execute(&mut *transaction).await?;

        let has_id = self.has_id();
        let mut erasure = Erasure::default();
        for address in self.addresses_to_erase(transaction).await? {
            let call =
                "select e.erased, e.remaining from postrider.erase(account => $1, address => $2, channels => $3) e";
            let call = sqlx::query_as(call).bind(&self.account).bind(address).bind(&self.channels);
            let part: Erasure = call.fetch_one(&mut *transaction).await?;
            erasure.erased += part.erased;
            // With her id, each call also counts the deliveries that the earlier calls left.
            erasure.remaining =
                if has_id { erasure.remaining.max(part.remaining) } else { erasure.remaining + part.remaining };
        }

        // The numbers leave out her account and the history. A transaction gets its id when it first changes or locks a
        // row.
        let has_changed = sqlx::query_scalar("select pg_catalog.pg_current_xact_id_if_assigned() is not null");
        Ok(Erasure { found: has_changed.fetch_one(transaction).await? || erasure.remaining > 0, ..erasure })
    }

    fn has_id(&self) -> bool {
        self.account.as_ref().is_some_and(|id| !id.is_empty())
    }

    /// The `address` of each call of `postrider.erase`, which knows only one spelling of an international domain. No
    /// spelling may erase another person.
    async fn addresses_to_erase(&self, connection: &mut PgConnection) -> Result<Vec<Option<String>>, sqlx::Error> {
        let mut addresses = vec![self.address.clone()];
        let has_id = self.has_id();
        let can_read = can_read_accounts(connection).await?;
        // This role cannot see whether another account has verified a spelling.
        if has_id && !can_read && has_identity_schema(connection).await? {
            return Ok(addresses);
        }

        let hers = if can_read { self.her_account(connection).await? } else { None };
        let known = hers.as_ref().and_then(|account| account.address.as_deref());
        let Some(address) = self.address.as_deref().or(known) else { return Ok(addresses) };

        for (nth, spelling) in address_spellings(address.trim()).into_iter().enumerate() {
            let owner =
                if can_read { Account::find_as_spelled(connection, Key::Address(&spelling)).await? } else { None };
            let is_anothers = owner.is_some_and(|owner| hers.as_ref().is_none_or(|hers| hers.id != owner.id));
            if is_anothers && has_id {
                // With this spelling, the function warns and erases only the account.
                return Ok(vec![Some(spelling)]);
            }
            if !is_anothers && nth > 0 {
                addresses.push(Some(spelling));
            }
        }
        Ok(addresses)
    }
}

/// The host's id or the address from which the owner id of a mail was derived. Her other deliveries have only that
/// name.
async fn resolve_mail_owner_id(connection: &mut PgConnection, name: &str) -> Result<Option<String>, sqlx::Error> {
    let Ok(owner) = uuid::Uuid::try_parse(name) else { return Ok(None) };
    let read = sqlx::query_scalar(
        "select n.name
           from postrider.deliveries d,
                lateral (values (d.subject), (pg_catalog.lower(d.payload #>> '{message,address}'))) as n (name)
          -- Planner hint: in a subquery, the function runs only once.
          where d.id = any ((select postrider.deliveries_of(channels => '{announcement,email}', owners => array[$1]))::uuid[])
            and n.name <> d.owner and postrider.account_id(id => n.name)::text = d.owner
          limit 1",
    );
    read.bind(owner.to_string()).persistent(false).fetch_optional(connection).await
}
