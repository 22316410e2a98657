//! Wakes claimers after a commit: those of this process at once, those of other processes through NOTIFY.
//!
//! A wake-up is only a hint. It is never part of the host's transaction, because NOTIFY takes a lock at commit that
//! makes all notifying transactions of the server commit one after another. Postrider sends it afterwards on
//! connections of its own, one for many commits. If a hint is lost, the poll every second finds the deliveries.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use postrider_actors::{ChannelName, Engine};
use sqlx::postgres::PgListener;
use sqlx::{Acquire, PgPool};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use crate::model::mutex::IgnorePoison;
use crate::primary::PrimaryTracker;
use crate::queue::{CallPriority, PgQueue};

const NOTIFY_CHANNEL: &str = "postrider_wake";
/// Precedes the name of a channel whose deliveries have come back behind the cursor.
const BEHIND_CURSOR_PREFIX: &str = "behind:";
/// Precedes the owner of a new delivery, in a notification for one channel: see `postrider.wake_words`.
const OWNER_PREFIX: &str = "owner:";
/// Commits within this time share the next notification.
const MIN_NOTIFY_INTERVAL: Duration = Duration::from_millis(10);
const RECONNECT_DELAY: Duration = Duration::from_secs(2);
const DATABASE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a shutdown waits for the last notifications.
const SHUTDOWN_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Wakes claimers. Cheap to clone. Does nothing without an engine.
#[derive(Clone, Default)]
pub(crate) struct Waker(Arc<WakerState>);

#[derive(Default)]
struct WakerState {
    engine: OnceLock<Engine>,
    to_notify: Mutex<BTreeSet<ChannelName>>,
    pending_signal: Notify,
    listening: AtomicBool,
    origin_tag: OnceLock<String>,
}

impl std::fmt::Debug for Waker {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Waker")
    }
}

impl Waker {
    /// Creates a waker that wakes no claimer.
    pub(crate) fn detached() -> Self {
        Self::default()
    }

    pub(crate) fn attach(&self, engine: Engine) {
        let _ = self.0.engine.set(engine);
    }

    pub(crate) fn wake(&self, channels: &BTreeSet<ChannelName>) {
        let Some(engine) = self.0.engine.get() else { return };
        channels.iter().for_each(|channel| engine.hint(channel));
        self.0.to_notify.locked().extend(channels.iter().cloned());
        self.0.pending_signal.notify_one();
    }

    /// Returns whether this process receives the notifications of other processes. If not, only polling finds their
    /// deliveries.
    pub(crate) fn is_listening(&self) -> bool {
        self.0.listening.load(Ordering::Relaxed)
    }

    /// The last word of this process's notifications. It is no channel's name, so other processes skip it.
    fn origin_tag(&self) -> &str {
        self.0.origin_tag.get_or_init(|| format!("from:{}", Uuid::new_v4().simple()))
    }

    /// Notifies other processes of commits and of deliveries that have come back, until `end`. The last notification
    /// matters most, because this process sends nothing more.
    pub(crate) async fn run_notifier(&self, queue: &PgQueue, end: &CancellationToken) {
        let notifying = async {
            while !end.is_cancelled() {
                tokio::select! {
                    () = end.cancelled() => {}
                    () = self.0.pending_signal.notified() => {}
                    () = queue.requeued_channels().changed.notified() => {}
                }
                self.flush_notifications(queue).await;
                end.run_until_cancelled(sleep(MIN_NOTIFY_INTERVAL)).await;
            }
            self.flush_notifications(queue).await;
        };
        tokio::select! {
            () = notifying => {}
            () = async { end.cancelled().await; sleep(SHUTDOWN_FLUSH_TIMEOUT).await } => {}
        }
    }

    async fn flush_notifications(&self, queue: &PgQueue) {
        let committed = std::mem::take(&mut *self.0.to_notify.locked());
        let returned = queue
            .requeued_channels()
            .take_unannounced()
            .into_iter()
            .map(|channel| format!("{BEHIND_CURSOR_PREFIX}{channel}"));
        let words: Vec<String> = returned.chain(committed.iter().map(ChannelName::to_string)).collect();
        if words.is_empty() {
            return;
        }
        let payload = format!("{},{}", words.join(","), self.origin_tag());
        let notify = queue.notify(NOTIFY_CHANNEL, &payload, CallPriority::Urgent);
        if !matches!(timeout(DATABASE_TIMEOUT, notify).await, Ok(Ok(_))) {
            tracing::debug!("cannot notify other processes; they find the deliveries by polling");
        }
    }

