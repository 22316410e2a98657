//! Compares the destination's own store with the host's people and groups. Each difference must be one that Postrider
//! reports, or that its operator has accepted.

use std::collections::BTreeSet;

use super::destination::Destination;
use super::host::{GROUPS, Host, Subject};
use super::quirks::Quirk;
use super::reports::{Access, Mention, Reports, Trouble};
use super::store::{Resource, Store};

/// The addresses that the destination's administrator chooses end with this.
pub const OWN_DOMAIN: &str = "@app.example";
/// The names that she gives to the host's groups begin with this.
pub const OWN_GROUP_STEM: &str = "team";

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Violation {
    /// A leaver has access, to the application or to one group, and no warning names her.
    UnnamedLeaver {
        who: Subject,
        group: Option<Subject>,
    },
    /// A person lacks access, and no failed or retried delivery explains that.
    LockedOut {
        who: Subject,
        group: Option<Subject>,
    },
    /// An attribute, or the existence of a group, is out of date without such a delivery.
    Stale {
        subject: Subject,
        attribute: &'static str,
    },
    /// A change has waited behind an earlier one, without any attempt for its subject.
    HeldUp(Subject),
    /// The deliveries go round in circles.
    Endless,
    ChangedStranger(String),
    /// The subject's resource has lost an attribute of the destination's own.
    ErasedAttribute(Subject),
    /// The group has lost a user whom the administrator has put there.
    ErasedMember(Subject),
    /// A user was created for a person who is disabled or removed. Some destinations invite her then.
    CreatedLeaver(Subject),
}

#[derive(Debug, Default, PartialEq)]
pub struct Score {
    pub violations: Vec<Violation>,
    pub named_leavers: usize,
    pub false_alarms: usize,
    pub listed_twice: usize,
    pub needless_puts: usize,
    /// The number of requests of each revocation, if the destination follows the RFC.
    pub revocation_costs: Vec<usize>,
}

/// The differences that the operator has accepted, by cancelling their failed deliveries.
#[derive(Default)]
pub struct Allowances {
    /// Access that may stay. That ends when the host gives the access again.
    pub access: BTreeSet<Access>,
    /// Subjects that may be out of date, until their next attempt.
    pub subjects: BTreeSet<Subject>,
}

pub struct Moment<'a> {
    pub host: &'a Host,
    pub destination: &'a Destination,
    pub reports: &'a Reports,
    pub allowances: &'a Allowances,
    /// The host's groups that must keep a user of the administrator's, each with the id of that user.
    pub own_members: &'a BTreeSet<(Subject, String)>,
}

