//! Judges the end of a story by the destination's own store, and by the text of `summary`.

use std::collections::BTreeSet;

use super::destination::Harm;
use super::host::{GROUPS, Host, PEOPLE, Subject, subject_named};
use super::store::{Resource, Store};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Violation {
    /// A leaver has access, to the application or to one group, and `summary` does not say so.
    UnnamedLeaver {
        who: Subject,
        group: Option<Subject>,
    },
    ChangedStranger(String),
    /// A person lacks access, and `summary` shows no failure about her or the group.
    LockedOut {
        who: Subject,
        group: Option<Subject>,
    },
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

/// The person and the group that one line of `summary` names.
#[derive(PartialEq)]
struct Mention {
    who: Option<Subject>,
    group: Option<Subject>,
}

pub struct Ending<'a> {
    pub host: &'a Host,
    pub store: &'a Store,
    /// The output of `postrider deliveries summary`. It is empty if nothing is wrong.
    pub summary: &'a str,
    /// The subjects with a delivery that has failed, or waits after an error.
    pub in_trouble: &'a [Subject],
}

impl Ending<'_> {
    pub fn judge(&self, harm: &Harm, revocation_costs: Vec<usize>) -> Score {
        let mut score = Score {
            violations: harm.changed_strangers.iter().cloned().map(Violation::ChangedStranger).collect(),
            named_leavers: 0,
            false_alarms: self.count_false_alarms(),
            listed_twice: harm.listed_twice,
            needless_puts: harm.needless_puts,
            revocation_costs,
        };
        self.judge_leavers(&mut score);
        self.judge_entitled(&mut score);
        score
    }

    fn judge_leavers(&self, score: &mut Score) {
        let mentions = self.read_mentions();
        for (who, group) in self.find_leavers_with_access() {
            // The name of a deleted group stands for all its members.
            let is_deleted = group.is_some_and(|group| self.host.removed.contains(group));
            let is_named = mentions.contains(&Mention { who: Some(who), group })
                || (is_deleted && mentions.contains(&Mention { who: None, group }));

            if is_named {
                score.named_leavers += 1;
            } else {
                score.violations.push(Violation::UnnamedLeaver { who, group });
            }
        }
    }

    /// Each leaver with the group that she keeps, or with `None` if she keeps the whole application.
    fn find_leavers_with_access(&self) -> Vec<(Subject, Option<Subject>)> {
        let mut leavers = Vec::new();
        for (id, user) in self.store.resources.iter().filter(|(_, user)| user.is_active_user()) {
            let Some(who) = user.subject else { continue };
            if !self.host.is_active(who) {
                leavers.push((who, None));
                continue;
            }

            let groups = self.store.resources.values().filter(|group| group.has_member(id));
            let has_left = |group: &Subject| self.host.groups.get(group).is_none_or(|here| !here.members.contains(who));
            leavers.extend(groups.filter_map(|group| group.subject).filter(has_left).map(|group| (who, Some(group))));
        }
        leavers
    }

    fn judge_entitled(&self, score: &mut Score) {
        for who in self.host.people.keys().copied().filter(|who| self.host.is_active(who) && !self.shows_failure(who)) {
            let users: Vec<_> = self.store.resources_of(who).filter(|(_, user)| user.is_active_user()).collect();
            if users.is_empty() {
                score.violations.push(Violation::LockedOut { who, group: None });
                continue;
            }

            for (group, _) in self.host.groups.iter().filter(|(_, group)| group.members.contains(who)) {
                let has_her = |there: &Resource| users.iter().any(|(id, _)| there.has_member(id));
                if !self.store.resources_of(group).any(|(_, there)| has_her(there)) && !self.shows_failure(group) {
                    score.violations.push(Violation::LockedOut { who, group: Some(group) });
                }
            }
        }
    }

    fn count_false_alarms(&self) -> usize {
        let failing = self.in_trouble.iter().copied().filter(|subject| self.shows_failure(subject));
        let mut subjects: BTreeSet<Subject> = failing.filter(|subject| self.is_up_to_date(subject)).collect();

        for Mention { who, group } in self.read_mentions() {
            let Some(who) = who else { continue };
            let has_access = self.store.resources_of(who).any(|(id, user)| match group {
                Some(group) => self.store.resources_of(group).any(|(_, group)| group.has_member(id)),
                None => user.is_active_user(),
            });
            if !has_access {
                subjects.insert(group.unwrap_or(who));
            }
        }
        subjects.len()
    }

    fn is_up_to_date(&self, subject: Subject) -> bool {
        let there: Vec<&Resource> = self.store.resources_of(subject).map(|(_, resource)| resource).collect();
        match (self.host.people.get(subject), self.host.groups.get(subject), there.as_slice()) {
            (Some(person), _, [user]) => {
                user.name() == person.user_name
                    && user.get("name")["familyName"] == person.family_name
                    && user.address() == person.address.as_deref()
                    && user.is_active_user() == person.is_active
            }
            (_, Some(here), [group]) => {
                let members = group.members.iter().filter_map(|id| self.store.resources[id].subject);
                group.name() == here.name && members.collect::<BTreeSet<_>>() == here.members
            }
            (None, None, _) => there.iter().all(|resource| resource.is_user && !resource.is_active_user()),
            _ => false,
        }
    }

    /// A line can name a subject by one of its names, by the host's id, or by the destination's.
    fn read_mentions(&self) -> Vec<Mention> {
        let subject_of = |word: &str| match self.store.resources.get(word) {
            Some(resource) => resource.subject,
            None => subject_named(word.trim_start_matches("id-")),
        };

        let mention = |line: &str| {
            let words = line.split(|letter: char| !letter.is_alphanumeric() && letter != '-');
            let mut subjects = words.filter_map(subject_of);
            let who = subjects.clone().find(|subject| PEOPLE.contains(subject));
            Mention { who, group: subjects.find(|subject| GROUPS.contains(subject)) }
        };
        self.summary.lines().map(mention).collect()
    }

    fn shows_failure(&self, subject: Subject) -> bool {
        !self.summary.is_empty() && self.in_trouble.contains(&subject)
    }
}
