//! Compares the members of a group with those that it has at the destination.
//!
//! If the members cannot be read, the link may be wrong about them: earlier releases trusted the answer to a whole
//! list, which some destinations ignore. A repair then adds each member and removes each other linked user, all by
//! name.
//!
//! Such a repair cannot remove unmanaged users. It takes a plain 400 for "no member", so it removes no one at a
//! destination that answers every removal by filter like that.
//!
//! A group that only has the right name may be the destination's own, such as that of its administrators. Only a
//! takeover links it if it has members who do not belong, or if its members cannot be read.

use std::collections::{HashMap, HashSet};

use uuid::Uuid;

use super::comparer::{Comparer, list_index};
use super::error::CompareError;
use super::report::{Action, Comparison, Difference, Gap};
use crate::channels::scim::content::DesiredResource;
use crate::channels::scim::dirty::MEMBERS_ATTRIBUTE;
use crate::channels::scim::links::read_link;
use crate::channels::scim::member_list::{MemberListStatus, read_all_members};
use crate::channels::scim::remote_ids::RemoteIds;
use crate::channels::scim::subject::Subject;
use crate::channels::scim::subject_state::{ResolvedMembers, resolve_members};
use crate::identity::directory::ids::{AccountId, GroupId};

/// The most users that a repair removes from a group without knowing that they are in it. Each sync repeats those
/// requests.
const MAX_BLIND_REMOVALS: usize = 300;

/// The facts about users and about the destination that groups are judged by.
#[derive(Default)]
pub(super) struct MembershipComparer {
    /// Whether the host has disabled each linked user, by remote id. Some destinations take a disabled user out of her
    /// groups, so her absence is no difference. She is added when she is enabled again.
    is_disabled: HashMap<Box<str>, bool>,
    /// The indices in the list of differences of accounts whose link is missing or lost.
    unlinked: HashMap<Uuid, usize>,
    /// Whether any group has shown a member, or a search has found one.
    has_seen_members: bool,
    /// The groups that have shown no member.
    unseen: Vec<UnseenGroup>,
}

/// A group that is empty at the destination, or whose members cannot be read.
struct UnseenGroup {
    /// The group's difference, without details.
    difference: Difference,
    is_refused: bool,
    /// Whether the read was refused, or the group should have members.
    may_lack_members: bool,
    /// The linked users who do not belong in it. `None` if they are too many.
    non_members: Option<RemoteIds>,
}

impl MembershipComparer {
    pub(super) fn note_user(&mut self, content: &DesiredResource, remote_id: &str) {
        self.is_disabled.insert(remote_id.into(), content.is_disabled());
    }

    /// Undoes [`Self::note_user`] for a resource that may be someone else's.
    pub(super) fn forget_user(&mut self, remote_id: &str) {
        self.is_disabled.remove(remote_id);
    }

    pub(super) fn note_unlinked(&mut self, content: &DesiredResource, difference: &Difference, index: usize) {
        self.unlinked.insert(content.subject.id(), index);
        if matches!(difference.action, Action::Link | Action::TakeOver)
            && let Some(remote_id) = &difference.remote_id
        {
            self.note_user(content, remote_id);
        }
    }

    /// The linked users who are not among `wanted`. `None` if they are too many to remove blindly.
    fn non_members(&self, wanted: &RemoteIds) -> Option<RemoteIds> {
        let linked = self.is_disabled.keys().map(AsRef::as_ref);
        let others: RemoteIds = linked.filter(|id| !wanted.contains(id)).take(MAX_BLIND_REMOVALS + 1).collect();
        (!others.has_more_than(MAX_BLIND_REMOVALS)).then_some(others)
    }

    /// The remote ids that a group will have after the repair, and the names of its members that are yet to be created.
    fn members_after_repair(&self, members: &ResolvedMembers, differences: &[Difference]) -> (RemoteIds, Vec<String>) {
        let unlinked = members.missing.iter().filter_map(|account| self.unlinked.get(account));
        let mut ids: Vec<&str> = members.there.iter().collect();
        let mut created = Vec::new();
        for difference in unlinked.filter_map(|index| differences.get(*index)) {
            match difference.action {
                Action::Link | Action::TakeOver => ids.extend(difference.remote_id.as_deref()),
                Action::Create | Action::Restore => created.push(difference.name.clone()),
                _ => {}
            }
        }
        (ids.into_iter().collect(), created)
    }
}

