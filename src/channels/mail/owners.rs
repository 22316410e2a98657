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
use crate::model::names;
use crate::queue::owners::address_holds;
use crate::queue::{self, Filter};

/// The owners that `name` stands for in a mail channel. It is an owner, an address, a handle or the host's id of an
/// account. `accounts` are those that have it as their handle.
pub(crate) async fn find_owners_of_person(
    connection: &mut PgConnection,
    channel: &ChannelName,
    name: &str,
    accounts: Vec<String>,
) -> Result<Vec<String>, sqlx::Error> {
    if let Some(account) = accounts.first() {
        refuse_second_meaning(connection, channel, name, account).await?;
    }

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

/// Fails if `name`, which is the handle of `account`, is also another person's id or address. Anyone can choose such a
/// handle, so neither meaning may win.
async fn refuse_second_meaning(
    connection: &mut PgConnection,
    channel: &ChannelName,
    name: &str,
    account: &str,
) -> Result<(), sqlx::Error> {
    let meanings = if name.contains('@') && address_holds::read_address(connection, channel, name).await?.is_some() {
        let is_shared = is_address_of_another(connection, name, account).await?;
        is_shared.then(|| "an address that is not that account's; pass the UUID, or the address in <>".to_owned())
    } else {
        let other = sqlx::query_scalar("select postrider.account_id($1)::text").bind(name);
        let other: String = other.fetch_one(&mut *connection).await?;
        let is_shared = other != account && is_known_account(connection, &other).await?;
        is_shared.then(|| format!("the id of the account {other}; pass one of these UUIDs, or an address"))
    };

    meanings.map_or(Ok(()), |second| {
        Err(sqlx::Error::InvalidArgument(format!(
            "the name can mean two people: it is the user name of the account {account}, and {second}"
        )))
    })
}

/// Whether `account` has not verified `address`, although it has verified another one or another account has this one.
/// Many hosts use the address as the handle, and some of them pass no address beside it.
async fn is_address_of_another(
    connection: &mut PgConnection,
    address: &str,
    account: &str,
) -> Result<bool, sqlx::Error> {
    if !can_read_accounts(connection).await? {
        return Ok(false);
    }

    let is_of_another = sqlx::query_scalar(
        "with forms (address) as (select pg_catalog.unnest(postrider.lower_forms(words => s.address))
                                    from pg_catalog.unnest($1::text[]) as s (address))
         select coalesce(not pg_catalog.bool_or(e.account_id = $2::uuid and pg_catalog.lower(e.address) in (table forms)), false)
           from postrider_identity.email_addresses e
          where e.verified_at is not null and e.removed_at is null
            and (pg_catalog.lower(e.address) = any (array(table forms)) or e.account_id = $2::uuid)",
    );
    is_of_another.bind(address_spellings(address)).bind(account).fetch_one(connection).await
}

/// Many accounts are only the host's. Then their mail or a hold shows that they exist.
async fn is_known_account(connection: &mut PgConnection, account: &str) -> Result<bool, sqlx::Error> {
    let is_stored = sqlx::query_scalar(
        "select exists (select from postrider_identity.accounts a where a.id = $1::uuid)
             or exists (select from postrider.delivery_holds h where h.channel = any ('{email,announcement}') and h.owner = $1)",
    );
    if is_stored.bind(account).fetch_one(&mut *connection).await? {
        return Ok(true);
    }

    for channel in [names::EMAIL, names::ANNOUNCEMENT].map(names::parse_channel_name) {
        let hers = Filter { channel: Some(channel), owner: Some(account.to_owned()), ..Filter::default() };
        if !queue::search(&mut *connection, &hers, 1).await?.rows.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The owners under which a hold of this address can be stored: one for each spelling. None if `name` is no address.
pub(crate) async fn owners_of_address(connection: &mut PgConnection, name: &str) -> Result<Vec<String>, sqlx::Error> {
    let channel = names::parse_channel_name(names::EMAIL);
    let mut owners = Vec::new();
    for spelling in address_spellings(name) {
        owners.extend(address_holds::read_address(connection, &channel, &spelling).await?.map(|address| address.owner));
    }
    Ok(owners)
}

/// Those of a person's `owners` whose holds a release of `name` ends. A hold of her address and one of her account are
/// two actions, so each name ends its own kind. Without such a hold, it ends the other kind: 0.12.0 held an address by
/// holding its accounts.
pub(crate) async fn choose_holds_to_release(
    connection: &mut PgConnection,
    channel: &ChannelName,
    name: &str,
    owners: Vec<String>,
) -> Result<Vec<String>, sqlx::Error> {
    let is_address = address_holds::read_address(connection, channel, name).await?.is_some();
    let of_this_kind = sqlx::query_scalar(
        "select h.owner from postrider.delivery_holds h
          where h.channel = $1 and h.owner = any ($2) and (h.address is not null) = $3",
    );
    let of_this_kind: Vec<String> =
        of_this_kind.bind(channel.as_str()).bind(&owners).bind(is_address).fetch_all(connection).await?;
    Ok(if of_this_kind.is_empty() { owners } else { of_this_kind })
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
