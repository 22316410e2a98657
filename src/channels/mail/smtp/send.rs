//! Makes one attempt: sends a message once, through the first relay that accepts it.

use std::hash::{BuildHasher, RandomState};
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use postrider_actors::{Outcome, Reason};
use tokio::time::Instant;
use tokio_rustls::TlsConnector;

use super::attempt::{AttemptContext, FixedTime, Pace};
use super::config::{SmtpConfig, SmtpSetupError};
use super::connection::Opener;
use super::hint::NO_STARTTLS;
use super::judge::{Ruling, Step};
use super::relay::{Relay, Security};
use super::relay_order::RelayOrder;
use super::resolver::Resolver;
use super::sharing::Sharing;
use super::term::Term;
use super::visit::{Tried, Visit, WHILE_CAPPED};
use super::wire;
use crate::channels::mail::Message;
use crate::model::cause::Cause;
use crate::outbound::{NameFiles, note_cause, tls, with_last_code};

/// Hands messages to relays. Make one, and give each channel a clone: clones share their connections and each relay's
/// limits. Create and use it within one tokio runtime.
///
/// See [the module](super) for its guarantees.
#[derive(Clone)]
pub struct Smtp {
    pub(super) relays: Vec<Relay>,
    pub(super) opener: Arc<Opener>,
    pub(super) sharing: Arc<Sharing>,
    pub(super) relay_order: Arc<RelayOrder>,
    hasher: RandomState,
    total_timeout: Duration,
    pub(super) per_second: Option<NonZeroU32>,
    pub(super) bulk_per_day: Option<NonZeroU32>,
}

impl Smtp {
    /// Checks the settings, and reads the root certificates if a relay needs them.
    ///
    /// # Errors
    /// [`SmtpSetupError`], which names the setting.
    pub fn new(config: SmtpConfig) -> Result<Self, SmtpSetupError> {
        Self::with_name_files(config, NameFiles::default())
    }

