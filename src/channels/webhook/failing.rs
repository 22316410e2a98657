//! Notes since when an endpoint has been failing, and holds one that is gone or keeps failing.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use postrider_actors::{DeliveryId, Lease, Outcome, Reason};
use sqlx::PgConnection;

use super::channel::GONE;
use super::{EndpointId, Target, Targets};
use crate::model::answer::Answer;
use crate::model::mutex::IgnorePoison;
use crate::model::names;
use crate::queue::{Effect, HoldKind, Operator, hold_as};

/// An endpoint is held only when a message has been tried for this long. One failure after a quiet week is not enough.
const TRIED_FOR: Duration = Duration::from_secs(3600);
/// The name that a hold shows, and the customer of the endpoints that are told of it.
pub(crate) const POSTRIDER: &str = "postrider";

/// The effect that notes which endpoints begin to fail or recover. All outcomes until the next recording share it, and so share
/// one transaction.
#[derive(Default)]
pub(crate) struct Failures(Mutex<Option<(Effect, Arc<Mutex<Changes>>)>>);

struct Changes {
    /// Whether each endpoint is failing now.
    endpoints: HashMap<uuid::Uuid, bool>,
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
        longest_backoff: Duration,
    ) -> Option<Effect> {
        let id = target.credentials.id;
        let failing_for = target.failing_for.map(|seconds| Duration::from_secs(seconds.unsigned_abs()));
        match Answer::of_outcome(outcome, true) {
            // A recovery must not be lost, or a later failure would seem to have lasted since this one.
            Answer::Accepted if failing_for.is_some() => {
                targets.forget(id);
                return Some(self.note(id, false));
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
            Some(longest) if is_gone || is_dead(longest) => Some(Effect::built_in(move |connection| {
                Box::pin(async move { Ok(hold_failing(connection, id).await?) })
            })),
            Some(_)
                if lease.delivery.ordering_key.is_some() && may_be_last(targets, lease, outcome, longest_backoff) =>
            {
                let head = lease.delivery.id;
                Some(Effect::built_in(move |connection| {
                    Box::pin(async move { Ok(hold_if_blocked(connection, id, head).await?) })
                }))
            }
            _ if failing_for.is_none() => Some(self.note(id, true)),
            _ => None,
        }
    }

    fn note(&self, id: EndpointId, is_failing: bool) -> Effect {
        let mut next = self.0.locked();
        if let Some((effect, changes)) = &*next
            && let Changes { endpoints, is_closed: false } = &mut *changes.locked()
        {
            endpoints.insert(id.0, is_failing);
            return effect.clone();
        }
        let changes =
            Arc::new(Mutex::new(Changes { endpoints: HashMap::from([(id.0, is_failing)]), is_closed: false }));
        let shared = Arc::clone(&changes);
        let effect = Effect::built_in(move |connection| {
            let mut changes = shared.locked();
            changes.is_closed = true;
            let (failing, recovered) = changes.endpoints.keys().partition(|id| changes.endpoints[id]);
            Box::pin(async move {
                note_recoveries(connection, recovered).await?;
                Ok(note_failures(connection, failing).await?)
            })
        });
        *next = Some((effect.clone(), changes));
        effect
    }
}

/// Whether a failed attempt may be the last of its delivery. [`hold_if_blocked`] finds out.
fn may_be_last(targets: &Targets, lease: &Lease, outcome: &Outcome, longest_backoff: Duration) -> bool {
    let (Outcome::Retry { not_before, .. }, (Some(expires), _)) = (outcome, targets.reads.prospects(lease, None))
    else {
        return true;
    };
    (expires - Instant::now()).saturating_sub(Duration::from_secs(120))
        <= longest_backoff.max(not_before.unwrap_or_default())
}

async fn note_recoveries(connection: &mut PgConnection, ids: Vec<uuid::Uuid>) -> Result<(), sqlx::Error> {
    let note =
        "update postrider.webhook_endpoints set failing_since = null where id = any ($1) and failing_since is not null";
    sqlx::query(note).bind(ids).execute(connection).await.map(drop)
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
