//! A failed revocation stays visible, and holds up no later change of its user or group.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use postrider::identity::disable_account;
use postrider::queue::{self, DeliveryRow, Operator};
use postrider_actors::{DeliveryId, Reason};

use crate::scim::backlog::assert_keys_are_sound;
use crate::scim::fixture::{Imitated, SOON, ScimFixture};
use crate::scim::front::{Behind, Request};
use crate::scim::mock::{Mock, PLAIN};
use crate::scim::remaining_access::{holders, summary};
use support::eventually;

async fn only_failure(world: &ScimFixture) -> DeliveryRow {
    let mut rows = world.rows().await;
    rows.retain(|row| row.status == "failed");
    assert_eq!(rows.len(), 1, "{rows:?}");
    rows.remove(0)
}

async fn retry(world: &ScimFixture, failure: &DeliveryRow) {
    let operator = Operator::new("olga").unwrap();
    queue::retry(&mut world.database.connect().await, DeliveryId::from_uuid(failure.id), &operator).await.unwrap();
}

/// A destination that cannot be searched until the flag is set, and a removal of an account that has no link there.
async fn unconfirmed_deletion() -> (Imitated, Arc<AtomicBool>) {
    let mock = Mock::new(PLAIN);
    let Behind::Script(script) = mock.behind() else { panic!("a script") };
    let can_search = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&can_search);
    let behind = Behind::Script(Arc::new(move |request: &Request| {
        let is_refused = request.line().starts_with("GET /v2/Users?") && !flag.load(Ordering::Relaxed);
        if is_refused { ("400 Bad Request".into(), String::new()) } else { script(request) }
    }));

    let site = Imitated::behind(behind, mock).await;
    site.world.database.execute("select postrider.put_account('7', 'ada', null)").await;
    site.world.database.execute("select postrider.remove_account('7')").await;
    site.world.deliver().await;
    (site, can_search)
}

#[tokio::test]
async fn an_unconfirmed_deletion_is_named_outlasts_a_sync_and_ends_with_the_next_success() {
    let (site, can_search) = unconfirmed_deletion().await;
    let world = &site.world;
    assert_eq!(world.ends().await, ["cancelled superseded", "failed unconfirmed_deletion"]);
    assert_eq!(world.sync(site.destination).await.superseded, 0);
    assert_eq!(holders(world).await, ["the user “7”"]);

    can_search.store(true, Ordering::Relaxed);
    world.database.execute("select postrider.put_account('7', 'ada', null)").await;
    world.database.execute("select postrider.put_account('7', 'eve', null)").await;
    world.deliver().await;
    assert_eq!(world.ends().await[1..], ["cancelled superseded", "succeeded", "succeeded"]);
    assert_keys_are_sound(world).await;
}

#[tokio::test]
async fn a_retried_revocation_waits_for_a_newer_change_that_is_in_flight() {
    let (site, can_search) = unconfirmed_deletion().await;
    let world = &site.world;
    can_search.store(true, Ordering::Relaxed);
    let newer = "select postrider.put_account('7', 'ada', null);
                 update postrider.deliveries set claim_token = gen_random_uuid(), due_at = now() + interval '1 h'
                  where status = 'pending'";
    world.database.execute(newer).await;
    retry(world, &only_failure(world).await).await;
    site.front.requests();

    let subsystem = world.start().await;
    eventually(SOON, "it has a key again", async || world.rows().await[1].ordering_key.is_some()).await;
    let rows = world.rows().await;
    assert_eq!((&rows[1].ordering_key, rows[1].claimable), (&rows[2].ordering_key, false));
    assert_eq!(site.front.lines(), [""; 0]);
    assert_keys_are_sound(world).await;

    let give_back = "update postrider.deliveries set claim_token = null, due_at = now() where claim_token is not null";
    world.database.execute(give_back).await;
    world.settled().await;
    subsystem.shut_down().await;
    assert_eq!(world.ends().await[1..], ["succeeded"; 2]);
}

/// It has neither a key nor an attempt, so nothing but the missing key shows that it is a retry.
#[tokio::test]
async fn a_change_that_expired_without_an_attempt_returns_to_its_key_after_a_retry() {
    let site = Imitated::new(PLAIN).await;
    let world = &site.world;
    world.account("ada").await;
    let expired = (DeliveryId::from_uuid(world.rows().await[0].id), Reason::Expired);
    queue::expire(&mut world.database.connect().await, &[expired]).await.unwrap();
    let failure = only_failure(world).await;
    assert_eq!((failure.attempts, &failure.ordering_key), (0, &None));

    retry(world, &failure).await;
    world.deliver().await;
    assert!(world.rows().await[0].ordering_key.is_some());
    assert_eq!(site.mock.everything(), world.everything().await);
    assert_keys_are_sound(world).await;
}

