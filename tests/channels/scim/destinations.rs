//! Destinations that are paused, removed or without a readable secret, and the texts that are never stored or logged.

use postrider::channels::scim::{Destinations, destinations};
use postrider_actors::{Outcome, Reason};

use crate::scim::fixture::{SOON, ScimFixture, ScimServerFixture};
use crate::scim::front::Behind;
use crate::scim::played::Played;
use crate::scim::server::TOKEN;
use support::outbound::{Captured, without_refusals};
use support::{eventually, receivers};

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_paused_destination_waits_without_blocking_others() {
    let site = ScimServerFixture::new().await;
    let (world, paused) = (&site.world, site.destination);
    let other = world.front(Behind::Server(site.server.port)).await;
    let mut connection = world.database.connect().await;
    assert!(receivers::hold(&Destinations, &mut connection, paused).await);
    assert!(!receivers::hold(&Destinations, &mut connection, paused).await);
    assert!(destinations(&mut connection).await.unwrap()[0].is_paused);
    world.account("ada").await;
    let subsystem = world.start().await;
    world.destination("other", &other.url()).await;
    world.account("bob").await;
    eventually(SOON, "the other has bob", async || !site.server.named("Users", "bob").await.is_null()).await;
    assert_eq!(site.front.lines(), [""; 0]);
    assert_eq!(world.rows().await[0].attempts, 0, "it costs no attempt");
    let (channel, by) = ("scim".parse().unwrap(), postrider::queue::Operator::new("olga").unwrap());
    assert!(postrider::queue::release(&mut connection, &channel, &paused.to_string(), &by).await.unwrap());
    site.arrives().await;
    subsystem.shut_down().await;
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn removing_a_destination_cancels_pending_and_late_deliveries() {
    let site = ScimServerFixture::new().await;
    let (world, id) = (&site.world, site.destination);
    let ada = world.account("ada").await;
    let mut host = world.pool().begin().await.unwrap();
    let late = postrider::identity::account_changed(&mut host, &world.recorder, ada).await.unwrap();
    let mut connection = world.database.connect().await;
    receivers::remove(&Destinations, &mut connection, id).await;
    assert_eq!(world.ends().await, ["cancelled receiver_removed"]);
    host.commit().await.unwrap();
    late.committed();
    let subsystem = world.start().await;
    world.settled().await;
    assert_eq!(world.ends().await, ["cancelled receiver_removed"; 2]);
    assert_eq!((site.front.lines(), world.rows().await[1].claimable), (vec![], true));
    subsystem.shut_down().await;
}

#[tokio::test]
async fn a_destination_whose_secret_cannot_be_had_waits_for_it() {
    let played = Played::new(&[]).await;
    played.world.database.execute("update postrider_identity.scim_destinations set secret = 'test:another'").await;
    assert_eq!(played.attempt().await, Outcome::retry(Reason::Secret));
    assert_eq!(played.front.lines(), [""; 0]);
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn several_requests_go_over_one_connection() {
    let site = ScimServerFixture::new().await;
    site.world.account("ada").await;
    let subsystem = site.world.start().await;
    site.arrives().await;
    site.world.account("bob").await;
    site.arrives().await;
    assert_eq!((site.front.lines().len(), site.front.connections()), (4, 1));
    subsystem.shut_down().await;
}

/// No row, log line or error holds the secret or a text of the destination. Only the log of refusals has that text.
#[tokio::test]
async fn never_secret_no_authorization_and_no_peers_text_in_rows_and_logs() {
    const MARKER: &str = "said-by-the-peer";
    let logs = Captured::default();
    let _guard = logs.everything_of_ours();
    let error = format!(r#"{{"scimType":"{MARKER}","detail":"{MARKER}"}}"#);
    let head: &'static str = "503 said-by-the-peer\r\nX-Peer: said-by-the-peer\r\nRetry-After: 0";
    let played = Played::new(&[("POST", head, &error)]).await;
    let subsystem = played.world.start().await;
    let twice = "select attempt >= 2 from postrider.deliveries";
    eventually(SOON, "two attempts", async || sqlx::query_scalar(twice).fetch_one(played.world.pool()).await.unwrap())
        .await;
    subsystem.shut_down().await;
    let everything = "select concat((select string_agg(d::text, '') from postrider.deliveries d),
                                    (select string_agg(e::text, '') from postrider.events e),
                                    (select string_agg(s::text, '') from postrider_identity.scim_destinations s),
                                    (select string_agg(l::text, '') from postrider_identity.scim_links l))";
    let rows: String = sqlx::query_scalar(everything).fetch_one(played.world.pool()).await.unwrap();
    let found = destinations(&mut played.world.database.connect().await).await.unwrap();
    assert!(logs.text().contains(MARKER) && !logs.text().contains(TOKEN));
    for text in [rows, without_refusals(&logs.text()), format!("{found:?}")] {
        assert!(!text.is_empty() && !text.contains(MARKER) && !support::reveals(&text, TOKEN), "{text}");
    }
}

/// Every change of an account reads the destinations, so it would queue behind a request for their lock.
#[tokio::test]
async fn adding_a_destination_waits_for_a_long_transaction_and_holds_up_no_other() {
    let world = ScimFixture::new().await;
    let mut long = world.pool().begin().await.unwrap();
    sqlx::query("select from postrider_identity.scim_destinations").execute(&mut *long).await.unwrap();
    let beside = async {
        let waits = "select exists (select from pg_stat_activity
                                     where datname = current_database() and wait_event in ('PgSleep', 'relation'))";
        eventually(SOON, "it waits", async || sqlx::query_scalar(waits).fetch_one(world.pool()).await.unwrap()).await;
        let other = "do $$ begin lock table postrider_identity.scim_destinations in access share mode nowait; end $$";
        sqlx::raw_sql(other).execute(world.pool()).await.unwrap();
        assert_eq!(destinations(&mut long).await.unwrap().len(), 0);
        long.commit().await.unwrap();
    };
    tokio::join!(world.destination("app", "https://127.0.0.1:1/scim"), beside);
}
