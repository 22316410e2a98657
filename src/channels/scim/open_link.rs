//! Stores the links that an attempt has opened: before each request that makes something unknown, and at its end.

use postrider_actors::{Lease, Outcome, QueueError, Reason};
use serde_json::Value;
use sqlx::PgConnection;
use uuid::Uuid;

use super::content::{ACTIVE_ATTRIBUTE, DesiredResource};
use super::destinations::ChangeMethod;
use super::dirty::{MembershipDoubt, mark_memberships_dirty};
use super::done::to_note;
use super::ended_access::Witness;
use super::group_refresh::{FollowUp, refresh_groups};
use super::known::Known;
use super::links::{ResourceLink, delete_link};
use super::provision::{Change, Clock, Provisioner, StepResult, read_error_outcome};
use super::request::{Purpose, Request};
use super::shared_ids::unlink_others;
use super::subject::Subject;
use crate::identity::directory::ids::DestinationId;
use crate::queue::{Effect, add_note, add_note_sql};

/// Ends an attempt that cannot note its request, because the delivery or the link is no longer its own.
pub(super) const LEASE_LOST: Outcome = Outcome::retry(Reason::Database);

/// So many joiners are stored as unknown at once, so that a large group is not written for each of its requests.
const JOINERS_PER_STORE: usize = 5000;
/// A stored `accepted_at` may be so many seconds too early. The bound on the lag of reads has that margin.
const MAX_CLOCK_DRIFT: i64 = 3;

pub(super) struct OpenLink {
    pub(super) known: Known,
    /// The link as the database has it. `None` if it is new.
    stored: Option<ResourceLink>,
    /// The marks on attributes that the attempt has read, and removes at its end.
    pub(super) attribute_marks: usize,
    /// Whether the user's groups are known to have her. Some destinations take a disabled user out of them.
    was_enabled: bool,
    pub(super) may_restore_members: bool,
    was_written: bool,
    /// The host's id of the subject.
    external_id: String,
}

impl OpenLink {
    /// The note about this link for the delivery of `lease`. The holder of a name is not that delivery's subject.
    fn to_note(&self, lease: &Lease) -> Option<Value> {
        let is_own = lease.delivery.subject.as_deref().map(Uuid::try_parse) == Some(Ok(self.known.subject().id()));
        to_note(self.known.done()).filter(|_| is_own)
    }

    /// Call this before the link is stored or deleted.
    async fn store_ended_access(
        &mut self,
        connection: &mut PgConnection,
        lease: &Lease,
        has_own_tables: bool,
    ) -> Result<(), sqlx::Error> {
        let witness = Witness { lease, subject: self.known.subject(), external_id: &self.external_id, has_own_tables };
        for ended in self.known.ended() {
            witness.store(connection, ended).await?;
        }
        // After an error they stay, because the link may still be stored at the attempt's end.
        self.known.clear_ended();
        Ok(())
    }
}

