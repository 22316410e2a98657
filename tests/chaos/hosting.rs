//! The database of a run: close by with room to spare, or like the smallest plan of a managed service.
//!
//! The small database has 25 connections, and three are reserved. Replicas and hosts share one plain role, and the server limits
//! that role to the other 22. A lower `max_connections` would also count the sessions that cause faults and watch the run.

use std::path::PathBuf;
use std::time::Duration;

use sqlx::{AssertSqlSafe, PgConnection};

use crate::proxy::Proxy;
use crate::roles::{PLAIN, is_superuser, role};

const ROUND_TRIP: Duration = Duration::from_millis(25);
const UNRESERVED: u32 = 25 - 3;
const HOSTS_POOL: u32 = 10;
const REPLICAS: u32 = 3;
/// The host that logs in has two sessions of the shared role. Hosts that record fill the rest of the pool.
pub const RECORDING_HOSTS: u64 = HOSTS_POOL as u64 - 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hosting {
    Near,
    Distant,
}

impl Hosting {
    pub fn from_environment() -> Self {
        let is_distant = std::env::var("POSTRIDER_CHAOS_DISTANT").is_ok_and(|value| !value.is_empty() && value != "0");
        if is_distant { Self::Distant } else { Self::Near }
    }

    pub async fn proxy(self, target: PathBuf) -> Proxy {
        match self {
            Self::Near => Proxy::start(target).await,
            Self::Distant => Proxy::with_latency(target, ROUND_TRIP / 2).await,
        }
    }

    /// The factor for the database's timeouts, the pauses between faults and the length of a run. At the usual pace, a call to the
    /// distant database would have only 32 round trips, and few replicas would finish their start before the next fault.
    pub fn slowdown(self) -> u32 {
        if self == Self::Distant { 2 } else { 1 }
    }

    /// The pool size that docs/scaling.md advises, if the default is too large.
    pub fn pool_size(self) -> Option<u32> {
        (self == Self::Distant).then_some((UNRESERVED - HOSTS_POOL) / REPLICAS)
    }

    pub fn replicas_role(self, place: usize) -> String {
        role(if self == Self::Near { place } else { PLAIN })
    }

    pub fn hosts_role(self) -> String {
        if self == Self::Near { "postgres".to_owned() } else { role(PLAIN) }
    }

    pub fn is_superuser(self, place: usize) -> bool {
        self == Self::Near && is_superuser(place)
    }

    pub async fn limit_connections(self, connection: &mut PgConnection) {
        if self == Self::Distant {
            let limit = format!("alter role {} connection limit {UNRESERVED}", role(PLAIN));
            sqlx::raw_sql(AssertSqlSafe(limit)).execute(connection).await.unwrap();
        }
    }
}
