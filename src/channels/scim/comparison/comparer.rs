//! Makes one comparison. It reads the destination's lists and checks the linked resources on each page. Then it goes
//! through the directory and decides about each account and group.
//!
//! A resource is not taken for deleted only because a list lacks it. It is asked for by its id first. Nor is it taken
//! for its subject's because of its id: each link [is judged](crate::channels::scim::link_proof). One that stays in
//! doubt is reported as a conflict.

use std::collections::{HashMap, HashSet};

use sqlx::PgConnection;
use uuid::Uuid;

use super::attributes::AttributeComparer;
use super::error::CompareError;
use super::memberships::MembershipComparer;
use super::report::{Action, Comparison, ComparisonProgress, Difference, DoubtedLink, Gap};
use super::unlinked::{UnlinkedResource, UnlinkedResources};
use crate::channels::scim::body::{BodySelection, Resource};
use crate::channels::scim::conflicts::subject_by_external_id;
use crate::channels::scim::content::{ACTIVE_ATTRIBUTE, DesiredResource, EXTERNAL_ID_ATTRIBUTE, Ownership, digest_of};
use crate::channels::scim::dirty::ID_ATTRIBUTE;
use crate::channels::scim::link_proof::{LinkCandidate, LinkJudge, LinkProof, LinkVerdict};
use crate::channels::scim::links::{ResourceLink, subjects_by_remote_id};
use crate::channels::scim::member_list::is_refusal;
use crate::channels::scim::paging::{ListError, PagingState};
use crate::channels::scim::peer::ScimPeer;
use crate::channels::scim::provision::is_gone;
use crate::channels::scim::subject::Subject;
use crate::channels::scim::subject_state::{DesiredAndLink, read_subject_state, read_subject_states, read_wanted};
use crate::channels::scim::synchronise::{SubjectSource, batches_to_read, is_demo_account};
use crate::identity::directory::ProvisioningDirectory;

/// The number of unlinked resources whose links are looked for at a time.
const LINK_LOOKUP_BATCH_SIZE: usize = 1000;

pub(super) struct Comparer<'a> {
    pub(super) connection: &'a mut PgConnection,
    pub(super) directory: &'a dyn ProvisioningDirectory,
    pub(super) peer: ScimPeer<'a>,
    links_by_name: bool,
    progress: &'a mut (dyn FnMut(ComparisonProgress) + Send),
    /// The users, then the groups.
    pub(super) lists: [RemoteListing; 2],
    attributes: AttributeComparer,
    /// The linked subjects that are not assigned to the destination.
    excluded: HashSet<Uuid>,
    pub(super) memberships: MembershipComparer,
    pub(super) comparison: Comparison,
}

/// The destination's resources of one kind.
#[derive(Default)]
pub(super) struct RemoteListing {
    /// By remote id.
    names: HashMap<Box<str>, Box<str>>,
    unlinked: UnlinkedResources,
    shows_external_ids: bool,
    may_be_incomplete: bool,
}

/// The links to a resource, if their verdict depends on whether the rest of the list shows an `externalId`.
struct WeakLinks {
    proofs: Vec<(Subject, LinkProof)>,
    resource: UnlinkedResource,
}

impl RemoteListing {
    /// The name of a resource, or its id if it was not listed.
    pub(super) fn name_of(&self, remote_id: &str) -> String {
        self.names.get(remote_id).map_or(remote_id, |name| name).to_owned()
    }

    fn add_unlinked(&mut self, resource: UnlinkedResource) {
        let name = self.name_of(&resource.id);
        self.unlinked.add(&name, resource);
    }
}

/// The index of a subject's kind in [`Comparer::lists`].
pub(super) const fn list_index(subject: Subject) -> usize {
    matches!(subject, Subject::Group(_)) as usize
}

const fn list_error(subject: Subject, error: ListError) -> CompareError {
    CompareError::from_list_error(["users", "groups"][list_index(subject)], error)
}

impl<'a> Comparer<'a> {
    pub(super) fn new(
        connection: &'a mut PgConnection,
        directory: &'a dyn ProvisioningDirectory,
        peer: ScimPeer<'a>,
        links_by_name: bool,
        comparison: Comparison,
        progress: &'a mut (dyn FnMut(ComparisonProgress) + Send),
    ) -> Self {
        Self {
            connection,
            directory,
            peer,
            links_by_name,
            progress,
            lists: Default::default(),
            attributes: AttributeComparer::default(),
            excluded: HashSet::new(),
            memberships: MembershipComparer::default(),
            comparison,
        }
    }

