//! Measures what the life of a delivery writes to each table and index, by reading the write-ahead log. It leaves out the
//! images of whole pages, whose number depends on checkpoints. `pg_walinspect` needs PostgreSQL 15.

use std::num::NonZeroU32;

use crate::drain::drain;
use crate::report::Report;
use crate::rows::{self, Rows};
use crate::settings::Settings;
use crate::worker::Orders;

pub async fn run(settings: &Settings, report: &mut Report) {
    let count = settings.rows(20_000);
    written(report, "no order", &Rows::due(count), None).await;
    written(report, "in order", &Rows { keys: 200, ..Rows::due(count) }, None).await;
    written(report, "with a fixed limit", &Rows::due(count), NonZeroU32::new(25)).await;
}

/// Records and delivers `rows`, and reports each relation that gets a byte or more for each of them.
async fn written(report: &mut Report, what: &str, rows: &Rows, owner_in_flight: Option<NonZeroU32>) {
    let database = rows::database(&[]).await;
    let mut connection = database.connect().await;
    sqlx::raw_sql("create extension pg_walinspect").execute(&mut connection).await.unwrap();
    let from: String =
        sqlx::query_scalar("select pg_current_wal_lsn()::text").fetch_one(&mut connection).await.unwrap();
    rows::insert(&mut connection, rows).await;
    drain(&database, rows.count, 1, &Orders { owner_in_flight, ..Orders::draining(database.url()) }).await;
    let relations: Vec<(String, f64, f64)> = sqlx::query_as(
        "select coalesce(c.relname::text, 'all'), sum(w.record_length - w.fpi_length) / $2,
                count(*) filter (where w.record_type in ('INSERT_LEAF', 'INSERT_POST', 'SPLIT_L', 'SPLIT_R')) / $2
           from pg_get_wal_records_info($1::pg_lsn, pg_current_wal_flush_lsn()) w
           join pg_class c on c.relfilenode::text = split_part(split_part(w.block_ref, '/', 3), ' ', 1)
          where c.relnamespace = 'postrider'::regnamespace
          group by rollup (c.relname)
          order by 2 desc",
    )
    .bind(from)
    .bind(rows.count as f64)
    .fetch_all(&mut connection)
    .await
    .unwrap();
    for (relation, bytes, entries) in relations.into_iter().filter(|(_, bytes, _)| *bytes >= 1.0) {
        report.add("wal", format!("{what}, {relation}: log"), "B", &[bytes]);
        if entries > 0.0 {
            report.add("wal", format!("{what}, {relation}: index entries"), "", &[entries]);
        }
    }
    database.close().await;
}
