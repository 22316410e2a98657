//! Limits the guessing of passwords, without letting wrong guesses shut a person out.
//!
//! Guesses wait in lines. A line verifies five at once and then one every two seconds, so wrong ones only delay the right one.
//! Each name has a line, and a second one for browsers that have signed in under it before. A stranger cannot enter that one.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{Mutex as AsyncMutex, Semaphore};
use tokio::time::{Instant, sleep, sleep_until};

use super::Visitor;
use crate::model::mutex::IgnorePoison;

/// A line verifies this many wrong guesses without a wait, and then one in each `INTERVAL`.
const AT_ONCE: u32 = 5;
const INTERVAL: Duration = Duration::from_secs(2);
/// The most guesses in one line. The last one waits for about half a minute, which proxies allow.
const IN_LINE: usize = 16;
/// The most guesses of one client address in one line.
const OF_ADDRESS: usize = 2;
/// Strangers choose any number of names, so those share lines.
const SHARED_LINES: u64 = 1024;
/// The most guesses in all shared lines. Each keeps a file descriptor.
const IN_SHARED_LINES: usize = 128;
/// The time limit for one guess, including all waits.
const TIMEOUT: Duration = Duration::from_secs(50);
/// How often a name that does not exist is really hashed, to learn how long that takes.
const MEASURE_EVERY: Duration = Duration::from_secs(1);

/// Returns the visitor of a name and a password.
pub(super) type Verify = dyn Fn(&str, &str) -> Option<Visitor> + Send + Sync;

/// The facts about a guess that choose its line.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Standing {
    /// The browser has signed in under this name before.
    KnownBrowser,
    KnownName,
    /// The host does not say which names exist.
    AnyName,
    NoSuchName,
}

pub(super) struct Guess<'a> {
    pub(super) name: &'a str,
    pub(super) password: &'a str,
    pub(super) standing: Standing,
    /// The client's address by the proxy's word. It only shares out the places of a line, so a forged one gains no guess.
    pub(super) address: Option<&'a str>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Refusal {
    Wrong,
    TooMany,
}

#[derive(PartialEq, Eq, Hash)]
enum LineName {
    OfBrowsers(String),
    OfName(String),
    Shared(u64),
}

struct Line {
    /// The hash of each waiting guess's address.
    waiting: Mutex<Vec<Option<u64>>>,
    /// When its wrong guesses are forgotten. The first guess in the line holds the lock.
    clear_at: AsyncMutex<Instant>,
}

/// A guess's place in a line, until it is dropped.
struct Place {
    line: Arc<Line>,
    address: Option<u64>,
}

pub(super) struct Guesses {
    verify: Arc<Verify>,
    /// At most two for each name that exists, and the shared ones.
    lines: Mutex<HashMap<LineName, Arc<Line>>>,
    hasher: RandomState,
    in_shared_lines: Semaphore,
    /// Unknown browsers ask for `hashing` one at a time, so a known one waits for at most one of them.
    strangers: AsyncMutex<()>,
    /// A hash takes memory and a core, so only one runs at a time.
    hashing: Arc<AsyncMutex<()>>,
    /// When a name that does not exist is hashed next, and how long the last hash took.
    measured: Mutex<(Instant, Duration)>,
}

impl Guesses {
    pub(super) fn new(verify: Arc<Verify>) -> Self {
        Self {
            verify,
            lines: Mutex::default(),
            hasher: RandomState::new(),
            in_shared_lines: Semaphore::new(IN_SHARED_LINES),
            strangers: AsyncMutex::default(),
            hashing: Arc::default(),
            measured: Mutex::new((Instant::now(), Duration::ZERO)),
        }
    }

    pub(super) async fn verify(&self, guess: &Guess<'_>) -> Result<Visitor, Refusal> {
        let line = match guess.standing {
            Standing::KnownBrowser => LineName::OfBrowsers(guess.name.to_owned()),
            Standing::KnownName => LineName::OfName(guess.name.to_owned()),
            Standing::AnyName | Standing::NoSuchName => {
                LineName::Shared(self.hasher.hash_one(guess.name) % SHARED_LINES)
            }
        };
        let shared = matches!(line, LineName::Shared(_)).then(|| self.in_shared_lines.try_acquire());
        let _shared = shared.transpose().map_err(|_| Refusal::TooMany)?;
        let place = self.enter(line, guess.address).ok_or(Refusal::TooMany)?;
        tokio::time::timeout(TIMEOUT, self.in_line(&place.line, guess)).await.unwrap_or(Err(Refusal::TooMany))
    }

    fn enter(&self, line: LineName, address: Option<&str>) -> Option<Place> {
        let new = || Arc::new(Line { waiting: Mutex::default(), clear_at: AsyncMutex::new(Instant::now()) });
        let line = Arc::clone(self.lines.locked().entry(line).or_insert_with(new));
        let address = address.map(|address| self.hasher.hash_one(address));
        let mut waiting = line.waiting.locked();
        let of_address = waiting.iter().filter(|other| other.is_some() && **other == address).count();
        if waiting.len() >= IN_LINE || of_address >= OF_ADDRESS {
            return None;
        }
        waiting.push(address);
        drop(waiting);
        Some(Place { line, address })
    }

    async fn in_line(&self, line: &Line, guess: &Guess<'_>) -> Result<Visitor, Refusal> {
        let mut clear_at = line.clear_at.lock().await;
        if let Some(turn) = clear_at.checked_sub(INTERVAL * (AT_ONCE - 1)) {
            sleep_until(turn).await;
        }
        // The guess counts before it is verified, because its sender may hang up meanwhile.
        let before = (*clear_at).max(Instant::now());
        *clear_at = before + INTERVAL;
        let visitor = match guess.standing {
            Standing::NoSuchName => self.take_as_long(guess).await,
            _ => self.hash(guess).await,
        };
        if visitor.is_some() {
            *clear_at = before;
        }
        visitor.ok_or(Refusal::Wrong)
    }

