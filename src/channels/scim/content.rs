//! The wanted state of a resource, and the request bodies that lead to it (RFC 7643 4.1 and 4.2, RFC 7644 3.3 and 3.5).

use std::collections::{BTreeMap, HashSet};

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use serde_json::{Map, Value, json};
use uuid::Uuid;

use super::links::ResourceLink;
use super::remote_ids::RemoteIds;
use super::subject::Subject;
use super::subject_state::ResolvedMembers;
use crate::identity::directory::{ProvisionedEmail, ProvisionedUser};

/// A digest of each attribute's value, by the attribute's name.
pub(crate) type AttributeDigests = BTreeMap<String, String>;

/// The attributes that a host cannot set, because Postrider or the destination does.
const RESERVED_ATTRIBUTES: [&str; 5] = ["schemas", "id", "externalId", "meta", "groups"];
/// Sent only when a user is created. Nothing about it is stored.
const PASSWORD_ATTRIBUTE: &str = "password";
pub(super) const ACTIVE_ATTRIBUTE: &str = "active";
pub(super) const EMAILS_ATTRIBUTE: &str = "emails";
pub(super) const EXTERNAL_ID_ATTRIBUTE: &str = "externalId";

/// Whether a resource without a link belongs to a subject.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Ownership {
    Own,
    /// Only a takeover links it. The other `externalId` may belong to a deleted account whose name and address were
    /// given to a new one.
    Foreign,
    Unproven,
}

/// The wanted state of a subject's resource at a destination.
#[derive(Clone)]
pub(super) struct DesiredResource {
    pub(super) subject: Subject,
    /// All attributes except a group's members and a user's password.
    attributes: Map<String, Value>,
    password: Option<Value>,
    verified_emails: Vec<String>,
    /// Set if the destination accepts only one e-mail address.
    primary_email_only: bool,
    /// The remote ids of the group's members that the destination has.
    pub(super) members: RemoteIds,
    /// See [`ResolvedMembers::shared`].
    pub(super) shared_members: RemoteIds,
    /// The group's members that the destination lacks.
    pub(super) missing: Vec<Uuid>,
    /// See [`ResolvedMembers::unproven`].
    pub(super) unproven_members: RemoteIds,
    /// See [`ResolvedMembers::are_doubted`].
    pub(super) has_dirty_members: bool,
}

impl DesiredResource {
    /// The content for a user. `others` are the host's own attributes, which replace the usual ones.
    pub(super) fn from_user(subject: Subject, user: ProvisionedUser, others: Map<String, Value>) -> Self {
        let ProvisionedUser { user_name, is_active, display_name, emails } = user;
        let display_name = display_name.filter(|name| !name.trim().is_empty()).unwrap_or_else(|| user_name.clone());
        let verified_emails = emails.iter().map(|email| email.address.clone()).collect();
        let mut attributes = Map::from_iter([
            ("userName".to_owned(), user_name.into()),
            ("name".to_owned(), build_name_attribute(&display_name)),
            ("displayName".to_owned(), display_name.into()),
            ("active".to_owned(), is_active.into()),
            ("emails".to_owned(), build_emails_attribute(emails)),
        ]);
        attributes.extend(others.into_iter().filter(|(name, _)| !RESERVED_ATTRIBUTES.contains(&name.as_str())));
        let password = attributes.remove(PASSWORD_ATTRIBUTE);
        Self { password, verified_emails, ..Self::new(subject, attributes) }
    }

    pub(super) fn from_group(subject: Subject, name: String, members: ResolvedMembers) -> Self {
        let attributes = Map::from_iter([("displayName".to_owned(), name.into())]);
        Self {
            members: members.there,
            shared_members: members.shared,
            missing: members.missing,
            unproven_members: members.unproven,
            has_dirty_members: members.are_doubted,
            ..Self::new(subject, attributes)
        }
    }

    /// Stands for a subject that the host has removed. A user who cannot be deleted is disabled.
    pub(super) fn for_removed(subject: Subject) -> Self {
        Self::new(subject, Map::from_iter([(ACTIVE_ATTRIBUTE.to_owned(), false.into())]))
    }

