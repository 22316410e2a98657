//! Finds the owners of one person's mail.
//!
//! The owner of a mail is a UUID: the account's UUID, or a UUID derived from the address if the host named no account.
//! So one person's mail may have several owners. Neither the person's address nor the host's id of the account is
//! itself an owner, so this module looks the owners up.

use postrider_actors::ChannelName;
use sqlx::{AssertSqlSafe, PgConnection};
use uuid::Uuid;
use uuid::fmt::Hyphenated;

use crate::identity::{MAIL_BY_ADDRESS_JOIN_SQL, address_spellings, can_read_accounts};

/// The owners that `name` stands for in a mail channel. It is an owner, an address, a handle or the host's id of an
/// account. `accounts` are those that have it as their handle.
pub(crate) async fn find_owners_of_person(
    connection: &mut PgConnection,
    channel: &ChannelName,
    name: &str,
    accounts: Vec<String>,
) -> Result<Vec<String>, sqlx::Error> {
    // `postrider.account_id` takes only the form with hyphens for a UUID.
    if accounts.is_empty() && name.len() == Hyphenated::LENGTH && Uuid::try_parse(name).is_ok() {
        return Ok(vec![name.to_ascii_lowercase()]);
    }

    let in_brackets = name.trim_end().strip_suffix('>').and_then(|rest| rest.rsplit_once('<'));
    let spellings = address_spellings(in_brackets.map_or(name, |(_, address)| address));
    let mut owners = find_owners_of_spelling(connection, channel, name, &accounts).await?;
    for other in spellings.iter().skip(1) {
        owners.extend(find_owners_of_spelling(connection, channel, other, &accounts).await?);
    }

    owners.sort();
    owners.dedup();
    Ok(owners)
}

/// The owners for one spelling of `name`, possibly with duplicates: the `accounts`, the owner derived from `name`,
/// `name` itself if it owns undelivered mail, the owners of mail to that address, and those of verified addresses.
async fn find_owners_of_spelling(
    connection: &mut PgConnection,
    channel: &ChannelName,
    name: &str,
    accounts: &[String],
) -> Result<Vec<String>, sqlx::Error> {
    // $1: `name`. $2: `accounts`. $3: the channel. $4: the subject of test deliveries, which the search by address
    // leaves out. The second statement has the same $1 and $2.
    let mut owners: Vec<String> = sqlx::query_scalar(AssertSqlSafe(format!(
        "with named (address) as (select postrider.mail_address($1))
         select pg_catalog.unnest($2::text[])
          union
         select postrider.mail_owner(account => case when n.address is null then $1 end, address => n.address)::text
           from named n
          where n.address is not null or $2 = '{{}}'
          union
         select $1 where exists (select from postrider.deliveries d where d.channel = $3 and d.owner = $1 and d.status <> 'succeeded')
          union
         select d.owner
           from named,
                -- Earlier releases stored a pasted address with its invisible characters.
                pg_catalog.unnest(postrider.lower_forms(words => named.address)
                                  || postrider.lower_forms(words => case when named.address <> $1 then $1 end)) as n (address),
                {MAIL_BY_ADDRESS_JOIN_SQL}
          where d.subject is distinct from $4"
    )))
    .bind(name)
    .bind(accounts)
    .bind(channel.as_str())
    .bind(crate::queue::TEST_SUBJECT)
    .fetch_all(&mut *connection)
    .await?;

    if can_read_accounts(connection).await? {
        let owners_of_verified_addresses: Vec<String> = sqlx::query_scalar(
            "select pg_catalog.unnest(array[e.account_id, postrider.mail_owner(account => null, address => e.address)])::text
               from postrider_identity.email_addresses e
              where e.verified_at is not null and e.removed_at is null
                and (pg_catalog.lower(e.address) = any (postrider.lower_forms(words => postrider.mail_address($1)))
                     or e.account_id = any (case when $2 = '{}'::text[] then array[postrider.account_id($1)] else $2::uuid[] end))",
        )
        .bind(name)
        .bind(accounts)
        .fetch_all(connection)
        .await?;
        owners.extend(owners_of_verified_addresses);
    }
    Ok(owners)
}
