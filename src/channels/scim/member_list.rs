//! Reads the members that a group has at a destination.
//!
//! Most destinations show them in the group. Others, such as AWS IAM Identity Center, show every group as empty, and
//! can search for the users of a group.

use postrider_actors::{Outcome, Reason};
use uuid::Uuid;

use super::body::BodySelection;
use super::paging::{ListError, PagingState};
use super::peer::{ScimPeer, equality_filter};
use super::remote_ids::RemoteIds;
use super::subject::Subject;

/// The result of one step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MemberListStatus {
    /// The group has shown all its members, or a search has found them.
    Complete,
    /// The search has more pages.
    Partial,
    /// The group shows none, and there is no search. It is empty, or the destination never shows members.
    EmptyOrHidden,
    /// The group cannot be read, and there is no search.
    Refused,
}

/// Reads all of a group's members. Also returns whether they changed meanwhile.
pub(super) async fn read_all_members(
    peer: &ScimPeer<'_>,
    group: &str,
) -> Result<(MemberListStatus, RemoteIds, bool), ListError> {
    let mut paging = PagingState::default();
    let mut members = RemoteIds::default();
    let mut list = MemberListStatus::Partial;
    while list == MemberListStatus::Partial {
        list = read_members(peer, group, &mut paging, &mut members).await?;
    }
    Ok((list, members, paging.has_changed))
}

/// Reads the next of a group's members. The first ones replace `members`, and later ones are added.
pub(super) async fn read_members(
    peer: &ScimPeer<'_>,
    group: &str,
    paging: &mut PagingState,
    members: &mut RemoteIds,
) -> Result<MemberListStatus, ListError> {
    if !paging.is_at_start() {
        *members = members.union(&search_members_page(peer, group, paging, members).await?);
    } else {
        let response =
            peer.read(Subject::ANY_GROUP, group, BodySelection::Members).await.map_err(ListError::Request)?;
        let without_search = match response.into_body() {
            Ok(body) if body.members.is_empty() => MemberListStatus::EmptyOrHidden,
            Ok(body) => {
                *members = body.members.into();
                return Ok(MemberListStatus::Complete);
            }
            Err(outcome) if is_refusal(outcome) => MemberListStatus::Refused,
            Err(outcome) => return Err(ListError::Request(outcome)),
        };
        let Some(found) = begin_search(peer, group, paging).await? else { return Ok(without_search) };
        *members = found;
    }
    Ok(if paging.is_complete { MemberListStatus::Complete } else { MemberListStatus::Partial })
}

/// The first page of the group's users. `None` if the destination cannot search for them.
async fn begin_search(
    peer: &ScimPeer<'_>,
    group: &str,
    paging: &mut PagingState,
) -> Result<Option<RemoteIds>, ListError> {
    if peer.quirks().lacks_member_search {
        return Ok(None);
    }

    let no_known_ids = RemoteIds::default();
    let found = match search_members_page(peer, group, paging, &no_known_ids).await {
        Err(ListError::Request(outcome)) if is_refusal(outcome) => {
            // A 404 may be about this group alone.
            let is_final = !matches!(outcome, Outcome::Failed { reason: Reason::Code(status) } if status.get() == 404);
            peer.update_quirks(|quirks| quirks.lacks_member_search |= is_final);
            return Ok(None);
        }
        found => found?,
    };
    if found.is_empty() {
        return Ok(Some(found));
    }

    // A destination that ignores the filter finds users for a group that does not exist too.
    match search_members_page(peer, &Uuid::nil().to_string(), &mut PagingState::default(), &no_known_ids).await {
        Ok(users_of_no_group) if !users_of_no_group.is_empty() => {
            peer.update_quirks(|quirks| quirks.lacks_member_search = true);
            Ok(None)
        }
        Err(ListError::Request(outcome)) if !is_refusal(outcome) => Err(ListError::Request(outcome)),
        _ => Ok(Some(found)),
    }
}

async fn search_members_page(
    peer: &ScimPeer<'_>,
    group: &str,
    paging: &mut PagingState,
    known: &RemoteIds,
) -> Result<RemoteIds, ListError> {
    let filter = equality_filter("groups.value", group);
    let users = paging.next_page(peer, Subject::ANY_USER, Some(&filter), |id| known.contains(id)).await?;
    Ok(users.iter().map(|(id, _)| id.as_str()).collect())
}

/// Whether another try would end the same.
pub(super) fn is_refusal(outcome: Outcome) -> bool {
    match outcome {
        Outcome::Retry { reason: Reason::Code(status), .. } => status.get() == 501,
        outcome => matches!(outcome, Outcome::Failed { .. }),
    }
}
