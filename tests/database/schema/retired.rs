//! The indexes that only 0.3.0 uses stay while one of its replicas runs.

use crate::schema::fixture::{SchemaFixture, WAYS, Way};

const OLD_REPLICA: &str = "
    delete from postrider.replicas;
    insert into postrider.replicas (id, release, channels, started_at, seen_at)
    values ('old', '0.3.0', '{}', now(), now() + interval '1 hour')";
const ONLY_A_NEW_REPLICA: &str = "
    update postrider.replicas set seen_at = now() - interval '2 minutes';
    insert into postrider.replicas (id, release, channels, started_at, seen_at, actors)
    values ('new', '0.4.0', '{}', now(), now() + interval '1 hour', '[]')";
const INDEXES: &str =
    "select indexname::text from pg_indexes where schemaname = 'postrider' and tablename = 'deliveries'";

async fn migrated_beside_an_old_replica(way: Way) -> SchemaFixture {
    let mut site = SchemaFixture::restored("0.3.0").await;
    site.run(":owner", OLD_REPLICA).await;
    let before = site.texts(INDEXES).await;
    site.migrate(":owner", way).await.unwrap();
    let beside = site.texts(INDEXES).await;
    assert!(before.iter().all(|index| beside.contains(index)), "{way:?} left only {beside:?}");
    assert_eq!((before.len(), beside.len()), (22, 28));
    site
}

#[tokio::test]
async fn migrate_drops_retired_indexes_once_old_replicas_are_gone() {
    for way in WAYS {
        let mut site = migrated_beside_an_old_replica(way).await;
        site.migrate(":owner", way).await.unwrap();
        assert_eq!(site.texts(INDEXES).await.len(), 28, "{way:?}");

        site.run(":owner", ONLY_A_NEW_REPLICA).await;
        site.run("none", &support::role::grants_of_the_manual(":app")).await;
        site.migrate(":app", way).await.unwrap();
        assert_eq!(site.texts(INDEXES).await.len(), 28, "{way:?}");
        site.migrate(":member", way).await.unwrap();
        assert_eq!(site.texts(INDEXES).await.len(), 16, "{way:?}");
        site.close().await;
    }
}

#[tokio::test]
async fn migrate_keeps_retired_indexes_while_a_host_uses_the_table() {
    let mut site = migrated_beside_an_old_replica(Way::Migrate).await;
    site.run(":owner", ONLY_A_NEW_REPLICA).await;
    let mut host = site.database.connect().await;
    sqlx::raw_sql("begin; select from postrider.deliveries").execute(&mut host).await.unwrap();
    site.migrate(":owner", Way::Migrate).await.unwrap();
    assert_eq!(site.texts(INDEXES).await.len(), 28);
    sqlx::raw_sql("commit").execute(&mut host).await.unwrap();
    site.close().await;
}
