//! Publishes the metrics that no event updates: every 2 s the actors' states and restarts, and the pool's connections.

use std::sync::Arc;
use std::time::Duration;

use metrics::{Counter, Gauge, counter, gauge};
use postrider_actors::{ActorState, ChildId, Engine};
use tokio_util::sync::CancellationToken;

use crate::queue::PgQueue;
use crate::telemetry::metrics::{ACTOR_RESTARTS_COUNTER, ACTORS_GAUGE, DB_CONNECTIONS_GAUGE, MAX_DB_CONNECTIONS_GAUGE};

const PUBLISH_INTERVAL: Duration = Duration::from_secs(2);

/// The metrics of one kind of actor.
struct ActorKindMetrics {
    name: &'static str,
    states: [Gauge; ActorState::ALL.len()],
    restarts: Counter,
    reported_restarts: u64,
}

/// Publishes until the subsystem ends, and once more then.
pub(crate) struct GaugePublisher {
    engine: Engine,
    queue: Arc<PgQueue>,
    kinds: [ActorKindMetrics; ChildId::KINDS.len()],
    in_use: Gauge,
    idle: Gauge,
}

impl GaugePublisher {
    pub(crate) fn new(engine: Engine, queue: Arc<PgQueue>) -> Self {
        gauge!(MAX_DB_CONNECTIONS_GAUGE).set(queue.connection_counts().most);
        let kinds = ChildId::KINDS.map(|name| ActorKindMetrics {
            name,
            states: ActorState::ALL.map(|state| gauge!(ACTORS_GAUGE, "actor" => name, "state" => state.as_str())),
            restarts: counter!(ACTOR_RESTARTS_COUNTER, "actor" => name),
            reported_restarts: 0,
        });
        let connections = |state: &'static str| gauge!(DB_CONNECTIONS_GAUGE, "state" => state);
        Self { engine, queue, kinds, in_use: connections("in_use"), idle: connections("idle") }
    }

    pub(crate) async fn run(&mut self, end: CancellationToken) {
        let mut pace = tokio::time::interval(PUBLISH_INTERVAL);
        loop {
            tokio::select! {
                () = end.cancelled() => break,
                _ = pace.tick() => self.publish(),
            }
        }
        self.publish();
    }

    fn publish(&mut self) {
        let actors = self.engine.health().actors;
        for kind in &mut self.kinds {
            let of_kind = || actors.iter().filter(|actor| actor.child.kind() == kind.name);
            for (state, gauge) in ActorState::ALL.iter().zip(&kind.states) {
                gauge.set(of_kind().filter(|actor| actor.state == *state).count() as f64);
            }
            let restarts = of_kind().map(|actor| actor.restarts).sum();
            kind.restarts.increment(restarts - kind.reported_restarts);
            kind.reported_restarts = restarts;
        }
        let connections = self.queue.connection_counts();
        self.idle.set(connections.idle);
        self.in_use.set(connections.in_use);
    }
}
