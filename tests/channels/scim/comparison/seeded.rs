//! Mixes the host's changes, changes at the destination and failures by a seed. After one sync, the destination must equal
//! the host, and a second sync must send nothing. `POSTRIDER_SEED=17` repeats a seed.

use std::sync::Arc;

use postrider::channels::scim::{Action, Comparison};
use postrider::identity::directory::ProvisioningDirectory;
use postrider::identity::{AccountId, DestinationId, GroupId, ReferenceDirectory, delete_group, rename_group};
use serde_json::{Value, json};

use crate::scim::fixture::ScimFixture;
use crate::scim::front::{Behind, Front, Lost};
use crate::scim::mock::{Mock, Profile};
use crate::scim::profiles::{PROFILES, WithMailNickname};
use crate::scim::quirks::{HABITS, NO_EXTERNAL_IDS};
use crate::scim::reused_ids::WITHOUT_EXTERNAL_IDS;
use crate::scim::server::{Everything, ScimServer};
use support::{SeededRng, sized};

/// The names of users and groups that only the destination has begin with this.
const STRANGER: &str = "stranger";

enum Server {
    Imitated(Box<Mock>),
    Real(ScimServer),
}

impl Server {
    async fn resources(&self, endpoint: &str) -> Vec<Value> {
        match self {
            Self::Imitated(mock) => mock.resources(endpoint),
            Self::Real(server) => server.resources(endpoint).await,
        }
    }

    /// Creates a resource, or replaces the one with its id.
    async fn put(&self, endpoint: &str, mut resource: Value) {
        match self {
            Self::Imitated(mock) => _ = mock.put(endpoint, &resource),
            Self::Real(server) => {
                resource["schemas"] =
                    json!([format!("urn:ietf:params:scim:schemas:core:2.0:{}", endpoint.trim_end_matches('s'))]);
                let (status, answer) = match resource["id"].as_str() {
                    Some(id) => server.ask("PUT", &format!("/{endpoint}/{id}"), &resource).await,
                    None => server.ask("POST", &format!("/{endpoint}"), &resource).await,
                };
                assert!(status < 300, "{answer}");
            }
        }
    }

    async fn delete(&self, endpoint: &str, id: &str) {
        match self {
            Self::Imitated(mock) => mock.delete(endpoint, id),
            Self::Real(server) => {
                assert_eq!(server.ask("DELETE", &format!("/{endpoint}/{id}"), &Value::Null).await.0, 204)
            }
        }
    }

    /// The resources that Postrider manages, and the others.
    async fn parted(&self, endpoint: &str) -> (Vec<Value>, Vec<Value>) {
        let name = if endpoint == "Users" { "userName" } else { "displayName" };
        self.resources(endpoint).await.into_iter().partition(|one| !one[name].as_str().unwrap().starts_with(STRANGER))
    }

    /// Makes one change as an administrator of the destination would.
    async fn tamper(&self, rng: &mut SeededRng) {
        let (endpoint, name) = if rng.percent_chance(50) { ("Users", "userName") } else { ("Groups", "displayName") };
        let (word, kind) = (format!("x{}", rng.next_serial()), rng.below(6));
        let Some(mut one) = pick(rng, &self.parted(endpoint).await.0).filter(|_| kind > 0) else {
            return self.put(endpoint, json!({ name: format!("{STRANGER}-{word}") })).await;
        };
        match (kind, endpoint) {
            (1, _) => return self.delete(endpoint, one["id"].as_str().unwrap()).await,
            (2, _) => one[name] = json!(word),
            (3, "Users") => one["emails"] = json!([{ "value": format!("{word}@b.example"), "primary": true }]),
            (_, "Users") => one["active"] = json!(one["active"] != true),
            _ => {
                let users = self.resources("Users").await;
                one["members"] = users
                    .iter()
                    .filter(|_| rng.percent_chance(40))
                    .map(|user| json!({ "value": user["id"] }))
                    .collect();
            }
        }
        self.put(endpoint, one).await;
    }
}

