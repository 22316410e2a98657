//! The owner of a mail is a UUID, and only the hold of an address stores the address. So it is otherwise read from the
//! person's mail, for as long as some is stored.

use std::collections::HashMap;

use sqlx::PgConnection;

/// One address for each of `owners` that is a held address, or has stored mail in `email` or `announcement`.
pub(crate) async fn addresses_of_owners(
    connection: &mut PgConnection,
    owners: &[&str],
) -> Result<HashMap<String, String>, sqlx::Error> {
    if owners.is_empty() {
        return Ok(HashMap::new());
    }

    // Planner hints: the conditions on the status repeat those of the indexes deliveries_by_owner and
    // deliveries_period_owner. A link names its address by an id, so a few deliveries of each owner are read.
    let read = sqlx::query_as(
        "with periods as materialized (select p.id from postrider.periods() as p (id))
         select o.owner, m.address
           from (select distinct pg_catalog.unnest($1::text[])) as o (owner)
          cross join lateral (
                select m.address
                  from ((select h.address
                           from postrider.delivery_holds h
                          where h.channel = any ('{email,announcement}') and h.owner = o.owner)
                        union all
                        (select d.payload #>> '{message,address}'
                           from postrider.deliveries d
                          where d.channel = any ('{email,announcement}') and d.owner = o.owner and d.status <> 'succeeded'
                          limit 10)
                        union all
                        (select e.address
                           from periods p
                          cross join lateral (
                                select d.payload #>> '{message,address}' as address
                                  from postrider.deliveries d
                                 where (d.status = 'succeeded') is true and d.owner = o.owner
                                   and postrider.index_key(id => d.id, key => d.owner)
                                       = postrider.index_key(id => p.id, key => o.owner)
                                   and pg_catalog.concat(d.channel) in ('email', 'announcement')
                                 limit 10) e
                          limit 10)) as m (address)
                 where m.address like '%@%'
                 limit 1) m",
    );
    Ok(read.bind(owners).persistent(false).fetch_all(connection).await?.into_iter().collect())
}
