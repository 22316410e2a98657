//! Decides at the start of an attempt whether the delivery is sent now.

use std::time::Duration;

use postrider_actors::{Attempted, Lease, Outcome, QueueError, Reason};
use sqlx::PgConnection;
use uuid::Uuid;

use super::attempt_start::read_start;
use super::backlog::Backlog;
use super::failed_revocations::rejoin_order;
use super::provision::StartingPoint;
use super::subject::Subject;
use crate::identity::directory::ProvisioningDirectory;
use crate::queue::{Effect, Reads};

/// An older delivery is sent even if a newer one waits, because that one may be about to expire.
const MAX_AGE_TO_SKIP: Duration = Duration::from_secs(600);

pub(super) enum SendDecision {
    Send {
        start: Box<StartingPoint>,
        /// The subject's failed deliveries. This one carries their changes too.
        earlier_failures: Vec<Uuid>,
    },
    /// The subject is in other tables than this process reads.
    OtherDirectory,
    End(Attempted<Effect>),
}

/// Decides whether to send now, and cancels the waiting deliveries that newer ones replace.
pub(super) async fn decide_send(
    directory: &dyn ProvisioningDirectory,
    reads: &Reads,
    lease: &Lease,
    subject: Subject,
) -> Result<SendDecision, QueueError> {
    let Some(start) = read_start(reads, directory, lease, subject).await? else {
        return Ok(SendDecision::End(Outcome::Cancelled { reason: Reason::ReceiverRemoved }.into()));
    };
    // A failed delivery leaves its ordering key. If an operator retries it, it must get back in line first.
    if lease.delivery.ordering_key.is_none() {
        return Ok(SendDecision::End(rejoin_order(lease, start.point.destination, subject)));
    }
    if start.needs_other_directory {
        return Ok(SendDecision::OtherDirectory);
    }

    let (wanted, link) = &start.point.state;
    let presence = Presence { is_wanted: wanted.is_some(), is_linked: link.is_some() };
    let backlog =
        reads.with_own_statements(async |connection| prune_backlog(connection, lease, subject, presence).await);
    let backlog = backlog.await?;

    if backlog.has_newer && !must_be_sent(lease, presence, &backlog) {
        return Ok(SendDecision::End(Outcome::Cancelled { reason: Reason::Superseded }.into()));
    }
    Ok(SendDecision::Send { start: start.point, earlier_failures: backlog.failures })
}

/// Where a subject exists.
#[derive(Clone, Copy)]
struct Presence {
    /// The directory has it for this destination.
    is_wanted: bool,
    /// It is linked to a resource of the destination.
    is_linked: bool,
}

/// Cancels the subject's waiting deliveries that newer ones replace, and returns what it has found.
async fn prune_backlog(
    connection: &mut PgConnection,
    lease: &Lease,
    subject: Subject,
    Presence { is_wanted, is_linked }: Presence,
) -> Result<Backlog, sqlx::Error> {
    // A first sync creates many users, so a creation leaves the rest of the backlog to the user's next delivery.
    let creates_user = matches!(subject, Subject::User(_)) && is_wanted && !is_linked && lease.attempt == 1;
    if creates_user {
        return Backlog::read_failures(connection, &lease.delivery).await;
    }

    let backlog = Backlog::read(connection, &lease.delivery, is_wanted || is_linked).await?;
    backlog.cancel_replaced(connection).await?;
    Ok(backlog)
}

/// Whether the delivery is sent even if a newer one would carry its change too.
fn must_be_sent(lease: &Lease, presence: Presence, backlog: &Backlog) -> bool {
    // Groups wait for the first delivery about a subject.
    !presence.is_linked
        // An earlier attempt may have changed the resource without noting it.
        || lease.attempt != 1
        // Otherwise a subject that changes all the time would never be sent.
        || backlog.has_waited
        || lease.age >= MAX_AGE_TO_SKIP
}
