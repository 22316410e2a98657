//! Reading a destination, and repairing what differs there.

mod command;
mod doubts;
mod hidden_members;
mod not_ours;
mod seeded;

use std::num::NonZeroU32;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::time::{Duration, Instant};

use postrider::Limits;
use postrider::channels::scim::{CompareError, Comparison, Destinations, Difference, resend};
use postrider::identity::ReferenceDirectory;
use postrider::queue::{self, Operator};
use postrider_actors::DeliveryId;
use serde_json::{Value, json};

use crate::scim::fixture::{Imitated, SOON};
use crate::scim::front::{Behind, Lost, Request};
use crate::scim::mock::{Answer, Mock, PLAIN, Profile};
use crate::scim::profiles::AWS_IAM_IDENTITY_CENTER;
use support::eventually;
use support::outbound::NEVER;

/// A line for each difference and each gap, sorted.
pub fn found(comparison: &Comparison) -> Vec<String> {
    let line = |Difference { action, name, attributes, joining, leaving, .. }: &Difference| {
        let members =
            joining.iter().map(|name| format!("+{name}")).chain(leaving.iter().map(|name| format!("-{name}")));
        let details: String = attributes.iter().cloned().chain(members).map(|one| format!(" {one}")).collect();
        format!("{action:?} {name}{details}")
    };
    let gaps = comparison.gaps.iter().map(ToString::to_string);
    let mut lines: Vec<String> = comparison.differences.iter().map(line).chain(gaps).collect();
    lines.sort();
    lines
}

async fn stored(site: &Imitated) -> String {
    let all = "select concat((select string_agg(l::text, '' order by subject) from postrider_identity.scim_links l),
                             (select count(*) from postrider.deliveries), (select count(*) from postrider.events))";
    sqlx::query_scalar(all).fetch_one(site.world.pool()).await.unwrap()
}

fn delete(site: &Imitated, endpoint: &str, name: &str) {
    site.mock.delete(endpoint, site.mock.named(name)["id"].as_str().unwrap());
}

/// A destination whose answers a test can change while it runs.
async fn rewriting(rewrite: impl Fn(&Request, &mut (String, String)) + Send + Sync + 'static) -> Imitated {
    let mock = Mock::new(Profile { page: 2, ..PLAIN });
    let Behind::Script(script) = mock.behind() else { panic!("a script") };
    let rewritten = move |request: &Request| {
        let mut answer = script(request);
        rewrite(request, &mut answer);
        answer
    };
    Imitated::behind(Behind::Script(Arc::new(rewritten)), mock).await
}

#[tokio::test]
async fn changes_at_the_destination_are_listed_and_repaired_and_unmanaged_resources_stay_as_they_are() {
    for profile in [Profile { page: 2, ..PLAIN }, Profile { page: 2, too_many: "", ..AWS_IAM_IDENTITY_CENTER }] {
        let site = Imitated::new(profile).await;
        let (world, mock) = (&site.world, &site.mock);
        site.staff().await;
        assert_eq!(found(&world.compare(site.destination).await), [""; 0]);
        mock.add_user("guest");
        mock.put("Groups", &json!({ "displayName": "Guests", "members": site.users(&["guest", "ada"]) }));
        mock.set("Staff", "members", site.users(&["ben", "eve", "guest"]));
        mock.set("eve", "active", json!(false));
        mock.set("eve", "title", json!("Countess"));
        delete(&site, "Users", "ben");
        let (unmanaged, before) = ((mock.named("guest"), mock.named("Guests")), stored(&site).await);

        let mut told = Vec::new();
        let mut progress =
            |progress: postrider::channels::scim::ComparisonProgress| told.push((progress.read, progress.compared));
        let connection = &mut world.database.connect().await;
        let comparison = world.channel().compare(connection, site.destination, None, &mut progress).await.unwrap();
        assert_eq!(
            found(&comparison),
            [
                "Restore ben",
                "Unmanaged Guests",
                "Unmanaged guest",
                "Update Staff +ada +ben -eve -guest",
                "Update eve active"
            ]
        );
        assert_eq!((told.first(), told.last()), (Some(&(2, 0)), Some(&(5, 4))));
        assert_eq!(stored(&site).await, before);
        assert!(site.front.lines().iter().all(|line| line.starts_with("GET ")));

        assert_eq!(world.repair(&comparison).await.recorded, 3);
        world.deliver().await;
        assert_eq!(mock.members("Staff"), ["ada", "ben"], "{:?}", world.ends().await);
        assert_eq!((&mock.named("eve")["active"], &mock.named("eve")["title"]), (&json!(true), &json!("Countess")));
        assert_eq!((mock.named("guest"), mock.named("Guests")), unmanaged);
        let again = world.compare(site.destination).await;
        assert_eq!(found(&again), ["Unmanaged Guests", "Unmanaged guest"]);
        assert_eq!(world.repair(&again).await.recorded, 0);
    }
}