    fn new(subject: Subject, mut attributes: Map<String, Value>) -> Self {
        attributes.insert("externalId".to_owned(), subject.id().to_string().into());
        Self {
            subject,
            attributes,
            password: None,
            verified_emails: Vec::new(),
            primary_email_only: false,
            members: RemoteIds::default(),
            shared_members: RemoteIds::default(),
            missing: Vec::new(),
            unproven_members: RemoteIds::default(),
            has_dirty_members: false,
        }
    }

    /// Replaces the `externalId` by the host's own id, if there is one.
    pub(super) fn with_external_id(mut self, external_id: Option<String>) -> Self {
        self.attributes.extend(external_id.map(|id| ("externalId".to_owned(), id.into())));
        self
    }

    pub(super) fn external_id(&self) -> &str {
        self.attributes.get("externalId").and_then(Value::as_str).unwrap_or_default()
    }

    /// The name that users see: `userName` or `displayName`.
    pub(super) fn name(&self) -> &str {
        self.attributes.get(self.subject.name_attribute()).and_then(Value::as_str).unwrap_or_default()
    }

    /// Decides for deliveries and comparisons whether a resource with the subject's `externalId` or name is the
    /// subject's. `theirs` is its `externalId`. A name that several resources have proves nothing. Anyone may take a
    /// free handle, so an account needs a verified address too, unless the operator links by name.
    pub(super) fn ownership(
        &self,
        theirs: Option<&str>,
        emails: &[String],
        shares_name: bool,
        by_name: bool,
    ) -> Ownership {
        let is_proven =
            matches!(self.subject, Subject::Group(_)) || by_name || self.has_verified_address(self.name(), emails);
        match theirs {
            Some(id) if id == self.external_id() => Ownership::Own,
            _ if shares_name || !is_proven => Ownership::Unproven,
            Some(_) => Ownership::Foreign,
            None => Ownership::Own,
        }
    }

    /// Whether a user's `name` or one of the user's `emails` is a verified address of the account.
    pub(super) fn has_verified_address(&self, name: &str, emails: &[String]) -> bool {
        let is_verified =
            |address: &str| self.verified_emails.iter().any(|verified| verified.eq_ignore_ascii_case(address));
        emails.iter().map(String::as_str).chain([name]).any(is_verified)
    }

    /// All attributes that requests set, except a group's members.
    pub(super) const fn attributes(&self) -> &Map<String, Value> {
        &self.attributes
    }

    pub(super) fn is_disabled(&self) -> bool {
        self.attributes.get(ACTIVE_ATTRIBUTE) == Some(&Value::Bool(false))
    }

    /// Replaces the name that users see.
    pub(super) fn with_name(mut self, name: String) -> Self {
        self.attributes.insert(self.subject.name_attribute().to_owned(), name.into());
        self
    }

    /// The e-mail addresses that requests name.
    pub(super) fn addresses(&self) -> impl Iterator<Item = &str> {
        let emails = self.attributes.get("emails").and_then(Value::as_array);
        emails.into_iter().flatten().filter_map(|email| email["value"].as_str())
    }

    /// Replaces a user's addresses by one that no other resource has. Some destinations refuse a user without any.
    pub(super) fn with_temporary_address(mut self) -> Self {
        let email = ProvisionedEmail { address: format!("{}@postrider.invalid", self.subject.id()), is_primary: true };
        if let Some(emails) = self.attributes.get_mut("emails") {
            *emails = build_emails_attribute(vec![email]);
        }
        self
    }

    /// Whether the last request gave the resource of `link` the same value of `attribute`.
    pub(super) fn is_attribute_in_sync(&self, attribute: &str, link: &ResourceLink) -> bool {
        self.attributes.get(attribute).is_some_and(|value| link.content.get(attribute) == Some(&digest_of(value)))
    }

    /// Whether the destination has once confirmed this value of `attribute`, and no other since.
    pub(super) fn was_attribute_sent(&self, attribute: &str, link: &ResourceLink) -> bool {
        self.attributes.get(attribute).is_some_and(|value| link.was_sent(attribute, value.clone()))
    }