impl Provisioner<'_> {
    /// Returns the index of the opened link.
    pub(super) async fn open_stored_link(
        &mut self,
        link: &ResourceLink,
        desired: &DesiredResource,
    ) -> StepResult<usize> {
        self.clock = Clock::at(link.read_at);
        let mut known = Known::new(link, desired, link.read_at);

        // An operator who cancels `access_remains` accepts that these members stay.
        let revocation = known.progress().revocation.clone();
        if known.is_revoking_members() && !revocation.given_up.is_empty() {
            let read = sqlx::query_scalar(
                "select exists (select from postrider.deliveries d
                                 where d.id = $1 and d.status = 'cancelled' and d.last_error = 'access_remains')",
            );
            let read = read.bind(revocation.given_up_by);
            let reading = self.reads.with_own_statements(async |connection| read.fetch_one(connection).await);
            if reading.await.map_err(read_error_outcome)? {
                known.forget_members(&revocation.given_up);
            }
        }

        let is_active_in_doubt = link.dirty.attributes.iter().any(|mark| mark == ACTIVE_ATTRIBUTE);
        self.links.push(OpenLink {
            stored: Some(link.clone()),
            attribute_marks: 0,
            was_enabled: link.was_sent(ACTIVE_ATTRIBUTE, true) && !is_active_in_doubt && link.keeps_access.is_empty(),
            may_restore_members: link.dirty.members.without(&link.keeps_access).is_empty(),
            was_written: false,
            external_id: self.external_id(desired).to_owned(),
            known,
        });
        Ok(self.links.len() - 1)
    }

    pub(super) fn open_new_link(&mut self, known: Known, desired: &DesiredResource) -> usize {
        self.follow_up.has_arrived |= !known.is_group();
        self.links.push(OpenLink {
            known,
            stored: None,
            attribute_marks: 0,
            was_enabled: true,
            may_restore_members: true,
            was_written: false,
            external_id: self.external_id(desired).to_owned(),
        });
        self.links.len() - 1
    }

    /// Makes sure that a crash leaves all unknown that `request` names. This write waits for the disk.
    pub(super) async fn store_before_request(&mut self, change: &Change<'_>, request: &Request) -> StepResult<()> {
        let open = &mut self.links[change.link];
        let mut link = open.known.to_link();
        if open.stored.as_ref().is_some_and(|stored| has_same_doubts(stored, &link)) {
            return Ok(());
        }
        if request.purpose == Purpose::Join {
            let joiners = open.known.joiners(change.desired).without(&link.revocation.to_restore);
            link.dirty.members = link.dirty.members.union(&joiners.iter().take(JOINERS_PER_STORE).collect());
        }

        let mut store = Store {
            lease: self.lease,
            destination: self.destination.id,
            has_own_tables: self.directory.reads_reference_tables(),
            follow_up: &mut self.follow_up,
        };
        let storing =
            self.reads.with_own_statements(async |connection| store.write(connection, open, link, false).await);
        if storing.await.map_err(read_error_outcome)? { Ok(()) } else { Err(LEASE_LOST) }
    }

    /// Deletes the link if its resource is gone, and returns whether it is.
    pub(super) async fn close_if_gone(&mut self, change: &Change<'_>) -> StepResult<bool> {
        let open = &mut self.links[change.link];
        if !open.known.is_gone() {
            return Ok(false);
        }

        let destination = self.destination.id;
        let closing = self.reads.with_own_statements(async |connection| {
            open.store_ended_access(connection, self.lease, self.directory.reads_reference_tables()).await?;
            if let Some(note) = open.to_note(self.lease) {
                add_note(connection, self.lease, "did", note).await?;
            }
            let (subject, id) = (open.known.subject(), open.known.remote_id());

            // This comes first, because nothing tells afterwards that the user has lost her groups.
            let doubt = if change.desired.is_removed { MembershipDoubt::Deleted } else { MembershipDoubt::Lost };
            if let Subject::User(account) = subject {
                let groups = mark_memberships_dirty(connection, destination, id, doubt(account)).await?;
                self.follow_up.groups.extend(groups);
            }
            delete_link(connection, destination, subject, id, Some(self.lease)).await
        });
        closing.await.map_err(read_error_outcome)?;
        Ok(true)
    }

    /// Stores all links at the end of the attempt. Returns the effect that records deliveries for the affected groups.
    ///
    /// This happens before the outcome is stored and not with it, because outcomes without an effect are stored many at
    /// once. No link waits for the disk here: the outcome's commit does, and it comes later in the write-ahead log.
    pub(super) async fn store_links(&mut self, subject: Subject) -> Result<Option<Effect>, QueueError> {
        let is_retry = self.is_retry();
        let Self { links, follow_up, lease, destination, directory, .. } = self;
        let declared = self.declared_patch.flatten().filter(|_| self.method == ChangeMethod::Automatic);
        let declared = declared.filter(|patches| destination.patches != Some(*patches));

        let storing = self.reads.with_own_statements(async |connection| {
            let has_own_tables = directory.reads_reference_tables();
            let mut store = Store { lease, destination: destination.id, has_own_tables, follow_up };
            for open in links.iter_mut().filter(|open| !open.known.is_gone()) {
                let link = open.known.to_link();
                if open.attribute_marks > 0 || open.stored.as_ref().is_none_or(|stored| !stored.has_same_state(&link)) {
                    store.write(connection, open, link, true).await?;
                }
                if open.known.subject() == subject {
                    store.follow_up.note_link(&open.known, open.was_written, is_retry);
                }
            }
            if let Some(patches) = declared {
                store.write_patch_support(connection, patches).await?;
            }
            refresh_groups(connection, destination.id, subject, follow_up, directory.tables()).await
        });
        storing.await
    }
}

