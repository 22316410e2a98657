//! Brings a destination in line with its new assignment.
//!
//! The change holds a lock for which logins wait, so it records only one delivery, the *review*.
//! The review goes through the subjects a page at a time, and records a delivery for each that must change. It sends no
//! request.

use postrider_actors::internal::update_report;
use postrider_actors::{Lease, Outcome, QueueError};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sqlx::PgConnection;
use sqlx::types::Json;
use uuid::Uuid;

use super::members::{FollowUpRecorder, defer_unfinished};
use crate::channels::scim::attempt_start::destination_id;
use crate::channels::scim::provision::read_error_outcome;
use crate::channels::scim::subject::Subject;
use crate::channels::scim::synchronise::{SubjectSource, find_due};
use crate::identity::directory::ProvisioningDirectory;
use crate::identity::directory::ids::DestinationId;
use crate::model::delivery::NewDelivery;
use crate::model::error_kinds::GROUPS_APPLIED;
use crate::model::names;
use crate::queue::record::insert::insert;
use crate::queue::{Reads, add_note};

/// Stands in the place of an account or a group.
pub(super) const REVIEW_SUBJECT: &str = "assignment";

pub(in crate::channels::scim) fn review_payload() -> Value {
    json!({ "assignment": true })
}

pub(super) async fn record_review(
    transaction: &mut PgConnection,
    destination: DestinationId,
    base_url: &str,
) -> Result<(), sqlx::Error> {
    let delivery = NewDelivery::new(destination.to_string(), base_url, &review_payload())
        .and_then(|delivery| delivery.about(REVIEW_SUBJECT))
        .map_err(|error| sqlx::Error::Encode(Box::new(error)))?;
    let no_event = None;
    insert(transaction, Uuid::now_v7(), no_event, &[(names::parse_channel_name(names::SCIM), delivery)]).await.map(drop)
}

/// How far a review has come. It stands in the delivery's metadata.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
struct Position {
    /// The index in [`SubjectSource::ALL`].
    source: usize,
    after: Uuid,
}

pub(in crate::channels::scim) async fn attempt_review(
    directory: &dyn ProvisioningDirectory,
    reads: &Reads,
    lease: &Lease,
) -> Outcome {
    match Box::pin(review_pages(directory, reads, lease)).await {
        Ok(true) => {
            update_report(lease.running(), |report| report.not_sent = Some(&GROUPS_APPLIED));
            Outcome::Succeeded
        }
        Ok(false) => defer_unfinished(),
        Err(error) => read_error_outcome(error),
    }
}

/// Returns whether the review is complete.
async fn review_pages(directory: &dyn ProvisioningDirectory, reads: &Reads, lease: &Lease) -> Result<bool, QueueError> {
    let destination = destination_id(lease);
    let recorder = FollowUpRecorder::new(reads, destination, directory.tables());

    let stored = reads.with_own_statements(async |connection| read_position(connection, lease).await).await?;
    if stored.is_none() {
        let unlisted =
            reads.with_own_statements(async |connection| find_unlisted(connection, destination).await).await?;
        if !recorder.record(&unlisted).await? {
            return Ok(false);
        }
    }

    let mut position = stored.unwrap_or_default();
    while let Some(&source) = SubjectSource::ALL.get(position.source) {
        let reading = reads.with_connection(async |connection| {
            let page = source.read_page(connection, directory, destination, position.after).await?;
            let last = page.last().map(|subject| subject.id());
            // Only a group's own attempt finds the members who have changed, so each group gets one.
            let due = match source {
                SubjectSource::Groups => page,
                _ => find_due(connection, directory, destination, source, page).await?,
            };
            Ok((due, last))
        });
        let (due, last) = reading.await?;
        // The read of the page may have used up the time.
        if !recorder.with_new_deadline().record(&due).await? {
            return Ok(false);
        }

        position = match last {
            Some(after) => Position { after, ..position },
            None => Position { source: position.source + 1, after: Uuid::nil() },
        };
        reads
            .with_own_statements(async |connection| add_note(connection, lease, "reviewed", json!(position)).await)
            .await?;
        if !recorder.has_time() {
            return Ok(false);
        }
    }

    reads.with_own_statements(async |connection| forget_unassigned_groups(connection, destination).await).await?;
    Ok(true)
}

/// The subjects that the destination may get although they have no link yet. An attempt in flight may have read the
/// former assignment.
async fn find_unlisted(connection: &mut PgConnection, destination: DestinationId) -> Result<Vec<Subject>, sqlx::Error> {
    let find = sqlx::query_as(
        "select d.payload #>> '{subject,kind}', (d.payload #>> '{subject,id}')::uuid
           from postrider.deliveries d
          where d.channel = 'scim' and d.owner = $1::text and d.status = 'pending' and d.claim_token is not null
            and d.payload ? 'subject'
          union
         select case when g.id is null then 'user' else 'group' end, c.subject
           from postrider_identity.scim_creations c
           left join postrider_identity.groups g on g.id = c.subject
          where c.destination_id = $1
            and (g.id is not null or exists (select from postrider_identity.accounts a where a.id = c.subject))",
    );
    let found: Vec<(String, Uuid)> = find.bind(destination).persistent(false).fetch_all(connection).await?;
    Ok(found.into_iter().map(|(kind, id)| Subject::from_kind(&kind, id)).collect())
}

async fn read_position(connection: &mut PgConnection, lease: &Lease) -> Result<Option<Position>, sqlx::Error> {
    let read = sqlx::query_scalar("select d.metadata -> 'reviewed' from postrider.deliveries d where d.id = $1");
    let stored: Option<Option<Json<Position>>> =
        read.bind(lease.delivery.id.as_uuid()).fetch_optional(connection).await?;
    Ok(stored.flatten().map(|Json(position)| position))
}

/// No change of these groups is recorded any longer, so nothing else would delete the rows of their members.
async fn forget_unassigned_groups(
    connection: &mut PgConnection,
    destination: DestinationId,
) -> Result<(), sqlx::Error> {
    let delete = sqlx::query(
        "delete from postrider_identity.scim_seen_members m
          where m.destination_id = $1
            and m.group_id not in (select a.group_id from postrider_identity.scim_assignments a
                                    where a.destination_id = $1)",
    );
    delete.bind(destination).persistent(false).execute(connection).await.map(drop)
}
