//! After a refused change of members, the destination's own state decides what happens next.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use postrider::channels::scim::{Destinations, destination};
use postrider::identity::{AccountId, GroupId, rename_group};
use serde_json::{Value, json};

use crate::scim::fixture::Imitated;
use crate::scim::front::{Behind, Request};
use crate::scim::mock::{Mock, PLAIN, Profile};
use crate::scim::profiles::ENTRA_ID;

const NOT_FOUND: &str = "404 Not Found";
/// Members can only be added and removed, and the removal of a user who is no member is not found.
const STRICT: Profile =
    Profile { gives_uuids: true, no_member: NOT_FOUND, no_user: NOT_FOUND, sets_members: false, ..PLAIN };

const RENAME: &str = "update postrider_identity.accounts set handle = handle || '2' where id = $1";

/// A destination that answers the requests for which `refuses` is true with `head` and `body`.
async fn refusing(
    profile: Profile,
    refuses: impl Fn(&Request) -> bool + Send + Sync + 'static,
    head: &'static str,
    body: &'static str,
) -> Imitated {
    let mock = Mock::new(profile);
    let Behind::Script(script) = mock.behind() else { panic!("a script") };
    let answer = move |request: &Request| if refuses(request) { (head.into(), body.into()) } else { script(request) };
    Imitated::behind(Behind::Script(Arc::new(answer)), mock).await
}

fn removes_member(request: &Request) -> bool {
    request.body["Operations"][0]["op"] == "remove"
}

fn delete(site: &Imitated, endpoint: &str, name: &str) {
    site.mock.delete(endpoint, site.mock.named(name)["id"].as_str().unwrap());
}

async fn failures(site: &Imitated) -> Vec<String> {
    site.world.ends().await.into_iter().filter(|end| end.starts_with("failed")).collect()
}

async fn stored_patches(site: &Imitated) -> Option<bool> {
    destination(&mut site.world.database.connect().await, site.destination).await.unwrap().unwrap().patches
}

async fn hold(site: &Imitated, is_held: bool) {
    let connection = &mut site.world.database.connect().await;
    match is_held {
        true => support::receivers::hold(&Destinations, connection, site.destination).await,
        false => support::receivers::release(&Destinations, connection, site.destination).await,
    };
}

