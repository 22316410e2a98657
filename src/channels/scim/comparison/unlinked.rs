//! The resources at a destination that are linked to no account or group.

use std::collections::HashMap;

use crate::channels::scim::body::Resource;
use crate::channels::scim::content::{ACTIVE_ATTRIBUTE, DesiredResource, digest_of};

/// A resource without a link, with the attributes that can prove whose it is.
pub(super) struct UnlinkedResource {
    pub(super) id: Box<str>,
    pub(super) external_id: Option<Box<str>>,
    /// A user's addresses, including a `userName` that is one.
    pub(super) emails: Box<[String]>,
    pub(super) is_enabled: bool,
    /// Whether another resource has its name, with or without a link.
    pub(super) shares_name: bool,
    /// Whether it is reported as the holder of a name that a subject needs.
    pub(super) is_conflicting: bool,
}

impl UnlinkedResource {
    pub(super) fn new(id: &str, resource: &Resource) -> Self {
        let name_as_address = resource.user_name.iter().filter(|name| name.contains('@'));
        Self {
            id: id.into(),
            external_id: resource.external_id.as_deref().map(Box::from),
            emails: resource.emails.iter().chain(name_as_address).cloned().collect(),
            is_enabled: resource.attributes.values_at(ACTIVE_ATTRIBUTE) == ["true"],
            shares_name: false,
            is_conflicting: false,
        }
    }
}

#[derive(Default)]
pub(super) struct UnlinkedResources {
    /// `None` for a resource that will be linked.
    all: Vec<Option<UnlinkedResource>>,
    /// By the digest of the `externalId`, because a link has only that.
    by_external_id: HashMap<Box<str>, usize>,
    /// By the name in lower case.
    by_name: HashMap<Box<str>, usize>,
}

impl UnlinkedResources {
    pub(super) fn add(&mut self, name: &str, unlinked: UnlinkedResource) {
        let index = self.all.len();
        if let Some(external_id) = &unlinked.external_id {
            self.by_external_id.entry(digest_of(&(**external_id).into()).into()).or_insert(index);
        }
        self.by_name.entry(name.to_lowercase().into()).or_insert(index);
        self.all.push(Some(unlinked));
    }

    /// Takes the name of any resource. Call it when all unlinked resources have been added.
    pub(super) fn detect_duplicate_name(&mut self, id: &str, name: &str) {
        if let Some(Some(unlinked)) = self.by_name.get(&*name.to_lowercase()).and_then(|index| self.all.get_mut(*index))
        {
            unlinked.shares_name |= *unlinked.id != *id;
        }
    }

    /// The slot of the resource with the subject's `externalId`, or else with its name, or else with a verified address
    /// as its name. Empty it to claim the resource.
    pub(super) fn find(&mut self, content: &DesiredResource) -> Option<&mut Option<UnlinkedResource>> {
        let own = self.by_external_id.get(digest_of(&content.external_id().into()).as_str());
        let addresses = content.addresses().filter(|address| content.has_verified_address(address, &[]));
        let mut names = std::iter::once(content.name()).chain(addresses);
        self.all.get_mut(*own.or_else(|| names.find_map(|name| self.by_name.get(&*name.to_lowercase())))?)
    }

    /// Claims the resource whose `externalId` has this digest.
    pub(super) fn take_by_external_id(&mut self, digest: &str) -> Option<UnlinkedResource> {
        self.all.get_mut(*self.by_external_id.get(digest)?)?.take()
    }

    /// The ids of those that no subject has claimed or found in its way.
    pub(super) fn into_unmanaged(self) -> Vec<Box<str>> {
        let unmanaged = self.all.into_iter().flatten().filter(|unlinked| !unlinked.is_conflicting);
        let mut ids: Vec<Box<str>> = unmanaged.map(|unlinked| unlinked.id).collect();
        ids.shrink_to_fit();
        ids
    }
}
