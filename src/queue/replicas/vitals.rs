//! Describes this process and its actors for the heartbeat.

use std::sync::LazyLock;

use postrider_actors::{ActorHealth, ActorState};
use serde::{Deserialize, Serialize};

/// The file name of the executable, which tells a host's service from `postrider`. It is read once, because an upgrade
/// can replace the file.
pub(super) static PROGRAM_NAME: LazyLock<Option<String>> =
    LazyLock::new(|| Some(std::env::current_exe().ok()?.file_name()?.to_string_lossy().into_owned()));

#[cfg(unix)]
pub(super) fn host_name() -> Option<String> {
    Some(rustix::system::uname().nodename().to_string_lossy().into_owned()).filter(|name| !name.is_empty())
}

#[cfg(not(unix))]
pub(super) fn host_name() -> Option<String> {
    std::env::var("COMPUTERNAME").ok()
}

/// One actor in `postrider.replicas.actors`. States and causes are text, because a later release may add some.
///
/// A healthy, idle actor is only its name. That keeps the row small, which a login reads when it records a mail.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct StoredActor {
    pub(super) name: String,
    /// Left out while the actor is running.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) state: Option<String>,
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) in_flight: u64,
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) restarts: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) cause: Option<String>,
    /// A duration, so that the process's clock does not matter.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) seconds_since_restart: Option<u32>,
}

fn is_zero(count: &u64) -> bool {
    *count == 0
}

impl From<&ActorHealth> for StoredActor {
    fn from(actor: &ActorHealth) -> Self {
        Self {
            name: actor.child.to_string(),
            state: (actor.state != ActorState::Running).then(|| actor.state.as_str().to_owned()),
            in_flight: actor.in_flight as u64,
            restarts: actor.restarts,
            cause: actor.last_restart.map(|cause| cause.as_str().to_owned()),
            seconds_since_restart: actor.since_restart.map(|age| age.as_secs().try_into().unwrap_or(u32::MAX)),
        }
    }
}
