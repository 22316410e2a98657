//! Counts the deliveries that have been due for too long, and finds out why they are not attempted.

use std::collections::HashMap;

use chrono::{DateTime, Utc};
use sqlx::PgConnection;

use super::errors::last_faults;
use super::problem::Problem;
use super::rule::{Scene, head_of_key, is_head, is_held, last_attempt, late_since, pacing, trouble};
use crate::model::diagnosis::{Fault, Obstacle, Severity, Situation};
use crate::queue::inspect::bounded_count::COUNTED;
use crate::queue::replicas::report::{ChannelActors, ReplicaReport, replica_reports};
use crate::queue::sql::{cause, was_asked_to_wait};

/// Due deliveries of one owner, and the way that the owner's lane slows them down.
#[derive(Debug, sqlx::FromRow)]
pub(super) struct Due {
    pub(super) channel: String,
    pub(super) owner: String,
    pub(super) pacing: Option<String>,
}

#[derive(sqlx::FromRow)]
struct Late {
    #[sqlx(flatten)]
    due: Due,
    deliveries: i64,
    since: DateTime<Utc>,
    is_cut: bool,
}

/// Looks at the longest ready and at the oldest deliveries of each channel. The first miss those behind the head of a key, and
/// the second can all be delayed on purpose.
///
/// The planner must not read and sort a whole backlog that it takes for small. So `concat` rules out the partial indexes, which have
/// another order, and a limit that the planner cannot see makes it choose the plan that starts fastest.
pub(super) async fn late(
    connection: &mut PgConnection,
    scene: &Scene,
    errors: &[Problem],
) -> Result<Vec<Problem>, sqlx::Error> {
    let late = scene.query(concat!(
        "with sample as (
             select d.channel, d.owner, d.ordering_key, d.is_head, d.trouble, d.since, d.destination
               from pg_catalog.unnest($4::text[]) as c (name)
              cross join lateral (
                    (select d.id, d.channel, d.owner, d.ordering_key, ", is_head!(), " as is_head, ", trouble!(), " as trouble,
                            least(d.due_at, ", late_since!(), ") as since, d.destination
                       from postrider.deliveries d
                      where d.channel = c.name and d.status = 'pending' and d.claimable and d.ready_at < ", late_since!(), "
                      order by d.ready_at
                      limit (select $5))
                     union
                    (select d.id, d.channel, d.owner, d.ordering_key, ", is_head!(), ", ", trouble!(), ",
                            least(d.due_at, ", late_since!(), "), d.destination
                       from postrider.deliveries d
                      where d.channel = c.name and d.status = pg_catalog.concat('pending') and d.status_since < ", late_since!(), "
                      order by d.status_since
                      limit (select $5))) d),
         alike as (
             select s.channel, s.owner, s.destination, case when not s.is_head then s.ordering_key end as ordering_key,
                    pg_catalog.count(*) as deliveries, pg_catalog.min(s.since) as since
               from sample s
              where s.trouble = 'late'
              group by 1, 2, 3, 4),
         unblocked as (
             select w.channel, w.owner, w.destination, w.deliveries, w.since from alike w
              where w.ordering_key is null
                 or (select d.status = 'failed' or ", trouble!(), " = 'error' from ", head_of_key!(), " d) is not true)
         select d.channel, d.owner, ", pacing!(), " as pacing, pg_catalog.sum(d.deliveries)::bigint as deliveries,
                pg_catalog.min(d.since) as since,
                d.channel in (select s.channel from sample s group by s.channel having pg_catalog.count(*) >= $5) as is_cut
           from unblocked d
          group by 1, 2, 3"
    ));
    let late: Vec<Late> = late.bind(&scene.channels).bind(COUNTED + 1).fetch_all(&mut *connection).await?;
    if late.is_empty() {
        return Ok(Vec::new());
    }
    let obstacles = Obstacles::read(connection, scene, errors, late.iter().map(|one| &one.due).collect()).await?;
    let problem = |Late { due, deliveries, since, is_cut }| {
        let situation = Situation::Late(obstacles.of(&due));
        Problem { is_cut, ..Problem::new(&due.channel, Some(due.owner), situation, deliveries, since) }
    };
    Ok(late.into_iter().map(problem).collect())
}

/// The facts that say why due deliveries get no attempt.
pub(super) struct Obstacles<'a> {
    scene: &'a Scene,
    reports: Vec<ReplicaReport>,
    errors: &'a [Problem],
    last_faults: HashMap<(String, String), Fault>,
}

impl<'a> Obstacles<'a> {
    pub(super) async fn read(
        connection: &mut PgConnection,
        scene: &'a Scene,
        errors: &'a [Problem],
        due: Vec<&Due>,
    ) -> Result<Self, sqlx::Error> {
        let failing = due.iter().filter(|one| one.pacing.as_deref() == Some("failing"));
        let failing: Vec<_> = failing.map(|one| (one.channel.as_str(), one.owner.as_str())).collect();
        let last_faults = last_faults(&mut *connection, &failing).await?;
        Ok(Self { scene, reports: replica_reports(connection).await?, errors, last_faults })
    }

    pub(super) fn of(&self, Due { channel, owner, pacing }: &Due) -> Obstacle {
        if let Some(why) = self.scene.replicas.why_unserved(channel) {
            return Obstacle::Unserved(why);
        }
        if ChannelActors::of(&self.reports, channel) == ChannelActors::Stopped {
            return Obstacle::Actors;
        }
        match pacing.as_deref() {
            Some("asked_to_wait") => Obstacle::AskedToWait,
            Some("failing") => Obstacle::Failing(self.last_faults.get(&(channel.clone(), owner.clone())).cloned()),
            Some(_) => Obstacle::Rate,
            None => self.outage(channel).map_or(Obstacle::Backlog, |fault| Obstacle::Failing(Some(fault.clone()))),
        }
    }

    /// The fault that has brought `channel` down.
    fn outage(&self, channel: &str) -> Option<&Fault> {
        let critical =
            self.errors.iter().filter(|one| one.channel == channel && one.diagnosis.severity == Severity::Critical);
        match &critical.max_by_key(|one| (one.latest, &one.cause))?.situation {
            Situation::Retrying(fault) => Some(fault),
            _ => None,
        }
    }
}
