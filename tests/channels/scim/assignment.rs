//! A destination that is assigned groups gets only those and their members.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use postrider::channels::scim::{ChangeMethod, DestinationSettings};
use postrider::internal::diagnosis::read_status;
use postrider::receivers::{AccessChange, ReceiverError};
use serde_json::json;

use crate::scim::fixture::SOON;
use crate::scim::mock::PLAIN;
use crate::scim::site::{Site, reply};
use support::eventually;

/// The destination is Acme's. Ada and Uli work there, and Gus works at Globex.
pub async fn two_tenants() -> Site {
    let site = Site::new(PLAIN).await;
    call(&site, "put_group('acme', 'Acme'); put_group('sales', 'Sales'); put_group('globex', 'Globex')").await;
    site.world.assign(site.destination, &["acme", "sales"]).await;
    for (who, group) in [("ada", "acme"), ("uli", "acme"), ("gus", "globex")] {
        call(&site, &format!("{}; put_member('{group}', 'id-{who}')", person(who, who))).await;
    }
    site.world.deliver().await;
    site
}

pub fn person(who: &str, user_name: &str) -> String {
    format!("put_account('id-{who}', '{user_name}', '{user_name}@a.example')")
}

/// Calls Postrider's functions in one transaction.
pub async fn call(site: &Site, calls: &str) {
    site.world.database.execute(&to_sql(calls)).await;
}

fn to_sql(calls: &str) -> String {
    calls.split("; ").map(|call| format!("select postrider.{call};")).collect()
}

fn is_active(site: &Site, name: &str) -> bool {
    site.mock.named(name)["active"].as_bool().unwrap()
}

/// The requests since the last look.
fn heard(site: &Site) -> String {
    site.front.requests().iter().map(|request| format!("{} {}\n", request.line(), request.body)).collect()
}

fn with_groups(groups: &[&str], confirmed: AccessChange) -> DestinationSettings {
    let mut settings = DestinationSettings::default();
    settings.groups = Some(groups.iter().map(|id| (*id).to_owned()).collect());
    settings.confirmed = confirmed;
    settings
}

#[tokio::test]
async fn nothing_about_another_tenant_is_recorded_or_sent() {
    let site = two_tenants().await;
    let before = site.world.rows().await.len();
    call(&site, &format!("{}; put_group('globex', 'Globex Ltd')", person("gus", "gustav"))).await;
    call(&site, "put_account('id-gus', 'gustav', active => false)").await;
    assert_eq!(site.world.rows().await.len(), before);

    assert_eq!(site.world.sync(site.destination).await.recorded, 0);
    assert_eq!(site.world.compare(site.destination).await.differences.len(), 0);
    call(&site, "remove_account('id-gus'); remove_group('globex')").await;
    site.world.deliver().await;

    let heard = heard(&site);
    assert!(heard.contains("id-ada") && !heard.contains("gus") && !heard.to_lowercase().contains("globex"), "{heard}");
    assert_eq!(site.mock.members("Acme"), ["ada", "uli"]);
}

#[tokio::test]
async fn a_leaver_is_disabled_gets_no_later_change_and_returns_up_to_date() {
    for method in [ChangeMethod::Patch, ChangeMethod::Put] {
        let site = two_tenants().await;
        site.pin(method).await;
        call(&site, &format!("remove_member('acme', 'id-uli'); {}", person("uli", "ulrike"))).await;
        site.world.deliver().await;
        assert!(!is_active(&site, "uli"));
        assert_eq!(site.mock.members("Acme"), ["ada"]);

        assert_eq!(site.world.sync(site.destination).await.recorded, 0);
        assert_eq!(site.world.compare(site.destination).await.differences.len(), 0);
        assert!(!heard(&site).contains("ulrike"));

        call(&site, "put_member('sales', 'id-uli')").await;
        site.world.deliver().await;
        assert!(is_active(&site, "ulrike"));
        assert_eq!(site.mock.members("Sales"), ["ulrike"]);
    }
}