/// Ben is a member at the host, and Eve is not.
#[tokio::test]
#[ignore = "slow: make test-long"]
async fn one_repair_removes_the_ids_that_a_group_has_kept_of_deleted_users() {
    for profile in [PLAIN, Profile { declares_patch: Some(false), ..PLAIN }] {
        let site = Imitated::new(profile).await;
        let (world, mock) = (&site.world, &site.mock);
        site.staff().await;
        let members = site.users(&["ada", "ben", "eve"]);
        let [ben, eve] = [1, 2].map(|nth| members[nth]["value"].as_str().unwrap().to_owned());
        delete(&site, "Users", "ben");
        delete(&site, "Users", "eve");
        mock.set("Staff", "members", members);

        let comparison = world.compare(site.destination).await;
        world.repair(&comparison).await;
        world.deliver().await;
        assert_eq!(mock.members("Staff"), ["ada", "ben"], "{:?}", world.ends().await);
        let (first, second) = ((&ben).min(&eve), (&ben).max(&eve));
        assert_eq!(
            found(&comparison),
            ["Restore ben", "Restore eve", &format!("Update Staff +ben -{first} -{second}")]
        );
        assert_eq!(found(&world.compare(site.destination).await), [""; 0]);
    }
}

#[tokio::test]
async fn a_user_with_the_longest_id_of_a_host_is_recognized() {
    let site = Imitated::new(PLAIN).await;
    let put = "select postrider.put_account(repeat($1, 500), 'ada', null), postrider.put_account('2', 'ben', null)";
    sqlx::query(put).bind("\u{1d11e}").execute(site.world.pool()).await.unwrap();
    site.world.sync(site.destination).await;
    site.world.deliver().await;

    assert_eq!(site.mock.named("ada")["externalId"].as_str().unwrap().len(), 2000);
    assert_eq!(found(&site.world.compare(site.destination).await), [""; 0]);
}

