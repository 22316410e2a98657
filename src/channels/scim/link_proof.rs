//! A destination that is restored or reinstalled may give an id to someone else, so a link can name a stranger. But
//! people also edit their own names and addresses there, and a link that is dropped for that leaves them their access
//! for ever.
//!
//! This file decides whose a linked resource is, by its id and by the attributes that the destination shows. A link is
//! kept on a proof, and dropped on evidence that the id is someone else's. All other links [stay in
//! doubt](super::shared_ids).

use sqlx::PgConnection;
use uuid::{Uuid, Version};

use super::body::Resource;
use super::content::{DesiredResource, EMAILS_ATTRIBUTE, EXTERNAL_ID_ATTRIBUTE, build_emails_attribute};
use super::links::ResourceLink;
use super::subject::Subject;
use super::subject_state::{DesiredAndLink, read_wanted};
use crate::identity::directory::ids::DestinationId;
use crate::identity::directory::{ProvisionedEmail, ProvisioningDirectory};

/// The evidence that a resource is still its subject's, from the weakest to the strongest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum LinkProof {
    /// The resource has neither the subject's name nor an address of the subject.
    Nothing,
    /// A user has the name but another address, or another link to the resource has the same proof.
    Disputed,
    /// A user has the name, and no address can be compared. Or a group has the name with other punctuation.
    Name,
    /// The id cannot be given out twice.
    UniqueId,
    /// A user has the last name of an account that the host has removed. No more may be known about that account.
    RemovedName,
    /// The proof that would link an existing resource: a verified address, or a name if that suffices.
    Adoptable,
    ExternalId,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LinkVerdict {
    Proven,
    InDoubt,
    /// The id is someone else's.
    Lost,
}

impl LinkProof {
    /// If the destination shows `externalId` for other resources, the lack of one speaks against this resource.
    pub(super) const fn verdict(self, shows_external_ids: bool) -> LinkVerdict {
        match self {
            Self::Nothing if shows_external_ids => LinkVerdict::Lost,
            Self::Name if shows_external_ids => LinkVerdict::InDoubt,
            Self::Nothing | Self::Disputed => LinkVerdict::InDoubt,
            Self::Name | Self::UniqueId | Self::RemovedName | Self::Adoptable | Self::ExternalId => LinkVerdict::Proven,
        }
    }
}

/// A subject that a resource may belong to, with its state.
pub(super) struct LinkCandidate {
    pub(super) subject: Subject,
    pub(super) proof: LinkProof,
    /// `None` if the host has removed the subject.
    pub(super) content: Option<DesiredResource>,
    pub(super) link: ResourceLink,
}

/// Judges the links of one destination.
#[derive(Clone, Copy)]
pub(super) struct LinkJudge<'a> {
    pub(super) directory: &'a dyn ProvisioningDirectory,
    pub(super) destination: DestinationId,
    pub(super) links_by_name: bool,
}

impl LinkJudge<'_> {
    /// Those among `linked` that `resource` may belong to. The links of the others are lost. If one has a stronger
    /// proof than all others, it is the only candidate. No statement runs unless the resource has an unknown
    /// `externalId`.
    pub(super) async fn find_candidates(
        self,
        connection: &mut PgConnection,
        linked: Vec<(Subject, DesiredAndLink)>,
        remote_id: &str,
        resource: &Resource,
    ) -> Result<Vec<LinkCandidate>, sqlx::Error> {
        let mut candidates = Vec::new();
        for (subject, (content, link)) in linked {
            let Some(link) = link.filter(|link| link.remote_id == remote_id) else { continue };
            if let Some(proof) = self.find_proof(connection, subject, content.as_ref(), &link, resource).await? {
                candidates.push(LinkCandidate { subject, proof, content, link });
            }
        }

        let strongest = candidates.iter().map(|candidate| candidate.proof).max();
        if let Some(strongest) = strongest.filter(|strongest| *strongest >= LinkProof::Name) {
            candidates.retain(|candidate| candidate.proof == strongest);
        }
        if candidates.len() > 1 {
            for candidate in &mut candidates {
                candidate.proof = candidate.proof.min(LinkProof::Disputed);
            }
        }
        Ok(candidates)
    }

    /// Finds the proof that `resource` belongs to `subject`. Returns `None` if the resource has the `externalId` of
    /// someone else.
    async fn find_proof(
        self,
        connection: &mut PgConnection,
        subject: Subject,
        content: Option<&DesiredResource>,
        link: &ResourceLink,
        resource: &Resource,
    ) -> Result<Option<LinkProof>, sqlx::Error> {
        let has_unique_id = is_unique_id(&link.remote_id);
        let by_attributes = proof_by_attributes(subject, content, link, resource, self.links_by_name);
        let proof = if has_unique_id { by_attributes.max(LinkProof::UniqueId) } else { by_attributes };
        let Some(their_external_id) = resource.external_id.as_deref() else { return Ok(Some(proof)) };

        if content.is_some_and(|content| content.external_id() == their_external_id)
            || link.was_sent(EXTERNAL_ID_ATTRIBUTE, their_external_id)
        {
            return Ok(Some(LinkProof::ExternalId));
        }

        for claimant in self.subjects_with_external_id(connection, subject, their_external_id).await? {
            if claimant == subject {
                return Ok(Some(LinkProof::ExternalId));
            }
            // It is the resource of another subject, even if a name or an address has passed to this one.
            if read_wanted(connection, self.directory, self.destination, claimant).await?.is_some() {
                return Ok(None);
            }
        }

        // The `externalId` belongs to no current subject. It speaks against the link, so only a strong proof counts.
        // A resource that was taken over has the former provider's id until its first delivery.
        let is_unsent = link.last_digest(EXTERNAL_ID_ATTRIBUTE).is_none();
        let is_proven =
            has_unique_id || proof == LinkProof::Adoptable || (proof == LinkProof::RemovedName && is_unsent);
        Ok(is_proven.then_some(proof))
    }

    /// The subjects of this kind that `external_id` would stand for, as Postrider's id or as the host's.
    async fn subjects_with_external_id(
        self,
        connection: &mut PgConnection,
        kind: Subject,
        external_id: &str,
    ) -> Result<Vec<Subject>, sqlx::Error> {
        let as_own_id = Uuid::try_parse(external_id).ok().map(|id| Subject::from_kind(kind.kind(), id));
        let as_host_id = self.directory.ids_of(connection, external_id).await?.map(|(account, group)| match kind {
            Subject::User(_) => Subject::User(account),
            Subject::Group(_) => Subject::Group(group),
        });
        Ok(as_own_id.into_iter().chain(as_host_id).collect())
    }
}

