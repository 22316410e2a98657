//! Reads what an attempt needs before its first request: the destination, the subject's link and its wanted state.
//!
//! A first sync makes an attempt for each user, so a user of the reference directory takes one statement.
//!
//! A row that row security hides must not count as deleted. Each read therefore asks whether any policy applies to this
//! role. If one does, the read is repeated between two searches for hidden rows.

use postrider_actors::{Lease, QueueError};
use sqlx::postgres::PgRow;
use sqlx::{FromRow, PgConnection, Row};
use uuid::Uuid;

use super::REQUIRED_TABLES;
use super::assignment::standing::{read_standings, store_seen_groups};
use super::content::DesiredResource;
use super::creation::has_reached_destination;
use super::destinations::{ChangeMethod, DestinationRow, ScimDestination, select_destinations_sql};
use super::links::{ResourceLink, link_columns_sql};
use super::other_directory::needs_other_tables;
use super::provision::StartingPoint;
use super::subject::Subject;
use super::subject_state::read_wanted;
use crate::channels::origin::host_directory_mark;
use crate::identity::directory::ProvisioningDirectory;
use crate::identity::directory::ids::DestinationId;
use crate::identity::provisioning::{ReferenceUser, select_users_sql};
use crate::identity::reference_lookups::track;
use crate::queue::Reads;

pub(super) struct Start {
    pub(super) point: Box<StartingPoint>,
    /// Whether the subject is in other tables than this process reads. The wanted state means nothing then.
    pub(super) needs_other_directory: bool,
}

/// An owner that is not a UUID gives the nil id, which no destination has.
pub(super) fn destination_id(lease: &Lease) -> DestinationId {
    DestinationId(Uuid::try_parse(&lease.delivery.owner).unwrap_or_default())
}

/// `None` if the destination has been removed.
pub(super) async fn read_start(
    reads: &Reads,
    directory: &dyn ProvisioningDirectory,
    lease: &Lease,
    subject: Subject,
) -> Result<Option<Start>, QueueError> {
    // A further round needs a further change of the user's groups, and the caller's deadline ends them.
    loop {
        let mut start = match read_unrestricted(reads, directory, lease, subject).await? {
            Some(start) if start.point.is_assigned => start,
            start => return Ok(start),
        };

        let destination = start.point.destination.id;
        let reading = reads.with_own_statements(async |connection| {
            let mut standings = read_standings(connection, destination, &[subject.id()]).await?;
            let mut standing = standings.remove(&subject.id()).unwrap_or_default();
            if standing.has_unseen_change {
                store_seen_groups(connection, destination, subject.id()).await?;
            } else if !standing.is_included && matches!(subject, Subject::User(_)) {
                // She may have an account that was made by hand, and that a failed attempt could not link.
                standing.may_exist_unlinked |= has_reached_destination(connection, destination, subject).await?;
            }
            Ok(standing)
        });
        // The transaction that has changed her groups may have changed the user too, so all is read again.
        let standing = reading.await?;
        if !standing.has_unseen_change {
            standing.restrict(&mut start.point.state);
            return Ok(Some(start));
        }
    }
}

