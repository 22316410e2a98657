//! People edit their names and addresses at a destination that shows no `externalId`. A sync keeps their links.

use postrider::channels::scim::resend;
use postrider::identity::{AccountId, ReferenceDirectory};
use postrider::queue::{Operator, retry};
use postrider_actors::DeliveryId;
use serde_json::{Value, json};

use crate::scim::fixture::Imitated;
use crate::scim::mock::{PLAIN, Profile};
use crate::scim::reused_ids::{DISABLE, RENAME, WITHOUT_EXTERNAL_IDS, repair};

fn edit_profile(site: &Imitated, name: &str, new_name: &str) {
    site.mock.set(name, "emails", json!([{ "value": format!("{new_name}@home.example") }]));
    site.mock.set(name, "userName", json!(new_name));
}

async fn failures(site: &Imitated) -> Vec<String> {
    let mut ends = site.world.ends().await;
    ends.retain(|end| end.starts_with("failed"));
    ends.sort();
    ends
}

/// The remote ids that operators are told about.
async fn keeping_access(site: &Imitated) -> Vec<Value> {
    let all = "select to_jsonb(unnest(keeps_access)) from postrider_identity.scim_links order by 1";
    sqlx::query_scalar(all).fetch_all(site.world.pool()).await.unwrap()
}

async fn linked_id(site: &Imitated, account: AccountId) -> Value {
    let id = "select to_jsonb(remote_id) from postrider_identity.scim_links where subject = $1";
    sqlx::query_scalar(id).bind(account).fetch_one(site.world.pool()).await.unwrap()
}

/// The ids of users have no hyphens here, and those of groups have them.
#[tokio::test]
async fn a_uuid_proves_its_link_whatever_was_edited() {
    let site = Imitated::new(Profile { gives_uuids: true, repeats_ids: true, ..WITHOUT_EXTERNAL_IDS }).await;
    let ([ada, ben, _], staff) = site.staff().await;
    edit_profile(&site, "ada", "countess");
    edit_profile(&site, "ben", "count");
    site.mock.set("Staff", "displayName", json!("Crew"));
    site.world.leave(staff, ada).await;
    site.world.purge(ben).await;

    let found = repair(&site).await;
    assert_eq!(found, ["Delete count", "Update Staff displayName -count -countess", "Update ada emails userName"]);
    assert_eq!(site.mock.everything(), site.world.everything().await);
}

#[tokio::test]
async fn a_uuid_that_is_made_of_a_name_proves_nothing() {
    let site = Imitated::new(WITHOUT_EXTERNAL_IDS).await;
    let id = "2ed6657d-e927-568b-95e1-2665a8aea6a2";
    site.mock.put("Users", &json!({ "id": id, "userName": "ada", "emails": [{ "value": "ada@a.example" }] }));
    site.staff().await;
    edit_profile(&site, "ada", "ada");
    assert_eq!(repair(&site).await, ["Conflict ada id"]);
}

#[tokio::test]
async fn a_link_in_doubt_changes_nothing_and_is_reported_until_the_edit_is_undone() {
    let site = Imitated::new(WITHOUT_EXTERNAL_IDS).await;
    let (world, mock) = (&site.world, &site.mock);
    let ([_, ben, _], _) = site.staff().await;
    edit_profile(&site, "ben", "ben");
    let edited = mock.named("ben");
    assert_eq!(repair(&site).await, ["Conflict ben id"]);

    world.change(ben, RENAME).await;
    world.join(world.group("Admins").await, ben).await;
    assert_eq!(repair(&site).await, ["Conflict ben2 id", "Create Admins"]);
    assert_eq!((mock.named("ben"), mock.resources("Users").len()), (edited.clone(), 3));
    assert_eq!((mock.members("Staff").len(), mock.members("Admins").len()), (2, 0));
    assert_eq!(failures(&site).await, ["failed unproven_link"]);
    assert_eq!(linked_id(&site, ben).await, edited["id"]);

    // The attempt finds the proof by itself, and has the groups sent that had to go without him.
    mock.set("ben", "emails", json!([{ "value": "ben@a.example" }]));
    world.sync(site.destination).await;
    world.deliver().await;
    assert_eq!(mock.everything(), world.everything().await);
    assert_eq!(repair(&site).await, [""; 0]);
}

#[tokio::test]
async fn leavers_whose_links_are_in_doubt_are_named_until_their_access_ends() {
    let site = Imitated::new(WITHOUT_EXTERNAL_IDS).await;
    let (world, mock) = (&site.world, &site.mock);
    let ([ada, ben, eve], staff) = site.staff().await;
    edit_profile(&site, "ada", "countess");
    edit_profile(&site, "eve", "root");
    mock.set("Staff", "displayName", json!("Crew"));
    let edited = (mock.resources("Users"), mock.resources("Groups"));
    world.change(ada, DISABLE).await;
    world.leave(staff, ben).await;
    world.purge(eve).await;

    assert_eq!(repair(&site).await, ["Conflict Staff id", "Conflict ada id", "Conflict root id"]);
    assert_eq!((mock.resources("Users"), mock.resources("Groups")), edited);
    assert_eq!(failures(&site).await, ["failed access_remains"; 3]);
    assert_eq!(keeping_access(&site).await, ["1", "2", "3"]);

    edit_profile(&site, "countess", "ada");
    mock.set("ada", "emails", json!([{ "value": "ada@a.example" }]));
    mock.delete("Users", edited.0.iter().find(|user| user["userName"] == "root").unwrap()["id"].as_str().unwrap());
    mock.set("Crew", "displayName", json!("Staff"));
    world.sync(site.destination).await;
    world.deliver().await;
    assert_eq!((mock.everything(), failures(&site).await), (world.everything().await, vec![]));
}