#[tokio::test]
async fn a_leaver_is_still_deleted_with_her_account() {
    let site = two_tenants().await;
    for calls in ["remove_member('acme', 'id-uli')", "remove_account('id-uli')"] {
        call(&site, calls).await;
        site.world.deliver().await;
    }
    assert!(site.mock.named("uli").is_null());
}

#[tokio::test]
async fn a_move_between_two_assigned_groups_disables_nobody() {
    let site = two_tenants().await;
    heard(&site);
    call(&site, "remove_member('acme', 'id-uli'); put_member('sales', 'id-uli')").await;
    site.world.deliver().await;
    assert!(!heard(&site).contains("active"));
    assert_eq!(site.mock.members("Sales"), ["uli"]);
}

#[tokio::test]
async fn concurrent_removals_from_two_groups_end_the_access_and_do_not_wait_for_each_other() {
    let site = two_tenants().await;
    call(&site, "put_member('sales', 'id-uli')").await;
    site.world.deliver().await;

    let mut hosts = Vec::new();
    for group in ["acme", "sales"] {
        let mut host = site.world.pool().begin().await.unwrap();
        let removal = format!("set local lock_timeout = '5s'; select postrider.remove_member('{group}', 'id-uli')");
        sqlx::raw_sql(sqlx::AssertSqlSafe(removal)).execute(&mut *host).await.unwrap();
        hosts.push(host);
    }
    for (host, stays_active) in hosts.into_iter().zip([true, false]) {
        host.commit().await.unwrap();
        site.world.deliver().await;
        assert_eq!(is_active(&site, "uli"), stays_active);
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn an_open_transaction_about_one_leaver_holds_up_no_other() {
    let site = two_tenants().await;
    call(&site, "remove_member('acme', 'id-ada'); remove_member('acme', 'id-uli')").await;
    let mut host = site.world.pool().begin().await.unwrap();
    sqlx::raw_sql(sqlx::AssertSqlSafe(to_sql(&person("ada", "adele")))).execute(&mut *host).await.unwrap();

    let subsystem = site.world.start().await;
    eventually(SOON, "Uli is disabled", async || !is_active(&site, "uli")).await;
    host.rollback().await.unwrap();
    site.world.settled().await;
    subsystem.shut_down().await;
    assert!(!is_active(&site, "ada"));
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn without_its_groups_a_destination_gets_nobody_even_if_their_ids_are_used_again() {
    let site = two_tenants().await;
    call(&site, "remove_group('acme'); remove_group('sales')").await;
    call(&site, "put_group('acme', 'Another Acme'); put_member('acme', 'id-gus')").await;
    site.world.deliver().await;

    assert!(!is_active(&site, "ada") && !is_active(&site, "uli"));
    let heard = heard(&site);
    assert!(!heard.contains("gus") && !heard.contains("Another"), "{heard}");
    assert!(site.mock.resources("Groups").iter().all(|group| group["members"].as_array().is_none_or(Vec::is_empty)));

    let status = read_status(&mut site.world.database.connect().await, None, None).await.unwrap();
    let note = status.access.notes_on_groups().concat();
    assert!(note.contains("Nobody is sent to the SCIM destination “app”"), "{note}");
}

#[tokio::test]
async fn new_groups_of_a_filled_destination_need_a_confirmation_of_their_numbers() {
    let site = two_tenants().await;
    for confirmed in [AccessChange::default(), AccessChange::new(1, 1), AccessChange::new(0, 2)] {
        let refusal = site.world.change_destination(site.destination, with_groups(&["globex"], confirmed)).await;
        assert!(matches!(refusal, Err(ReceiverError::Unconfirmed(change)) if change == AccessChange::new(1, 2)));
    }

    let settings = with_groups(&["globex"], AccessChange::new(1, 2));
    site.world.change_destination(site.destination, settings).await.unwrap();
    site.world.deliver().await;
    assert_eq!(["ada", "uli", "gus"].map(|name| is_active(&site, name)), [false, false, true]);
    assert_eq!((site.mock.members("Acme").len(), site.mock.members("Globex").len()), (0, 1));
}

#[tokio::test]
async fn a_destination_that_had_everyone_keeps_only_the_members_and_can_get_everyone_again() {
    let site = Site::new(PLAIN).await;
    call(&site, &format!("{}; {}; {}", person("ada", "ada"), person("uli", "uli"), person("gus", "gus"))).await;
    call(&site, "put_group('acme', 'Acme'); put_member('acme', 'id-ada'); put_member('acme', 'id-uli')").await;
    site.world.deliver().await;

    site.world.assign(site.destination, &["acme"]).await;
    site.world.deliver().await;
    call(&site, &format!("remove_member('acme', 'id-uli'); {}", person("eve", "eve"))).await;
    site.world.deliver().await;
    assert_eq!(["ada", "uli", "gus"].map(|name| is_active(&site, name)), [true, false, false]);
    assert!(site.mock.named("eve").is_null());

    site.world.assign(site.destination, &[]).await;
    site.world.deliver().await;
    assert!(["ada", "uli", "gus", "eve"].iter().all(|name| is_active(&site, name)));
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_repair_disables_a_leaver_whom_the_destination_has_enabled_again() {
    let site = two_tenants().await;
    call(&site, "remove_member('acme', 'id-uli')").await;
    site.world.deliver().await;

    site.mock.set("uli", "active", json!(true));
    site.world.repair(&site.world.compare(site.destination).await).await;
    site.world.deliver().await;
    assert!(!is_active(&site, "uli"));
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_new_member_gets_the_name_that_a_leaver_has_given_up() {
    let site = two_tenants().await;
    call(&site, &format!("remove_member('acme', 'id-uli'); {}", person("uli", "ulrike"))).await;
    site.world.deliver().await;

    call(&site, "put_account('id-eve', 'uli', 'eve@a.example'); put_member('acme', 'id-eve')").await;
    site.world.deliver().await;
    assert_eq!(site.mock.named("uli")["externalId"], "id-eve");
    assert!(!heard(&site).contains("ulrike"));
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_leaver_whose_account_could_not_be_linked_is_still_disabled() {
    for leaving in ["remove_member('acme', 'id-eve')", "remove_account('id-eve')"] {
        let site = two_tenants().await;
        site.mock.put("Users", &json!({ "userName": "eve", "externalId": "id-eve", "active": true }));
        let is_refusing = Arc::new(AtomicBool::new(true));
        let refuses = Arc::clone(&is_refusing);
        site.take_up(move |_, _| refuses.load(Ordering::Relaxed).then(|| reply("409 Conflict", "{}")));
        call(&site, &format!("{}; put_member('acme', 'id-eve')", person("eve", "eve"))).await;
        site.world.deliver().await;

        is_refusing.store(false, Ordering::Relaxed);
        call(&site, leaving).await;
        site.world.deliver().await;
        assert_ne!(site.mock.named("eve")["active"], true, "{leaving}: {:?}", site.world.ends().await);
    }
}

#[tokio::test]
async fn a_sync_disables_a_leaver_whose_creation_had_no_answer() {
    let site = two_tenants().await;
    // As if Gus had joined and left during an outage, and his deliveries had expired.
    site.mock.put("Users", &json!({ "userName": "gus", "externalId": "id-gus", "active": true }));
    let noted = "insert into postrider_identity.scim_creations (destination_id, subject, sent_at)
                 select d.id, postrider.account_id('id-gus'), now() - interval '1 day'
                   from postrider_identity.scim_destinations d";
    site.world.database.execute(noted).await;

    site.world.sync(site.destination).await;
    site.world.deliver().await;
    assert!(!is_active(&site, "gus"));
}

#[tokio::test]
async fn a_failed_connection_is_no_reason_to_search_for_a_stranger() {
    let site = Site::new(PLAIN).await;
    call(&site, &format!("{}; put_group('acme', 'Acme')", person("gus", "gus"))).await;
    let tried = "update postrider.deliveries
                    set attempt = 1, history = postrider.with_attempt(
                            history => null, attempt => 1, took => 5, outcome => 'retried', replica => '0a1b2c3d',
                            error => 'connection', code => null)";
    site.world.database.execute(tried).await;

    site.world.assign(site.destination, &["acme"]).await;
    site.world.deliver().await;
    assert!(!heard(&site).contains("gus"));
}

#[tokio::test]
async fn a_leaver_whose_disabling_fails_is_named() {
    let site = two_tenants().await;
    site.answer(|request| request.method != "GET" && request.target.contains("/Users/"), "403 Forbidden");
    call(&site, "remove_member('acme', 'id-uli')").await;
    site.world.deliver().await;

    let status = read_status(&mut site.world.database.connect().await, None, None).await.unwrap();
    assert_eq!(Vec::from_iter(status.access.holders().map(|holder| holder.who.as_str())), ["the user “uli”"]);
}

#[tokio::test]
async fn an_unknown_group_and_an_empty_list_are_refused() {
    let site = two_tenants().await;
    for (groups, words) in [(&["acme", "acne"][..], "no group with the id \"acne\""), (&[], "at least one group")] {
        let refusal =
            site.world.change_destination(site.destination, with_groups(groups, AccessChange::default())).await;
        assert!(refusal.unwrap_err().to_string().contains(words));
    }
}

#[tokio::test]
async fn a_group_and_its_members_from_rust_are_assigned_by_the_uuid() {
    let site = Site::new(PLAIN).await;
    let staff = site.world.group("Staff").await;
    site.world.assign(site.destination, &[&staff.to_string()]).await;
    let ada = site.world.account("ada").await;
    let gus = site.world.account("gus").await;
    site.world.join(staff, ada).await;
    site.world.deliver().await;
    assert_eq!(site.mock.members("Staff"), ["ada"]);

    site.world.purge(ada).await;
    site.world.purge(gus).await;
    site.world.deliver().await;
    assert!(site.mock.resources("Users").is_empty());
    assert!(site.world.rows().await.iter().all(|row| row.subject != Some(gus.to_string())));
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_change_between_a_leaving_and_a_rejoining_reaches_a_member_without_a_link() {
    let site = two_tenants().await;
    call(&site, "put_account('id-eve', 'eve', active => false); put_member('acme', 'id-eve')").await;
    site.world.deliver().await;

    let enable = "put_account('id-eve', 'eve', active => true)";
    call(&site, &format!("remove_member('acme', 'id-eve'); {enable}; put_member('acme', 'id-eve')")).await;
    site.world.deliver().await;
    assert!(is_active(&site, "eve"));
}

#[tokio::test]
async fn at_repeatable_read_a_disabling_cannot_miss_a_new_membership() {
    let site = two_tenants().await;
    let mut host = site.world.pool().begin_with("begin isolation level repeatable read").await.unwrap();
    sqlx::raw_sql("select 1").execute(&mut *host).await.unwrap();
    call(&site, "put_member('acme', 'id-gus')").await;

    let disable = sqlx::raw_sql("select postrider.put_account('id-gus', 'gus', active => false)");
    let error = disable.execute(&mut *host).await.unwrap_err();
    assert_eq!(error.as_database_error().unwrap().code().unwrap(), "40001");
}

#[tokio::test]
async fn an_overdue_change_of_the_groups_is_reported() {
    let site = two_tenants().await;
    site.world.assign(site.destination, &["globex"]).await;
    let connection = &mut site.world.database.connect().await;
    assert!(!read_status(connection, None, None).await.unwrap().access.needs_action());

    site.world.database.execute("update postrider.deliveries set created_at = now() - interval '3 min'").await;
    let access = read_status(connection, None, None).await.unwrap().access;
    assert!(access.needs_action() && access.notes_on_groups().concat().contains("may still have access"));
}

#[tokio::test]
async fn the_groups_of_several_destinations_can_change_at_once() {
    let site = two_tenants().await;
    let other = site.world.destination("other", &site.front.url()).await;
    for groups in [["acme"], ["globex"], ["sales"]] {
        tokio::join!(site.world.assign(site.destination, &groups), site.world.assign(other, &groups));
    }
    let assigned = "select string_agg(group_external_id, ' ') from postrider_identity.scim_assignments";
    assert_eq!(site.world.database.scalar::<String>(assigned).await, "sales sales");
}
