//! Makes one attempt: sends a message once, through the first relay that accepts or refuses it.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::Duration;

use postrider_actors::{Outcome, Reason};
use tokio::time::{Instant, timeout_at};
use tokio_rustls::TlsConnector;

use super::budget::{NotAdmitted, Permit};
use super::config::{SmtpConfig, SmtpSetupError};
use super::connection::{Connection, Opener};
use super::judge::{Cause, Refused, Stage, is_of_the_session, judge, wants_mending};
use super::limit::{BULK_LIMIT, Limit, RELAY_BUSY};
use super::patience::{FixedTime, Pace, Patience, Priority};
use super::pool::PooledConnection;
use super::relay::{Relay, Security};
use super::resolver::Resolver;
use super::sharing::Sharing;
use super::standing::{Standing, TRIED_LAST};
use super::status::{NO_STARTTLS, Passing};
use super::wire;
use crate::channels::mail::Message;
use crate::model::tls_fault::TlsFault;
use crate::outbound::{NameFiles, tls};
use crate::queue::UNTIL_READABLE;
use crate::telemetry::metrics;

/// The fraction of an attempt's time that is reserved for the message and the answer to its final dot: one in so many.
const KEPT_FOR_THE_MESSAGE: u32 = 4;
/// The wait of a message whose turn did not come.
const WHILE_BUSY: Duration = Duration::from_secs(1);
/// The wait of bulk mail above the day's limit, which is counted by the hour.
const WHILE_CAPPED: Duration = Duration::from_secs(3600);

/// Hands messages to relays. Make one, and give each channel a clone: clones share their connections and each relay's
/// limits. Create and use it within one tokio runtime.
///
/// See [the module](super) for its guarantees.
#[derive(Clone)]
pub struct Smtp {
    relays: Vec<Relay>,
    opener: Arc<Opener>,
    sharing: Arc<Sharing>,
    standing: Arc<Standing>,
    total_timeout: Duration,
    per_second: Option<NonZeroU32>,
    bulk_per_day: Option<NonZeroU32>,
}

/// A message at one relay, with the time that it has there.
#[derive(Clone, Copy)]
struct Visit<'a> {
    relay: usize,
    message: &'a Message,
    patience: &'a dyn Patience,
    priority: Priority,
    /// A later relay is likely to accept the message now.
    has_other: bool,
    admit_by: Instant,
    begin_by: Instant,
    deadline: Instant,
}

/// The result of trying one relay.
enum Tried {
    /// The relay accepted or refused the message, or may have accepted it.
    Ended(Result<(), Refused>),
    /// The relay could not be used, the session ended before the message went out, or the relay refused the sender.
    Unusable(Reason, Pace),
    /// The relay works but can never accept this message.
    Unsuited(Reason),
    /// The relay was not asked, and may be after this time.
    Later(Reason, Duration),
    /// The relay works, but is at a limit. It may accept the message after this time.
    Limited(Reason, Duration),
}

/// Why the same relay is offered a message again.
enum Again {
    /// The kept connection had been closed, and no part of the message was sent.
    OverNewConnection,
    /// A new connection failed beside others that work.
    OverKeptConnection,
    AfterLimit(Limit, Reason),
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
            standing: Arc::new(Standing::new(config.relays.len())),
            relays: config.relays,
            opener: Arc::new(opener),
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
    /// The relays are tried in order, each with an equal share of the time that is left, until one accepts the message,
    /// refuses it, or may have accepted it. If none did, the reason is the first one that an operator has to fix (the
    /// login, TLS), or else that of the relay tried first. The message fails only if every relay was reached and none
    /// can ever accept it. It is deferred if a relay is at a limit, or if none had a connection free or took the login lately.
    pub async fn send(&self, message: &Message) -> Outcome {
        self.send_with(message, &FixedTime).await
    }

