//! The synchronous standby goes away, and commits that wait for it wait until it is back. The replicas must not open
//! one connection after another meanwhile.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use serde::Serialize;
use sqlx::PgConnection;

use crate::commits::commits_wait_for;
use crate::fault::{FaultKind, Scope};
use crate::fleet::Fleet;
use crate::hosting::Hosting;
use crate::nemesis::ChaosFixture;
use crate::replica::connections;
use crate::roles::role;
use support::SeededRng;
use support::logins::Excuse;

/// How long the server may take to end the session of a closed connection: one statement's timeout.
const CLOSING: Duration = Duration::from_secs(1);
const BETWEEN_LOOKS: Duration = Duration::from_millis(100);

/// More backends of one replica than its pool has connections.
#[derive(Debug, Clone, Serialize)]
pub struct Excess {
    pub place: usize,
    /// The state and statement of each backend.
    pub backends: Vec<String>,
    pub allowed: u64,
    pub at: Duration,
}

/// Counts of the replicas' backends while the standby was away.
#[derive(Debug, Clone, Default)]
pub struct Backends {
    /// The most that one replica had at one time.
    pub most: u64,
    pub excess: Vec<Excess>,
}

/// Makes commits wait for a standby that does not exist, for some seconds.
pub async fn lose_the_standby(world: &ChaosFixture, rng: &mut SeededRng) {
    let (lasts, from) = (rng.millis_between(2500, 5000), world.clock.now());
    let mut places: Vec<Place> = Vec::new();
    for place in 0..world.fleet.len() {
        places.push(Place::new(world, place).await);
    }
    let since = Instant::now();
    wait_for(world, "nobody").await;
    let mut commits_waited = false;
    while world.clock.now() < from + lasts {
        tokio::time::sleep(BETWEEN_LOOKS).await;
        // The lock waits for the end of a restart, if there is one. The setting outlives that.
        let mut connection = world.cluster.lock().await.connect().await;
        let Ok(sessions) = sessions(&mut connection).await else { continue };
        commits_waited |= sessions.iter().any(|one| one.waits);
        for place in &mut places {
            let (name, proxied) = (role(place.place), world.fleet.proxies[place.place].backends());
            let own = sessions.iter().filter(|one| match world.size.hosting {
                Hosting::Near => one.role == name,
                // All replicas share a role, so only their proxies tell them apart.
                Hosting::Distant => proxied.contains(&one.pid),
            });
            place.look(world, own.map(|one| one.activity.clone()).collect()).await;
        }
    }
    wait_for(world, "").await;
    world.host.logins.excuse(Excuse::StandbyAway(since..Instant::now()));
    if commits_waited {
        world.fault(FaultKind::StandbyAway, Scope::Commits, from);
    }
}

async fn wait_for(world: &ChaosFixture, standby: &str) {
    // Hold the lock until the setting has been read, so that no other fault ends the session before.
    let cluster = world.cluster.lock().await;
    commits_wait_for(&mut cluster.connect().await, standby).await;
}

#[derive(sqlx::FromRow)]
struct Session {
    pid: i32,
    role: String,
    /// It waits for the standby.
    waits: bool,
    activity: String,
}

async fn sessions(connection: &mut PgConnection) -> Result<Vec<Session>, sqlx::Error> {
    sqlx::query_as(
        "select pid, usename::text as role, wait_event is not distinct from 'SyncRep' as waits,
                format('%s old, %s for %s (%s): %s', now() - backend_start, state, now() - state_change, wait_event,
                       left(query, 80)) as activity
           from pg_stat_activity
          where application_name = 'postrider'",
    )
    .fetch_all(connection)
    .await
}

/// One place while the standby is away.
struct Place {
    place: usize,
    /// Processes that ran there. One that was killed leaves its backends behind.
    replicas: HashSet<u32>,
    cut_before: u64,
    exceeds_since: Option<Duration>,
    reported: bool,
}

impl Place {
    async fn new(world: &ChaosFixture, place: usize) -> Self {
        let replicas = HashSet::from([world.fleet.replica(place).await]);
        let cut_before = world.fleet.proxies[place].connections_cut();
        Self { place, replicas, cut_before, exceeds_since: None, reported: false }
    }

    async fn look(&mut self, world: &ChaosFixture, backends: Vec<String>) {
        self.replicas.insert(world.fleet.replica(self.place).await);
        // A session whose connection was cut or is silent may also go on, because the server sees no end of it.
        let proxy = &world.fleet.proxies[self.place];
        let cut = proxy.connections_cut() - self.cut_before + proxy.connections_silent();
        // A watched replica has no pool size. The limit on calls leaves out those that the queue makes, such as the commit for the standby.
        let is_watched = Fleet::is_watched(self.place);
        let pool_size = world.size.hosting.pool_size().filter(|_| !is_watched);
        // A small pool is often full, and a call that hangs is ended over one more connection.
        let most = pool_size.map_or_else(|| connections(is_watched), |size| size + 1);
        let allowed = u64::from(most) * self.replicas.len() as u64 + cut;
        let count = backends.len() as u64;
        world.log.backends_seen(count);
        if count <= allowed {
            self.exceeds_since = None;
            return;
        }
        let at = world.clock.now();
        let since = *self.exceeds_since.get_or_insert(at);
        if at - since > CLOSING && !self.reported {
            self.reported = true;
            world.log.excess(Excess { place: self.place, backends, allowed, at });
        }
    }
}
