//! Says when a search by recipient is partial. Links and announcements store only ids, and only a host's own directory
//! knows their addresses.

use postrider_actors::Status;
use sqlx::PgConnection;
use uuid::Uuid;

use super::{Criteria, Criterion};
use crate::channels::origin::host_directory_mark;
use crate::model::policy::MAIL_CHANNELS;
use crate::queue::replicas;

const PARTIAL_SEARCH_MESSAGE: &str = "the search cannot see the addresses and handles in your service's own tables; \
                    to find links and announcements, search for the account's id";

impl Criteria {
    /// Says which deliveries the search cannot find, and how to find them.
    ///
    /// # Errors
    /// The database failed.
    pub async fn partial_search_warning(
        &self,
        connection: &mut PgConnection,
    ) -> Result<Option<&'static str>, sqlx::Error> {
        let is_by_name = self.texts.get(&Criterion::To).is_some_and(|to| to.parse::<Uuid>().is_err());
        let may_find_mail = !self.texts.contains_key(&Criterion::Customer)
            && self.filter.channel.as_ref().is_none_or(|channel| MAIL_CHANNELS.contains(&channel.as_str()));
        Ok((is_by_name && may_find_mail && host_has_addresses(connection).await?).then_some(PARTIAL_SEARCH_MESSAGE))
    }
}

/// A host that is down is not among the replicas, so the latest mail counts too.
async fn host_has_addresses(connection: &mut PgConnection) -> Result<bool, sqlx::Error> {
    let running = replicas(connection).await?;
    if MAIL_CHANNELS.iter().any(|channel| running.is_served_by_host(channel)) {
        return Ok(true);
    }
    sqlx::query_scalar(
        "select exists (
             select from pg_catalog.unnest($1::text[]) as c (name)
              cross join pg_catalog.unnest($2::text[]) as s (status)
              cross join lateral (
                    select d.metadata from postrider.deliveries d
                     where d.channel = c.name and d.status = s.status
                     order by d.status_since desc
                     -- A limit that the planner cannot see makes it read the index in order.
                     limit (select 100)) latest
              where latest.metadata @> $3)",
    )
    .bind(MAIL_CHANNELS)
    .bind(Status::ALL.map(Status::as_str))
    .bind(host_directory_mark())
    .persistent(false)
    .fetch_one(connection)
    .await
}
