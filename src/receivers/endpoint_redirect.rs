//! Lets the waiting webhooks of a customer follow its endpoint to a new URL.
//!
//! A delivery has a copy of its URL, and a change cannot rewrite every copy. The backlog may be too large for one
//! short transaction, a sender may have read a delivery already, and a host may commit one just afterwards. So the
//! endpoint notes the redirected URLs, the change rewrites a limited number of deliveries, and each attempt
//! catches up with the note: see `TargetEndpoint::redirected_url`.

use postrider_actors::DeliveryId;
use sqlx::PgConnection;
use uuid::Uuid;

use super::{Receiver, ReceiverError};
use crate::queue::{self, Operator};

/// The most deliveries that a change rewrites itself. It locks them until its commit.
const MAX_REWRITTEN: i64 = 5_000;
/// The most deliveries that a count looks at.
const MAX_COUNTED: i64 = 10_000;

/// Whether the delivery `d` follows its endpoint `e`. The subject of a webhook is the customer that it was recorded
/// for, and a URL that the endpoint never had was its caller's choice.
///
/// A retry asks `postrider.new_destination`, which is too slow for a whole backlog. Right after a redirect both agree,
/// because [`note_redirected_urls`] notes every URL that the function moves.
macro_rules! follows {
    () => {
        "(d.subject = e.owner
          and pg_catalog.sha256(pg_catalog.convert_to(d.destination, 'UTF8')) = any (e.redirected_urls)) is true"
    };
}

/// Joins the endpoint `e` with the id `$1` to its pending and failed deliveries `d`.
/// Planner hint: `<> 'succeeded'` repeats the condition of the index `deliveries_by_owner`.
macro_rules! endpoint_with_backlog {
    () => {
        "postrider.webhook_endpoints e
         join postrider.deliveries d
           on e.id = $1::text::uuid and d.channel = 'webhook' and d.owner = $1
          and d.status in ('pending', 'failed') and d.status <> 'succeeded'"
    };
}

/// The URL and the customer of an endpoint.
#[derive(sqlx::FromRow)]
pub(super) struct EndpointAddress {
    pub(super) url: String,
    pub(super) customer: String,
}

/// Reads them from the database, because a caller's [`Receiver`] may be out of date.
pub(super) async fn read_address(connection: &mut PgConnection, id: &str) -> Result<EndpointAddress, ReceiverError> {
    let read = "select e.url, e.owner as customer from postrider.webhook_endpoints e where e.id = $1::uuid";
    let found = sqlx::query_as(read).bind(id).fetch_optional(connection).await?;
    found.ok_or_else(|| ReceiverError::refused("there is no such endpoint"))
}

/// Completes a change of the customer. It is refused while deliveries of the `former` one wait for the endpoint's URL.
/// Sending them could be a leak, and cancelling them a loss, so the operator must decide.
///
/// The endpoint forgets its earlier URLs. From now on it knows only those of the new customer, and a retry sends no
/// other customer's delivery to one of them.
pub(super) async fn hand_over(transaction: &mut PgConnection, id: &str, former: &str) -> Result<(), ReceiverError> {
    let waits = sqlx::query_scalar(concat! {
        "select exists (
             select from ", endpoint_with_backlog!(), "
              where d.subject = $2
                and (d.destination = e.url
                     or pg_catalog.sha256(pg_catalog.convert_to(d.destination, 'UTF8')) = any (e.redirected_urls)))"
    });
    if waits.bind(id).bind(former).persistent(false).fetch_one(&mut *transaction).await? {
        return Err(ReceiverError::refused_with_hint(
            "the endpoint has pending or failed deliveries of its present customer, and the new one would get them",
            "let them be sent first, or cancel them, which no retry can undo after the change; or change the URL \
             together with the customer",
        ));
    }

    let forget =
        "update postrider.webhook_endpoints set former_urls = null, redirected_urls = null where id = $1::uuid";
    sqlx::query(forget).bind(id).execute(transaction).await?;
    Ok(())
}