impl Moment<'_> {
    pub fn find_violations(&self) -> Vec<Violation> {
        let harm = &self.destination.harm;
        let mut found: Vec<_> = harm.changed_strangers.iter().cloned().map(Violation::ChangedStranger).collect();
        found.extend(self.find_unnamed_leavers().map(|Access { who, group }| Violation::UnnamedLeaver { who, group }));
        found.extend(
            self.find_locked_out().into_iter().map(|Access { who, group }| Violation::LockedOut { who, group }),
        );
        found.extend(self.find_stale());
        found.extend(self.find_erased_members().map(Violation::ErasedMember));
        found.extend(harm.erased_attributes.iter().copied().map(Violation::ErasedAttribute));
        found
    }

    pub fn score(&self, violations: Vec<Violation>, revocation_costs: Vec<usize>) -> Score {
        Score {
            violations,
            named_leavers: self.find_leavers().filter(|access| self.reports.names(*access, self.host)).count(),
            false_alarms: self.count_false_alarms(),
            listed_twice: self.destination.harm.listed_twice,
            needless_puts: self.destination.harm.needless_puts,
            revocation_costs,
        }
    }

    /// The active users and the memberships that the host does not want.
    pub fn find_unwanted_access(&self) -> BTreeSet<Access> {
        let mut all = BTreeSet::new();
        for resource in self.store().resources.values() {
            let Some(subject) = resource.subject else { continue };
            if resource.is_active_user() {
                all.insert(Access { who: subject, group: None });
            }
            let members = resource.members.iter().filter_map(|id| self.store().resources[id].subject);
            all.extend(members.map(|who| Access { who, group: Some(subject) }));
        }
        all.into_iter().filter(|access| !access.is_wanted(self.host)).collect()
    }

    fn store(&self) -> &Store {
        &self.destination.store
    }

    fn has_access(&self, Access { who, group }: Access) -> bool {
        self.store().resources_of(who).any(|(id, user)| {
            let is_member = |group| self.store().resources_of(group).any(|(_, there)| there.has_member(id));
            user.is_active_user() && group.is_none_or(is_member)
        })
    }

    /// A person who should not have the application at all counts once, and not for each of her groups.
    fn find_leavers(&self) -> impl Iterator<Item = Access> {
        let counts = |access: &Access| access.group.is_none() || self.host.is_active(access.who);
        self.find_unwanted_access().into_iter().filter(counts).filter(|access| self.has_access(*access))
    }

    fn find_unnamed_leavers(&self) -> impl Iterator<Item = Access> {
        self.find_leavers().filter(|access| {
            // No one can know that a process has died, until its lease lapses.
            let is_in_flight = self.reports.troubles_of(access.subject()).any(|trouble| trouble.is_leased);
            !self.reports.names(*access, self.host) && !self.allowances.access.contains(access) && !is_in_flight
        })
    }

    fn find_locked_out(&self) -> Vec<Access> {
        let mut locked_out = Vec::new();
        for who in self.host.people.keys().copied().filter(|who| self.host.is_active(who)) {
            let application = Access { who, group: None };
            if !self.has_access(application) {
                locked_out.extend((!self.is_explained(who)).then_some(application));
            } else if !self.explains_missing_groups(who) {
                let groups = GROUPS.into_iter().filter(|group| !self.is_explained(group));
                let wanted =
                    groups.map(|group| Access { who, group: Some(group) }).filter(|one| one.is_wanted(self.host));
                locked_out.extend(wanted.filter(|access| !self.has_access(*access)));
            }
        }
        locked_out
    }

    fn find_stale(&self) -> impl Iterator<Item = Violation> {
        let subjects = self.host.people.keys().copied().chain(GROUPS).filter(|subject| !self.is_explained(subject));
        subjects
            .filter_map(|subject| Some(Violation::Stale { subject, attribute: self.find_stale_attribute(subject)? }))
    }

    /// A delivery that is still being retried may yet put the member back.
    fn find_erased_members(&self) -> impl Iterator<Item = Subject> {
        let is_erased = |(group, id): &&(Subject, String)| {
            let is_retried = self.reports.troubles_of(group).any(|trouble| !trouble.has_failed);
            !is_retried && !self.store().resources_of(group).any(|(_, there)| there.has_member(id))
        };
        self.own_members.iter().filter(is_erased).map(|(group, _)| *group)
    }

    /// Whether the operator can see, or has accepted, that the subject may be out of date.
    fn is_explained(&self, subject: Subject) -> bool {
        self.allowances.subjects.contains(subject)
            || self.reports.troubles_of(subject).any(|trouble| !self.waits_for_failing_member(trouble))
    }

    /// One person's errors are no reason to keep others out of her groups.
    fn waits_for_failing_member(&self, trouble: &Trouble) -> bool {
        let is_failing_member = |other: &Trouble| {
            self.host.is_member(other.subject, trouble.subject) && other.error.starts_with('5') && !other.is_leased
        };
        trouble.error == "waiting_for_members" && self.reports.troubles.iter().any(is_failing_member)
    }

    /// A refused attribute of a linked user does not explain why she lacks a group.
    fn explains_missing_groups(&self, who: Subject) -> bool {
        let is_only_refusal = |trouble: &Trouble| {
            let is_linked = self.store().resources_of(who).any(|(id, _)| trouble.remote_id.as_ref() == Some(id));
            is_linked && trouble.has_failed && !["unproven_link", "expired"].contains(&trouble.error.as_str())
        };
        self.allowances.subjects.contains(who) || !self.reports.troubles_of(who).all(is_only_refusal)
    }

    /// A missing user is not stale: she is locked out, or she is disabled and need not exist. If a subject has several
    /// resources, one that is up to date is enough.
    fn find_stale_attribute(&self, subject: Subject) -> Option<&'static str> {
        let there: Vec<&Resource> = self.store().resources_of(subject).map(|(_, resource)| resource).collect();
        if GROUPS.contains(&subject) && there.is_empty() == self.host.groups.contains_key(subject) {
            return Some("existence");
        }
        there.into_iter().map(|resource| self.compare(subject, resource)).min().flatten()
    }

    /// The administrator's edits do not count, because no client sees them unless it is asked to read everything.
    fn compare(&self, subject: Subject, there: &Resource) -> Option<&'static str> {
        if let Some(group) = self.host.groups.get(subject) {
            return (there.name() != group.name && !there.name().starts_with(OWN_GROUP_STEM)).then_some("displayName");
        }

        let person = self.host.people.get(subject)?;
        let is_edited = there.address().is_some_and(|address| address.ends_with(OWN_DOMAIN));
        // No client can give an address to a destination that stores none.
        let compares_address = !is_edited && !self.destination.quirks.has(Quirk::StoresNoAddresses);
        let differences = [
            ("userName", there.name() != person.user_name),
            ("name", there.get("name")["familyName"] != person.family_name),
            ("emails", compares_address && there.address() != person.address.as_deref()),
        ];
        differences.into_iter().find_map(|(attribute, differs)| differs.then_some(attribute))
    }

    fn count_false_alarms(&self) -> usize {
        let failing = self.reports.troubles.iter().map(|trouble| trouble.subject);
        let mut subjects: BTreeSet<Subject> = failing.filter(|subject| self.is_up_to_date(subject)).collect();

        let unwanted = self.find_unwanted_access();
        for Mention { who, group } in &self.reports.mentions {
            let named = who.map(|who| Access { who, group: *group });
            subjects.extend(named.filter(|access| !unwanted.contains(access)).map(Access::subject));
        }
        subjects.len()
    }

    fn is_up_to_date(&self, subject: Subject) -> bool {
        let wanted = match self.host.groups.get(subject) {
            Some(group) => group.members.iter().map(|who| Access { who, group: Some(subject) }).collect(),
            None => vec![Access { who: subject, group: None }],
        };
        wanted.into_iter().all(|access| !self.host.is_active(access.who) || self.has_access(access))
            && self.find_unwanted_access().iter().all(|access| access.subject() != subject)
            && self.find_stale_attribute(subject).is_none()
    }
}
