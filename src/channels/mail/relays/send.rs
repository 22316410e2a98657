//! Makes one attempt: sends a message once, through the first relay that accepts it.

use std::hash::{BuildHasher, RandomState};
use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use postrider_actors::internal::with_own_report;
use postrider_actors::{Outcome, Reason};
use tokio::time::Instant;
use tokio_rustls::TlsConnector;

use super::api::{DeniedTrackingOverrides, KeyStatus};
use super::borrowing::LoanRole;
use super::config::{SmtpConfig, SmtpSetupError};
use super::configured_rate::ConfiguredRate;
use super::deadline::AttemptDeadline;
use super::judge::RefusalVerdict;
use super::relay::{Relay, Security};
use super::relay_attempt::{RelayAttempt, RelayOutcome};
use super::relay_order::RelayOrder;
use super::resolver::Resolver;
use super::session::RelaySession;
use super::sharing::{ReplicaCoordinator, budget_names};
use super::smtp::connection::RelayConnector;
use super::smtp::token_login::TokenLogin;
use super::timing::{AttemptContext, FixedDeadlineContext, MailProfile};
use super::wire;
use crate::channels::mail::Message;
use crate::model::cause::ErrorCause;
use crate::model::error_kinds::NO_STARTTLS;
use crate::outbound::{NameFiles, set_enhanced_status, set_last_cause, tls};
use crate::telemetry::metrics::{self, RelayList};

/// A mail that waits no longer than this for its turn at one relay skips the relays that have just failed.
const MAX_WAIT_TO_SKIP_FAILED_RELAYS: Duration = Duration::from_secs(60);

/// Hands messages to relays. Make one, and give each channel a clone: clones share their connections and each relay's
/// limits. Create and use it within one tokio runtime.
///
/// Most hosts never build one, because [`Postrider::builder`] does.
///
/// See [the module](crate::channels::mail::smtp) for its guarantees.
///
#[doc = embed_link!("Postrider::builder")]
#[derive(Clone)]
pub struct Smtp {
    pub(super) relays: Vec<Relay>,
    pub(super) list: RelayList,
    pub(super) connector: Arc<RelayConnector>,
    pub(super) coordinator: Arc<ReplicaCoordinator>,
    pub(super) relay_order: Arc<RelayOrder>,
    /// The attempts other than bulk mail, also those of clones with other relays.
    pub(super) urgent_in_flight: Arc<AtomicUsize>,
    hasher: RandomState,
    total_timeout: Duration,
    pub(super) rate: ConfiguredRate,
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

        let token_logins = Vec::from_iter(config.relays.iter().filter_map(TokenLogin::new));
        let issuers = token_logins.iter().map(|login| &login.issuer);
        let servers = Vec::from_iter(config.relays.iter().chain(issuers).cloned());
        let wants_tls = servers.iter().any(|server| server.security() != Security::Plain);
        let tls = if wants_tls || config.extra_roots.is_some() {
            Some(tls::client_config(config.extra_roots.as_deref())?)
        } else {
            None
        };

        let resolver = Resolver::new(config.name_server, files, &servers);
        let connector = RelayConnector {
            resolver,
            tls_connector: tls.map(|tls| TlsConnector::from(Arc::new(tls))),
            helo: config.helo,
            stage_timeouts: config.stage_timeouts,
            denied_overrides: DeniedTrackingOverrides::default(),
            token_logins,
        };

