//! A destination that is restored or reinstalled may give an id to someone else, so a link can name a stranger. This file decides
//! which subject a linked resource belongs to, by the attributes that the destination shows.

use sqlx::PgConnection;
use uuid::Uuid;

use super::body::Resource;
use super::content::{DesiredResource, EMAILS_ATTRIBUTE, EXTERNAL_ID_ATTRIBUTE, build_emails_attribute};
use super::links::ResourceLink;
use super::provision::read_subject_state;
use super::subject::Subject;
use crate::identity::directory::ids::DestinationId;
use crate::identity::directory::{ProvisionedEmail, ProvisioningDirectory};

/// A group's name counts as shortened only if this many letters and digits are left. A shorter one may be another name.
const MIN_SHORTENED_NAME_CHARS: usize = 16;

/// The evidence that a resource is still its subject's, from the weakest to the strongest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum LinkProof {
    /// A user with another name, who shows neither an `externalId` nor an address.
    Nothing,
    /// A user has the last name of an account that the host has removed. No more may be known about that account.
    RemovedName,
    /// A user without an `externalId` has the name, and no address can be compared. Or such a group has a form of the name.
    Name,
    /// The proof that would link an existing resource: a verified address, or a name if that suffices.
    Adoptable,
    ExternalId,
}

/// The attributes that a destination has shown for any resource of one kind. A resource without them may be a stranger's.
#[derive(Default, Clone, Copy)]
pub(super) struct ShownAttributes {
    pub(super) has_external_ids: bool,
    has_addresses: bool,
    /// Whether the list lacks at least half of the linked resources. The few of a new installation do not tell what it can show.
    pub(super) seems_reinstalled: bool,
}

impl ShownAttributes {
    pub(super) fn note(&mut self, resource: &Resource) {
        self.has_external_ids |= resource.external_id.is_some();
        self.has_addresses |= resource.has_email_entry || !resource.emails.is_empty();
    }

    /// Whether `proof` keeps a link at this destination.
    pub(super) const fn accepts(self, proof: LinkProof) -> bool {
        match proof {
            LinkProof::Nothing => !self.has_external_ids && !self.has_addresses && !self.seems_reinstalled,
            LinkProof::Name => !self.has_external_ids,
            LinkProof::RemovedName | LinkProof::Adoptable | LinkProof::ExternalId => true,
        }
    }
}

/// The subject that a resource belongs to, with its state.
pub(super) struct LinkOwner {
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
    /// The one among `linked` with the strongest proof for `resource`. `None` if it is a stranger's, or if two have the same proof.
    pub(super) async fn find_owner(
        self,
        connection: &mut PgConnection,
        linked: &[Subject],
        remote_id: &str,
        resource: &Resource,
    ) -> Result<Option<LinkOwner>, sqlx::Error> {
        let mut candidates = Vec::new();
        for &subject in linked {
            let (content, link) = read_subject_state(connection, self.directory, self.destination, subject).await?;
            let Some(link) = link.filter(|link| link.remote_id == remote_id) else { continue };
            if let Some(proof) = self.find_proof(connection, subject, content.as_ref(), &link, resource).await? {
                candidates.push(LinkOwner { subject, proof, content, link });
            }
        }
        candidates.sort_by_key(|candidate| candidate.proof);
        let strongest = candidates.pop();
        Ok(strongest.filter(|strongest| candidates.iter().all(|other| other.proof < strongest.proof)))
    }

    async fn find_proof(
        self,
        connection: &mut PgConnection,
        subject: Subject,
        content: Option<&DesiredResource>,
        link: &ResourceLink,
        resource: &Resource,
    ) -> Result<Option<LinkProof>, sqlx::Error> {
        let Some(theirs) = resource.external_id.as_deref() else {
            return Ok(proof_by_attributes(subject, content, link, resource, self.links_by_name));
        };
        if content.is_some_and(|content| content.external_id() == theirs)
            || link.was_sent(EXTERNAL_ID_ATTRIBUTE, theirs)
        {
            return Ok(Some(LinkProof::ExternalId));
        }
        for named in self.subjects_with_external_id(connection, subject, theirs).await? {
            if named == subject {
                return Ok(Some(LinkProof::ExternalId));
            }
            // It is the resource of another subject, even if a name or an address has passed to this one.
            if read_subject_state(connection, self.directory, self.destination, named).await?.0.is_some() {
                return Ok(None);
            }
        }
        // A resource that was taken over has the former provider's id until its first delivery.
        let proof = proof_by_attributes(subject, content, link, resource, self.links_by_name);
        let is_unsent = !link.content.contains_key(EXTERNAL_ID_ATTRIBUTE);
        Ok(proof.filter(|proof| *proof == LinkProof::Adoptable || (*proof == LinkProof::RemovedName && is_unsent)))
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

/// Judges by name and addresses. Those that were last sent count too, because a change or a deletion may still wait.
fn proof_by_attributes(
    subject: Subject,
    content: Option<&DesiredResource>,
    link: &ResourceLink,
    resource: &Resource,
    links_by_name: bool,
) -> Option<LinkProof> {
    let name = resource.name(subject).unwrap_or_default();
    let has_name = content.is_some_and(|content| content.name().to_lowercase() == name.to_lowercase())
        || link.was_sent(subject.name_attribute(), name)
        || link.was_sent(subject.name_attribute(), name.to_lowercase());
    if let Subject::Group(_) = subject {
        if has_name {
            return Some(LinkProof::Adoptable);
        }
        return content.is_some_and(|content| is_form_of_name(name, content.name())).then_some(LinkProof::Name);
    }
    if has_address(content, link, name, resource) || (has_name && links_by_name) {
        return Some(LinkProof::Adoptable);
    }
    if has_name && content.is_none() {
        return Some(LinkProof::RemovedName);
    }
    let were_addresses_sent = content.is_some_and(|content| {
        content.addresses().next().is_some() && content.was_attribute_sent(EMAILS_ATTRIBUTE, link)
    });
    if has_name && (resource.emails.is_empty() || !were_addresses_sent) {
        return Some(LinkProof::Name);
    }
    resource.emails.is_empty().then_some(LinkProof::Nothing)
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

/// Whether a destination may have made `theirs` of `ours`, by changing its punctuation or by cutting off its end.
fn is_form_of_name(theirs: &str, ours: &str) -> bool {
    let letters = |name: &str| name.to_lowercase().chars().filter(|one| one.is_alphanumeric()).collect::<Vec<char>>();
    let (theirs, ours) = (letters(theirs), letters(ours));
    !theirs.is_empty() && ours.starts_with(&theirs) && theirs.len() >= ours.len().min(MIN_SHORTENED_NAME_CHARS)
}
