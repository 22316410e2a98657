//! Explains in words why a delivery is in its present state.

use chrono::{DateTime, TimeDelta, Utc};
use postrider_actors::{ChannelPolicy, DeliveryId, Reason, Status};
use sqlx::PgConnection;
use uuid::Uuid;

use crate::model::diagnosis::Diagnosis;
use crate::model::hold::HoldKind;
use crate::model::not_sent;
use crate::model::policy::BUILT_IN_FOR_PEOPLE;
use crate::queue::inspect::messages::{ago, at, error_in_words};
use crate::queue::inspect::trouble::single::diagnose;
use crate::queue::scheduler::LARGE;
use crate::queue::sql::{
    cause, is_ready, marked_attempts, owners_attempts, was_asked_to_wait, was_cancelled_by_postrider,
};

/// A delivery that has been due for longer than this should have been claimed.
const LATE: TimeDelta = TimeDelta::seconds(30);
/// The most entries of the due index that are searched for an attempt under way, and the most deliveries of a key that
/// are counted.
const LOOKED_AT: i64 = 1_000;

/// The error of a [`Why::Backoff`] of the whole owner. The enum is released and exhaustive, so it cannot have a new variant.
const RECEIVER_FAILING: &str = "receiver_failing";

/// One reason. Several may hold at once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Why {
    /// The receiver has it since this time.
    Succeeded(DateTime<Utc>),
    /// It was cancelled at this time, for this kind of reason; `None`: by an operator.
    ///
    /// A delivery that succeeded without a send has this reason too, because its receiver got nothing.
    Cancelled(DateTime<Utc>, Option<String>),
    /// It failed at this time with this error, and stays so until an operator retries or cancels it.
    Failed(DateTime<Utc>, Option<String>),
    /// This many others of its key wait for it. Up to 1,000 are counted.
    HoldsBack(i64),
    /// An attempt is under way, and its lease ends at this time.
    UnderWay(DateTime<Utc>),
    /// The lease ended at this time with no outcome recorded: the process died or lost the database. The delivery is
    /// sent again.
    LeaseEnded(DateTime<Utc>),
    /// It waits behind this many deliveries of its key, and this is the first of them. The reasons that follow are
    /// about that one. A mail that waits for an earlier one to its person has this reason too, with a count of 1.
    Behind(DeliveryId, i64),
    /// The owner or the whole channel is held since this time, by the named operator or by the customer.
    Held(DateTime<Utc>, String),
    /// The owner is held automatically, because the receiver is gone or keeps failing. The fields are the start of the
    /// hold and, if it is probed, the time of the next probe.
    ReceiverDead(DateTime<Utc>, Option<DateTime<Utc>>),
    /// The receiver asked for a wait until this time.
    AskedToWait(DateTime<Utc>),
    /// It waits for its owner's turn. This many attempts of the owner are under way.
    OwnersTurn(i64),
    /// Another delivery of its key was cancelled during an attempt. The key waits until this time, when the attempt's
    /// lease ends.
    KeyRests(DateTime<Utc>),
    /// It is tried again at this time, after this many attempts. The last one ended with this error.
    ///
    /// With 0 attempts and the error `receiver_failing`, it is due but its owner is paused, because the receiver fails
    /// every attempt. The time is then that of the next probe.
    Backoff(DateTime<Utc>, i32, String),
    /// It must not be sent before this time.
    Delayed(DateTime<Utc>),
    /// It has been claimable since this time.
    Due(DateTime<Utc>),
    /// It has long been due, but no delivery of its channel is being attempted.
    NobodyServes(String),
    /// It fails unsent at this time if it still waits, because of its channel's MAX_AGE or its own.
    Expires(DateTime<Utc>),
}

