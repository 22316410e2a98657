//! Links a subject that has no link: finds its resource at the destination, or creates one.
//!
//! A POST whose answer is lost may have created the resource, and a search may not show it yet. So each POST is noted
//! first, in `scim_creations`.

use std::time::Duration;

use postrider_actors::{Outcome, Reason};
use sqlx::PgConnection;
use uuid::Uuid;

use super::body::SearchFilter;
use super::conflicts::NameHolder;
use super::content::{DesiredResource, EXTERNAL_ID_ATTRIBUTE};
use super::known::{Known, MAX_READ_LAG};
use super::links::{ResourceLink, has_links};
use super::open_link::LEASE_LOST;
use super::peer::{FoundResource, SearchError, is_unconfirmed_404};
use super::provision::{Clock, Provisioner, StepResult, read_error_outcome};
use super::remaining_access::errors_before_reading;
use super::response::ScimResponse;
use super::subject::Subject;
use crate::identity::directory::ids::DestinationId;
use crate::model::error_kinds::{KindTrait, WAITING_FOR_EVIDENCE, WAITING_FOR_NAME};
use crate::queue::sql::attempt_field;

/// The times of the POSTs that may have created a subject's resource, in seconds since the epoch.
pub(super) struct UnansweredPosts {
    pub(super) first_at: i64,
    last_at: i64,
}

/// Notes that a read has missed the resource of `subject`. It may only have been too new for that read.
pub(super) async fn note_possible_creation(
    connection: &mut PgConnection,
    destination: DestinationId,
    subject: Subject,
) -> Result<(), sqlx::Error> {
    let note = sqlx::query(
        "insert into postrider_identity.scim_creations (destination_id, subject, sent_at) values ($1, $2, now())
             on conflict do nothing",
    );
    note.bind(destination).bind(subject.id()).execute(connection).await.map(drop)
}

/// The accounts that have no link, and that a POST may have created at `destination`.
pub(super) async fn list_possibly_created(
    connection: &mut PgConnection,
    destination: DestinationId,
) -> Result<Vec<Uuid>, sqlx::Error> {
    let list = sqlx::query_scalar(
        "select a.id from postrider_identity.scim_creations c join postrider_identity.accounts a on a.id = c.subject
          where c.destination_id = $1",
    );
    list.bind(destination).persistent(false).fetch_all(connection).await
}

/// Whether an unfinished delivery about `subject` has had an attempt that the destination may have heard.
pub(super) async fn has_reached_destination(
    connection: &mut PgConnection,
    destination: DestinationId,
    subject: Subject,
) -> Result<bool, sqlx::Error> {
    let read = sqlx::query_scalar(concat!(
        "select exists (select from postrider.deliveries d, unnest(d.history) as h (entry)
                         where d.channel = 'scim' and d.owner = $1 and d.subject = $2 and d.status in ('pending', 'failed')
                           and ",
        attempt_field!("h.entry", error),
        " <> all ($3))"
    ));
    let unheard = [errors_before_reading(), KindTrait::BeforeMessage.names()].concat();
    let read = read.bind(destination.to_string()).bind(subject.id().to_string()).bind(unheard);
    read.persistent(false).fetch_one(connection).await
}