/// Whether `remote_id` is a UUID, with or without hyphens. One that is made of a name passes to the name's next holder.
pub(super) fn is_unique_id(remote_id: &str) -> bool {
    Uuid::try_parse(remote_id).is_ok_and(|id| !matches!(id.get_version(), Some(Version::Md5 | Version::Sha1)))
}

/// A destination that counts its resources gives their ids out again after a restore.
pub(super) fn is_numbered_id(remote_id: &str) -> bool {
    remote_id.bytes().all(|byte| byte.is_ascii_digit())
}

/// Judges by name and addresses. The values that were last sent count too, because a change or a deletion may still
/// wait.
fn proof_by_attributes(
    subject: Subject,
    content: Option<&DesiredResource>,
    link: &ResourceLink,
    resource: &Resource,
    links_by_name: bool,
) -> LinkProof {
    let name = resource.name(subject).unwrap_or_default();
    let has_name = content.is_some_and(|content| content.name().to_lowercase() == name.to_lowercase())
        || link.was_sent(subject.name_attribute(), name)
        || link.was_sent(subject.name_attribute(), name.to_lowercase());
    if let Subject::Group(_) = subject {
        return match content {
            _ if has_name => LinkProof::Adoptable,
            Some(content) if has_same_letters(name, content.name()) => LinkProof::Name,
            _ => LinkProof::Nothing,
        };
    }

    if has_address(content, link, name, resource) || (has_name && links_by_name) {
        return LinkProof::Adoptable;
    }
    if !has_name {
        return LinkProof::Nothing;
    }

    let Some(content) = content else { return LinkProof::RemovedName };
    let were_addresses_sent =
        content.addresses().next().is_some() && content.was_attribute_sent(EMAILS_ATTRIBUTE, link);
    if were_addresses_sent && !resource.emails.is_empty() { LinkProof::Disputed } else { LinkProof::Name }
}

/// Whether the user has a verified address of the account, or one that requests name. Of a removed account, only the
/// digest of all its addresses is left.
fn has_address(content: Option<&DesiredResource>, link: &ResourceLink, name: &str, resource: &Resource) -> bool {
    let Some(content) = content else {
        let as_sent = |address: &String| ProvisionedEmail {
            address: address.clone(),
            is_primary: resource.primary_email.as_ref() == Some(address),
        };
        let emails = build_emails_attribute(resource.emails.iter().map(as_sent).collect());
        return !resource.emails.is_empty() && link.was_sent(EMAILS_ATTRIBUTE, emails);
    };
    content.has_verified_address(name, &resource.emails)
        || content.addresses().any(|ours| resource.emails.iter().any(|theirs| theirs.eq_ignore_ascii_case(ours)))
}

/// Whether two names differ only in case and punctuation, which some destinations rewrite.
fn has_same_letters(theirs: &str, ours: &str) -> bool {
    let letters = |name: &str| name.to_lowercase().replace(|one: char| !one.is_alphanumeric(), "");
    let theirs = letters(theirs);
    !theirs.is_empty() && theirs == letters(ours)
}
