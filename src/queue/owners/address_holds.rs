//! A hold of an e-mail address covers all mail to it, whichever account the mail names.
//!
//! The hold's row has the owner of the mail that names no account, so the claim leaves that mail alone. It cannot
//! know the other mail, because a link or an announcement reads its address at the send. So the attempt looks for the
//! hold, and defers the mail with `address_held`. The trigger `postrider.end_hold` makes that mail due again.

use std::time::Duration;

use postrider_actors::{Attempted, ChannelName, Lease, Outcome, Reason};
use sqlx::PgConnection;

use crate::model::error_kinds::ADDRESS_HELD;
use crate::model::hold::has_derived_owners;
use crate::queue::Effect;
use crate::queue::rows::interval;

/// A deferred mail is tried again after this time, because its account's address can change. `postrider.end_hold` has
/// the same value.
const RECHECK_INTERVAL: Duration = Duration::from_secs(3600);

/// An address, and the owner under which its hold is stored.
#[derive(Debug)]
pub(crate) struct AddressOwner {
    pub(crate) address: String,
    pub(crate) owner: String,
}

/// `None` unless `channel` is a mail channel and `name` is an address, with or without a display name.
pub(crate) async fn read_address(
    connection: &mut PgConnection,
    channel: &ChannelName,
    name: &str,
) -> Result<Option<AddressOwner>, sqlx::Error> {
    if !has_derived_owners(channel.as_str()) || !name.contains('@') {
        return Ok(None);
    }

    let read = sqlx::query_scalar::<_, Option<String>>("select postrider.mail_address($1)").bind(name);
    let Some(typed) = read.fetch_one(&mut *connection).await? else { return Ok(None) };
    let address = with_unicode_domain(typed);

    let owner = sqlx::query_scalar("select postrider.mail_owner(account => null, address => $1)::text");
    let owner = owner.bind(&address).fetch_one(connection).await?;
    Ok(Some(AddressOwner { address, owner }))
}

/// An international domain has many spellings, and the database may not know their letter case. An attempt finds this
/// one from any of them.
fn with_unicode_domain(address: String) -> String {
    match address.rsplit_once('@').map(|(local_part, domain)| (local_part, idna::domain_to_unicode(domain))) {
        Some((local_part, (domain, Ok(())))) => format!("{local_part}@{domain}"),
        _ => address,
    }
}

/// Lets the owner's hold cover all mail to the address. Returns false if it does already.
pub(super) async fn widen_hold(
    transaction: &mut PgConnection,
    channel: &ChannelName,
    AddressOwner { address, owner }: &AddressOwner,
) -> Result<bool, sqlx::Error> {
    let widen = sqlx::query(
        "update postrider.delivery_holds h set address = $3 where h.channel = $1 and h.owner = $2 and h.address is null",
    );
    let widened = widen.bind(channel.as_str()).bind(owner).bind(address).execute(transaction).await?;
    Ok(widened.rows_affected() > 0)
}

/// The owner of the hold that covers mail to an address with these spellings, if there is such a hold.
pub(crate) async fn find_hold(
    connection: &mut PgConnection,
    channel: &ChannelName,
    spellings: &[String],
) -> Result<Option<String>, sqlx::Error> {
    let find = sqlx::query_scalar(
        "select h.owner
           from postrider.delivery_holds h
          where h.channel = $1 and h.address is not null
            and h.owner = any (array(select postrider.mail_owner(account => null, address => s.address)::text
                                       from pg_catalog.unnest($2::text[]) as s (address)))
          limit 1",
    );
    find.bind(channel.as_str()).bind(spellings).fetch_optional(connection).await
}

/// Defers a mail for the hold of `held_owner`. As under any hold, only the mail's own maximum age goes on running.
pub(crate) fn defer_for_hold(lease: &Lease, held_owner: String) -> Attempted<Effect> {
    let delivery = lease.delivery.id;
    let wait_for_release = Effect::built_in(move |connection| {
        // A release that has come since the attempt's read did not see this mail, so the mail is due at once then. The
        // lock makes a later release wait until it can see the mail.
        let postpone = sqlx::query(
            "update postrider.deliveries d
                set (status_since, due_at, ready_at) = (
                    select n.at, n.at, n.at
                      from least(d.expires_at, pg_catalog.statement_timestamp() + coalesce(
                               (select $3::interval from postrider.delivery_holds h
                                 where h.channel = d.channel and h.owner = $2 for key share),
                               interval '0')) as n (at))
              -- Planner hint: `is true` hides a condition from the indexes, so that the row is looked up by id.
              where d.id = $1 and (d.status = 'pending' and d.claim_token is null) is true",
        );
        let postpone = postpone.bind(delivery.as_uuid()).bind(held_owner.clone()).bind(interval(RECHECK_INTERVAL));
        Box::pin(async move {
            postpone.execute(connection).await?;
            Ok(())
        })
    });

    let outcome = Outcome::Deferred { reason: Reason::declared(&ADDRESS_HELD), wait: RECHECK_INTERVAL };
    Attempted { outcome, effect: Some(wait_for_release) }
}