fn puts(site: &Imitated) -> usize {
    site.front.lines().iter().filter(|line| line.starts_with("PUT")).count()
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_member_who_has_left_already_keeps_no_other_leaver_in_the_group_and_changes_no_method() {
    let entra = Profile { user_needs: PLAIN.user_needs, ..ENTRA_ID };
    let unreadable = Profile { shows_members: false, ..STRICT };
    for profile in [entra, STRICT, unreadable, Profile { no_member: "400 Bad Request", ..STRICT }] {
        let site = Imitated::new(profile).await;
        let (([ada, ben, _], staff), world) = (site.staff().await, &site.world);
        site.mock.set("Staff", "members", site.users(&["ben"]));
        for (leaver, left) in [(ada, &["ben"][..]), (ben, &[][..])] {
            world.leave(staff, leaver).await;
            world.deliver().await;
            assert_eq!(failures(&site).await, [""; 0]);
            assert_eq!(site.mock.members("Staff"), left);
        }
        assert_eq!((puts(&site), stored_patches(&site).await), (0, Some(true)));
        assert_eq!(world.sync(site.destination).await.recorded, 0);
    }
}

/// The reading shows that Ben is missing too, and adding him would be refused.
#[tokio::test]
async fn another_member_whom_the_destination_has_lost_does_not_fail_a_removal() {
    let site = Imitated::new(STRICT).await;
    let (([ada, _, eve], staff), world) = (site.staff().await, &site.world);
    world.join(staff, eve).await;
    world.deliver().await;
    delete(&site, "Users", "ada");
    delete(&site, "Users", "ben");
    world.leave(staff, ada).await;
    world.deliver().await;
    assert_eq!((failures(&site).await, site.mock.members("Staff")), (vec![], vec!["eve".to_owned()]));
}

#[tokio::test]
async fn a_leaver_whom_the_destination_still_shows_is_not_taken_for_gone() {
    for (head, body) in [(NOT_FOUND, ""), ("400 Bad Request", r#"{"scimType":"noTarget"}"#)] {
        let site = refusing(STRICT, removes_member, head, body).await;
        let (([ada, ..], staff), world) = (site.staff().await, &site.world);
        world.leave(staff, ada).await;
        world.deliver().await;
        assert_eq!(site.mock.members("Staff"), ["ben"], "{head}");
        assert_eq!((puts(&site), stored_patches(&site).await), (1, Some(true)), "only this group gets a PUT");
    }
}

/// Neither the answer nor a reading tells the unknown method from a member who has left.
#[tokio::test]
async fn a_leaver_leaves_a_group_that_shows_no_members_where_patch_is_not_found() {
    let site =
        refusing(Profile { shows_members: false, ..PLAIN }, |request| request.method == "PATCH", NOT_FOUND, "").await;
    let (([ada, ..], staff), world) = (site.staff().await, &site.world);
    world.database.execute("update postrider_identity.scim_destinations set patches = true").await;
    world.leave(staff, ada).await;
    world.deliver().await;
    assert_eq!(site.mock.members("Staff"), ["ben"]);
}

#[tokio::test]
async fn a_deleted_user_whom_a_group_still_lists_does_not_block_the_group() {
    let site = refusing(Profile { methods: &["PATCH"], ..STRICT }, removes_member, NOT_FOUND, "").await;
    let (([ada, ..], staff), world) = (site.staff().await, &site.world);
    let members = site.users(&["ada", "ben"]);
    delete(&site, "Users", "ada");
    site.mock.set("Staff", "members", members);
    world.leave(staff, ada).await;
    world.deliver().await;
    assert_eq!((failures(&site).await, puts(&site)), (vec![], 0));
}

#[tokio::test]
async fn a_group_that_is_gone_is_created_again_by_a_change_of_members() {
    let site = Imitated::new(STRICT).await;
    let (([ada, ..], staff), world) = (site.staff().await, &site.world);
    delete(&site, "Groups", "Staff");
    world.leave(staff, ada).await;
    world.deliver().await;
    assert_eq!((site.mock.everything(), puts(&site)), (world.everything().await, 0));
}

/// A destination that answers every `nth` request that removes a member or sets a name with 429.
async fn rate_limited(nth: usize) -> Imitated {
    let count = AtomicUsize::new(0);
    let is_over_limit = move |request: &Request| {
        let is_counted = request.method == "PATCH" && request.body["Operations"][0]["op"] != "add";
        is_counted && count.fetch_add(1, Ordering::Relaxed) % nth == nth - 1
    };
    refusing(STRICT, is_over_limit, "429 Too Many Requests\r\nRetry-After: 0", "").await
}

/// Sends `count` new accounts as members of `group`.
async fn add_members(site: &Imitated, group: GroupId, count: usize) -> Vec<AccountId> {
    let mut accounts = Vec::new();
    for number in 0..count {
        let account = site.world.account(&format!("user{number}")).await;
        site.world.join(group, account).await;
        accounts.push(account);
    }
    site.world.deliver().await;
    accounts
}

#[tokio::test]
async fn a_rate_limit_does_not_stall_the_removal_of_members_who_have_left_already() {
    let site = rate_limited(5).await;
    let ((_, staff), world) = (site.staff().await, &site.world);
    let leavers = add_members(&site, staff, 12).await;

    site.mock.set("Staff", "members", site.users(&["ada", "ben"]));
    for account in leavers {
        world.leave(staff, account).await;
    }
    site.front.requests();
    world.deliver().await;

    // Each 404 is asked for twice, so this is one batch.
    let is_batch = |request: &Request| removes_member(request) && request.body["Operations"][1].is_object();
    assert_eq!(site.front.requests().into_iter().filter(is_batch).count(), 2);
    assert_eq!(failures(&site).await, Vec::<String>::new());
    assert_eq!(world.sync(site.destination).await.recorded, 0);
}

#[tokio::test]
async fn batches_return_if_a_member_was_accepted_between_the_refusal_and_the_rate_limit() {
    // Each 404 is asked for twice: for the batch, and for its first member. The second member is accepted.
    let removals = AtomicUsize::new(0);
    let is_sixth = move |request: &Request| removes_member(request) && removals.fetch_add(1, Ordering::Relaxed) == 5;
    let site = refusing(STRICT, is_sixth, "429 Too Many Requests\r\nRetry-After: 0", "").await;
    let ((_, staff), world) = (site.staff().await, &site.world);
    let leavers = add_members(&site, staff, 6).await;

    let mut names = ["user0", "user1", "user2", "user3", "user4", "user5"];
    names.sort_by_key(|name| site.mock.named(name)["id"].to_string());
    site.mock.set("Staff", "members", site.users(&[&["ada", "ben"], &names[1..]].concat()));
    for account in leavers {
        world.leave(staff, account).await;
    }
    site.front.requests();
    world.deliver().await;

    let size = |request: Request| request.body["Operations"].as_array().unwrap().len();
    let sizes: Vec<_> = site.front.requests().into_iter().filter(removes_member).map(size).collect();
    assert_eq!(sizes, [6, 6, 1, 1, 1, 4, 4]);
    assert_eq!(site.mock.members("Staff"), ["ada", "ben"]);
}

/// A retry does not read so large a group, so only the refusals show that it is gone. Six writes lead to a single
/// member, and the seventh is the probe.
#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_rate_limit_does_not_keep_a_large_group_that_is_gone_from_being_created_again() {
    let site = rate_limited(7).await;
    let ((_, staff), world) = (site.staff().await, &site.world);
    let members = add_members(&site, staff, 121).await;

    delete(&site, "Groups", "Staff");
    for &account in &members[..22] {
        world.leave(staff, account).await;
    }
    site.front.requests();
    world.deliver().await;

    assert_eq!(site.mock.everything(), world.everything().await);
    let adds_member = |request: &Request| request.body["Operations"][0]["op"] == "add";
    assert_eq!(site.front.requests().into_iter().filter(adds_member).count(), 2, "101 members take two batches");
}

#[tokio::test]
async fn a_rate_limit_does_not_keep_a_group_that_is_gone_from_being_created_again() {
    let site = rate_limited(5).await;
    let (([ada, ben, _], staff), world) = (site.staff().await, &site.world);
    delete(&site, "Groups", "Staff");
    world.leave(staff, ada).await;
    world.leave(staff, ben).await;
    world.deliver().await;
    assert_eq!(site.mock.everything(), world.everything().await);
}

#[tokio::test]
async fn a_missing_new_member_is_recreated_and_sets_no_batch_limit() {
    let site = Imitated::new(STRICT).await;
    let (([ada, ben, eve], staff), world) = (site.staff().await, &site.world);
    let zoe = world.account("zoe").await;
    world.deliver().await;
    delete(&site, "Users", "eve");
    assert!(world.join(staff, eve).await && world.join(staff, zoe).await);
    let subsystem = world.start().await;
    world.settled().await;
    assert_eq!((failures(&site).await, puts(&site)), (vec![], 0));
    assert_eq!(site.mock.members("Staff"), ["ada", "ben", "eve", "zoe"]);
    world.leave(staff, zoe).await;
    world.settled().await;
    assert_eq!(site.mock.members("Staff"), ["ada", "ben", "eve"]);
    site.front.requests();

    hold(&site, true).await;
    let crew = world.group("Crew").await;
    assert!(world.join(crew, ada).await && world.join(crew, ben).await);
    hold(&site, false).await;
    world.settled().await;
    assert_eq!(site.front.lines().iter().filter(|line| line.starts_with("PATCH")).count(), 1);
    subsystem.shut_down().await;
}

#[tokio::test]
async fn a_new_member_whom_the_destination_keeps_losing_is_created_again_only_once() {
    let mock = Mock::new(STRICT);
    let (Behind::Script(script), there) = (mock.behind(), mock.clone()) else { panic!("a script") };
    let answer = move |request: &Request| {
        let answer = script(request);
        there.named("eve")["id"].as_str().inspect(|id| there.delete("Users", id));
        answer
    };
    let site = Imitated::behind(Behind::Script(Arc::new(answer)), mock).await;
    let (([_, _, eve], staff), world) = (site.staff().await, &site.world);
    world.join(staff, eve).await;
    world.deliver().await;
    assert_eq!(site.front.lines().iter().filter(|line| *line == "POST /v2/Users").count(), 1);
}

/// Eve and Zoe join. The destination lacks Eve until it has answered the question for her with `head`.
async fn with_unreadable_joiner(profile: Profile, head: &'static str) -> (Imitated, [AccountId; 3]) {
    let (mock, was_asked) = (Mock::new(profile), AtomicBool::new(false));
    let (Behind::Script(script), there) = (mock.behind(), mock.clone()) else { panic!("a script") };
    let answer = move |request: &Request| {
        let id = request.target.strip_prefix("/v2/Users/").and_then(|id| id.split('?').next());
        match id.filter(|_| request.method == "GET" && !was_asked.swap(true, Ordering::Relaxed)) {
            Some(id) => {
                there.add_user(id);
                (head.into(), String::new())
            }
            None => script(request),
        }
    };
    let site = Imitated::behind(Behind::Script(Arc::new(answer)), mock).await;
    let ((accounts, staff), world) = (site.staff().await, &site.world);
    let zoe = world.account("zoe").await;
    world.deliver().await;
    delete(&site, "Users", "eve");
    assert!(world.join(staff, accounts[2]).await && world.join(staff, zoe).await);
    site.front.requests();
    (site, accounts)
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_size_limit_ends_with_the_change_even_if_an_attempt_ends_at_the_refused_member() {
    for sets_members in [false, true] {
        let (site, [ada, ben, _]) =
            with_unreadable_joiner(Profile { sets_members, ..STRICT }, "503 Service Unavailable").await;
        let (world, subsystem) = (&site.world, site.world.start().await);
        world.settled().await;
        hold(&site, true).await;
        let crew = world.group("Crew").await;
        assert!(world.join(crew, ada).await && world.join(crew, ben).await);
        site.front.requests();
        hold(&site, false).await;
        world.settled().await;
        assert_eq!(site.front.lines().iter().filter(|line| line.starts_with("PATCH")).count(), 1, "{sets_members}");
        subsystem.shut_down().await;
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_new_member_who_is_not_found_only_for_a_moment_joins_the_group() {
    for sets_members in [false, true] {
        let (site, _) = with_unreadable_joiner(Profile { sets_members, ..STRICT }, NOT_FOUND).await;
        site.world.deliver().await;
        assert_eq!((failures(&site).await, site.mock.members("Staff").len()), (vec![], 4), "{sets_members}");
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_joiner_who_cannot_be_read_holds_up_no_other() {
    for head in ["502 Bad Gateway", "403 Forbidden\r\nretry-after: 1"] {
        let (site, _) = with_unreadable_joiner(STRICT, head).await;
        site.world.deliver().await;
        let requests = site.front.requests();
        let read = requests.iter().position(|request| request.target.starts_with("/v2/Users/")).unwrap();
        let adds_zoe = |request: &Request| request.body["Operations"][0]["value"] == site.users(&["zoe"]);
        assert_eq!((requests[..read].iter().any(adds_zoe), site.mock.members("Staff").len()), (true, 4), "{head}");
    }
}

#[tokio::test]
async fn a_501_to_the_reading_of_a_user_stores_no_method() {
    let (site, _) = with_unreadable_joiner(STRICT, "501 Not Implemented").await;
    site.world.deliver().await;
    assert_eq!(stored_patches(&site).await, Some(true));
}

/// Release 0.4.0 has stored PUT after a 404 about a member.
#[tokio::test]
async fn users_get_patch_again_where_put_was_stored_and_groups_do_after_a_release() {
    let site = Imitated::new(PLAIN).await;
    let (([ada, ..], staff), world) = (site.staff().await, &site.world);
    world.database.execute("update postrider_identity.scim_destinations set patches = false").await;
    site.mock.set("ada", "title", json!("Countess"));
    world.change(ada, RENAME).await;
    world.deliver().await;
    assert_eq!((&site.mock.named("ada2")["title"], puts(&site)), (&json!("Countess"), 0));

    hold(&site, true).await;
    hold(&site, false).await;
    world.leave(staff, ada).await;
    world.deliver().await;
    assert_eq!((site.mock.members("Staff"), puts(&site)), (vec!["ben".to_owned()], 0));
}

#[tokio::test]
async fn a_group_is_renamed_by_patch_where_put_was_stored_unless_that_is_refused() {
    let is_patch_of_name = |request: &Request| request.method == "PATCH" && request.body.to_string().contains("Crew");
    let refuses = refusing(PLAIN, is_patch_of_name, "400 Bad Request", "").await;
    for (site, expected_puts) in [(Imitated::new(PLAIN).await, 0), (refuses, 1)] {
        let (_, staff) = site.staff().await;
        site.world.database.execute("update postrider_identity.scim_destinations set patches = false").await;

        site.world.act(async |connection, recorder| rename_group(connection, recorder, staff, "Crew").await).await;
        site.world.deliver().await;
        assert_eq!(site.mock.members("Crew").len(), 2);
        assert_eq!(puts(&site), expected_puts);
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_destination_that_needs_put_gets_patch_again_only_if_it_knows_the_method() {
    for (head, is_about_method) in
        [("400 Bad Request", false), (NOT_FOUND, true), ("405 Method Not Allowed", true), ("422 Unprocessable", false)]
    {
        let site = refusing(PLAIN, |request| request.method == "PATCH", head, "").await;
        let (world, ada) = (&site.world, site.world.account("ada").await);
        world.database.execute("update postrider_identity.scim_destinations set patches = false").await;
        let subsystem = world.start().await;
        for _ in 0..2 {
            world.settled().await;
            site.front.requests();
            world.change(ada, RENAME).await;
        }
        world.settled().await;
        let patches = site.front.requests().into_iter().filter(|request| request.method == "PATCH").count();
        assert_eq!(patches, usize::from(!is_about_method), "{head}");
        assert_ne!(site.mock.named("ada22"), Value::Null);
        subsystem.shut_down().await;
    }
}

#[tokio::test]
async fn a_lost_joiner_is_restored_where_patch_is_not_implemented() {
    let site = refusing(PLAIN, |request| request.method == "PATCH", "501 Not Implemented", "").await;
    let (([_, _, eve], staff), world) = (site.staff().await, &site.world);
    delete(&site, "Users", "eve");
    world.join(staff, eve).await;
    world.deliver().await;
    assert_eq!((failures(&site).await, site.mock.everything()), (vec![], world.everything().await));
}
