//! Keeps a process from claiming in a database that it has not checked for a copy.
//!
//! The process checks at its start and with each heartbeat. In between, a dump may be loaded, or the database's name
//! may lead to another one. So each claim also compares the database's fingerprint with that of the last check.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use postrider_actors::ChannelName;
use sqlx::{Connection, PgConnection};

use super::facts::DatabaseFacts;
use super::hold::{hold_copy, set_old_mail_aside};
use super::lift_restore_holds;
use super::mail::OldMail;
use super::marks::{lock_marks, mark_served_channels, renew_mark, store_addresses};
use super::verdict::{Silence, Verdict, judge};
use crate::model::diagnosis::{RESTORED_MESSAGE, URGENT_MAIL_CHANNEL, restore_advice};
use crate::model::mutex::IgnorePoison;

/// The conditions of a process's claims.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::queue) struct ClaimScope {
    /// The fingerprint that a claim must find. `None` allows any, because the testing kit and `dev` only pretend to
    /// send.
    pub(in crate::queue) fingerprint: Option<Arc<[String]>>,
    /// If this is set, the database may be a copy, and only the other urgent mail is claimed.
    pub(in crate::queue) old_mail: Option<OldMail>,
}

/// A process's knowledge of copies. The default checks nothing.
#[derive(Debug)]
pub(in crate::queue) struct RestoreWatch {
    /// `None` while the database is not checked, or is a copy that is not held yet.
    scope: Mutex<Option<ClaimScope>>,
    silence: Mutex<Option<Silence>>,
    was_restored: AtomicBool,
}

impl Default for RestoreWatch {
    fn default() -> Self {
        Self { scope: Mutex::new(Some(ClaimScope::default())), ..Self::unchecked() }
    }
}

/// The state of the process that checks.
#[derive(Debug, Clone, Copy)]
pub(in crate::queue) struct CheckingProcess<'a> {
    /// Each of its channels has a row.
    pub(in crate::queue) is_declared: bool,
    /// The addresses of its database. `None` if it can send in no channel.
    pub(in crate::queue) addresses: Option<&'a [String]>,
}

impl RestoreWatch {
    pub(in crate::queue) fn unchecked() -> Self {
        Self { scope: Mutex::default(), silence: Mutex::default(), was_restored: AtomicBool::default() }
    }

    pub(in crate::queue) fn allows_claims(&self) -> bool {
        self.scope.locked().is_some()
    }

    /// The conditions of a claim in `channel`. `None` if the process must not claim there.
    pub(in crate::queue) fn scope_of(&self, channel: &ChannelName) -> Option<ClaimScope> {
        self.scope.locked().clone().filter(|scope| scope.old_mail.is_none() || channel.as_str() == URGENT_MAIL_CHANNEL)
    }

    /// Holds the database if it is a copy, and then allows the claims that are safe in it.
    pub(in crate::queue) async fn check(
        &self,
        connection: &mut PgConnection,
        process: CheckingProcess<'_>,
    ) -> Result<(), sqlx::Error> {
        // A failed check starts the count over, because the other replicas may have lost the database too.
        let silence = self.silence.locked().take();
        let mut facts = DatabaseFacts::read(connection, process.addresses).await?;
        if !facts.is_loaded {
            *self.scope.locked() = None;
            return Ok(());
        }

        // A real service's declaration ends `is_dev`.
        if facts.is_dev && process.is_declared {
            if facts.restored_at.is_some() {
                lift_restore_holds(connection).await?;
            }
            *self.scope.locked() = Some(ClaimScope::default());
            return Ok(());
        }

        let mut verdict = judge(&facts, silence);
        let is_new_copy = matches!(verdict, Verdict::Copy(_));
        if is_new_copy {
            *self.scope.locked() = None;
        }
        if is_new_copy || (verdict == Verdict::Held && facts.has_open_channel) {
            hold_copy(connection, process.addresses, silence).await?;
            facts = DatabaseFacts::read(connection, process.addresses).await?;
            verdict = judge(&facts, silence);
        }
        self.log_change(verdict, silence);

        match verdict {
            Verdict::Own => self.go_on_in(connection, &facts, process).await,
            Verdict::Undecided(old_mail, so_far) => {
                *self.silence.locked() = Some(so_far);
                self.allow_claims(&facts, Some(old_mail));
                Ok(())
            }
            // A channel without a row cannot be held.
            Verdict::Held if process.is_declared => {
                // New mail does not wait for a large backlog to be set aside.
                let max_batches = if self.allows_claims() { usize::MAX } else { 1 };
                self.go_on_in(connection, &facts, process).await?;
                set_old_mail_aside(connection, &facts, max_batches).await
            }
            Verdict::Held | Verdict::Copy(_) => Ok(()),
        }
    }

    /// Allows claims, and notes that a sender uses this database, so that a copy of it is recognised.
    async fn go_on_in(
        &self,
        connection: &mut PgConnection,
        facts: &DatabaseFacts,
        process: CheckingProcess<'_>,
    ) -> Result<(), sqlx::Error> {
        let has_changed = self.allow_claims(facts, facts.held_mail());
        let Some(addresses) = process.addresses else { return Ok(()) };

        if !facts.has_current_mark() {
            self.replace_mark(connection).await?;
        }
        if facts.address.is_some_and(|address| !address.is_fresh) {
            store_addresses(connection, addresses).await?;
        }
        if has_changed || facts.has_unmarked_channel {
            mark_served_channels(connection).await?;
        }
        Ok(())
    }

    /// Writes the first mark, or a new one after `pg_upgrade` or pg_repack. That changes the fingerprint.
    async fn replace_mark(&self, connection: &mut PgConnection) -> Result<(), sqlx::Error> {
        let mut transaction = connection.begin().await?;
        lock_marks(&mut transaction).await?;
        let facts = DatabaseFacts::read(&mut transaction, None).await?;
        if !matches!(judge(&facts, None), Verdict::Copy(_)) {
            renew_mark(&mut transaction, &facts).await?;
        }
        transaction.commit().await?;

        let facts = DatabaseFacts::read(connection, None).await?;
        if !matches!(judge(&facts, None), Verdict::Copy(_)) {
            self.allow_claims(&facts, facts.held_mail());
        }
        Ok(())
    }

    /// Returns whether the scope has changed.
    fn allow_claims(&self, facts: &DatabaseFacts, old_mail: Option<OldMail>) -> bool {
        let scope = Some(ClaimScope { fingerprint: Some(facts.fingerprint.as_slice().into()), old_mail });
        std::mem::replace(&mut *self.scope.locked(), scope.clone()) != scope
    }

    fn log_change(&self, verdict: Verdict, silence: Option<Silence>) {
        match (verdict, silence) {
            (Verdict::Undecided(..), None) => tracing::info!(
                "the database has a new address, so only new urgent mail is sent for up to 15 s, until the earlier \
                 replicas show that it is no copy"
            ),
            (Verdict::Own, Some(_)) => tracing::info!("the database is no copy, so its deliveries are sent"),
            _ => {}
        }

        let is_restored = matches!(verdict, Verdict::Copy(_) | Verdict::Held);
        if self.was_restored.swap(is_restored, Ordering::Relaxed) == is_restored {
            return;
        }
        if is_restored {
            let next = format!("{}; in Rust, queue::release_restored does", restore_advice());
            tracing::warn!(next, "{RESTORED_MESSAGE}");
        } else {
            tracing::info!("the restored database is released, so its deliveries are sent");
        }
    }
}
