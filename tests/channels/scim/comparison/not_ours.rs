//! A sync invites no leaver, empties no group of the destination's own, and overwrites no address with a short name.

use postrider::channels::scim::Comparison;
use postrider::identity::{AccountId, create_account};
use postrider::queue::Operator;
use serde_json::json;

use crate::scim::comparison::{delete, found};
use crate::scim::fixture::Imitated;
use crate::scim::mock::{PLAIN, Profile};
use crate::scim::reused_ids::{DISABLE, repair};

/// As if the destination had been added after the changes.
async fn forget_deliveries(site: &Imitated) {
    let forget = "delete from postrider.deliveries; delete from postrider.delivery_orderings";
    site.world.database.execute(forget).await;
}

async fn plan_takeover(site: &Imitated) -> Comparison {
    let connection = &mut site.world.database.connect().await;
    site.world.channel().compare(connection, site.destination, Operator::new("olga"), &mut |_| ()).await.unwrap()
}

async fn disabled_account(site: &Imitated, name: &str) -> AccountId {
    let account = site.world.account(name).await;
    site.world.change(account, DISABLE).await;
    account
}

#[tokio::test]
async fn a_disabled_user_whom_the_destination_has_deleted_is_not_restored_and_her_group_differs_only_once() {
    let site = Imitated::new(PLAIN).await;
    let ([ada, ..], _) = site.staff().await;
    site.world.change(ada, DISABLE).await;
    site.world.deliver().await;
    delete(&site, "Users", "ada");

    assert_eq!(repair(&site).await, ["Update Staff"]);
    assert_eq!((site.mock.named("ada"), site.mock.members("Staff")), (json!(null), vec!["ben".to_owned()]));

    let again = site.world.compare(site.destination).await;
    assert_eq!((found(&again), again.compared), (vec![], 4));
    assert_eq!(site.world.repair(&again).await.recorded, 0);
    assert_eq!(site.world.sync(site.destination).await.recorded, 1, "only the search for her");
}

#[tokio::test]
async fn a_repair_creates_no_disabled_user_and_disables_one_who_exists() {
    let site = Imitated::new(PLAIN).await;
    disabled_account(&site, "ada").await;
    disabled_account(&site, "ben").await;
    forget_deliveries(&site).await;
    site.mock.put("Users", &json!({ "userName": "ben", "active": true, "emails": [{ "value": "ben@a.example" }] }));

    assert_eq!(repair(&site).await, ["Link ben active"]);
    assert_eq!((site.mock.resources("Users").len(), &site.mock.named("ben")["active"]), (1, &json!(false)));
}

#[tokio::test]
async fn a_plain_sync_searches_a_new_destination_for_a_disabled_user() {
    let site = Imitated::new(PLAIN).await;
    let ada = disabled_account(&site, "ada").await;
    forget_deliveries(&site).await;
    site.mock.put("Users", &json!({ "userName": "ada", "active": true, "externalId": ada }));

    site.world.sync(site.destination).await;
    site.world.deliver().await;

    assert_eq!(site.mock.named("ada")["active"], false);
}

#[tokio::test]
async fn a_group_with_members_of_its_own_is_linked_only_by_a_takeover() {
    let site = Imitated::new(PLAIN).await;
    let (world, mock) = (&site.world, &site.mock);
    let ([ada, ben, _], _) = site.staff().await;
    mock.add_user("root");
    mock.put("Groups", &json!({ "displayName": "Admins", "members": site.users(&["ada", "eve", "root"]) }));
    mock.put("Groups", &json!({ "displayName": "Cooks", "members": site.users(&["ada"]) }));
    mock.put("Groups", &json!({ "displayName": "Empty" }));
    for name in ["Admins", "Cooks", "Empty"] {
        let group = world.group(name).await;
        assert!(world.join(group, ada).await && world.join(group, ben).await);
    }
    forget_deliveries(&site).await;
    let theirs = mock.named("Admins");

    let differences = ["Foreign Admins -eve -root", "Link Cooks +ben", "Link Empty +ada +ben", "Unmanaged root"];
    assert_eq!(repair(&site).await, differences);
    assert_eq!(mock.named("Admins"), theirs);

    let plan = plan_takeover(&site).await;
    assert_eq!(found(&plan), ["TakeOver Admins +ben -eve -root", "Unmanaged root"]);
    assert_eq!(world.repair(&plan).await.taken_over, 1);
    world.deliver().await;
    mock.delete("Users", "root");
    assert_eq!(mock.everything(), world.everything().await);
}

#[tokio::test]
async fn a_group_whose_members_cannot_be_read_is_linked_only_by_a_takeover() {
    let site = Imitated::new(Profile { shows_members: false, ..PLAIN }).await;
    let (world, mock) = (&site.world, &site.mock);
    mock.add_user("root");
    mock.put("Groups", &json!({ "displayName": "Admins", "members": site.users(&["root"]) }));
    world.join(world.group("Admins").await, world.account("ada").await).await;
    forget_deliveries(&site).await;

    assert_eq!(repair(&site).await, ["Create ada", "Foreign Admins members", "Unmanaged root"]);
    assert_eq!(mock.members("Admins"), ["root"]);

    assert_eq!(world.repair(&plan_takeover(&site).await).await.taken_over, 1);
    world.deliver().await;
    assert!(mock.members("Admins").contains(&"ada".to_owned()));
}

#[tokio::test]
async fn a_repair_keeps_a_user_name_that_is_the_address_of_a_linked_or_found_user() {
    let site = Imitated::new(PLAIN).await;
    let (world, mock) = (&site.world, &site.mock);
    site.staff().await;
    mock.set("ada", "displayName", json!("Countess"));
    mock.set("ada", "userName", json!("Ada@a.example"));
    let zoe = world.account("zoe").await;
    forget_deliveries(&site).await;
    mock.put("Users", &json!({ "userName": "zoe@a.example", "active": true }));

    assert_eq!(repair(&site).await, ["Link zoe", "Update ada displayName"]);
    assert_eq!(mock.named("Ada@a.example")["displayName"], "ada");
    assert_eq!(mock.named("zoe@a.example")["externalId"], json!(zoe));
    assert_eq!(repair(&site).await, [""; 0]);
}

#[tokio::test]
async fn no_sync_copies_an_account_of_the_demo() {
    let site = Imitated::new(PLAIN).await;
    create_account(&mut site.world.database.connect().await, "postrider-demo-ada").await.unwrap();

    assert_eq!(site.world.sync(site.destination).await.recorded, 0);
    assert_eq!(repair(&site).await, [""; 0]);
    assert!(site.mock.resources("Users").is_empty());
}
