//! Stores the destinations: the systems that receive the host's accounts and groups.

use sqlx::PgConnection;

use super::subject::Subject;
use crate::identity::directory::ids::DestinationId;
use crate::keys::secrets::SecretRef;
use crate::outbound::{AddressPolicy, Destination, DestinationError};
use crate::queue::pooler::statement;
use crate::schema::lock_tables_sql;

/// A SCIM service provider that receives the host's accounts and groups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScimDestination {
    /// The destination's id. It is the owner of its deliveries.
    pub id: DestinationId,
    /// The name that operators see.
    pub name: String,
    /// The URL that its resources are below, for example `https://app.example/scim/v2`.
    pub base_url: String,
    /// The name of the secret with the value of the Authorization header.
    pub secret: SecretRef,
    /// Whether an operator holds it.
    pub is_paused: bool,
    /// Whether it declares PATCH, or the operator's method is that. If `None`, the next change asks it first.
    pub patches: Option<bool>,
}

/// A destination, and the subjects that get a delivery to it.
pub(super) struct Recipient {
    pub(super) id: DestinationId,
    pub(super) base_url: String,
    pub(super) subjects: Vec<Subject>,
}

impl Recipient {
    pub(super) fn new(ScimDestination { id, base_url, .. }: ScimDestination, subjects: Vec<Subject>) -> Self {
        Self { id, base_url, subjects }
    }
}

/// A destination to add.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewDestination<'a> {
    /// The name that operators see. No other destination may have it.
    pub name: &'a str,
    /// The URL that its resources are below.
    pub base_url: &'a str,
    /// The name of the secret with the whole value of the Authorization header, for example `Bearer …`.
    pub secret: &'a SecretRef,
}

/// The method that changes accounts and groups at a destination.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ChangeMethod {
    /// The one that the destination declares, or else PUT. If it refuses that one, the other is tried.
    #[default]
    Automatic,
    /// Always PATCH.
    Patch,
    /// Always PUT.
    Put,
}

impl std::str::FromStr for ChangeMethod {
    type Err = &'static str;

    /// Reads `auto`, `patch` or `put`.
    fn from_str(word: &str) -> Result<Self, Self::Err> {
        let is_named = |method: &Self| method.to_column().unwrap_or("auto") == word;
        [Self::Automatic, Self::Patch, Self::Put].into_iter().find(is_named).ok_or("expected auto, patch or put")
    }
}

impl ChangeMethod {
    fn from_column(stored: Option<&str>) -> Self {
        match stored {
            None => Self::Automatic,
            Some("patch") => Self::Patch,
            Some(_) => Self::Put,
        }
    }

    pub(super) const fn to_column(self) -> Option<&'static str> {
        match self {
            Self::Automatic => None,
            Self::Patch => Some("patch"),
            Self::Put => Some("put"),
        }
    }
}

