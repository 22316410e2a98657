//! Limits the guessing of passwords, without letting wrong guesses shut a person out.
//!
//! Attempts wait in queues. A queue verifies five at once and then one every two seconds, so wrong ones only delay the
//! right one. Each name has a queue, and a second one for browsers that have signed in under it before. A stranger
//! cannot enter that one.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{Mutex as AsyncMutex, Semaphore};
use tokio::time::{Instant, sleep, sleep_until};

use super::Visitor;
use crate::model::mutex::IgnorePoison;

/// A queue verifies this many wrong guesses without a wait, and then one in each `THROTTLE_INTERVAL`.
const FAILURE_BURST: u32 = 5;
const THROTTLE_INTERVAL: Duration = Duration::from_secs(2);
/// The maximum number of attempts in one queue. The last one waits for about half a minute, which proxies allow.
const MAX_QUEUE_LEN: usize = 16;
/// The maximum number of attempts of one client address in one queue, once that queue is half full. Before that, the
/// address is not limited, because a proxy may show the same one for all clients.
const MAX_QUEUED_PER_ADDRESS: usize = 2;
/// Strangers choose any number of names, so those share queues.
const SHARED_QUEUE_COUNT: u64 = 1024;
/// The maximum number of attempts in all shared queues. Each keeps a file descriptor.
const MAX_SHARED_WAITERS: usize = 128;
/// The time limit for one attempt, including all waits.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(50);
/// How often a name that does not exist is really hashed, to learn how long that takes.
const HASH_TIMING_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the visitor of a name and a password.
pub(super) type VerifyPasswordFn = dyn Fn(&str, &str) -> Option<Visitor> + Send + Sync;

/// How well the name and the browser are known. It chooses the attempt's queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TrustLevel {
    /// The browser has signed in under this name before.
    KnownBrowser,
    KnownName,
    /// The host does not say which names exist.
    UncheckedName,
    NoSuchName,
}

pub(super) struct LoginAttempt<'a> {
    pub(super) name: &'a str,
    pub(super) password: &'a str,
    pub(super) trust: TrustLevel,
    /// The client's address by the proxy's word. It only shares out the slots of a queue, so a forged one gains no
    /// guess.
    pub(super) address: Option<&'a str>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum LoginError {
    InvalidCredentials,
    TooManyAttempts,
}

#[derive(PartialEq, Eq, Hash)]
enum QueueKey {
    KnownBrowsers(String),
    Name(String),
    Shared(u64),
}

struct LoginQueue {
    /// The hash of each waiting attempt's address.
    waiting: Mutex<Vec<Option<u64>>>,
    /// When its wrong guesses are forgotten. The first attempt in the queue holds the lock.
    clear_at: AsyncMutex<Instant>,
}

/// An attempt's slot in a queue, until it is dropped.
struct QueuePermit {
    queue: Arc<LoginQueue>,
    address: Option<u64>,
}

pub(super) struct LoginThrottle {
    verify: Arc<VerifyPasswordFn>,
    /// At most two for each name that exists, and the shared ones.
    queues: Mutex<HashMap<QueueKey, Arc<LoginQueue>>>,
    hasher: RandomState,
    shared_permits: Semaphore,
    /// Unknown browsers ask for `hashing` one at a time, so a known one waits for at most one of them.
    unknown_browser_lock: AsyncMutex<()>,
    /// A hash takes memory and a core, so only one runs at a time.
    hashing: Arc<AsyncMutex<()>>,
    /// When a name that does not exist is hashed next, and how long the last hash took.
    hash_timing: Mutex<(Instant, Duration)>,
}

impl LoginThrottle {
    pub(super) fn new(verify: Arc<VerifyPasswordFn>) -> Self {
        Self {
            verify,
            queues: Mutex::default(),
            hasher: RandomState::new(),
            shared_permits: Semaphore::new(MAX_SHARED_WAITERS),
            unknown_browser_lock: AsyncMutex::default(),
            hashing: Arc::default(),
            hash_timing: Mutex::new((Instant::now(), Duration::ZERO)),
        }
    }

