//! The cost of cleanup follows the rows that it deletes, and no body outlasts its deliveries.

use postrider::internal::purge_owners;
use postrider_actors::{Queue, Retention};
use sqlx::{Connection, PgConnection};
use support::sql::execute;

use crate::queue::harness::postgres;
use crate::queue::query_plans::{Explained, explained};

async fn bodies(connection: &mut PgConnection) -> i64 {
    sqlx::query_scalar("select count(*) from postrider.bodies").fetch_one(connection).await.unwrap()
}

/// Adds deliveries that all ended at the same time.
pub(super) fn finished(rows: u32, status: &str, ago: &str) -> String {
    format!(
        "insert into postrider.deliveries (id, event_id, channel, owner, destination, payload, status, status_since)
         select id, id, 'laws', 'owner', 'destination', jsonb_build_object('text', repeat('x', 400)), '{status}', now() - interval '{ago}'
           from (select postrider.new_id() from generate_series(1, {rows})) as new (id);"
    )
}

const ADD_BODIES: &str = "insert into postrider.bodies select id, array[id], 'content' from postrider.deliveries;";

/// Runs one pass. Returns the deliveries that it deleted and the buffers that it read.
async fn pass(explained: &Explained) -> (u64, u64) {
    let deleted = explained.queue.clean_up(&Retention::default()).await.unwrap().deleted;
    let buffers = |plan: &serde_json::Value| {
        ["Shared Hit Blocks", "Shared Read Blocks"].map(|kind| plan["Plan"][kind].as_u64().unwrap())
    };
    (deleted, explained.plans.take().iter().flat_map(buffers).sum())
}

#[tokio::test]
async fn cleanup_reads_the_bodies_of_the_rows_that_it_deletes_and_few_others() {
    let explained = explained(postgres().await);
    let connection = &mut explained.postgres.database.connect().await;
    execute(connection, &(finished(8000, "succeeded", "1 day") + &finished(500, "succeeded", "8 days") + ADD_BODIES))
        .await;
    let (deleted, buffers) = pass(&explained).await;
    assert_eq!((deleted, bodies(connection).await), (500, 8000));
    assert!(buffers <= 30 * deleted, "{buffers} buffers");
}

#[tokio::test]
async fn a_purge_deletes_its_bodies_and_cleanup_finds_those_that_were_left_behind() {
    let postgres = postgres().await;
    let connection = &mut postgres.database.connect().await;
    execute(connection, &(finished(250, "succeeded", "1 day") + ADD_BODIES)).await;
    // The last is beyond the first batches, and the first is behind the walk.
    for (order, left) in [("desc", 249), ("asc", 248)] {
        let one = format!("select id from postrider.deliveries order by id {order} limit 1");
        execute(connection, &format!("delete from postrider.deliveries where id = ({one})")).await;
        for _ in 0..3 {
            postgres.queue.clean_up(&Retention::default()).await.unwrap();
        }
        assert_eq!(bodies(connection).await, left);
    }
    purge_owners(connection, &"laws".parse().unwrap(), &["owner".to_owned()]).await.unwrap();
    assert_eq!(bodies(connection).await, 0);
}

#[tokio::test]
async fn the_next_pass_erases_a_sealed_body_whose_last_deliveries_ended_side_by_side() {
    let postgres = postgres().await;
    let [mut first, mut second] = [postgres.database.connect().await, postgres.database.connect().await];
    // The walk would take several passes to come to it.
    execute(&mut first, &(finished(300, "succeeded", "1 day") + ADD_BODIES)).await;
    let seal = r"select postrider.send_mail('{ada@rcpt.example,bob@rcpt.example}', sealed => '\x01' || repeat('x', 5000)::bytea)";
    execute(&mut first, seal).await;
    let end = |name| {
        format!(
            "update postrider.deliveries set status = 'succeeded' where payload #>> '{{message,address}}' ^@ '{name}'"
        )
    };
    let mut open = first.begin().await.unwrap();
    execute(&mut open, &end("ada")).await;
    execute(&mut second, &end("bob")).await;
    postgres.queue.clean_up(&Retention::default()).await.unwrap();
    open.commit().await.unwrap();
    assert_eq!(bodies(&mut second).await, 301);
    postgres.queue.clean_up(&Retention::default()).await.unwrap();
    assert_eq!(bodies(&mut second).await, 300);
}

#[tokio::test]
async fn under_an_old_snapshot_cleanup_passes_no_deleted_row_again() {
    let explained = explained(postgres().await);
    let database = &explained.postgres.database;
    let [connection, backup, host] =
        &mut [database.connect().await, database.connect().await, database.connect().await];
    // New statistics would change the plans between two passes.
    execute(connection, "alter table postrider.deliveries set (autovacuum_enabled = off)").await;
    execute(connection, "alter table postrider.bodies set (autovacuum_enabled = off)").await;
    let old = finished(3500, "succeeded", "8 days") + &finished(3500, "failed", "31 days");
    execute(connection, &(old + &finished(1, "succeeded", "1 day") + ADD_BODIES)).await;
    execute(backup, "begin isolation level repeatable read; select from postrider.channels").await;
    execute(host, "begin; select from postrider.deliveries order by id limit 1 for update").await;

    let mut passes = Vec::new();
    for _ in 0..5 {
        passes.push(pass(&explained).await);
    }
    assert_eq!(passes.iter().map(|(deleted, _)| *deleted).collect::<Vec<_>>(), [2000, 2000, 2000, 999, 0]);
    // The deleted rows fill about 1,000 pages.
    assert!(passes[2].1 < passes[0].1.max(passes[1].1) + 200 && passes[4].1 < 200, "{passes:?}");

    execute(host, "rollback").await;
    execute(backup, "rollback").await;
    assert_eq!(pass(&explained).await.0, 1, "the row that was locked");
}

#[tokio::test]
async fn a_pass_that_timed_out_is_repeated_smaller_and_grows_again() {
    let postgres = postgres().await;
    let connection = &mut postgres.database.connect().await;
    let time_out_above_300_rows = "
        create function public.time_out() returns trigger language plpgsql as $$
        begin
            if (select count(*) from deleted) > 300 then raise query_canceled; end if;
            return null;
        end $$;
        create trigger time_out after delete on postrider.deliveries referencing old table as deleted
            execute function public.time_out()";
    execute(connection, &(finished(1000, "succeeded", "8 days") + time_out_above_300_rows)).await;
    for expected in [None, None, Some(250), Some(282)] {
        assert_eq!(postgres.queue.clean_up(&Retention::default()).await.ok().map(|pass| pass.deleted), expected);
    }
}