#[tokio::test]
async fn a_failed_short_or_repeating_page_is_an_error() {
    let played: Arc<Mutex<Option<(&str, Answer)>>> = Arc::default();
    let current = Arc::clone(&played);
    let site = rewriting(move |request, answer| {
        if let Some((_, (head, body))) = current.lock().unwrap().as_ref().filter(|(of, _)| request.target.contains(of))
        {
            *answer = (head.clone(), body.as_str().map_or_else(|| body.to_string(), str::to_owned));
        }
    })
    .await;
    site.staff().await;
    let users = site.mock.resources("Users");
    let (first, second, ok) = ("Users?cursor", "Users?startIndex=3", "200 OK");
    for (request, head, body, error) in [
        (first, "401 Unauthorized", Value::Null, "a request for the users failed with authentication_failed"),
        (first, "404 Not Found", Value::Null, "a request for the users failed with 404"),
        (first, ok, json!("<html>"), "a request for the users failed with protocol"),
        (first, ok, json!({ "status": "ok" }), "the answer with the users is not valid SCIM"),
        (first, ok, json!({ "totalResults": 3 }), "the list of users ended after 0 of 3"),
        (second, "403 Forbidden", Value::Null, "a request for the users failed with 403"),
        (second, "429 Too Many Requests\r\nRetry-After: 3000", Value::Null, "a request for the users failed with 429"),
        (second, ok, json!("{\"totalResults\":3,\"Resources\":["), "a request for the users failed with protocol"),
        (second, ok, json!({ "Resources": [{ "userName": "eve" }] }), "the answer with the users is not valid SCIM"),
        (second, ok, json!({ "totalResults": 0, "Resources": [] }), "the list of users ended after 2 of 3"),
        (second, ok, json!({ "totalResults": 3, "Resources": users[..2] }), "the list of users repeats itself after 2"),
        ("Groups?", "404 Not Found", Value::Null, "a request for the groups failed with 404"),
        ("Groups/", ok, json!("{\"members\":[{"), "a request for the members of a group failed with protocol"),
    ] {
        *played.lock().unwrap() = Some((request, (head.to_owned(), body)));
        let mut connection = site.world.pool().acquire().await.unwrap();
        let compared = site.world.channel().compare(&mut connection, site.destination, None, &mut |_| ()).await;
        assert_eq!(compared.unwrap_err().to_string(), error);
    }

    // Here the list adds up and is wrong.
    *played.lock().unwrap() = Some((first, (ok.to_owned(), json!({ "totalResults": 0 }))));
    let gap = "some unmanaged users: their list changed or was incomplete";
    assert_eq!(found(&site.world.compare(site.destination).await), [gap]);
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn what_a_destination_does_not_show_is_named_and_its_groups_are_sent_whole() {
    fn hide_emails(_: &Request, answer: &mut Answer) {
        let resources = answer.1.get_mut("Resources").and_then(Value::as_array_mut).into_iter().flatten();
        resources.for_each(|resource| _ = resource.as_object_mut().unwrap().remove("emails"));
    }
    let hiding = Profile { shows_members: false, rewrites: hide_emails, ..PLAIN };
    let finding_nobody = Profile {
        rewrites: |request, answer| match request.target.contains("groups%2Evalue") {
            true => *answer = ("200 OK".to_owned(), json!({ "totalResults": 0 })),
            false => hide_emails(request, answer),
        },
        ..hiding
    };
    for profile in [hiding, Profile { ignores_filters: true, ..hiding }, finding_nobody] {
        let site = Imitated::new(profile).await;
        site.staff().await;
        site.mock.set("Staff", "members", site.users(&["eve"]));
        let comparison = site.world.compare(site.destination).await;
        let emails = "emails of 3 users: the destination shows it for none";
        let members = "the members of Staff: the destination does not show them";
        assert_eq!(found(&comparison), ["Update Staff members", emails, members]);
        assert_eq!(site.world.repair(&comparison).await.recorded, 1);
        site.world.deliver().await;
        assert_eq!(site.mock.members("Staff"), ["ada", "ben"]);
    }
}

#[tokio::test]
async fn a_comparison_keeps_to_the_rate_and_waits_as_long_as_it_is_asked_to() {
    let (times, refusals) = (Arc::new(Mutex::new(Vec::new())), Arc::new(AtomicUsize::new(0)));
    let (noted, left) = (Arc::clone(&times), Arc::clone(&refusals));
    let site = rewriting(move |_, answer| {
        noted.lock().unwrap().push(Instant::now());
        if left.swap(0, Ordering::Relaxed) > 0 {
            answer.0 = "429 Too Many Requests\r\nRetry-After: 1".to_owned();
        }
    })
    .await;
    site.staff().await;
    times.lock().unwrap().clear();
    refusals.store(1, Ordering::Relaxed);
    site.front.fault(2, Lost::Answer);
    assert_eq!(found(&site.world.compare(site.destination).await), [""; 0]);
    let times = std::mem::take(&mut *times.lock().unwrap());
    assert!(times[1] - times[0] >= Duration::from_secs(1) && times.len() == 6, "{times:?}");

    let scim = site.world.channel().with_limits(Limits { owner_per_second: NonZeroU32::new(5), ..Limits::default() });
    let (connection, began) = (&mut site.world.database.connect().await, Instant::now());
    scim.compare(connection, site.destination, None, &mut |_| ()).await.unwrap();
    assert!(began.elapsed() >= Duration::from_millis(600), "four requests");
}

#[tokio::test]
async fn a_comparison_holds_no_lock_and_no_snapshot_while_it_waits_for_an_answer() {
    let site = Imitated::new(Profile { page: 2, ..PLAIN }).await;
    site.staff().await;
    let (scim, mut connection) = (site.world.channel(), site.world.database.connect().await);
    let pid: i32 = sqlx::query_scalar("select pg_backend_pid()").fetch_one(&mut connection).await.unwrap();
    let (front, id) = (Arc::new(site.front), site.destination);
    let slowed = Arc::clone(&front);
    // A host can run it in a task.
    let comparing =
        tokio::spawn(async move { scim.compare(&mut connection, id, None, &mut |_| slowed.takes(NEVER)).await });
    let asks_again = async || front.requests().iter().any(|request| request.target.contains("startIndex=3"));
    eventually(SOON, "the second page is asked for", asks_again).await;
    let held = "select a.state || count(l.pid) from pg_stat_activity a left join pg_locks l using (pid) where a.pid = $1 group by a.state";
    let held: String = sqlx::query_scalar(held).bind(pid).fetch_one(site.world.pool()).await.unwrap();
    assert_eq!(held, "idle0");
    comparing.abort();
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn the_hosts_later_changes_win_over_a_comparison_also_if_two_are_repaired_at_once() {
    let site = Imitated::new(PLAIN).await;
    let (([ada, ben, eve], staff), world) = (site.staff().await, &site.world);
    let zoe = world.account("zoe").await;
    world.deliver().await;
    site.mock.set("Staff", "members", site.users(&["ben", "eve"]));
    site.mock.set("ada", "active", json!(false));
    delete(&site, "Users", "ben");
    let (one, other) = (world.compare(site.destination).await, world.compare(site.destination).await);
    assert_eq!(found(&one), ["Restore ben", "Update Staff +ada +ben -eve", "Update ada active"]);

    world.change(ada, "update postrider_identity.accounts set state = 'disabled' where id = $1").await;
    assert!(world.leave(staff, ada).await && world.join(staff, eve).await);
    world.purge(ben).await;
    // The comparison found her equal, and the repair cancels this delivery.
    world.change(zoe, "update postrider_identity.accounts set handle = 'zia' where id = $1").await;
    tokio::join!(world.repair(&one), world.repair(&other));
    world.deliver().await;
    assert_eq!(site.mock.everything(), world.everything().await);
}

/// The attempt ends with a link that says that all is well.
#[tokio::test(flavor = "multi_thread")]
async fn a_repair_outlasts_an_attempt_in_flight_and_the_cancel_of_its_own_delivery() {
    let ((arrived, has_arrived), (release, released)) = (mpsc::channel(), mpsc::channel::<()>());
    let released = Mutex::new(released);
    let site = rewriting(move |request, _| {
        if request.body.to_string().contains("Crew") && arrived.send(()).is_ok() {
            _ = tokio::task::block_in_place(|| released.lock().unwrap().recv_timeout(SOON));
        }
    })
    .await;
    let ((_, staff), world) = (site.staff().await, &site.world);
    let subsystem = world.start().await;
    world
        .act(async |connection, recorder| postrider::identity::rename_group(connection, recorder, staff, "Crew").await)
        .await;
    has_arrived.recv_timeout(SOON).unwrap();
    site.mock.set("Crew", "members", site.users(&["ada", "ben", "eve"]));
    site.mock.set("Crew", "displayName", json!("Wrong"));
    assert_eq!(world.repair(&world.compare(site.destination).await).await.recorded, 1);
    let repair = DeliveryId::from_uuid(world.rows().await.last().unwrap().id);
    queue::cancel(&mut world.database.connect().await, repair, &Operator::new("olga").unwrap()).await.unwrap();
    drop(release);
    world.settled().await;
    assert_eq!(site.mock.members("Wrong"), ["ada", "ben", "eve"]);

    assert_eq!(world.sync(site.destination).await.recorded, 1);
    world.settled().await;
    assert_eq!(site.mock.everything(), world.everything().await);
    assert_eq!(world.sync(site.destination).await.recorded, 0);
    subsystem.shut_down().await;
}

#[tokio::test]
async fn a_held_destination_is_read_and_a_removed_one_is_not_repaired() {
    let site = Imitated::new(PLAIN).await;
    site.staff().await;
    let (world, connection) = (&site.world, &mut site.world.database.connect().await);
    support::receivers::hold(&Destinations, connection, site.destination).await;
    site.mock.set("ada", "active", json!(false));
    let comparison = world.compare(site.destination).await;
    assert_eq!(found(&comparison), ["Update ada active"]);
    support::receivers::remove(&Destinations, connection, site.destination).await;
    let repaired = world.channel().repair(connection, &world.recorder, &comparison, &mut |_| ()).await;
    assert!(matches!(repaired, Err(CompareError::NoDestination)), "{repaired:?}");
}

/// The destination refuses a group that names a deleted user, and here the group is sent before her.
#[tokio::test]
async fn a_resend_repairs_a_destination_without_reading_its_lists() {
    let site = Imitated::new(Profile { sets_members: false, ..PLAIN }).await;
    let world = &site.world;
    site.staff().await;
    site.mock.set("Staff", "members", site.users(&["eve"]));
    site.mock.set("ada", "active", json!(false));
    delete(&site, "Users", "ben");
    let connection = &mut world.database.connect().await;
    let done = resend(connection, &world.recorder, &ReferenceDirectory, site.destination, &mut |_| ()).await.unwrap();
    assert_eq!((done.recorded, site.front.lines().len()), (4, 0));
    let users = "update postrider.deliveries set due_at = now() + interval '1 h', ready_at = now() + interval '1 h'
                  where status = 'pending' and payload #>> '{subject,kind}' = 'user'";
    world.database.execute(users).await;
    let subsystem = world.start().await;
    let is_sent =
        "select bool_and(status <> 'pending') from postrider.deliveries where payload #>> '{subject,kind}' = 'group'";
    eventually(SOON, "the group is sent without Ben", async || world.database.scalar(is_sent).await).await;
    for row in world.rows().await.into_iter().filter(|row| row.status == "pending") {
        _ = queue::send_now(connection, DeliveryId::from_uuid(row.id), &Operator::new("olga").unwrap()).await;
    }
    world.settled().await;
    assert_eq!(site.mock.everything(), world.everything().await, "{:?}", world.ends().await);
    assert_eq!(world.sync(site.destination).await.recorded, 0);
    subsystem.shut_down().await;
}

#[tokio::test]
async fn a_takeover_links_what_is_proven_and_is_recorded() {
    let mut site = Imitated::new(PLAIN).await;
    let (world, mock) = (&site.world, &site.mock);
    let former = |name: &str, address: &str| {
        let emails = json!([{ "value": address }]);
        mock.put(
            "Users",
            &json!({ "userName": name, "externalId": format!("00u-{name}"), "active": true, "emails": emails }),
        )
    };
    let remote_id = former("ada", "Ada@a.example");
    former("ben", "ben@elsewhere.example");
    former("left", "left@a.example");
    mock.put(
        "Groups",
        &json!({ "displayName": "Staff", "externalId": "00g", "members": site.users(&["ada", "left"]) }),
    );
    let (ada, ben, staff) = (world.account("ada").await, world.account("ben").await, world.group("Staff").await);
    world.join(staff, ada).await;
    world.change(ada, "update postrider_identity.accounts set state = 'disabled' where id = $1").await;
    let untouched = (mock.resources("Users"), mock.resources("Groups"));
    let comparison = world.compare(site.destination).await;
    assert_eq!(found(&comparison), ["Conflict ben", "Foreign Staff", "Foreign ada", "Unmanaged left"]);
    world.repair(&comparison).await;
    world.deliver().await;
    assert_eq!((mock.resources("Users"), mock.resources("Groups")), untouched);

    let take_over = async |site: &Imitated| {
        let (connection, by) = (&mut site.world.database.connect().await, Operator::new("olga"));
        site.world.channel().compare(connection, site.destination, by, &mut |_| ()).await.unwrap()
    };
    let plan = take_over(&site).await;
    assert_eq!(found(&plan), ["Conflict ben", "TakeOver Staff -left", "TakeOver ada active", "Unmanaged left"]);
    assert_eq!((world.repair(&plan).await.taken_over, world.repair(&plan).await.taken_over), (2, 0));
    world.deliver().await;
    let there = mock.named("ada");
    assert_eq!([&there["id"], &there["externalId"], &there["active"]], [&json!(remote_id), &json!(ada), &json!(false)]);
    assert_eq!((mock.members("Staff"), &mock.resources("Users")[1..]), (vec!["ada".to_owned()], &untouched.0[1..]));
    let acts = support::operator_actions(&mut world.database.connect().await).await;
    assert_eq!(acts, ["olga took over 2 users and groups at app"]);

    site.world.linking_by_name = vec![site.destination];
    site.world.repair(&take_over(&site).await).await;
    site.world.deliver().await;
    assert_eq!(site.mock.named("ben")["externalId"], json!(ben));
}

/// The destination has her under her former name, which the other account has now.
#[tokio::test]
async fn a_takeover_does_not_give_an_account_the_resource_of_another() {
    let mut site = Imitated::new(PLAIN).await;
    site.world.linking_by_name = vec![site.destination];
    let (world, mock) = (&site.world, &site.mock);
    let (_, eve) = (world.account("ada").await, world.account("eve").await);
    mock.put("Users", &json!({ "userName": "ada", "externalId": eve }));
    let (connection, by) = (&mut world.database.connect().await, Operator::new("olga"));
    let plan = world.channel().compare(connection, site.destination, by, &mut |_| ()).await.unwrap();
    assert_eq!(found(&plan), ["Create ada", "Link eve"]);
}