impl Why {
    /// The reason as a sentence, with times also relative to `now`. The only text in it that comes from the host is an
    /// operator's name.
    pub fn sentence(&self, now: DateTime<Utc>) -> String {
        let when = |time: &DateTime<Utc>| format!("{} ({})", ago(*time, now), at(*time));
        match self {
            Self::Succeeded(since) => format!("Delivered {}.", when(since)),
            Self::Cancelled(since, None) => format!("Cancelled by an operator {}.", when(since)),
            Self::Cancelled(since, Some(error)) if not_sent::meaning(error).is_some() => {
                format!("Not sent: {}. It ended as succeeded {}.", error_in_words(error), when(since))
            }
            Self::Cancelled(since, Some(error)) => format!("Cancelled {}: {}.", when(since), error_in_words(error)),
            Self::Failed(since, error) => {
                let error = error.as_deref().map_or_else(|| "no error was recorded".to_owned(), error_in_words);
                format!("Failed {}: {error}. It is not sent again until an operator retries it.", when(since))
            }
            Self::HoldsBack(1) => "It blocks its ordering key: 1 delivery waits behind it.".to_owned(),
            Self::HoldsBack(count) => {
                format!("It blocks its ordering key: {} deliveries wait behind it.", bounded(*count))
            }
            Self::UnderWay(until) => format!("Being sent now. Its lease ends {}.", when(until)),
            Self::LeaseEnded(since) => {
                format!("The last attempt's lease expired {} without an outcome, so it is sent again.", when(since))
            }
            Self::Behind(head, 1) => {
                format!(
                    "Waits behind another delivery with the same ordering key or recipient, {head}. About that one:"
                )
            }
            Self::Behind(head, count) => {
                let before = bounded(*count);
                format!(
                    "Waits behind {before} deliveries with the same ordering key. The first is {head}. About that one:"
                )
            }
            Self::Held(since, by) => {
                format!("It was held by {by} {}. It waits until it is released.", when(since))
            }
            Self::ReceiverDead(since, next) => {
                let next = match next {
                    Some(next) if *next > now => format!(" The next test is {}.", when(next)),
                    Some(_) => " The next delivery that is due tests it.".to_owned(),
                    None => " It waits until it is released.".to_owned(),
                };
                format!(
                    "Its owner was held automatically {}: the receiver is gone or keeps failing.{next}",
                    when(since)
                )
            }
            Self::AskedToWait(until) => {
                format!("The receiver asked for a wait (Retry-After). Sending starts again {}.", when(until))
            }
            Self::OwnersTurn(0) => "Waits for its owner's turn.".to_owned(),
            Self::OwnersTurn(count) => {
                format!("Waits for its owner's turn: {} of the owner's deliveries are being sent.", bounded(*count))
            }
            Self::KeyRests(until) => {
                let until = when(until);
                format!(
                    "A delivery with the same ordering key was cancelled during an attempt and may still arrive. \
                     The key continues {until}."
                )
            }
            Self::Backoff(until, _, error) if *error == Reason::ReceiverPaused.to_string() => {
                format!("Waits because its receiver is paused. It is looked at again {}.", when(until))
            }
            Self::Backoff(_, 0, error) if error == RECEIVER_FAILING => {
                "Its receiver fails every attempt, so it gets one delivery a second. The others follow when one succeeds."
                    .to_owned()
            }
            Self::Backoff(until, attempts, error) => {
                let error = error_in_words(error);
                format!("Attempt {attempts} did not succeed: {error}. The next attempt is {}.", when(until))
            }
            Self::Delayed(until) => format!("Delayed on purpose. It is due {}.", when(until)),
            Self::Due(since) => format!("Due {}. The next free sender takes it.", when(since)),
            Self::NobodyServes(channel) => {
                format!("No delivery of channel {channel} is being sent: no replica serves the channel, or all hang.")
            }
            Self::Expires(at) if *at > now => {
                format!("This delivery reaches its maximum age {}. If it still waits then, it fails unsent.", when(at))
            }
            Self::Expires(at) => {
                format!("This delivery passed its maximum age {}. The next claim fails it unsent.", when(at))
            }
        }
    }