    pub(super) async fn run(mut self) -> Result<Comparison, CompareError> {
        const KINDS: [Subject; 2] = [Subject::ANY_USER, Subject::ANY_GROUP];
        for kind in KINDS {
            self.read_list(kind).await?;
        }
        self.compare_subjects(SubjectSource::Gone).await?;
        let mut unmanaged = Vec::new();
        for (kind, source) in KINDS.into_iter().zip([SubjectSource::Accounts, SubjectSource::Groups]) {
            self.compare_subjects(source).await?;
            self.report_doubted_links(kind).await?;
            // The members of a large group need the memory that this frees.
            unmanaged.push((kind, std::mem::take(&mut self.lists[list_index(kind)].unlinked).into_unmanaged()));
        }
        self.report_hidden_members();
        self.comparison.gaps.extend(self.attributes.gaps());
        for (kind, ids) in unmanaged {
            self.report_unmanaged(kind, &ids).await?;
        }
        Ok(self.comparison)
    }

    /// Reads the destination's list of users or groups, and checks each resource against its links. Weak links are
    /// judged at the end, because their verdict depends on whether any resource shows an `externalId`.
    async fn read_list(&mut self, kind: Subject) -> Result<(), CompareError> {
        let mut paging = PagingState::default();
        let mut weak_links = Vec::new();
        while !paging.is_complete {
            let names = &self.lists[list_index(kind)].names;
            let no_filter = None;
            let page = match paging.next_page(&self.peer, kind, no_filter, |id| names.contains_key(id)).await {
                Ok(page) => page,
                Err(error) if paging.is_at_start() && self.can_skip_list(kind, error).await? => {
                    self.comparison.gaps.push(Gap::Groups);
                    return Ok(());
                }
                Err(error) => return Err(list_error(kind, error)),
            };

            // A group's state holds all its members, so groups are read one at a time.
            let batch_size = if kind == Subject::ANY_GROUP { 1 } else { usize::MAX };
            for batch in page.chunks(batch_size) {
                let ids: Vec<&str> = batch.iter().map(|(id, _)| id.as_str()).collect();
                let mut states_by_id = self.read_linked_states(kind, &ids).await?;
                for (id, resource) in batch {
                    let linked = states_by_id.remove(id).unwrap_or_default();
                    match self.check_resource(kind, id, resource, linked).await? {
                        Some(weak) if weak.proofs.is_empty() => {
                            self.lists[list_index(kind)].add_unlinked(weak.resource)
                        }
                        weak => weak_links.extend(weak),
                    }
                }
            }
            self.report_progress();
        }

        for weak in weak_links {
            // Another subject may have a proof for a resource whose link is in doubt.
            if !self.judge_weak_links(kind, &weak) {
                self.lists[list_index(kind)].add_unlinked(weak.resource);
            }
        }

        let RemoteListing { names, unlinked, may_be_incomplete, .. } = &mut self.lists[list_index(kind)];
        names.iter().for_each(|(id, name)| unlinked.detect_duplicate_name(id, name));
        *may_be_incomplete = paging.has_changed;
        Ok(())
    }

    /// The subjects that these resources are linked to, with their states, by remote id.
    async fn read_linked_states(
        &mut self,
        kind: Subject,
        ids: &[&str],
    ) -> Result<HashMap<String, Vec<(Subject, DesiredAndLink)>>, sqlx::Error> {
        let by_id = subjects_by_remote_id(self.connection, self.peer.id, kind.kind(), ids).await?;
        let subjects: Vec<Subject> = by_id.values().flatten().copied().collect();
        let mut states =
            read_subject_states(self.connection, self.directory, self.peer.id, &subjects).await?.into_iter();
        Ok(by_id.iter().map(|(id, linked)| (id.clone(), linked.iter().copied().zip(&mut states).collect())).collect())
    }