impl Provisioner<'_> {
    /// Returns the index of the new link. A subject without access needs no resource, and gets none: at some
    /// destinations, a creation invites the person whatever `active` says.
    pub(super) async fn find_or_create(&mut self, desired: &DesiredResource) -> StepResult<Option<usize>> {
        if desired.needs_no_resource() {
            return self.find_to_revoke(desired).await;
        }

        let found = self.find_to_adopt(desired).await;
        Ok(Some(match self.allow_empty_destination(found).await? {
            Some(found) => self.adopt(desired, found).await?,
            None => self.create(desired).await?,
        }))
    }

    /// An empty destination may answer 404 to every GET. Only its first resource can show that it is running.
    async fn allow_empty_destination(
        &self,
        found: StepResult<Option<FoundResource>>,
    ) -> StepResult<Option<FoundResource>> {
        if !found.as_ref().is_err_and(|outcome| is_unconfirmed_404(*outcome)) {
            return found;
        }
        let reading =
            self.reads.with_own_statements(async |connection| has_links(connection, self.destination.id).await);
        if reading.await.map_err(read_error_outcome)? { found } else { Ok(None) }
    }

    async fn create(&mut self, desired: &DesiredResource) -> StepResult<usize> {
        let (mut is_primary_only, mut had_conflict) = (false, false);
        let response = loop {
            let (response, earlier_post) = self.post(desired, is_primary_only).await?;
            match (response.status(), response.outcome()) {
                (200..=299, _) => break response,
                (400, _) if desired.has_secondary_emails() && !is_primary_only => is_primary_only = true,
                (409, outcome) if !had_conflict => {
                    had_conflict = true;
                    let no_link = None;
                    if let Some(found) = self.resolve_conflict(desired, no_link, outcome).await? {
                        return self.adopt(desired, found).await;
                    }
                }
                // No search shows the holder, who may be the result of that POST.
                (409, Outcome::Failed { reason }) if self.lag_left(earlier_post) > 0 => {
                    return Err(Outcome::retry(reason));
                }
                (_, outcome) => return Err(outcome),
            }
        };
        self.created = Some(desired.subject);

        let id = match response.resource_id() {
            Some(id) => Some(id),
            None => self.find_to_adopt(desired).await?.map(|found| found.id),
        };
        // Without an id, the resource could be neither changed nor deleted, and a retry could create it twice.
        let id = id.ok_or(Outcome::failed(Reason::Protocol))?;
        Ok(self.open_new_link(Known::created(id, response.etag(), desired, self.clock.now()), desired))
    }

    /// Notes the POST and sends it. Also returns the time of an earlier one without an answer.
    async fn post(
        &mut self,
        desired: &DesiredResource,
        is_primary_only: bool,
    ) -> StepResult<(ScimResponse, Option<i64>)> {
        let subject = desired.subject;
        let note = sqlx::query_as(
            "with noted as (
                 insert into postrider_identity.scim_creations (destination_id, subject, sent_at)
                 select d.id, $2, now() from postrider_identity.scim_destinations d
                  where d.id = $1
                    and exists (select from postrider.deliveries held where held.id = $3 and held.claim_token = $4)
                     on conflict (destination_id, subject) do update set sent_at = excluded.sent_at, keeps_access = false
              returning 1)
             select extract(epoch from now())::bigint,
                    (select extract(epoch from c.sent_at)::bigint from postrider_identity.scim_creations c
                      where c.destination_id = $1 and c.subject = $2),
                    exists (select from noted) or not exists (select from postrider.deliveries held where held.id = $3)",
        );
        let note = note.bind(self.destination.id).bind(subject.id());
        let note = note.bind(self.lease.delivery.id.as_uuid()).bind(self.lease.token.as_uuid());
        let noting = self.reads.with_own_statements(async |connection| note.fetch_one(connection).await);
        let (now, earlier_post, may_send): (i64, Option<i64>, bool) = noting.await.map_err(read_error_outcome)?;
        if !may_send {
            return Err(LEASE_LOST);
        }
        self.clock = Clock::at(now);

        let response = self.peer.create(subject, &desired.build_create_body(is_primary_only)).await?;
        if response.is_conclusive() && response.outcome() != Outcome::Succeeded {
            self.reset_last_post(subject, earlier_post).await?;
        }
        Ok((response, earlier_post))
    }

    /// Reads the POSTs without an answer, and notes whether their user is to lose access.
    pub(super) async fn read_unanswered_posts(
        &mut self,
        desired: &DesiredResource,
    ) -> StepResult<Option<UnansweredPosts>> {
        let read = sqlx::query_as(
            "with noted as (
                 update postrider_identity.scim_creations c set keeps_access = $3
                  where c.destination_id = $1 and c.subject = $2
              returning c.first_sent_at, c.sent_at)
             select extract(epoch from now())::bigint,
                    (select extract(epoch from noted.first_sent_at)::bigint from noted),
                    (select extract(epoch from noted.sent_at)::bigint from noted)",
        );
        let read = read.bind(self.destination.id).bind(desired.subject.id()).bind(desired.needs_no_resource());
        let reading = self.reads.with_own_statements(async |connection| read.fetch_one(connection).await);
        let (now, first_at, last_at): (i64, Option<i64>, Option<i64>) = reading.await.map_err(read_error_outcome)?;

        self.clock = Clock::at(now);
        Ok(first_at.zip(last_at).map(|(first_at, last_at)| UnansweredPosts { first_at, last_at }))
    }

    async fn reset_last_post(&self, subject: Subject, sent_at: Option<i64>) -> StepResult<()> {
        let reset = sqlx::query(
            "with lost as (select from postrider.deliveries held where held.id = $4 and held.claim_token is distinct from $5),
             earlier as (
                 update postrider_identity.scim_creations c set sent_at = to_timestamp($3::bigint)
                  where not exists (select from lost) and c.destination_id = $1 and c.subject = $2 and $3::bigint is not null)
             delete from postrider_identity.scim_creations c
              where not exists (select from lost) and c.destination_id = $1 and c.subject = $2 and $3::bigint is null",
        );
        let reset = reset.bind(self.destination.id).bind(subject.id()).bind(sent_at);
        let reset = reset.bind(self.lease.delivery.id.as_uuid()).bind(self.lease.token.as_uuid());
        let resetting = self.reads.with_own_statements(async |connection| reset.execute(connection).await);
        resetting.await.map(drop).map_err(read_error_outcome)
    }

    /// The seconds until each search shows the result of a POST.
    fn lag_left(&self, sent_at: Option<i64>) -> u64 {
        sent_at.and_then(|sent_at| u64::try_from(sent_at + MAX_READ_LAG - self.clock.now()).ok()).unwrap_or_default()
    }

    /// Finds a resource that is the subject's own, by its `externalId` or else by its name.
    async fn find_to_adopt(&mut self, desired: &DesiredResource) -> StepResult<Option<FoundResource>> {
        if let Some(found) = self.search_external_id(desired).await? {
            return Ok(found);
        }
        match self.find_name_holder(desired).await? {
            NameHolder::Adoptable(found) => Ok(Some(found)),
            NameHolder::Busy(_) => Err(self.defer(&WAITING_FOR_NAME)),
            NameHolder::Vacated | NameHolder::Itself | NameHolder::Other | NameHolder::Unknown => Ok(None),
        }
    }

    /// The result of a search by `externalId`, if the destination has such a search.
    async fn search_external_id(&self, desired: &DesiredResource) -> StepResult<Option<Option<FoundResource>>> {
        if self.peer.quirks().ignores_external_ids && !desired.is_removed {
            return Ok(None);
        }
        let filter = SearchFilter::new(EXTERNAL_ID_ATTRIBUTE, self.external_id(desired));
        match self.peer.find(desired.subject, filter).await {
            Ok(found) => Ok(Some(found)),
            Err(SearchError::Failed(outcome)) => Err(outcome),
            Err(SearchError::Unsupported(_)) => {
                self.peer.update_quirks(|quirks| quirks.ignores_external_ids = true);
                Ok(None)
            }
        }
    }

    /// No table has the host's id of a removed subject any longer, so the delivery carries it.
    pub(super) fn external_id<'a>(&'a self, desired: &'a DesiredResource) -> &'a str {
        let is_meant = desired.is_removed && self.visited.first() == Some(&desired.subject);
        self.removed_external_id.as_deref().filter(|_| is_meant).unwrap_or(desired.external_id())
    }

    /// Links the resource of a disabled user or a removed subject, if the destination has one.
    async fn find_to_revoke(&mut self, desired: &DesiredResource) -> StepResult<Option<usize>> {
        let last_post = self.read_unanswered_posts(desired).await?.map(|posts| posts.last_at);
        if last_post.is_none() && !self.may_search_for(desired).await? {
            return Ok(None);
        }

        let wait = Duration::from_secs(self.lag_left(last_post));
        if let Some(found) = self.search_everywhere(desired, last_post.is_some()).await? {
            return self.adopt(desired, found).await.map(Some);
        }

        if !wait.is_zero() {
            return Err(Outcome::Deferred { reason: Reason::declared(&WAITING_FOR_EVIDENCE), wait });
        }
        if last_post.is_some() {
            self.reset_last_post(desired.subject, None).await?;
        }
        Ok(None)
    }

    /// A search tells the destination of its subject. So it is made only for a subject that the destination may get.
    async fn may_search_for(&self, desired: &DesiredResource) -> StepResult<bool> {
        // A host's directory returns `None` for a stranger too.
        let can_have_strangers = self.is_assigned || !self.directory.is_reference_directory();
        let may_be_stranger = desired.is_excluded || (desired.is_removed && can_have_strangers);
        if !may_be_stranger {
            return Ok(true);
        }
        if self.is_assigned && matches!(desired.subject, Subject::Group(_)) {
            return Ok(false);
        }

        // An error of the destination shows that a request has named the subject already. It also stands for the POST
        // of a replica of 0.11.0, which notes none. A crash or a failed connection does not count, because each would
        // then tell of strangers. So a POST of 0.11.0 whose connection broke is missed, unless a retry has noted it.
        let reading = self.reads.with_own_statements(async |connection| {
            has_reached_destination(connection, self.destination.id, desired.subject).await
        });
        reading.await.map_err(read_error_outcome)
    }

    async fn search_everywhere(
        &mut self,
        desired: &DesiredResource,
        may_exist: bool,
    ) -> StepResult<Option<FoundResource>> {
        let by_id = self.search_external_id(desired).await?;
        let mut was_searched = by_id.is_some();
        if let Some(found) = by_id.flatten() {
            return Ok(Some(found));
        }

        if !desired.is_removed {
            match self.find_name_holder(desired).await? {
                NameHolder::Adoptable(found) => return Ok(Some(found)),
                // It may be her, and only an operator can tell.
                NameHolder::Other => return Err(Outcome::failed(Reason::Uniqueness)),
                NameHolder::Unknown => {}
                // A POST may have carried an earlier name.
                NameHolder::Vacated | NameHolder::Busy(_) | NameHolder::Itself => was_searched |= !may_exist,
            }
        }
        if was_searched && !may_exist {
            return Ok(None);
        }

        // Some destinations accept a search by `externalId`, and never find anything.
        match self.peer.find_in_list(desired.subject, self.external_id(desired)).await {
            Err(Outcome::Failed { .. }) if was_searched => Ok(None),
            found => found,
        }
    }

    /// Links a resource that exists already. All its attributes are unknown.
    async fn adopt(&mut self, desired: &DesiredResource, found: FoundResource) -> StepResult<usize> {
        // This sets the clock.
        self.read_unanswered_posts(desired).await?;
        let mut link = ResourceLink::with_unknown_content(found.id.clone(), found.etag.clone());

        match found.external_id.as_deref() {
            theirs if desired.is_removed => link = link.with_found(EXTERNAL_ID_ATTRIBUTE, theirs.unwrap_or_default()),
            Some(_) => link = ResourceLink::for_adopted_resource(desired.subject, found.id, found.etag),
            // A group that was found by its name has shown no members but ours.
            None => link.dirty.members = desired.members.clone(),
        }
        Ok(self.open_new_link(Known::adopted(&link, desired, self.clock.now()), desired))
    }
}
