//! A destination that numbers its resources gives their ids out again after a restore or a reinstall.

use std::sync::{Arc, Mutex, mpsc};

use async_trait::async_trait;
use postrider::channels::scim::Subject;
use postrider::identity::directory::{ProvisionedGroup, ProvisionedUser, ProvisioningDirectory};
use postrider::identity::{AccountId, DestinationId, GroupId, ReferenceDirectory, delete_group, rename_group};
use postrider::queue::Operator;
use serde_json::{Map, Value, json};
use sqlx::PgConnection;

use crate::scim::comparison::found;
use crate::scim::fixture::{Imitated, SOON};
use crate::scim::front::{Behind, Request};
use crate::scim::mock::{Mock, PLAIN, Profile};
use crate::scim::played::attempt;
use crate::scim::quirks::remove_all;
use support::eventually;
use support::outbound::Captured;

const WITH_PUT: Profile = Profile { declares_patch: Some(false), methods: &["PUT"], ..PLAIN };
pub const WITHOUT_EXTERNAL_IDS: Profile =
    Profile { rewrites: |_, answer| remove_all(&mut answer.1, "externalId"), ..PLAIN };
pub const RENAME: &str = "update postrider_identity.accounts set handle = handle || '2' where id = $1";
pub const DISABLE: &str = "update postrider_identity.accounts set state = 'disabled' where id = $1";

struct Restored {
    site: Imitated,
    bob: AccountId,
    owners: GroupId,
}

/// The destination is restored from a backup that has Ada and the empty group Owners. It lacks Bob, who is in that group.
async fn restored(profile: Profile) -> Restored {
    let site = Imitated::new(profile).await;
    let world = &site.world;
    world.account("ada").await;
    let owners = world.group("Owners").await;
    world.deliver().await;
    let backup = site.mock.back_up();
    let bob = world.account("bob").await;
    world.join(owners, bob).await;
    world.deliver().await;
    site.mock.restore(backup);
    Restored { site, bob, owners }
}

/// Adds Eve, who gets Bob's former id. The links of both then have that id, as Postrider 0.9.0 left them.
async fn add_eve_with_shared_id(site: &Imitated) -> AccountId {
    let world = &site.world;
    world.database.execute("create table earlier_links as table postrider_identity.scim_links").await;
    let eve = world.account("eve").await;
    world.deliver().await;
    let put_back = "delete from postrider_identity.scim_links where subject in (select subject from earlier_links);
                    insert into postrider_identity.scim_links table earlier_links";
    world.database.execute(put_back).await;
    assert_eq!(count_shared_ids(site).await, 1);
    eve
}

async fn count_shared_ids(site: &Imitated) -> i64 {
    let count = "select count(*) - count(distinct (kind, remote_id)) from postrider_identity.scim_links";
    sqlx::query_scalar(count).fetch_one(site.world.pool()).await.unwrap()
}

/// Reads the destination, repairs it, and returns the differences without the gaps.
pub async fn repair(site: &Imitated) -> Vec<String> {
    let comparison = site.world.compare(site.destination).await;
    site.world.repair(&comparison).await;
    site.world.deliver().await;
    let gaps: Vec<String> = comparison.gaps.iter().map(ToString::to_string).collect();
    found(&comparison).into_iter().filter(|line| !gaps.contains(line)).collect()
}

fn stranger(name: &str) -> Value {
    json!({ "userName": name, "active": true, "emails": [{ "value": format!("{name}@wiki.example") }] })
}

#[tokio::test]
async fn a_newcomer_with_a_lost_users_id_gets_neither_his_changes_nor_his_groups() {
    for (profile, is_removed) in [(PLAIN, true), (WITH_PUT, false)] {
        let Restored { site, bob, owners } = restored(profile).await;
        let (world, mock) = (&site.world, &site.mock);
        world.account("eve").await;
        world.deliver().await;
        let eve = mock.named("eve");
        assert_eq!(count_shared_ids(&site).await, 0);
        world.act(async |connection, recorder| rename_group(connection, recorder, owners, "Chiefs").await).await;
        world.deliver().await;
        assert_eq!(mock.members("Chiefs"), [""; 0]);

        if is_removed {
            world.purge(bob).await;
        } else {
            world.change(bob, RENAME).await;
        }
        world.deliver().await;
        assert_eq!((mock.named("eve"), mock.everything()), (eve, world.everything().await));
    }
}