    /// Notes a resource, and compares it with the one among `linked` that it belongs to. The links of those that it
    /// cannot belong to are lost. Returns `None` if a link has a stronger proof than the name, and otherwise the
    /// links that are yet to be judged, which may be none.
    async fn check_resource(
        &mut self,
        kind: Subject,
        id: &str,
        resource: &Resource,
        linked: Vec<(Subject, DesiredAndLink)>,
    ) -> Result<Option<WeakLinks>, sqlx::Error> {
        let list = &mut self.lists[list_index(kind)];
        list.names.insert(id.into(), resource.name(kind).unwrap_or(id).into());
        list.shows_external_ids |= resource.external_id.is_some();

        let judge =
            LinkJudge { directory: self.directory, destination: self.peer.id, links_by_name: self.links_by_name };
        let subjects: Vec<Subject> = linked.iter().map(|(subject, _)| *subject).collect();
        let candidates = judge.find_candidates(self.connection, linked, id, resource).await?;
        for subject in subjects.into_iter().filter(|subject| candidates.iter().all(|one| one.subject != *subject)) {
            self.note_lost_link(subject, id);
        }

        for LinkCandidate { proof, content, link, .. } in &candidates {
            if let Some(content) = content.as_ref().filter(|_| *proof >= LinkProof::Name) {
                self.compare_linked(content, link, resource);
            }
        }

        if candidates.iter().any(|candidate| candidate.proof > LinkProof::Name) {
            return Ok(None);
        }
        let proofs = candidates.iter().map(|candidate| (candidate.subject, candidate.proof)).collect();
        Ok(Some(WeakLinks { proofs, resource: UnlinkedResource::new(id, resource) }))
    }

    /// Returns whether one of the links is proven.
    fn judge_weak_links(&mut self, kind: Subject, WeakLinks { proofs, resource }: &WeakLinks) -> bool {
        let shows_external_ids = self.lists[list_index(kind)].shows_external_ids;
        for &(subject, proof) in proofs {
            match proof.verdict(shows_external_ids) {
                LinkVerdict::Proven => return true,
                LinkVerdict::Lost => self.note_lost_link(subject, &resource.id),
                LinkVerdict::InDoubt => {
                    let doubted = DoubtedLink { remote_id: resource.id.to_string(), shows_external_ids };
                    self.comparison.left_alone.remove(&subject.id());
                    self.comparison.doubted_links.insert(subject, doubted);
                }
            }
        }

        if let Subject::User(_) = kind {
            self.memberships.forget_user(&resource.id);
        }
        false
    }

    fn note_lost_link(&mut self, subject: Subject, id: &str) {
        self.comparison.left_alone.remove(&subject.id());
        self.comparison.doubted_links.remove(&subject);
        self.comparison.lost_links.insert(subject, id.to_owned());
    }

    fn is_link_lost(&self, subject: Subject, id: &str) -> bool {
        self.comparison.lost_links.get(&subject).is_some_and(|lost| lost == id)
    }

    /// Whether the destination has no groups at all, and is sent none.
    async fn can_skip_list(&mut self, kind: Subject, error: ListError) -> Result<bool, sqlx::Error> {
        let is_refused = matches!(error, ListError::Request(outcome) if is_refusal(outcome));
        Ok(is_refused
            && kind == Subject::ANY_GROUP
            && SubjectSource::Groups
                .read_page(self.connection, self.directory, self.peer.id, Uuid::nil())
                .await?
                .is_empty())
    }

    fn compare_linked(&mut self, content: &DesiredResource, link: &ResourceLink, resource: &Resource) {
        let is_same = self.attributes.check(content, resource);
        self.excluded.extend(content.is_excluded.then(|| content.subject.id()));
        if let Subject::User(account) = content.subject {
            self.memberships.note_user(content, &link.remote_id);
            if is_same && content.is_in_sync(link) {
                self.comparison.left_alone.insert(account.0);
            }
        }
    }

