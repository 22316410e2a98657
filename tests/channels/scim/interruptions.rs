//! A repeat leads to the same state, whatever was interrupted and wherever.

use std::time::Duration;

use postrider::Subsystem;
use postrider::identity::{AccountId, GroupId, delete_group};
use serde_json::json;
use uuid::Uuid;

use crate::scim::fixture::{SOON, ScimServerFixture};
use crate::scim::front::Lost;
use crate::scim::server::ScimServer;
use support::{SeededRng, eventually};

const ROUNDS: u64 = 30;

/// Accounts and groups that are created, changed and deleted at random.
struct Life {
    rng: SeededRng,
    accounts: Vec<AccountId>,
    groups: Vec<GroupId>,
}

impl Life {
    async fn goes_on(&mut self, site: &ScimServerFixture) {
        let world = &site.world;
        let name = format!("n{}", self.rng.next_serial());
        let (account, group) = (self.one(&self.accounts.clone()), self.one(&self.groups.clone()));
        match (self.rng.below(8), account, group) {
            (0 | 1, ..) | (_, None, _) => self.accounts.push(world.account(&name).await),
            (2, ..) | (_, _, None) => self.groups.push(world.group(&name).await),
            (3, Some(account), _) => {
                let rename = "update postrider_identity.accounts set handle = handle || 'x' where id = $1";
                world.change(account, rename).await;
            }
            (4 | 5, Some(account), Some(group)) => drop(world.join(group, account).await),
            (6, Some(account), Some(group)) => {
                world.leave(group, account).await;
                if self.rng.percent_chance(30) {
                    world.act(async |connection, recorder| delete_group(connection, recorder, group).await).await;
                    self.groups.retain(|one| *one != group);
                }
            }
            (_, Some(account), _) => {
                world.purge(account).await;
                self.accounts.retain(|one| *one != account);
            }
        }
    }

    fn one<T: Copy>(&mut self, all: &[T]) -> Option<T> {
        all.get(self.rng.index(all.len())).copied()
    }
}

/// Waits until no delivery is pending, and ends each lease that a fault has taken once its old attempt is over.
async fn settled(site: &ScimServerFixture, subsystem: &Subsystem) {
    let taken =
        "select id from postrider.deliveries where claim_token is not null and due_at > now() + interval '12 hours'";
    let end = "update postrider.deliveries set due_at = now() where id = any ($1)";
    let is_settled = "select not exists (select from postrider.deliveries where status = 'pending')";
    eventually(SOON, "everything is settled", async || {
        let taken: Vec<Uuid> = sqlx::query_scalar(taken).fetch_all(site.world.pool()).await.unwrap();
        if subsystem.health().tree.actors.iter().all(|actor| actor.in_flight + actor.mailbox_depth == 0) {
            sqlx::query(end).bind(taken).execute(site.world.pool()).await.unwrap();
        }
        sqlx::query_scalar(is_settled).fetch_one(site.world.pool()).await.unwrap()
    })
    .await;
}

async fn interrupted(server: ScimServer, seed: u64) {
    let site = ScimServerFixture::with(server).await;
    let subsystem = site.world.start().await;
    let mut life = Life { rng: SeededRng::new(seed, 0), accounts: Vec::new(), groups: Vec::new() };
    for round in 0..ROUNDS {
        for _ in 0..2 {
            let fault = match life.rng.below(3) {
                0 => Lost::Request,
                1 => Lost::Answer,
                _ => Lost::Lease(site.world.pool().clone()),
            };
            site.front.fault(life.rng.index(6), fault);
        }
        for _ in 0..4 {
            life.goes_on(&site).await;
        }
        settled(&site, &subsystem).await;
        let (there, here) = (site.server.everything().await, site.world.everything().await);
        assert_eq!(there, here, "seed {seed}, round {round}");
    }
    let failed = site.world.ends().await.into_iter().find(|end| end.starts_with("failed"));
    assert_eq!(failed, None);
    assert!(site.front.faults_left() < 4, "faults were hit");
    subsystem.shut_down().await;
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn whatever_is_interrupted_a_repeat_ends_in_the_same_state_and_nothing_is_there_twice() {
    interrupted(ScimServer::start(None), 1).await;
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn an_interrupted_sync_converges_without_patch() {
    interrupted(ScimServer::without_patch(), 2).await;
}

/// Each attempt has time for one request, or for one and a half.
#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_slow_destination_converges_over_several_attempts() {
    let site = ScimServerFixture::new().await;
    let (world, front) = (&site.world, &site.front);
    let ada = world.account("ada").await;
    front.takes(Duration::from_millis(600));
    let subsystem = world.start_within(Duration::from_secs(1)).await;
    site.arrives().await;
    let id = site.server.named("Users", "ada").await["id"].as_str().unwrap().to_owned();
    let operations = json!([{ "op": "replace", "path": "title", "value": "Countess" }]);
    let patch = json!({ "schemas": ["urn:ietf:params:scim:api:messages:2.0:PatchOp"], "Operations": operations });
    assert!(site.server.ask("PATCH", &format!("/Users/{id}"), &patch).await.0 < 300, "its version is another now");
    world.change(ada, "update postrider_identity.accounts set handle = 'eve' where id = $1").await;
    site.arrives().await;
    subsystem.shut_down().await;
}
