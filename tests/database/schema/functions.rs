//! `migrate` installs the SQL functions from `migrations/functions`.

use std::collections::BTreeSet;
use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use postrider::queue::SchemaError;
use sqlx::{AssertSqlSafe, PgConnection};

use crate::schema::migrations::sources;

/// The revision in `src/model/functions.rs`, and the start of a digest of the functions that it stands for.
const REVISION: (i32, &str) = (30, "0d7c100f");

const REPLACED: &str = "create or replace function postrider.new_id() returns uuid language sql as 'select null::uuid'";

async fn is_replaced(connection: &mut PgConnection) -> bool {
    sqlx::query_scalar("select postrider.new_id() is null").fetch_one(connection).await.unwrap()
}

#[tokio::test]
async fn every_function_of_a_migrated_database_has_the_text_of_its_file() {
    let database = support::database().await;
    let installed = async || -> Vec<(String, String)> {
        let all = "select proname::text, pg_get_functiondef(oid) from pg_proc
                    where pronamespace::regnamespace::text like 'postrider%' order by proname";
        sqlx::query_as(all).fetch_all(database.pool()).await.unwrap()
    };
    let (migrated, files) = (installed().await, sources("migrations/functions"));
    let names = BTreeSet::from_iter(files.iter().map(|(path, _)| path.rsplit(['/', '.']).nth(1).unwrap()));
    assert_eq!(Vec::from_iter(migrated.iter().map(|(name, _)| name)), Vec::from_iter(names));
    // The server keeps no text of a function in SQL, so it compares its own readings.
    for (path, text) in &files {
        sqlx::raw_sql(AssertSqlSafe(text.clone())).execute(database.pool()).await.expect(path);
    }
    assert_eq!(installed().await, migrated);

    let revision = sqlx::query_scalar("select queue_functions from postrider.compatibility");
    let all: String = files.into_iter().map(|(_, text)| text).collect();
    let digest: String =
        digest(&SHA256, all.as_bytes()).as_ref()[..4].iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(
        (revision.fetch_one(database.pool()).await.unwrap(), digest.as_str()),
        REVISION,
        "a function has changed: raise the revision in src/model/functions.rs, then note it here with the new digest"
    );
}

/// "Add a column" in src/queue/README.md has the reason.
#[test]
fn no_type_changes_in_the_commit_of_the_functions() {
    for (path, text) in sources("migrations/functions") {
        assert!(!text.contains("alter type"), "{path} changes a type; move that to a migration");
    }
}

#[tokio::test]
async fn older_functions_are_replaced_and_keep_their_grants_and_what_depends_on_them() {
    let database = support::database().await;
    let connection = &mut database.connect().await;
    let older = format!(
        "{REPLACED}; update postrider.compatibility set queue_functions = queue_functions - 1;
         grant execute on function postrider.enqueue to pg_monitor with grant option;
         grant execute on function postrider.send_webhook to public;
         revoke execute on function postrider.find_duplicate from public;
         create view of_the_host as select postrider.send_webhook('acme', 'a', '1')"
    );
    sqlx::raw_sql(AssertSqlSafe(older)).execute(&mut *connection).await.unwrap();
    let grants = "select string_agg(format('%s %s', oid, proacl), ' ' order by oid) from pg_proc
                   where pronamespace = 'postrider'::regnamespace";
    let before: String = sqlx::query_scalar(grants).fetch_one(&mut *connection).await.unwrap();
    let refused = postrider::check_schema(connection).await.unwrap_err();
    assert!(matches!(refused, SchemaError::Older { .. }), "{refused}");

    postrider::migrate(connection).await.unwrap();
    postrider::check_schema(connection).await.unwrap();
    assert!(!is_replaced(connection).await);
    assert_eq!(sqlx::query_scalar::<_, String>(grants).fetch_one(&mut *connection).await.unwrap(), before);
}

#[tokio::test]
async fn the_functions_of_a_newer_release_are_left_alone() {
    let database = support::database().await;
    let connection = &mut database.connect().await;
    // The open function gives `migrate` something else to do.
    let newer = format!(
        "{REPLACED}; update postrider.compatibility set queue_functions = queue_functions + 1;
         update pg_proc set proacl = null where oid = 'postrider.enqueue'::regproc"
    );
    sqlx::raw_sql(AssertSqlSafe(newer)).execute(&mut *connection).await.unwrap();
    postrider::migrate(connection).await.unwrap();
    postrider::check_schema(connection).await.unwrap();
    assert!(is_replaced(connection).await);
}

#[tokio::test]
async fn a_built_in_channel_has_its_maximum_age_before_any_process_has_served_it() {
    let database = support::database().await;
    for channel in postrider::channels::built_in() {
        let id = sqlx::query_scalar("select postrider.enqueue($1, 'owner', 'there', '1', delay => '10 years')");
        let id: uuid::Uuid = id.bind(channel.name.as_str()).fetch_one(database.pool()).await.unwrap();
        let waits = "select extract(epoch from due_at - created_at)::float8 from postrider.deliveries where id = $1";
        let waits: f64 = sqlx::query_scalar(waits).bind(id).fetch_one(database.pool()).await.unwrap();
        assert_eq!(Duration::from_secs_f64(waits), channel.max_age, "{}", channel.name);
    }
}

/// The search reads the time of recording from an id.
#[tokio::test]
async fn new_ids_are_of_version_7_and_hold_the_time_in_which_they_were_made() {
    let database = support::database().await;
    let made = "select floor(extract(epoch from clock_timestamp()) * 1000)::bigint, postrider.new_id(),
                       ceil(extract(epoch from clock_timestamp()) * 1000)::bigint
                  from generate_series(1, 5000)";
    let made: Vec<(i64, uuid::Uuid, i64)> = sqlx::query_as(made).fetch_all(database.pool()).await.unwrap();
    for (before, id, after) in &made {
        assert_eq!((id.get_version_num(), id.get_variant()), (7, uuid::Variant::RFC4122), "{id}");
        // One more is allowed, because the time passes through a floating-point number.
        assert!((before - 1..=after + 1).contains(&((id.as_u128() >> 80) as i64)), "{id} at {before}");
    }
    assert!(made.is_sorted_by_key(|(_, id, _)| id.as_u64_pair().0));
}
