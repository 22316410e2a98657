//! Compares the members of a group with those that it has at the destination.

use std::collections::{HashMap, HashSet};

use uuid::Uuid;

use super::comparer::{Comparer, list_index};
use super::error::CompareError;
use super::report::{Action, Difference, Gap};
use crate::channels::scim::content::DesiredResource;
use crate::channels::scim::dirty::MEMBERS_ATTRIBUTE;
use crate::channels::scim::links::{ResolvedMembers, read_link, resolve_members};
use crate::channels::scim::member_list::{MemberListStatus, read_all_members};
use crate::channels::scim::remote_ids::RemoteIds;
use crate::channels::scim::subject::Subject;
use crate::identity::directory::ids::{AccountId, GroupId};

/// The facts about users and about the destination that groups are judged by.
#[derive(Default)]
pub(super) struct MembershipComparer {
    /// The remote ids of users whom the host has disabled. Some destinations take them out of their groups, so their
    /// absence is no difference. They are added when they are enabled again.
    disabled: HashSet<String>,
    /// The indices in the list of differences of accounts whose link is missing or lost.
    unlinked: HashMap<Uuid, usize>,
    /// Whether any group has shown a member, or a search has found one.
    has_seen_members: bool,
    /// The groups that have shown none and were taken for empty, with their names.
    seemingly_empty: HashMap<Uuid, String>,
}

impl MembershipComparer {
    pub(super) fn note_user(&mut self, content: &DesiredResource, remote_id: &str) {
        if content.is_disabled() {
            self.disabled.insert(remote_id.to_owned());
        }
    }

    /// Undoes [`Self::note_user`] for a resource that has turned out to be someone else's.
    pub(super) fn forget_user(&mut self, remote_id: &str) {
        self.disabled.remove(remote_id);
    }

    pub(super) fn note_unlinked(&mut self, content: &DesiredResource, difference: &Difference, index: usize) {
        self.unlinked.insert(content.subject.id(), index);
        difference.remote_id.iter().for_each(|remote_id| self.note_user(content, remote_id));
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
        let (list, remote, has_changed) =
            read.map_err(|error| CompareError::from_list_error("members of a group", error))?;
        let name = difference.name.clone();
        self.memberships.has_seen_members |= !remote.is_empty();
        match list {
            MemberListStatus::Refused => {
                self.comparison.gaps.push(Gap::Members { group: name });
                difference.attributes.push(MEMBERS_ATTRIBUTE.to_owned());
                return Ok(());
            }
            // The search may also be empty because the destination does not know the filter.
            _ if remote.is_empty() => _ = self.memberships.seemingly_empty.insert(group.id(), name),
            _ if has_changed => self.comparison.gaps.push(Gap::ChangingMembers { group: name }),
            _ => {}
        }
        // The reading may have taken a while, so ask the host again.
        let Some(members) = self.read_wanted_members(GroupId(group.id())).await? else { return Ok(()) };
        let (wanted, created) = self.memberships.members_after_repair(&members, &self.comparison.differences);
        drop(members);
        let sent = read_link(self.connection, self.peer.id, group).await?.map(|link| link.members).unwrap_or_default();
        let disabled = &self.memberships.disabled;
        let joining: Vec<&str> = wanted.iter().filter(|id| !remote.contains(id) && !disabled.contains(*id)).collect();
        // Some destinations keep the id of a deleted user in her groups, so the ids of lost resources leave too.
        let leaving: Vec<&str> = remote.iter().filter(|id| !wanted.contains(id)).collect();
        let users = &self.lists[list_index(Subject::ANY_USER)];
        difference.joining = joining.iter().map(|id| users.name_of(id)).chain(created).collect();
        difference.leaving = leaving.iter().map(|id| users.name_of(id)).collect();
        difference.joining.sort_unstable();
        difference.leaving.sort_unstable();
        // A user whom the repair creates may get an id that the link still counts as a member.
        let lost = sent.iter().filter(|id| !remote.contains(id) && !disabled.contains(*id));
        difference.members = Some(joining.into_iter().chain(leaving).chain(lost).collect());
        Ok(())
    }

    /// The members of a group. One whose link is lost counts as missing, because the id in that link may be another member's.
    async fn read_wanted_members(&mut self, group: GroupId) -> Result<Option<ResolvedMembers>, sqlx::Error> {
        let Some(group) = self.directory.group(self.connection, self.peer.id, group).await? else { return Ok(None) };
        let is_lost = |account: &AccountId| self.comparison.lost_links.contains_key(&Subject::User(*account));
        let (lost, others): (Vec<AccountId>, Vec<AccountId>) = group.members.into_iter().partition(is_lost);
        let mut members = resolve_members(self.connection, self.peer.id, &others).await?;
        members.missing.extend(lost.into_iter().map(|account| account.0));
        Ok(Some(members))
    }

    /// If no group has shown a member, the destination may never show any. Those that seemed to lack theirs are then sent
    /// whole.
    pub(super) fn report_hidden_members(&mut self) {
        let MembershipComparer { has_seen_members: false, seemingly_empty, .. } = &self.memberships else { return };
        for difference in &mut self.comparison.differences {
            if difference.id.is_some_and(|id| seemingly_empty.contains_key(&id)) && !difference.joining.is_empty() {
                (difference.joining, difference.members) = (Vec::new(), None);
                difference.attributes.push(MEMBERS_ATTRIBUTE.to_owned());
            }
        }
        let mut names: Vec<&String> = seemingly_empty.values().collect();
        names.sort_unstable();
        self.comparison.gaps.extend(names.into_iter().map(|name| Gap::Members { group: name.clone() }));
    }
}