/// Whether `stored` doubts all that `link` does.
fn has_same_doubts(stored: &ResourceLink, link: &ResourceLink) -> bool {
    let (before, now) = (&stored.revocation, &link.revocation);
    let sets = [
        (&link.dirty.members, &stored.dirty.members),
        (&link.keeps_access, &stored.keeps_access),
        (&now.left, &before.left),
        (&now.to_restore, &before.to_restore),
    ];
    stored.content == link.content
        && (before.revocation.last, before.may_be_emptied) == (now.revocation.last, now.may_be_emptied)
        && now.accepted_at - before.accepted_at <= MAX_CLOCK_DRIFT
        && sets.into_iter().all(|(ids, stored_ids)| ids.without(stored_ids).is_empty())
}

/// Writes about a destination, but only while the lease holds its delivery. A newer attempt has newer facts.
struct Store<'a> {
    lease: &'a Lease,
    destination: DestinationId,
    has_own_tables: bool,
    follow_up: &'a mut FollowUp,
}

impl Store<'_> {
    /// Returns whether the attempt may go on.
    async fn write(
        &mut self,
        connection: &mut PgConnection,
        open: &mut OpenLink,
        mut link: ResourceLink,
        is_last: bool,
    ) -> Result<bool, sqlx::Error> {
        let (destination, subject, id) = (self.destination, open.known.subject(), link.remote_id.as_str());

        // This comes first, because the link no longer tells afterwards that its user was disabled.
        if !open.was_enabled && open.known.is_enabled() {
            let doubt = MembershipDoubt::Enabled { was_just_disabled: !link.revocation.left.is_empty() };
            self.follow_up.groups.extend(mark_memberships_dirty(connection, destination, id, doubt).await?);
            open.was_enabled = true;
        }

        open.store_ended_access(connection, self.lease, self.has_own_tables).await?;
        let (may_go_on, is_shared) = self.upsert(connection, open, &link, is_last).await?;
        if is_shared && unlink_others(connection, destination, subject, id, &[subject], Some(self.lease)).await? {
            self.follow_up.reassigned.extend(matches!(subject, Subject::User(_)).then(|| id.to_owned()));
        }

        link.dirty.entries = i32::try_from(link.dirty.members.iter().count()).unwrap_or_default();
        (open.stored, open.was_written) = (Some(link), true);
        Ok(may_go_on)
    }

    /// Returns whether the attempt may go on, and whether a new link has the id of another.
    ///
    /// Only a new link is inserted. Another may have been deleted during the attempt, because its id is someone else's
    /// now, and must not come back. The lock on it shows a deletion that commits during the statement.
    async fn upsert(
        &self,
        connection: &mut PgConnection,
        open: &OpenLink,
        link: &ResourceLink,
        is_last: bool,
    ) -> Result<(bool, bool), sqlx::Error> {
        // `$9` has the members to add, and `$10` those to remove, so a large group is rewritten only if it has changed.
        // `$16` and `$17` count the handled marks. Marks that were added during the attempt come after those, and stay.
        // So does their note that a read may still show the member.
        let upsert = sqlx::query_as(concat!(
            "with noted as (",
            add_note_sql!("'did'", "$20::jsonb"),
            "),
             stored as (
                 insert into postrider_identity.scim_links as l
                        (destination_id, subject, kind, remote_id, etag, content, members, missing, unread_members,
                         doubted_members, keeps_access, revocation)
                 select d.id, $4, $5, $6, $7, $8, string_to_array($9, E'\\n'), $11, $12,
                        string_to_array($13, E'\\n'), string_to_array($14, E'\\n'), $15
                   from postrider_identity.scim_destinations d
                  where d.id = $3
                    and ($18 or (select known.remote_id from postrider_identity.scim_links known
                                  where known.destination_id = $3 and known.subject = $4 for no key update) = $6)
                    and (select held.claim_token from postrider.deliveries held where held.id = $1) = $2
                    and case when $19 then pg_catalog.set_config('synchronous_commit', 'off', true) = 'off' else true end
                     on conflict (destination_id, subject) do update
                    set remote_id = excluded.remote_id, etag = excluded.etag, content = excluded.content,
                        members = case when $18 then excluded.members
                                       when $9 = '' and $10 = '' then l.members
                                       when $10 = '' then l.members || excluded.members
                                       else array(select kept from unnest(l.members) kept
                                                   where kept not in (select unnest(string_to_array($10, E'\\n'))))
                                            || excluded.members end,
                        missing = excluded.missing, unread_members = excluded.unread_members,
                        keeps_access = excluded.keeps_access,
                        revocation = coalesce(
                            (select coalesce(excluded.revocation, '{}') || jsonb_build_object(
                                        'left', coalesce(excluded.revocation -> 'left', '[]') || jsonb_agg(mark),
                                        'accepted_at', extract(epoch from now())::bigint)
                               from unnest(l.doubted_members[$16 + 1:]) mark
                              where l.revocation -> 'left' ? mark
                             having count(*) > 0),
                            excluded.revocation),
                        doubted_members = excluded.doubted_members || l.doubted_members[$16 + 1:],
                        doubted_attributes = l.doubted_attributes[$17 + 1:]
              returning 1),
             answered as (
                 delete from postrider_identity.scim_creations c
                  where $18 and c.destination_id = $3 and c.subject = $4 and exists (select from stored))
             select exists (select from stored) or not exists (select from postrider.deliveries held where held.id = $1),
                    $18 and exists (select from postrider_identity.scim_links other
                                     where other.destination_id = (select $3) and other.remote_id = $6
                                       and other.kind = $5 and other.subject <> $4)"
        ));

        let subject = open.known.subject();
        let stored_members = open.stored.as_ref().map(|stored| stored.members.clone()).unwrap_or_default();
        let (added, removed) = (link.members.without(&stored_members), stored_members.without(&link.members));
        upsert
            .bind(self.lease.delivery.id.as_uuid())
            .bind(self.lease.token.as_uuid())
            .bind(self.destination)
            .bind(subject.id())
            .bind(subject.kind())
            .bind(&link.remote_id)
            .bind(&link.etag)
            .bind(&link.content)
            .bind(added.lines())
            .bind(removed.lines())
            .bind(&link.missing)
            .bind(&link.unread_members)
            .bind(link.dirty.members.lines())
            .bind(link.keeps_access.lines())
            .bind(Some(&link.revocation).filter(|progress| !progress.is_empty()))
            .bind(open.stored.as_ref().map_or(0, |stored| stored.dirty.entries))
            .bind(i32::try_from(if is_last { open.attribute_marks } else { 0 }).unwrap_or_default())
            .bind(open.stored.is_none())
            .bind(is_last)
            .bind(open.to_note(self.lease))
            .fetch_one(connection)
            .await
    }

    async fn write_patch_support(&self, connection: &mut PgConnection, patches: bool) -> Result<(), sqlx::Error> {
        let update = sqlx::query(
            "update postrider_identity.scim_destinations set patches = $4
              where id = $3 and patches is distinct from $4
                and exists (select from postrider.deliveries held where held.id = $1 and held.claim_token = $2)",
        );
        let update = update.bind(self.lease.delivery.id.as_uuid()).bind(self.lease.token.as_uuid());
        update.bind(self.destination).bind(patches).execute(connection).await.map(drop)
    }
}