    /// The details that the reason adds to a diagnosis that already names the trouble: times, counts and other deliveries.
    fn detail(&self, now: DateTime<Utc>) -> Option<String> {
        let when = |time: &DateTime<Utc>| format!("{} ({})", ago(*time, now), at(*time));
        Some(match self {
            Self::Failed(since, _) => {
                format!("Failed {}. It is not sent again until an operator retries it.", when(since))
            }
            Self::Held(since, _) | Self::ReceiverDead(since, None) => {
                format!("The hold began {}. It waits until it is released.", when(since))
            }
            Self::ReceiverDead(_, Some(next)) if *next > now => format!("The next test is {}.", when(next)),
            Self::AskedToWait(until) => format!("Sending starts again {}.", when(until)),
            Self::Backoff(_, 0, error) if error == RECEIVER_FAILING => {
                "Postrider sends one delivery a second there. The others follow when one succeeds.".to_owned()
            }
            Self::Backoff(until, 1.., _) => format!("The next attempt is {}.", when(until)),
            Self::Due(since) => format!("It has been due since {}.", at(*since)),
            Self::ReceiverDead(..) | Self::NobodyServes(_) | Self::OwnersTurn(0) => return None,
            _ => self.sentence(now),
        })
    }

    /// The other delivery that the reason refers to.
    pub const fn other(&self) -> Option<DeliveryId> {
        match self {
            Self::Behind(head, _) => Some(*head),
            _ => None,
        }
    }
}

fn bounded(count: i64) -> String {
    if count >= LOOKED_AT { "1,000 or more".to_owned() } else { count.to_string() }
}

#[derive(sqlx::FromRow)]
struct Standing {
    channel: String,
    status: String,
    status_since: DateTime<Utc>,
    owner: String,
    ordering_key: Option<String>,
    ordinal: Option<i64>,
    claimable: bool,
    in_lane: bool,
    claimed: bool,
    due_at: DateTime<Utc>,
    attempt: i32,
    attempts_at_retry: i32,
    last_error: Option<String>,
    stored_error: Option<String>,
    max_age_millis: Option<i64>,
    expires_at: Option<DateTime<Utc>>,
    cancelled_by_postrider: bool,
    is_replaced: bool,
    key_held_until: Option<DateTime<Utc>>,
    held_since: Option<DateTime<Utc>>,
    held_by: Option<String>,
    hold_kind: Option<HoldKind>,
    is_probed: bool,
    turn_at: Option<DateTime<Utc>>,
    was_asked_to_wait: bool,
    is_failing: bool,
    now: DateTime<Utc>,
}

/// Explains why a delivery is where it is, with the most important reason first, and returns the time at which that was
/// true. Returns `None` if there is no such delivery. The maximum age is what a running process declared, or that of
/// `policies` if none has. Only indexes are read, and a bounded number of entries.
///
/// # Errors
/// The database failed.
pub async fn explain(
    connection: &mut PgConnection,
    id: DeliveryId,
    policies: &[ChannelPolicy],
) -> Result<Option<(DateTime<Utc>, Vec<Why>)>, sqlx::Error> {
    let Some(standing) = look(&mut *connection, id.as_uuid()).await? else { return Ok(None) };
    let mut reasons = Vec::new();
    let head = standing.reasons(&mut *connection, &mut reasons).await?;
    // The first delivery may be gone by now. Then the next call explains this one anew.
    if let Some(head) = head
        && let Some(head) = look(&mut *connection, head).await?
    {
        head.reasons(&mut *connection, &mut reasons).await?;
    }
    let known = || policies.iter().find(|policy| policy.name.as_str() == standing.channel);
    let max_age = match standing.max_age_millis {
        Some(millis) => TimeDelta::try_milliseconds(millis),
        None => known().and_then(|policy| TimeDelta::from_std(policy.max_age).ok()),
    };
    let held = reasons.iter().any(|why| matches!(why, Why::Held(..) | Why::ReceiverDead(_, None)));
    let by_channel = max_age.filter(|_| !held).map(|max_age| standing.status_since + max_age);
    let expires_at = by_channel.into_iter().chain(standing.expires_at).min();
    let waits = standing.status == Status::Pending.as_str() && !standing.is_replaced;
    let is_due = matches!(reasons.first(), Some(Why::Due(_) | Why::OwnersTurn(_)));
    if is_due
        && expires_at.is_none_or(|at| at > standing.now)
        && let Some(earlier) = earlier_mail(&mut *connection, id.as_uuid()).await?
        && let Some(its) = look(&mut *connection, earlier).await?
    {
        reasons = vec![Why::Behind(DeliveryId::from_uuid(earlier), 1)];
        its.reasons(connection, &mut reasons).await?;
    }
    reasons.extend(expires_at.filter(|_| waits).map(Why::Expires));
    Ok(Some((standing.now, reasons)))
}

