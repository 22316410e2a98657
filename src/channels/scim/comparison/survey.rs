//! Makes one comparison. It reads the destination's lists and checks the linked resources on each page. Then it goes
//! through the directory and decides about each account and group.
//!
//! A resource is never taken for deleted because a list lacks it. It is asked for by its id first.

use std::collections::HashMap;

use sqlx::PgConnection;
use uuid::Uuid;

use super::attributes::Attributes;
use super::error::CompareError;
use super::memberships::Memberships;
use super::report::{Action, Comparison, ComparisonProgress, Difference, Gap};
use super::strays::Strays;
use crate::channels::scim::body::{Keep, Resource};
use crate::channels::scim::content::{ACTIVE, Content, Ownership};
use crate::channels::scim::links::{Link, owners_of};
use crate::channels::scim::member_list::is_refusal;
use crate::channels::scim::names::named_by;
use crate::channels::scim::paging::{Paging, Unlisted};
use crate::channels::scim::peer::Peer;
use crate::channels::scim::provision::{Compared, compare, is_gone};
use crate::channels::scim::subject::Subject;
use crate::channels::scim::synchronise::Source;
use crate::identity::directory::ProvisioningDirectory;

/// The number of unlinked resources whose links are looked for at a time.
const STRAYS_AT_ONCE: usize = 1000;

pub(super) struct Survey<'a> {
    connection: &'a mut PgConnection,
    directory: &'a dyn ProvisioningDirectory,
    pub(super) peer: Peer<'a>,
    links_by_name: bool,
    progress: &'a mut (dyn FnMut(ComparisonProgress) + Send),
    /// The users, then the groups.
    pub(super) lists: [List; 2],
    attributes: Attributes,
    pub(super) memberships: Memberships,
    pub(super) found: Comparison,
}

/// The destination's resources of one kind.
#[derive(Default)]
pub(super) struct List {
    /// By remote id.
    names: HashMap<Box<str>, Box<str>>,
    strays: Strays,
    may_lack_some: bool,
}

impl List {
    /// The name of a resource, or its id if it was not listed.
    pub(super) fn name_of(&self, remote_id: &str) -> String {
        self.names.get(remote_id).map_or(remote_id, |name| name).to_owned()
    }
}

/// The place of a subject's kind in [`Survey::lists`].
pub(super) const fn place(subject: Subject) -> usize {
    matches!(subject, Subject::Group(_)) as usize
}

const fn failed(subject: Subject, unlisted: Unlisted) -> CompareError {
    CompareError::of(["users", "groups"][place(subject)], unlisted)
}

impl<'a> Survey<'a> {
    pub(super) fn new(
        connection: &'a mut PgConnection,
        directory: &'a dyn ProvisioningDirectory,
        peer: Peer<'a>,
        links_by_name: bool,
        found: Comparison,
        progress: &'a mut (dyn FnMut(ComparisonProgress) + Send),
    ) -> Self {
        let (lists, attributes, memberships) = Default::default();
        Self { connection, directory, peer, links_by_name, progress, lists, attributes, memberships, found }
    }

    pub(super) async fn run(mut self) -> Result<Comparison, CompareError> {
        const KINDS: [Subject; 2] = [Subject::ANY_USER, Subject::ANY_GROUP];
        for kind in KINDS {
            self.read_list(kind).await?;
        }
        self.go_through(Source::Gone).await?;
        let mut unmanaged = Vec::new();
        for (kind, source) in KINDS.into_iter().zip([Source::Accounts, Source::Groups]) {
            self.go_through(source).await?;
            // The members of a large group need the memory that this frees.
            unmanaged.push((kind, std::mem::take(&mut self.lists[place(kind)].strays).into_unmanaged()));
        }
        self.judge_unshown_members();
        self.found.gaps.extend(self.attributes.gaps());
        for (kind, ids) in unmanaged {
            self.report_unmanaged(kind, &ids).await?;
        }
        Ok(self.found)
    }

