//! Bringing a destination up to date with all accounts and groups.

use postrider::channels::scim::Synchronised;
use serde_json::json;

use crate::scim::fixture::{Imitated, ScimFixture, ScimServerFixture};
use crate::scim::mock::PLAIN;
use crate::scim::reused_ids::RENAME;

async fn sync(site: &ScimServerFixture) -> Synchronised {
    site.world.sync(site.destination).await
}

/// Creates a group with three accounts.
async fn populated(world: &ScimFixture) {
    let staff = world.group("Staff").await;
    for handle in ["ada", "bob", "eve"] {
        world.join(staff, world.account(handle).await).await;
    }
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_first_sync_sends_everything_and_a_second_sends_nothing() {
    let site = ScimServerFixture::before(populated).await;
    assert_eq!(sync(&site).await, Synchronised { compared: 4, recorded: 4, superseded: 0 });
    let subsystem = site.world.start().await;
    site.arrives().await;
    assert_eq!(sync(&site).await, Synchronised { compared: 4, recorded: 0, superseded: 0 });
    subsystem.shut_down().await;
}

/// This happens after an outage of more than MAX_AGE, when each delivery fails in its turn.
#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn the_success_of_a_syncs_delivery_replaces_a_failure() {
    let site = ScimServerFixture::new().await;
    let schemas = json!(["urn:ietf:params:scim:schemas:core:2.0:User"]);
    let taken = json!({ "schemas": schemas, "userName": "ada", "externalId": "somebody else" });
    let (_, taken) = site.server.ask("POST", "/Users", &taken).await;
    populated(&site.world).await;
    let subsystem = site.world.start().await;
    site.world.settled().await;
    assert_eq!(site.world.ends().await.iter().filter(|end| *end == "failed uniqueness").count(), 1);
    site.server.ask("DELETE", &format!("/Users/{}", taken["id"].as_str().unwrap()), &json!(null)).await;
    let done = sync(&site).await;
    assert_eq!((done.superseded, done.recorded), (0, 1), "the account's arrival has its group sent");
    site.arrives().await;
    assert!(site.world.ends().await.iter().all(|end| !end.starts_with("failed")));
    subsystem.shut_down().await;
}

/// The destination does not know of this purge, because its delivery was cancelled.
#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_sync_deletes_resources_that_the_host_has_deleted() {
    let site = ScimServerFixture::new().await;
    populated(&site.world).await;
    let subsystem = site.world.start().await;
    site.arrives().await;
    let silently = "delete from postrider_identity.accounts where handle = 'ada';
                    delete from postrider_identity.groups";
    site.world.database.execute(silently).await;
    assert_eq!(sync(&site).await, Synchronised { compared: 4, recorded: 2, superseded: 0 });
    site.arrives().await;
    subsystem.shut_down().await;
}

/// The account may be there, because an earlier attempt got no answer.
#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn the_deletion_of_a_resource_whose_id_was_never_noted_is_not_superseded() {
    let site = ScimServerFixture::new().await;
    let ada = site.world.account("ada").await;
    site.world.account("bob").await;
    site.world.purge(ada).await;
    assert_eq!(sync(&site).await, Synchronised { compared: 1, recorded: 1, superseded: 1 });
    assert_eq!(site.world.ends().await, ["pending", "cancelled superseded", "pending", "pending"]);
    let subsystem = site.world.start().await;
    site.arrives().await;
    subsystem.shut_down().await;
}

#[tokio::test]
async fn a_sync_keeps_a_failure_until_nothing_differs() {
    let site = Imitated::new(PLAIN).await;
    let (world, mock) = (&site.world, &site.mock);
    let ada = world.account("ada").await;
    world.deliver().await;
    world.change(ada, RENAME).await;
    world.database.execute("update postrider.deliveries set status = 'failed' where status = 'pending'").await;

    assert_eq!(world.sync(site.destination).await, Synchronised { compared: 1, recorded: 1, superseded: 0 });
    assert_eq!(world.ends().await, ["succeeded", "failed", "pending"]);

    world.database.execute("update postrider_identity.accounts set handle = 'ada'").await;
    assert_eq!(world.sync(site.destination).await, Synchronised { compared: 1, recorded: 0, superseded: 2 });
    assert_eq!(mock.everything(), world.everything().await);
}
