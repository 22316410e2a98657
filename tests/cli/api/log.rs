//! A customer's log beside the deliveries of many others.

use std::time::Duration;

use postrider::channels::Webhook;
use postrider::queue::{self, Log};
use sqlx::{Connection, PgConnection};
use uuid::Uuid;

/// The owners `a` and `b` have 35 of the rows, in all statuses. Ten rows share each time.
const ROWS: &str = "
    insert into postrider.deliveries (id, event_id, channel, owner, destination, payload, status, status_since)
    select gen_random_uuid(), gen_random_uuid(), 'webhook',
           case when n % 2000 = 0 then 'a' when n % 1000 = 0 then 'b' else 'other ' || n % 100 end, 'https://a.example/', '{}',
           case when n % 7 = 0 then 'failed' when n % 11 = 0 then 'pending' else 'succeeded' end,
           now() - n / 10 * interval '1 second'
      from generate_series(1, 35000) n;
    analyze postrider.deliveries";

/// The entries that this session has read from the table and its indexes.
async fn entries_read(connection: &mut PgConnection) -> i64 {
    let read = "select sum(pg_stat_get_xact_tuples_returned(c.oid))::bigint from pg_class c
                 where c.oid = 'postrider.deliveries'::regclass
                    or c.oid in (select indexrelid from pg_index where indrelid = 'postrider.deliveries'::regclass)";
    sqlx::query_scalar(read).fetch_one(connection).await.unwrap()
}

/// The ids of all pages, and the most entries that one page read.
async fn walk(connection: &mut PgConnection, log: &Log, limit: u32) -> (Vec<Uuid>, i64) {
    let mut transaction = connection.begin().await.unwrap();
    let (mut ids, mut after, mut most) = (Vec::new(), None, 0);
    loop {
        let before = entries_read(&mut transaction).await;
        let (rows, next) = log.page(&mut transaction, after, limit).await.unwrap();
        most = most.max(entries_read(&mut transaction).await - before);
        ids.extend(rows.iter().map(|row| row.id));
        after = next;
        if after.is_none() {
            transaction.commit().await.unwrap();
            return (ids, most);
        }
    }
}

#[tokio::test]
async fn the_pages_of_a_log_miss_nothing_and_each_reads_a_bounded_part_of_the_table() {
    let database = support::granted_database().await;
    sqlx::raw_sql(ROWS).execute(database.pool()).await.unwrap();
    let connection = &mut queue::connect(&database.options(), Duration::from_secs(60)).await.unwrap();
    let expected = async |status: &str| -> Vec<Uuid> {
        let all = "select id from postrider.deliveries where owner in ('a', 'b') and status like $1
                    order by status_since desc, id desc";
        sqlx::query_scalar(all).bind(status).fetch_all(database.pool()).await.unwrap()
    };
    let (all, mut log) = (expected("%").await, Log::of(Webhook::channel_name(), vec!["a".to_owned(), "b".to_owned()]));
    for limit in [4, 50] {
        let (ids, read) = walk(connection, &log, limit).await;
        assert_eq!(ids, all);
        assert!((1..10_200).contains(&read), "{read}");
    }
    let mut failed = log.clone();
    failed.status = Some(postrider_actors::Status::Failed);
    let (ids, read) = walk(connection, &failed, 4).await;
    assert_eq!(ids, expected("failed").await);
    assert!(read < 200, "{read}");

    log.is_indexed = true;
    for limit in [4, 50] {
        let (ids, read) = walk(connection, &log, limit).await;
        assert_eq!(ids, all);
        assert!(read < 200, "{read}");
    }
}
