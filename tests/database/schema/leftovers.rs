//! An upgrade drops what only earlier releases used, and never an object of the host.

use support::releases;

use crate::schema::fixture::{SchemaFixture, WAYS, Way};

/// The names of all columns, indexes, triggers and functions.
const OBJECTS: &str = "
    select format('%s.%s', c.oid::regclass, a.attname)
      from pg_class c join pg_attribute a on a.attrelid = c.oid and a.attnum > 0 and not a.attisdropped
     where c.relnamespace::regnamespace::text like 'postrider%' and c.relkind in ('r', 'c')
     union all
    select oid::regclass::text from pg_class where relnamespace::regnamespace::text like 'postrider%' and relkind = 'i'
     union all
    select tgname::text from pg_trigger where not tgisinternal
     union all
    select oid::regprocedure::text from pg_proc where pronamespace::regnamespace::text like 'postrider%'
     order by 1";

/// The start of the name of a dropped object of each kind.
const LEFTOVERS: [&str; 11] = [
    "postrider.deliveries_log",
    "postrider.deliveries_of_scim",
    "postrider.delivery_holds.is_soft",
    "postrider.delivery_lanes.next_retry_at",
    "postrider.delivery_releases_guards",
    "postrider.new_id_in_plpgsql",
    "postrider.send_mail_with_17_arguments",
    "postrider.send_webhook(text,text,jsonb,interval,text)",
    "postrider.send_webhook_with_5_arguments",
    "postrider_identity.scim_destinations.status",
    "postrider_identity.uuid_v7",
];

#[tokio::test]
async fn neither_a_new_database_nor_an_upgraded_one_has_leftovers() {
    let mut new = SchemaFixture::of(support::database().await).await;
    let expected = new.texts(OBJECTS).await;
    new.close().await;
    let left = Vec::from_iter(expected.iter().filter(|name| LEFTOVERS.iter().any(|old| name.starts_with(old))));
    assert!(left.is_empty(), "{left:?}");

    for (release, _) in releases::dumps() {
        for way in WAYS {
            let mut site = SchemaFixture::restored(&release).await;
            site.migrate(":owner", way).await.unwrap();
            assert_eq!(site.texts(OBJECTS).await, expected, "{release}, {way:?}");
            site.close().await;
        }
    }
}

#[tokio::test]
async fn an_unused_function_stays_if_an_object_of_the_host_needs_it() {
    let mut site = SchemaFixture::restored("0.11.0").await;
    let objects =
        "create view public.paid as select postrider.send_webhook_with_5_arguments('acme', 'invoice.paid', '{}');
                   create table public.invoices (id uuid default postrider_identity.uuid_v7())";
    site.run(":owner", objects).await;

    site.migrate(":owner", Way::Migrate).await.unwrap();
    site.run(":owner", "select * from public.paid; insert into public.invoices default values").await;
    assert_eq!(site.texts("select proname::text from pg_proc where proname like '%17_arguments'").await, [""; 0]);
    site.close().await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_view_that_prevents_the_upgrade_is_named_and_stays() {
    let views = [
        ("0.2.0", "select postrider.send_webhook('acme', 'invoice.paid', '{}')"),
        ("0.11.0", "select * from postrider.delivery_holds"),
    ];
    for ((release, query), way) in views.into_iter().flat_map(|view| WAYS.map(|way| (view, way))) {
        let mut site = SchemaFixture::restored(release).await;
        site.run(":owner", &format!("create view public.report as {query}")).await;

        let refused = site.migrate(":owner", way).await.unwrap_err();
        assert!(refused.contains("your own objects use: view public.report depends on"), "{refused}");
        assert!(!refused.contains("CASCADE"), "{refused}");

        site.run(":owner", "drop view public.report").await;
        site.migrate(":owner", way).await.unwrap();
        site.run(":owner", &format!("create view public.report as {query}; select * from public.report")).await;
        site.close().await;
    }
}

/// For a role that only records, Django's migration checks that each function of its own release exists.
#[tokio::test]
async fn the_function_that_only_the_django_package_of_0_12_0_asks_for_exists() {
    let database = support::database().await;
    assert!(database.scalar::<bool>("select to_regproc('postrider.is_next') is not null").await);
}
