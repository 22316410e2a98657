//! Brings a subject's resource at a destination up to date: compares the wanted state with the link and sends the
//! differences. Each attempt runs it once for its subject.
//!
//! The result is the same however an earlier attempt ended. Before a resource is created, it is looked up by its
//! `externalId`, and every write contains everything that differs.

use std::time::{Duration, Instant};

use postrider_actors::{ErrorKind, Outcome, QueueError, Reason};
use uuid::Uuid;

use super::answer::Answer;
use super::body::{Body, Keep, Unreadable, Wanted};
use super::content::Content;
use super::destinations::ScimDestination;
use super::errors::{WAITING_FOR_MEMBERS, WAITING_FOR_NAME};
use super::links::{Learnt, Link, has_links, link, members};
use super::member_list::is_refusal;
use super::members::{CONTRADICTED, MemberChange};
use super::names::Holder;
use super::peer::{Found, Peer, Unanswered, is_unconfirmed};
use super::subject::Subject;
use crate::identity::directory::ProvisioningDirectory;
use crate::identity::directory::ids::DestinationId;
use crate::model::names;
use crate::outbound::Method;
use crate::queue::{Reads, has_unblocked_delivery};

/// A step's result, or the outcome that ends the attempt early.
pub(super) type Step<T> = Result<T, Outcome>;

/// The longest that a group waits for its members. It is then sent without those that are missing, and again when one
/// of them arrives.
const LONGEST_FOR_MEMBERS: Duration = Duration::from_secs(600);
/// The bounds of the wait for another delivery.
const WAITS: (Duration, Duration) = (Duration::from_millis(200), Duration::from_secs(30));

/// One attempt at one destination.
pub(super) struct Provisioner<'a> {
    pub(super) directory: &'a dyn ProvisioningDirectory,
    pub(super) reads: &'a Reads,
    pub(super) peer: Peer<'a>,
    pub(super) destination: ScimDestination,
    /// Whether the other method may be tried if the destination refuses the usual one. This happens once in an attempt,
    /// and never if an operator has set the method.
    pub(super) may_change_method: bool,
    /// Whether the operator lets a name alone link an account that the destination has already.
    pub(super) links_by_name: bool,
    /// The host's own id of the delivery's subject, if the delivery is about its removal.
    pub(super) removed_as: Option<String>,
    /// The subject whose resource this attempt has created last.
    pub(super) created: Option<Subject>,
    /// The answer to the usual method, while the other one is tried.
    pub(super) refusal: Option<Outcome>,
    /// The age of the delivery.
    pub(super) age: Duration,
    /// Whether it was attempted before. That attempt may have changed the resource without noting it.
    pub(super) is_repeated: bool,
    /// Facts about the destination to record, whatever the attempt's outcome is.
    pub(super) learnt: Vec<Learnt>,
    /// Subjects that this attempt has started on. Each is brought up to date only once.
    pub(super) begun: Vec<Subject>,
    /// Whether a part of a group's members was sent, so that another attempt can go on from there.
    pub(super) has_advanced: bool,
    /// The change of a group's members that is being sent.
    pub(super) member_change: Option<MemberChange>,
    /// The result of the first comparison, until it is used.
    pub(super) compared: Option<Compared>,
    /// The resource that a request without an answer may have changed.
    pub(super) unanswered: Option<(Subject, Link)>,
    /// Whether the destination has an account that it did not have before.
    pub(super) has_arrived: bool,
    /// Whether a conflict may come from an address whose holder cannot be found, and may give it up soon.
    pub(super) may_lack_address: bool,
    /// The remote ids of accounts that the destination has lost.
    pub(super) lost: Vec<String>,
    /// The remote ids of joiners that the group was sent without, because the destination has lost them.
    pub(super) left_out: Vec<String>,
    /// Whether the account may have been disabled at the destination before this attempt.
    pub(super) may_be_disabled: bool,
}