/// Why a delivery is where it is, as the admin page and the command line show it.
#[derive(Debug, Clone)]
pub struct Explanation {
    /// The reason that lists and the summary give too.
    pub diagnosis: Diagnosis,
    /// The first is the diagnosis, if that names a trouble.
    pub lines: Vec<Line>,
    /// The time at which this was true.
    pub now: DateTime<Utc>,
}

/// A part of an [`Explanation`].
#[derive(Debug, Clone)]
pub struct Line {
    /// One or two sentences.
    pub text: String,
    /// The other delivery that the text names.
    pub other: Option<DeliveryId>,
    /// The text is about the delivery that an earlier line has named.
    pub is_about_other: bool,
}

/// Like [`explain`], in sentences.
///
/// # Errors
/// The database failed.
pub async fn explanation(
    connection: &mut PgConnection,
    id: DeliveryId,
    policies: &[ChannelPolicy],
) -> Result<Option<Explanation>, sqlx::Error> {
    let diagnosis = diagnose(&mut *connection, &[id.as_uuid()]).await?.into_values().next();
    let Some((diagnosis, (now, reasons))) = diagnosis.zip(explain(connection, id, policies).await?) else {
        return Ok(None);
    };
    // A deferral is no attempt, although it has the form of a backoff.
    let is_named = diagnosis.is_trouble() || diagnosis.label == "deferred";
    let first = Line { text: diagnosis.sentence.clone(), other: None, is_about_other: false };
    let (mut lines, mut is_about_other) = (Vec::from_iter(is_named.then_some(first)), false);
    for why in reasons {
        is_about_other &= !matches!(why, Why::Expires(_));
        let is_said = is_named && (!is_about_other || diagnosis.label == "blocked");
        let text = if is_said { why.detail(now) } else { Some(why.sentence(now)) };
        lines.extend(text.map(|text| Line { text, other: why.other(), is_about_other }));
        is_about_other |= why.other().is_some();
    }
    Ok(Some(Explanation { diagnosis, lines, now }))
}

/// The earlier mail to the same person that keeps this one from being claimed. The lease is unknown here, so the wait of 2 s for
/// a new attempt counts as the owner's turn.
async fn earlier_mail(connection: &mut PgConnection, id: Uuid) -> Result<Option<Uuid>, sqlx::Error> {
    let earlier = sqlx::query_scalar(
        "select postrider.earlier_mail(of_channel => d.channel, of_owner => d.owner, recorded => d.created_at,
                                       lease => null, large => $2, is_claim => false)
           from postrider.deliveries d
          where d.id = $1 and d.channel = any ($3)",
    );
    Ok(earlier.bind(id).bind(LARGE).bind(BUILT_IN_FOR_PEOPLE).fetch_optional(connection).await?.flatten())
}