    pub(super) async fn verify(&self, attempt: &LoginAttempt<'_>) -> Result<Visitor, LoginError> {
        let queue = match attempt.trust {
            TrustLevel::KnownBrowser => QueueKey::KnownBrowsers(attempt.name.to_owned()),
            TrustLevel::KnownName => QueueKey::Name(attempt.name.to_owned()),
            TrustLevel::UncheckedName | TrustLevel::NoSuchName => {
                QueueKey::Shared(self.hasher.hash_one(attempt.name) % SHARED_QUEUE_COUNT)
            }
        };
        let shared = matches!(queue, QueueKey::Shared(_)).then(|| self.shared_permits.try_acquire());
        let _shared = shared.transpose().map_err(|_| LoginError::TooManyAttempts)?;
        let permit = self.try_enqueue(queue, attempt.address).ok_or(LoginError::TooManyAttempts)?;
        tokio::time::timeout(LOGIN_TIMEOUT, self.verify_in_turn(&permit.queue, attempt))
            .await
            .unwrap_or(Err(LoginError::TooManyAttempts))
    }

    fn try_enqueue(&self, queue: QueueKey, address: Option<&str>) -> Option<QueuePermit> {
        let new = || Arc::new(LoginQueue { waiting: Mutex::default(), clear_at: AsyncMutex::new(Instant::now()) });
        let queue = Arc::clone(self.queues.locked().entry(queue).or_insert_with(new));
        let address = address.map(|address| self.hasher.hash_one(address));
        let mut waiting = queue.waiting.locked();
        let of_address = waiting.iter().filter(|other| other.is_some() && **other == address).count();
        let is_half_full = waiting.len() >= MAX_QUEUE_LEN / 2;
        if waiting.len() >= MAX_QUEUE_LEN || (is_half_full && of_address >= MAX_QUEUED_PER_ADDRESS) {
            return None;
        }
        waiting.push(address);
        drop(waiting);
        Some(QueuePermit { queue, address })
    }

    async fn verify_in_turn(&self, queue: &LoginQueue, attempt: &LoginAttempt<'_>) -> Result<Visitor, LoginError> {
        let mut clear_at = queue.clear_at.lock().await;
        if let Some(turn) = clear_at.checked_sub(THROTTLE_INTERVAL * (FAILURE_BURST - 1)) {
            sleep_until(turn).await;
        }
        // The attempt counts before it is verified, because its sender may hang up meanwhile.
        let before = (*clear_at).max(Instant::now());
        *clear_at = before + THROTTLE_INTERVAL;
        let visitor = match attempt.trust {
            TrustLevel::NoSuchName => self.simulate_hash_delay(attempt).await,
            _ => self.verify_password(attempt).await,
        };
        if visitor.is_some() {
            *clear_at = before;
        }
        visitor.ok_or(LoginError::InvalidCredentials)
    }

    /// Takes about as long as a hash, so that the time does not show which names exist. It rarely takes a hash's turn.
    async fn simulate_hash_delay(&self, attempt: &LoginAttempt<'_>) -> Option<Visitor> {
        let known = {
            let (next, took) = &mut *self.hash_timing.locked();
            let is_fresh = Instant::now() < *next;
            if !is_fresh {
                *next = Instant::now() + HASH_TIMING_INTERVAL;
            }
            is_fresh.then_some(*took)
        };
        match known {
            Some(took) => sleep(took).await,
            None => drop(self.verify_password(attempt).await),
        }
        None
    }

    async fn verify_password(&self, attempt: &LoginAttempt<'_>) -> Option<Visitor> {
        let _stranger = match attempt.trust {
            TrustLevel::KnownBrowser => None,
            _ => Some(self.unknown_browser_lock.lock().await),
        };
        let hashing = Arc::clone(&self.hashing).lock_owned().await;
        let verify = Arc::clone(&self.verify);
        let name = attempt.name.to_owned();
        let password = attempt.password.to_owned();
        let began = Instant::now();
        let verified = tokio::task::spawn_blocking(move || {
            // The thread holds the lock, because it goes on if the sender hangs up.
            let _hashing = hashing;
            verify(&name, &password)
        });
        let visitor = verified.await.ok().flatten();
        self.hash_timing.locked().1 = began.elapsed();
        visitor
    }
}

