//! Finds out who holds a name or an address that another resource needs, and frees it.
//!
//! Each request sends the state at its time, and accounts are sent side by side. So a name that passes from one subject
//! to another may be requested for the new one while the old one still has it at the destination. Many
//! destinations keep addresses unique too.

use std::time::Duration;

use chrono::Utc;
use postrider_actors::Outcome;
use sqlx::PgConnection;
use uuid::Uuid;

use super::answer::Answer;
use super::body::Wanted;
use super::content::{Content, Ownership};
use super::errors::WAITING_FOR_NAME;
use super::links::{Learnt, Link, owners_of};
use super::peer::{Found, Unanswered};
use super::provision::{Provisioner, Step, succeeded, unreadable};
use super::subject::Subject;
use crate::identity::directory::ProvisioningDirectory;

/// After this age, a subject that waits for a name gives up its own, in case others wait for that one in a circle.
const LONGEST_WITH_OLD_NAME: Duration = Duration::from_secs(10);

/// How far the time of a creation at the destination may lie before the delivery, because clocks differ.
const CLOCKS_APART: Duration = Duration::from_secs(5);

/// A value that a destination may allow only one resource to have.
#[derive(Clone, Copy)]
enum Unique {
    Name,
    Address,
}

impl Unique {
    const fn attribute(self, subject: Subject) -> &'static str {
        match self {
            Self::Name => subject.name_attribute(),
            Self::Address => "emails",
        }
    }

    /// Replaces this value in `content` by one that is made of the subject's id.
    fn set_aside(self, content: Content) -> Content {
        let id = content.subject.id().to_string();
        match self {
            Self::Name => content.named(id),
            Self::Address => content.with_temporary_address(),
        }
    }
}

/// The holder of a name or address that another resource needs.
pub(super) enum Holder {
    /// A resource that is linked to no subject, and that the subject may adopt.
    Free(Found),
    /// Another subject, whose resource was out of date. It has been renamed or deleted, so the name is free now.
    MadeWay,
    /// Another subject, which a delivery of its own will rename or delete.
    Busy(Subject),
    /// The subject's own resource.
    Itself,
    /// A resource that keeps the name, or an unknown one at a destination that cannot be searched.
    Other,
}