/// Notes which earlier URLs are redirected, once the endpoint has its new one: all if `redirects`, or else those that
/// were before.
pub(super) async fn note_redirected_urls(
    transaction: &mut PgConnection,
    id: &str,
    redirects: bool,
) -> Result<(), sqlx::Error> {
    if redirects {
        note_unknown_urls(transaction, id).await?;
    }

    let note = sqlx::query(
        "update postrider.webhook_endpoints e
            set redirected_urls = pg_catalog.array_remove(
                    case when $2 then e.former_urls else e.redirected_urls end,
                    pg_catalog.sha256(pg_catalog.convert_to(e.url, 'UTF8')))
          where e.id = $1::uuid",
    );
    note.bind(id).bind(redirects).execute(transaction).await.map(drop)
}

/// A delivery from before `former_urls_since` may have an earlier URL that was never noted, and a retry still moves it.
/// This adds up to 100 such URLs to the endpoint's.
async fn note_unknown_urls(transaction: &mut PgConnection, id: &str) -> Result<(), sqlx::Error> {
    let note = sqlx::query(concat! {
        "with unknown as materialized (
             select distinct pg_catalog.sha256(pg_catalog.convert_to(d.destination, 'UTF8')) as digest
               from ", endpoint_with_backlog!(), "
              where (d.created_at < e.former_urls_since and d.subject = e.owner and d.destination <> e.url) is true
                and (pg_catalog.sha256(pg_catalog.convert_to(d.destination, 'UTF8')) = any (e.former_urls)) is not true
              limit 100)
         update postrider.webhook_endpoints e
            set former_urls = e.former_urls || array(select u.digest from unknown u)
          where e.id = $1::text::uuid and exists (select from unknown)"
    });
    note.bind(id).persistent(false).execute(transaction).await.map(drop)
}

/// Gives `url` to the first deliveries that follow the endpoint, and records the action. Returns how many follow in
/// all.
pub(super) async fn redirect_backlog(
    transaction: &mut PgConnection,
    Receiver { id, channel, .. }: &Receiver,
    url: &str,
    by: &Operator,
) -> Result<u64, sqlx::Error> {
    let find = sqlx::query_as(concat! {
        "with following as materialized (select d.id, d.status from ", endpoint_with_backlog!(), " where ", follows!(), ")
         select (select pg_catalog.count(*) from following),
                array(select f.id from following f order by f.status = 'failed', f.id limit $2)"
    });
    let find = find.bind(id).bind(MAX_REWRITTEN).persistent(false);
    let (count, first): (i64, Vec<Uuid>) = find.fetch_one(&mut *transaction).await?;
    let count = count.unsigned_abs();

    if count > 0 {
        queue::set_destination(transaction, &first, url).await?;
        queue::log_redirect(transaction, channel.as_str(), id, count, by).await?;
    }
    Ok(count)
}

/// Counts the pending and failed deliveries that have another URL than the endpoint and do not follow it. It looks at a
/// bounded number of them.
pub(super) async fn count_kept(connection: &mut PgConnection, id: &str) -> Result<u64, sqlx::Error> {
    let count = sqlx::query_scalar(concat! {
        "select pg_catalog.count(*)
           from (select d.destination <> e.url and not ", follows!(), " as is_kept
                   from ", endpoint_with_backlog!(), "
                  limit $2) unfinished
          where unfinished.is_kept"
    });
    count.bind(id).bind(MAX_COUNTED).persistent(false).fetch_one(connection).await.map(i64::unsigned_abs)
}

/// Whether a webhook still has an earlier URL, but goes to its endpoint's current one.
pub(crate) async fn follows_endpoint(
    connection: &mut PgConnection,
    delivery: DeliveryId,
    endpoint: &str,
) -> Result<bool, sqlx::Error> {
    let follows = sqlx::query_scalar(concat! {
        "select exists (select from postrider.deliveries d, postrider.webhook_endpoints e
                         where d.id = $1 and e.id = $2::uuid and ", follows!(), ")"
    });
    follows.bind(delivery.as_uuid()).bind(endpoint).fetch_one(connection).await
}
