//! Reads the bodies that attempts leave unread.
//!
//! A handler may send its head first and work afterwards, and many servers end it when the client hangs up. So a task
//! reads the rest of the body, while the attempt ends with the head. Each such task needs a *place*, because it holds a
//! socket and keeps a handler busy. An attempt that gets no place reads the body in its own slot. That slows the
//! sending down and counts as the receiver's latency, but it cuts no handler off.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock, Mutex};

use postrider_actors::Lease;
use postrider_actors::internal::{Leftovers, set_leftovers};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio_util::task::TaskTracker;

use super::kept_connections::{max_kept_connections, try_reserve_connection};
use crate::model::boxed::BoxFuture;
use crate::model::mutex::IgnorePoison;

/// As many as a full window, which does not count these bodies. Further bodies show as latency, so the window is not
/// extended for handlers that only seem quick.
const MAX_PLACES_PER_OWNER: u32 = 64;
/// All of them may keep handlers of one server busy.
const MAX_PLACES: usize = 512;

/// The places of the process. They count as kept connections, and leave at least half of those to the receivers that
/// end their bodies.
static PLACES: LazyLock<Semaphore> = LazyLock::new(|| Semaphore::new(MAX_PLACES.min(max_kept_connections() / 2)));

/// Reads the rest of a body, within its limits. Dropping it closes the connection.
pub(crate) type UnreadBody = BoxFuture<'static, ()>;

/// The bodies of one channel that are read after their attempts.
pub(crate) struct UnreadBodies {
    tasks: TaskTracker,
    /// Has only owners with a place.
    places_by_owner: Mutex<HashMap<String, u32>>,
}

/// The bodies of one attempt.
struct AttemptBodies {
    bodies: Arc<UnreadBodies>,
    owner: String,
    /// A slot has room for one connection, so a later body of the same attempt replaces this one.
    without_place: Mutex<Option<UnreadBody>>,
}

struct Place {
    bodies: Arc<UnreadBodies>,
    owner: String,
    _permits: [SemaphorePermit<'static>; 2],
}

impl UnreadBodies {
    /// A shutdown waits for `tasks`.
    pub(crate) fn new(tasks: TaskTracker) -> Arc<Self> {
        Arc::new(Self { tasks, places_by_owner: Mutex::default() })
    }

    /// Runs the attempt of `lease`, and also returns the body that got no place. The caller reads that before it
    /// frees the slot.
    pub(crate) async fn collect<T>(
        self: &Arc<Self>,
        lease: &Lease,
        attempt: impl Future<Output = T>,
    ) -> (T, Option<UnreadBody>) {
        let owner = lease.delivery.owner.clone();
        let bodies = Arc::new(AttemptBodies { bodies: Arc::clone(self), owner, without_place: Mutex::default() });
        set_leftovers(lease.running(), Arc::<AttemptBodies>::downgrade(&bodies));

        let result = attempt.await;
        (result, bodies.without_place.locked().take())
    }
}

impl Leftovers for AttemptBodies {
    fn finish_later(&self, body: UnreadBody) {
        let Ok(runtime) = Handle::try_current() else { return };
        let Some(place) = self.try_take_place() else {
            *self.without_place.locked() = Some(body);
            return;
        };

        let read = async move {
            body.await;
            drop(place);
        };
        self.bodies.tasks.spawn_on(read, &runtime);
    }
}

impl AttemptBodies {
    fn try_take_place(&self) -> Option<Place> {
        let mut places = self.bodies.places_by_owner.locked();
        let taken = places.get(&self.owner).copied().unwrap_or_default();
        if taken >= MAX_PLACES_PER_OWNER {
            return None;
        }

        let permits = [PLACES.try_acquire().ok()?, try_reserve_connection()?];
        places.insert(self.owner.clone(), taken + 1);
        Some(Place { bodies: Arc::clone(&self.bodies), owner: self.owner.clone(), _permits: permits })
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut places = self.bodies.places_by_owner.locked();
        if let Some((owner, taken)) = places.remove_entry(&self.owner)
            && taken > 1
        {
            places.insert(owner, taken - 1);
        }
    }
}