    /// Like [`send`](Self::send), in an attempt that can give a slow relay more time.
    pub(crate) async fn send_with(&self, message: &Message, patience: &dyn Patience) -> Outcome {
        let message = match wire::sendable(message) {
            Ok(message) => message,
            Err(reason) => return Outcome::failed(reason),
        };
        if let Some(reads) = patience.database() {
            self.sharing.start(reads);
        }
        let priority = patience.priority(message.bytes().len());
        let is_ready =
            |relay: &usize| !self.standing.has_failed(*relay) && !self.sharing.budgets[*relay].is_paused(priority);
        let deadline = Instant::now() + self.total_timeout;
        let begin_by = deadline - self.total_timeout / KEPT_FOR_THE_MESSAGE;
        let order = self.standing.order();
        let (mut unusable, mut unsuited): (Option<Reason>, Option<Reason>) = (None, None);
        // Late only if no relay may accept it sooner.
        let mut pace = Pace::Late;
        let (mut waits, mut is_limited) = (Vec::new(), false);
        for (tried, relay) in order.iter().enumerate() {
            let still_to_try = u32::try_from(order.len() - tried).unwrap_or(u32::MAX);
            let share = begin_by.saturating_duration_since(Instant::now()) / still_to_try;
            let visit = Visit {
                relay: *relay,
                message: &message,
                patience,
                priority,
                has_other: order[tried + 1..].iter().any(is_ready),
                // The other half is for opening a connection and for the envelope.
                admit_by: Instant::now() + share / 2,
                begin_by: Instant::now() + share,
                deadline,
            };
            match self.try_counted(visit).await {
                Tried::Ended(end) => {
                    self.note(*relay, end);
                    patience.set_pace(end.map_or_else(|refused| refused.pace(), |()| Pace::Usual));
                    return end.map_or_else(|refused| refused.outcome(), |()| Outcome::Succeeded);
                }
                Tried::Unusable(reason, soonest) => {
                    self.note_failure(*relay, reason);
                    if soonest == Pace::Usual {
                        pace = soonest;
                    }
                    if unusable.is_none_or(|known| wants_mending(reason) && !wants_mending(known)) {
                        unusable = Some(reason);
                    }
                }
                Tried::Later(reason, wait) => {
                    pace = Pace::Usual;
                    waits.push((reason, wait));
                }
                Tried::Limited(reason, wait) => {
                    is_limited = true;
                    waits.push((reason, wait));
                }
                Tried::Unsuited(reason) => {
                    self.standing.worked(*relay);
                    unsuited.get_or_insert(reason);
                }
            }
        }
        patience.set_pace(pace);
        // A spare relay that is down must not put mail into a backoff while it waits for its turn at one that works.
        match (unusable.filter(|_| !is_limited), waits.into_iter().min_by_key(|(_, wait)| *wait), unsuited) {
            (None, Some((reason, wait)), _) => Outcome::Deferred { reason, wait },
            (None, None, Some(reason)) => Outcome::failed(reason),
            (reason, ..) => judge(Stage::Session, reason.unwrap_or(Reason::Connection)),
        }
    }

