//! An account that row security hides is not a deleted one.

use std::sync::Arc;

use postrider::{Channel, Channels, Subsystem, SubsystemConfig};
use sqlx::postgres::PgConnectOptions;

use crate::scim::mock::PLAIN;
use crate::scim::world::Imitated;
use support::eventually;
use support::program::PATIENCE;

#[tokio::test]
async fn a_hidden_account_is_not_deleted_at_the_destination() {
    let site = Imitated::new(PLAIN).await;
    let ([ada, ..], _) = site.staff().await;
    site.world.change(ada, "update postrider_identity.accounts set handle = 'ida' where id = $1").await;
    let hide = "alter table postrider_identity.accounts enable row level security;
                create policy own on postrider_identity.accounts using (handle not like 'id%')";
    site.world.execute(hide).await;
    // Policies do not apply to the superuser, so the actors need the role of the manual.
    let options: PgConnectOptions = site.world.database.url().parse().unwrap();
    let channels = Channels::new(vec![Arc::new(site.world.channel()) as Arc<dyn Channel>]).unwrap();
    let subsystem = Subsystem::spawn(options, channels, SubsystemConfig::default()).await.unwrap();
    let waits = "select exists (select from postrider.deliveries where status = 'pending' and last_error = 'database')";
    eventually(PATIENCE, "the change waits", async || {
        sqlx::query_scalar(waits).fetch_one(site.world.pool()).await.unwrap()
    })
    .await;
    subsystem.shut_down().await;
    assert!(site.front.requests().is_empty());
}
