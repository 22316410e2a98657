//! Databases that were just restored or filled. They lack statistics, and perhaps privileges or rows.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use postrider::channels::Announcement;
use postrider::identity::{AnnouncementDraft, ReferenceDirectory, draft_announcement, send_announcement};
use postrider::internal::check_function_privileges;
use postrider::local::postgres::Binaries;
use postrider::queue::{Operator, release_restored};
use postrider::{Channels, Recorder};
use sqlx::Connection;
use tokio::process::Command;
use tokio::time::timeout;

use crate::surroundings::job::{greetings, work};
use support::{TempDirExt, TestDatabase, sized, temp_dir};

async fn run(program: &str, arguments: &[&str]) {
    let program = Binaries::find(None).unwrap().folder().join(program);
    let output = Command::new(program).args(arguments).output().await.unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

#[tokio::test]
async fn a_database_that_was_dumped_restored_and_released_is_worked_with_at_once() {
    let (original, copy) = (support::database().await, support::empty_database().await);
    greetings(&mut original.connect().await).await;
    work(original.options()).await;
    copy_between(&original, &copy, &[]).await;
    postrider::migrate(&mut copy.connect().await).await.unwrap();
    assert!(release_restored(&mut copy.connect().await, &Operator::new("kim").unwrap()).await.unwrap());
    work(copy.options()).await;
}

/// Dumps a migrated database with this flag, and restores it into a new one.
async fn restored_with(flag: &str) -> (TestDatabase, TestDatabase) {
    let (original, copy) = (support::database().await, support::empty_database().await);
    copy_between(&original, &copy, &[flag]).await;
    (original, copy)
}

async fn copy_between(original: &TestDatabase, copy: &TestDatabase, flags: &[&str]) {
    let scratch = temp_dir();
    let dump = scratch.join("dump");
    run("pg_dump", &[&["--format=custom", "--file", text(&dump)], flags, &[&original.url()]].concat()).await;
    run("pg_restore", &["--exit-on-error", "--dbname", &copy.url(), text(&dump)]).await;
}

#[tokio::test]
async fn functions_that_a_restore_without_privileges_opened_to_all_are_named_and_closed_again() {
    let (_, copy) = restored_with("--no-acl").await;
    let connection = &mut copy.connect().await;
    // Roles that every server has stand for a host that calls a function, and for `serve`.
    let grants = "grant execute on function postrider.send_email to pg_signal_backend;
                  grant insert on postrider.deliveries to pg_stat_scan_tables";
    sqlx::raw_sql(grants).execute(&mut *connection).await.unwrap();
    let callable = "select count(*) from pg_proc where pronamespace = 'postrider'::regnamespace and prosecdef
                       and prorettype <> 'trigger'::regtype and has_function_privilege($1, oid, 'execute')";
    let callable = async |role| sqlx::query_scalar::<_, i64>(callable).bind(role).fetch_one(copy.pool()).await.unwrap();
    let all = callable("pg_read_all_data").await;
    assert!(all > 6, "{all}");
    let named = check_function_privileges(connection).await.unwrap_err().to_string();
    assert!(named.contains("send_email") && named.contains("postrider migrate"), "{named}");

    postrider::migrate(connection).await.unwrap();
    check_function_privileges(connection).await.unwrap();
    assert_eq!(callable("pg_read_all_data").await, 0);
    assert_eq!(callable("pg_signal_backend").await, 1);
    // It gets all but the ten that read or delete deliveries, or read or change accounts.
    assert_eq!(callable("pg_stat_scan_tables").await, all - 10);
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_schema_without_its_rows_records_from_sql_and_migrate_names_both_repairs() {
    let rows = ["--data-only", "--table", "postrider.*_migrations", "--table", "postrider.compatibility"];
    let drop = "drop schema if exists postrider, postrider_identity cascade";
    for copies in [true, false] {
        let (original, copy) = restored_with("--schema-only").await;
        let connection = &mut copy.connect().await;
        let send = r#"select postrider.send_email('a@b.example', 'address_added', '{"handle": "a", "page": "https://b.example"}')"#;
        sqlx::query(send).execute(&mut *connection).await.unwrap();
        let refused = postrider::migrate(connection).await.unwrap_err();
        let told = std::error::Error::source(&refused).unwrap().to_string().replace('\'', "");
        assert!(told.contains("--schema-only") && told.contains(&rows.join(" ")) && told.contains(drop), "{told}");
        if copies {
            copy_between(&original, &copy, &rows).await;
        } else {
            sqlx::raw_sql(drop).execute(&mut *connection).await.unwrap();
        }
        postrider::migrate(connection).await.unwrap();
        postrider::check_schema(connection).await.unwrap();
    }
}

/// Without statistics the tables seem empty, and a plan for empty tables reads all accounts for each account.
#[tokio::test]
async fn an_announcement_to_many_accounts_is_quick_without_statistics() {
    let database = support::database().await;
    let mut host = database.connect().await;
    let accounts = sized(2_000, 20_000);
    let fill = format!("alter table postrider_identity.accounts set (autovacuum_enabled = off);
        alter table postrider_identity.email_addresses set (autovacuum_enabled = off);
        alter table postrider_identity.notifications set (autovacuum_enabled = off);
        insert into postrider_identity.accounts (id, handle) select gen_random_uuid(), 'account ' || n from generate_series(1, {accounts}) n;
        insert into postrider_identity.email_addresses (id, account_id, address, is_primary, verified_at)
        select gen_random_uuid(), a.id, 'a' || a.id || '@example.com', true, now() from postrider_identity.accounts a");
    sqlx::raw_sql(sqlx::AssertSqlSafe(fill)).execute(&mut host).await.unwrap();
    let channel = Announcement::recording(Arc::new(ReferenceDirectory));
    let recorder = Recorder::new(Channels::new(vec![Arc::new(channel)]).unwrap());
    let draft = AnnouncementDraft { subject: "news", text: "text", essential: false, created_by: "a test" };
    let mut transaction = host.begin().await.unwrap();
    let announcement = draft_announcement(&mut transaction, &draft).await.unwrap();
    let mut progress = |_| ();
    let sending = send_announcement(&mut transaction, &recorder, announcement, &mut progress);
    let sent = timeout(Duration::from_secs(sized(100, 20)), sending).await.expect("it is quick").unwrap();
    let read = "select sum(seq_tup_read + idx_tup_fetch)::bigint from pg_stat_xact_user_tables";
    let read: i64 = sqlx::query_scalar(read).fetch_one(&mut *transaction).await.unwrap();
    assert!((accounts..100 * accounts).contains(&read.unsigned_abs()), "{read} rows read");
    transaction.commit().await.unwrap();
    assert_eq!(sent.value.mailed(), accounts);
}
