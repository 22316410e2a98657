//! The state and the waiting functions that all scenes of the second act share.

use std::time::{Duration, Instant};

use postrider::host::recorder::Recorder;
use postrider::identity::Acted;
use sqlx::{PgConnection, Postgres, Transaction};

use super::super::DemoError;
use super::super::mailbox::Received;
use super::super::narrator::Narrator;
use super::deliveries::{Announced, Pending, pending};
use super::expected::{Expected, Kind};
use super::people::Person;
use super::stage::MailStage;

const LOOK_EVERY: Duration = Duration::from_millis(100);
/// How long a wait lasts without any change. After that the demo goes on, and the final table shows a difference.
const IDLE_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) struct Scene<'a, 'n> {
    pub(super) stage: &'a MailStage,
    pub(super) recorder: &'a Recorder,
    pub(super) connection: &'a mut PgConnection,
    pub(super) narrator: &'a mut Narrator<'n>,
    pub(super) people: &'a [Person],
    pub(super) expected: Expected,
    pub(super) announced: Announced,
    /// Differences that a scene noticed itself.
    pub(super) noted: Vec<(Kind, String)>,
}

impl<'a> Scene<'a, '_> {
    /// The person with this name.
    #[allow(clippy::expect_used)] // the names of the act are constants, and its tests play every scene
    pub(super) fn person(&self, name: &str) -> &'a Person {
        self.people.iter().find(|person| person.name == name).expect("a person of the act")
    }

    /// Waits until no delivery is pending, then reports `line`.
    pub(super) async fn settled(&mut self, line: &str) -> Result<(), DemoError> {
        match self.until("all e-mails are finished", |pending| pending.all == 0).await? {
            0 => self.narrator.say(line),
            _ => Ok(()),
        }
    }

    /// Waits until each pending message has had a failed attempt, and returns how many there are.
    pub(super) async fn tried(&mut self) -> Result<usize, DemoError> {
        self.until("each e-mail was tried", |pending| pending.all > 0 && pending.tried == pending.all).await
    }

    /// Waits until no attempt is under way.
    pub(super) async fn quiet(&mut self) -> Result<(), DemoError> {
        self.until("no attempt is under way", |pending| pending.under_way == 0).await.map(drop)
    }

    async fn until(&mut self, what: &str, is_met: impl Fn(Pending) -> bool) -> Result<usize, DemoError> {
        let (mut before, mut since) = (None, Instant::now());
        let mut look = tokio::time::interval(LOOK_EVERY);
        loop {
            look.tick().await;
            let found = pending(self.connection).await?;
            if before != Some(found) {
                (before, since) = (Some(found), Instant::now());
            }
            if is_met(found) {
                return Ok(found.all);
            }
            if since.elapsed() > IDLE_TIMEOUT {
                self.narrator.say(format_args!("timed out while waiting for this: {what}"))?;
                return Ok(found.all);
            }
            let arrived = self.stage.mailbox.received().len();
            self.narrator.status(format_args!("e-mail: {arrived} arrived, {} pending", found.all))?;
        }
    }

    /// Waits for a message to `address` with a link to `page`, and returns the message and the link's token. If none
    /// arrives in time, it reports that and returns `None`.
    pub(super) async fn link(&mut self, address: &str, page: &str) -> Result<Option<(Received, String)>, DemoError> {
        let mailbox = &self.stage.mailbox;
        let arrives = async {
            loop {
                let letters = mailbox.received_by(address);
                let found = letters.into_iter().find_map(|letter| token(&letter, page).map(|token| (letter, token)));
                match found {
                    Some(found) => return found,
                    None => mailbox.changed().await,
                }
            }
        };
        match tokio::time::timeout(IDLE_TIMEOUT, arrives).await {
            Ok(found) => Ok(Some(found)),
            Err(_) => self.narrator.say(format_args!("timed out: no link arrived at {address}")).map(|()| None),
        }
    }
}

/// Commits the transaction and then wakes the claimers.
pub(super) async fn commit<T>(transaction: Transaction<'_, Postgres>, acted: Acted<T>) -> Result<T, DemoError> {
    transaction.commit().await?;
    Ok(acted.committed())
}

/// The token that follows `page` in a link of the message's plain text.
fn token(letter: &Received, page: &str) -> Option<String> {
    let text = letter.plain_text()?;
    let (_, after) = text.split_once(page)?;
    after.split_whitespace().next().map(str::to_owned)
}