    async fn compare_subjects(&mut self, source: SubjectSource) -> Result<(), CompareError> {
        let mut after = Uuid::nil();
        loop {
            let page = source.read_page(self.connection, self.directory, self.peer.id, after).await?;
            let Some(last) = page.last() else { return Ok(()) };
            after = last.id();

            // The host had each subject whose attributes were checked. But no other source lists an excluded one.
            let is_settled = |subject: &Subject| match source {
                SubjectSource::Gone => self.attributes.has_checked(*subject) && !self.excluded.contains(&subject.id()),
                _ => self.comparison.left_alone.contains(&subject.id()),
            };
            let (settled, others): (Vec<Subject>, Vec<Subject>) = page.into_iter().partition(is_settled);
            if source != SubjectSource::Gone {
                self.comparison.compared += settled.len() as u64;
            }

            for batch in batches_to_read(others.into_iter()) {
                let states = read_subject_states(self.connection, self.directory, self.peer.id, &batch).await?;
                for (subject, state) in batch.into_iter().zip(states) {
                    self.compare_state(source, subject, state).await?;
                }
                if source == SubjectSource::Groups {
                    self.report_progress();
                }
            }
            self.report_progress();
        }
    }

    async fn compare_state(
        &mut self,
        source: SubjectSource,
        subject: Subject,
        state: DesiredAndLink,
    ) -> Result<(), CompareError> {
        let difference = match (source, state) {
            // The state is the host's content and the link. Only a link without content calls for a deletion.
            (SubjectSource::Gone, (None, Some(link))) => {
                let Some(remote_id) = self.find_to_delete(subject, link).await? else { return Ok(()) };
                let name = self.lists[list_index(subject)].name_of(&remote_id);
                Some(Difference::new(Action::Delete, subject, name, Some(remote_id)))
            }
            (SubjectSource::Gone, (Some(content), link)) if content.is_excluded => {
                self.compare_subject(&content, link).await?
            }
            (SubjectSource::Gone, _) | (_, (None, _)) => return Ok(()),
            (_, (Some(content), None)) if is_demo_account(&content) => return Ok(()),
            (_, (Some(content), link)) => self.compare_subject(&content, link).await?,
        };

        self.comparison.compared += 1;
        self.comparison.differences.extend(difference);
        Ok(())
    }

    /// The remote id of a removed subject's resource. `None` if the resource is gone, or if its link is in doubt.
    async fn find_to_delete(&mut self, subject: Subject, link: ResourceLink) -> Result<Option<String>, CompareError> {
        if !self.lists[list_index(subject)].names.contains_key(link.remote_id.as_str()) {
            self.fetch_and_compare(subject, &link.remote_id).await?;
        }
        if self.comparison.doubted_links.contains_key(&subject) {
            self.comparison.compared += 1;
            return Ok(None);
        }
        if !self.is_link_lost(subject, &link.remote_id) {
            return Ok(Some(link.remote_id));
        }

        let list = &mut self.lists[list_index(subject)];
        let own_id = digest_of(&subject.id().to_string().into());
        let sent_id = link.last_digest(EXTERNAL_ID_ATTRIBUTE);
        if let Some(moved) = list.unlinked.take_by_external_id(sent_id.unwrap_or(&own_id)) {
            return Ok(Some(moved.id.into()));
        }
        // Otherwise the deletion stays, because only it may know the host's id to search for.
        if sent_id.is_some() || !list.shows_external_ids {
            self.comparison.needless_deletions.insert(subject.id());
        }
        Ok(None)
    }

    /// Compares a subject that the host has. The caller must append the result to the differences before any other.
    async fn compare_subject(
        &mut self,
        content: &DesiredResource,
        link: Option<ResourceLink>,
    ) -> Result<Option<Difference>, CompareError> {
        let subject = content.subject;
        let Some(link) = link else { return self.compare_unlinked(content, Action::Create).await };

        let is_unproven =
            self.is_link_lost(subject, &link.remote_id) || self.comparison.doubted_links.contains_key(&subject);
        if !is_unproven && !self.attributes.has_checked(subject) {
            self.fetch_and_compare(subject, &link.remote_id).await?;
        }

        if self.comparison.doubted_links.contains_key(&subject) {
            // `report_doubted_links` reports the link later, unless another resource is the subject's own.
            if !self.has_unlinked_resource(content) {
                return Ok(None);
            }
            self.note_lost_link(subject, &link.remote_id);
        }
        if self.is_link_lost(subject, &link.remote_id) {
            return self.compare_unlinked(content, Action::Restore).await;
        }

        let mut difference = Difference::from_desired(Action::Update, content, Some(link.remote_id.clone()));
        difference.attributes = self.attributes.take_differing(subject);
        // A restore or a proxy may have left a leaver enabled, and only another request can rule that out here.
        if content.is_disabled() && !self.attributes.was_shown(subject, ACTIVE_ATTRIBUTE) {
            difference.attributes.push(ACTIVE_ATTRIBUTE.to_owned());
        }
        if let Subject::Group(_) = subject {
            self.compare_members(subject, &link.remote_id, &mut difference).await?;
        }

        let differs = difference.has_details() || content.needs_delivery(&link);
        if !differs && matches!(subject, Subject::User(_)) {
            self.comparison.left_alone.insert(subject.id());
        }
        Ok(differs.then_some(difference))
    }