    /// Opens a session with each relay, login included, and ends it. Returns each relay without its login, with the
    /// reason if it cannot be used. A relay that lacks STARTTLS has the kind `no_starttls`.
    pub async fn try_out(&self) -> Vec<(String, Result<(), Reason>)> {
        let mut tried = Vec::with_capacity(self.relays.len());
        for relay in &self.relays {
            let opening = self.opener.open(relay, Instant::now() + self.total_timeout);
            let (opened, (_, tls_fault)) = crate::outbound::with_last_code(opening).await;
            let usable = match opened {
                Ok(connection) => {
                    connection.quit().await;
                    Ok(())
                }
                Err(_) if tls_fault == Some(TlsFault::NoStartTls) => Err(Reason::declared(&NO_STARTTLS)),
                Err(reason) => Err(reason),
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

    /// Tries the relay, unless bulk mail has reached its limit for a day there.
    async fn try_counted(&self, visit: Visit<'_>) -> Tried {
        let shared = &self.sharing.shared[visit.relay];
        let mut counted = None;
        if let (Priority::Bulk | Priority::LargeBulk, Some(most), Some(reads)) =
            (visit.priority, self.bulk_per_day, visit.patience.database())
        {
            match shared.count_bulk(reads, most).await {
                Ok(Some(hour)) => counted = Some((reads, hour)),
                Ok(None) => return Tried::Limited(Reason::declared(&BULK_LIMIT), WHILE_CAPPED),
                Err(reason) => return Tried::Later(reason, UNTIL_READABLE),
            }
        }
        let tried = self.try_relay(visit).await;
        let may_have_it = matches!(tried, Tried::Ended(Ok(()) | Err(Refused { cause: Cause::Unanswered, .. })));
        if let Some((reads, hour)) = counted.filter(|_| !may_have_it) {
            shared.uncount_bulk(reads, hour).await;
        }
        tried
    }

    /// Waits until the stated rate allows a message.
    async fn turn(&self, visit: Visit<'_>) -> Result<(), Tried> {
        let (Some(per_second), Some(reads)) = (self.per_second, visit.patience.database()) else { return Ok(()) };
        match self.sharing.shared[visit.relay].turn(reads, per_second, visit.priority, visit.admit_by).await {
            Ok(false) => Err(Tried::Limited(Reason::declared(&RELAY_BUSY), WHILE_BUSY)),
            Err(reason) if !visit.priority.is_urgent() => Err(Tried::Later(reason, UNTIL_READABLE)),
            Ok(true) | Err(_) => Ok(()),
        }
    }

    /// Offers the message again and again while it meets limits that pass soon.
    async fn try_relay(&self, visit: Visit<'_>) -> Tried {
        let Visit { relay, patience, admit_by, .. } = visit;
        let place = self.sharing.budgets[relay].place(visit.priority, &wire::written(visit.message.to()));
        let (mut takes_kept, mut needs_turn, mut wait) = (true, true, WHILE_BUSY);
        loop {
            if needs_turn && let Err(tried) = self.turn(visit).await {
                return tried;
            }
            let idle = move || if takes_kept { self.sharing.pool.idle(relay) } else { 0 };
            let permit = match place.admit(admit_by, visit.has_other, idle).await {
                Ok(permit) => permit,
                Err(NotAdmitted::Failed(reason)) => return Tried::Unusable(reason, Pace::Usual),
                Err(NotAdmitted::NoLogin(reason, rest)) => return Tried::Later(reason, rest),
                Err(NotAdmitted::NoTurn(None)) => return Tried::Later(Reason::Timeout, wait),
                Err(NotAdmitted::NoTurn(Some(limit))) => {
                    let wait = if limit == Limit::Quota { patience.wait_at_limit() } else { wait };
                    return Tried::Limited(Reason::declared(limit.kind()), wait);
                }
            };
            let offered = self.offer(visit, permit, takes_kept).await;
            takes_kept = !matches!(offered, Err(Again::OverNewConnection));
            needs_turn = matches!(offered, Err(Again::AfterLimit(Limit::Rate, _)));
            match offered {
                Ok(tried) => return tried,
                Err(Again::OverNewConnection | Again::OverKeptConnection) => {}
                Err(Again::AfterLimit(limit, reason)) => {
                    // The relay has answered, so it does not have the message.
                    patience.set_pace(Pace::Usual);
                    wait = patience.wait_at_limit();
                    if matches!(limit, Limit::Quota | Limit::Logins) && self.standing.failed(relay) {
                        tracing::warn!(relay, %reason, "a mail relay is at its limit; mail goes to another relay or waits");
                    }
                    if limit == Limit::Quota || Instant::now() >= admit_by {
                        return Tried::Limited(reason, wait);
                    }
                }
            }
        }
    }

    /// Offers the message once, over a kept connection or else a new one. A relay that fell silent after its first
    /// reply, or refused the sender, is not asked again.
    async fn offer(&self, visit: Visit<'_>, mut permit: Permit<'_>, takes_kept: bool) -> Result<Tried, Again> {
        let relay = visit.relay;
        let kept = if takes_kept { self.kept(relay).await } else { None };
        let was_kept = kept.is_some();
        if !was_kept {
            let _ = timeout_at(visit.admit_by, self.sharing.closing[relay].one_has_ended()).await;
        }
        let lent = match kept {
            Some(kept) => kept,
            None => match self.opener.open(&self.relays[relay], visit.begin_by).await {
                Ok(connection) => {
                    metrics::count_relay_connection(relay);
                    PooledConnection::fresh(connection)
                }
                Err(reason) => return not_opened(permit, reason, self.sharing.pool.idle(relay)),
            },
        };
        permit.connected(!was_kept);
        let (end, is_alone) = self.transact(visit, permit, lent).await;
        if let Err(refused) = end
            && let Some(limit) = refused.limit()
        {
            if is_alone {
                visit.patience.set_pace(Pace::Usual);
                return Ok(Tried::Limited(refused.reason, visit.patience.wait_at_limit()));
            }
            return Err(Again::AfterLimit(limit, refused.reason));
        }
        let tried = tried(end);
        let was_closed = matches!(end, Err(Refused { cause: Cause::Stale, .. }))
            || matches!(tried, Tried::Unusable(reason, Pace::Usual) if reason != Reason::Timeout);
        if was_kept && was_closed { Err(Again::OverNewConnection) } else { Ok(tried) }
    }

    async fn kept(&self, relay: usize) -> Option<PooledConnection<Connection>> {
        let taken = self.sharing.pool.take(relay);
        for connection in taken.expired {
            connection.quit().await;
        }
        taken.usable
    }

    /// Runs one transaction. Afterwards the connection is kept, ended with QUIT or dropped. The flag is true if the message
    /// met a limit that other mail does not meet.
    async fn transact(
        &self,
        visit: Visit<'_>,
        permit: Permit<'_>,
        mut lent: PooledConnection<Connection>,
    ) -> (Result<(), Refused>, bool) {
        let Visit { relay, message, patience, begin_by, deadline, .. } = visit;
        let transacting = lent.connection.transact(message, begin_by, deadline, &self.opener.stages, patience);
        let end = self.watched(relay, deadline, transacting).await;
        let is_alone = end.is_err_and(|refused| permit.is_alone_with(refused));
        match end {
            Ok(()) => permit.accepted(),
            Err(_) if is_alone => {}
            // Some relays count connections only while they carry a message, such as Exchange.
            Err(Refused { cause: Cause::Passing(Passing::Limit(limit)), reason, .. }) => permit.met(limit, reason, 0),
            // An early 421 only means that the connection was idle for too long or has carried enough.
            Err(Refused { cause: Cause::Stale, .. }) if lent.was_kept() => {}
            Err(Refused { reason: Reason::Code(code), .. }) if matches!(code.get(), 421 | 432) => {
                permit.was_one_too_many(self.sharing.pool.idle(relay));
            }
            Err(_) => {}
        }
        if lent.connection.can_go_on() {
            let is_surplus = permit.is_surplus(self.sharing.pool.idle(relay));
            match if is_surplus { Some(lent.connection) } else { self.sharing.pool.give_back(relay, lent) } {
                Some(done) if !is_surplus && permit.are_connections_limited() => {
                    self.sharing.closing[relay].begin(done);
                }
                Some(done) => done.quit().await,
                None => {}
            }
        }
        (end, is_alone)
    }

    /// Lets other messages try the relay last while it takes longer than usual for this one.
    async fn watched<T>(&self, relay: usize, usual: Instant, transacting: impl Future<Output = T>) -> T {
        let mut transacting = std::pin::pin!(transacting);
        let mut until = usual;
        loop {
            if let Ok(end) = timeout_at(until, &mut transacting).await {
                return end;
            }
            if self.standing.failed(relay) {
                tracing::info!(relay, "a mail relay is slow to take a message; until it has, it is tried last");
            }
            until = Instant::now() + TRIED_LAST / 2;
        }
    }

    /// Remembers how a transaction ended. A relay that broke it off is tried last, like one that could not be used.
    fn note(&self, relay: usize, end: Result<(), Refused>) {
        match end {
            Err(Refused { reason, .. }) if is_of_the_session(reason) => self.note_failure(relay, reason),
            _ => self.standing.worked(relay),
        }
    }

    fn note_failure(&self, relay: usize, reason: Reason) {
        if self.standing.failed(relay) {
            let cause = crate::outbound::last_tls_fault().filter(|_| reason == Reason::Tls).map(|fault| fault.words());
            tracing::warn!(relay, %reason, cause, "a mail relay failed; for 30 s the other relays are tried first");
        }
    }
}

fn not_opened(permit: Permit<'_>, reason: Reason, idle: usize) -> Result<Tried, Again> {
    if let Some(limit) = Limit::of_session(reason) {
        permit.met(limit, reason, idle);
        return Err(Again::AfterLimit(limit, reason));
    }
    if matches!(reason, Reason::Code(_) | Reason::Connection | Reason::Tls | Reason::Timeout)
        && permit.was_one_too_many(idle)
    {
        return Err(Again::OverKeptConnection);
    }
    permit.failed(reason);
    Ok(Tried::Unusable(reason, Pace::Usual))
}

fn tried(end: Result<(), Refused>) -> Tried {
    match end {
        Err(Refused { stage: Stage::Session, reason, .. }) => Tried::Unsuited(reason),
        Err(refused) if refused.is_of_the_sender() => Tried::Unusable(refused.reason, refused.pace()),
        Err(Refused { stage: Stage::Envelope, reason, .. }) if is_of_the_session(reason) => {
            Tried::Unusable(reason, Pace::Usual)
        }
        end => Tried::Ended(end),
    }
}

impl std::fmt::Debug for Smtp {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Smtp").field("relays", &self.relays).finish_non_exhaustive()
    }
}
