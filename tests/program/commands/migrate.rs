//! `postrider migrate`.

use support::program::{TIMEOUT, run};
use support::rewriting::Rewriting;
use support::{sized, temp_dir};

/// The newest migration in the repository.
fn newest(which: &str) -> usize {
    let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("migrations").join(which);
    let names = std::fs::read_dir(folder).unwrap().map(|file| file.unwrap().file_name().into_string().unwrap());
    names.map(|name| name.split('_').next().unwrap().parse().unwrap()).max().unwrap()
}

#[tokio::test]
async fn several_migrate_an_empty_database_at_once() {
    let database = support::empty_granted_database().await;
    let url = database.url();
    let mut running = tokio::task::JoinSet::new();
    for _ in 0..sized(3, 10) {
        let url = url.clone();
        running.spawn(async move { run(&["migrate", "--database-url", &url]).await });
    }
    while let Some(done) = running.join_next().await {
        let said = done.unwrap().ok();
        assert!(said.contains(&format!(": queue {}, identity {}", newest("queue"), newest("identity"))), "{said}");
    }
    postrider::check_schema(&mut database.connect().await).await.unwrap();
    let left = "select count(*) from pg_stat_activity where datname = $1 and application_name = 'postrider'";
    // A session that has been told goodbye is listed for a moment longer.
    support::eventually(TIMEOUT, "programs that have ended leave no connection", async || {
        let left: i64 = sqlx::query_scalar(left).bind(database.name()).fetch_one(database.pool()).await.unwrap();
        left == 0
    })
    .await;
}

#[tokio::test]
async fn a_schema_newer_than_the_program_is_refused_by_every_command() {
    let database = support::granted_database().await;
    // A newer release that took something away which this one needs.
    let newer = "insert into postrider.queue_migrations values (-999, 'newer', now(), true, '', 0);
                 update postrider.compatibility set oldest_migration = 999";
    sqlx::raw_sql(newer).execute(database.pool()).await.unwrap();
    let scratch = temp_dir();
    let key = support::program::key(&scratch).await;
    let serve = ["serve", "--issuer", "https://id.example", "--signing-key", &key, "--listen", "127.0.0.1:0"];
    let migrating = [serve.as_slice(), &["--migrate"]].concat();
    for command in [&["migrate"][..], &["deliveries", "list"], &serve, &migrating] {
        let done = run(&[command, &["--database-url", &database.url()]].concat()).await;
        done.failed(2, &["newer release", "999"]);
    }
}

/// While a newer release replaces this one, replicas of this one may still start, also if they migrate first.
#[tokio::test]
async fn a_schema_that_a_newer_release_only_added_to_is_worked_with_and_needs_no_migration() {
    let database = support::granted_database().await;
    let newer = "insert into postrider.queue_migrations values (-999, 'newer', now(), true, '', 0)";
    sqlx::query(newer).execute(database.pool()).await.unwrap();
    run(&["deliveries", "list", "--database-url", &database.url()]).await.ok();
    run(&["migrate", "--database-url", &database.url()]).await.ok();
}

#[tokio::test]
async fn too_old_a_server_is_refused_and_nothing_is_made_in_it() {
    let database = support::empty_granted_database().await;
    let version: String = sqlx::query_scalar("show server_version").fetch_one(database.pool()).await.unwrap();
    let (major, _) = version.split_once('.').unwrap();
    let older = Rewriting::start(&database.options(), (&format!("{major}."), "13.")).await;
    let options = older.options;
    let url = format!("postgresql://{}@127.0.0.1:{}/{}", options.get_username(), options.get_port(), database.name());
    let done = run(&["migrate", "--database-url", &url]).await;
    done.failed(2, &["PostgreSQL 13.", "is too old: use 14 or newer"]);
    assert!(!has_schema(&database).await);
}

/// Whether anything of Postrider's is there.
pub async fn has_schema(database: &support::TestDatabase) -> bool {
    let found = "select exists (select from pg_namespace where nspname like 'postrider%')";
    sqlx::query_scalar(found).fetch_one(database.pool()).await.unwrap()
}
