//! Compares the attributes that Postrider manages with those that a destination shows.
//!
//! Destinations drop attributes that they do not support, and sending those again would never help. So an absent
//! attribute differs only if another resource shows it, which is known once the whole list has been read.

use std::collections::{BTreeMap, HashMap, HashSet};

use serde_json::Value;
use uuid::Uuid;

use super::report::Gap;
use crate::channels::scim::body::Resource;
use crate::channels::scim::content::{DesiredResource, is_empty};
use crate::channels::scim::flat_attributes::FlatAttributes;
use crate::channels::scim::subject::Subject;

const USER_NAME_ATTRIBUTE: &str = Subject::ANY_USER.name_attribute();

/// A way in which one attribute may differ.
#[derive(Debug, Clone, PartialEq, Eq)]
struct AttributeMismatch {
    kind: &'static str,
    attribute: String,
    difference: Difference,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Difference {
    WrongValue,
    Absent { path: String },
}

/// What one resource shows of one attribute.
#[derive(Default)]
struct AttributeComparison {
    differences: Vec<Difference>,
    /// The paths at which the resource has a value, so the destination supports them.
    shown_paths: Vec<String>,
}

#[derive(Default)]
pub(super) struct AttributeComparer {
    /// Each mismatch once, because many resources have the same.
    mismatches: Vec<AttributeMismatch>,
    /// The indices into `mismatches` for each subject that was checked.
    by_subject: HashMap<Uuid, Vec<usize>>,
    /// The paths that some resource of each kind has shown.
    seen_paths: HashSet<(&'static str, String)>,
    /// The number of subjects for each path that no resource has shown.
    unseen_paths: BTreeMap<(&'static str, String), u64>,
}

impl AttributeComparer {
    /// Notes how `remote` differs from `content`. Returns whether it is the same.
    pub(super) fn check(&mut self, content: &DesiredResource, remote: &Resource) -> bool {
        let kind = content.subject.kind();
        let mut indices = Vec::new();
        for (attribute, value) in content.attributes() {
            let keeps_name = attribute == USER_NAME_ATTRIBUTE && takes_address_as_name(content, remote);
            if keeps_name || !content.manages(attribute) {
                continue;
            }

            let AttributeComparison { differences, shown_paths } = compare_attribute(attribute, value, remote);
            self.seen_paths.extend(shown_paths.into_iter().map(|path| (kind, path)));
            for difference in differences {
                let mismatch = AttributeMismatch { kind, attribute: attribute.clone(), difference };
                indices.push(self.mismatches.iter().position(|known| *known == mismatch).unwrap_or_else(|| {
                    self.mismatches.push(mismatch);
                    self.mismatches.len() - 1
                }));
            }
        }
        let is_same = indices.is_empty();
        self.by_subject.insert(content.subject.id(), indices);
        is_same
    }

    pub(super) fn has_checked(&self, subject: Subject) -> bool {
        self.by_subject.contains_key(&subject.id())
    }

    /// Whether any resource of the subject's kind has shown `attribute`.
    pub(super) fn was_shown(&self, subject: Subject, attribute: &str) -> bool {
        self.seen_paths.contains(&(subject.kind(), attribute.to_owned()))
    }

    /// The attributes of a subject that differ. Call it once for each, after all lists have been read.
    pub(super) fn take_differing(&mut self, subject: Subject) -> Vec<String> {
        let mut differing = Vec::new();
        for index in self.by_subject.remove(&subject.id()).unwrap_or_default() {
            let AttributeMismatch { kind, attribute, difference } = &self.mismatches[index];
            match difference {
                Difference::Absent { path } if !self.seen_paths.contains(&(*kind, path.clone())) => {
                    *self.unseen_paths.entry((*kind, path.clone())).or_default() += 1;
                }
                Difference::Absent { .. } | Difference::WrongValue => differing.push(attribute.clone()),
            }
        }
        differing.dedup();
        differing
    }

    pub(super) fn gaps(&self) -> impl Iterator<Item = Gap> {
        self.unseen_paths.iter().map(|((kind, path), count)| Gap::Attribute {
            kind,
            attribute: path.clone(),
            count: *count,
        })
    }
}

fn compare_attribute(attribute: &str, value: &Value, remote: &Resource) -> AttributeComparison {
    if is_empty(value) {
        let differences = Vec::from_iter(has_value_below(remote, attribute).then_some(Difference::WrongValue));
        return AttributeComparison { differences, shown_paths: Vec::new() };
    }

    match value.as_array() {
        Some(emails) if attribute == "emails" => AttributeComparison {
            differences: Vec::from_iter(compare_emails(emails, remote)),
            shown_paths: (1..=remote.emails.len()).map(email_count_label).collect(),
        },
        _ => compare_paths(attribute, value, remote),
    }
}

fn has_value_below(remote: &Resource, attribute: &str) -> bool {
    let name = attribute.to_lowercase();
    let is_below = |path: &str| path.strip_prefix(&name).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'));
    remote.attributes.iter().any(|(path, _)| is_below(path))
}

/// Values that other clients have added beside the managed ones do not count, such as `name.middleName`.
fn compare_paths(attribute: &str, value: &Value, remote: &Resource) -> AttributeComparison {
    let wanted = FlatAttributes::from_json(attribute, value);
    let mut paths: Vec<&str> = wanted.iter().map(|(path, _)| path).collect();
    paths.sort_unstable();
    paths.dedup();

    let mut comparison = AttributeComparison::default();
    for path in paths {
        let mut ours = wanted.values_at(path);
        let mut theirs = remote.attributes.values_at(path);
        // An absent `primary` is false (RFC 7643 2.4).
        if path.ends_with(".primary") {
            ours.retain(|mark| *mark == "true");
            theirs.retain(|mark| *mark == "true");
        }
        let is_same = match (ours.as_slice(), theirs.as_slice()) {
            ([ours], [theirs]) if attribute == USER_NAME_ATTRIBUTE => ours.to_lowercase() == theirs.to_lowercase(),
            _ => ours == theirs,
        };

        if !theirs.is_empty() {
            comparison.shown_paths.push(path.to_owned());
        }
        if !is_same {
            let difference =
                if theirs.is_empty() { Difference::Absent { path: path.to_owned() } } else { Difference::WrongValue };
            comparison.differences.push(difference);
        }
    }
    comparison
}

/// Whether the destination keeps the user's address in `userName`, so that the host's name would overwrite it. The
/// address there may be an outdated one. The repair of `emails` then corrects both, or else the next comparison finds
/// the name.
fn takes_address_as_name(content: &DesiredResource, remote: &Resource) -> bool {
    let Some(name) = remote.name(content.subject) else { return false };
    let is_their_address = remote.emails.iter().any(|address| address.eq_ignore_ascii_case(name));
    content.has_verified_address(name, &[]) || (is_their_address && !content.name().contains('@'))
}

/// Compares addresses without case. A destination that refuses so many has been sent only the primary one.
fn compare_emails(emails: &[Value], remote: &Resource) -> Option<Difference> {
    let address = |email: &Value| email["value"].as_str().unwrap_or_default().to_lowercase();
    let ours: HashSet<String> = emails.iter().map(address).collect();
    let theirs: HashSet<String> = remote.emails.iter().map(|theirs| theirs.to_lowercase()).collect();
    let primary = emails.iter().find(|email| email["primary"] == true).or(emails.first()).map(address)?;

    if remote.primary_email.as_ref().is_some_and(|theirs| theirs.to_lowercase() != primary) {
        Some(Difference::WrongValue)
    } else if theirs == ours {
        None
    } else if theirs.is_empty() {
        Some(Difference::Absent { path: email_count_label(1) })
    } else if theirs.len() == 1 && theirs.contains(&primary) {
        Some(Difference::Absent { path: email_count_label(ours.len()) })
    } else {
        Some(Difference::WrongValue)
    }
}

/// Stands for a user's having at least so many addresses.
fn email_count_label(count: usize) -> String {
    if count == 1 { "emails".to_owned() } else { format!("e-mail address no. {count}") }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::channels::scim::body::{BodyReader, BodySelection};
    use crate::identity::directory::{ProvisionedEmail, ProvisionedUser};

    /// The attributes that differ, and the gaps, if one user is shown with `changes` and another with `other_changes`.
    fn compare_users(changes: &Value, other_changes: &Value) -> (String, usize) {
        let mut attributes = AttributeComparer::default();
        for (id, changes) in [(1, changes), (2, other_changes)] {
            let email = |address: &str, is_primary| ProvisionedEmail { address: address.into(), is_primary };
            let emails = vec![email("a@a.example", true), email("b@a.example", false)];
            let user = ProvisionedUser { user_name: "ada".into(), is_active: true, display_name: None, emails };
            let others = json!({ "title": null, "urn:x:2.0:User": { "floor": 3 } }).as_object().unwrap().clone();
            let content = DesiredResource::from_user(Subject::from_kind("user", Uuid::from_u128(id)), user, others);
            let mut shown = content.build_create_body(false);
            shown.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
            let mut reader = BodyReader::new(BodySelection::Resources);
            reader.read(json!({ "Resources": [shown] }).to_string().as_bytes()).unwrap();
            attributes.check(&content, &reader.finish().unwrap().resources[0]);
        }
        (attributes.take_differing(Subject::from_kind("user", Uuid::from_u128(1))).join(" "), attributes.gaps().count())
    }

    #[test]
    fn an_attribute_differs_if_its_value_does_or_if_only_others_show_it() {
        let first = json!({ "value": "A@a.example" });
        let second = json!({ "value": "b@a.example" });
        for (changes, differing) in [
            (json!({ "userName": "ADA", "active": "True", "nickName": "A", "emails": [second, first] }), ""),
            (json!({ "name": { "GIVENNAME": "ada", "familyName": "ada", "middleName": "King" } }), ""),
            (json!({ "urn:x:2.0:User": { "floor": "3" }, "title": "" }), ""),
            (json!({ "urn:x:2.0:User": { "floor": 4 }, "title": "Dr" }), "title urn:x:2.0:User"),
            (json!({ "active": false, "displayName": "Ada" }), "active displayName"),
            (json!({ "emails": [first, { "primary": true, "value": "b@a.example" }] }), "emails"),
            (json!({ "emails": [second] }), "emails"),
            (json!({ "userName": "B@a.example" }), ""),
            (json!({ "userName": "c@a.example" }), "userName"),
            (json!({ "userName": "c@a.example", "emails": [{ "value": "c@a.example" }] }), "emails"),
        ] {
            assert_eq!(compare_users(&changes, &changes), (differing.to_owned(), 0), "{changes}");
        }
        for (changes, attribute) in [
            (json!({ "externalId": null }), "externalId"),
            (json!({ "name": { "givenName": "ada" } }), "name"),
            (json!({ "emails": [] }), "emails"),
            (json!({ "emails": [first] }), "emails"),
        ] {
            assert_eq!(compare_users(&changes, &json!({})), (attribute.to_owned(), 0), "{changes}");
            assert_eq!(compare_users(&changes, &changes), (String::new(), 1), "{changes}");
        }
    }
}