async fn look(connection: &mut PgConnection, id: Uuid) -> Result<Option<Standing>, sqlx::Error> {
    sqlx::query_as(concat!(
        "select d.channel, d.status, d.owner,
                case when d.status = 'pending' then (select a from postrider.age_start(since => d.status_since, channel => d.channel, owner => d.owner) a)
                     else d.status_since end as status_since,
                d.ordering_key, d.ordinal, d.claimable or d.claim_token is not null as claimable,
                d.parked and not d.claimable as in_lane, d.claim_token is not null as claimed, d.due_at, d.attempt,
                d.attempts_at_retry, d.last_error as stored_error,
                -- The channel's own error kinds are shown with the meaning that it declared.
                coalesce((c.errors ->> d.last_error) || ' (' || d.last_error || ')',
                         case when d.last_error = 'tls' then ", cause!(), " end, d.last_error) as last_error,
                (extract(epoch from c.max_age) * 1000)::bigint as max_age_millis, d.expires_at,
                ", was_cancelled_by_postrider!(), " as cancelled_by_postrider,
                exists (select from postrider.postponed_cancels p where p.delivery = d.id) as is_replaced,
                nullif(o.held_until, '-infinity') as key_held_until, coalesce(h.held_since, c.held_since) as held_since,
                case when h.owner is null then c.held_by else h.held_by end as held_by, h.kind as hold_kind,
                h.is_probed is true as is_probed,
                l.turn_at, ", was_asked_to_wait!(), " is true as was_asked_to_wait, 
                postrider.lane_state(l) = 'paused' as is_failing, pg_catalog.statement_timestamp() as now
           from postrider.deliveries d
           left join postrider.channels c on c.name = d.channel
           left join postrider.delivery_orderings o on o.channel = d.channel and o.ordering_key = d.ordering_key
           left join postrider.delivery_holds h on h.channel = d.channel and h.owner = d.owner
           left join postrider.delivery_lanes l on l.channel = d.channel and l.owner = d.owner
          where d.id = $1",
    ))
    .bind(id)
    .fetch_optional(connection)
    .await
}

impl Standing {
    /// Adds the reasons of this delivery. If it waits behind the first one of its key, returns that one.
    async fn reasons(&self, connection: &mut PgConnection, to: &mut Vec<Why>) -> Result<Option<Uuid>, sqlx::Error> {
        let error = self.last_error.clone();
        match self.status.as_str() {
            "succeeded" if error.is_some() => to.push(Why::Cancelled(self.status_since, self.stored_error.clone())),
            "succeeded" => to.push(Why::Succeeded(self.status_since)),
            // An error that an attempt left behind is not the reason for the cancel.
            "cancelled" => to.push(Why::Cancelled(self.status_since, error.filter(|_| self.cancelled_by_postrider))),
            "failed" => {
                to.push(Why::Failed(self.status_since, error));
                let next = self.ordinal.map(|ordinal| ordinal + 1);
                let (_, behind) = self.of_its_key(connection, next, Some(i64::MAX)).await?;
                to.extend((behind > 0).then_some(Why::HoldsBack(behind)));
            }
            _ if self.claimed && self.due_at > self.now => to.push(Why::UnderWay(self.due_at)),
            // Only the write of its cancel is postponed: no claim takes it any more.
            _ if self.is_replaced => to.push(Why::Cancelled(self.now, Some(Reason::Superseded.to_string()))),
            _ if !self.claimable && !self.in_lane => {
                let last = self.ordinal.map(|ordinal| ordinal - 1);
                let (head, before) = self.of_its_key(connection, Some(i64::MIN), last).await?;
                if let Some(head) = head {
                    to.push(Why::Behind(DeliveryId::from_uuid(head), before));
                    return Ok(Some(head));
                }
                to.push(Why::Due(self.now));
            }
            _ => self.waiting(connection, to).await?,
        }
        Ok(None)
    }