impl Provisioner<'_> {
    /// Brings the resource of `subject` to its wanted state: creates, updates or deletes it, or does nothing.
    pub(super) async fn bring(&mut self, subject: Subject) -> Step<()> {
        self.begun.push(subject);
        let (content, mut link) = match self.compared.take() {
            Some(compared) => compared,
            None => self.read(subject).await?,
        };
        if let Some(doubted) = link.take_if(|link| !link.doubts.attributes.is_empty()) {
            let heeding = link.insert(doubted.heeding_doubts());
            self.learn(Learnt::Has(subject, heeding.clone()));
        }
        if self.is_repeated {
            link = link.map(Link::distrusted);
        }
        let Some(content) = content else {
            let remote_id = match link {
                Some(link) => Some(link.remote_id),
                // An earlier attempt may have created it without getting an answer.
                None => self.find_own(subject).await?.map(|found| found.id),
            };
            return match remote_id {
                Some(remote_id) => self.delete(subject, &remote_id).await,
                None => Ok(()),
            };
        };
        // A group waits for members that are on their way. Members who left do not stay in it meanwhile.
        let lacks_members = self.age < LONGEST_FOR_MEMBERS && self.under_way(&content.missing).await?;
        if lacks_members && link.as_ref().is_none_or(|link| content.only_adds(link)) {
            return Err(self.wait(&WAITING_FOR_MEMBERS));
        }
        // An account that arrives finds its groups by this list, so it must be right even if no request follows.
        if let Some(link) = link.as_mut().filter(|link| link.missing != content.missing) {
            link.missing.clone_from(&content.missing);
            self.learn(Learnt::Has(subject, link.clone()));
        }
        let may_name_lost_member = self.waits_for_doubted(&content);
        let brought = match link {
            Some(link) if content.is_as_sent(&link) => Ok(()),
            Some(link) => self.update(content, link, true).await,
            None => self.create(content).await,
        };
        match brought {
            Ok(()) if lacks_members => Err(self.wait(&WAITING_FOR_MEMBERS)),
            Err(Outcome::Failed { .. }) if may_name_lost_member => Err(self.wait(&WAITING_FOR_MEMBERS)),
            brought => brought,
        }
    }

    /// Whether a member whom the destination refuses may be restored soon, by her own delivery.
    pub(super) fn waits_for_doubted(&self, content: &Content) -> bool {
        content.has_doubted_members && self.age < LONGEST_FOR_MEMBERS
    }

    /// Creates the resource, unless the destination has it already.
    async fn create(&mut self, mut content: Content) -> Step<()> {
        let subject = content.subject;
        match self.find_to_adopt(&content).await {
            Ok(Some(found)) => return self.adopt(content, found).await,
            Ok(None) => {}
            // An empty destination may answer 404 to every GET. Only its first resource can show that it is running.
            Err(outcome) if is_unconfirmed(outcome) && !self.has_links().await? => {}
            Err(outcome) => return Err(outcome),
        }
        let mut has_looked = false;
        let answer = loop {
            let answer = self.peer.create(subject, &content.new_resource()).await?;
            match answer.status() {
                400 if content.has_more_emails() => content = content.with_one_email(),
                409 if !has_looked => {
                    has_looked = true;
                    if let Some(found) = self.make_way(&content, None, &answer).await? {
                        return self.adopt(content, found).await;
                    }
                }
                _ => break answer,
            }
        };
        succeeded(&answer)?;
        self.created = Some(subject);
        let id = match answer.id() {
            Some(id) => Some(id),
            None => self.find_to_adopt(&content).await?.map(|found| found.id),
        };
        // Without an id it could be neither changed nor deleted. Another attempt could create it twice.
        let id = id.ok_or(Outcome::failed(Reason::Protocol))?;
        let link = content.sent(Link::unknown(id, None), answer.etag());
        self.learn(Learnt::Has(subject, link.clone()));
        self.has_arrived |= matches!(subject, Subject::User(_));
        // A new group has no members yet.
        if content.is_as_sent(&link) { Ok(()) } else { self.update(content, link, false).await }
    }

    async fn has_links(&self) -> Step<bool> {
        let destination = self.destination.id;
        self.reads
            .with_connection(async |connection| has_links(connection, destination).await)
            .await
            .map_err(unreadable)
    }

    /// Finds a resource that is the subject's own, by its `externalId` or else by its name.
    async fn find_to_adopt(&mut self, content: &Content) -> Step<Option<Found>> {
        let subject = content.subject;
        if !self.peer.quirk().ignores_external_ids {
            match self.peer.find(subject, Wanted::by("externalId", content.external_id())).await {
                Ok(found) => return Ok(found),
                Err(Unanswered::Ended(outcome)) => return Err(outcome),
                Err(Unanswered::Unsupported(_)) => self.peer.note_quirk(|quirk| quirk.ignores_external_ids = true),
            }
        }
        match self.holder(content).await? {
            Holder::Free(found) => Ok(Some(found)),
            Holder::Busy(_) => Err(self.wait(&WAITING_FOR_NAME)),
            Holder::MadeWay | Holder::Itself | Holder::Other => Ok(None),
        }
    }

    /// Finds the resource that was created for `subject`, whose name may not be known any longer.
    async fn find_own(&self, subject: Subject) -> Step<Option<Found>> {
        let removed_as = self.removed_as.clone().filter(|_| self.begun.first() == Some(&subject));
        let external_id = removed_as.unwrap_or_else(|| subject.id().to_string());
        match self.peer.find(subject, Wanted::by("externalId", &external_id)).await {
            Err(Unanswered::Unsupported(_)) => self.peer.find_in_list(subject, &external_id).await,
            found => Ok(found?),
        }
    }

    /// Links a resource that exists already, and updates it.
    async fn adopt(&mut self, content: Content, found: Found) -> Step<()> {
        let link = Link::adopted(content.subject, found.id, found.etag);
        self.learn(Learnt::Has(content.subject, link.clone()));
        self.has_arrived |= matches!(content.subject, Subject::User(_));
        self.update(content, link, false).await
    }

    /// Updates a resource, and tries each remedy once. `may_create` says that the resource was linked: if the
    /// destination has deleted it, it is created again.
    async fn update(&mut self, mut content: Content, mut link: Link, may_create: bool) -> Step<()> {
        let subject = content.subject;
        let (mut read_again, mut made_way, mut is_certain) = (false, false, link.is_known());
        let tries_patch = self.tries_patch(subject).await?;
        while let Some(answer) = self.write(&content, &link).await? {
            match answer.status() {
                404 | 410 if may_create && self.refusal != Some(CONTRADICTED) => {
                    return self.create_again(content, link).await;
                }
                // Another client has changed the resource in an unknown way, so send all attributes that Postrider
                // manages.
                412 if !read_again => {
                    (read_again, is_certain) = (true, false);
                    self.learn(Learnt::Has(subject, link.clone().changed_there(None)));
                    let current = self.peer.read(subject, &link.remote_id, Keep::Nothing).await?;
                    if !is_gone(&current) {
                        succeeded(&current)?;
                    }
                    self.may_be_disabled |= current.body.as_ref().is_ok_and(|there| there.is_disabled);
                    link = link.changed_there(current.etag());
                }
                412 => return Err(Outcome::retry(Reason::Code(answer.status))),
                // A value that the PATCH refers to may be gone, so send all attributes.
                400 if link.is_known() && self.takes_patch().await? => link = link.distrusted(),
                status @ (400 | 403 | 415 | 422 | 500)
                    if tries_patch && self.may_change_method && (status < 500 || self.is_repeated) =>
                {
                    self.change_method(answer.outcome()).await?;
                }
                400 if content.has_more_emails() => content = content.with_one_email(),
                // Some destinations demand more of the members in a PUT.
                400 if !content.members.is_empty() && self.may_change_method => {
                    self.change_method(answer.outcome()).await?;
                }
                409 if !made_way => {
                    made_way = true;
                    self.make_way(&content, Some(&link), &answer).await?;
                    link = link.changed_there(None);
                }
                _ => {
                    succeeded(&answer).map_err(|outcome| earlier(self.refusal.filter(|_| !tries_patch), outcome))?;
                    link = match self.takes_patch().await? {
                        true => content.sent(link, answer.etag()),
                        false => content.sent_whole(link.remote_id, answer.etag()),
                    };
                    self.learn(Learnt::Has(subject, link.clone()));
                    break;
                }
            }
        }
        let brought = match subject {
            Subject::Group(_) if self.takes_patch().await? => {
                self.bring_members(&content, &mut link, is_certain, read_again).await
            }
            _ => Ok(true),
        };
        self.note_members(Some(&mut link));
        let refusal = match brought {
            Ok(false) if self.may_change_method && self.current(subject, &link.remote_id).await?.is_some() => {
                Some(Outcome::failed(Reason::NoTarget))
            }
            Err(outcome) if self.may_change_method && refuses_method(outcome) => Some(outcome),
            _ => None,
        };
        if let Some(refusal) = refusal {
            self.change_method(refusal).await?;
            return Box::pin(self.update(content, link.distrusted(), may_create)).await;
        }
        let is_there = brought.map_err(|outcome| earlier(self.refusal, outcome))?;
        // Neither an answer about one member nor a 500 says anything about the method for other resources.
        let is_error =
            |why: &Outcome| matches!(why, Outcome::Retry { reason: Reason::Code(code), .. } if code.get() == 500);
        if let (Some(_), Some(patches)) =
            (self.refusal.take().filter(|why| *why != CONTRADICTED && !is_error(why)), self.destination.patches)
        {
            self.note_patches(patches);
            if let Subject::User(_) = subject {
                self.peer.note_quirk(|quirk| quirk.patches_users = Some(patches));
            }
        }
        match is_there {
            true => Ok(()),
            false if may_create => self.create_again(content, link).await,
            false => Err(Outcome::failed(Reason::NoTarget)),
        }
    }

    /// Creates a resource that the destination has lost.
    async fn create_again(&mut self, content: Content, link: Link) -> Step<()> {
        self.learn(Learnt::Gone(content.subject));
        self.lost.extend(matches!(content.subject, Subject::User(_)).then_some(link.remote_id));
        Box::pin(self.create(content)).await
    }

    /// Sends the attributes that differ. If the destination refuses the method for a resource that it has, the other
    /// method is tried once. `None` if no attribute differs.
    pub(super) async fn write(&mut self, content: &Content, link: &Link) -> Step<Option<Answer>> {
        let Some(answer) = self.write_once(content, link).await? else { return Ok(None) };
        let is_refused = match answer.status() {
            405 | 501 => self.may_change_method,
            404 => self.may_change_method && self.current(content.subject, &link.remote_id).await?.is_some(),
            _ => false,
        };
        if !is_refused {
            return Ok(Some(answer));
        }
        self.change_method(answer.outcome()).await?;
        self.write_once(content, link).await
    }

    /// Uses PATCH if the destination supports it, so that attributes of other clients are kept.
    async fn write_once(&mut self, content: &Content, link: &Link) -> Step<Option<Answer>> {
        let (method, body) = match self.takes_patch().await? {
            true => match content.patch(link) {
                Some(patch) => (Method::PATCH, patch.to_string()),
                None => return Ok(None),
            },
            false => (Method::PUT, content.whole(&link.remote_id)),
        };
        self.change(method, content.subject, link, link.etag.as_deref(), body).await.map(Some)
    }

    /// Sends a change of a resource.
    pub(super) async fn change(
        &mut self,
        method: Method,
        subject: Subject,
        link: &Link,
        etag: Option<&str>,
        body: String,
    ) -> Step<Answer> {
        self.unanswered = Some((subject, link.clone()));
        let answer = self.peer.write(method, subject, &link.remote_id, etag, body).await?;
        // An error of the server, or of a proxy before it, does not say whether the change was made.
        if answer.status() < 500 {
            self.unanswered = None;
        }
        Ok(answer)
    }

    async fn delete(&mut self, subject: Subject, remote_id: &str) -> Step<()> {
        let answer = self.peer.delete(subject, remote_id).await?;
        // A destination without DELETE may answer 404 too. Others only disable accounts that are deleted.
        let is_gone = match answer.status() {
            404 => self.current(subject, remote_id).await?.is_none_or(|there| there.is_disabled),
            status => status == 410,
        };
        if !is_gone {
            succeeded(&answer)?;
        }
        self.learn(Learnt::Gone(subject));
        Ok(())
    }

    /// Reads a resource by its id. `None` if the destination does not have it any longer.
    async fn current(&self, subject: Subject, id: &str) -> Step<Option<Body>> {
        let answer = self.peer.read(subject, id, Keep::Nothing).await?;
        match answer.outcome() {
            Outcome::Succeeded => {
                let body = answer.body.map_err(Unreadable::outcome)?;
                let is_it = body.resource.id.as_ref().is_some_and(|theirs| theirs.eq_ignore_ascii_case(id));
                Ok(is_it.then_some(body))
            }
            outcome @ Outcome::Retry { .. } => Err(outcome),
            _ => Ok(None),
        }
    }

    async fn takes_patch(&mut self) -> Step<bool> {
        if let Some(patches) = self.destination.patches {
            return Ok(patches);
        }
        if !self.peer.quirk().declares_nothing() {
            if let Some(patches) = self.peer.declares_patch().await? {
                self.note_patches(patches);
                return Ok(patches);
            }
            self.peer.note_quirk(|quirk| quirk.undeclared_at = Some(Instant::now()));
        }
        // A guess for this attempt. It is not stored, because the declaration may only be missing for now.
        self.destination.patches = Some(false);
        Ok(false)
    }

    /// Chooses PATCH for a user although PUT is stored, if the destination declares PATCH and has not refused it for a user.
    /// PUT erases the attributes of other clients, and may have been stored because of a group.
    async fn tries_patch(&mut self, subject: Subject) -> Step<bool> {
        if !self.may_change_method || self.destination.patches != Some(false) || matches!(subject, Subject::Group(_)) {
            return Ok(false);
        }
        if self.peer.quirk().patches_users.is_none() {
            // The stored method works without this answer.
            let Ok(declared) = self.peer.declares_patch().await else { return Ok(false) };
            self.peer.note_quirk(|quirk| quirk.patches_users = Some(declared == Some(true)));
        }
        self.destination.patches = self.peer.quirk().patches_users;
        self.takes_patch().await
    }

    /// Uses the other method for the rest of the attempt.
    async fn change_method(&mut self, refusal: Outcome) -> Step<()> {
        self.destination.patches = Some(!self.takes_patch().await?);
        (self.may_change_method, self.refusal) = (false, Some(refusal));
        Ok(())
    }

    fn note_patches(&mut self, patches: bool) {
        self.destination.patches = Some(patches);
        self.learnt.retain(|earlier| !matches!(earlier, Learnt::Patches(_)));
        self.learnt.push(Learnt::Patches(patches));
    }

    /// Notes a fact about a subject's resource. It replaces earlier ones about the same subject.
    pub(super) fn learn(&mut self, fact: Learnt) {
        if let Learnt::Has(subject, _) | Learnt::Gone(subject) = fact {
            let about = |earlier: &Learnt| matches!(earlier, Learnt::Has(of, _) | Learnt::Gone(of) if *of == subject);
            self.learnt.retain(|earlier| !about(earlier));
        }
        self.learnt.push(fact);
    }

    /// The outcome for a delivery that waits for another one of the destination. It is soon looked at again, and later
    /// more and more seldom.
    pub(super) fn wait(&self, why: &'static ErrorKind) -> Outcome {
        let (shortest, longest) = WAITS;
        Outcome::Deferred { reason: Reason::declared(why), wait: (self.age / 4).clamp(shortest, longest) }
    }

    /// Whether a delivery to this destination about one of `subjects` is being sent or will be.
    pub(super) async fn under_way(&self, subjects: &[Uuid]) -> Step<bool> {
        if subjects.is_empty() {
            return Ok(false);
        }
        let subjects: Vec<String> = subjects.iter().map(Uuid::to_string).collect();
        let (channel, owner) = (names::parse_channel_name(names::SCIM), self.destination.id.to_string());
        self.reads
            .with_connection(async |connection| has_unblocked_delivery(connection, &channel, &owner, &subjects).await)
            .await
            .map_err(unreadable)
    }

    /// Reads the wanted state and the link. No connection is held when it returns.
    pub(super) async fn read(&self, subject: Subject) -> Step<Compared> {
        let read = self.reads.with_connection(async |connection| {
            compare(connection, self.directory, self.destination.id, subject).await
        });
        self.reads.with_visibility_checks(super::TABLES, read).await.map_err(unreadable)
    }
}

