//! A group gets the right members also if the destination had others in it, or has taken some out.

use postrider::channels::scim::Action;
use postrider::identity::AccountId;
use postrider::queue::{self, Operator};
use postrider_actors::DeliveryId;
use serde_json::{Value, json};

use crate::scim::fixture::Imitated;
use crate::scim::front::Lost;
use crate::scim::mock::{PLAIN, Profile};
use crate::scim::profiles::AWS_IAM_IDENTITY_CENTER;

/// Without its limit of the rate, so that the requests are the same in each run.
const AWS: Profile = Profile { too_many: "", ..AWS_IAM_IDENTITY_CENTER };

/// Several groups may have a name, and they are searched only by name.
const NAMESAKES: Profile = Profile { shares_group_names: true, group_filters: &["displayName"], ..PLAIN };

const RENAME: &str = "update postrider_identity.accounts set handle = 'ida' where id = $1";
const DISABLE: &str = "update postrider_identity.accounts set state = 'disabled' where id = $1";
const ENABLE: &str = "update postrider_identity.accounts set state = 'active' where id = $1";

/// The destination has the accounts `m1` to `mN`. The group there has our `externalId`. It lacks the first account,
/// and the host's group lacks the last.
async fn with_existing_group(profile: Profile, size: usize) -> (Imitated, Vec<String>) {
    let site = Imitated::new(profile).await;
    let names: Vec<String> = (1..=size).map(|n| format!("m{n:04}")).collect();
    names.iter().for_each(|name| site.mock.add_user(name));
    let members: Value = names[1..].iter().map(|name| json!({ "value": name })).collect();
    let staff = site.world.group("Staff").await;
    site.mock.put("Groups", &json!({ "displayName": "Staff", "externalId": staff.to_string(), "members": members }));
    sqlx::query(
        "with created as (
             insert into postrider_identity.accounts (id, handle) select gen_random_uuid(), unnest($3::text[]) returning id, handle),
         linked as (
             insert into postrider_identity.scim_links (destination_id, subject, kind, remote_id, content)
             select $1, id, 'user', handle, '{}' from created)
         insert into postrider_identity.group_members (group_id, account_id) select $2, id from created where handle <> $4",
    )
    .bind(site.destination)
    .bind(staff)
    .bind(&names)
    .bind(names.last())
    .execute(site.world.pool())
    .await
    .unwrap();
    (site, names[..size - 1].to_vec())
}

#[tokio::test]
async fn an_adopted_group_loses_those_who_do_not_belong_at_any_size() {
    for (profile, size) in [(AWS, 3), (AWS, 230), (PLAIN, 130)] {
        let (site, members) = with_existing_group(profile, size).await;
        site.world.deliver().await;
        assert_eq!((site.mock.members("Staff"), site.world.ends().await), (members, vec!["succeeded".to_owned()]));
        assert_eq!(site.mock.most_members(), 1, "only the differences are sent");
    }
}

#[tokio::test]
async fn the_reading_of_an_adopted_groups_members_goes_on_where_an_attempt_has_ended() {
    let (site, members) = with_existing_group(AWS, 230).await;
    // Two searches; the group, a page and the check of the filter; two pages.
    site.front.fault(6, Lost::Answer);
    site.world.deliver().await;
    assert_eq!(site.mock.members("Staff"), members);
    let requests = site.front.requests();
    let pages = requests.iter().filter(|request| request.target.contains("groups%2Evalue"));
    let cursors: Vec<&str> = pages.filter_map(|page| page.target.split('&').nth(1)).collect();
    assert_eq!(cursors, ["cursor", "cursor", "cursor=101", "cursor=201", "cursor=201"]);
}

#[tokio::test]
async fn an_adopted_group_whose_members_cannot_be_listed_still_gets_its_own() {
    let repeating = Profile {
        rewrites: |_, answer| answer.1.get_mut("nextCursor").into_iter().for_each(|cursor| *cursor = json!("1")),
        page: 1,
        ..AWS
    };
    for profile in [Profile { user_filters: PLAIN.user_filters, ..AWS }, repeating] {
        let (site, _) = with_existing_group(profile, 3).await;
        site.world.deliver().await;
        assert_eq!(site.world.ends().await, ["succeeded"]);
        assert_eq!(site.mock.members("Staff"), ["m0001", "m0002", "m0003"]);
    }
}

