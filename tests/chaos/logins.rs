//! Sets up the host that logs in during a run. The checker judges the logins' deliveries like all others.

use std::collections::HashSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use postrider::Recorder;
use sqlx::PgConnection;
use sqlx::postgres::PgConnectOptions;

use crate::channel::{Happened, recording};
use crate::clock::Clock;
use crate::hosts::{Commit, Fate};
use crate::roles::{PLAIN, role};
use support::logins::{Excuse, Failure, Logins, Records, Settings, Verdict};

/// The `application_name` of the run's other hosts and of its operator. Logins may wait for their locks.
pub const OTHER_HOST: &str = "other host";

/// Few keys, so that logins often need one that a replica is working on.
const KEYS: i64 = 12;

/// No replica sends mail, so this one stays pending, and each call locks its row. The journal and the drain leave it out.
const REMIND: &str =
    "select postrider.send_mail(array['ida@rcpt.example'], 'Reminder', 'Hello', dedup_key => 'reminder')";

pub struct LoginHost {
    pub logins: Logins,
    recorded: Recorded,
}

/// Each delivery with the number of its login.
type Recorded = Arc<Mutex<Vec<(i64, Commit)>>>;

impl LoginHost {
    pub async fn start(superuser: PgConnectOptions, destination: String, clock: Clock) -> Self {
        let (recorder, recorded) = (Recorder::new(recording()), Recorded::default());
        let login = Login { recorder, destination, clock, places: AtomicU64::new(0), recorded: Arc::clone(&recorded) };
        // Logins then cause about a quarter of all deliveries.
        let work = Duration::from_millis(support::sized(500, 200));
        let logins = Logins::start(Settings { work, ..Settings::new(superuser, &role(PLAIN)) }, login).await;
        logins.excuse(Excuse::LocksOf(OTHER_HOST));
        Self { logins, recorded }
    }

    /// Returns the verdict, and the deliveries of all logins.
    pub async fn stop(&self) -> (Verdict, Vec<Commit>) {
        let verdict = self.logins.stop().await;
        let committed: HashSet<_> = self.logins.committed().into_iter().collect();
        let with_fate = |(number, commit): &(i64, Commit)| {
            let fate = if committed.contains(number) { Fate::Committed } else { Fate::Unknown };
            Commit { fate, ..commit.clone() }
        };
        (verdict, self.recorded.lock().unwrap().iter().map(with_fate).collect())
    }
}

struct Login {
    recorder: Recorder,
    destination: String,
    clock: Clock,
    places: AtomicU64,
    recorded: Recorded,
}

#[async_trait]
impl Records for Login {
    /// Records one delivery. One in three has an ordering key, and the other logins ask for the reminder.
    async fn record(&self, connection: &mut PgConnection, number: i64) -> Result<(), Failure> {
        let key = (number % 3 == 0).then(|| format!("login{}", number / 3 % KEYS));
        let (unordered, destination) = (key.is_none(), self.destination.clone());
        if unordered {
            sqlx::raw_sql(REMIND).execute(&mut *connection).await?;
        }
        let happened = Happened { key: key.clone(), unordered, text: number.cast_unsigned(), destination };
        let delivery = self.recorder.record(connection, &happened).await?.deliveries[0].as_uuid();
        let (place, at) = (self.places.fetch_add(1, Ordering::SeqCst), self.clock.now());
        let commit = Commit { delivery, channel: usize::from(unordered), key, place, fate: Fate::Unknown, at };
        self.recorded.lock().unwrap().push((number, commit));
        Ok(())
    }
}