/// Reads the start as if the destination got everyone.
async fn read_unrestricted(
    reads: &Reads,
    directory: &dyn ProvisioningDirectory,
    lease: &Lease,
    subject: Subject,
) -> Result<Option<Start>, QueueError> {
    let reader = StartReader { reads, directory, lease, subject };
    match reader.read(RowSecurity::Unchecked).await? {
        Some(start) => Ok(Some(start)),
        None => reads.with_visibility_checks(REQUIRED_TABLES, Box::pin(reader.read(RowSecurity::Checked))).await,
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum RowSecurity {
    Unchecked,
    /// The caller searches for hidden rows before and after the read.
    Checked,
}

/// Whether a policy applies to this role on one of the tables `$1`.
macro_rules! has_policies_sql {
    () => {
        "exists (select from unnest($1::text[]) required (name)
                  where row_security_active('postrider_identity.' || required.name))"
    };
}

/// Selects a [`FirstRead`] of the subject `$3` at the destination `$2`. `$4` is the delivery, and `$5` the host's mark.
/// `$user` selects at most one [`ReferenceUser`].
///
/// Planner hint: the ranges with an order leave a kept plan only the primary keys.
macro_rules! select_start_sql {
    ($user:expr) => {
        concat!(
            "select destination.*, link.*, account.*, ",
            has_policies_sql!(),
            " as has_policies,
                    (select d.metadata @> $5 from postrider.deliveries d
                      where d.id >= $4 and d.id <= $4 order by d.id limit 1) is true as has_host_mark
               from (",
            select_destinations_sql!(),
            " where d.id = $2) destination
               left join (select ",
            link_columns_sql!(),
            " from postrider_identity.scim_links l
                           where l.destination_id = $2 and l.subject >= $3 and l.subject <= $3
                           order by l.subject limit 1) link on true
               left join (",
            $user,
            ") account on true"
        )
    };
}

/// The result of an attempt's first statement.
struct FirstRead {
    destination: ScimDestination,
    method: ChangeMethod,
    is_assigned: bool,
    link: Option<ResourceLink>,
    /// `None` if the directory has to be asked.
    user: Option<ReferenceUser>,
    /// Whether the delivery was recorded with a host's directory.
    has_host_mark: bool,
    has_policies: bool,
}

impl FromRow<'_, PgRow> for FirstRead {
    fn from_row(row: &PgRow) -> Result<Self, sqlx::Error> {
        let (destination, method) = ScimDestination::from_row(DestinationRow::from_row(row)?)?;
        let has_value = |column: &str| row.try_get::<Option<&str>, _>(column).map(|value| value.is_some());
        Ok(Self {
            destination,
            method,
            is_assigned: row.try_get("is_assigned")?,
            link: has_value("remote_id")?.then(|| ResourceLink::from_row(row)).transpose()?,
            user: has_value("handle")?.then(|| ReferenceUser::from_row(row)).transpose()?,
            has_host_mark: row.try_get("has_host_mark")?,
            has_policies: row.try_get("has_policies")?,
        })
    }
}

struct StartReader<'a> {
    reads: &'a Reads,
    directory: &'a dyn ProvisioningDirectory,
    lease: &'a Lease,
    subject: Subject,
}

impl StartReader<'_> {
    /// `None` if the destination is missing, or if an unchecked read may have missed a row.
    async fn read(&self, row_security: RowSecurity) -> Result<Option<Start>, QueueError> {
        let is_unchecked = row_security == RowSecurity::Unchecked;
        let first = self.reads.with_kept_plans(async |connection| self.read_first(connection).await).await?;
        let Some(FirstRead { destination, method, is_assigned, link, user, has_host_mark, has_policies }) = first
        else {
            return Ok(None);
        };
        if has_policies && is_unchecked {
            return Ok(None);
        }

        let point = |wanted| Box::new(StartingPoint { destination, method, is_assigned, state: (wanted, link) });
        // No policy can appear during the one statement, because it locks its tables.
        if let Some(user) = user.filter(|_| !has_host_mark) {
            return Ok(Some(Start { point: point(Some(user.into())), needs_other_directory: false }));
        }

        let rest = self.reads.with_connection(async |connection| {
            let (wanted, needs_other_directory) = track(self.ask_directory(connection, has_host_mark)).await?;
            if is_unchecked && read_has_policies(connection).await? {
                return Ok(None);
            }
            Ok(Some(Start { point: point(wanted), needs_other_directory }))
        });
        rest.await
    }

    async fn read_first(&self, connection: &mut PgConnection) -> Result<Option<FirstRead>, sqlx::Error> {
        let select = if self.directory.is_reference_directory() && matches!(self.subject, Subject::User(_)) {
            select_start_sql!(concat!(select_users_sql!(), " where a.id = $3"))
        } else {
            select_start_sql!("select null::text as handle")
        };
        sqlx::query_as(select)
            .bind(REQUIRED_TABLES)
            .bind(destination_id(self.lease))
            .bind(self.subject.id())
            .bind(self.lease.delivery.id.as_uuid())
            .bind(host_directory_mark())
            .fetch_optional(connection)
            .await
    }

    /// Returns the wanted state, and whether another process must send the delivery.
    async fn ask_directory(
        &self,
        connection: &mut PgConnection,
        has_host_mark: bool,
    ) -> Result<(Option<DesiredResource>, bool), sqlx::Error> {
        let Self { reads, directory, lease, subject } = *self;
        let destination = destination_id(lease);
        let wanted = read_wanted(connection, directory, destination, subject).await?;

        let is_wanted = wanted.is_some();
        let needs_other_directory = (has_host_mark || !is_wanted)
            && needs_other_tables(connection, directory, reads, lease, destination, subject, is_wanted).await?;
        Ok((wanted, needs_other_directory))
    }
}

async fn read_has_policies(connection: &mut PgConnection) -> Result<bool, sqlx::Error> {
    sqlx::query_scalar(concat!("select ", has_policies_sql!())).bind(REQUIRED_TABLES).fetch_one(connection).await
}