impl Provisioner<'_> {
    /// Finds the cause of a 409 `answer` in the name or the addresses, and removes it if it can. Returns a resource to adopt,
    /// or `None` if the request is worth repeating once. `link` is that of the resource, if it exists.
    pub(super) async fn make_way(
        &mut self,
        content: &Content,
        link: Option<&Link>,
        answer: &Answer,
    ) -> Step<Option<Found>> {
        let busy = match (self.holder(content).await?, link) {
            (Holder::Free(found), None) => return Ok(Some(found)),
            (Holder::Busy(holder), _) => Some((Unique::Name, holder)),
            (Holder::MadeWay, _) | (Holder::Itself, Some(_)) => {
                self.free_addresses(content).await?.map(|holder| (Unique::Address, holder))
            }
            (Holder::Free(_) | Holder::Itself | Holder::Other, _) => return Err(answer.outcome()),
        };
        match (busy, link) {
            (None, _) => Ok(None),
            (Some((unique, holder)), Some(link)) => Err(self.wait_for(unique, content, link, holder).await),
            (Some(_), None) => Err(self.wait(&WAITING_FOR_NAME)),
        }
    }

    /// Brings the holders of `content`'s addresses up to date. Returns the first whose own delivery will do that.
    async fn free_addresses(&mut self, content: &Content) -> Step<Option<Subject>> {
        for address in content.addresses() {
            match self.peer.find(content.subject, Wanted::by("emails.value", address)).await {
                Ok(Some(found)) => {
                    if let Holder::Busy(holder) = self.holder_of(Unique::Address, content, found).await? {
                        return Ok(Some(holder));
                    }
                }
                Ok(None) => {}
                Err(Unanswered::Unsupported(_)) => {
                    self.may_lack_address = true;
                    break;
                }
                Err(Unanswered::Ended(outcome)) => return Err(outcome),
            }
        }
        Ok(None)
    }

    /// Finds the holder of `content`'s name at the destination.
    pub(super) async fn holder(&mut self, content: &Content) -> Step<Holder> {
        let (subject, preferred) = (content.subject, Some(content.external_id()));
        match self
            .peer
            .find(subject, Wanted { attribute: subject.name_attribute(), value: content.name(), preferred })
            .await
        {
            Err(Unanswered::Unsupported(_)) => Ok(Holder::Other),
            // Another delivery may have deleted or renamed the holder since the name was refused.
            Ok(None) => Ok(Holder::MadeWay),
            Err(Unanswered::Ended(outcome)) => Err(outcome),
            Ok(Some(found)) => self.holder_of(Unique::Name, content, found).await,
        }
    }

    /// Finds out whose resource `found` is, which has a value that `content` needs.
    async fn holder_of(&mut self, unique: Unique, content: &Content, found: Found) -> Step<Holder> {
        let subject = content.subject;
        let linked = self.reads.with_connection(async |connection| {
            owners_of(connection, self.destination.id, subject.kind(), &[found.id.as_str()]).await
        });
        let linked = linked.await.map_err(unreadable)?.remove(&found.id);
        // The link of a resource that was created a moment ago may not be written yet.
        let named = match found.external_id.as_deref() {
            Some(external_id) if linked.is_none() => {
                let named = self.reads.with_connection(async |connection| {
                    named_by(connection, self.directory, content, external_id).await
                });
                named.await.map_err(unreadable)?
            }
            _ => None,
        };
        let named = named.filter(|named| *named != subject);
        match linked.or(named) {
            Some(owner) if owner == subject => Ok(Holder::Itself),
            Some(owner) if self.begun.contains(&owner) => self.set_aside(unique, owner).await.map(|()| Holder::MadeWay),
            Some(owner) if self.under_way(&[owner.id()]).await? => Ok(Holder::Busy(owner)),
            Some(owner) if linked.is_some() => Box::pin(self.bring(owner)).await.map(|()| Holder::MadeWay),
            // A deletion may have ended after the search was answered, so the name is worth another try.
            Some(_) => Ok(Holder::MadeWay),
            None if self.may_adopt(content, &found) => Ok(Holder::Free(found)),
            None => Ok(Holder::Other),
        }
    }

    /// Whether a resource with the subject's name is the subject's own, or the result of this delivery's creation.
    fn may_adopt(&self, content: &Content, found: &Found) -> bool {
        let (theirs, shares_name) = (found.external_id.as_deref(), found.is_one_of_several);
        // A destination that shows no externalId hides the result of a creation whose answer was lost.
        let is_new = |created| created >= Utc::now() - self.age - CLOCKS_APART;
        let is_unanswered = self.is_repeated && found.emails.is_empty() && found.created.is_some_and(is_new);
        let is_created = theirs.is_none() && !shares_name && (self.created == Some(content.subject) || is_unanswered);
        is_created || content.ownership(theirs, &found.emails, shares_name, self.links_by_name) == Ownership::Own
    }

    /// Waits for `holder` to free the value that `content` needs. If `holder` waits in turn for the one that the resource
    /// still has, the resource takes a temporary one.
    async fn wait_for(&mut self, unique: Unique, content: &Content, link: &Link, holder: Subject) -> Outcome {
        let attribute = unique.attribute(content.subject);
        let waited = async {
            let (wanted, _) = self.read(holder).await?;
            let in_turn = wanted.is_some_and(|theirs| theirs.was_given(attribute, link));
            let is_aside = unique.set_aside(content.clone()).was_given(attribute, link);
            if !is_aside && (in_turn || self.age > LONGEST_WITH_OLD_NAME) {
                self.set_aside(unique, content.subject).await?;
            }
            Ok(())
        };
        match waited.await {
            Ok(()) => self.wait(&WAITING_FOR_NAME),
            Err(outcome) => outcome,
        }
    }

    /// Gives a subject a temporary name or address. This breaks a circle: the subject is already on its way to a new one,
    /// which another subject holds.
    async fn set_aside(&mut self, unique: Unique, subject: Subject) -> Step<()> {
        let (Some(content), Some(link)) = self.read(subject).await? else { return Ok(()) };
        let mut content = unique.set_aside(content);
        let link = link.changed_there(None);
        let Some(mut answer) = self.write(&content, &link).await? else { return Ok(()) };
        // Name and address may both be taken, as they are if the name is the address.
        if answer.status() == 409 && content.addresses().next().is_some() {
            content = Unique::Name.set_aside(Unique::Address.set_aside(content));
            answer = self.write(&content, &link).await?.unwrap_or(answer);
        }
        succeeded(&answer)?;
        self.learn(Learnt::Has(subject, content.sent(link, answer.etag())));
        Ok(())
    }
}

/// The subject of the same kind as `content` that an `externalId` would stand for.
pub(super) async fn named_by(
    connection: &mut PgConnection,
    directory: &dyn ProvisioningDirectory,
    content: &Content,
    external_id: &str,
) -> Result<Option<Subject>, sqlx::Error> {
    let subject = content.subject;
    if content.external_id() == subject.id().to_string() {
        return Ok(Uuid::try_parse(external_id).ok().map(|id| Subject::of(subject.kind(), id)));
    }
    Ok(directory.ids_of(connection, external_id).await?.map(|(account, group)| match subject {
        Subject::User(_) => Subject::User(account),
        Subject::Group(_) => Subject::Group(group),
    }))
}