    async fn waiting(&self, connection: &mut PgConnection, to: &mut Vec<Why>) -> Result<(), sqlx::Error> {
        let about_others = to.len();
        let later = |time: &DateTime<Utc>| *time > self.now;
        // A probe is under way only for a moment, but a replica that probes moves the lane's turn.
        let is_probed = self.is_failing && self.turn_at.is_some_and(|at| at + LATE > self.now);
        let by = self.held_by.clone().unwrap_or_default();
        match (self.held_since, self.hold_kind) {
            (Some(since), Some(HoldKind::Automatic)) => {
                to.push(Why::ReceiverDead(since, self.is_probed.then(|| self.turn_at.unwrap_or(self.now))));
            }
            (Some(since), Some(HoldKind::Customer)) => to.push(Why::Held(since, format!("its customer ({by})"))),
            (Some(since), _) => to.push(Why::Held(since, by)),
            (None, _) if self.was_asked_to_wait => to.extend(self.turn_at.map(Why::AskedToWait)),
            (None, _) if self.is_failing && !later(&self.due_at) => {
                to.extend(self.turn_at.map(|probe| Why::Backoff(probe, 0, RECEIVER_FAILING.to_owned())));
            }
            (None, _) => {}
        }
        if self.claimed {
            to.push(Why::LeaseEnded(self.due_at));
        }
        if self.due_at > self.now {
            let rests = self.key_held_until.filter(|until| *until >= self.due_at);
            let tried = self.attempt > self.attempts_at_retry || self.last_error.is_some();
            to.push(match (&self.last_error, rests) {
                (_, Some(until)) => Why::KeyRests(until),
                (Some(error), None) if tried => Why::Backoff(self.due_at, self.attempt.max(1), error.clone()),
                _ => Why::Delayed(self.due_at),
            });
        } else if to.len() == about_others {
            to.push(match self.owners_under_way(connection).await? {
                0 if !self.in_lane && !self.turn_at.as_ref().is_some_and(later) => Why::Due(self.due_at),
                under_way => Why::OwnersTurn(under_way),
            });
        }
        let is_explained = is_probed || to.iter().any(|why| matches!(why, Why::OwnersTurn(1..) | Why::AskedToWait(_)));
        let late = self.due_at + LATE < self.now && self.held_since.is_none() && !is_explained;
        if late && !self.anything_is_attempted(connection).await? {
            to.push(Why::NobodyServes(self.channel.clone()));
        }
        Ok(())
    }

    /// The first unfinished delivery of its key with an ordinal from `from` to `to`, and the number of all such
    /// deliveries.
    async fn of_its_key(
        &self,
        connection: &mut PgConnection,
        from: Option<i64>,
        to: Option<i64>,
    ) -> Result<(Option<Uuid>, i64), sqlx::Error> {
        sqlx::query_as(
            "select (pg_catalog.array_agg(b.id order by b.ordinal))[1], pg_catalog.count(*)
               from (select d.id, d.ordinal
                       from postrider.deliveries d
                      where d.channel = $1 and d.ordering_key = $2 and d.status in ('pending', 'failed')
                        and d.ordinal between $3 and $4
                      order by d.ordinal
                      limit $5) b",
        )
        .bind(&self.channel)
        .bind(&self.ordering_key)
        .bind(from)
        .bind(to)
        .bind(LOOKED_AT)
        .fetch_one(connection)
        .await
    }

    async fn owners_under_way(&self, connection: &mut PgConnection) -> Result<i64, sqlx::Error> {
        sqlx::query_scalar(concat!("select ", owners_attempts!("$1", "$2", "$3")))
            .bind(&self.channel)
            .bind(&self.owner)
            .bind(LOOKED_AT)
            .fetch_one(connection)
            .await
    }

    /// Whether an attempt is under way among the deliveries of the channel that have been ready for longest, or one has
    /// just succeeded.
    async fn anything_is_attempted(&self, connection: &mut PgConnection) -> Result<bool, sqlx::Error> {
        sqlx::query_scalar(
            "select exists (select
               from (select d.claim_token, d.due_at
                       from postrider.deliveries d
                      where d.channel = $1 and d.status = 'pending' and d.claimable
                      order by d.ready_at
                      limit $2) r
              where r.claim_token is not null and r.due_at > pg_catalog.statement_timestamp())
                 or exists (select from postrider.deliveries d
                             where d.channel = $1 and d.status = 'succeeded'
                               and d.status_since > pg_catalog.statement_timestamp() - $3)",
        )
        .bind(&self.channel)
        .bind(LOOKED_AT)
        .bind(LATE)
        .fetch_one(connection)
        .await
    }
}
