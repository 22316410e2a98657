//! No request harms what belongs to the destination, or to someone else there.

use postrider::identity::delete_group;
use serde_json::{Value, json};

use crate::scim::fixture::SOON;
use crate::scim::front::Lost;
use crate::scim::mock::{PLAIN, Profile};
use crate::scim::played::NOTHING_FOUND;
use crate::scim::site::{DISABLE, ENABLE, HIDDEN_MEMBERS, NO_CONTENT, RENAME, Site, operation, reply};
use support::eventually;

const WITHOUT_PATCH: Profile = Profile { declares_patch: Some(false), methods: &["PUT"], ..PLAIN };

/// The destination's administrator puts a user of its own into the group Staff.
fn add_guest(site: &Site) {
    site.mock.add_user("guest");
    site.mock.set("Staff", "members", site.users(&["ada", "ben", "guest"]));
}

#[tokio::test]
async fn a_disabled_user_is_created_only_when_she_is_enabled_and_then_gets_her_groups() {
    let site = Site::new(PLAIN).await;
    let (_, staff) = site.staff().await;
    let zoe = site.world.account("zoe").await;
    site.world.change(zoe, DISABLE).await;
    site.world.join(staff, zoe).await;

    assert!(!site.deliver().await.contains("POST"));
    assert_eq!((site.mock.named("zoe"), site.last_end().await), (Value::Null, "succeeded".into()));

    site.world.change(zoe, ENABLE).await;
    site.deliver().await;
    assert_eq!(site.mock.members("Staff"), ["ada", "ben", "zoe"]);
}

#[tokio::test]
async fn a_disabled_user_whom_the_destination_has_is_found_by_her_name_and_disabled() {
    for (address, is_active, end) in [("ada@a.example", false, "succeeded"), ("a@b.example", true, "failed uniqueness")]
    {
        let site = Site::new(PLAIN).await;
        site.mock.put("Users", &json!({ "userName": "ada", "active": true, "emails": [{ "value": address }] }));

        site.world.change(site.world.account("ada").await, DISABLE).await;
        site.deliver().await;

        assert_eq!((&site.mock.named("ada")["active"], site.last_end().await), (&json!(is_active), end.into()));
    }
}

#[tokio::test]
async fn a_put_keeps_the_destinations_own_attributes_and_members() {
    let site = Site::new(WITHOUT_PATCH).await;
    let ([ada, ben, eve], staff) = site.staff().await;
    add_guest(&site);
    site.mock.set("ada", "title", json!("Countess"));
    site.mock.set("ada", "name", json!({ "givenName": "ada", "middleName": "King", "formatted": "ada King ada" }));
    site.mock.set("Staff", "description", json!("All of us"));

    site.world.change(ada, RENAME).await;
    site.world.leave(staff, ben).await;
    site.world.join(staff, eve).await;
    site.deliver().await;

    let (ida, group) = (site.mock.named("ida"), site.mock.named("Staff"));
    assert_eq!((&ida["title"], &group["description"]), (&json!("Countess"), &json!("All of us")));
    assert_eq!(ida["name"], json!({ "givenName": "ida", "middleName": "King", "familyName": "ida" }));
    assert_eq!(site.mock.members("Staff"), ["eve", "guest", "ida"]);
}

#[tokio::test]
async fn a_group_that_a_removal_by_value_has_emptied_gets_the_destinations_own_members_back() {
    let site = Site::new(PLAIN).await;
    let ([ada, ..], staff) = site.staff().await;
    add_guest(&site);
    site.take_up(|request, mock| match operation(request) {
        ("remove", "members") => {
            mock.set("Staff", "members", json!([]));
            Some(reply(NO_CONTENT, ""))
        }
        ("remove", _) => Some(reply("501 Not Implemented", "")),
        _ => None,
    });

    site.world.leave(staff, ada).await;
    site.deliver().await;

    assert_eq!(site.mock.members("Staff"), ["ben", "guest"]);
    assert_eq!(site.world.sync(site.destination).await.recorded, 0);
}