    /// Takes about as long as a hash, so that the time does not show which names exist. It rarely takes a hash's turn.
    async fn take_as_long(&self, guess: &Guess<'_>) -> Option<Visitor> {
        let known = {
            let (next, took) = &mut *self.measured.locked();
            let is_fresh = Instant::now() < *next;
            if !is_fresh {
                *next = Instant::now() + MEASURE_EVERY;
            }
            is_fresh.then_some(*took)
        };
        match known {
            Some(took) => sleep(took).await,
            None => drop(self.hash(guess).await),
        }
        None
    }

    async fn hash(&self, guess: &Guess<'_>) -> Option<Visitor> {
        let _stranger = match guess.standing {
            Standing::KnownBrowser => None,
            _ => Some(self.strangers.lock().await),
        };
        let hashing = Arc::clone(&self.hashing).lock_owned().await;
        let (verify, name, password) = (Arc::clone(&self.verify), guess.name.to_owned(), guess.password.to_owned());
        let began = Instant::now();
        let verified = tokio::task::spawn_blocking(move || {
            // The thread holds the lock, because it goes on if the sender hangs up.
            let _hashing = hashing;
            verify(&name, &password)
        });
        let visitor = verified.await.ok().flatten();
        self.measured.locked().1 = began.elapsed();
        visitor
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut waiting = self.line.waiting.locked();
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
    fn guesses() -> (Arc<Guesses>, Arc<AtomicU32>) {
        let hashes = Arc::<AtomicU32>::default();
        let count = Arc::clone(&hashes);
        let verify = move |name: &str, password: &str| {
            count.fetch_add(1, Ordering::Relaxed);
            (password == "right").then(|| Visitor { operator: Operator::new(name).unwrap(), role: Role::Viewer })
        };
        (Arc::new(Guesses::new(Arc::new(verify))), hashes)
    }

    const fn right(standing: Standing) -> Guess<'static> {
        Guess { name: "ann", password: "right", standing, address: None }
    }

    /// Starts a wrong guess for each name, all at once.
    async fn flood(
        guesses: &Arc<Guesses>,
        names: impl IntoIterator<Item = String>,
        standing: Standing,
        address: Option<&'static str>,
    ) -> JoinSet<Result<Visitor, Refusal>> {
        let mut all = JoinSet::new();
        for name in names {
            let guesses = Arc::clone(guesses);
            all.spawn(
                async move { guesses.verify(&Guess { name: &name, password: "wrong", standing, address }).await },
            );
            yield_now().await;
        }
        all
    }

    #[tokio::test(start_paused = true)]
    async fn wrong_passwords_are_verified_slowly_and_only_delay_the_right_one() {
        for standing in [Standing::KnownBrowser, Standing::KnownName, Standing::AnyName] {
            let ((guesses, _), began) = (guesses(), Instant::now());
            for _ in 0..35 {
                assert_eq!(guesses.verify(&Guess { password: "wrong", ..right(standing) }).await, Err(Refusal::Wrong));
            }
            assert_eq!(began.elapsed().as_secs(), 60);
            guesses.verify(&right(standing)).await.unwrap();
            assert_eq!(began.elapsed().as_secs(), 62);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_of_wrong_names_takes_bounded_memory_few_hashes_and_no_place_of_a_name_that_exists() {
        let (guesses, hashes) = guesses();
        let flood = flood(&guesses, (0..20_000).map(|name| name.to_string()), Standing::NoSuchName, None).await;
        let began = Instant::now();
        guesses.verify(&right(Standing::KnownName)).await.unwrap();
        assert!(began.elapsed() < Duration::from_millis(100) && hashes.load(Ordering::Relaxed) <= 2, "{hashes:?}");
        assert!(guesses.lines.locked().len() <= 1025);
        assert!(flood.join_all().await.contains(&Err(Refusal::TooMany)));
    }

    #[tokio::test(start_paused = true)]
    async fn a_flood_of_wrong_passwords_keeps_out_neither_a_known_browser_nor_another_address() {
        for (address, standing) in [(None, Standing::KnownBrowser), (Some("192.0.2.1"), Standing::KnownName)] {
            let (guesses, hashes) = guesses();
            let flood = flood(&guesses, vec!["ann".to_owned(); 500], Standing::KnownName, address).await;
            guesses.verify(&Guess { address: Some("192.0.2.2"), ..right(standing) }).await.unwrap();
            flood.join_all().await;
            assert!(hashes.load(Ordering::Relaxed) <= 22, "{hashes:?}");
        }
    }

    #[tokio::test]
    async fn a_hash_keeps_its_turn_if_its_sender_hangs_up() {
        let (began, end) = (Arc::new(tokio::sync::Notify::new()), Arc::new(std::sync::Barrier::new(2)));
        let (begins, ends) = (Arc::clone(&began), Arc::clone(&end));
        let guesses = Guesses::new(Arc::new(move |_: &str, _: &str| {
            begins.notify_one();
            ends.wait();
            None
        }));
        let guess = right(Standing::AnyName);
        tokio::select! {
            _ = guesses.verify(&guess) => {}
            () = began.notified() => {}
        }
        let is_taken = guesses.hashing.try_lock().is_err();
        end.wait();
        assert!(is_taken);
    }
}
