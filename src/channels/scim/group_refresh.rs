//! Sends groups again when an account arrives that they had to be sent without, or when a member was lost or is enabled
//! again. Some destinations take a disabled user out of her groups.
//!
//! Both sides first write their link and then look for the other's, so one of them finds the other.

use sqlx::PgConnection;
use uuid::Uuid;

use super::content::ACTIVE_ATTRIBUTE;
use super::destinations::{Recipient, destination};
use super::dirty::{groups_with_dirty_member, mark_dirty};
use super::known::Known;
use super::links::subjects_by_remote_id;
use super::order::new_deliveries;
use super::remote_ids::RemoteIds;
use super::subject::Subject;
use super::synchronise::SynchronisationRequested;
use crate::identity::directory::ids::DestinationId;
use crate::model::delivery::to_storable_json;
use crate::model::directory::DirectoryTables;
use crate::model::event::{Event, RecordError};
use crate::model::names;
use crate::queue::Effect;
use crate::queue::record::insert::{NewEvent, insert};

/// The reasons to send other subjects after an attempt.
#[derive(Default)]
pub(super) struct FollowUp {
    /// Whether the destination has an account that it did not have before, or the group lacks one that may have come.
    pub(super) has_arrived: bool,
    /// The groups whose members the attempt has marked.
    pub(super) groups: Vec<Uuid>,
    /// The remote ids whose memberships someone has marked.
    pub(super) reassigned: Vec<String>,
    /// The remote ids of joiners that the group was sent without, because the destination has lost them.
    pub(super) lost_users: Vec<String>,
}

impl FollowUp {
    /// Notes the final link of the delivery's own subject.
    pub(super) fn note_link(&mut self, known: &Known, was_written: bool, is_retry: bool) {
        if known.is_group() {
            self.has_arrived |= was_written && known.has_missing_members();
        } else if is_retry && known.is_enabled() {
            // An earlier attempt may have ended between the writing of its link and the search for groups.
            self.has_arrived = true;
            self.reassigned.push(known.remote_id().to_owned());
        }
    }
}

/// Returns an effect that records a delivery for each group of `follow_up`, and for each group that lacks `subject`. If
/// that is a group, it gets one if a member that it lacks has arrived. Lost users get one too, which creates them
/// again.
pub(super) async fn refresh_groups(
    connection: &mut PgConnection,
    id: DestinationId,
    subject: Subject,
    follow_up: &FollowUp,
    tables: DirectoryTables,
) -> Result<Option<Effect>, sqlx::Error> {
    // `missing` lists the members that a group was sent without. A member whose link has the mark `id` is in doubt, and
    // does not count as arrived.
    let select = match subject {
        Subject::User(_) => {
            "select l.subject from postrider_identity.scim_links l
              where l.destination_id = $1 and l.missing <> '{}' and l.missing @> array[$2::uuid]"
        }
        Subject::Group(_) => {
            "select l.subject from postrider_identity.scim_links l
              where l.destination_id = $1 and l.subject = $2
                and exists (select from postrider_identity.scim_links there
                             where there.destination_id = $1 and there.subject = any (l.missing)
                               and 'id' <> all (there.doubted_attributes))"
        }
    };
    let mut groups = follow_up.groups.clone();
    if follow_up.has_arrived || !follow_up.reassigned.is_empty() {
        let lacking: Vec<Uuid> =
            sqlx::query_scalar(select).bind(id).bind(subject.id()).fetch_all(&mut *connection).await?;
        groups.extend(lacking);
    }
    for remote_id in &follow_up.reassigned {
        groups.extend(groups_with_dirty_member(connection, id, remote_id).await?);
    }

    let mut subjects: Vec<Subject> = Vec::new();
    if !follow_up.lost_users.is_empty() {
        let lost: Vec<&str> = follow_up.lost_users.iter().map(String::as_str).collect();
        subjects.extend(subjects_by_remote_id(connection, id, "user", &lost).await?.into_values().flatten());
        // The request for `active` shows whether the user exists, and her delivery then sends her groups in either
        // case.
        for user in &subjects {
            mark_dirty(connection, id, *user, &[ACTIVE_ATTRIBUTE.to_owned()], &RemoteIds::default()).await?;
        }
    }

    subjects.extend(groups.into_iter().map(|group| Subject::from_kind("group", group)));
    Ok((!subjects.is_empty()).then(|| {
        Effect::built_in(move |connection| {
            let subjects = subjects.clone();
            Box::pin(async move { Ok(record_sync_deliveries(connection, id, subjects, tables).await?) })
        })
    }))
}

/// Records a [`SynchronisationRequested`] event for the `subjects` that have no delivery which is due soon, in the
/// same way as a [`Recorder`](crate::host::recorder::Recorder).
pub(super) async fn record_sync_deliveries(
    connection: &mut PgConnection,
    id: DestinationId,
    mut subjects: Vec<Subject>,
    tables: DirectoryTables,
) -> Result<(), sqlx::Error> {
    let waiting: Vec<Uuid> = sqlx::query_scalar(
        "select d.subject::uuid from postrider.deliveries d
          where d.channel = 'scim' and d.status = 'pending' and d.owner = $1 and d.subject = any ($2)
            and d.claim_token is null
          group by d.subject
         having bool_and(d.due_at <= statement_timestamp() + interval '30 s')",
    )
    .bind(id.to_string())
    .bind(subjects.iter().map(|subject| subject.id().to_string()).collect::<Vec<_>>())
    .persistent(false)
    .fetch_all(&mut *connection)
    .await?;

    subjects.sort_unstable_by_key(|subject| subject.id());
    subjects.dedup();
    subjects.retain(|subject| !waiting.contains(&subject.id()));
    let Some(destination) = destination(connection, id).await? else { return Ok(()) };
    if subjects.is_empty() {
        return Ok(());
    }

    let to_sqlx_error = |error: RecordError| match error {
        RecordError::Database(error) => error,
        error => sqlx::Error::Encode(Box::new(error)),
    };

    let event = SynchronisationRequested { destination: id, subjects };
    let payload = to_storable_json("event", &event).map_err(|error| to_sqlx_error(error.into()))?;
    let channel = names::parse_channel_name(names::SCIM);
    let recipient = Recipient::new(destination, event.subjects);
    let deliveries = new_deliveries(connection, &[recipient], tables).await.map_err(to_sqlx_error)?;
    let deliveries: Vec<_> = deliveries.into_iter().map(|delivery| (channel.clone(), delivery)).collect();
    let new_event = NewEvent { kind: SynchronisationRequested::KIND, payload: &payload };
    insert(connection, Uuid::now_v7(), Some(&new_event), &deliveries).await.map(drop)
}