#[tokio::test]
async fn a_refused_removal_leads_to_no_whole_list_if_the_members_are_hidden() {
    let site = Site::new(HIDDEN_MEMBERS).await;
    let ([ada, ..], staff) = site.staff().await;
    add_guest(&site);
    site.answer(|request| operation(request).0 == "remove", "403 Forbidden");

    site.world.leave(staff, ada).await;
    site.deliver().await;

    assert_eq!(site.mock.members("Staff"), ["ada", "ben", "guest"]);
    assert_eq!((site.last_end().await, site.in_doubt().await), ("failed access_remains".into(), vec!["ada".into()]));
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_group_is_linked_by_its_name_only_if_it_has_no_foreign_member() {
    for (members, is_linked) in [(&["ada"][..], true), (&["ada", "guest"], false), (&["ben"], false)] {
        let site = Site::new(PLAIN).await;
        let ([ada, _, eve], _) = site.staff().await;
        site.mock.add_user("guest");
        site.mock.put("Groups", &json!({ "displayName": "Admins", "members": site.users(members) }));

        let admins = site.world.group("Admins").await;
        site.world.join(admins, ada).await;
        site.world.join(admins, eve).await;
        site.deliver().await;
        let expected = if is_linked { (&["ada", "eve"][..], "succeeded") } else { (members, "failed 409") };
        assert_eq!(site.mock.members("Admins"), expected.0);
        assert_eq!(site.last_end().await, expected.1);

        site.world.act(async |connection, recorder| delete_group(connection, recorder, admins).await).await;
        site.deliver().await;
        assert_eq!(site.mock.named("Admins").is_null(), is_linked);
    }
}

#[tokio::test]
async fn a_stranger_who_has_got_a_number_after_a_restore_is_not_changed_and_gets_no_group() {
    let site = Site::with_numbered_ids().await;
    let ([.., eve], staff) = site.staff().await;
    let stranger = json!({ "id": site.mock.named("eve")["id"], "userName": "zoe", "active": true });
    site.mock.put("Users", &stranger);

    site.world.join(staff, eve).await;
    site.deliver().await;
    assert_eq!(site.mock.members("Staff"), ["ada", "ben"]);
    assert!(site.world.ends().await.contains(&"failed unproven_link".to_owned()));

    site.world.purge(eve).await;
    site.deliver().await;
    assert_eq!(site.mock.named("zoe"), stranger);
    assert!(site.world.ends().await.contains(&"failed access_remains".to_owned()));
}

#[tokio::test]
async fn a_short_name_does_not_replace_an_address_that_the_destination_has_chosen_as_the_name() {
    for profile in [PLAIN, WITHOUT_PATCH] {
        let site = Site::new(profile).await;
        let ([ada, ..], _) = site.staff().await;
        site.mock.set("ada", "userName", json!("ada@a.example"));

        site.world.change(ada, RENAME).await;
        site.deliver().await;

        assert_eq!(site.mock.named("ada@a.example")["displayName"], "ida");
        assert_eq!(site.world.sync(site.destination).await.recorded, 0);
    }
}

#[tokio::test]
async fn a_leaver_whose_creation_got_no_answer_is_disabled_although_the_first_searches_are_old() {
    let site = Site::new(PLAIN).await;
    site.staff().await;
    let zoe = site.world.account("zoe").await;
    let mut is_created = false;
    site.take_up(move |request, _| {
        let is_down = is_created;
        is_created |= request.method == "POST";
        is_down.then(|| reply("403 Forbidden", ""))
    });
    site.front.fault(1, Lost::Answer);
    site.deliver().await;
    assert_eq!(site.mock.named("zoe")["active"], json!(true));

    // By `externalId`, by name, and in the list.
    let mut old_searches = 0..3;
    site.take_up(move |_, _| old_searches.next().map(|_| reply("200 OK", NOTHING_FOUND)));
    site.world.change(zoe, DISABLE).await;
    site.deliver().await;

    assert_eq!((&site.mock.named("zoe")["active"], site.last_end().await), (&json!(false), "succeeded".into()));
    assert_eq!(site.world.database.scalar::<i64>("select count(*) from postrider_identity.scim_creations").await, 0);
}

#[tokio::test]
async fn the_deletion_of_a_user_whose_creation_never_arrived_succeeds_after_the_wait_for_old_searches() {
    let site = Site::new(PLAIN).await;
    site.staff().await;
    let zoe = site.world.account("zoe").await;
    let mut answers = ["502 Bad Gateway"].into_iter();
    site.take_up(move |request, _| {
        (request.method == "POST").then(|| reply(answers.next().unwrap_or("403 Forbidden"), ""))
    });
    site.deliver().await;

    site.world.purge(zoe).await;

    assert_eq!((site.deliver().await, site.last_end().await), ("GET GET GET GET".into(), "succeeded".into()));
    assert_eq!(site.world.database.scalar::<i64>("select count(*) from postrider_identity.scim_creations").await, 0);
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_put_waits_until_a_read_or_a_search_shows_a_new_user() {
    for refuses_reads in [false, true] {
        let site = Site::new(WITHOUT_PATCH).await;
        let ([ada, ..], _) = site.staff().await;
        site.mock.set("ada", "title", json!("Countess"));
        let mut old_reads = 0..3;
        site.take_up(move |request, _| match (&*request.method, request.target.split_once("/Users")?.1) {
            ("GET", id) if id.starts_with('/') && refuses_reads => Some(reply("403 Forbidden", "")),
            ("GET", rest) if !rest.contains("id%20eq") => old_reads.next().map(|_| reply("200 OK", NOTHING_FOUND)),
            _ => None,
        });

        site.world.change(ada, DISABLE).await;
        let subsystem = site.world.start().await;
        eventually(SOON, "it waits", async || site.last_end().await == "pending waiting_for_evidence").await;
        site.take_up(move |request, _| {
            (refuses_reads && request.line().starts_with("GET /v2/Users/")).then(|| reply("403 Forbidden", ""))
        });
        site.world.settled().await;
        subsystem.shut_down().await;

        let user = site.mock.named("ada");
        assert_eq!((&user["active"], &user["title"]), (&json!(false), &json!("Countess")));
    }
}

#[tokio::test]
async fn a_read_that_keeps_failing_leads_to_no_put() {
    let site = Site::new(WITHOUT_PATCH).await;
    let ([ada, ..], _) = site.staff().await;
    site.mock.set("ada", "title", json!("Countess"));
    site.answer(|request| request.method == "GET" && request.target.contains("Users/"), "500 Internal Server Error");

    site.world.change(ada, RENAME).await;
    let running = site.world.start().await;
    let is_retried = "select exists (select from postrider.deliveries where attempt > 3 or status = 'failed')";
    eventually(SOON, "three attempts", async || site.world.database.scalar(is_retried).await).await;
    running.shut_down().await;

    assert_eq!(site.mock.named("ada")["title"], "Countess");
}