    async fn read_list(&mut self, kind: Subject) -> Result<(), CompareError> {
        let mut paging = Paging::default();
        while !paging.is_complete {
            let names = &self.lists[place(kind)].names;
            let page = match paging.next(&self.peer, kind, None, |id| names.contains_key(id)).await {
                Ok(page) => page,
                Err(unlisted) if paging.is_at_start() && self.needs_no_list(kind, unlisted).await? => {
                    self.found.gaps.push(Gap::Groups);
                    return Ok(());
                }
                Err(unlisted) => return Err(failed(kind, unlisted)),
            };
            let ids: Vec<&str> = page.iter().map(|(id, _)| id.as_str()).collect();
            let owners = owners_of(self.connection, self.peer.id, kind.kind(), &ids).await?;
            for (id, resource) in page {
                let name =
                    [&resource.user_name, &resource.display_name][place(kind)].clone().unwrap_or_else(|| id.clone());
                self.lists[place(kind)].names.insert(id.as_str().into(), name.as_str().into());
                match owners.get(&id) {
                    Some(subject) => {
                        if let (Some(content), Some(link)) = self.read(*subject).await? {
                            self.check(&content, &link, &resource);
                        }
                    }
                    None => self.lists[place(kind)].strays.add(id, &name, resource),
                }
            }
            self.tell();
        }
        let List { names, strays, may_lack_some } = &mut self.lists[place(kind)];
        names.iter().for_each(|(id, name)| strays.note_name(id, name));
        *may_lack_some = paging.has_changed;
        Ok(())
    }

    /// Whether the destination has no groups at all, and is sent none.
    async fn needs_no_list(&mut self, kind: Subject, unlisted: Unlisted) -> Result<bool, sqlx::Error> {
        let is_refused = matches!(unlisted, Unlisted::Unanswered(outcome) if is_refusal(outcome));
        Ok(is_refused
            && kind == Subject::ANY_GROUP
            && self.directory.groups(self.connection, None, 1).await?.is_empty())
    }

    fn check(&mut self, content: &Content, link: &Link, resource: &Resource) {
        let is_same = self.attributes.check(content, resource);
        if let Subject::User(account) = content.subject {
            self.memberships.note_user(content, &link.remote_id);
            if is_same && content.is_as_sent(link) {
                self.found.equal.insert(account.0);
            }
        }
    }

    async fn go_through(&mut self, source: Source) -> Result<(), CompareError> {
        let mut after = Uuid::nil();
        loop {
            let page = source.page(self.connection, self.directory, self.peer.id, after).await?;
            let Some(last) = page.last() else { return Ok(()) };
            after = last.id();
            for subject in page {
                if self.found.equal.contains(&subject.id()) {
                    self.found.compared += u64::from(source != Source::Gone);
                    continue;
                }
                let difference = match (source, self.read(subject).await?) {
                    (Source::Gone, (None, Some(Link { remote_id, .. }))) => {
                        let name = self.lists[place(subject)].name_of(&remote_id);
                        Some(Difference::new(Action::Delete, subject, name, Some(remote_id)))
                    }
                    (Source::Gone, _) | (_, (None, _)) => continue,
                    (_, (Some(content), link)) => self.judge(&content, link).await?,
                };
                self.found.compared += 1;
                self.found.differences.extend(difference);
                if source == Source::Groups {
                    self.tell();
                }
            }
            self.tell();
        }
    }

    /// The difference of a subject that the host has. The caller must append it to the differences next.
    async fn judge(&mut self, content: &Content, link: Option<Link>) -> Result<Option<Difference>, CompareError> {
        let subject = content.subject;
        let link = match link {
            Some(link) if self.attributes.has_checked(subject) || self.check_by_id(content, &link).await? => link,
            link => return self.judge_unlinked(content, link.map(|link| link.remote_id)).await.map(Some),
        };
        let mut difference = Difference::of(Action::Update, content, Some(link.remote_id.clone()));
        difference.attributes = self.attributes.differing(subject);
        if let Subject::Group(_) = subject {
            self.compare_members(subject, &link.remote_id, &mut difference).await?;
        }
        let differs = difference.has_details() || content.is_partial() || !content.is_as_sent(&link);
        if !differs && matches!(subject, Subject::User(_)) {
            self.found.equal.insert(subject.id());
        }
        Ok(differs.then_some(difference))
    }