    /// Whether requests name other e-mail addresses than the primary one.
    pub(super) fn has_secondary_emails(&self) -> bool {
        let emails = self.attributes.get("emails").and_then(Value::as_array);
        !self.primary_email_only && emails.is_some_and(|emails| emails.len() > 1)
    }

    /// Leaves all e-mail addresses but the primary one out of requests.
    pub(super) fn with_primary_email_only(self) -> Self {
        Self { primary_email_only: true, ..self }
    }

    /// Whether the destination already has exactly this content.
    pub(super) fn is_in_sync(&self, link: &ResourceLink) -> bool {
        self.are_attributes_in_sync(link) && link.members == self.members && !link.is_dirty()
    }

    /// Whether an attempt would have something to do. A member whom the destination lacks gets the group on arrival, if
    /// the link names that member.
    pub(super) fn needs_delivery(&self, link: &ResourceLink) -> bool {
        let noted: HashSet<&Uuid> = link.missing.iter().collect();
        link.is_shared || !self.is_in_sync(link) || self.missing.iter().any(|member| !noted.contains(member))
    }

    pub(super) fn are_attributes_in_sync(&self, link: &ResourceLink) -> bool {
        link.content.0 == self.digests()
    }

    /// Whether a group differs from the last request only by members who joined.
    pub(super) fn only_adds_members(&self, link: &ResourceLink) -> bool {
        self.are_attributes_in_sync(link) && self.leavers(link).is_empty()
    }

    /// The remote ids of the users who may be in the group at the destination, and do not belong there.
    pub(super) fn leavers(&self, link: &ResourceLink) -> RemoteIds {
        let has_left = |id: &str| !self.members.contains(id) && !self.unproven_members.contains(id);
        let may_be_there = [&link.members, &link.dirty.members, &link.keeps_access];
        may_be_there.into_iter().fold(RemoteIds::default(), |leavers, ids| leavers.union(&ids.filter(has_left)))
    }

    /// The link to store once the attributes have been sent. A group's members are as they were.
    pub(super) fn link_after_update(&self, link: ResourceLink, etag: Option<String>) -> ResourceLink {
        ResourceLink { etag, content: self.digests().into(), missing: self.missing.clone(), ..link }
    }

    /// Notes in `link` that a request has carried `attribute`.
    pub(super) fn note_sent(&self, attribute: &str, link: &mut ResourceLink) {
        link.content.extend(self.attributes.get(attribute).map(|value| (attribute.to_owned(), digest_of(value))));
    }

    fn digests(&self) -> AttributeDigests {
        self.attributes.iter().map(|(name, value)| (name.clone(), digest_of(value))).collect()
    }

    /// The attributes as requests contain them.
    fn request_attributes(&self) -> impl Iterator<Item = (&String, Value)> {
        self.attributes.iter().map(|(name, value)| match value.as_array() {
            Some(emails) if self.primary_email_only && name == "emails" => {
                let primary = emails.iter().find(|email| email["primary"] == true).or(emails.first());
                (name, primary.cloned().into_iter().collect())
            }
            _ => (name, value.clone()),
        })
    }

    /// The resource to create. A group's members are sent afterwards, because destinations limit how many one request
    /// may have.
    pub(super) fn build_create_body(&self) -> Value {
        let mut resource = self.to_json_map();
        resource.extend(self.password.clone().map(|password| (PASSWORD_ATTRIBUTE.to_owned(), password)));
        resource.retain(|_, value| !is_empty(value));
        resource.into()
    }

    /// The whole resource, to replace the one with this `id`. An empty list is part of it, because some destinations
    /// keep what a request leaves out.
    pub(super) fn build_put_body(&self, id: &str) -> String {
        let mut resource = self.to_json_map();
        resource.insert("id".to_owned(), id.into());
        resource.retain(|_, value| !value.is_null());
        let mut text = Value::from(resource).to_string();
        if let Subject::Group(_) = self.subject {
            // As a part of the `Value`, many members would need much memory.
            text.truncate(text.len() - 1);
            text.push_str(",\"members\":");
            self.members.write_json(&mut text);
            text.push('}');
        }
        text
    }

    /// The PATCH that sets all members of a group.
    pub(super) fn build_member_list_patch(&self) -> String {
        build_patch(vec![replace_operation("members", member_values(self.members.iter()))]).to_string()
    }