    /// Checks a linked resource that the list did not have, or not yet with its link. Notes if the link is lost.
    async fn fetch_and_compare(&mut self, subject: Subject, id: &str) -> Result<(), CompareError> {
        let request_error = |outcome| list_error(subject, ListError::Request(outcome));
        let response = self.peer.read(subject, id, BodySelection::Resources).await.map_err(request_error)?;
        // If the destination refuses to read single resources, a list that did not change is all the evidence there is.
        let list = &self.lists[list_index(subject)];
        let is_unlisted = !list.may_be_incomplete && !list.names.contains_key(id);
        if is_gone(&response)
            || (is_unlisted && matches!(response.status(), 403 | 405 | 501) && is_refusal(response.outcome()))
        {
            self.note_lost_link(subject, id);
            return Ok(());
        }
        let resource = response.into_body().map_err(request_error)?.resource;
        if !resource.id.as_ref().is_some_and(|theirs| theirs.eq_ignore_ascii_case(id)) {
            return Err(list_error(subject, ListError::Malformed));
        }
        let list = &mut self.lists[list_index(subject)];
        list.may_be_incomplete |= !list.names.contains_key(id);

        let linked = self.read_linked_states(subject, &[id]).await?.remove(id).unwrap_or_default();
        if let Some(weak) = self.check_resource(subject, id, &resource, linked).await? {
            self.judge_weak_links(subject, &weak);
        }
        Ok(())
    }

    /// Whether a resource without a proven link is the subject's own.
    fn has_unlinked_resource(&mut self, content: &DesiredResource) -> bool {
        let Some(Some(found)) = self.lists[list_index(content.subject)].unlinked.find(content) else { return false };
        content.ownership(found.external_id.as_deref(), &found.emails, found.shares_name, self.links_by_name)
            == Ownership::Own
    }

    /// Reports each link of this kind that is still in doubt as a conflict. If another subject gets the resource, the
    /// link counts as lost instead.
    async fn report_doubted_links(&mut self, kind: Subject) -> Result<(), CompareError> {
        let Comparison { doubted_links, differences, .. } = &self.comparison;
        let mut doubted: Vec<(Subject, String)> = doubted_links
            .iter()
            .filter(|(subject, _)| subject.kind() == kind.kind())
            .map(|(subject, link)| (*subject, link.remote_id.clone()))
            .collect();
        if doubted.is_empty() {
            return Ok(());
        }

        doubted.sort_unstable_by_key(|(subject, _)| subject.id());
        let claimed_ids: HashSet<String> = differences
            .iter()
            .filter(|difference| {
                difference.kind == kind.kind() && matches!(difference.action, Action::Link | Action::TakeOver)
            })
            .filter_map(|difference| difference.remote_id.clone())
            .collect();

        for (subject, remote_id) in doubted {
            let (content, _) = read_subject_state(self.connection, self.directory, self.peer.id, subject).await?;
            if !claimed_ids.contains(&remote_id) {
                let remote_name = self.lists[list_index(kind)].name_of(&remote_id);
                let name = content.map_or(remote_name, |content| content.name().to_owned());
                let mut difference = Difference::new(Action::Conflict, subject, name, Some(remote_id));
                difference.attributes.push(ID_ATTRIBUTE.to_owned());
                self.comparison.differences.push(difference);
                continue;
            }

            self.note_lost_link(subject, &remote_id);
            if let Some(content) = content {
                let difference = self.compare_unlinked(&content, Action::Restore).await?;
                self.comparison.differences.extend(difference);
            }
        }
        Ok(())
    }