#[tokio::test]
async fn a_user_who_leaves_after_the_doubt_has_begun_is_named_until_he_is_disabled_there() {
    let site = Imitated::new(WITHOUT_EXTERNAL_IDS).await;
    let ([_, ben, _], _) = site.staff().await;
    edit_profile(&site, "ben", "ben");
    repair(&site).await;

    site.world.change(ben, DISABLE).await;
    site.world.deliver().await;
    assert_eq!(failures(&site).await, ["failed access_remains"]);
    assert_eq!(keeping_access(&site).await, [site.mock.named("ben")["id"].clone()]);

    site.mock.set("ben", "active", json!(false));
    site.world.sync(site.destination).await;
    site.world.deliver().await;
    assert_eq!((failures(&site).await, keeping_access(&site).await), (vec!["failed unproven_link".into()], vec![]));
}

#[tokio::test]
async fn a_member_in_doubt_stays_in_his_group_when_everything_is_sent_again() {
    let site = Imitated::new(WITHOUT_EXTERNAL_IDS).await;
    let world = &site.world;
    site.staff().await;
    edit_profile(&site, "ben", "ben");
    repair(&site).await;

    let connection = &mut world.database.connect().await;
    resend(connection, &world.recorder, &ReferenceDirectory, site.destination, &mut |_| ()).await.unwrap();
    world.deliver().await;

    assert_eq!(site.mock.members("Staff"), ["ada", "ben"]);
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_stranger_with_the_id_of_a_link_in_doubt_gets_no_group_back() {
    for declares_patch in [true, false] {
        let site = Imitated::new(Profile { declares_patch: Some(declares_patch), ..WITHOUT_EXTERNAL_IDS }).await;
        let (world, mock) = (&site.world, &site.mock);
        let ([.., eve], staff) = site.staff().await;
        edit_profile(&site, "ben", "zoe");
        mock.set("Staff", "members", site.users(&["ada"]));
        assert_eq!(repair(&site).await, ["Conflict ben id", "Update Staff"]);

        world.join(staff, eve).await;
        world.deliver().await;
        assert_eq!(mock.members("Staff"), ["ada", "eve"]);

        // The operator creates Ben, as the manual says.
        mock.put("Users", &json!({ "userName": "ben", "emails": [{ "value": "ben@a.example" }] }));
        assert_eq!(repair(&site).await, ["Link ben", "Unmanaged zoe", "Update Staff +ben"]);
        assert_eq!(mock.members("Staff"), ["ada", "ben", "eve"]);
    }
}

#[tokio::test]
async fn a_link_is_lost_if_its_resource_is_proven_to_be_another_accounts() {
    let site = Imitated::new(WITHOUT_EXTERNAL_IDS).await;
    site.staff().await;
    site.mock.set("ben", "emails", json!([{ "value": "zoe@a.example" }]));
    site.mock.set("ben", "userName", json!("zoe"));
    site.world.account("zoe").await;

    assert_eq!(repair(&site).await, ["Link zoe", "Restore ben", "Update Staff +ben -zoe"]);
    assert_eq!(site.mock.everything(), site.world.everything().await);
}

/// The attempt reads only this user, so the sync must tell it about the others.
#[tokio::test]
async fn a_name_alone_does_not_end_the_doubt_if_other_users_show_an_external_id() {
    let site = Imitated::new(PLAIN).await;
    site.staff().await;
    let namesake = json!({ "id": site.mock.named("eve")["id"], "userName": "eve" });
    site.mock.put("Users", &namesake);

    assert_eq!(repair(&site).await, ["Conflict eve id"]);
    assert_eq!((site.mock.named("eve"), failures(&site).await), (namesake, vec!["failed unproven_link".to_owned()]));
}

/// That is the advice of `unproven_link`, which a host with its own directory can follow too.
#[tokio::test]
async fn a_retry_ends_the_doubt_once_the_edit_is_undone() {
    let site = Imitated::new(WITHOUT_EXTERNAL_IDS).await;
    let world = &site.world;
    site.staff().await;
    edit_profile(&site, "ben", "ben");
    repair(&site).await;
    let failed = world.rows().await.into_iter().find(|row| row.status == "failed").unwrap();

    site.mock.set("ben", "emails", json!([{ "value": "ben@a.example" }]));
    let connection = &mut world.database.connect().await;
    retry(connection, DeliveryId::from_uuid(failed.id), &Operator::new("olga").unwrap()).await.unwrap();
    world.deliver().await;

    assert_eq!(failures(&site).await, [""; 0]);
    assert_eq!(repair(&site).await, [""; 0]);
}
