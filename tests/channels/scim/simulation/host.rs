//! The host's people and groups. The judge reads this model, and never Postrider's copy of it.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::once;
use std::sync::LazyLock;

/// A person or a group, by its first name. Each later name is that name with a number.
pub type Subject = &'static str;

pub const PEOPLE: [Subject; 8] = ["ada", "bea", "cyd", "dov", "eli", "fay", "gus", "hal"];
pub const GROUPS: [Subject; 3] = ["millers", "bakers", "weavers"];

/// People who only make a group larger than 100. A digit would not be part of such a name.
static CROWD: LazyLock<Vec<String>> = LazyLock::new(|| {
    let names = ('a'..='k').flat_map(|first| ('a'..='j').map(move |second| format!("extra{first}{second}")));
    names.take(101).collect()
});

fn crowd() -> impl Iterator<Item = Subject> {
    CROWD.iter().map(String::as_str)
}

pub fn all_people() -> impl Iterator<Item = Subject> {
    PEOPLE.into_iter().chain(crowd())
}

/// The subject that has or had this name.
pub fn subject_named(name: &str) -> Option<Subject> {
    let stem = name.trim_end_matches(|letter: char| letter.is_ascii_digit());
    GROUPS.into_iter().chain(all_people()).find(|subject| *subject == stem)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// A person who was deleted comes back under her first name, and without groups.
    Hire(Subject),
    /// Hires 101 people into the group.
    HireCrowd(Subject),
    NewUserName(Subject),
    NewFamilyName(Subject),
    NewAddress(Subject),
    /// A person or group gets its first names and address again.
    Reset(Subject),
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

impl Person {
    fn new(who: Subject) -> Self {
        Self { user_name: who.into(), family_name: "Kern".into(), address: Some(address(who, 0)), is_active: true }
    }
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
    /// Makes the change, and returns the SQL that tells Postrider. `None` if the change does not apply.
    pub fn apply(&mut self, change: Change) -> Option<String> {
        self.changes += 1;
        let number = self.changes;

        match change {
            Change::Hire(who) => self.hire(who),
            Change::HireCrowd(group) => {
                let changes = crowd().map(Change::Hire).chain(crowd().map(|who| Change::Join(who, group)));
                Some(changes.filter_map(|change| self.apply(change)).collect())
            }
            Change::NewUserName(who) => self.edit(who, |person| person.user_name = format!("{who}{number}")),
            Change::NewFamilyName(who) => self.edit(who, |person| person.family_name = format!("Kern{number}")),
            Change::NewAddress(who) => self.edit(who, |person| person.address = Some(address(who, number))),
            Change::Reset(group) if GROUPS.contains(&group) => self.rename_group(group, group.to_owned()),
            Change::Reset(who) => {
                self.edit(who, |person| *person = Person { is_active: person.is_active, ..Person::new(who) })
            }
            Change::Disable(who) if !self.is_active(who) => None,
            Change::Enable(who) if self.is_active(who) => None,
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
                Some(format!("select postrider.remove_account('id-{who}');"))
            }
            Change::FoundGroup(group) if self.groups.contains_key(group) => None,
            Change::FoundGroup(group) => {
                self.removed.remove(group);
                self.groups.insert(group, Group { name: group.to_owned(), members: BTreeSet::new() });
                Some(format!("select postrider.put_group('id-{group}', '{group}');"))
            }
            Change::RenameGroup(group) => self.rename_group(group, format!("{group}{number}")),
            Change::DeleteGroup(group) => {
                self.groups.remove(group)?;
                self.removed.insert(group);
                Some(format!("select postrider.remove_group('id-{group}');"))
            }
            Change::Join(who, group) => {
                let is_new = self.people.contains_key(who) && self.groups.get_mut(group)?.members.insert(who);
                is_new.then(|| format!("select postrider.put_member('id-{group}', 'id-{who}');"))
            }
            Change::Leave(who, group) => {
                let was_member = self.groups.get_mut(group)?.members.remove(who);
                was_member.then(|| format!("select postrider.remove_member('id-{group}', 'id-{who}');"))
            }
        }
    }

    pub fn is_active(&self, who: Subject) -> bool {
        self.people.get(who).is_some_and(|person| person.is_active)
    }

    pub fn is_member(&self, who: Subject, group: Subject) -> bool {
        self.groups.get(group).is_some_and(|group| group.members.contains(who))
    }

    /// The changes that would undo `change`, if it were made now.
    pub fn opposite(&self, change: Change) -> Vec<Change> {
        match change {
            Change::Hire(who) => vec![Change::Delete(who)],
            Change::Disable(who) | Change::DisableWithoutAddress(who) => vec![Change::Enable(who)],
            Change::Delete(who) => {
                let groups = GROUPS.into_iter().filter(|group| self.is_member(who, group));
                once(Change::Hire(who)).chain(groups.map(|group| Change::Join(who, group))).collect()
            }
            Change::FoundGroup(group) => vec![Change::DeleteGroup(group)],
            Change::DeleteGroup(group) => {
                let members = PEOPLE.into_iter().filter(|who| self.is_member(who, group));
                once(Change::FoundGroup(group)).chain(members.map(|who| Change::Join(who, group))).collect()
            }
            Change::Join(who, group) => vec![Change::Leave(who, group)],
            Change::Leave(who, group) => vec![Change::Join(who, group)],
            Change::Enable(who) => vec![Change::Disable(who)],
            Change::NewUserName(subject)
            | Change::NewFamilyName(subject)
            | Change::NewAddress(subject)
            | Change::RenameGroup(subject) => vec![Change::Reset(subject)],
            Change::HireCrowd(_) | Change::Reset(_) => Vec::new(),
        }
    }

    pub fn has_known(&self, subject: Subject) -> bool {
        self.people.contains_key(subject) || self.groups.contains_key(subject) || self.removed.contains(subject)
    }

    fn hire(&mut self, who: Subject) -> Option<String> {
        if self.people.contains_key(who) {
            return None;
        }
        self.removed.remove(who);
        self.people.insert(who, Person::new(who));
        self.edit(who, |_| ())
    }

    fn rename_group(&mut self, group: Subject, name: String) -> Option<String> {
        let call = format!("select postrider.put_group('id-{group}', '{name}');");
        self.groups.get_mut(group)?.name = name;
        Some(call)
    }

    fn edit(&mut self, who: Subject, edit: impl FnOnce(&mut Person)) -> Option<String> {
        let person = self.people.get_mut(who)?;
        edit(person);

        let Person { user_name, family_name, address, is_active } = person;
        let address = address.as_ref().map_or("null".to_owned(), |address| format!("'{address}'"));
        Some(format!(
            "select postrider.put_account('id-{who}', '{user_name}', {address}, 'Jo', '{family_name}', {is_active});"
        ))
    }
}

fn address(who: Subject, number: u32) -> String {
    format!("{who}{number}@host.example")
}