#[tokio::test]
async fn a_user_who_is_enabled_again_gets_her_groups() {
    let stripping = Profile { strips_disabled: true, ..PLAIN };
    let without_patch = Profile { declares_patch: Some(false), methods: &["PUT"], ..stripping };
    for (profile, loses_answer) in [(stripping, false), (without_patch, true)] {
        let site = Imitated::new(profile).await;
        let (([ada, ..], _), world) = (site.staff().await, &site.world);
        let subsystem = world.start().await;
        world.change(ada, DISABLE).await;
        world.settled().await;
        assert_eq!(site.mock.members("Staff"), ["ben"]);
        assert_eq!(world.compare(site.destination).await.differences.len(), 0, "a sync does not put her back");
        if loses_answer {
            site.front.fault(0, Lost::Answer);
        }
        world.change(ada, ENABLE).await;
        world.settled().await;
        assert_eq!(site.mock.members("Staff"), ["ada", "ben"]);

        site.front.requests();
        world.change(ada, RENAME).await;
        world.settled().await;
        assert!(site.front.lines().iter().all(|line| line.contains("Users")), "other changes do not touch her groups");
        subsystem.shut_down().await;
    }
}

#[tokio::test]
async fn a_group_does_not_fail_because_it_has_kept_a_user_who_is_enabled_again() {
    let site = Imitated::new(Profile { adds_again: false, sets_members: false, ..PLAIN }).await;
    let (([ada, ..], _), world) = (site.staff().await, &site.world);
    for change in [DISABLE, ENABLE] {
        world.change(ada, change).await;
        world.deliver().await;
    }
    assert!(site.front.lines().iter().any(|line| line.contains("Groups")));
    assert_eq!(world.sync(site.destination).await.recorded, 0, "{:?}", world.ends().await);
}

/// The answer to the creation is lost, so the second attempt must find its own group among the three.
#[tokio::test]
async fn groups_that_share_a_name_are_left_alone_by_the_sync_and_by_a_delivery() {
    let site = Imitated::new(NAMESAKES).await;
    let (world, mock) = (&site.world, &site.mock);
    for name in ["lea", "kim"] {
        mock.add_user(name);
        mock.put("Groups", &json!({ "displayName": "Staff", "members": site.users(&[name]) }));
    }
    let theirs = mock.resources("Groups");
    world.group("Staff").await;
    assert_eq!(world.compare(site.destination).await.count(Action::Conflict), 1);
    // Two refused searches by externalId, and one by name.
    site.front.fault(3, Lost::Answer);
    world.deliver().await;
    let groups = mock.resources("Groups");
    assert_eq!((&groups[..2], groups.len(), world.ends().await), (&theirs[..], 3, vec!["succeeded".to_owned()]));
}

#[tokio::test]
async fn a_group_is_not_adopted_by_a_name_that_a_linked_group_shares() {
    let site = Imitated::new(NAMESAKES).await;
    let (world, mock) = (&site.world, &site.mock);
    mock.put("Groups", &json!({ "displayName": "Crew" }));
    let theirs = mock.named("Crew");
    world.group("Staff").await;
    world.deliver().await;
    mock.set("Staff", "displayName", json!("Crew"));
    world.group("Crew").await;
    assert_eq!(world.compare(site.destination).await.count(Action::Conflict), 1);
    world.deliver().await;
    assert_eq!(mock.resources("Groups")[0], theirs);
}

/// Sends the group Staff with ada and ben, and then deletes ada at the destination.
async fn without_ada(repeats_ids: bool) -> (Imitated, AccountId) {
    let site = Imitated::new(Profile { repeats_ids, ..PLAIN }).await;
    let ([ada, ..], _) = site.staff().await;
    site.mock.delete("Users", site.mock.named("ada")["id"].as_str().unwrap());
    (site, ada)
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_restored_user_gets_her_groups_with_her_old_id_and_after_a_lost_answer() {
    for (repeats_ids, loses_answer) in [(true, false), (true, true), (false, true)] {
        let (site, ada) = without_ada(repeats_ids).await;
        site.world.change(ada, RENAME).await;
        if loses_answer {
            // A read and the PATCH take three requests each, and the next read one. The search follows, and then the creation.
            site.front.fault(8, Lost::Answer);
        }
        site.world.deliver().await;
        assert_eq!(site.front.requests()[8].method, "POST");
        assert_eq!(site.mock.members("Staff"), ["ben", "ida"], "{repeats_ids}, {loses_answer}");
        assert_eq!(site.world.sync(site.destination).await.recorded, 0);
    }
}

#[tokio::test]
async fn a_user_whom_a_repair_restores_with_her_old_id_before_her_groups_turn_gets_that_group() {
    let (site, _) = without_ada(true).await;
    let (world, connection) = (&site.world, &mut site.world.database.connect().await);
    world.repair(&world.compare(site.destination).await).await;
    let staff = DeliveryId::from_uuid(world.rows().await.last().unwrap().id);
    queue::cancel(connection, staff, &Operator::new("olga").unwrap()).await.unwrap();
    world.deliver().await;
    assert_eq!((site.mock.members("Staff"), site.mock.named("ada").is_null()), (vec!["ben".to_owned()], false));
    world.sync(site.destination).await;
    world.deliver().await;
    assert_eq!(site.mock.members("Staff"), ["ada", "ben"]);
}
