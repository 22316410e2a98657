//! Kills the running actors of a host by name, at a known step of an attempt.

use std::fmt::Display;
use std::time::Duration;

use postrider_actors::internal::SupervisedTask;
use postrider_actors::{ActorHealth, ActorState, ChildId, DeliveryId, Status, TaskHealth};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use crate::host::subsystem::Subsystem;
use crate::host::subsystem::pauses::{Moment, PausedAttempt};
use crate::queue::{self, DeliveryRow};

/// Half of the default lease, so that a test cannot pass because a lease ran out.
const DEFAULT_STEP_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Kills actors in the middle of a send. For tests only.
///
/// ```no_run
/// # use postrider::host::testing::{Chaos, ChaosError, Moment};
/// # async fn sign_up() {}
/// # async fn test(subsystem: postrider::Subsystem) -> Result<(), ChaosError> {
/// let chaos = Chaos::new(subsystem);
/// let pause = chaos.pause("email", Moment::BeforeSend)?;
/// sign_up().await;
/// let mail = pause.reached().await?;
/// chaos.kill("email/sender").await?;
/// assert_eq!(mail.delivered().await?.attempts, 2);
/// # Ok(())
/// # }
/// ```
///
/// Give the test a database of its own, and send no other message meanwhile, because the kill can repeat it. Kill soon
/// after [`Pause::reached`], because the paused attempt still times out. Each step waits for less than a lease lasts,
/// so a test passes only if the supervisor recovers the message.
///
/// | name | kills | attempts | copies with `BeforeSend` | with `AfterSend` |
/// | --- | --- | --- | --- | --- |
/// | `email/sender` | both senders, because either may have the attempt | 2 | 1 | 2 |
/// | `email/claimer` | the claimer; the attempt goes on | 1 | 1 | 1 |
/// | `email` | all three | 2 | 1 | 2 |
/// | `supervisor` | every actor | 2 | 1 | 2 |
///
/// The tasks `standby` and `locked outcomes` can be killed only while they have work.
///
/// # Take a channel down
///
/// An actor's sixth death in a minute exceeds the restart limit, so you can check that your service works without it.
/// Kill `email/claimer` for as long as `post.health().tree.is_well()`. `send` then still succeeds, `/health/live`
/// answers 200, and `/health/ready` answers 503 with `channel email down`. After 10 s the claimer is restarted, and the
/// waiting mail is delivered.
#[derive(Debug, Clone)]
pub struct Chaos {
    subsystem: Subsystem,
    deadline: Duration,
}

/// The reason that a step of a chaos test failed.
#[derive(thiserror::Error)]
#[error("{0}")]
pub struct ChaosError(String);

/// A failed test prints this form.
impl std::fmt::Debug for ChaosError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl Chaos {
    /// Takes the actors that run now. A host of `Postrider` passes `post.subsystem()`.
    pub fn new(subsystem: Subsystem) -> Self {
        Self { subsystem, deadline: DEFAULT_STEP_TIMEOUT }
    }

    /// Sets the longest time that each step waits; 30 s by default.
    #[must_use]
    pub fn within(self, deadline: Duration) -> Self {
        Self { deadline, ..self }
    }

    /// Pauses the next attempt of `channel` that reaches `moment`. Call it before you commit the message. The send
    /// timeout goes on during the pause.
    ///
    /// # Errors
    /// No such channel runs.
    pub fn pause(&self, channel: &str, moment: Moment) -> Result<Pause, ChaosError> {
        self.check_running()?;
        let channels = self.subsystem.engine.health().channels;
        let names = || channels.iter().map(|health| &health.channel);
        let name = names()
            .find(|name| name.as_str() == channel)
            .ok_or_else(|| unknown_name_error("channel", channel, names()))?;
        let attempt = self.subsystem.pauses.request(name.clone(), moment);
        Ok(Pause { chaos: self.clone(), channel: channel.to_owned(), attempt })
    }

    /// Kills an actor as a crash would. Returns when it runs again, or when it is down because it is past the restart
    /// limit.
    ///
    /// `name` is as in `/health/actors`: `supervisor`, `cleanup`, `gauge`, `email/claimer` or `email/sender 0`.
    /// Besides, `email/sender` means both senders of the channel, and `email` all of its three actors. The name of a
    /// task, such as `heartbeat`, works too.
    ///
    /// # Errors
    /// No actor has this name, or the actors have ended for good.
    pub async fn kill(&self, name: &str) -> Result<(), ChaosError> {
        if self.find_actors(name).is_empty() {
            if let Some(task) = self.subsystem.tasks.iter().find(|task| task.health().name == name) {
                return self.kill_task(name, task).await;
            }
            let actors = self.subsystem.engine.health().actors.into_iter().map(|actor| actor.child.to_string());
            return Err(unknown_name_error(
                "actor",
                name,
                actors.chain(self.subsystem.tasks().into_iter().map(|task| task.name)),
            ));
        }
        // A kill would miss an actor that waits for its restart.
        let is_up = |actor: &ActorHealth| !matches!(actor.state, ActorState::Restarting | ActorState::Down);
        let before =
            self.poll_until(name, || Some(self.find_actors(name)).filter(|actors| actors.iter().all(is_up))).await?;
        before.iter().for_each(|actor| self.subsystem.engine.crash(&actor.child));
        let is_back = |(now, before): (&ActorHealth, &ActorHealth)| {
            now.restarts > before.restarts && now.state != ActorState::Restarting
        };
        self.poll_until(name, || self.find_actors(name).iter().zip(&before).all(is_back).then_some(())).await
    }

