//! Migrations are safe while others run, and a schema that does not fit is refused.

use std::fs;
use std::path::Path;
use std::time::Duration;

use postrider::Postrider;
use postrider::queue::{self, Filter, Listing, MigrateError, PgQueue, Relocation, SchemaError};
use postrider_actors::laws::{channel, wishes};
use postrider_actors::{DeliveryId, Lease, Queue, Reason, RecordOptions, Retention, Search, Settled, Status, Verdict};
use sqlx::{AssertSqlSafe, Connection, PgConnection};

use crate::queue::harness::{Wished, Wishing, operator, postgres, recorder};

#[tokio::test]
async fn ten_replicas_may_migrate_at_once() {
    let database = support::empty_database().await;
    let replicas = (0..10).map(|_| {
        let options = database.options();
        tokio::spawn(async move {
            let mut connection = sqlx::PgConnection::connect_with(&options).await.unwrap();
            postrider::migrate(&mut connection).await.unwrap();
            connection.close().await.unwrap();
        })
    });
    for replica in replicas.collect::<Vec<_>>() {
        replica.await.unwrap();
    }
    let mut connection = database.connect().await;
    postrider::check_schema(&mut connection).await.unwrap();
    for part in ["queue", "identity"] {
        let applied =
            AssertSqlSafe(format!("select abs(version), success from postrider.{part}_migrations order by 1"));
        let applied: Vec<(i64, bool)> = sqlx::query_as(applied).fetch_all(&mut connection).await.unwrap();
        let version = |path: &str| path.rsplit('/').next().unwrap()[..4].parse::<i64>().unwrap();
        let files = sources(&format!("migrations/{part}"));
        assert_eq!(applied, Vec::from_iter(files.iter().map(|(path, _)| (version(path), true))), "{part}");
    }
    let invalid = sqlx::query_scalar("select indexrelid::regclass::text from pg_index where not indisvalid");
    let invalid: Vec<String> = invalid.fetch_all(&mut connection).await.unwrap();
    assert_eq!(invalid, [""; 0], "no build of an index was left halfway");
}

#[tokio::test]
async fn a_database_that_was_not_migrated_is_refused_with_what_to_run() {
    let database = support::empty_database().await;
    let refused = postrider::check_schema(&mut database.connect().await).await.unwrap_err();
    assert!(matches!(refused, SchemaError::Older { found: 0, .. }));
    assert!(refused.to_string().contains("postrider migrate"), "{refused}");
}

#[tokio::test]
async fn a_schema_newer_than_this_release_is_refused_once_it_has_removed_something() {
    let database = support::database().await;
    let mut connection = database.connect().await;
    let newer = "insert into postrider.queue_migrations (version, description, success, checksum, execution_time)
                 values (99999, 'of a newer release', true, '', 0)";
    sqlx::query(newer).execute(&mut connection).await.unwrap();
    postrider::migrate(&mut connection).await.unwrap();
    // This release works with a schema that a newer one only added to, so its replicas may start during an upgrade.
    postrider::check_schema(&mut connection).await.unwrap();
    // It refuses the schema once a newer release has removed something.
    sqlx::query("update postrider.compatibility set oldest_migration = 99999").execute(&mut connection).await.unwrap();
    let refused = postrider::migrate(&mut connection).await.unwrap_err();
    assert!(matches!(refused, MigrateError::Schema(SchemaError::Newer { found: 99999, .. })));
    let refused = postrider::check_schema(&mut connection).await.unwrap_err();
    assert!(matches!(refused, SchemaError::Newer { found: 99999, .. }));
}

/// Sessions prepare their statements before a column is added and run them afterwards, as in a rolling
/// upgrade.
#[tokio::test]
async fn c41_statements_prepared_before_an_additive_migration_run_after_it() {
    let postgres = postgres().await;
    let pool = queue::pool_options(Duration::from_secs(60)).max_connections(1);
    let pool = pool.connect_lazy_with(queue::connect_options(postgres.database.options()));
    let actors = PgQueue::new(pool);
    let mut host = postgres.database.connect().await;
    for round in 0..2 {
        every_statement(&actors, &mut host).await;
        if round == 0 {
            for table in ["events", "deliveries", "delivery_orderings", "delivery_releases", "compatibility"] {
                let add = format!("alter table postrider.{table} add column of_a_newer_release text");
                sqlx::query(AssertSqlSafe(add)).execute(postgres.database.pool()).await.unwrap();
            }
        }
    }
}

