//! Accounts and groups at an application that uses scimmy, the SCIM library for Node.js.

use postrider::channels::scim::Synchronised;
use postrider::identity::{delete_group, disable_account, rename_group};

use crate::scim::fixture::{ScimFixture, ScimServerFixture};
use crate::scim::server::ScimServer;

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn scimmy_takes_a_full_sync_then_changes_and_removals() {
    let world = ScimFixture::new().await;
    let (ada, bob) = (world.account("ada").await, world.account("bob").await);
    let staff = world.group("Staff").await;
    assert!(world.join(staff, ada).await && world.join(staff, bob).await);
    let site = ScimServerFixture::of(world, ScimServer::scimmy()).await;
    let world = &site.world;
    assert_eq!(world.sync(site.destination).await, Synchronised { compared: 3, recorded: 3, superseded: 0 });
    let subsystem = world.start().await;
    site.arrives().await;

    world.act(async |connection, recorder| disable_account(connection, recorder, ada, None).await).await;
    world.change(bob, "update postrider_identity.accounts set handle = 'robert' where id = $1").await;
    assert!(world.leave(staff, ada).await);
    world.act(async |connection, recorder| rename_group(connection, recorder, staff, "Crew").await).await;
    site.arrives().await;

    world.purge(bob).await;
    site.arrives().await;
    world.act(async |connection, recorder| delete_group(connection, recorder, staff).await).await;
    site.arrives().await;
    assert_eq!(site.server.resources("Users").await.len(), 1);
    assert!(world.ends().await.iter().all(|end| end == "succeeded" || end == "cancelled superseded"));
    assert_eq!(world.sync(site.destination).await.recorded, 0, "nothing is left to send");
    subsystem.shut_down().await;
}