    /// Receives the notifications of other processes until `end`, and checks every `check_interval` that they still
    /// arrive.
    pub(crate) async fn listen(
        &self,
        queue: &PgQueue,
        server: &PrimaryTracker,
        channels: &[ChannelName],
        check_interval: Duration,
        end: &CancellationToken,
    ) {
        let _guard = ListeningFlagGuard(self);
        let listening = async {
            let mut has_warned = false;
            loop {
                let mut listener = None;
                let error = tokio::select! {
                    Err(error) = self.listen_once(queue, &mut listener, channels, check_interval) => error,
                    () = server.wait_for_failover() => "the primary has moved".into(),
                };

                let was_listening = self.0.listening.swap(false, Ordering::Relaxed);
                if was_listening || !has_warned {
                    tracing::warn!(
                        kind = %error,
                        "no notifications from other processes; deliveries that they record start up to a second later"
                    );
                    has_warned = true;
                }

                if let Some(listener) = listener {
                    close_listener(listener, queue.pool()).await;
                }
                sleep(RECONNECT_DELAY).await;
            }
        };
        let _: Option<()> = end.run_until_cancelled(listening).await;
    }

    /// Listens until the connection no longer delivers notifications. The only proof that it does is a notification to
    /// oneself. Through a pooler in transaction mode, LISTEN succeeds but no notification ever arrives, and a
    /// connection whose peer is gone behaves the same.
    async fn listen_once(
        &self,
        queue: &PgQueue,
        listener: &mut Option<PgListener>,
        channels: &[ChannelName],
        check_interval: Duration,
    ) -> Result<std::convert::Infallible, ListenError> {
        let pool = queue.pool();
        let listener = listener.insert(timeout(DATABASE_TIMEOUT, PgListener::connect_with(pool)).await??);
        listener.ignore_pool_close_event(true);
        // sqlx would try again without a pause, for as long as new connections break.
        listener.eager_reconnect(false);
        timeout(DATABASE_TIMEOUT, listener.listen(NOTIFY_CHANNEL)).await??;

        let echo = format!("echo:{}", Uuid::new_v4());
        let mut awaits_echo = true;
        timeout(DATABASE_TIMEOUT, queue.notify(NOTIFY_CHANNEL, &echo, CallPriority::Upkeep)).await??;

        loop {
            let wait = if awaits_echo { DATABASE_TIMEOUT } else { check_interval };
            match timeout(wait, listener.try_recv()).await {
                Ok(Ok(Some(notification))) if notification.payload() == echo => {
                    awaits_echo = false;
                    if !self.0.listening.swap(true, Ordering::Relaxed) {
                        tracing::info!(
                            "receiving notifications from other processes; deliveries that they record start at once"
                        );
                        // Find deliveries that were committed before this process listened.
                        self.wake_all_claimers(channels);
                    }
                }
                // These claimers were woken at the commit, so another claim would find nothing.
                Ok(Ok(Some(notification))) if notification.payload().ends_with(self.origin_tag()) => {}
                Ok(Ok(Some(notification))) => self.wake_from_payload(notification.payload(), queue, channels),
                // The connection was lost, and so are the notifications until it is open again.
                Ok(Ok(None)) => {
                    timeout(DATABASE_TIMEOUT, listener.acquire()).await??;
                    self.wake_all_claimers(channels);
                }
                Ok(Err(error)) => return Err(error.into()),
                Err(_elapsed) if awaits_echo => {
                    return Err("none arrived; a pooler in transaction mode may drop them".into());
                }
                Err(_elapsed) => {
                    awaits_echo = true;
                    timeout(DATABASE_TIMEOUT, queue.notify(NOTIFY_CHANNEL, &echo, CallPriority::Upkeep)).await??;
                }
            }
        }
    }

    fn wake_all_claimers(&self, channels: &[ChannelName]) {
        if let Some(engine) = self.0.engine.get() {
            channels.iter().for_each(|channel| engine.hint(channel));
        }
    }

    fn wake_from_payload(&self, payload: &str, queue: &PgQueue, channels: &[ChannelName]) {
        let Some(engine) = self.0.engine.get() else { return };
        let owner = payload.split(',').find_map(|word| word.strip_prefix(OWNER_PREFIX));

        for word in payload.split(',') {
            let behind = word.strip_prefix(BEHIND_CURSOR_PREFIX);
            let Some(channel) = channels.iter().find(|known| known.as_str() == behind.unwrap_or(word)) else {
                continue;
            };
            if behind.is_some() {
                queue.rewind_cursors(channel, None);
            }
            queue.note_hint(channel, owner);
            engine.hint(channel);
        }
    }
}

struct ListeningFlagGuard<'a>(&'a Waker);

impl Drop for ListeningFlagGuard<'_> {
    fn drop(&mut self) {
        self.0.0.listening.store(false, Ordering::Relaxed);
    }
}

/// Closes a listener whose connection may be silent. A dropped listener sends UNLISTEN and keeps its slot in the pool
/// until the answer comes, without a deadline. So it gets a connection that answers first.
async fn close_listener(mut listener: PgListener, pool: &PgPool) {
    let working = loop {
        match pool.acquire().await {
            Ok(connection) => break connection,
            Err(_) => sleep(RECONNECT_DELAY).await,
        }
    };
    if let Ok(Ok(silent)) = timeout(DATABASE_TIMEOUT, listener.acquire()).await {
        *silent = working.detach();
    }
}

/// Why notifications do not arrive, for the log.
type ListenError = Box<dyn std::error::Error + Send + Sync>;
