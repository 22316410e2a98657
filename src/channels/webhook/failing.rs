//! Notes since when an endpoint has been failing, and holds one that is gone or keeps failing.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use postrider_actors::{DeliveryId, Lease, Outcome, Reason};
use sqlx::PgConnection;

use super::channel::GONE;
use super::{EndpointId, Target, Targets};
use crate::model::answer::Answer;
use crate::model::names;
use crate::queue::{Effect, HoldKind, Operator, hold_as};

/// An endpoint is held only when a message has been tried for this long. One failure after a quiet week is not enough.
const TRIED_FOR: Duration = Duration::from_secs(3600);
/// The name that a hold shows, and the customer of the endpoints that are told of it.
pub(crate) const POSTRIDER: &str = "postrider";

/// The endpoints that the next effect marks. An outcome with an effect takes a transaction of its own, so one effect
/// writes for all endpoints that begin to fail together. If it is lost, later attempts note the same again.
#[derive(Default)]
pub(crate) struct Failures(Mutex<Weak<Mutex<Changes>>>);

struct Changes {
    failing: Vec<uuid::Uuid>,
    /// The effect has run, so it takes no more.
    is_closed: bool,
}

impl Failures {
    /// The change that an outcome makes to the endpoint. There is none as long as its state stays the same.
    pub(crate) fn change(
        &self,
        targets: &Targets,
        target: &Target,
        lease: &Lease,
        outcome: &Outcome,
        hold_after: Option<Duration>,
    ) -> Option<Effect> {
        let id = target.credentials.id;
        let failing_for = target.failing_for.map(|seconds| Duration::from_secs(seconds.unsigned_abs()));
        match Answer::of_outcome(outcome, true) {
            // A recovery must not be lost, or a later failure would seem to have lasted since this one.
            Answer::Accepted if failing_for.is_some() => {
                targets.forget(id);
                return Some(Effect::new(move |connection| {
                    Box::pin(async move { Ok(note_recovery(connection, id).await?) })
                }));
            }
            Answer::Accepted | Answer::NotAsked => return None,
            _ => {}
        }
        let is_gone = matches!(outcome, Outcome::Failed { reason: Reason::Code(status) } if status.get() == GONE);
        if failing_for.is_none() {
            targets.forget(id);
        }
        let is_dead = |longest| failing_for >= Some(longest) && lease.age >= TRIED_FOR.min(longest / 2);
        match hold_after {
            Some(longest) if is_gone || is_dead(longest) => {
                Some(Effect::new(move |connection| Box::pin(async move { Ok(hold_failing(connection, id).await?) })))
            }
            Some(_) if lease.delivery.ordering_key.is_some() => {
                let head = lease.delivery.id;
                Some(Effect::new(move |connection| {
                    Box::pin(async move { Ok(hold_if_blocked(connection, id, head).await?) })
                }))
            }
            _ if failing_for.is_none() => self.note(id),
            _ => None,
        }
    }

    fn note(&self, id: EndpointId) -> Option<Effect> {
        let mut next = lock(&self.0);
        if let Some(changes) = next.upgrade()
            && let Changes { failing: open, is_closed: false } = &mut *lock(&changes)
        {
            open.push(id.0);
            return None;
        }
        let changes = Arc::new(Mutex::new(Changes { failing: vec![id.0], is_closed: false }));
        *next = Arc::downgrade(&changes);
        Some(Effect::new(move |connection| {
            let mut changes = lock(&changes);
            changes.is_closed = true;
            let ids = changes.failing.clone();
            Box::pin(async move { Ok(note_failures(connection, ids).await?) })
        }))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn note_recovery(connection: &mut PgConnection, id: EndpointId) -> Result<(), sqlx::Error> {
    let note = "update postrider.webhook_endpoints set failing_since = null where id = $1";
    sqlx::query(note).bind(id).execute(connection).await.map(drop)
}

/// Skips locked endpoints, so that two replicas cannot deadlock.
async fn note_failures(connection: &mut PgConnection, ids: Vec<uuid::Uuid>) -> Result<(), sqlx::Error> {
    sqlx::query(
        "update postrider.webhook_endpoints e
            set failing_since = coalesce(e.failing_since, pg_catalog.statement_timestamp())
          where e.id = any (array(
                select f.id from postrider.webhook_endpoints f where f.id = any ($1) for no key update skip locked))",
    )
    .bind(ids)
    .execute(connection)
    .await
    .map(drop)
}

/// Holds an ordered endpoint whose oldest message has failed, because no later attempt could do it: the key is blocked. A
/// retry that is due just before the maximum age counts too, because it may expire without an attempt.
async fn hold_if_blocked(connection: &mut PgConnection, id: EndpointId, head: DeliveryId) -> Result<(), sqlx::Error> {
    let blocks = sqlx::query_scalar(
        "select exists (
             select from postrider.deliveries d left join postrider.channels c on c.name = d.channel
              where d.id = $1
                and (d.status = 'failed'
                     or d.due_at + least(c.max_age / 2, interval '1 minute') > d.status_since + c.max_age))",
    );
    match blocks.bind(head.as_uuid()).fetch_one(&mut *connection).await? {
        true => hold_failing(connection, id).await,
        false => note_failures(connection, vec![id.0]).await,
    }
}

/// Holds the endpoint, and tells the host's own endpoints. They get the URL without its query, which can be a secret.
async fn hold_failing(connection: &mut PgConnection, id: EndpointId) -> Result<(), sqlx::Error> {
    note_failures(connection, vec![id.0]).await?;
    // The attempt may have begun with an endpoint that has been removed since. Nothing would end its hold.
    let exists = sqlx::query("select from postrider.webhook_endpoints e where e.id = $1 for key share").bind(id);
    let (channel, by) = (names::named(names::WEBHOOK), Operator::named(POSTRIDER));
    if exists.fetch_optional(&mut *connection).await?.is_none()
        || !hold_as(connection, &channel, &id.to_string(), HoldKind::Automatic, &by).await?
    {
        return Ok(());
    }
    tracing::warn!(endpoint = %id, "the endpoint is gone or keeps failing, and is held; `postrider webhooks release {id}` sends again");
    sqlx::query(
        "select postrider.send_webhook(owner => $2, type => 'endpoint.held', data => pg_catalog.jsonb_build_object(
                    'endpoint', e.id, 'owner', e.owner, 'url', pg_catalog.split_part(e.url, '?', 1),
                    'failing_since', e.failing_since))
           from postrider.webhook_endpoints e where e.id = $1",
    )
    .bind(id)
    .bind(POSTRIDER)
    .execute(connection)
    .await
    .map(drop)
}