impl Drop for QueuePermit {
    fn drop(&mut self) {
        let mut waiting = self.queue.waiting.locked();
        if let Some(own) = waiting.iter().position(|address| *address == self.address) {
            waiting.swap_remove(own);
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use tokio::task::{JoinSet, yield_now};

    use super::*;
    use crate::queue::Operator;
    use crate::web::admin::Role;

    /// The password of every name is `right`. Also returns the number of hashes.
    fn counting_throttle() -> (Arc<LoginThrottle>, Arc<AtomicU32>) {
        let hashes = Arc::<AtomicU32>::default();
        let count = Arc::clone(&hashes);
        let verify = move |name: &str, password: &str| {
            count.fetch_add(1, Ordering::Relaxed);
            (password == "right").then(|| Visitor { operator: Operator::new(name).unwrap(), role: Role::Viewer })
        };
        (Arc::new(LoginThrottle::new(Arc::new(verify))), hashes)
    }

    const fn correct_login(trust: TrustLevel) -> LoginAttempt<'static> {
        LoginAttempt { name: "ann", password: "right", trust, address: None }
    }

    /// Starts a wrong guess for each name, all at once.
    async fn spawn_wrong_logins(
        throttle: &Arc<LoginThrottle>,
        names: impl IntoIterator<Item = String>,
        trust: TrustLevel,
        address: Option<&'static str>,
    ) -> JoinSet<Result<Visitor, LoginError>> {
        let mut all = JoinSet::new();
        for name in names {
            let throttle = Arc::clone(throttle);
            all.spawn(async move {
                throttle.verify(&LoginAttempt { name: &name, password: "wrong", trust, address }).await
            });
            yield_now().await;
        }
        all
    }

    #[tokio::test(start_paused = true)]
    async fn wrong_passwords_are_verified_slowly_and_only_delay_the_right_one() {
        for trust in [TrustLevel::KnownBrowser, TrustLevel::KnownName, TrustLevel::UncheckedName] {
            let (throttle, _) = counting_throttle();
            let began = Instant::now();
            for _ in 0..35 {
                assert_eq!(
                    throttle.verify(&LoginAttempt { password: "wrong", ..correct_login(trust) }).await,
                    Err(LoginError::InvalidCredentials)
                );
            }
            assert_eq!(began.elapsed().as_secs(), 60);
            throttle.verify(&correct_login(trust)).await.unwrap();
            assert_eq!(began.elapsed().as_secs(), 62);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_of_wrong_names_takes_bounded_memory_few_hashes_and_no_place_of_a_name_that_exists() {
        let (throttle, hashes) = counting_throttle();
        let flood =
            spawn_wrong_logins(&throttle, (0..20_000).map(|name| name.to_string()), TrustLevel::NoSuchName, None).await;
        let began = Instant::now();
        throttle.verify(&correct_login(TrustLevel::KnownName)).await.unwrap();
        assert!(began.elapsed() < Duration::from_millis(100) && hashes.load(Ordering::Relaxed) <= 2, "{hashes:?}");
        assert!(throttle.queues.locked().len() <= 1025);
        assert!(flood.join_all().await.contains(&Err(LoginError::TooManyAttempts)));
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_of_wrong_passwords_keeps_out_neither_a_known_browser_nor_another_address() {
        for (address, trust) in [(None, TrustLevel::KnownBrowser), (Some("192.0.2.1"), TrustLevel::KnownName)] {
            let (throttle, hashes) = counting_throttle();
            let flood =
                spawn_wrong_logins(&throttle, vec!["ann".to_owned(); 500], TrustLevel::KnownName, address).await;
            throttle.verify(&LoginAttempt { address: Some("192.0.2.2"), ..correct_login(trust) }).await.unwrap();
            flood.join_all().await;
            assert!(hashes.load(Ordering::Relaxed) <= 22, "{hashes:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_address_that_all_clients_share_is_limited_only_in_a_half_full_queue() {
        let proxy = Some("192.0.2.1");
        for (waiting, is_admitted) in [(MAX_QUEUE_LEN / 2 - 1, true), (MAX_QUEUE_LEN / 2, false)] {
            let (throttle, _) = counting_throttle();
            let enqueue = |_| throttle.try_enqueue(QueueKey::Name("ann".to_owned()), proxy).unwrap();
            let _others: Vec<QueuePermit> = (0..waiting).map(enqueue).collect();
            let attempt = LoginAttempt { address: proxy, ..correct_login(TrustLevel::KnownName) };
            assert_eq!(throttle.verify(&attempt).await.is_ok(), is_admitted, "behind {waiting}");
        }
    }

    #[tokio::test]
    async fn a_hash_keeps_its_turn_if_its_sender_hangs_up() {
        let began = Arc::new(tokio::sync::Notify::new());
        let end = Arc::new(std::sync::Barrier::new(2));
        let begins = Arc::clone(&began);
        let ends = Arc::clone(&end);
        let throttle = LoginThrottle::new(Arc::new(move |_: &str, _: &str| {
            begins.notify_one();
            ends.wait();
            None
        }));
        let attempt = correct_login(TrustLevel::UncheckedName);
        tokio::select! {
            _ = throttle.verify(&attempt) => {}
            () = began.notified() => {}
        }
        let is_taken = throttle.hashing.try_lock().is_err();
        end.wait();
        assert!(is_taken);
    }
}