/// The group's link has had the id as a member all along.
#[tokio::test]
async fn a_newcomer_with_a_lost_members_id_joins_his_group() {
    let Restored { site, owners, .. } = restored(PLAIN).await;
    site.world.join(owners, site.world.account("eve").await).await;
    site.world.deliver().await;
    assert_eq!(site.mock.members("Owners"), ["eve"]);
}

#[tokio::test]
async fn deleting_a_lost_group_keeps_the_group_that_has_got_its_id() {
    let site = Imitated::new(PLAIN).await;
    let (world, mock) = (&site.world, &site.mock);
    let empty = mock.back_up();
    let lost = world.group("Lost").await;
    world.deliver().await;
    mock.restore(empty);
    world.group("New").await;
    world.deliver().await;
    assert_eq!(count_shared_ids(&site).await, 0);
    world.act(async |connection, recorder| delete_group(connection, recorder, lost).await).await;
    world.deliver().await;
    assert_eq!(mock.everything(), world.everything().await);
}

/// The destination has answered Bob's change before its restore, and the answer arrives after Eve has got his id.
#[tokio::test(flavor = "multi_thread")]
async fn an_attempt_in_flight_does_not_bring_back_a_link_whose_id_is_anothers_by_now() {
    let ((arrived, has_arrived), (release, released)) = (mpsc::channel(), mpsc::channel::<()>());
    let (mock, released) = (Mock::new(PLAIN), Mutex::new(released));
    let Behind::Script(script) = mock.behind() else { panic!("a script") };
    let delaying = move |request: &Request| {
        let answer = script(request);
        if request.method == "PATCH" && arrived.send(()).is_ok() {
            _ = tokio::task::block_in_place(|| released.lock().unwrap().recv_timeout(SOON));
        }
        answer
    };
    let site = Imitated::behind(Behind::Script(Arc::new(delaying)), mock).await;
    let (world, empty) = (&site.world, site.mock.back_up());
    let bob = world.account("bob").await;
    let subsystem = world.start().await;
    world.settled().await;
    world.change(bob, RENAME).await;
    has_arrived.recv_timeout(SOON).unwrap();
    site.mock.restore(empty);
    let eve = world.account("eve").await;
    let linked = async || {
        let all = sqlx::query_scalar::<_, AccountId>("select subject from postrider_identity.scim_links");
        all.fetch_all(world.pool()).await.unwrap()
    };
    eventually(SOON, "Eve is linked", async || linked().await.contains(&eve)).await;
    drop(release);
    world.settled().await;
    assert_eq!(linked().await, [eve]);
    subsystem.shut_down().await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn of_two_stored_links_to_one_id_only_the_owners_is_used() {
    for profile in [PLAIN, WITHOUT_EXTERNAL_IDS] {
        let Restored { site, bob, .. } = restored(profile).await;
        let (world, mock) = (&site.world, &site.mock);
        add_eve_with_shared_id(&site).await;
        let eve = mock.named("eve");
        world.change(bob, DISABLE).await;
        world.deliver().await;

        // A disabled user is not created again.
        let mut expected = world.everything().await;
        expected.users.remove(&bob.to_string());
        expected.groups.values_mut().for_each(|(_, members)| members.clear());
        assert_eq!((mock.named("eve"), mock.everything()), (eve, expected));
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_stored_link_to_anothers_id_deletes_nobody_and_costs_the_owner_no_further_request() {
    let Restored { site, bob, .. } = restored(PLAIN).await;
    let (world, mock) = (&site.world, &site.mock);
    let eve = add_eve_with_shared_id(&site).await;
    world.database.execute("create table shared_links as table postrider_identity.scim_links").await;
    for _ in 0..2 {
        site.front.requests();
        world.change(eve, RENAME).await;
        world.deliver().await;
        let mut lines = site.front.lines();
        lines.retain(|line| line.contains("Users"));
        assert_eq!(lines, ["GET /v2/Users/3", "PATCH /v2/Users/3"]);
    }
    world.database.execute("insert into postrider_identity.scim_links table shared_links on conflict do nothing").await;
    assert_eq!(count_shared_ids(&site).await, 1);
    world.purge(bob).await;
    world.deliver().await;
    assert_eq!(mock.everything(), world.everything().await);
}

#[tokio::test]
async fn a_group_is_not_sent_with_an_id_that_its_member_shares_with_another() {
    let Restored { site, bob, .. } = restored(PLAIN).await;
    let (world, mock) = (&site.world, &site.mock);
    let eve = add_eve_with_shared_id(&site).await;
    let (admins, guests) = (world.group("Admins").await, world.group("Guests").await);
    world.join(admins, bob).await;
    world.join(guests, eve).await;
    world.deliver().await;
    assert_eq!((mock.members("Admins"), mock.members("Guests")), (vec![], vec!["eve".to_owned()]));
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_sync_parts_stored_links_to_one_id_with_and_without_reading() {
    for reads in [true, false] {
        let Restored { site, .. } = restored(PLAIN).await;
        let (world, mock) = (&site.world, &site.mock);
        add_eve_with_shared_id(&site).await;
        mock.set("Owners", "members", site.users(&["eve"]));
        let eve = mock.named("eve");
        if reads {
            assert_eq!(repair(&site).await, ["Restore bob", "Update Owners +bob -eve"]);
        } else {
            world.sync(site.destination).await;
            world.deliver().await;
        }
        assert_eq!((mock.named("eve"), mock.everything()), (eve, world.everything().await), "reads: {reads}");
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_sync_neither_changes_nor_deletes_a_stranger_with_a_lost_users_id() {
    let without_address = json!({ "userName": "zoe" });
    let of_another_provider = json!({ "userName": "zoe", "externalId": "00u" });
    for (zoe, is_removed) in [(stranger("zoe"), true), (without_address, false), (of_another_provider, false)] {
        let Restored { site, bob, .. } = restored(PLAIN).await;
        let (world, mock) = (&site.world, &site.mock);
        let id = mock.put("Users", &zoe);
        let zoe = mock.named("zoe");
        if is_removed {
            world.purge(bob).await;
            assert_eq!(repair(&site).await, ["Unmanaged zoe", "Update Owners"]);
        } else {
            assert_eq!(repair(&site).await, ["Restore bob", "Unmanaged zoe", "Update Owners members"]);
        }
        assert_eq!(mock.named("zoe"), zoe);
        mock.delete("Users", &id);
        assert_eq!(mock.everything(), world.everything().await);
    }
}

/// Some destinations list no administrators.
#[tokio::test]
async fn a_sync_does_not_delete_a_stranger_whom_the_list_lacks() {
    let hiding = Profile {
        rewrites: |_, answer| {
            if let Some(listed) = answer.1.get_mut("Resources").and_then(Value::as_array_mut) {
                listed.retain(|resource| resource["userName"] != "root");
                answer.1["totalResults"] = listed.len().into();
            }
        },
        ..PLAIN
    };
    let Restored { site, bob, .. } = restored(hiding).await;
    site.mock.put("Users", &stranger("root"));
    site.world.purge(bob).await;
    repair(&site).await;
    assert!(!site.mock.named("root").is_null());
}

/// No resource of the new installation shows an `externalId`, so each might be the linked one under another name.
#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_sync_after_a_reinstall_leaves_the_first_user_and_group_alone() {
    let with_empty_address = json!({ "userName": "root", "externalId": null, "emails": [{ "value": "" }] });
    for root in [stranger("root"), with_empty_address, stranger("ada")] {
        let site = Imitated::new(PLAIN).await;
        let (world, mock) = (&site.world, &site.mock);
        let empty = mock.back_up();
        let ada = world.account("ada").await;
        world.deliver().await;
        world.join(world.group("Staff").await, ada).await;
        world.deliver().await;
        mock.restore(empty);
        mock.put("Users", &root);
        mock.put("Groups", &json!({ "displayName": "Admins", "members": [{ "value": "1" }] }));
        let firsts = || [mock.resources("Users").remove(0), mock.resources("Groups").remove(0)];
        let before = firsts();
        assert_eq!(repair(&site).await, ["Conflict Staff id", "Conflict ada id"]);
        assert_eq!(firsts(), before);
    }
}

#[tokio::test]
async fn a_sync_relinks_users_whose_ids_have_changed_places() {
    let site = Imitated::new(PLAIN).await;
    let mock = &site.mock;
    site.staff().await;
    let (mut ben, mut eve) = (mock.named("ben"), mock.named("eve"));
    std::mem::swap(&mut ben["id"], &mut eve["id"]);
    mock.put("Users", &ben);
    mock.put("Users", &eve);
    assert_eq!(repair(&site).await, ["Link ben", "Link eve", "Update Staff +ben -eve"]);
    assert_eq!((&mock.named("ben")["id"], mock.everything()), (&ben["id"], site.world.everything().await));
}

/// An attempt without a clear answer has invalidated each link.
#[tokio::test]
async fn without_external_ids_a_sync_keeps_the_links_of_changes_that_still_wait() {
    let (mock, is_down) = (Mock::new(WITHOUT_EXTERNAL_IDS), Arc::new(Mutex::new(false)));
    let (Behind::Script(script), fails) = (mock.behind(), Arc::clone(&is_down)) else { panic!("a script") };
    let failing = move |request: &Request| {
        if *fails.lock().unwrap() { ("502 Bad Gateway".into(), String::new()) } else { script(request) }
    };
    let site = Imitated::behind(Behind::Script(Arc::new(failing)), mock).await;
    let (([ada, _, eve], staff), world) = (site.staff().await, &site.world);
    *is_down.lock().unwrap() = true;
    let readdress = "update postrider_identity.email_addresses set address = 'new-' || address where account_id = $1";
    sqlx::query(readdress).bind(ada).execute(world.pool()).await.unwrap();
    world.change(ada, RENAME).await;
    world.change(eve, RENAME).await;
    world.act(async |connection, recorder| rename_group(connection, recorder, staff, "Crew").await).await;
    let subsystem = world.start().await;
    let count_retried = async || world.ends().await.iter().filter(|end| *end == "pending 502").count();
    eventually(SOON, "each change has met the outage", async || count_retried().await == 3).await;
    subsystem.shut_down().await;
    world.purge(eve).await;

    *is_down.lock().unwrap() = false;
    let found = repair(&site).await;
    let actions: Vec<&str> = found.iter().filter_map(|line| line.split(' ').next()).collect();
    assert_eq!(actions, ["Delete", "Update", "Update"], "{found:?}");
    assert_eq!(site.mock.everything(), world.everything().await);
}

#[tokio::test]
async fn a_user_who_is_renamed_at_the_destination_stays_linked_by_any_proof() {
    let showing_neither = Profile {
        rewrites: |_, answer| {
            remove_all(&mut answer.1, "externalId");
            remove_all(&mut answer.1, "emails");
        },
        gives_uuids: true,
        ..PLAIN
    };
    for (profile, address) in [(PLAIN, "other"), (WITHOUT_EXTERNAL_IDS, "ada"), (showing_neither, "other")] {
        let site = Imitated::new(profile).await;
        site.world.account("ada").await;
        site.world.deliver().await;
        let id = site.mock.named("ada")["id"].clone();
        site.mock.set("ada", "emails", json!([{ "value": format!("{address}@a.example") }]));
        site.mock.set("ada", "userName", json!("countess"));
        repair(&site).await;
        assert_eq!((&site.mock.named("ada")["id"], site.mock.resources("Users").len()), (&id, 1));
    }
}

#[tokio::test]
async fn a_takeover_that_is_not_yet_sent_keeps_its_links_in_the_next_sync() {
    let site = Imitated::new(PLAIN).await;
    let (world, mock) = (&site.world, &site.mock);
    mock.put("Users", &json!({ "userName": "ada", "externalId": "00u", "emails": [{ "value": "ada@a.example" }] }));
    mock.put("Groups", &json!({ "displayName": "Staff", "externalId": "00g" }));
    world.join(world.group("Staff").await, world.account("ada").await).await;
    let (connection, by) = (&mut world.database.connect().await, Operator::new("olga"));
    world.repair(&world.channel().compare(connection, site.destination, by, &mut |_| ()).await.unwrap()).await;
    repair(&site).await;
    assert_eq!(mock.everything(), world.everything().await);
}

#[tokio::test]
async fn without_external_ids_a_sync_deletes_a_removed_user_by_his_last_name_or_addresses() {
    let other_address = json!([{ "value": "ben@wiki.example" }]);
    for changes in [vec![("userName", json!("count"))], vec![("emails", other_address), ("userName", json!("BEN"))]] {
        let site = Imitated::new(WITHOUT_EXTERNAL_IDS).await;
        site.world.account("ada").await;
        let ben = site.world.account("ben").await;
        site.world.deliver().await;
        for (attribute, value) in changes {
            site.mock.set("ben", attribute, value);
        }
        site.world.purge(ben).await;
        repair(&site).await;
        assert_eq!(site.mock.everything(), site.world.everything().await);
    }
}

/// Postrider 0.9.0 cleared a link's digests after an attempt without a clear answer.
#[tokio::test]
async fn a_sync_reports_a_deletion_that_nothing_proves_and_cancels_only_one_whose_user_is_gone() {
    let site = Imitated::new(WITHOUT_EXTERNAL_IDS).await;
    let (([_, ben, eve], _), world) = (site.staff().await, &site.world);
    world.database.execute("update postrider_identity.scim_links set content = '{}'").await;
    site.mock.delete("Users", site.mock.named("eve")["id"].as_str().unwrap());
    world.purge(ben).await;
    world.purge(eve).await;
    let found = found(&world.compare(site.destination).await);
    assert!(found.iter().any(|line| line == "Conflict ben id"), "{found:?}");
    assert!(!found.iter().any(|line| line.starts_with("Delete")), "{found:?}");
    repair(&site).await;
    let failed = world.rows().await.into_iter().filter(|row| row.status == "failed");
    let failed: Vec<_> = failed.map(|row| (row.subject, row.last_error)).collect();
    assert_eq!(failed, [(Some(ben.to_string()), Some("access_remains".to_owned()))]);
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_sync_deletes_a_user_who_was_linked_and_removed_before_any_delivery() {
    for external_id in [Value::Null, json!("00u")] {
        let site = Imitated::new(PLAIN).await;
        let (world, mock) = (&site.world, &site.mock);
        site.staff().await;
        let emails = json!([{ "value": "bob@a.example" }]);
        mock.put("Users", &json!({ "userName": "bob", "externalId": external_id, "emails": emails }));
        let bob = world.account("bob").await;
        let (connection, by) = (&mut world.database.connect().await, Operator::new("olga"));
        world.repair(&world.channel().compare(connection, site.destination, by, &mut |_| ()).await.unwrap()).await;
        world.purge(bob).await;
        assert_eq!(repair(&site).await, ["Delete bob"]);
        assert!(mock.named("bob").is_null());
    }
}

#[tokio::test]
async fn a_sync_deletes_a_removed_user_who_has_another_id_by_now() {
    let site = Imitated::new(PLAIN).await;
    let (([.., eve], _), mock) = (site.staff().await, &site.mock);
    let mut moved = mock.named("eve");
    mock.delete("Users", moved["id"].as_str().unwrap());
    moved["id"] = json!("77");
    mock.put("Users", &moved);
    site.world.purge(eve).await;
    assert_eq!(repair(&site).await, ["Delete eve"]);
    assert_eq!(mock.everything(), site.world.everything().await);
}

/// Sends these addresses in place of the verified ones.
struct WithEmails(Value);

#[async_trait]
impl ProvisioningDirectory for WithEmails {
    async fn user(
        &self,
        connection: &mut PgConnection,
        destination: DestinationId,
        account: AccountId,
    ) -> Result<Option<ProvisionedUser>, sqlx::Error> {
        ReferenceDirectory.user(connection, destination, account).await
    }

    async fn user_attributes(
        &self,
        _: &mut PgConnection,
        _: DestinationId,
        _: AccountId,
    ) -> Result<Map<String, Value>, sqlx::Error> {
        Ok(Map::from_iter([("emails".into(), self.0.clone())]))
    }

    async fn group(
        &self,
        connection: &mut PgConnection,
        destination: DestinationId,
        group: GroupId,
    ) -> Result<Option<ProvisionedGroup>, sqlx::Error> {
        ReferenceDirectory.group(connection, destination, group).await
    }

    async fn accounts(
        &self,
        connection: &mut PgConnection,
        after: Option<AccountId>,
        limit: u32,
    ) -> Result<Vec<AccountId>, sqlx::Error> {
        ReferenceDirectory.accounts(connection, after, limit).await
    }

    async fn groups(
        &self,
        connection: &mut PgConnection,
        after: Option<GroupId>,
        limit: u32,
    ) -> Result<Vec<GroupId>, sqlx::Error> {
        ReferenceDirectory.groups(connection, after, limit).await
    }
}

#[tokio::test]
async fn without_external_ids_a_user_who_was_sent_with_another_address_or_none_stays_linked() {
    let alias = json!([{ "value": "alias@wiki.example" }]);
    for sent in [alias.clone(), json!([])] {
        let site = Imitated::new(WITHOUT_EXTERNAL_IDS).await;
        let (world, directory) = (&site.world, Arc::new(WithEmails(sent)));
        world.account("ada").await;
        let subsystem = world.start_over(directory.clone()).await;
        world.settled().await;
        subsystem.shut_down().await;
        site.mock.set("ada", "emails", alias.clone());
        let (scim, connection) = (world.channel_over(directory), &mut world.database.connect().await);
        let found = found(&scim.compare(connection, site.destination, None, &mut |_| ()).await.unwrap());
        assert!(!found.iter().any(|line| line.starts_with("Conflict") || line.starts_with("Restore")), "{found:?}");
    }
}

#[tokio::test]
async fn a_sync_after_a_reinstall_leaves_a_first_user_alone_who_shows_only_a_name() {
    let site = Imitated::new(PLAIN).await;
    let (mock, empty) = (&site.mock, site.mock.back_up());
    // Ada must get the first id.
    for name in ["ada", "ben"] {
        site.world.account(name).await;
        site.world.deliver().await;
    }
    mock.restore(empty);
    mock.put("Users", &json!({ "userName": "root" }));
    let root = mock.named("root");
    assert_eq!(repair(&site).await, ["Conflict ada id", "Restore ben"]);
    // Ben's user shows that the destination keeps an `externalId`.
    assert_eq!(repair(&site).await, ["Restore ada", "Unmanaged root"]);
    assert_eq!(mock.named("root"), root);
}

#[tokio::test]
async fn without_external_ids_a_respelled_group_is_proven_and_a_shortened_one_is_in_doubt() {
    let site = Imitated::new(WITHOUT_EXTERNAL_IDS).await;
    let names =
        [("Night Shift", "night-shift"), ("Research and Development", "Research and Develop"), ("Admins EU", "Admins")];
    for (ours, _) in names {
        site.world.group(ours).await;
    }
    site.world.deliver().await;
    for (ours, theirs) in names {
        site.mock.set(ours, "displayName", json!(theirs));
    }
    let mut found = repair(&site).await;
    found.retain(|line| !line.starts_with("Update"));
    assert_eq!(found, ["Conflict Admins EU id", "Conflict Research and Development id"]);
    assert_eq!(site.mock.resources("Groups").len(), 3);
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_refused_read_of_a_shared_id_fails_the_delivery_and_deletes_no_link() {
    let refusing = Profile {
        rewrites: |request, answer| {
            if request.method == "GET" && request.target.starts_with("/v2/Users/") {
                *answer = ("400 Bad Request".into(), Value::Null);
            }
        },
        ..PLAIN
    };
    let Restored { site, .. } = restored(refusing).await;
    let eve = add_eve_with_shared_id(&site).await;
    site.world.change(eve, RENAME).await;
    site.world.deliver().await;
    assert_eq!((count_shared_ids(&site).await, site.world.ends().await.pop().unwrap()), (1, "failed 400".to_owned()));
    repair(&site).await;
    assert_eq!(site.mock.everything(), site.world.everything().await);
}

#[tokio::test]
async fn only_an_attempt_that_holds_its_delivery_unlinks_a_reused_id_and_warns() {
    let logs = Captured::default();
    let _guard = logs.everything_of_ours();
    let Restored { site, bob, .. } = restored(PLAIN).await;
    let world = &site.world;
    let eve = world.account("eve").await;
    let state = async || {
        let has_link = "select exists (select from postrider_identity.scim_links where subject = $1)";
        let has_link: bool = sqlx::query_scalar(has_link).bind(bob).fetch_one(world.pool()).await.unwrap();
        let parts = ["WARN", "After a restore of the destination", &site.destination.to_string()];
        (has_link, logs.text().lines().filter(|line| parts.iter().all(|part| line.contains(part))).count())
    };
    attempt(world, &world.channel(), site.destination, Subject::User(eve)).await;
    assert_eq!((&site.mock.named("eve")["id"], state().await), (&json!("3"), (true, 0)));
    world.deliver().await;
    assert_eq!(state().await, (false, 1));
}

/// The group's link and its wanted ids are the same before and after.
#[tokio::test]
async fn a_member_leaves_a_group_although_a_lost_member_has_her_id() {
    let Restored { site, owners, .. } = restored(PLAIN).await;
    let eve = add_eve_with_shared_id(&site).await;
    let join = "insert into postrider_identity.group_members (group_id, account_id) values ($1, $2)";
    sqlx::query(join).bind(owners).bind(eve).execute(site.world.pool()).await.unwrap();
    site.mock.set("Owners", "members", site.users(&["eve"]));
    assert!(site.world.leave(owners, eve).await);
    site.world.deliver().await;
    assert_eq!(site.mock.members("Owners"), [""; 0]);
}