        Ok(Self {
            coordinator: Arc::new(ReplicaCoordinator::new(budget_names(&config.relays), config.connections)),
            relay_order: Arc::new(RelayOrder::new(config.relays.len())),
            relays: config.relays,
            list: RelayList::Main,
            connector: Arc::new(connector),
            urgent_in_flight: Arc::default(),
            hasher: RandomState::new(),
            total_timeout: config.total_timeout,
            rate: ConfiguredRate::default(),
            bulk_per_day: None,
        })
    }

    /// Lets the channels of all replicas together send each relay at most `per_second` messages in a second, and
    /// `bulk_per_day` of the channel `announcement` in any 24 hours. The database keeps the counts, so a direct call of
    /// [`send`](Self::send) is not limited.
    pub fn with_limits(self, per_second: Option<NonZeroU32>, bulk_per_day: Option<NonZeroU32>) -> Self {
        Self { rate: ConfiguredRate { per_second, ..self.rate }, bulk_per_day, ..self }
    }

    /// Lets the channels of all replicas together send each relay at most `per_minute` messages in any minute, evenly
    /// spaced. If [`with_limits`](Self::with_limits) states a rate too, the slower one counts. A direct call of
    /// [`send`](Self::send) is not limited.
    pub fn with_limit_per_minute(self, per_minute: Option<NonZeroU32>) -> Self {
        Self { rate: ConfiguredRate { per_minute, ..self.rate }, ..self }
    }

    /// A client that knows only the relays at `positions`, so the first of them is no spare.
    ///
    /// Each budget keeps its name. So two accounts at one server share no rate, and a relay that is in two lists is
    /// shared as it is between replicas.
    #[cfg(feature = "embed")]
    pub(crate) fn select_relays(&self, positions: &[usize], list: RelayList) -> Self {
        let all_names = budget_names(&self.relays);
        let names = positions.iter().map(|position| all_names[*position].clone()).collect();
        Self {
            relays: positions.iter().map(|position| self.relays[*position].clone()).collect(),
            list,
            coordinator: Arc::new(ReplicaCoordinator::new(names, self.coordinator.pool.limits)),
            relay_order: Arc::new(RelayOrder::new(positions.len())),
            ..self.clone()
        }
    }

    pub(crate) fn init_metrics(&self) {
        metrics::init_relay_counters(self.list, self.relays.len());
    }

    /// Sends a message once. Dropping the future ends the attempt and closes its connection.
    ///
    /// The relays are tried in order until one accepts the message, may have accepted it, or refuses this very message.
    /// If none did, the reason is the first one that an operator has to fix (the login, TLS), or else that of the relay
    /// tried first. The message fails only at a permanent refusal of its own, or if it fits no relay. It is deferred if
    /// a relay is at a limit, or if none had a connection free or took the login lately.
    pub async fn send(&self, message: &Message) -> Outcome {
        self.send_with_context(message, &FixedDeadlineContext).await
    }

    /// Like [`send`](Self::send), in an attempt that can give a slow relay more time.
    pub(crate) async fn send_with_context(&self, message: &Message, context: &dyn AttemptContext) -> Outcome {
        let message = match wire::ensure_sendable(message) {
            Ok(message) => message,
            Err(reason) => return Outcome::failed(reason),
        };

        if let Some(reads) = context.database() {
            self.coordinator.ensure_polling(reads);
        }

        let deadline = AttemptDeadline::start(context, self.total_timeout);
        // Bulk mail may borrow a connection that urgent mail leaves idle. It then gives its own slot to the next mail.
        let loan_role = LoanRole::begin(self, message.bytes().len(), context);
        let result = tokio::select! {
            biased;
            result = self.try_each_relay(&message, &deadline) => result,
            never = deadline.keep_extending() => never,
            never = loan_role.release_slot_when_granted(context) => never,
        };
        if matches!(result, RelayOutcome::Accepted) {
            loan_role.observe_acceptance();
        }

        let (outcome, cause) = match result {
            RelayOutcome::Accepted => (Outcome::Succeeded, None),
            RelayOutcome::Deferred(reason, cause, wait) => (Outcome::Deferred { reason, wait }, cause),
            RelayOutcome::LoginPaused(error, wait) => {
                (Outcome::Deferred { reason: error.reported_reason(), wait }, error.reported_cause())
            }
            RelayOutcome::DeferredWithoutFailover(reason, wait) => (Outcome::Deferred { reason, wait }, None),
            RelayOutcome::Refused(error, RefusalVerdict::Bounce | RefusalVerdict::UnsupportedMessage) => {
                (Outcome::failed(error.reported_reason()), error.reported_cause())
            }
            RelayOutcome::Refused(error, _) => {
                context.set_retry_pace(error.retry_pace(context.info().is_bulk));
                (Outcome::retry(error.reported_reason()), error.reported_cause())
            }
        };
        set_last_cause(cause);
        set_enhanced_status(if let RelayOutcome::Refused(error, _) = result { error.status } else { None });
        outcome
    }

    /// Offers the message to one relay after another, until one settles the attempt. If none does, returns the result
    /// with the least rank. A spare is any relay but the first in the operator's list.
    async fn try_each_relay(&self, message: &Message, deadline: &AttemptDeadline<'_>) -> RelayOutcome {
        let info = deadline.context.info();
        let recipient = message.to().to_string();
        let domain = recipient.rsplit('@').next().map(str::to_ascii_lowercase);
        let mail =
            info.mail_profile(message.bytes().len(), self.hasher.hash_one(recipient), self.hasher.hash_one(domain));

        let order = self.relay_order.order();
        let mut results = Vec::new();
        let mut refusing_spare = None;
        for (nth, &relay) in order.iter().enumerate() {
            // `relay` is a position in the operator's list, which `order` need not follow.
            let is_behind_refusing_spare = refusing_spare.is_some_and(|spare| relay > spare);
            // Mail that only waits for its turn comes back often, and would ask a failing relay each time.
            if is_behind_refusing_spare || (comes_back_soon(&results) && self.relay_order.is_demoted(relay)) {
                continue;
            }

            let later = &order[nth + 1..];
            let ready_later = later.iter().filter(|other| self.is_ready(**other, &mail)).count();
            let attempt = RelayAttempt {
                smtp: self,
                relay,
                budget: &self.coordinator.budgets[relay],
                message,
                deadline,
                mail,
                time_budget: self.time_budget(deadline, info.can_extend, later.len(), ready_later),
                has_fallback: ready_later > 0,
            };

            match attempt.run().await {
                // A spare that is set up wrongly refuses every mail, and an earlier relay may still accept this one.
                RelayOutcome::Refused(error, RefusalVerdict::Bounce | RefusalVerdict::Retry)
                    if is_standing_in(relay, &results) && error.code().is_some() && !error.is_about_mailbox() =>
                {
                    refusing_spare = Some(relay);
                    results.push(RelayOutcome::Refused(error, RefusalVerdict::Retry));
                }
                result @ (RelayOutcome::Accepted
                | RelayOutcome::Refused(_, RefusalVerdict::Bounce | RefusalVerdict::Retry)
                | RelayOutcome::DeferredWithoutFailover(..)) => {
                    return result;
                }
                // Our own database has failed or was too slow, which is no reason to use a spare.
                result @ RelayOutcome::Deferred(Reason::Database, ..) => {
                    results.push(result);
                    break;
                }
                result => results.push(result),
            }
        }

        let best = results.into_iter().min_by_key(RelayOutcome::rank);
        best.unwrap_or(RelayOutcome::Deferred(Reason::Connection, None, Duration::ZERO))
    }

    /// Whether the relay is likely to accept the mail now.
    fn is_ready(&self, relay: usize, mail: &MailProfile) -> bool {
        !self.relay_order.has_failed(relay)
            && !self.coordinator.budgets[relay].admission().is_paused(mail, Instant::now())
    }

    /// One relay's share of the attempt's time, if `later` relays come after it and `ready_later` of them are ready.
    fn time_budget(
        &self,
        deadline: &AttemptDeadline<'_>,
        can_extend: bool,
        later: usize,
        ready_later: usize,
    ) -> Duration {
        let share = |time: Duration, others: usize| time / u32::try_from(others + 1).unwrap_or(u32::MAX);
        if can_extend {
            share(self.total_timeout, ready_later)
        } else {
            // With a fixed time, even a relay that has failed needs a part of it.
            share(deadline.latest_send_start() - Instant::now(), later)
        }
    }

    /// Opens a session with each relay, login included, and ends it. Returns each relay without its login, with the
    /// reason if it cannot be used. A relay that lacks STARTTLS has the kind `no_starttls`. An API gets a request that
    /// checks the key and sends no mail. It counts as usable if its response says nothing about the key.
    pub async fn try_out(&self) -> Vec<(String, Result<(), Reason>)> {
        let results = self.check_relays().await.into_iter();
        results.map(|(relay, usable)| (relay, usable.map(|_| ()).map_err(|(reason, _)| reason))).collect()
    }

    /// Like [`try_out`](Self::try_out), with the cause beside each reason.
    pub(crate) async fn check_relays(&self) -> Vec<(String, Result<KeyStatus, (Reason, Option<ErrorCause>)>)> {
        let mut results = Vec::with_capacity(self.relays.len());
        for relay in &self.relays {
            let checking = RelaySession::check(&self.connector, relay, Instant::now() + self.total_timeout);
            let (checked, _) = with_own_report(checking).await;
            let usable = match checked {
                Ok(status) => Ok(status),
                Err(error) if error.cause == Some(ErrorCause::NoStartTls) => {
                    Err((Reason::declared(&NO_STARTTLS), error.cause))
                }
                Err(error) => Err((error.reported_reason(), error.reported_cause())),
            };
            results.push((relay.to_string(), usable));
        }
        results
    }

    /// Closes the idle connections in order. Connections made later are kept as before.
    pub async fn close(&self) {
        for connection in (0..self.relays.len()).flat_map(|relay| self.coordinator.pool.evict(relay, usize::MAX)) {
            connection.quit().await;
        }
    }
}

/// Whether one of the relays tried so far has only made the mail wait a short time for its turn.
fn comes_back_soon(results: &[RelayOutcome]) -> bool {
    results.iter().filter_map(RelayOutcome::throttled_delay).any(|wait| wait <= MAX_WAIT_TO_SKIP_FAILED_RELAYS)
}

/// Whether `relay` stands in for one that is listed before it and may accept the message later. A relay that cannot
/// carry the message never will.
fn is_standing_in(relay: usize, results: &[RelayOutcome]) -> bool {
    let listed_before = relay;
    let unfit =
        results.iter().filter(|result| matches!(result, RelayOutcome::Refused(_, RefusalVerdict::UnsupportedMessage)));
    unfit.count() < listed_before
}

impl std::fmt::Debug for Smtp {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Smtp").field("relays", &self.relays).finish_non_exhaustive()
    }
}
