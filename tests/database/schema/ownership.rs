//! Any role that may migrate leaves a database that the application can use.

use postrider::internal::check_function_privileges;
use postrider::queue::check_rights;
use support::role::grants_of_the_manual;

use crate::schema::fixture::{SchemaFixture, WAYS};

const OF_OTHER_ROLES: &str = "
    select o.name::text
      from (select relname, relnamespace, relowner from pg_class
             union select proname, pronamespace, proowner from pg_proc
             union select typname, typnamespace, typowner from pg_type) as o (name, schema, role)
     where o.schema::regnamespace::text like 'postrider%' and o.role <> ':owner'::regrole
     order by 1";

async fn site_of(release: &str) -> SchemaFixture {
    let mut site = SchemaFixture::restored(release).await;
    site.run(":owner", &grants_of_the_manual(":app")).await;
    site
}

async fn assert_usable(mut site: SchemaFixture) {
    assert_eq!(site.texts(OF_OTHER_ROLES).await, [""; 0]);
    let calls = "select postrider.send_mail('{ida@rcpt.example}', 'Hello', 'Hello'), postrider.put_account('1', 'ida');
                 select postrider.erase('1', 'ida@rcpt.example')";
    site.run(":app", calls).await;
    postrider::check_schema(&mut site.connection).await.unwrap();
    check_rights(&mut site.connection, &["postrider", "postrider_identity"]).await.unwrap();
    check_function_privileges(&mut site.connection).await.unwrap();
    site.close().await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn an_upgrade_by_an_administrator_leaves_everything_to_the_owner() {
    for way in WAYS {
        for (administrator, release) in [("none", "0.2.0"), (":member", "0.1.0-schema10")] {
            let mut site = site_of(release).await;
            site.migrate(administrator, way).await.unwrap();
            assert_usable(site).await;
        }
    }
}

#[tokio::test]
async fn an_interrupted_upgrade_leaves_no_table_to_the_administrator() {
    let mut site = site_of("0.2.0").await;
    // Migration 36 creates a table, and 37 then fails.
    site.run(":owner", "alter table postrider.delivery_holds add column tests uuid[]").await;
    site.migrate("none", WAYS[0]).await.unwrap_err();
    site.run(":owner", "select from postrider.bodies").await;
    site.close().await;
}

#[tokio::test]
async fn migrate_asks_for_an_administrator_who_then_repairs_ownership() {
    let damage =
        "alter table postrider.bodies owner to session_user; alter type postrider.new_delivery owner to session_user;
                  alter function postrider.forget_bodies owner to session_user";
    let listed = "select count(*)::text from postrider.queue_migrations";
    for way in WAYS {
        let mut site = site_of("0.3.0").await;
        site.run("none", damage).await;
        let before = site.texts(listed).await;
        let refused = site.migrate(":owner", way).await.unwrap_err();
        assert!(refused.contains("postrider.bodies belongs to") && refused.contains("once as"), "{refused}");
        assert_eq!(site.texts(listed).await, before);
        site.migrate("none", way).await.unwrap();

        // With nothing else to migrate.
        site.run("none", damage).await;
        site.migrate(":owner", way).await.unwrap();
        site.migrate("none", way).await.unwrap();
        assert_usable(site).await;
    }
}

#[tokio::test]
async fn objects_of_the_host_and_owners_that_were_chosen_stay() {
    let mut site = site_of("0.3.0").await;
    // Postrider's other schema has a table `accounts` too.
    let chosen = "create function postrider.of_the_host() returns int return 1; create table postrider.accounts ();
                  alter function postrider.results owner to :app";
    site.run("none", chosen).await;
    site.migrate("none", WAYS[0]).await.unwrap();
    assert_eq!(site.texts(OF_OTHER_ROLES).await, ["_accounts", "accounts", "of_the_host", "results"]);
    site.close().await;
}

#[tokio::test]
async fn a_role_without_create_on_the_database_migrates_into_prepared_schemas() {
    for way in WAYS {
        let mut site = SchemaFixture::of(support::empty_database().await).await;
        let schemas = "create schema postrider authorization :owner;
                       create schema postrider_identity; grant all on schema postrider_identity to :owner with grant option";
        site.run("none", schemas).await;
        site.migrate(":owner", way).await.unwrap();
        site.run(":owner", &grants_of_the_manual(":app")).await;
        assert_usable(site).await;
    }
}

#[tokio::test]
async fn an_administrator_adds_the_identity_schema_for_the_owner() {
    for (way, administrator) in WAYS.into_iter().zip([":member", "none"]) {
        let mut site = SchemaFixture::of(support::empty_database().await).await;
        site.run("none", "create schema postrider authorization :owner; grant create on database :database to :member")
            .await;
        site.run(":owner", &postrider::queue::migration_sql(false)).await;
        site.migrate(administrator, way).await.unwrap();
        site.run(":owner", &grants_of_the_manual(":app")).await;
        assert_usable(site).await;
    }
}

#[tokio::test]
async fn an_upgrade_that_could_not_give_the_owner_its_tables_names_the_grant_and_changes_nothing() {
    let mut site = site_of("0.2.0").await;
    site.run("none", "alter schema postrider owner to :member; grant usage on schema postrider to :owner").await;
    for way in WAYS {
        let refused = format!("{:?}", site.migrate(":member", way).await.unwrap_err());
        assert!(refused.contains("grant create on schema postrider to"), "{refused}");
        assert_eq!(site.texts("select count(*)::text from postrider.queue_migrations").await, ["30"]);
    }
    site.close().await;
}
