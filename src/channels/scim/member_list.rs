//! Reads the members that a group has at a destination.
//!
//! Most destinations show them in the group. Others, such as AWS IAM Identity Center, show every group as empty, and can
//! search for the users of a group.

use postrider_actors::{Outcome, Reason};
use uuid::Uuid;

use super::body::Keep;
use super::paging::{Paging, Unlisted};
use super::peer::{Peer, filter};
use super::remote_ids::RemoteIds;
use super::subject::Subject;

/// The result of one step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum MemberList {
    /// The group has shown all its members, or a search has found them.
    Complete,
    /// The search has more pages.
    Partial,
    /// The group shows none, and there is no search. It is empty, or the destination never shows members.
    Unshown,
    /// The group cannot be read, and there is no search.
    Refused,
}

/// Reads all of a group's members. Also returns whether they changed meanwhile.
pub(super) async fn read_all_members(peer: &Peer<'_>, group: &str) -> Result<(MemberList, RemoteIds, bool), Unlisted> {
    let (mut paging, mut there, mut list) = (Paging::default(), RemoteIds::default(), MemberList::Partial);
    while list == MemberList::Partial {
        list = read_members(peer, group, &mut paging, &mut there).await?;
    }
    Ok((list, there, paging.has_changed))
}

/// Reads the next of a group's members. The first ones replace `members`, and later ones are added.
pub(super) async fn read_members(
    peer: &Peer<'_>,
    group: &str,
    paging: &mut Paging,
    members: &mut RemoteIds,
) -> Result<MemberList, Unlisted> {
    if !paging.is_at_start() {
        *members = members.with(&search(peer, group, paging, members).await?);
    } else {
        let answer = peer.read(Subject::ANY_GROUP, group, Keep::Members).await.map_err(Unlisted::Unanswered)?;
        let without_search = match answer.into_body() {
            Ok(body) if body.members.is_empty() => MemberList::Unshown,
            Ok(body) => {
                *members = body.members.into();
                return Ok(MemberList::Complete);
            }
            Err(outcome) if is_refusal(outcome) => MemberList::Refused,
            Err(outcome) => return Err(Unlisted::Unanswered(outcome)),
        };
        let Some(found) = begin_search(peer, group, paging).await? else { return Ok(without_search) };
        *members = found;
    }
    Ok(if paging.is_complete { MemberList::Complete } else { MemberList::Partial })
}

/// The first page of the group's users. `None` if the destination cannot search for them.
async fn begin_search(peer: &Peer<'_>, group: &str, paging: &mut Paging) -> Result<Option<RemoteIds>, Unlisted> {
    if peer.quirk().searches_no_members {
        return Ok(None);
    }
    let none = RemoteIds::default();
    let found = match search(peer, group, paging, &none).await {
        Err(Unlisted::Unanswered(outcome)) if is_refusal(outcome) => {
            // A 404 may be about this group alone.
            let is_final = !matches!(outcome, Outcome::Failed { reason: Reason::Code(status) } if status.get() == 404);
            peer.note_quirk(|quirk| quirk.searches_no_members |= is_final);
            return Ok(None);
        }
        found => found?,
    };
    if found.is_empty() {
        return Ok(Some(found));
    }
    // A destination that ignores the filter finds users for a group that does not exist too.
    match search(peer, &Uuid::nil().to_string(), &mut Paging::default(), &none).await {
        Ok(others) if !others.is_empty() => {
            peer.note_quirk(|quirk| quirk.searches_no_members = true);
            Ok(None)
        }
        Err(Unlisted::Unanswered(outcome)) if !is_refusal(outcome) => Err(Unlisted::Unanswered(outcome)),
        _ => Ok(Some(found)),
    }
}

async fn search(peer: &Peer<'_>, group: &str, paging: &mut Paging, known: &RemoteIds) -> Result<RemoteIds, Unlisted> {
    let filter = filter("groups.value", group);
    let users = paging.next(peer, Subject::ANY_USER, Some(&filter), |id| known.contains(id)).await?;
    Ok(users.iter().map(|(id, _)| id.as_str()).collect())
}

/// Whether another try would end the same.
pub(super) fn is_refusal(outcome: Outcome) -> bool {
    match outcome {
        Outcome::Retry { reason: Reason::Code(status), .. } => status.get() == 501,
        outcome => matches!(outcome, Outcome::Failed { .. }),
    }
}
