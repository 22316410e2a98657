//! A proxy answers 404 to every request while the destination behind it restarts.

use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use postrider_actors::Outcome;
use serde_json::Value;

use crate::scim::fixture::Imitated;
use crate::scim::front::{Behind, Request};
use crate::scim::mock::{Mock, PLAIN, Profile};
use crate::scim::played::Played;

const NOT_FOUND: &str = "404 Not Found";

/// The proxy answers the requests with these numbers itself.
#[derive(Default)]
struct Restart {
    during: Range<usize>,
    requests: usize,
}

async fn behind_proxy(profile: Profile) -> (Imitated, Arc<Mutex<Restart>>) {
    let mock = Mock::new(profile);
    let Behind::Script(script) = mock.behind() else { panic!("a script") };
    let restart = Arc::new(Mutex::new(Restart::default()));
    let shared = Arc::clone(&restart);
    let answer = move |request: &Request| {
        let mut restart = shared.lock().unwrap();
        let is_away = restart.during.contains(&restart.requests);
        restart.requests += 1;
        let (head, body) = if is_away { (NOT_FOUND.to_owned(), String::new()) } else { script(request) };
        // No body tells the destination's 404 from the proxy's.
        if head == NOT_FOUND { (head, String::new()) } else { (head, body) }
    };
    (Imitated::behind(Behind::Script(Arc::new(answer)), mock).await, restart)
}

fn is_retried_with_404(outcome: Outcome) -> bool {
    matches!(outcome, Outcome::Retry { reason, .. } if reason.to_string() == "404")
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn leavers_lose_access_and_nothing_is_created_again_whenever_the_restart_ends() {
    for during in [0..1, 0..2, 0..4, 0..5, 1..3, 1..9] {
        let (site, restart) = behind_proxy(Profile { sets_members: false, ..PLAIN }).await;
        let ([ada, ..], staff) = site.staff().await;
        site.front.requests();

        *restart.lock().unwrap() = Restart { during: during.clone(), requests: 0 };
        site.world.leave(staff, ada).await;
        site.world.deliver().await;
        assert_eq!(site.mock.members("Staff"), ["ben"], "{during:?}");

        *restart.lock().unwrap() = Restart { during: during.clone(), requests: 0 };
        site.world.purge(ada).await;
        site.world.deliver().await;
        assert_eq!(site.mock.named("ada"), Value::Null, "{during:?}");

        let lines = site.front.lines();
        assert!(
            !lines.iter().any(|line| line.starts_with("POST") || line.starts_with("PUT")),
            "{during:?}: {lines:#?}"
        );
    }
}

#[tokio::test]
async fn a_change_or_deletion_is_retried_until_the_destination_itself_answers() {
    let unlinked = Played::new(&[("", NOT_FOUND, "")]).await;
    let linked = Played::new(&[("", NOT_FOUND, "")]).await.linked("u7", None, true).await;
    for played in [&unlinked, &linked] {
        assert!(is_retried_with_404(played.attempt().await));
        played.world.purge(played.ada).await;
        assert!(is_retried_with_404(played.attempt().await));

        played.answer(&[("GET /v2/Users?count=1", "200 OK", "<h1>Back soon</h1>"), ("", NOT_FOUND, "")]);
        assert!(is_retried_with_404(played.attempt().await));

        played.answer(&[("GET /v2/ServiceProviderConfig", "200 OK", "{}"), ("", NOT_FOUND, "")]);
        assert_eq!(played.attempt().await, Outcome::Succeeded);
    }
}

#[tokio::test]
async fn a_probe_that_the_destination_fails_leads_to_the_next() {
    let answers = [
        ("GET /v2/Users?count=1", "500 Internal Server Error", ""),
        ("GET /v2/ServiceProviderConfig", "200 OK", "{}"),
        ("", NOT_FOUND, ""),
    ];
    let played = Played::new(&answers).await.linked("u7", None, true).await;
    played.world.purge(played.ada).await;
    assert_eq!(played.attempt().await, Outcome::Succeeded);
}

#[tokio::test]
async fn a_deletion_proves_only_once_that_the_resource_is_gone() {
    let answers = [("GET /v2/Users?count=1", "200 OK", "{}"), ("", NOT_FOUND, "")];
    let played = Played::new(&answers).await.linked("u7", None, true).await;
    played.world.purge(played.ada).await;
    assert_eq!(played.attempt().await, Outcome::Succeeded);
    let lines = played.front.lines();
    assert_eq!(lines.len(), 4, "{lines:#?}");
}

#[tokio::test]
async fn a_slow_destination_gets_time_to_prove_that_a_resource_is_gone() {
    let answers = [("GET /v2/Users?count=1", "200 OK", "{}"), ("", NOT_FOUND, "")];
    let played = Played::new(&answers).await.linked("u7", None, true).await;
    played.world.database.execute("delete from postrider.deliveries; delete from postrider.delivery_orderings").await;
    played.world.purge(played.ada).await;
    played.front.takes(Duration::from_millis(900));
    let subsystem = played.world.start_within(Duration::from_secs(3)).await;
    played.world.settled().await;
    subsystem.shut_down().await;
    assert_eq!(played.world.rows().await.last().unwrap().status, "succeeded");
}

#[tokio::test]
async fn only_the_first_resource_of_a_destination_is_created_without_proof() {
    let answers = [("POST", "201 Created", r#"{"id":"8"}"#), ("", NOT_FOUND, "")];
    let played = Played::new(&answers).await.linked("u7", None, true).await;
    let ben = postrider::channels::scim::Subject::User(played.world.account("ben").await);
    assert!(is_retried_with_404(played.attempt_about(ben).await));

    let (site, _) = behind_proxy(Profile { nothing_found: NOT_FOUND, declares_patch: None, ..PLAIN }).await;
    site.staff().await;
    assert_eq!(site.mock.members("Staff"), ["ada", "ben"]);
}
