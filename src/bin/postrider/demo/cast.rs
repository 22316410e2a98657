//! The receivers of the first act: how each behaves, where it is registered, and how its deliveries must end.

use std::time::Duration;

use postrider::keys::signing::SigningAlgorithm;
use postrider_actors::{Reason, ReplyCode, Status};

use super::pace::Pace;
use super::receiver::Behaviour;

/// A receiver and its one client.
#[derive(Debug, Clone)]
pub(super) struct Role {
    pub(super) name: &'static str,
    /// The description in the table, at most 24 characters.
    pub(super) does: String,
    pub(super) place: Place,
    pub(super) behaviour: Behaviour,
    pub(super) algorithm: SigningAlgorithm,
    pub(super) visits: Visits,
    pub(super) expected: Expectation,
}

/// The place that a receiver's logout URI points to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    /// A receiver on 127.0.0.1, with a certificate for that address.
    Loopback,
    /// A receiver on 127.0.0.1 whose certificate is for another name.
    UnderAnotherName,
    /// A receiver on [`INSIDE`], which the demo's address policy refuses.
    Inside,
}

impl Place {
    /// Whether `register_client` accepts such a URI. If not, the demo inserts the client's row directly, as if it dated
    /// from before the address check.
    pub(super) const fn is_admitted(self) -> bool {
        matches!(self, Self::Loopback | Self::UnderAnotherName)
    }
}

/// An address on loopback, but not the one that the address policy allows.
pub(super) const INSIDE: &str = "127.77.0.5";

/// The ended sessions, counted from 0, from which a client has tokens.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Visits {
    /// The session numbered `first` and every `every`th after it.
    Every {
        /// The step.
        every: usize,
        /// The first.
        first: usize,
    },
    /// Only the session that the demo opens with.
    Opening,
}

impl Visits {
    pub(super) const fn includes(self, session: usize) -> bool {
        match self {
            Self::Every { every, first } => session % every == first,
            Self::Opening => false,
        }
    }
}

/// How each delivery of a receiver must end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Expectation {
    pub(super) status: Status,
    /// The reason of the last attempt, if that did not succeed.
    pub(super) reason: Option<Reason>,
    pub(super) attempts: Attempts,
    pub(super) met: Met,
    /// The least time from one attempt to the next.
    pub(super) apart: Duration,
}

/// How far the database's clock, which decides when a delivery is due, and the receiver's clock may differ.
const CLOCKS_APART: Duration = Duration::from_millis(20);
/// How long after its claim a token may arrive.
const FROM_CLAIM_TO_RECEIPT: Duration = Duration::from_secs(1);

/// How many attempts each delivery takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Attempts {
    Exactly(u32),
    AtLeast(u32),
}

impl Attempts {
    pub(super) const fn include(self, attempts: u32) -> bool {
        match self {
            Self::Exactly(number) => attempts == number,
            Self::AtLeast(least) => attempts >= least,
        }
    }
}

/// How far each attempt gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Met {
    /// The receiver reads a good token in every attempt.
    EveryAttempt,
    /// The receiver gets connections but no request, because the sender refuses its certificate.
    NoRequest,
    /// The receiver gets no connection.
    NoConnection,
}

const fn succeeds(attempts: u32) -> Expectation {
    let attempts = Attempts::Exactly(attempts);
    Expectation { status: Status::Succeeded, reason: None, attempts, met: Met::EveryAttempt, apart: Duration::ZERO }
}

const fn fails(reason: Option<Reason>, met: Met) -> Expectation {
    Expectation { status: Status::Failed, reason, attempts: Attempts::Exactly(1), met, apart: Duration::ZERO }
}

fn code(code: u16) -> Option<Reason> {
    ReplyCode::new(code).map(Reason::Code)
}

/// Lists all receivers. With `misbehaving` the first one breaks its expectation, so that a test can see the check fail.
pub(super) fn cast(pace: &Pace, misbehaving: bool) -> Vec<Role> {
    let seconds = |duration: Duration| duration.as_secs_f64();
    let unsent = fails(Some(Reason::RefusedDestination), Met::NoConnection);
    let role = |name, does: String, behaviour, (every, first), expected| Role {
        name,
        does,
        place: Place::Loopback,
        behaviour,
        algorithm: SigningAlgorithm::Es256,
        visits: Visits::Every { every, first },
        expected,
    };
    let answers = Behaviour::Answers;
    let prompt_answer = if misbehaving { 400 } else { 200 };
    let (retry_after, slow) = (pace.retry_after, pace.slow_answer);
    let busy = Behaviour::Busy { times: 2, retry_after };
    let tls = Expectation {
        status: Status::Pending,
        reason: Some(Reason::Tls),
        attempts: Attempts::AtLeast(2),
        met: Met::NoRequest,
        apart: Duration::ZERO,
    };
    let apart = |apart: Duration, expected| Expectation { apart, ..expected };
    let not_before = apart(retry_after - CLOCKS_APART, succeeds(3));
    // Without the kill, the second attempt would come soon after the send timeout, not after the lease.
    let after_its_lease = apart(pace.lease - FROM_CLAIM_TO_RECEIPT, succeeds(2));
    vec![
        role("prompt", "200".into(), answers(prompt_answer), (1, 0), succeeds(1)),
        Role { algorithm: SigningAlgorithm::Rs256, ..role("terse", "204".into(), answers(204), (2, 0), succeeds(1)) },
        Role {
            algorithm: SigningAlgorithm::EdDsa,
            ..role("slow", format!("200 after {} s", seconds(slow)), Behaviour::AnswersAfter(slow), (6, 1), succeeds(1))
        },
        role("busy", format!("503 twice, Retry-After {}", retry_after.as_secs()), busy, (10, 2), not_before),
        role("moved", "302 to another path".into(), Behaviour::Redirects, (12, 3), fails(code(302), Met::EveryAttempt)),
        role(
            "hanging",
            format!("hangs {} s, then 200", seconds(pace.send_timeout)),
            Behaviour::SilentOnce,
            (14, 3),
            succeeds(2),
        ),
        role("dropping", "hangs up once, then 200".into(), Behaviour::HangsUpOnce, (10, 4), succeeds(2)),
        role("refusing", "400".into(), answers(400), (12, 5), fails(code(400), Met::EveryAttempt)),
        Role {
            visits: Visits::Opening,
            ..role("orphaned", "sender killed once; 200".into(), Behaviour::SilentOnce, (1, 0), after_its_lease)
        },
        Role {
            place: Place::UnderAnotherName,
            ..role("impostor", "certificate: other name".into(), answers(200), (15, 6), tls)
        },
        Role { place: Place::Inside, ..role("inside", format!("listens on {INSIDE}"), answers(200), (15, 10), unsent) },
    ]
}
