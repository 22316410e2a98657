//! The size of a run, and timing so short that everything happens often. The small size shares the machine with other
//! tests, so its timeouts are longer. If one expires nevertheless, the run only takes longer.

use std::num::NonZeroUsize;
use std::time::Duration;

use postrider_actors::{Backoff, EngineConfig, RestartIntensity};

use crate::fault::{FaultKind, Nemesis};
use crate::hosting::{Hosting, RECORDING_HOSTS};
use support::{is_full, sized};

/// The longest wait for an event. Only a run that fails waits this long.
pub const TIMEOUT: Duration = Duration::from_secs(90);
pub const BACKOFF_CAP: Duration = Duration::from_secs(1);

/// Replicas inherit the environment, so they have the same times as the run.
pub fn slowed(time: Duration) -> Duration {
    time * Hosting::from_environment().slowdown()
}

pub fn lease() -> Duration {
    slowed(Duration::from_millis(sized(7000, 2500)))
}

pub fn send_timeout() -> Duration {
    Duration::from_millis(sized(2000, 800))
}

/// These settings pass the same check of their timing as the defaults. Only the restart budget is larger than a host's,
/// because actors are killed many times a second.
pub fn engine() -> EngineConfig {
    EngineConfig {
        lease: lease(),
        send_timeout: send_timeout(),
        recording_margin: slowed(Duration::from_millis(sized(3000, 800))),
        queue_timeout: slowed(Duration::from_millis(sized(3000, 800))),
        poll_interval: Duration::from_millis(200),
        slots_per_sender: NonZeroUsize::new(4).unwrap(),
        shutdown_deadline: Duration::from_secs(2),
        backoff: Backoff { first: Duration::from_millis(50), cap: BACKOFF_CAP },
        cleanup_interval: Duration::from_secs(1),
        gauge_interval: Duration::from_secs(1),
        restart_intensity: RestartIntensity {
            restarts: 1_000_000,
            first_wait: Duration::from_millis(10),
            cap: Duration::from_millis(50),
            ..RestartIntensity::default()
        },
        ..EngineConfig::default()
    }
}

/// How large a run is, and how often each fault happens.
#[derive(Debug, Clone)]
pub struct Size {
    pub seed: u64,
    pub long: bool,
    pub hosting: Hosting,
    pub replicas: usize,
    pub hosts: u64,
    pub transactions_per_host: u64,
    pub keys: u64,
    /// Faults happen for at least this long.
    pub storm: Duration,
    pub kill_actor_every: Duration,
    pub kill_replica_every: Duration,
    pub freeze_every: Duration,
    pub database_fault_every: Duration,
    pub cut_every: Duration,
    pub silence_every: Duration,
    pub lock_every: Duration,
    pub standby_away_every: Duration,
    pub names_fail_every: Duration,
    /// The causes of faults that are active.
    pub nemeses: Vec<Nemesis>,
}

impl Size {
    /// The small form. In the full size it is the short form, or the long one if `POSTRIDER_CHAOS_LONG` is set, and
    /// `POSTRIDER_CHAOS_ONLY` leaves out every [`Nemesis`] that it does not name. `POSTRIDER_CHAOS_SEED` sets the seed.
    pub fn from_environment() -> Self {
        let set = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
        let seed = set("POSTRIDER_CHAOS_SEED");
        let seed = seed.map_or_else(|| uuid::Uuid::new_v4().as_u64_pair().0 >> 32, |seed| seed.parse().unwrap());
        if !is_full() {
            return Self::small(seed);
        }
        let long = std::env::var("POSTRIDER_CHAOS_LONG").is_ok_and(|long| !long.is_empty() && long != "0");
        let mut size = if long { Self::long(seed) } else { Self::short(seed) };
        if let Some(only) = set("POSTRIDER_CHAOS_ONLY") {
            size.nemeses = only.split(',').map(Nemesis::named).collect();
        }
        size
    }

    /// At a distant database, the same number of transactions is spread over the host's whole pool.
    pub fn at(self, hosting: Hosting) -> Self {
        let hosts = if hosting == Hosting::Distant { RECORDING_HOSTS } else { self.hosts };
        let transactions_per_host = self.transactions_per_host * self.hosts / hosts;
        Self { hosting, hosts, transactions_per_host, storm: self.storm * hosting.slowdown(), ..self }
    }

    /// No replica is a superuser at a distant database.
    pub fn can_have(&self, kind: FaultKind) -> bool {
        self.hosting == Hosting::Near || !kind.needs_superuser()
    }

    /// The hosts record until the faults of [`crate::script`] are over, so `storm` only sets their pace.
    fn small(seed: u64) -> Self {
        let (storm, nemeses) = (Duration::from_secs(4), Vec::new());
        Self { replicas: 2, hosts: 2, transactions_per_host: 20, keys: 20, storm, nemeses, ..Self::short(seed) }
    }

    /// Takes about a minute.
    pub fn short(seed: u64) -> Self {
        Self {
            seed,
            long: false,
            hosting: Hosting::Near,
            replicas: 3,
            hosts: 6,
            transactions_per_host: 280,
            keys: 200,
            storm: Duration::from_secs(45),
            kill_actor_every: Duration::from_millis(150),
            kill_replica_every: Duration::from_secs(4),
            freeze_every: Duration::from_secs(6),
            database_fault_every: Duration::from_secs(7),
            cut_every: Duration::from_millis(1200),
            silence_every: Duration::from_secs(1),
            lock_every: Duration::from_secs(2),
            standby_away_every: Duration::from_secs(12),
            names_fail_every: Duration::from_secs(4),
            nemeses: Nemesis::ALL.to_vec(),
        }
    }

    /// Records 10,000 deliveries, kills 100 processes and 20 postmasters, and kills an actor every 50 ms.
    fn long(seed: u64) -> Self {
        Self {
            long: true,
            hosts: 8,
            transactions_per_host: 1250,
            keys: 500,
            storm: Duration::from_secs(330),
            kill_actor_every: Duration::from_millis(50),
            kill_replica_every: Duration::from_secs(3),
            ..Self::short(seed)
        }
    }
}
