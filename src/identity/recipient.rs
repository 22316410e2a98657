//! Finds the e-mails of a person by address or handle.

use sqlx::{AssertSqlSafe, PgConnection};

use super::spellings::address_spellings;
use crate::receivers::can_read_tables;

/// The owner of the e-mails to an address, or to the account with this handle. `None` if there is no such account, and
/// no stored e-mail went to the address.
///
/// # Errors
/// The database failed.
pub async fn owner_of_mail(
    connection: &mut PgConnection,
    address_or_handle: &str,
) -> Result<Option<String>, sqlx::Error> {
    for spelling in address_spellings(address_or_handle.trim()) {
        if let Some(owner) = owner_of_spelling(connection, &spelling).await? {
            return Ok(Some(owner));
        }
    }
    Ok(None)
}

async fn owner_of_spelling(connection: &mut PgConnection, name: &str) -> Result<Option<String>, sqlx::Error> {
    if can_read_accounts(connection).await? {
        let account: Option<String> = sqlx::query_scalar(
            "select coalesce(
                 (select a.id::text from postrider_identity.accounts a where a.handle = $1),
                 (select e.account_id::text from postrider_identity.email_addresses e
                   where pg_catalog.lower(e.address) = any (postrider.lower_forms(words => $1))
                   order by e.verified_at is null
                   limit 1))",
        )
        .bind(name)
        .fetch_one(&mut *connection)
        .await?;
        if account.is_some() {
            return Ok(account);
        }
    }
    // Services that record from SQL have their own accounts.
    let of_mail = format!(
        "select d.owner from pg_catalog.unnest(postrider.lower_forms(words => $1)) as n (address), {MAIL_BY_ADDRESS_JOIN_SQL}
          where d.channel = 'email' and $1 like '%@%' limit 1"
    );
    sqlx::query_scalar(AssertSqlSafe(of_mail)).bind(name).fetch_optional(connection).await
}

/// Joins the stored mail `d` whose address in lower case is `n.address`. It is written for the index
/// `deliveries_period_address`.
pub(crate) const MAIL_BY_ADDRESS_JOIN_SQL: &str = "postrider.periods() as p (id)
      cross join lateral (
            select d.channel, d.owner, d.subject
              from postrider.deliveries d
             -- Planner hint: this repeats the condition and the key of the index deliveries_period_address.
             where (d.channel = any ('{email,announcement,ssf_poll,ssf_push}')) is true
               and postrider.index_key(id => d.id, key => pg_catalog.lower(coalesce(
                       d.payload #>> '{message,address}', d.payload #>> '{subject,user,email}')))
                   = postrider.index_key(id => p.id, key => n.address)
               -- Planner hint: `is true` rules out other indexes, and `offset 0` keeps one look-up for each period.
               and (d.channel in ('email', 'announcement') and pg_catalog.lower(d.payload #>> '{message,address}') = n.address) is true
            offset 0) d";

/// False without the identity schema, and for a role that may only use the queue.
pub(crate) async fn can_read_accounts(connection: &mut PgConnection) -> Result<bool, sqlx::Error> {
    Ok(can_read_tables(connection, "postrider_identity", &["accounts", "email_addresses"]).await? == Some(true))
}

/// The names that a person has in deliveries.
pub(crate) struct RecipientIdentifiers {
    /// Addresses, and their ids. A link's delivery has only the id.
    pub(crate) addresses: Vec<String>,
    /// For an address, the account whose primary one it is. Otherwise the accounts that have the name.
    pub(crate) accounts: Vec<String>,
}

impl RecipientIdentifiers {
    /// `name` is an address, or the handle or id of an account. The letter case of addresses and handles does not
    /// count.
    pub(crate) async fn resolve(connection: &mut PgConnection, name: &str) -> Result<Self, sqlx::Error> {
        let account = sqlx::query_scalar("select postrider.account_id($1)::text").bind(name);
        let account: String = account.fetch_one(&mut *connection).await?;
        let is_address = name.contains('@');
        let spellings = address_spellings(name);
        let mut found = match is_address {
            true => Self { addresses: spellings.clone(), accounts: Vec::new() },
            false => Self { addresses: Vec::new(), accounts: vec![account] },
        };
        if !can_read_accounts(connection).await? {
            return Ok(found);
        }
        for spelling in &spellings {
            let known = sqlx::query_as(if is_address { FIND_BY_ADDRESS_SQL } else { FIND_BY_ACCOUNT_SQL })
                .bind(spelling)
                .bind(&found.accounts);
            let known: Vec<(Option<String>, Option<String>)> = known.fetch_all(&mut *connection).await?;
            for (address, account) in known {
                found.addresses.extend(address);
                found.accounts.extend(account.filter(|account| !found.accounts.contains(account)));
            }
        }
        Ok(found)
    }
}

/// The names of exactly one account in deliveries. A handle does not count, because it may be another account's id.
pub(crate) struct AccountIdentifiers {
    /// Its UUID.
    pub(crate) account: String,
    /// That UUID, the host's id and the verified addresses.
    pub(crate) names: Vec<String>,
}

impl AccountIdentifiers {
    /// `id` is the host's id, or the UUID.
    pub(crate) async fn resolve(connection: &mut PgConnection, id: &str) -> Result<Self, sqlx::Error> {
        let account = sqlx::query_scalar("select postrider.account_id($1)::text").bind(id);
        let account: String = account.fetch_one(&mut *connection).await?;

        let mut names = vec![account.clone(), id.to_owned()];
        if can_read_accounts(connection).await? {
            let known = sqlx::query_scalar::<_, String>(
                "select a.external_id from postrider_identity.accounts a where a.id = $1::uuid and a.external_id is not null
                  union all
                 select e.address from postrider_identity.email_addresses e
                  where e.account_id = $1::uuid and (e.verified_at is not null and e.removed_at is null) is true",
            );
            names.extend(known.bind(&account).fetch_all(connection).await?);
        }
        names.sort_unstable();
        names.dedup();
        Ok(Self { account, names })
    }
}

/// Each part has the condition of one index.
const FIND_BY_ADDRESS_SQL: &str = "select e.id::text, case when e.is_primary then e.account_id::text end
       from postrider_identity.email_addresses e
      where pg_catalog.lower(e.address) = any (postrider.lower_forms(words => $1)) and e.verified_at is not null and e.removed_at is null
      union all
     select e.id::text, null
       from postrider_identity.email_addresses e
      where pg_catalog.lower(e.address) = any (postrider.lower_forms(words => $1)) and (e.verified_at is null or e.removed_at is not null)";

/// Anyone can add another person's address to an account, so only verified ones count.
const FIND_BY_ACCOUNT_SQL: &str = "select e.address, a.id::text
       from postrider_identity.accounts a
       left join postrider_identity.email_addresses e
              on e.account_id = a.id and e.verified_at is not null and e.removed_at is null
      where pg_catalog.lower(a.handle) = pg_catalog.lower($1) or a.id = any ($2::text[]::uuid[])";