    /// The difference of a subject that has no link, or has lost it. `action` applies unless a resource can be linked.
    async fn compare_unlinked(
        &mut self,
        content: &DesiredResource,
        action: Action,
    ) -> Result<Option<Difference>, CompareError> {
        let mut difference = match self.match_unlinked(content).await? {
            Some(difference) => difference,
            // A disabled user whom the destination lacks is in the wanted state. If the list may have skipped that
            // user, the repair's delivery searches.
            None if content.needs_no_resource() => {
                if !self.lists[list_index(content.subject)].may_be_incomplete {
                    self.comparison.left_alone.insert(content.subject.id());
                }
                return Ok(None);
            }
            None => Difference::from_desired(action, content, None),
        };

        match (content.subject, difference.action, difference.remote_id.clone()) {
            (Subject::User(_), ..) => {
                self.memberships.note_unlinked(content, &difference, self.comparison.differences.len())
            }
            (group, Action::Link | Action::TakeOver, Some(id)) => {
                self.compare_members(group, &id, &mut difference).await?
            }
            _ => {}
        }
        Ok(Some(difference))
    }

    /// Decides about an unlinked resource with the subject's `externalId` or name.
    async fn match_unlinked(&mut self, content: &DesiredResource) -> Result<Option<Difference>, sqlx::Error> {
        let RemoteListing { names, unlinked, .. } = &mut self.lists[list_index(content.subject)];
        let Some(slot) = unlinked.find(content) else { return Ok(None) };
        let Some(unlinked) = slot else { return Ok(None) };
        let their_external_id = unlinked.external_id.as_deref();
        if let Some(external_id) = their_external_id.filter(|id| *id != content.external_id())
            && let Some(other) = subject_by_external_id(self.connection, self.directory, content, external_id).await?
            && read_wanted(self.connection, self.directory, self.peer.id, other).await?.is_some()
        {
            // It is the resource of another subject, which has given up the name.
            return Ok(None);
        }

        let action =
            match content.ownership(their_external_id, &unlinked.emails, unlinked.shares_name, self.links_by_name) {
                Ownership::Own => Action::Link,
                Ownership::Foreign if self.comparison.takeover_by.is_some() => Action::TakeOver,
                Ownership::Foreign => Action::Foreign,
                Ownership::Unproven => Action::Conflict,
            };

        let mut difference = Difference::from_desired(action, content, Some(unlinked.id.to_string()));
        if let Action::Link | Action::TakeOver = action {
            difference.is_enabled = unlinked.is_enabled;
            difference.is_named_by_address = names.get(&unlinked.id).is_some_and(|name| {
                !name.eq_ignore_ascii_case(content.name()) && content.has_verified_address(name, &[])
            });
            difference.needs_member_check = matches!(content.subject, Subject::Group(_)) && their_external_id.is_none();
            if unlinked.is_enabled && content.is_disabled() {
                difference.attributes.push(ACTIVE_ATTRIBUTE.to_owned());
            }
            // The empty slot keeps any other subject from claiming the resource.
            *slot = None;
        } else {
            unlinked.is_conflicting = true;
        }
        Ok(Some(difference))
    }

    async fn report_unmanaged(&mut self, kind: Subject, ids: &[Box<str>]) -> Result<(), sqlx::Error> {
        let list = std::mem::take(&mut self.lists[list_index(kind)]);
        for ids in ids.chunks(LINK_LOOKUP_BATCH_SIZE) {
            let mut ids: Vec<&str> = ids.iter().map(AsRef::as_ref).collect();
            // A delivery may have linked one since it was listed.
            let linked = subjects_by_remote_id(self.connection, self.peer.id, kind.kind(), &ids).await?;
            ids.retain(|id| linked.get(*id).into_iter().flatten().all(|subject| self.is_link_lost(*subject, id)));
            let difference = |id: &str| Difference::new(Action::Unmanaged, kind, list.name_of(id), Some(id.to_owned()));
            self.comparison.differences.extend(ids.into_iter().map(difference));
        }
        self.comparison.gaps.extend(list.may_be_incomplete.then_some(Gap::Unmanaged { kind: kind.kind() }));
        Ok(())
    }

    fn report_progress(&mut self) {
        let read = self.lists.iter().map(|list| list.names.len() as u64).sum();
        (self.progress)(ComparisonProgress { read, compared: self.comparison.compared });
    }
}