    /// Finds relays by `files` if `config` names no name server, for a machine that keeps these files elsewhere than in
    /// /etc.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn with_name_files(config: SmtpConfig, files: NameFiles) -> Result<Self, SmtpSetupError> {
        config.check()?;
        let wants_tls = config.relays.iter().any(|relay| relay.security() != Security::Plain);
        let tls = if wants_tls || config.extra_roots.is_some() {
            Some(tls::client_config(config.extra_roots.as_deref())?)
        } else {
            None
        };
        let resolver = Resolver::new(config.name_server, files, &config.relays);
        let opener = Opener {
            resolver,
            connector: tls.map(|tls| TlsConnector::from(Arc::new(tls))),
            helo: config.helo,
            stages: config.stage_timeouts,
        };
        Ok(Self {
            sharing: Arc::new(Sharing::new(&config.relays, config.connections)),
            relay_order: Arc::new(RelayOrder::new(config.relays.len())),
            relays: config.relays,
            opener: Arc::new(opener),
            hasher: RandomState::new(),
            total_timeout: config.total_timeout,
            per_second: None,
            bulk_per_day: None,
        })
    }

    /// Lets the channels of all replicas together send each relay at most `per_second` messages in a second, and
    /// `bulk_per_day` of the channel `announcement` in any 24 hours. The database keeps the counts, so a direct call of
    /// [`send`](Self::send) is not limited.
    pub fn with_limits(self, per_second: Option<NonZeroU32>, bulk_per_day: Option<NonZeroU32>) -> Self {
        Self { per_second, bulk_per_day, ..self }
    }

    pub(crate) fn relays(&self) -> usize {
        self.relays.len()
    }

    /// Sends a message once. Dropping the future ends the attempt and closes its connection.
    ///
    /// The relays are tried in order until one accepts the message, may have accepted it, or refuses its recipient. If none
    /// did, the reason is the first one that an operator has to fix (the login, TLS), or else that of the relay tried first.
    /// The message fails only at a hard bounce, or if every relay refuses this very message. It is deferred if a relay is at a
    /// limit, or if none had a connection free or took the login lately.
    pub async fn send(&self, message: &Message) -> Outcome {
        self.send_with(message, &FixedTime).await
    }

    /// Like [`send`](Self::send), in an attempt that can give a slow relay more time.
    pub(crate) async fn send_with(&self, message: &Message, context: &dyn AttemptContext) -> Outcome {
        let message = match wire::sendable(message) {
            Ok(message) => message,
            Err(reason) => return Outcome::failed(reason),
        };
        if let Some(reads) = context.database() {
            self.sharing.start(reads);
        }
        let term = Term::begin(context, self.total_timeout);
        let tried = tokio::select! { biased; tried = self.visit_all(&message, &term) => tried, never = term.keep_up() => never };
        let (outcome, cause) = match tried {
            Tried::Accepted => (Outcome::Succeeded, None),
            Tried::Waits(reason, cause, wait) => (Outcome::Deferred { reason, wait }, cause),
            Tried::Refused(why, Ruling::Bounce | Ruling::Unwanted) => (Outcome::failed(why.reason), why.cause),
            Tried::Refused(why, ruling) => {
                let pace = if why.is_late(ruling, context.facts().is_bulk) { Pace::Late } else { Pace::Usual };
                context.set_pace(if why.cause == Some(Cause::Unanswered) { Pace::Unanswered } else { pace });
                (Outcome::retry(why.reason), why.cause)
            }
        };
        note_cause(cause);
        outcome
    }

    async fn visit_all(&self, message: &Message, term: &Term<'_>) -> Tried {
        let (facts, mut order) = (term.context.facts(), self.relay_order.order());
        let refuses_bulk = |relay: &usize| facts.is_bulk && self.relay_order.refuses_messages(*relay);
        order.sort_by_key(refuses_bulk); // stable
        let priority = facts.priority(message.bytes().len());
        let recipient = self.hasher.hash_one(wire::written(message.to()));
        let is_paused =
            |relay: usize| self.sharing.budgets[relay].admission().paused(priority, Instant::now()).is_some();
        let rank = |tried: &Tried| match *tried {
            // A spare relay that is down must not put mail into a backoff while it waits for its turn at one that works.
            Tried::Waits(reason, None, wait) if reason != Reason::Timeout => (0, wait),
            Tried::Refused(why, Ruling::Elsewhere) if !why.is_late(Ruling::Elsewhere, facts.is_bulk) => {
                (if why.wants_mending() { 1 } else { 2 }, Duration::ZERO)
            }
            Tried::Waits(.., wait) => (3, wait),
            Tried::Refused(_, Ruling::Elsewhere) => (4, Duration::ZERO),
            _ => (5, Duration::ZERO),
        };
        let mut all = Vec::new();
        for (nth, &relay) in order.iter().enumerate() {
            // Bulk mail that only waits for its turn is not offered again and again to a relay that refuses it.
            if matches!(all[..], [Tried::Waits(_, None, wait), ..] if wait < WHILE_CAPPED) && refuses_bulk(&relay) {
                continue;
            }
            let is_ready =
                |other: &&usize| !(self.relay_order.has_failed(**other) || is_paused(**other) || refuses_bulk(other));
            let ready = order[nth + 1..].iter().filter(is_ready).count();
            // With a fixed time, even a relay that has failed needs a part of it.
            let (time, parts) = match facts.can_extend {
                true => (self.total_timeout, ready + 1),
                false => (term.begin_by() - Instant::now(), order.len() - nth),
            };
            let (share, has_other) = (time / u32::try_from(parts).unwrap_or(u32::MAX), ready > 0);
            let tried = Visit { smtp: self, relay, message, term, priority, recipient, share, has_other }.run().await;
            all.push(match tried {
                // A spare that is set up wrongly refuses every address, and the earlier relay may still accept this one.
                Tried::Refused(why, Ruling::Bounce) if why.hint.is_none() && all.iter().any(Tried::has_reached) => {
                    Tried::Refused(why, Ruling::Unwanted)
                }
                Tried::Accepted | Tried::Refused(_, Ruling::Bounce | Ruling::Retry) => return tried,
                _ => tried,
            });
        }
        let best = all.iter().copied().min_by_key(rank);
        match (
            best,
            all.iter().rfind(|tried| matches!(tried, Tried::Refused(why, Ruling::Unwanted) if why.step > Step::Mail)),
        ) {
            (Some(tried @ Tried::Refused(_, Ruling::Unwanted)), _) => tried,
            // Only another relay can still accept it. Each further attempt offers it here too, so it counts and backs off.
            (_, Some(Tried::Refused(why, _))) => Tried::Refused(*why, Ruling::Elsewhere),
            _ => best.unwrap_or(Tried::Waits(Reason::Connection, None, Duration::ZERO)),
        }
    }

    /// Opens a session with each relay, login included, and ends it. Returns each relay without its login, with the
    /// reason if it cannot be used. A relay that lacks STARTTLS has the kind `no_starttls`.
    pub async fn try_out(&self) -> Vec<(String, Result<(), Reason>)> {
        let tried = self.examine().await.into_iter();
        tried.map(|(relay, usable)| (relay, usable.map_err(|(reason, _)| reason))).collect()
    }

    /// Like [`try_out`](Self::try_out), with the cause beside each reason.
    pub(crate) async fn examine(&self) -> Vec<(String, Result<(), (Reason, Option<Cause>)>)> {
        let mut tried = Vec::with_capacity(self.relays.len());
        for relay in &self.relays {
            let usable = match with_last_code(self.opener.open(relay, Instant::now() + self.total_timeout)).await.0 {
                Ok(connection) => {
                    connection.quit().await;
                    Ok(())
                }
                Err(refused) if refused.cause == Some(Cause::NoStartTls) => {
                    Err((Reason::declared(&NO_STARTTLS), refused.cause))
                }
                Err(refused) => Err((refused.reason, refused.cause)),
            };
            tried.push((relay.to_string(), usable));
        }
        tried
    }

    /// Closes the idle connections in order. Connections made later are kept as before.
    pub async fn close(&self) {
        for connection in self.sharing.pool.drain() {
            connection.quit().await;
        }
        for closing in &self.sharing.closing {
            while closing.one_has_ended().await {}
        }
    }
}

impl std::fmt::Debug for Smtp {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Smtp").field("relays", &self.relays).finish_non_exhaustive()
    }
}