fn pick<T: Clone>(rng: &mut SeededRng, all: &[T]) -> Option<T> {
    all.get(rng.index(all.len())).cloned()
}

#[derive(Default)]
struct Host {
    accounts: Vec<AccountId>,
    groups: Vec<GroupId>,
}

impl Host {
    async fn populate(&mut self, world: &ScimFixture, rng: &mut SeededRng) {
        for kind in [Change::NewAccount; 4].into_iter().chain([Change::NewGroup; 2]).chain([Change::Join; 4]) {
            self.change(world, rng, kind).await;
        }
    }

    async fn change(&mut self, world: &ScimFixture, rng: &mut SeededRng, change: Change) {
        let word = format!("h{}", rng.next_serial());
        match (change, pick(rng, &self.accounts), pick(rng, &self.groups)) {
            (Change::Rename, Some(account), _) => {
                world
                    .change(account, "update postrider_identity.accounts set handle = handle || 'r' where id = $1")
                    .await;
            }
            (Change::RenameGroup, _, Some(group)) => {
                world.act(async |connection, recorder| rename_group(connection, recorder, group, &word).await).await;
            }
            (Change::Delete, Some(account), _) => {
                self.accounts.retain(|other| *other != account);
                world.purge(account).await;
            }
            (Change::DeleteGroup, _, Some(group)) => {
                self.groups.retain(|other| *other != group);
                world.act(async |connection, recorder| delete_group(connection, recorder, group).await).await;
            }
            (Change::Switch, Some(account), _) => world.change(account, SWITCH).await,
            (Change::SwitchUnrecorded, Some(account), _) => {
                _ = sqlx::query(SWITCH).bind(account).execute(world.pool()).await.unwrap()
            }
            (Change::Join, Some(account), Some(group)) => _ = world.join(group, account).await,
            (Change::Leave, Some(account), Some(group)) => _ = world.leave(group, account).await,
            (Change::NewGroup, ..) => self.groups.push(world.group(&word).await),
            _ => self.accounts.push(world.account(&word).await),
        }
    }
}

const SWITCH: &str = "update postrider_identity.accounts set state = case state when 'active' then 'disabled' else 'active' end where id = $1";

/// A round makes its changes in this order. A destination that is searched only by name would otherwise keep a duplicate if
/// the answer to a creation is lost, as docs/scim.md says.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Change {
    Rename,
    RenameGroup,
    Delete,
    DeleteGroup,
    NewAccount,
    NewGroup,
    Join,
    Switch,
    /// As if its delivery had expired.
    SwitchUnrecorded,
    Leave,
}

impl Change {
    fn some(rng: &mut SeededRng, count: usize) -> Vec<Self> {
        use Change::*;
        let all = [
            Rename,
            RenameGroup,
            Delete,
            DeleteGroup,
            NewAccount,
            NewGroup,
            Join,
            Join,
            Join,
            Switch,
            Switch,
            SwitchUnrecorded,
            Leave,
        ];
        let mut changes: Vec<Self> = (0..count).filter_map(|_| pick(rng, &all)).collect();
        changes.sort();
        changes
    }
}

struct Destination {
    name: &'static str,
    server: Server,
    front: Front,
    id: DestinationId,
}

impl Destination {
    async fn strangers(&self) -> [Vec<Value>; 2] {
        let mut users = self.server.parted("Users").await.1;
        // It mirrors the members of groups.
        users.iter_mut().for_each(|user| _ = user.as_object_mut().unwrap().remove("groups"));
        [users, self.server.parted("Groups").await.1]
    }