    fn to_json_map(&self) -> Map<String, Value> {
        let extensions = self.attributes.keys().filter(|name| name.starts_with("urn:")).map(String::as_str);
        let schemas: Vec<&str> = std::iter::once(self.subject.schema()).chain(extensions).collect();
        let mut resource: Map<String, Value> =
            self.request_attributes().map(|(name, value)| (name.clone(), value)).collect();
        resource.insert("schemas".to_owned(), json!(schemas));
        resource
    }

    /// The PATCH that leads to these attributes (RFC 7644 3.5.2): the difference to the last request, or all attributes
    /// that Postrider manages if the last request is not known. `None` if there is no difference. A group's members are
    /// changed by requests of their own.
    pub(super) fn build_patch_body(&self, link: &ResourceLink) -> Option<Value> {
        let sent = &link.content.0;
        let digests = self.digests();
        let changed = self.request_attributes().filter(|(name, _)| sent.get(*name) != digests.get(*name));
        let mut operations: Vec<Value> = changed.map(|(name, value)| replace_operation(name, value)).collect();
        operations.extend(sent.keys().filter(|name| !digests.contains_key(*name)).map(|name| remove_operation(name)));
        (!operations.is_empty()).then(|| build_patch(operations))
    }
}

/// The parts of a name. Many destinations require both, so a single word serves as both.
fn build_name_attribute(display_name: &str) -> Value {
    let name = display_name.trim();
    let (given, family) = name.rsplit_once(char::is_whitespace).unwrap_or((name, name));
    json!({ "givenName": given.trim_end(), "familyName": family })
}

/// The addresses. Exactly one is primary (RFC 7643 2.4): the first that the host marks, or else the first.
pub(super) fn build_emails_attribute(emails: Vec<ProvisionedEmail>) -> Value {
    let primary = emails.iter().position(|email| email.is_primary).unwrap_or(0);
    let value = |(nth, email): (usize, ProvisionedEmail)| {
        let kind = if nth == primary { "work" } else { "other" };
        json!({ "value": email.address, "type": kind, "primary": nth == primary })
    };
    emails.into_iter().enumerate().map(value).collect()
}

/// A PATCH request with these operations.
pub(super) fn build_patch(operations: Vec<Value>) -> Value {
    json!({ "schemas": ["urn:ietf:params:scim:api:messages:2.0:PatchOp"], "Operations": operations })
}

/// Sets an attribute, or removes it if it has no value.
pub(super) fn replace_operation(name: &str, value: Value) -> Value {
    if is_empty(&value) { remove_operation(name) } else { json!({ "op": "replace", "path": name, "value": value }) }
}

pub(super) fn remove_operation(path: &str) -> Value {
    json!({ "op": "remove", "path": path })
}

pub(super) fn member_values(ids: impl IntoIterator<Item = impl AsRef<str>>) -> Value {
    ids.into_iter().map(|id| json!({ "value": id.as_ref() })).collect()
}

/// Whether an attribute has no value. An empty list counts as none (RFC 7643 2.5).
pub(super) fn is_empty(value: &Value) -> bool {
    value.is_null() || value.as_array().is_some_and(Vec::is_empty)
}

/// The digests of a user who is enabled, and whose other attributes are not known.
fn enabled_user_digests() -> AttributeDigests {
    AttributeDigests::from([(ACTIVE_ATTRIBUTE.to_owned(), digest_of(&Value::Bool(true)))])
}

/// Whether the destination is known to have the user enabled.
pub(super) fn is_enabled(link: &ResourceLink) -> bool {
    link.content.get(ACTIVE_ATTRIBUTE) == enabled_user_digests().get(ACTIVE_ATTRIBUTE)
        && !link.dirty.attributes.iter().any(|name| name == ACTIVE_ATTRIBUTE)
}

pub(super) fn digest_of(value: &Value) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(digest(&SHA256, value.to_string().as_bytes()))
}

/// A string in a filter (RFC 7644 3.4.2.2), written as in JSON.
pub(super) fn quote_filter_value(text: &str) -> String {
    Value::from(text).to_string()
}