    /// Some tasks run only while they have work, so this waits for a run.
    async fn kill_task(&self, name: &str, task: &SupervisedTask) -> Result<(), ChaosError> {
        let crash = || {
            let restarts = task.health().restarts;
            task.crash().then_some(restarts)
        };
        let before = self.poll_until(name, crash).await?;
        let is_back = |now: TaskHealth| now.restarts > before && now.state != ActorState::Restarting;
        self.poll_until(name, || is_back(task.health()).then_some(())).await
    }

    fn find_actors(&self, name: &str) -> Vec<ActorHealth> {
        self.subsystem.engine.health().actors.into_iter().filter(|actor| has_name(&actor.child, name)).collect()
    }

    /// Waits until `found` returns a value.
    async fn poll_until<T>(&self, name: &str, found: impl Fn() -> Option<T>) -> Result<T, ChaosError> {
        let began = Instant::now();
        while began.elapsed() <= self.deadline {
            self.check_running()?;
            if let Some(found) = found() {
                return Ok(found);
            }
            sleep(POLL_INTERVAL).await;
        }
        Err(ChaosError(format!("{name} did not restart within {:?}; the log says why", self.deadline)))
    }

    fn check_running(&self) -> Result<(), ChaosError> {
        if self.subsystem.engine.has_ended() {
            return Err(ChaosError(
                "these actors have ended for good; after a reload or a new start, make a new Chaos".into(),
            ));
        }
        Ok(())
    }

    async fn read_delivery(&self, id: DeliveryId) -> Result<Option<DeliveryRow>, sqlx::Error> {
        queue::get(&mut *self.subsystem.pool.acquire().await?, id).await
    }
}

fn has_name(child: &ChildId, name: &str) -> bool {
    child.to_string().strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', ' ']))
}

fn unknown_name_error(kind: &str, name: &str, known: impl Iterator<Item = impl Display>) -> ChaosError {
    let known: Vec<String> = known.map(|name| name.to_string()).collect();
    ChaosError(format!("no {kind} named {name:?} runs here; use one of: {}", known.join(", ")))
}

/// A pause that waits for an attempt.
#[derive(Debug)]
#[must_use = "dropping it cancels the pause"]
pub struct Pause {
    chaos: Chaos,
    channel: String,
    attempt: oneshot::Receiver<PausedAttempt>,
}

impl Pause {
    /// Waits until an attempt has paused.
    ///
    /// # Errors
    /// None came in time.
    pub async fn reached(self) -> Result<Paused, ChaosError> {
        let Self { chaos, channel, attempt } = self;
        let Ok(Ok(attempt)) = timeout(chaos.deadline, attempt).await else {
            return Err(ChaosError(format!(
                "no attempt of {channel} paused within {:?}; commit the message after the call to `pause`, and let no \
                 other Postrider use this database",
                chaos.deadline
            )));
        };
        Ok(Paused { chaos, attempt })
    }
}

/// A delivery whose attempt has paused.
#[derive(Debug)]
#[must_use = "dropping it lets the attempt go on"]
pub struct Paused {
    chaos: Chaos,
    attempt: PausedAttempt,
}

impl Paused {
    /// The delivery's id, which receivers deduplicate on.
    pub fn id(&self) -> DeliveryId {
        self.attempt.delivery
    }

    /// Lets the attempt go on if it has survived. Waits until the delivery has succeeded, and returns its row.
    ///
    /// # Errors
    /// The delivery failed, was cancelled, or did not succeed in time.
    pub async fn delivered(self) -> Result<DeliveryRow, ChaosError> {
        let id = self.id();
        let Self { chaos, attempt } = self;
        drop(attempt);
        let mut state = "the database does not answer".to_owned();
        let polling = async {
            loop {
                match chaos.read_delivery(id).await {
                    Ok(Some(row)) if row.status == Status::Succeeded.as_str() => return Some(row),
                    Ok(Some(DeliveryRow { status, attempts, last_error, .. })) => {
                        let error = last_error.as_deref().unwrap_or("none");
                        state = format!("status {status}, attempts {attempts}, last error {error}");
                        if status != Status::Pending.as_str() {
                            return None;
                        }
                    }
                    Ok(None) => state = "it was deleted".to_owned(),
                    Err(error) => state = error.to_string(),
                }
                sleep(POLL_INTERVAL).await;
            }
        };
        let row = timeout(chaos.deadline, polling).await.ok().flatten();
        row.ok_or_else(|| ChaosError(format!("the delivery {id} has not succeeded: {state}")))
    }
}