impl Comparer<'_> {
    /// Adds the members that differ to `difference`.
    pub(super) async fn compare_members(
        &mut self,
        group: Subject,
        remote_id: &str,
        difference: &mut Difference,
    ) -> Result<(), CompareError> {
        let read = read_all_members(&self.peer, remote_id).await;
        let (list_status, remote_members, has_changed) =
            read.map_err(|error| CompareError::from_list_error("members of a group", error))?;
        self.memberships.has_seen_members |= !remote_members.is_empty();
        if has_changed && !remote_members.is_empty() {
            self.comparison.gaps.push(Gap::ChangingMembers { group: difference.name.clone() });
        }

        // The reading may have taken a while, so ask the host again.
        let Some((members, doubted_ids)) = self.read_wanted_members(GroupId(group.id())).await? else { return Ok(()) };
        let (wanted, names_to_create) = self.memberships.members_after_repair(&members, &self.comparison.differences);
        drop(members);

        let is_lacking =
            |id: &&str| !remote_members.contains(id) && self.memberships.is_disabled.get(*id) != Some(&true);
        let joining: Vec<&str> = wanted.iter().filter(is_lacking).collect();
        // Some destinations keep the id of a deleted user in its groups, so the ids of lost resources leave too.
        let leaving: Vec<&str> =
            remote_members.iter().filter(|id| !wanted.contains(id) && !doubted_ids.contains(id)).collect();
        // A user whom the repair creates may get an id that the link still counts as a member.
        let sent = read_link(self.connection, self.peer.id, group).await?.map(|link| link.members);
        let sent_but_lacking: Vec<&str> = sent.iter().flat_map(RemoteIds::iter).filter(is_lacking).collect();
        // The host may remove a member whom a restore has brought back, before an attempt has noted her.
        let unsent = sent.as_ref().map(|sent| remote_members.without(sent).without(&doubted_ids)).unwrap_or_default();

        // A search may also be empty because the destination does not know the filter.
        let is_refused = list_status == MemberListStatus::Refused;
        if is_refused || !self.memberships.has_seen_members {
            self.memberships.unseen.push(UnseenGroup {
                difference: Difference::new(Action::Update, group, difference.name.clone(), Some(remote_id.to_owned())),
                is_refused,
                may_lack_members: is_refused || !joining.is_empty() || !names_to_create.is_empty(),
                non_members: self.memberships.non_members(&wanted),
            });
        }

        let users = &self.lists[list_index(Subject::ANY_USER)];
        difference.joining = joining.iter().map(|id| users.name_of(id)).chain(names_to_create).collect();
        difference.leaving = leaving.iter().map(|id| users.name_of(id)).collect();
        difference.joining.sort_unstable();
        difference.leaving.sort_unstable();
        difference.members =
            Some(joining.into_iter().chain(leaving).chain(sent_but_lacking).chain(unsent.iter()).collect());
        if difference.needs_member_check && !difference.leaving.is_empty() {
            require_takeover(difference, self.comparison.takeover_by.is_some(), &mut self.comparison.left_alone);
        }
        Ok(())
    }

    /// The members of a group, and apart from them the remote ids of those whose link is in doubt. A member whose link
    /// is lost counts as missing, because the id in that link may be another member's.
    async fn read_wanted_members(&mut self, id: GroupId) -> Result<Option<(ResolvedMembers, RemoteIds)>, sqlx::Error> {
        let Some(group) = self.directory.group(self.connection, self.peer.id, id).await? else { return Ok(None) };
        let Comparison { lost_links, doubted_links, .. } = &self.comparison;
        let doubted_link = |account: &AccountId| doubted_links.get(&Subject::User(*account));
        let doubted = group.members.iter().filter_map(doubted_link).map(|link| link.remote_id.as_str()).collect();

        let is_unproven =
            |account: &AccountId| lost_links.contains_key(&Subject::User(*account)) || doubted_link(account).is_some();
        let (unproven, others): (Vec<AccountId>, Vec<AccountId>) = group.members.into_iter().partition(is_unproven);
        let mut members = resolve_members(self.connection, self.peer.id, id, &others).await?;
        members.missing.extend(unproven.into_iter().map(|account| account.0));
        Ok(Some((members, doubted)))
    }

    /// Plans the repair of the groups whose members could not be read. If no group has shown a member, the destination
    /// may hide the members of every group.
    pub(super) fn report_hidden_members(&mut self) {
        let mut unseen = std::mem::take(&mut self.memberships.unseen);
        unseen.retain(|group| group.is_refused || !self.memberships.has_seen_members);
        unseen.sort_unstable_by(|left, right| left.difference.name.cmp(&right.difference.name));
        // If no group should have members, nothing suggests that the destination hides any, and no sync would end the
        // requests.
        let seems_to_hide = unseen.iter().any(|group| group.may_lack_members);

        let Comparison { differences, gaps, left_alone, takeover_by, .. } = &mut self.comparison;
        let groups =
            differences.iter().enumerate().filter(|(_, difference)| difference.kind == Subject::ANY_GROUP.kind());
        let indices: HashMap<Option<Uuid>, usize> = groups.map(|(index, difference)| (difference.id, index)).collect();
        let mut unchecked_groups = Vec::new();
        for UnseenGroup { difference, may_lack_members, non_members, .. } in unseen {
            gaps.push(Gap::Members { group: difference.name.clone() });
            let found = indices.get(&difference.id).map(|index| &mut differences[*index]);
            if let Some(by_name) = found.filter(|found| found.needs_member_check) {
                require_takeover(by_name, takeover_by.is_some(), left_alone);
                if by_name.action == Action::Foreign {
                    by_name.attributes.push(MEMBERS_ATTRIBUTE.to_owned());
                    continue;
                }
            }

            let blind_removals = non_members.filter(|ids| seems_to_hide || ids.is_empty());
            if blind_removals.is_none() {
                unchecked_groups.push(difference.name.clone());
            }
            if !may_lack_members && blind_removals.as_ref().is_none_or(RemoteIds::is_empty) {
                continue;
            }

            let index = indices.get(&difference.id).copied().unwrap_or_else(|| {
                differences.push(difference);
                differences.len() - 1
            });
            let planned = &mut differences[index];
            planned.joining.clear();
            planned.members = blind_removals;
            planned.attributes.push(MEMBERS_ATTRIBUTE.to_owned());
        }
        gaps.extend((!unchecked_groups.is_empty()).then_some(Gap::FormerMembers { groups: unchecked_groups }));
    }
}

/// Replaces the plan to link a group by its name. Without a takeover, the group gets no delivery, because that could
/// take hidden members for none.
fn require_takeover(difference: &mut Difference, is_takeover: bool, left_alone: &mut HashSet<Uuid>) {
    if is_takeover {
        difference.action = Action::TakeOver;
    } else {
        difference.action = Action::Foreign;
        difference.joining.clear();
        left_alone.extend(difference.id);
    }
}