/// Runs every statement of the queue's actors, of a host and of operators.
async fn every_statement(actors: &PgQueue, host: &mut PgConnection) {
    let claim = async || {
        actors.claim(&channel().name, 1.try_into().unwrap(), Duration::from_secs(60), Search::All).await.unwrap()
    };
    let record = async |lease: &Lease, verdict| {
        let recorded = actors.record(&channel(), &[lease.ended(verdict)], RecordOptions::default()).await.unwrap();
        assert!(matches!(recorded.settled[0], Settled::Recorded(_)));
    };
    let mut deliveries = wishes(3, Some("key"));
    deliveries.extend(wishes(1, None));
    let ids = recorder().record(host, &Wished(deliveries)).await.unwrap().deliveries;
    for _ in 0..2 {
        let lease = claim().await.remove(0);
        actors.give_back(&channel().name, &[(lease.delivery.id, lease.token)]).await.unwrap();
        let lease = claim().await.remove(0);
        record(&lease, Verdict::Succeeded).await;
    }
    let lease = claim().await.remove(0);
    record(&lease, Verdict::Failed { reason: Reason::Connection }).await;
    queue::retry(host, lease.delivery.id, &operator()).await.unwrap();
    queue::cancel(host, lease.delivery.id, &operator()).await.unwrap();
    let lease = claim().await.remove(0);
    record(&lease, Verdict::Failed { reason: Reason::Connection }).await;
    for id in ids {
        queue::get(host, id).await.unwrap().unwrap();
    }
    for status in [None, Some(Status::Failed)] {
        for name in [None, Some(channel().name)] {
            let listed = queue::list(host, &Listing { status, channel: name, limit: 10 }).await.unwrap();
            assert!(!listed.is_empty());
        }
    }
    every_operation(host).await;
    actors.count_pending(&[channel().name]).await.unwrap();
    let at_once = Retention { succeeded: Duration::ZERO, failed: Duration::ZERO };
    let cleaned = actors.clean_up(&at_once).await.unwrap();
    assert_eq!(cleaned.deleted + cleaned.abandoned_keys, 4);
    postrider::check_schema(host).await.unwrap();
}

/// Runs the operations on many deliveries, on an owner's and on a subject's. Here they find nothing to do.
async fn every_operation(host: &mut PgConnection) {
    let (channel, none) = (channel().name, DeliveryId::generate());
    let filter = Filter { owner: Some("nobody".into()), ..Filter::default() };
    assert_eq!(queue::search(host, &filter, 10).await.unwrap().rows, []);
    let selected = queue::select(host, &filter, &Status::ALL, 10).await.unwrap();
    queue::retry_all(host, &selected.ids, selected.at, &operator()).await.unwrap();
    queue::cancel_all(host, &selected.ids, selected.at, &operator()).await.unwrap();
    queue::make_all_due(host, &channel, Some("nobody"), queue::Waiting::All, &operator()).await.unwrap();
    let owners = queue::owners(host, &channel, None, 10).await.unwrap();
    queue::count_by_owner(host, &channel, &owners, 10).await.unwrap();
    queue::supersede(host, none).await.unwrap();
    queue::expire(host, &[(none, Reason::Expired)]).await.unwrap();
    queue::set_metadata(host, none, None).await.unwrap();
    let nowhere = "nowhere".parse().unwrap();
    queue::relocate(host, (&nowhere, &channel), Relocation::default(), &operator()).await.unwrap();
}

#[tokio::test]
async fn c41_all_migrations_run_fresh_in_one_transaction() {
    let database = support::empty_database().await;
    let mut transaction = database.pool().begin().await.unwrap();
    sqlx::raw_sql("create schema postrider").execute(&mut *transaction).await.unwrap();
    for folder in ["queue", "identity", "functions"] {
        for (_, text) in sources(&format!("migrations/{folder}")) {
            sqlx::raw_sql(AssertSqlSafe(text)).execute(&mut *transaction).await.unwrap();
        }
    }
    transaction.commit().await.unwrap();
    let there = "select count(*) from pg_tables where schemaname = 'postrider'";
    let fresh: i64 = sqlx::query_scalar(there).fetch_one(database.pool()).await.unwrap();
    let migrated: i64 = sqlx::query_scalar(there).fetch_one(support::database().await.pool()).await.unwrap();
    assert_eq!(fresh, migrated - 2, "all but the two tables that remember what was applied");
}

