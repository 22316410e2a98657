//! Makes one attempt: sends a message once, through the first relay that accepts it.

use std::hash::{BuildHasher, RandomState};
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use postrider_actors::{Outcome, Reason};
use tokio::time::Instant;
use tokio_rustls::TlsConnector;

use super::api::KeyStatus;
use super::attempt::{AttemptContext, FixedTime, Pace};
use super::config::{SmtpConfig, SmtpSetupError};
use super::connection::Opener;
use super::hint::NO_STARTTLS;
use super::judge::Ruling;
use super::relay::{Relay, Security};
use super::relay_order::RelayOrder;
use super::resolver::Resolver;
use super::session::Session;
use super::sharing::Sharing;
use super::stated_rate::StatedRate;
use super::term::Term;
use super::visit::{Tried, Visit};
use super::wire;
use crate::channels::mail::Message;
use crate::model::cause::ErrorCause;
use crate::outbound::{NameFiles, note_cause, tls, with_last_code};

/// A mail that waits no longer than this for its turn at one relay skips the relays that have just failed.
const SHORT_WAIT: Duration = Duration::from_secs(60);

/// Hands messages to relays. Make one, and give each channel a clone: clones share their connections and each relay's
/// limits. Create and use it within one tokio runtime.
///
/// See [the module](crate::channels::mail::smtp) for its guarantees.
#[derive(Clone)]
pub struct Smtp {
    pub(super) relays: Vec<Relay>,
    pub(super) opener: Arc<Opener>,
    pub(super) sharing: Arc<Sharing>,
    pub(super) relay_order: Arc<RelayOrder>,
    hasher: RandomState,
    total_timeout: Duration,
    pub(super) rate: StatedRate,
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
            rate: StatedRate::default(),
            bulk_per_day: None,
        })
    }

    /// Lets the channels of all replicas together send each relay at most `per_second` messages in a second, and
    /// `bulk_per_day` of the channel `announcement` in any 24 hours. The database keeps the counts, so a direct call of
    /// [`send`](Self::send) is not limited.
    pub fn with_limits(self, per_second: Option<NonZeroU32>, bulk_per_day: Option<NonZeroU32>) -> Self {
        Self { rate: StatedRate { per_second, ..self.rate }, bulk_per_day, ..self }
    }

    /// Lets the channels of all replicas together send each relay at most `per_minute` messages in any minute, evenly spaced.
    /// If [`with_limits`](Self::with_limits) states a rate too, the slower one counts. A direct call of [`send`](Self::send) is
    /// not limited.
    pub fn with_limit_per_minute(self, per_minute: Option<NonZeroU32>) -> Self {
        Self { rate: StatedRate { per_minute, ..self.rate }, ..self }
    }

    pub(crate) fn relays(&self) -> usize {
        self.relays.len()
    }

    /// Sends a message once. Dropping the future ends the attempt and closes its connection.
    ///
    /// The relays are tried in order until one accepts the message, may have accepted it, or refuses this very message. If none
    /// did, the reason is the first one that an operator has to fix (the login, TLS), or else that of the relay tried first.
    /// The message fails only at a permanent refusal of its own, or if it fits no relay. It is deferred if a relay is at a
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
            Tried::ComesBack(reason, wait) => (Outcome::Deferred { reason, wait }, None),
            Tried::Refused(why, Ruling::Bounce | Ruling::Unfit) => {
                (Outcome::failed(why.reported_reason()), why.reported_cause())
            }
            Tried::Refused(why, _) => {
                let pace = if why.is_late(context.facts().is_bulk) { Pace::Late } else { Pace::Usual };
                context.set_pace(if why.cause == Some(ErrorCause::NoReplyAfterData) { Pace::Unanswered } else { pace });
                (Outcome::retry(why.reported_reason()), why.reported_cause())
            }
        };
        note_cause(cause);
        outcome
    }

    async fn visit_all(&self, message: &Message, term: &Term<'_>) -> Tried {
        let (facts, order) = (term.context.facts(), self.relay_order.order());
        let recipient = message.to().to_string();
        let domain = recipient.rsplit('@').next().map(str::to_ascii_lowercase);
        let mail =
            facts.candidate(message.bytes().len(), self.hasher.hash_one(recipient), self.hasher.hash_one(domain));
        let is_ready = |relay: &&usize| {
            !self.relay_order.has_failed(**relay)
                && !self.sharing.budgets[**relay].admission().is_stopped(&mail, Instant::now())
        };
        let (mut all, mut refusing_spare) = (Vec::new(), usize::MAX);
        for (nth, &relay) in order.iter().enumerate() {
            // Mail that only waits for its turn comes back often, and would ask a failing relay each time.
            let comes_back_soon = all.iter().filter_map(Tried::wait_for_turn).any(|wait| wait <= SHORT_WAIT);
            if relay > refusing_spare || (comes_back_soon && self.relay_order.is_tried_last(relay)) {
                continue;
            }
            let ready = order[nth + 1..].iter().filter(is_ready).count();
            // With a fixed time, even a relay that has failed needs a part of it.
            let (time, parts) = match facts.can_extend {
                true => (self.total_timeout, ready + 1),
                false => (term.begin_by() - Instant::now(), order.len() - nth),
            };
            let (share, has_other) = (time / u32::try_from(parts).unwrap_or(u32::MAX), ready > 0);
            let is_standing_in =
                all.iter().filter(|tried| matches!(tried, Tried::Refused(_, Ruling::Unfit))).count() < relay;
            match (Visit {
                smtp: self,
                relay,
                budget: &self.sharing.budgets[relay],
                message,
                term,
                mail,
                share,
                has_other,
            })
            .run()
            .await
            {
                // A spare that is set up wrongly refuses every mail, and an earlier relay may still accept this one.
                Tried::Refused(why, Ruling::Bounce | Ruling::Retry)
                    if is_standing_in && why.code().is_some() && !why.names_mailbox() =>
                {
                    refusing_spare = relay;
                    all.push(Tried::Refused(why, Ruling::Retry));
                }
                tried
                @ (Tried::Accepted | Tried::Refused(_, Ruling::Bounce | Ruling::Retry) | Tried::ComesBack(..)) => {
                    return tried;
                }
                tried => all.push(tried),
            }
        }
        let best = all.into_iter().min_by_key(Tried::rank);
        best.unwrap_or(Tried::Waits(Reason::Connection, None, Duration::ZERO))
    }

    /// Opens a session with each relay, login included, and ends it. Returns each relay without its login, with the
    /// reason if it cannot be used. A relay that lacks STARTTLS has the kind `no_starttls`. An API gets a request that
    /// checks the key and sends no mail. It counts as usable if its answer says nothing about the key.
    pub async fn try_out(&self) -> Vec<(String, Result<(), Reason>)> {
        let tried = self.examine().await.into_iter();
        tried.map(|(relay, usable)| (relay, usable.map(|_| ()).map_err(|(reason, _)| reason))).collect()
    }

    /// Like [`try_out`](Self::try_out), with the cause beside each reason.
    pub(crate) async fn examine(&self) -> Vec<(String, Result<KeyStatus, (Reason, Option<ErrorCause>)>)> {
        let mut tried = Vec::with_capacity(self.relays.len());
        for relay in &self.relays {
            let checking = Session::check(&self.opener, relay, Instant::now() + self.total_timeout);
            let usable = match with_last_code(checking).await.0 {
                Ok(status) => Ok(status),
                Err(refused) if refused.cause == Some(ErrorCause::NoStartTls) => {
                    Err((Reason::declared(&NO_STARTTLS), refused.cause))
                }
                Err(refused) => Err((refused.reported_reason(), refused.reported_cause())),
            };
            tried.push((relay.to_string(), usable));
        }
        tried
    }

    /// Closes the idle connections in order. Connections made later are kept as before.
    pub async fn close(&self) {
        for connection in (0..self.relays.len()).flat_map(|relay| self.sharing.pool.shed(relay, usize::MAX)) {
            connection.quit().await;
        }
    }
}

impl std::fmt::Debug for Smtp {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Smtp").field("relays", &self.relays).finish_non_exhaustive()
    }
}