/// The wanted state of a subject at a destination, and the link with its last known state.
pub(super) type Compared = (Option<Content>, Option<Link>);

/// Reads the wanted state and the link.
pub(super) async fn compare(
    connection: &mut sqlx::PgConnection,
    directory: &dyn ProvisioningDirectory,
    destination: DestinationId,
    subject: Subject,
) -> Result<Compared, sqlx::Error> {
    let content = match subject {
        Subject::User(account) => match directory.user(connection, destination, account).await? {
            Some(user) => {
                let others = directory.user_attributes(connection, destination, account).await?;
                Some(Content::of_user(subject, user, others))
            }
            None => None,
        },
        Subject::Group(group) => match directory.group(connection, destination, group).await? {
            Some(group) => {
                let members = members(connection, destination, &group.members).await?;
                Some(Content::of_group(subject, group.name, members))
            }
            None => None,
        },
    };
    let content = match content {
        Some(content) => Some(content.known_as(directory.external_id(connection, subject.id()).await?)),
        None => None,
    };
    Ok((content, link(connection, destination, subject).await?))
}

pub(super) fn unreadable(error: QueueError) -> Outcome {
    crate::queue::defer_after_read_error("the account or group", None, &error)
}

pub(super) fn succeeded(answer: &Answer) -> Step<()> {
    match answer.outcome() {
        Outcome::Succeeded => Ok(()),
        outcome => Err(outcome),
    }
}

/// The outcome after both methods were tried. If neither works, the first refusal says more.
fn earlier(refusal: Option<Outcome>, outcome: Outcome) -> Outcome {
    refusal.filter(|_| is_refusal(outcome)).unwrap_or(outcome)
}

/// Whether the destination does not support the method of a request.
fn refuses_method(outcome: Outcome) -> bool {
    match outcome {
        Outcome::Failed { reason: Reason::Code(status) } | Outcome::Retry { reason: Reason::Code(status), .. } => {
            matches!(status.get(), 405 | 501)
        }
        _ => outcome == CONTRADICTED,
    }
}

pub(super) fn is_gone(answer: &Answer) -> bool {
    matches!(answer.status(), 404 | 410)
}