    /// Repairs a destination whose links are in doubt, which must not change their resources. Then its administrator
    /// does as the manual says. The mock hides each `externalId` but stores it, so that tells whose a resource really
    /// is.
    async fn settle_doubts(&self, world: &ScimFixture, comparison: &Comparison, seed: u64) {
        let Server::Imitated(mock) = &self.server else { panic!("a mock") };
        let in_doubt = || -> Vec<(&str, Value)> {
            let conflicts = comparison.differences.iter().filter(|one| one.action == Action::Conflict);
            let linked = conflicts.map(|conflict| {
                let endpoint = if conflict.kind == "user" { "Users" } else { "Groups" };
                let resource = mock.resources(endpoint).into_iter().find(|one| one["id"] == json!(conflict.remote_id));
                (endpoint, resource.unwrap())
            });
            linked.collect()
        };
        let before = in_doubt();
        world.repair(comparison).await;
        world.settled_or_blocked().await;
        assert_eq!(in_doubt(), before, "seed {seed}");

        let here = world.everything().await;
        for (endpoint, mut resource) in before {
            let id = resource["externalId"].as_str().unwrap().to_owned();
            if let Some((name, _, emails)) = here.users.get(&id) {
                resource["userName"] = json!(name);
                resource["emails"] = json!([{ "value": emails[0] }]);
            } else if let Some((name, _)) = here.groups.get(&id) {
                resource["displayName"] = json!(name);
            } else {
                mock.delete(endpoint, resource["id"].as_str().unwrap());
                continue;
            }
            mock.put(endpoint, &resource);
        }
    }

    /// A disabled user may be absent, and so may her memberships.
    async fn assert_equals(&self, world: &ScimFixture, context: &str) {
        let there = Everything::of(&self.server.parted("Users").await.0, &self.server.parted("Groups").await.0);
        let mut here = world.everything().await;
        let disabled: Vec<String> = here.users.values().filter(|user| !user.1).map(|user| user.0.clone()).collect();
        here.users.retain(|id, (_, is_active, _)| *is_active || there.users.contains_key(id));
        for (id, (_, members)) in &mut here.groups {
            let theirs = there.groups.get(id).map(|group| group.1.clone()).unwrap_or_default();
            members.retain(|member| theirs.contains(member) || !disabled.contains(member));
        }
        let ends =
            world.rows().await.into_iter().filter(|row| row.owner == self.id.to_string() && row.status == "failed");
        assert_eq!(there, here, "{context}: {:?}", ends.map(|row| (row.subject, row.last_error)).collect::<Vec<_>>());
    }
}

/// Where PATCH gets 404, a join that PUT refuses is retried instead of failing, because that 404 may be a proxy's.
async fn wait_until_only_a_sync_helps(world: &ScimFixture) {
    let pending = world.try_settled_or_blocked().await.err().unwrap_or_default();
    assert!(
        pending.iter().all(|one| one.starts_with("patch is declared and not found group")),
        "still pending: {pending:?}"
    );
}

