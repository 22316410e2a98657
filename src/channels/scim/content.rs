//! The wanted state of a resource (RFC 7643 4.1 and 4.2), and the digests that links keep of it.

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
pub(super) const PASSWORD_ATTRIBUTE: &str = "password";
pub(super) const ACTIVE_ATTRIBUTE: &str = "active";
pub(super) const EMAILS_ATTRIBUTE: &str = "emails";
pub(super) const EXTERNAL_ID_ATTRIBUTE: &str = "externalId";
/// The attributes that identify a resource. Their last digests stay readable while they are unknown, because a
/// comparison must still recognize the resource.
const IDENTIFYING_ATTRIBUTES: [&str; 4] = [EXTERNAL_ID_ATTRIBUTE, "userName", "displayName", EMAILS_ATTRIBUTE];
/// Precedes such a digest. No value has one that begins like this, so every release sends the attribute again.
const UNKNOWN_PREFIX: char = '?';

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
    /// Whether the host has removed the subject, so that its resource must be deleted.
    pub(super) is_removed: bool,
    /// Whether the subject exists, but is not [assigned](super::assignment) to the destination. Only its access ends.
    pub(super) is_excluded: bool,
    /// The remote ids of the group's members that the destination has.
    pub(super) members: RemoteIds,
    /// See [`ResolvedMembers::shared`].
    pub(super) shared_members: RemoteIds,
    /// The group's members that the destination lacks.
    pub(super) missing: Vec<Uuid>,
    /// See [`ResolvedMembers::unproven`].
    pub(super) unproven_members: RemoteIds,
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
            ..Self::new(subject, attributes)
        }
    }

    /// Stands for a subject that the host has removed. A user who cannot be deleted is disabled.
    pub(super) fn for_removed(subject: Subject) -> Self {
        Self { is_removed: true, ..Self::new(subject, Map::from_iter([(ACTIVE_ATTRIBUTE.to_owned(), false.into())])) }
    }

    /// A disabled user, or a group without members. The other attributes stay, because they prove a link.
    pub(super) fn into_excluded(self) -> Self {
        let Self { subject, mut attributes, verified_emails, .. } = self;
        if let Subject::User(_) = subject {
            attributes.insert(ACTIVE_ATTRIBUTE.to_owned(), false.into());
        }
        Self { attributes, verified_emails, is_excluded: true, ..Self::new(subject, Map::new()) }
    }

    fn new(subject: Subject, mut attributes: Map<String, Value>) -> Self {
        attributes.insert("externalId".to_owned(), subject.id().to_string().into());
        Self {
            subject,
            attributes,
            password: None,
            verified_emails: Vec::new(),
            is_removed: false,
            is_excluded: false,
            members: RemoteIds::default(),
            shared_members: RemoteIds::default(),
            missing: Vec::new(),
            unproven_members: RemoteIds::default(),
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

    /// Whether a destination that lacks the resource is in the wanted state.
    pub(super) fn needs_no_resource(&self) -> bool {
        self.is_disabled() || self.is_excluded
    }

    /// Whether the destination must have the wanted value of `attribute`.
    pub(super) fn manages(&self, attribute: &str) -> bool {
        !self.is_excluded || attribute == ACTIVE_ATTRIBUTE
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

    /// Whether this is a user with an address whose name is none.
    pub(super) fn has_short_name(&self) -> bool {
        self.addresses().next().is_some() && !self.name().contains('@')
    }

    /// Whether the destination has once confirmed this value of `attribute`, and no other since.
    pub(super) fn was_attribute_sent(&self, attribute: &str, link: &ResourceLink) -> bool {
        self.attributes.get(attribute).is_some_and(|value| link.was_sent(attribute, value.clone()))
    }

    pub(super) fn has_secondary_emails(&self) -> bool {
        self.addresses().nth(1).is_some()
    }

    /// Whether the destination already has exactly this content.
    pub(super) fn is_in_sync(&self, link: &ResourceLink) -> bool {
        let has_attributes = match self.is_excluded {
            true => !self.is_disabled() || self.was_attribute_sent(ACTIVE_ATTRIBUTE, link),
            false => link.content.0 == self.digests(),
        };
        has_attributes && link.members == self.members && !link.is_dirty()
    }

    /// Whether an attempt would have something to do. A member whom the destination lacks gets the group on arrival, if
    /// the link names that member.
    pub(super) fn needs_delivery(&self, link: &ResourceLink) -> bool {
        let noted: HashSet<&Uuid> = link.missing.iter().collect();
        link.is_shared || !self.is_in_sync(link) || self.missing.iter().any(|member| !noted.contains(member))
    }

    pub(super) fn digests(&self) -> AttributeDigests {
        self.attributes.iter().map(|(name, value)| (name.clone(), digest_of(value))).collect()
    }

    /// The attributes as requests contain them. Some destinations accept only one e-mail address.
    pub(super) fn request_attributes(&self, is_primary_only: bool) -> Map<String, Value> {
        let mut attributes = self.attributes.clone();
        if let Some(Value::Array(emails)) = attributes.get_mut(EMAILS_ATTRIBUTE).filter(|_| is_primary_only) {
            let primary = emails.iter().find(|email| email["primary"] == true).or(emails.first());
            *emails = primary.cloned().into_iter().collect();
        }
        attributes
    }

    /// The resource to create. A group's members are sent afterwards, because destinations limit how many one request
    /// may have.
    pub(super) fn build_create_body(&self, is_primary_only: bool) -> Value {
        let mut resource = self.request_attributes(is_primary_only);
        resource.insert("schemas".to_owned(), self.schemas(&resource));
        resource.extend(self.password.clone().map(|password| (PASSWORD_ATTRIBUTE.to_owned(), password)));
        resource.retain(|_, value| !is_empty(value));
        resource.into()
    }

    /// The schemas of a resource with these attributes.
    pub(super) fn schemas(&self, attributes: &Map<String, Value>) -> Value {
        let extensions = attributes.keys().filter(|name| name.starts_with("urn:")).map(String::as_str);
        std::iter::once(self.subject.schema()).chain(extensions).collect()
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

/// Whether an attribute has no value. An empty list counts as none (RFC 7643 2.5).
pub(super) fn is_empty(value: &Value) -> bool {
    value.is_null() || value.as_array().is_some_and(Vec::is_empty)
}

/// Makes the digest of the attribute `name` differ from that of any value.
pub(super) fn make_unknown(name: &str, digest: &mut String) {
    if !IDENTIFYING_ATTRIBUTES.contains(&name) {
        digest.clear();
    } else if !digest.starts_with(UNKNOWN_PREFIX) {
        digest.insert(0, UNKNOWN_PREFIX);
    }
}

/// The last confirmed digest of an identifying attribute, even if it is unknown by now.
pub(super) fn last_digest<'a>(digests: &'a AttributeDigests, attribute: &str) -> Option<&'a str> {
    Some(digests.get(attribute)?.trim_start_matches(UNKNOWN_PREFIX)).filter(|digest| !digest.is_empty())
}

pub(super) fn digest_of(value: &Value) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(digest(&SHA256, value.to_string().as_bytes()))
}

/// A string in a filter (RFC 7644 3.4.2.2), written as in JSON.
pub(super) fn quote_filter_value(text: &str) -> String {
    Value::from(text).to_string()
}
