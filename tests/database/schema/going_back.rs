//! A release starts on the schema of the next one, in a rolling upgrade and after a rollback.

use postrider::Postrider;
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
    let (settings, _dns) = crate::service::no_channel().await;
    let starting = Postrider::builder(settings).database_of(database.pool()).channel(Wishing(channel().name)).start();
    let started = tokio::time::timeout(std::time::Duration::from_secs(60), starting).await.unwrap();
    started.unwrap().shut_down().await;
}

/// A release starts if it knows the queue's `oldest_migration`.
#[tokio::test]
async fn the_last_release_can_start_on_todays_schema_and_the_one_before_cannot() {
    let oldest = support::database().await.scalar::<i64>("select oldest_migration from postrider.compatibility").await;
    for (release, can_start) in [("0.11.0", false), (support::releases::LAST, true)] {
        let mut site = SchemaFixture::restored(release).await;
        let known = site.texts("select max(abs(version))::text from postrider.queue_migrations").await;
        assert_eq!(known[0].parse::<i64>().unwrap() >= oldest, can_start, "{release}");
        site.close().await;
    }
}