    /// Checks a linked resource that the list did not have, or not yet with its link. Returns false if it is gone.
    async fn check_by_id(&mut self, content: &Content, link: &Link) -> Result<bool, CompareError> {
        let (subject, id) = (content.subject, link.remote_id.as_str());
        let unanswered = |outcome| failed(subject, Unlisted::Unanswered(outcome));
        let answer = self.peer.read(subject, id, Keep::Resources).await.map_err(unanswered)?;
        if is_gone(&answer) {
            return Ok(false);
        }
        let resource = answer.into_body().map_err(unanswered)?.resource;
        if !resource.id.as_ref().is_some_and(|theirs| theirs.eq_ignore_ascii_case(id)) {
            return Err(failed(subject, Unlisted::Malformed));
        }
        let list = &mut self.lists[place(subject)];
        list.may_lack_some |= !list.names.contains_key(id);
        list.names.entry(id.into()).or_insert_with(|| content.name().into());
        self.check(content, link, &resource);
        Ok(true)
    }

    /// The difference of a subject that has no link, or whose resource `lost` is gone.
    async fn judge_unlinked(&mut self, content: &Content, lost: Option<String>) -> Result<Difference, CompareError> {
        let action = if lost.is_some() { Action::Restore } else { Action::Create };
        let mut difference = self.find_stray(content).await?.unwrap_or_else(|| Difference::of(action, content, None));
        difference.lost = lost;
        match (content.subject, difference.action, difference.remote_id.clone()) {
            (Subject::User(_), ..) => {
                self.memberships.note_unlinked(content, &difference, self.found.differences.len())
            }
            (group, Action::Link | Action::TakeOver, Some(id)) => {
                self.compare_members(group, &id, &mut difference).await?
            }
            _ => {}
        }
        Ok(difference)
    }

    /// Decides about an unlinked resource with the subject's `externalId` or name.
    async fn find_stray(&mut self, content: &Content) -> Result<Option<Difference>, sqlx::Error> {
        let Some(slot) = self.lists[place(content.subject)].strays.find(content) else { return Ok(None) };
        let Some(stray) = slot else { return Ok(None) };
        let theirs = stray.external_id.as_deref();
        if let Some(external_id) = theirs.filter(|theirs| *theirs != content.external_id())
            && let Some(other) = named_by(self.connection, self.directory, content, external_id).await?
            && compare(self.connection, self.directory, self.peer.id, other).await?.0.is_some()
        {
            // It is the resource of another subject, which has given up the name.
            return Ok(None);
        }
        let action = match content.ownership(theirs, &stray.emails, stray.shares_name, self.links_by_name) {
            Ownership::Own => Action::Link,
            Ownership::Foreign if self.found.takeover_by.is_some() => Action::TakeOver,
            Ownership::Foreign => Action::Foreign,
            Ownership::Unproven => Action::Conflict,
        };
        let mut difference = Difference::of(action, content, Some(stray.id.to_string()));
        if let Action::Link | Action::TakeOver = action {
            difference.is_enabled = stray.is_enabled;
            difference.attributes.extend((stray.is_enabled && content.is_disabled()).then(|| ACTIVE.to_owned()));
            *slot = None;
        } else {
            stray.is_in_the_way = true;
        }
        Ok(Some(difference))
    }

    async fn report_unmanaged(&mut self, kind: Subject, ids: &[Box<str>]) -> Result<(), sqlx::Error> {
        let list = std::mem::take(&mut self.lists[place(kind)]);
        for ids in ids.chunks(STRAYS_AT_ONCE) {
            let mut ids: Vec<&str> = ids.iter().map(AsRef::as_ref).collect();
            // A delivery may have linked one since it was listed.
            let owners = owners_of(self.connection, self.peer.id, kind.kind(), &ids).await?;
            ids.retain(|id| !owners.contains_key(*id));
            let difference = |id: &str| Difference::new(Action::Unmanaged, kind, list.name_of(id), Some(id.to_owned()));
            self.found.differences.extend(ids.into_iter().map(difference));
        }
        self.found.gaps.extend(list.may_lack_some.then_some(Gap::Unmanaged { kind: kind.kind() }));
        Ok(())
    }

    pub(super) async fn read(&mut self, subject: Subject) -> Result<Compared, sqlx::Error> {
        compare(self.connection, self.directory, self.peer.id, subject).await
    }

    fn tell(&mut self) {
        let read = self.lists.iter().map(|list| list.names.len() as u64).sum();
        (self.progress)(ComparisonProgress { read, compared: self.found.compared });
    }
}
