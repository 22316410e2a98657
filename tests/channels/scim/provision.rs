//! Accounts and groups at a SCIM server of another project.

use postrider::identity::{delete_group, disable_account, rename_group};
use serde_json::{Value, json};

use crate::scim::fixture::ScimServerFixture;
use crate::scim::server::ScimServer;

const RENAME: &str = "update postrider_identity.accounts set handle = handle || '2' where id = $1";

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn accounts_and_groups_arrive_change_and_go() {
    for server in [ScimServer::start(None), ScimServer::without_patch()] {
        let site = ScimServerFixture::with(server).await;
        let (world, server) = (&site.world, &site.server);
        let subsystem = world.start().await;
        let (ada, bob) = (world.account("ada").await, world.account("bob").await);
        let staff = world.group("Staff").await;
        assert!(world.join(staff, ada).await && world.join(staff, bob).await && !world.join(staff, bob).await);
        site.arrives().await;
        let user = server.named("Users", "ada").await;
        assert_eq!((&user["externalId"], &user["active"]), (&json!(ada.to_string()), &json!(true)));
        assert_eq!(user["emails"], json!([{ "value": "ada@a.example", "type": "work", "primary": true }]));
        assert_eq!(server.named("Groups", "Staff").await["members"].as_array().unwrap().len(), 2);

        world.act(async |connection, recorder| disable_account(connection, recorder, ada, None).await).await;
        world.change(bob, RENAME).await;
        assert!(world.leave(staff, ada).await);
        world.act(async |connection, recorder| rename_group(connection, recorder, staff, "Crew").await).await;
        let gone = "update postrider_identity.email_addresses set removed_at = now(), is_primary = false where account_id = $1";
        world.change(ada, gone).await;
        site.arrives().await;
        let user = server.named("Users", "ada").await;
        assert_eq!((&user["active"], &user["emails"]), (&json!(false), &Value::Null));

        world.purge(bob).await;
        site.arrives().await;
        assert_eq!(server.named("Groups", "Crew").await["members"], Value::Null);
        world.act(async |connection, recorder| delete_group(connection, recorder, staff).await).await;
        site.arrives().await;
        assert_eq!((server.resources("Users").await.len(), server.resources("Groups").await.len()), (1, 0));
        assert!(world.ends().await.iter().all(|end| end == "succeeded" || end == "cancelled superseded"));
        subsystem.shut_down().await;
    }
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn what_has_not_changed_is_settled_without_a_request() {
    let site = ScimServerFixture::new().await;
    let ada = site.world.account("ada").await;
    let subsystem = site.world.start().await;
    site.arrives().await;
    site.front.requests();
    site.world.change(ada, "select $1::uuid").await;
    site.arrives().await;
    assert_eq!(site.front.lines(), [""; 0]);
    assert_eq!(site.world.ends().await, ["succeeded"; 2]);
    let errors: Vec<_> = site.world.rows().await.into_iter().map(|row| row.last_error).collect();
    assert_eq!(errors, [None, Some("up_to_date".to_owned())]);
    subsystem.shut_down().await;
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn an_older_change_that_waits_is_superseded_by_a_newer_one_of_the_same_account() {
    let site = ScimServerFixture::new().await;
    let (world, front) = (&site.world, &site.front);
    let (ada, bob) = (world.account("ada").await, world.account("bob").await);
    let subsystem = world.start().await;
    site.arrives().await;
    subsystem.shut_down().await;
    front.requests();
    for account in [ada, bob, ada, ada] {
        world.change(account, RENAME).await;
    }
    let subsystem = world.start().await;
    site.arrives().await;
    let writes: Vec<String> = front.lines().into_iter().filter(|line| line.starts_with("PATCH")).collect();
    assert_eq!(writes.len(), 2, "{writes:?}");
    let superseded = "cancelled superseded";
    assert_eq!(world.ends().await[2..], [superseded, "succeeded", superseded, "succeeded"]);
    subsystem.shut_down().await;
}

/// A group is sent only with the members that the destination already has, so a new member must be sent before it.
#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn the_first_delivery_of_an_account_is_never_superseded() {
    let site = ScimServerFixture::new().await;
    let ada = site.world.account("ada").await;
    let staff = site.world.group("Staff").await;
    site.world.join(staff, ada).await;
    site.world.change(ada, RENAME).await;
    let subsystem = site.world.start().await;
    site.arrives().await;
    assert_eq!(site.server.named("Groups", "Staff").await["members"].as_array().unwrap().len(), 1);
    subsystem.shut_down().await;
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_user_that_the_destination_has_already_is_linked_if_a_verified_address_matches() {
    let site = ScimServerFixture::new().await;
    let schemas = json!(["urn:ietf:params:scim:schemas:core:2.0:User"]);
    let there =
        json!({ "schemas": schemas, "userName": "Ada", "title": "Countess", "emails": [{ "value": "Ada@a.example" }] });
    let (status, there) = site.server.ask("POST", "/Users", &there).await;
    assert_eq!(status, 201, "{there}");
    site.world.account("ada").await;
    let subsystem = site.world.start().await;
    site.arrives().await;
    let user = site.server.named("Users", "ada").await;
    assert_eq!((&user["id"], &user["title"]), (&there["id"], &json!("Countess")), "attributes of other clients stay");
    subsystem.shut_down().await;
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_name_alone_takes_over_no_account_unless_the_operator_allows_it() {
    let mut site = ScimServerFixture::new().await;
    let schemas = json!(["urn:ietf:params:scim:schemas:core:2.0:User"]);
    let there = json!({ "schemas": schemas, "userName": "alice", "emails": [{ "value": "alice@first.example" }] });
    let (_, there) = site.server.ask("POST", "/Users", &there).await;
    site.world.account("alice").await;
    let retry = async |site: &ScimServerFixture| {
        let id = postrider::actors::DeliveryId::from_uuid(site.world.rows().await[0].id);
        let by = postrider::queue::Operator::new("test").unwrap();
        postrider::queue::retry(&mut site.world.database.connect().await, id, &by).await.unwrap();
    };
    let subsystem = site.world.start().await;
    // A repeated attempt must not take the account for one that it has created.
    for is_repeated in [false, true] {
        if is_repeated {
            retry(&site).await;
        }
        site.world.settled().await;
        assert_eq!(site.world.ends().await, ["failed uniqueness"]);
        assert_eq!(site.server.named("Users", "alice").await["emails"], there["emails"]);
    }
    subsystem.shut_down().await;

    site.world.linking_by_name = vec![site.destination];
    retry(&site).await;
    let subsystem = site.world.start().await;
    site.arrives().await;
    assert_eq!(site.server.named("Users", "alice").await["id"], there["id"]);
    subsystem.shut_down().await;
}

/// An account that takes over a name must not get the resources of the account that had it before.
#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_user_that_is_somebody_elses_is_left_alone() {
    let site = ScimServerFixture::new().await;
    let schemas = json!(["urn:ietf:params:scim:schemas:core:2.0:User"]);
    let there = json!({ "schemas": schemas, "userName": "ada", "externalId": "another ada" });
    assert_eq!(site.server.ask("POST", "/Users", &there).await.0, 201);
    site.world.account("ada").await;
    let subsystem = site.world.start().await;
    site.world.settled().await;
    assert_eq!(site.world.ends().await, ["failed uniqueness"]);
    assert_eq!(site.server.named("Users", "ada").await["externalId"], "another ada");
    subsystem.shut_down().await;
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn an_update_repairs_remote_deletions_and_changes() {
    let site = ScimServerFixture::new().await;
    let (world, server) = (&site.world, &site.server);
    let (ada, bob) = (world.account("ada").await, world.account("bob").await);
    let subsystem = world.start().await;
    site.arrives().await;
    let id = async |name| server.named("Users", name).await["id"].as_str().unwrap().to_owned();
    assert_eq!(server.ask("DELETE", &format!("/Users/{}", id("ada").await), &Value::Null).await.0, 204);
    let operations = json!([{ "op": "replace", "path": "active", "value": false }]);
    let patch = json!({ "schemas": ["urn:ietf:params:scim:api:messages:2.0:PatchOp"], "Operations": operations });
    assert!(server.ask("PATCH", &format!("/Users/{}", id("bob").await), &patch).await.0 < 300);
    for (account, expected) in [
        // Whether it takes PATCH; a read and the change, each with a probe; a read, the search and the creation.
        (ada, vec!["GET", "GET", "GET", "PATCH", "GET", "GET", "GET", "POST"]),
        (bob, vec!["GET", "PATCH", "GET", "PATCH"]), // 412
    ] {
        site.front.requests();
        world.change(account, RENAME).await;
        world.settled().await;
        let lines = site.front.lines();
        let methods: Vec<&str> = lines.iter().map(|line| line.split(' ').next().unwrap()).collect();
        assert_eq!(methods, expected);
    }
    site.arrives().await;
    subsystem.shut_down().await;
}

/// The sender reads the state at send time, so a name may arrive before the change of its last owner.
#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_name_that_passed_from_one_account_to_another_arrives() {
    let site = ScimServerFixture::new().await;
    let world = &site.world;
    let (ada, bob, eve) = (world.account("ada").await, world.account("bob").await, world.account("eve").await);
    let subsystem = world.start().await;
    site.arrives().await;
    subsystem.shut_down().await;
    world.change(ada, "update postrider_identity.accounts set handle = 'nobody' where id = $1").await;
    world.change(bob, "update postrider_identity.accounts set handle = 'ada' where id = $1").await;
    world.change(ada, "update postrider_identity.accounts set handle = 'bob' where id = $1").await;
    world.purge(eve).await;
    world.account("eve").await;
    let subsystem = world.start().await;
    site.arrives().await;
    subsystem.shut_down().await;
}
