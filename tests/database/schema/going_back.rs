//! A release starts on the schema of the next one, in a rolling upgrade and after a rollback.

use postrider::Subsystem;
use postrider_actors::laws::channel;

use crate::queue::harness::Wishing;
use crate::schema::fixture::{SchemaFixture, WAYS};

/// The next release is still building an index.
const NEXT_RELEASE: &str = "
    insert into postrider.queue_migrations values (-998, 'next', now(), true, '', 0), (-999, 'next', now(), false, '', 0)";

#[tokio::test]
async fn a_newer_schema_is_accepted_until_it_lacks_something_that_this_release_needs() {
    for loss in
        ["update postrider.compatibility set oldest_migration = 999", "drop table postrider.identity_migrations"]
    {
        let mut site = SchemaFixture::of(support::database().await).await;
        site.run("none", NEXT_RELEASE).await;
        site.run("none", &support::role::grants_of_the_manual(":app")).await;
        for way in WAYS {
            site.migrate(":app", way).await.unwrap();
        }
        site.run("none", loss).await;
        for way in WAYS {
            let refused = site.migrate("none", way).await.unwrap_err().to_lowercase();
            assert!(refused.contains("newer") && refused.contains("999"), "{refused}");
        }
        site.close().await;
    }
}

#[tokio::test]
async fn a_host_starts_while_the_next_release_migrates() {
    let database = support::database().await;
    let next = &mut database.connect().await;
    sqlx::raw_sql(NEXT_RELEASE).execute(&mut *next).await.unwrap();
    sqlx::query("select pg_advisory_lock($1)")
        .bind(i64::from_be_bytes(*b"postride"))
        .execute(&mut *next)
        .await
        .unwrap();
    let starting = Subsystem::builder(database.pool()).channel(Wishing(channel().name)).start();
    let started = tokio::time::timeout(std::time::Duration::from_secs(60), starting).await.unwrap();
    started.unwrap().shut_down().await;
}

/// `make rolling-upgrade` shows the same with the program of 0.3.0.
#[tokio::test]
async fn release_0_3_finds_no_migration_that_it_would_refuse() {
    let database = support::database().await;
    let seen = "select (select max(version) from postrider.queue_migrations),
                       (select max(version) from postrider.identity_migrations), oldest_migration <= 39
                  from postrider.compatibility";
    assert_eq!(sqlx::query_as::<_, (i64, i64, bool)>(seen).fetch_one(database.pool()).await.unwrap(), (39, 16, true));
}
