//! Accounts and groups at an application that uses scimmy, the SCIM library for Node.js.

use postrider::channels::scim::{Synchronised, synchronise};
use postrider::identity::{ReferenceDirectory, delete_group, disable_account, rename_group};
use postrider::outbound::header::{AUTHORIZATION, HeaderValue};
use postrider::outbound::{Bytes, HeaderMap, MAX_BODY_BYTES, Method};
use serde_json::{Value, json};

use crate::scim::fixture::ScimFixture;
use crate::scim::server::{Everything, TOKEN};
use support::node::Application;
use support::outbound::{client, destination};

/// All users or groups that the application holds.
async fn resources(application: &Application, world: &ScimFixture, endpoint: &str) -> Vec<Value> {
    let url = destination(&application.url(&format!("/scim/{endpoint}")));
    let bearer = HeaderValue::from_str(&format!("Bearer {TOKEN}")).unwrap();
    let headers = HeaderMap::from_iter([(AUTHORIZATION, bearer)]);
    let reply = client(&world.ca).send(Method::GET, &url, headers, Bytes::new()).await.unwrap();
    let list: Value = serde_json::from_slice(reply.body(MAX_BODY_BYTES).await.bytes()).unwrap();
    list["Resources"].as_array().unwrap().clone()
}

/// Waits until no delivery is pending. The application must then have exactly the users and groups of the tables.
async fn arrives(application: &Application, world: &ScimFixture) {
    world.settled().await;
    let users = resources(application, world, "Users").await;
    let groups = resources(application, world, "Groups").await;
    assert_eq!(Everything::of(&users, &groups), world.everything().await);
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn scimmy_takes_a_full_sync_then_changes_and_removals() {
    let world = ScimFixture::new().await;
    let application = Application::start("scim/run_scimmy.cjs", &world.ca, json!({ "token": TOKEN }));
    let (ada, bob) = (world.account("ada").await, world.account("bob").await);
    let staff = world.group("Staff").await;
    assert!(world.join(staff, ada).await && world.join(staff, bob).await);
    let destination = world.destination("app", &application.url("/scim")).await;
    let sync = async || {
        let mut connection = world.database.connect().await;
        synchronise(&mut connection, &world.recorder, &ReferenceDirectory, destination, &mut |_| ()).await.unwrap()
    };
    assert_eq!(sync().await, Synchronised { compared: 3, recorded: 3, superseded: 0 });
    let subsystem = world.start().await;
    arrives(&application, &world).await;

    world.act(async |connection, recorder| disable_account(connection, recorder, ada, None).await).await;
    world.change(bob, "update postrider_identity.accounts set handle = 'robert' where id = $1").await;
    assert!(world.leave(staff, ada).await);
    world.act(async |connection, recorder| rename_group(connection, recorder, staff, "Crew").await).await;
    arrives(&application, &world).await;

    world.purge(bob).await;
    arrives(&application, &world).await;
    world.act(async |connection, recorder| delete_group(connection, recorder, staff).await).await;
    arrives(&application, &world).await;
    assert_eq!(resources(&application, &world, "Users").await.len(), 1);
    assert!(world.ends().await.iter().all(|end| end == "succeeded" || end == "cancelled superseded"));
    assert_eq!(sync().await.recorded, 0, "nothing is left to send");
    subsystem.shut_down().await;
}
