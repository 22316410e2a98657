//! Keeps connections for a moment, each for the one destination that it has served.
//!
//! A destination is its whole URL, or the URL that all resources of a receiver are below. So one receiver's answer can
//! never be read as another's, even if one host serves both. The rules of an attempt still hold: the name is looked up,
//! every address of the answer is judged, and a kept connection is used only if it leads to one of them.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock, Mutex, Weak};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::address::PublicAddr;
use super::exchange::Link;
use crate::model::mutex::IgnorePoison;
use crate::outbound::open_files::most_idle_connections;

/// The longest that a connection is used, however busy, because the certificate is verified only at its start.
const LONGEST_LIFE: Duration = Duration::from_secs(60);
/// The most connections that the process keeps, for all clients and destinations together.
const MOST: usize = 1024;

/// Each kept connection holds one of these places.
static PLACES: LazyLock<Semaphore> = LazyLock::new(|| Semaphore::new(MOST.min(most_idle_connections())));

/// The kept connections, shared by a client and its replies.
#[derive(Clone)]
pub(super) struct IdleConnections(Arc<Shared>);

struct Shared {
    keep_for: Duration,
    links: Mutex<Links>,
}

#[derive(Default)]
struct Links {
    by_destination: HashMap<String, Vec<Idle>>,
    closer: Option<JoinHandle<()>>,
}

struct Idle {
    link: Link,
    since: Instant,
    _place: SemaphorePermit<'static>,
}

impl IdleConnections {
    /// Keeps each connection for `keep_for` after its last answer. Zero keeps none.
    pub(super) fn new(keep_for: Duration) -> Self {
        Self(Arc::new(Shared { keep_for, links: Mutex::default() }))
    }

    /// Takes out a connection to one of `addresses` that is still open and on which the peer has sent nothing since.
    pub(super) fn take(&self, destination: &str, addresses: &[PublicAddr]) -> Option<Link> {
        let mut links = self.0.links.locked();
        let idle = links.by_destination.get_mut(destination)?;
        let mut found = None;
        while found.is_none() {
            let Some(mut last) = idle.pop() else { break };
            let leads_there = addresses.iter().any(|address| address.socket_addr() == last.link.peer());
            if leads_there && last.is_fresh(self.0.keep_for) && last.link.is_quiet() {
                found = Some(last.link);
            }
        }
        if idle.is_empty() {
            links.by_destination.remove(destination);
        }
        found
    }

    /// Keeps the connection if it can serve another request.
    pub(super) fn put(&self, destination: String, mut link: Link) {
        let Ok(runtime) = Handle::try_current() else { return };
        if self.0.keep_for.is_zero() || link.made().elapsed() >= LONGEST_LIFE || !link.is_quiet() {
            return;
        }
        let Ok(_place) = PLACES.try_acquire() else { return };
        let mut links = self.0.links.locked();
        links.by_destination.entry(destination).or_default().push(Idle { link, since: Instant::now(), _place });
        if links.closer.as_ref().is_none_or(JoinHandle::is_finished) {
            links.closer = Some(runtime.spawn(close_the_stale(Arc::downgrade(&self.0))));
        }
    }
}

impl Drop for Links {
    fn drop(&mut self) {
        if let Some(closer) = &self.closer {
            closer.abort();
        }
    }
}

impl Idle {
    fn is_fresh(&self, keep_for: Duration) -> bool {
        self.since.elapsed() < keep_for && self.link.made().elapsed() < LONGEST_LIFE
    }
}

/// Closes connections that were kept too long. Ends when none is left, and with the client.
async fn close_the_stale(shared: Weak<Shared>) {
    loop {
        let Some(wait) = shared.upgrade().map(|shared| shared.keep_for / 4) else { return };
        tokio::time::sleep(wait).await;
        let Some(shared) = shared.upgrade() else { return };
        let mut links = shared.links.locked();
        for idle in links.by_destination.values_mut() {
            idle.retain_mut(|idle| idle.is_fresh(shared.keep_for) && idle.link.is_quiet());
        }
        links.by_destination.retain(|_, idle| !idle.is_empty());
        if links.by_destination.is_empty() {
            links.closer = None;
            return;
        }
    }
}