/// The destination may have the user under the host's id, which only the removal knows.
#[tokio::test]
async fn the_retry_of_an_older_change_does_not_replace_a_failed_removal() {
    let site = Imitated::new(PLAIN).await;
    let world = &site.world;
    let expire = "update postrider.deliveries set status = 'failed', last_error = 'expired' where status = 'pending'";
    for change in ["put_account('7', 'ada', null)", "remove_account('7')"] {
        world.database.execute(&format!("select postrider.{change}; {expire}")).await;
    }

    retry(world, &world.rows().await[0]).await;
    world.deliver().await;
    assert_eq!(world.ends().await[1], "failed expired");
}

#[tokio::test]
async fn an_owner_whom_the_destination_keeps_is_named_once_and_locks_no_other_leaver_in() {
    let mock = Mock::new(PLAIN);
    let Behind::Script(script) = mock.behind() else { panic!("a script") };
    let owner = Arc::new(Mutex::new(None::<String>));
    let (kept, truth) = (Arc::clone(&owner), mock.clone());
    // It accepts each change, and puts the owner back before it answers a read.
    let behind = Behind::Script(Arc::new(move |request: &Request| {
        let (head, body) = script(request);
        let owner = kept.lock().unwrap().clone();
        let Some(owner) = owner.filter(|_| request.method != "GET" && request.target.contains("Groups")) else {
            return (head, body);
        };
        let mut members = truth.named("Staff")["members"].as_array().cloned().unwrap_or_default();
        members.retain(|member| member["value"] != owner.as_str());
        members.push(serde_json::json!({ "value": owner }));
        truth.set("Staff", "members", members.into());
        ("200 OK".into(), truth.named("Staff").to_string())
    }));
    let site = Imitated::behind(behind, mock).await;
    let world = &site.world;
    let ([ada, ben, _], staff) = site.staff().await;
    *owner.lock().unwrap() = site.mock.named("ada")["id"].as_str().map(str::to_owned);

    world.leave(staff, ada).await;
    world.deliver().await;
    let first = only_failure(world).await;
    assert_eq!(first.last_error.as_deref(), Some("access_remains"));

    world.leave(staff, ben).await;
    world.deliver().await;
    assert_eq!(site.mock.members("Staff"), ["ada"]);
    assert_ne!(only_failure(world).await.id, first.id);

    // The failure stays visible while the delivery of a sync waits.
    assert_eq!(world.sync(site.destination).await.recorded, 1);
    assert_eq!(holders(world).await, ["the user “ada”, in the group “Staff”"]);
    world.deliver().await;

    *owner.lock().unwrap() = None;
    retry(world, &only_failure(world).await).await;
    world.deliver().await;
    assert_eq!(site.mock.members("Staff"), [""; 0]);
    assert!(summary(world, &[]).await.stderr.contains("no delivery is retried, failed, held or late"));
    assert_keys_are_sound(world).await;
}

#[tokio::test]
async fn a_retry_tries_each_form_of_a_disabling_again() {
    let mock = Mock::new(PLAIN);
    let Behind::Script(script) = mock.behind() else { panic!("a script") };
    let behind = Behind::Script(Arc::new(move |request: &Request| {
        let is_refused = request.method != "POST" && request.body.to_string().contains("false");
        if is_refused { ("403 Forbidden".into(), String::new()) } else { script(request) }
    }));
    let site = Imitated::behind(behind, mock).await;
    let world = &site.world;
    let ([ada, ..], _) = site.staff().await;
    let count_writes = || site.front.requests().iter().filter(|request| request.method != "GET").count();

    world.act(async |connection, recorder| disable_account(connection, recorder, ada, None).await).await;
    world.deliver().await;
    let first_writes = count_writes();
    assert_eq!(holders(world).await, ["the user “ada”"]);

    retry(world, &only_failure(world).await).await;
    world.deliver().await;
    assert!(first_writes > 1 && count_writes() >= first_writes);
    assert_eq!(only_failure(world).await.ordering_key, None);

    // A mark would make the user's groups wait.
    let marks = "select count(*) from postrider_identity.scim_links where doubted_attributes <> '{}'";
    assert_eq!(world.database.scalar::<i64>(marks).await, 0);
}