/// The reason that a destination was not added.
#[derive(Debug, thiserror::Error)]
pub enum DestinationRefused {
    /// No request could ever be sent to the base URL.
    #[error("base URL: {0}")]
    Url(
        /// The fault of the URL. It never shows the URL itself.
        #[from]
        DestinationError,
    ),
    /// The base URL has a query, so no resource can be below it.
    #[error("base URL: remove the query")]
    Query,
    /// The database failed, or another destination has the name.
    #[error("database error")]
    Database(#[from] sqlx::Error),
}

pub(super) type DestinationRow = (DestinationId, String, String, String, bool, Option<bool>, Option<String>);

/// Selects destinations as a [`DestinationRow`].
macro_rules! select_destinations_sql {
    () => {
        "select d.id, d.name, d.base_url, d.secret,
                (select h.kind = 'operator' from postrider.delivery_holds h where h.channel = 'scim' and h.owner = d.id::text) is true,
                d.patches, d.method, d.is_assigned
           from postrider_identity.scim_destinations d"
    };
}
pub(super) use select_destinations_sql;

impl ScimDestination {
    pub(super) fn from_row(
        (id, name, base_url, secret, is_paused, patches, method): DestinationRow,
    ) -> Result<(Self, ChangeMethod), sqlx::Error> {
        let secret = secret.parse().map_err(sqlx::Error::decode)?;
        let method = ChangeMethod::from_column(method.as_deref());
        let patches = if method == ChangeMethod::Automatic { patches } else { Some(method == ChangeMethod::Patch) };
        Ok((Self { id, name, base_url, secret, is_paused, patches }, method))
    }
}

/// Adds a destination, enabled. Changes from now on are sent to it. Accounts and groups that exist already are sent
/// once you [synchronise](super::synchronise()) it. `policy` judges an address in the URL here. Each send judges it
/// again, with all addresses that the URL's host name then has.
///
/// Hosts call [`receivers::add`](crate::receivers::add()) instead.
///
/// # Errors
/// See `DestinationRefused`. It also fails if a transaction that changes accounts stays open for more than 5 s.
pub async fn add_destination(
    connection: &mut PgConnection,
    destination: &NewDestination<'_>,
    policy: &AddressPolicy,
) -> Result<DestinationId, DestinationRefused> {
    let base = Destination::parse_with(destination.base_url, policy)?;
    if base.as_str().contains('?') {
        return Err(DestinationRefused::Query);
    }
    let id = DestinationId::generate();
    let mut transaction = sqlx::Connection::begin(connection).await?;
    lock_destinations(&mut transaction).await?;
    sqlx::query(
        "insert into postrider_identity.scim_destinations (id, name, base_url, secret) values ($1, $2, $3, $4)",
    )
    .bind(id)
    .bind(destination.name)
    .bind(base.as_str())
    .bind(destination.secret.as_str())
    .execute(&mut *transaction)
    .await?;
    transaction.commit().await?;
    Ok(id)
}

/// Waits for the transactions that have chosen the destinations of a change, and keeps further ones waiting until the
/// commit. A later synchronisation then finds each change that was recorded without this one.
pub(super) async fn lock_destinations(transaction: &mut PgConnection) -> Result<(), sqlx::Error> {
    let lock = lock_tables_sql(&["postrider_identity.scim_destinations"]);
    sqlx::raw_sql(sqlx::AssertSqlSafe(lock)).execute(transaction).await.map(drop)
}

/// The destinations that must hear of a change of `subjects`, the oldest first, each with its subjects in their order.
pub(super) async fn find_audience(
    connection: &mut PgConnection,
    subjects: &[Subject],
) -> Result<Vec<Recipient>, sqlx::Error> {
    let find = statement::query_as(
        "select d.id, d.base_url, told.places
           from (select t.id, pg_catalog.array_agg(s.place - 1 order by s.place) as places
                   from pg_catalog.unnest($1::uuid[]) with ordinality as s (id, place),
                        pg_catalog.unnest(postrider_identity.scim_destinations_of(s.id)) as t (id)
                  group by t.id) told
          -- Planner hint: `offset 0` makes this a look-up for each destination.
          cross join lateral (select d.id, d.base_url from postrider_identity.scim_destinations d
                               where d.id = told.id offset 0) d
          order by d.id",
    );
    let ids = Vec::from_iter(subjects.iter().map(|subject| subject.id()));
    let found: Vec<(DestinationId, String, Vec<i64>)> = find.bind(ids).fetch_all(connection).await?;

    let to_recipient = |(id, base_url, mut places): (DestinationId, String, Vec<i64>)| {
        places.dedup();
        let subjects = places.into_iter().filter_map(|place| subjects.get(usize::try_from(place).ok()?).copied());
        Recipient { id, base_url, subjects: subjects.collect() }
    };
    Ok(found.into_iter().map(to_recipient).collect())
}

/// All destinations, the oldest first.
///
/// # Errors
/// The database.
pub async fn destinations(connection: &mut PgConnection) -> Result<Vec<ScimDestination>, sqlx::Error> {
    let rows: Vec<DestinationRow> =
        statement::query_as(concat!(select_destinations_sql!(), " order by d.id")).fetch_all(connection).await?;
    rows.into_iter().map(|row| Ok(ScimDestination::from_row(row)?.0)).collect()
}

/// The destination with this id, if there is one.
///
/// # Errors
/// The database.
pub async fn destination(
    connection: &mut PgConnection,
    id: DestinationId,
) -> Result<Option<ScimDestination>, sqlx::Error> {
    Ok(read_with_method(connection, id).await?.map(|(destination, _)| destination))
}

/// The destination with this id and the method that is set for it.
pub(super) async fn read_with_method(
    connection: &mut PgConnection,
    id: DestinationId,
) -> Result<Option<(ScimDestination, ChangeMethod)>, sqlx::Error> {
    let row: Option<DestinationRow> = statement::query_as(concat!(select_destinations_sql!(), " where d.id = $1"))
        .bind(id)
        .fetch_optional(connection)
        .await?;
    row.map(ScimDestination::from_row).transpose()
}

/// The method that is set for a destination, or [`ChangeMethod::Automatic`] if there is no such destination.
///
/// # Errors
/// The database.
pub async fn change_method(connection: &mut PgConnection, id: DestinationId) -> Result<ChangeMethod, sqlx::Error> {
    Ok(read_with_method(connection, id).await?.map_or(ChangeMethod::Automatic, |(_, method)| method))
}

/// Sets the method that changes accounts and groups at a destination, from the next attempt on. False if there is no
/// such destination.
///
/// Hosts call [`receivers::change`](crate::receivers::change()) instead.
///
/// # Errors
/// The database.
pub async fn set_change_method(
    connection: &mut PgConnection,
    id: DestinationId,
    method: ChangeMethod,
) -> Result<bool, sqlx::Error> {
    let update = "update postrider_identity.scim_destinations set method = $2 where id = $1";
    let updated = sqlx::query(update).bind(id).bind(method.to_column()).execute(connection).await?;
    Ok(updated.rows_affected() == 1)
}
