//! The users and groups that the simulated destination really has.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::host::Subject;

/// The destination gives each new resource this attribute, which the host does not have.
pub const OWN_ATTRIBUTE: &str = "costCenter";
/// The start of the names of users whom the administrator has put into a group of the host's.
pub const OWN_MEMBER: &str = "visitor";

#[derive(Clone, PartialEq)]
pub struct Resource {
    pub is_user: bool,
    /// The host's person or group that it was created for. `None` for a stranger. No request can read or change this.
    pub subject: Option<Subject>,
    pub attributes: Map<String, Value>,
    pub members: Vec<String>,
}

impl Resource {
    pub fn new(is_user: bool, subject: Option<Subject>) -> Self {
        Self { is_user, subject, attributes: Map::new(), members: Vec::new() }
    }

    pub fn get(&self, attribute: &str) -> &Value {
        self.attributes.get(attribute).unwrap_or(&Value::Null)
    }

    /// Null and an empty list remove the attribute (RFC 7643 2.5).
    pub fn set(&mut self, attribute: &str, value: Value) {
        if value.is_null() || value.as_array().is_some_and(Vec::is_empty) {
            self.attributes.remove(attribute);
        } else {
            self.attributes.insert(attribute.to_owned(), value);
        }
    }

    pub fn name(&self) -> &str {
        self.get(if self.is_user { "userName" } else { "displayName" }).as_str().unwrap_or_default()
    }

    pub fn address(&self) -> Option<&str> {
        self.get("emails")[0]["value"].as_str()
    }

    pub fn is_active_user(&self) -> bool {
        self.is_user && self.get("active") != false
    }

    pub fn has_member(&self, id: &str) -> bool {
        self.members.iter().any(|member| member == id)
    }
}

#[derive(Clone, Default)]
pub struct Store {
    /// By id.
    pub resources: BTreeMap<String, Resource>,
    users_created: u32,
    groups_created: u32,
}

impl Store {
    /// The numbers are too large to be taken for a count in the text of `summary`.
    pub fn next_number(&mut self, is_user: bool) -> u32 {
        if is_user {
            self.users_created += 1;
            7000 + self.users_created
        } else {
            self.groups_created += 1;
            9000 + self.groups_created
        }
    }

    /// A subject has several resources if it was created twice.
    pub fn resources_of(&self, subject: Subject) -> impl Iterator<Item = (&String, &Resource)> {
        self.resources.iter().filter(move |(_, resource)| resource.subject == Some(subject))
    }

    pub fn is_name_taken(&self, resource: &Resource, own_id: &str) -> bool {
        let has_name = |other: &Resource| other.is_user == resource.is_user && other.name() == resource.name();
        self.resources.iter().any(|(id, other)| id != own_id && has_name(other))
    }

    /// A user leaves her groups too.
    pub fn remove(&mut self, id: &str) {
        self.resources.remove(id);
        for group in self.resources.values_mut() {
            group.members.retain(|member| member != id);
        }
    }
}