async fn run(seed: u64, servers: Vec<(&'static str, Server)>, directory: Arc<dyn ProvisioningDirectory>) {
    println!("seed {seed}");
    let (world, mut host, mut destinations) = (ScimFixture::new().await, Host::default(), Vec::new());
    let (rng, tampering) = (&mut SeededRng::new(seed, 0), &mut SeededRng::new(seed, 1));
    for (name, server) in servers {
        let behind = match &server {
            Server::Imitated(mock) => mock.behind(),
            Server::Real(server) => Behind::Server(server.port),
        };
        let front = world.front(behind).await;
        destinations.push(Destination { name, server, id: world.destination(name, &front.url()).await, front });
    }
    let subsystem = world.start_over(Arc::clone(&directory)).await;
    host.populate(&world, rng).await;
    for _ in 0..sized(2, 4) {
        // A group fails if a new member was deleted at the destination, and its later changes wait for the sync.
        wait_until_only_a_sync_helps(&world).await;
        for Destination { server, front, .. } in &destinations {
            for _ in 0..3 {
                server.tamper(tampering).await;
            }
            front.fault(
                tampering.below(6) as usize,
                if tampering.percent_chance(60) { Lost::Answer } else { Lost::Request },
            );
        }
        for change in Change::some(rng, 5) {
            host.change(&world, rng, change).await;
        }
    }
    wait_until_only_a_sync_helps(&world).await;

    let (scim, connection) = (world.channel_over(directory), &mut world.database.connect().await);
    let mut strangers = Vec::new();
    for destination in &destinations {
        strangers.push(destination.strangers().await);
        // With numbers as ids, nothing tells some of the changes from a stranger who has got the id.
        if destination.name == NO_EXTERNAL_IDS {
            destination.settle_doubts(&world, &world.compare(destination.id).await, seed).await;
        }

        // It hits the comparison or the repair.
        destination.front.fault(tampering.below(12) as usize, Lost::Answer);
        let comparison = scim.compare(connection, destination.id, None, &mut |_| ()).await;
        let comparison = comparison.unwrap_or_else(|error| panic!("seed {seed}, {}: {error}", destination.name));
        scim.repair(connection, &world.recorder, &comparison, &mut |_| ()).await.unwrap();
    }
    world.settled().await;
    for (destination, strangers) in destinations.iter().zip(strangers) {
        let context = format!("seed {seed}, {}", destination.name);
        destination.assert_equals(&world, &context).await;
        assert_eq!(destination.strangers().await, strangers, "{context}");
        let second = scim.compare(connection, destination.id, None, &mut |_| ()).await.unwrap();
        let unmanaged = strangers.iter().map(Vec::len).sum::<usize>();
        assert_eq!(
            (second.count(Action::Unmanaged), second.differences.len()),
            (unmanaged, unmanaged),
            "{context}: {second:#?}"
        );
        assert_eq!(
            scim.repair(connection, &world.recorder, &second, &mut |_| ()).await.unwrap().recorded,
            0,
            "{context}"
        );
        if let Server::Imitated(mock) = &destination.server
            && let Mock { profile, .. } = &**mock
            && profile.declares_patch == Some(true)
            && profile.methods.contains(&"PATCH")
        {
            // A joiner whom PATCH cannot find may get a PUT. She is gone, so that is refused and erases nothing.
            let lines = destination.front.lines();
            assert_eq!(mock.accepted_puts(), 0, "{context}: PUT erases others' attributes: {lines:#?}");
        }
    }
    subsystem.shut_down().await;
}

fn seeds(count: u64) -> std::ops::RangeInclusive<u64> {
    std::env::var("POSTRIDER_SEED").map_or(1..=count, |seed| seed.parse().unwrap()..=seed.parse().unwrap())
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn after_one_sync_each_common_receiver_equals_the_host() {
    for seed in seeds(sized(1, 20)) {
        let servers = PROFILES.iter().map(|(name, profile)| (*name, Server::Imitated(Mock::new(*profile).into())));
        run(seed, servers.collect(), Arc::new(WithMailNickname)).await;
    }
}

/// The small size takes every sixth habit.
#[tokio::test]
#[ignore = "slow: make test-long"]
async fn after_one_sync_a_server_with_any_habit_equals_the_host() {
    for seed in seeds(sized(1, 5)) {
        let habits = HABITS.iter().step_by(sized(6, 1));
        let servers = habits.map(|(name, profile)| (*name, Server::Imitated(Mock::new(*profile).into())));
        run(seed, servers.collect(), Arc::new(ReferenceDirectory)).await;
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn without_external_ids_one_sync_repairs_all_that_is_not_in_doubt() {
    let with_uuids = Profile { gives_uuids: true, ..WITHOUT_EXTERNAL_IDS };
    for seed in seeds(sized(2, 20)) {
        let profiles = [(NO_EXTERNAL_IDS, WITHOUT_EXTERNAL_IDS), ("UUIDs, and no external ids", with_uuids)];
        let servers = profiles.map(|(name, profile)| (name, Server::Imitated(Mock::new(profile).into())));
        run(seed, servers.into(), Arc::new(ReferenceDirectory)).await;
    }
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn after_one_sync_scim2_server_equals_the_host() {
    for seed in seeds(sized(1, 10)) {
        let servers = [("with PATCH", ScimServer::start(None)), ("without PATCH", ScimServer::without_patch())];
        run(seed, servers.map(|(name, server)| (name, Server::Real(server))).into(), Arc::new(ReferenceDirectory))
            .await;
    }
}
