//! The resources at a destination that are linked to no account or group.

use std::collections::HashMap;

use crate::channels::scim::body::Resource;
use crate::channels::scim::content::{ACTIVE, Content};

/// A resource without a link, with the attributes that can prove whose it is.
pub(super) struct Stray {
    pub(super) id: Box<str>,
    pub(super) external_id: Option<Box<str>>,
    pub(super) emails: Box<[String]>,
    pub(super) is_enabled: bool,
    /// Whether another resource has its name, with or without a link.
    pub(super) shares_name: bool,
    /// Whether it is reported as the holder of a name that a subject needs.
    pub(super) is_in_the_way: bool,
}

#[derive(Default)]
pub(super) struct Strays {
    /// The place of one that will be linked is empty.
    all: Vec<Option<Stray>>,
    by_external_id: HashMap<Box<str>, usize>,
    /// By the name in lower case.
    by_name: HashMap<Box<str>, usize>,
}

impl Strays {
    pub(super) fn add(&mut self, id: String, name: &str, resource: Resource) {
        let (place, is_enabled) = (self.all.len(), resource.shown.at(ACTIVE) == ["true"]);
        let external_id = resource.external_id.map(Box::<str>::from);
        if let Some(external_id) = &external_id {
            self.by_external_id.entry(external_id.clone()).or_insert(place);
        }
        self.by_name.entry(name.to_lowercase().into()).or_insert(place);
        // A copy has the exact size. Shrinking the list would leave a gap beside each of many.
        let emails = resource.emails.as_slice().into();
        let stray = Stray { id: id.into(), external_id, emails, is_enabled, shares_name: false, is_in_the_way: false };
        self.all.push(Some(stray));
    }

    /// Notes the name of any resource. Call it when all strays have been added.
    pub(super) fn note_name(&mut self, id: &str, name: &str) {
        if let Some(Some(stray)) = self.by_name.get(&*name.to_lowercase()).and_then(|place| self.all.get_mut(*place)) {
            stray.shares_name |= *stray.id != *id;
        }
    }

    /// The place of the one with the subject's `externalId`, or else with its name. Empty it to claim the resource.
    pub(super) fn find(&mut self, content: &Content) -> Option<&mut Option<Stray>> {
        let own = self.by_external_id.get(content.external_id());
        self.all.get_mut(*own.or_else(|| self.by_name.get(&*content.name().to_lowercase()))?)
    }

    /// The ids of those that no subject has claimed or found in its way.
    pub(super) fn into_unmanaged(self) -> Vec<Box<str>> {
        let unmanaged = self.all.into_iter().flatten().filter(|stray| !stray.is_in_the_way);
        let mut ids: Vec<Box<str>> = unmanaged.map(|stray| stray.id).collect();
        ids.shrink_to_fit();
        ids
    }
}
