//! The SQL that recognises replaced messages, bounces and the webhooks of former customers. A retry leaves them out,
//! and the queue cannot tell them itself, because it knows no payloads and no receivers.

use std::sync::LazyLock;

use super::error_kinds::KindTrait;

/// Whether the delivery `d` may have a successor, which [`FIND_REPLACED_SQL`] then looks for.
///
/// A security event that an earlier release has left in its ordering key is not replaced, because the later events wait
/// behind it.
pub(crate) const MAY_BE_REPLACED_SQL: &str = r#"(d.status = 'cancelled' and d.last_error = 'superseded')
    or (d.channel in ('email', 'announcement') and d.dedup_after is not null)
    or (d.channel in ('ssf_poll', 'ssf_push') and d.ordering_key is null
        and (d.payload -> 'event' = '"account-enabled"' or d.payload -> 'event' ? 'account_disabled'))"#;

/// Selects those of the deliveries `$1` that have a successor.
///
/// `replace` cancels only mail that still waits. Mail that had failed or was cancelled by then shows no trace of its
/// successor, so this looks for later mail with the same key. A key includes the address, so
/// `deliveries_period_address` finds it. A security event about an account's state is replaced by a later one for the
/// same stream and subject, which `deliveries_period_subject` finds.
///
/// It misses a successor that cleanup has deleted. It also misses one if either mail was moved to another channel, or
/// has lost its dedup key in a retry by an older release.
macro_rules! find_with_successor {
    () => {
        r#"
    with asked as materialized (
        select d.id, d.owner, d.subject, d.created_at,
               (d.status = 'cancelled' and d.last_error = 'superseded') is true as is_superseded,
               pg_catalog.lower(d.payload #>> '{message,address}') as address,
               d.channel in ('ssf_poll', 'ssf_push') as is_account_state,
               (d.payload -> 'event' = '"account-enabled"') is true as enables
          from postrider.deliveries d
         where d.id = any ($1)),
    periods as materialized (
        select p.id from postrider.periods(lowest => (select a.id from asked a order by a.id limit 1)) as p (id)),
    mails as (
        select d.id, pg_catalog.row_number() over (
                   partition by d.channel, coalesce(postrider.name_digest(name => d.dedup_key), d.dedup_after)
                       order by d.id desc) as nth
          from postrider.deliveries d
         where (d.channel = any ('{email,announcement,ssf_poll,ssf_push}')) is true and d.dedup_after is not null
           and postrider.index_key(id => d.id, key => pg_catalog.lower(
                   coalesce(d.payload #>> '{message,address}', d.payload #>> '{subject,user,email}')))
               = any (array(select postrider.index_key(id => p.id, key => a.address)
                              from periods p, (select distinct a.address from asked a where not a.is_superseded) a))),
    account_states as materialized (
        select d.id, d.owner, d.subject, d.created_at, d.payload -> 'event' = '"account-purged"' as is_purge, d.status
          from postrider.deliveries d
         -- Planner hint: the two cases repeat the condition and the key of the index deliveries_period_subject.
         where case when d.channel = any ('{email,announcement}')
                    then d.subject <> d.owner or d.payload #> '{message,recipients,1}' is not null
                    else d.channel <> 'webhook' and d.subject is not null end
           and postrider.index_key(id => d.id, key => case when d.channel = any ('{email,announcement}')
                                                            and d.payload #> '{message,recipients,1}' is not null then ''
                                                           else d.subject end)
               = any (array(select postrider.index_key(id => p.id, key => a.subject)
                              from periods p, (select distinct a.subject from asked a where a.is_account_state) a))
           and (d.channel in ('ssf_poll', 'ssf_push')
                and (d.payload -> 'event' in ('"account-enabled"', '"account-purged"')
                     or d.payload -> 'event' ? 'account_disabled')) is true)
    select a.id from asked a where a.is_superseded
     union all
    select m.id from mails m where m.nth > 1 and m.id = any ($1)
     union all
    select a.id
      from asked a
      join account_states later on later.owner = a.owner and later.subject = a.subject
     where (later.created_at, later.id) > (a.created_at, a.id) and (a.enables or not later.is_purge and later.status <> 'cancelled')"#
    };
}
pub(crate) const FIND_WITH_SUCCESSOR_SQL: &str = find_with_successor!();

/// Selects the replaced ones among the deliveries `$1`. A deleted successor could give a leaver access again, so an
/// `account-enabled` counts as replaced once it is older than the default retention of successes.
pub(crate) const FIND_REPLACED_SQL: &str = concat!(
    find_with_successor!(),
    " union all
     select a.id from asked a where a.enables and a.created_at < pg_catalog.statement_timestamp() - interval '7 days'"
);

/// Whether the delivery `d` was recorded for a customer, so that [`FIND_HANDED_OVER_SQL`] must look at it.
pub(crate) const HAS_CUSTOMER_SQL: &str = "d.channel = 'webhook' and d.subject is not null";

/// Selects those of the webhooks `$1` that would reach another customer: the endpoint has a new one, who has or had the
/// webhook's URL. A change of the customer clears `former_urls`.
pub(crate) const FIND_HANDED_OVER_SQL: &str = "
    select d.id
      from postrider.deliveries d
      join postrider.webhook_endpoints e
        on e.id = case when d.owner ~ '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$' then d.owner::uuid end
     where d.id = any ($1) and d.subject <> e.owner
       and (d.destination = e.url
            or pg_catalog.sha256(pg_catalog.convert_to(d.destination, 'UTF8')) = any (e.former_urls))";

/// Whether the delivery `d` is a hard bounce. The other permanent replies, and those with a cause in the history, are
/// about the relay, which an operator can fix.
pub(crate) static IS_BOUNCE_SQL: LazyLock<String> = LazyLock::new(|| {
    let kinds = KindTrait::HardBounce.names().join("', '");
    format!(
        "d.channel in ('email', 'announcement') and (d.last_error in ('{kinds}') or (d.last_error like '55_'
         and coalesce(d.history[pg_catalog.cardinality(d.history)], '') not like '% smtp\\_%'))"
    )
});
