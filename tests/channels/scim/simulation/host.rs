//! The host's people and groups. The judge reads this model, and never Postrider's copy of it.

use std::collections::{BTreeMap, BTreeSet};

/// A person or a group, by its first name. Each later name is that name with a number.
pub type Subject = &'static str;

pub const PEOPLE: [Subject; 8] = ["ada", "bea", "cyd", "dov", "eli", "fay", "gus", "hal"];
pub const GROUPS: [Subject; 3] = ["millers", "bakers", "weavers"];

/// The subject that has or had this name.
pub fn subject_named(name: &str) -> Option<Subject> {
    let stem = name.trim_end_matches(|letter: char| letter.is_ascii_digit());
    PEOPLE.into_iter().chain(GROUPS).find(|subject| *subject == stem)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    Hire(Subject),
    NewUserName(Subject),
    NewFamilyName(Subject),
    NewAddress(Subject),
    Disable(Subject),
    DisableWithoutAddress(Subject),
    Enable(Subject),
    Delete(Subject),
    FoundGroup(Subject),
    RenameGroup(Subject),
    DeleteGroup(Subject),
    Join(Subject, Subject),
    Leave(Subject, Subject),
}

pub struct Person {
    pub user_name: String,
    pub family_name: String,
    pub address: Option<String>,
    pub is_active: bool,
}

pub struct Group {
    pub name: String,
    pub members: BTreeSet<Subject>,
}

#[derive(Default)]
pub struct Host {
    pub people: BTreeMap<Subject, Person>,
    pub groups: BTreeMap<Subject, Group>,
    pub removed: BTreeSet<Subject>,
    changes: u32,
}

impl Host {
    /// Makes the change, and returns the SQL call that tells Postrider. `None` if the change does not apply.
    pub fn apply(&mut self, change: Change) -> Option<String> {
        self.changes += 1;
        let number = self.changes;

        match change {
            Change::Hire(who) => self.hire(who),
            Change::NewUserName(who) => self.edit(who, |person| person.user_name = format!("{who}{number}")),
            Change::NewFamilyName(who) => self.edit(who, |person| person.family_name = format!("Kern{number}")),
            Change::NewAddress(who) => self.edit(who, |person| person.address = Some(address(who, number))),
            Change::Disable(who) => self.edit(who, |person| person.is_active = false),
            Change::Enable(who) => self.edit(who, |person| person.is_active = true),
            Change::DisableWithoutAddress(who) => self.edit(who, |person| {
                person.is_active = false;
                person.address = None;
            }),
            Change::Delete(who) => {
                self.people.remove(who)?;
                self.removed.insert(who);
                for group in self.groups.values_mut() {
                    group.members.remove(who);
                }
                Some(format!("remove_account('id-{who}')"))
            }
            Change::FoundGroup(group) if self.has_known(group) => None,
            Change::FoundGroup(group) => {
                self.groups.insert(group, Group { name: group.to_owned(), members: BTreeSet::new() });
                Some(format!("put_group('id-{group}', '{group}')"))
            }
            Change::RenameGroup(group) => {
                self.groups.get_mut(group)?.name = format!("{group}{number}");
                Some(format!("put_group('id-{group}', '{group}{number}')"))
            }
            Change::DeleteGroup(group) => {
                self.groups.remove(group)?;
                self.removed.insert(group);
                Some(format!("remove_group('id-{group}')"))
            }
            Change::Join(who, group) => {
                let is_new = self.people.contains_key(who) && self.groups.get_mut(group)?.members.insert(who);
                is_new.then(|| format!("put_member('id-{group}', 'id-{who}')"))
            }
            Change::Leave(who, group) => {
                let was_member = self.groups.get_mut(group)?.members.remove(who);
                was_member.then(|| format!("remove_member('id-{group}', 'id-{who}')"))
            }
        }
    }

    pub fn is_active(&self, who: Subject) -> bool {
        self.people.get(who).is_some_and(|person| person.is_active)
    }

    pub fn has_known(&self, subject: Subject) -> bool {
        self.people.contains_key(subject) || self.groups.contains_key(subject) || self.removed.contains(subject)
    }

    fn hire(&mut self, who: Subject) -> Option<String> {
        if self.has_known(who) {
            return None;
        }
        let address = Some(address(who, 0));
        self.people.insert(who, Person { user_name: who.into(), family_name: "Kern".into(), address, is_active: true });
        self.edit(who, |_| ())
    }

    fn edit(&mut self, who: Subject, edit: impl FnOnce(&mut Person)) -> Option<String> {
        let person = self.people.get_mut(who)?;
        edit(person);

        let Person { user_name, family_name, address, is_active } = person;
        let address = address.as_ref().map_or("null".to_owned(), |address| format!("'{address}'"));
        Some(format!("put_account('id-{who}', '{user_name}', {address}, 'Jo', '{family_name}', {is_active})"))
    }
}

fn address(who: Subject, number: u32) -> String {
    format!("{who}{number}@host.example")
}