/// Paths and texts of the files below a folder of the repository, sorted by path.
pub fn sources(folder: &str) -> Vec<(String, String)> {
    let mut found = Vec::new();
    let mut folders = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join(folder)];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            match path.is_dir() {
                true => folders.push(path),
                false => found.push((path.display().to_string(), fs::read_to_string(&path).unwrap())),
            }
        }
    }
    found.sort();
    assert!(!found.is_empty());
    found
}

/// One exception is allowed: a trigger's row variable, which PostgreSQL fits to the table's current columns.
#[test]
fn c41_every_statement_names_its_columns() {
    let all = |word: &str| word.trim_start_matches('"').split(',').any(|one| one == "*" || one.ends_with(".*"));
    let mut starred = Vec::new();
    for (path, text) in ["src", "migrations"].into_iter().flat_map(sources) {
        let words: Vec<String> = text.split_whitespace().map(str::to_lowercase).collect();
        let here = words.windows(2).filter(|pair| pair[0].ends_with("select") || pair[0].ends_with("returning"));
        starred.extend(here.filter(|pair| all(&pair[1])).map(|pair| (path.clone(), pair[1].clone())));
    }
    // These stars stand for subqueries that name their columns.
    starred.retain(|(path, word)| !(path.ends_with("scim/attempt_start.rs") && word == "destination.*,"));
    let [(trigger, "s.*")] = [0].map(|nth| (starred[nth].0.as_str(), starred[nth].1.as_str())) else {
        panic!("{starred:?}");
    };
    assert!(trigger.ends_with("identity/0001_reference_domain.sql"));
    assert_eq!(starred.len(), 1, "{starred:?}");
}

/// This host's clock is read only to compare it with a receiver's: for `iat`, for a mail's `Date`, for the signature at Amazon SES,
/// and for a Retry-After that is a date. So a wrong clock changes no lease and no time in the queue.
#[test]
fn c36_nothing_that_decides_over_a_lease_or_a_time_in_the_queue_reads_this_hosts_clock() {
    let clocks = ["Utc::now", "Local::now", "SystemTime::now", "Zoned::now", "OffsetDateTime::now"];
    let readers: Vec<_> = ["src/queue", "src/channels", "src/outbound", "src/identity", "actors/src"]
        .into_iter()
        .flat_map(sources)
        .filter(|(_, text)| clocks.iter().any(|clock| text.contains(clock)))
        .map(|(path, _)| path)
        .collect();
    assert_eq!(readers.len(), 4, "{readers:?}");
    assert!(readers[0].ends_with("src/channels/logout/transport.rs"));
    assert!(readers[1].ends_with("src/channels/mail/relays/api/ses.rs"));
    assert!(readers[2].ends_with("src/channels/mail/transport.rs"));
    assert!(readers[3].ends_with("src/outbound/reply.rs"));
}

#[tokio::test]
async fn a_host_can_leave_out_the_identity_schema_and_add_it_later() {
    let database = support::empty_database().await;
    let connection = &mut database.connect().await;
    let (mut settings, _dns) = crate::service::no_channel().await;
    settings.without_identity = true;
    let builder = Postrider::builder(settings).database_of(database.pool()).channel(Wishing(channel().name));
    let post = builder.start().await.unwrap();
    post.recorder().record(connection, &Wished(wishes(1, Some("key")))).await.unwrap();
    post.shut_down().await;
    let is_absent = "select to_regnamespace('postrider_identity') is null and to_regproc('postrider.log_out') is null";
    assert!(sqlx::query_scalar::<_, bool>(is_absent).fetch_one(&mut *connection).await.unwrap());
    assert!(!queue::has_identity_schema(connection).await.unwrap());

    postrider::migrate(connection).await.unwrap();
    assert!(queue::has_identity_schema(connection).await.unwrap());
    // From now on, the identity schema is kept up to date in any case.
    sqlx::query("update postrider.compatibility set identity_functions = 0").execute(&mut *connection).await.unwrap();
    postrider::check_schema(connection).await.unwrap_err();
    postrider::migrate_without_identity(connection).await.unwrap();
    postrider::check_schema(connection).await.unwrap();
    assert_eq!(queue::list(connection, &Listing { status: None, channel: None, limit: 9 }).await.unwrap().len(), 1);
}
