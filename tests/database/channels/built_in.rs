//! `channels::built_in` is the list of Postrider's channels. Every table with an entry for each channel must agree with it.

use std::collections::BTreeSet;

use postrider::channels::built_in;
use postrider::internal::diagnosis::how_to_serve;
use postrider::internal::receivers_of;

#[tokio::test]
async fn sql_has_the_channels_and_maximum_ages_of_rust() {
    let database = support::database().await;
    let listed = "select name, extract(epoch from postrider.built_in_max_age(name))::bigint
                    from unnest(postrider.built_in_channels()) as name";
    let in_sql: Vec<(String, i64)> = sqlx::query_as(listed).fetch_all(database.pool()).await.unwrap();
    let in_rust = built_in().into_iter().map(|one| (one.name.to_string(), one.max_age.as_secs().cast_signed()));
    assert_eq!(BTreeSet::from_iter(in_sql), in_rust.collect());
}

#[test]
fn each_built_in_channel_has_receivers_and_names_the_flags_that_serve_it() {
    for channel in built_in() {
        let name = channel.name.as_str();
        assert!(receivers_of(name).is_some() && how_to_serve(name).contains("--"), "{name}");
    }
}

#[tokio::test]
async fn the_advice_for_an_unserved_channel_fits_the_reason() {
    let database = support::database().await;
    let mut connection = database.connect().await;
    for (state, advice) in [
        (r#"{"lacks": "a relay"}"#, "start `postrider serve` with --smtp-url"),
        (r#"{"is_off": true}"#, "restart without --send off"),
        (r#"{"fault": "disk full"}"#, "fix this fault of the database"),
    ] {
        let replica = format!(
            "delete from postrider.replicas;
             insert into postrider.replicas (id, release, channels, started_at, seen_at)
             values ('0badc0de', '0.1.0', jsonb_build_object('email', '{state}'::jsonb), now(), now() + interval '1 hour')"
        );
        database.execute(&replica).await;
        let why = postrider::queue::replicas(&mut connection).await.unwrap().unserved("email").unwrap();
        let given = why.next_step("email");
        assert!(given.contains(advice), "{why:?}: {given}");
    }
}
