//! The record of an off-boarding: the entries that outlive the deliveries, and what each delivery says that it did.

use postrider::channels::scim::resend;
use postrider::identity::ReferenceDirectory;
use postrider::internal::diagnosis::DeliveryDetails;
use postrider::internal::history::{self, ActionFilter};
use postrider::internal::search::{Criteria, Criterion, interpret};

use crate::scim::assignment::{call, person, two_tenants};
use crate::scim::site::{HIDDEN_ACTIVE, Site, is_change};

/// The entries about an account, the oldest first, read in pages of one.
async fn entries(site: &Site, account: &str) -> Vec<String> {
    let mut filter = ActionFilter::default();
    filter.about = Some(account.to_owned());
    let connection = &mut site.world.database.connect().await;

    let mut found = Vec::new();
    let mut after = None;
    loop {
        let page = history::read_page(connection, &filter, after, 1).await.unwrap();
        found.extend(page.actions.iter().map(|entry| format!("{} ({})", entry.words, entry.payload["evidence"])));
        after = page.next;
        if after.is_none() {
            found.reverse();
            return found;
        }
    }
}

async fn call_and_deliver(site: &Site, calls: &str) {
    call(site, calls).await;
    site.world.deliver().await;
}

#[tokio::test]
async fn each_end_of_access_outlives_the_deliveries_and_an_erasure() {
    let site = two_tenants().await;
    call_and_deliver(&site, "put_member('sales', 'id-uli')").await;
    call_and_deliver(&site, "remove_member('acme', 'id-uli')").await;
    call_and_deliver(&site, "put_account('id-uli', 'uli', 'uli@a.example', active => false)").await;
    call_and_deliver(&site, "remove_group('sales')").await;
    call_and_deliver(&site, "erase(account => 'id-uli')").await;
    call(&site, "erase(account => 'id-uli', address => 'uli@a.example')").await;

    let expected = [
        "removed the account id-uli from the group acme at app (\"read_back\")",
        "disabled the account id-uli at app (\"read_back\")",
        "removed the account id-uli from the group sales at app (\"read_back\")",
        "deleted the account id-uli at app (\"read_back\")",
    ];
    assert_eq!(entries(&site, "id-uli").await, expected);
    assert_eq!(entries(&site, "id-ada").await, [""; 0]);
    let stored = "select string_agg(payload::text, '') from postrider.events where kind = 'access_ended'";
    let stored: String = site.world.database.scalar(stored).await;
    assert!(!stored.contains('@') && !stored.contains("\"uli\""), "{stored}");
}

#[tokio::test]
async fn an_end_that_no_read_shows_is_only_believed() {
    let site = Site::new(HIDDEN_ACTIVE).await;
    call_and_deliver(&site, &person("uli", "uli")).await;
    call_and_deliver(&site, "put_account('id-uli', 'uli', active => false)").await;
    assert_eq!(entries(&site, "id-uli").await, ["disabled the account id-uli at app (\"believed\")"]);
}

#[tokio::test]
async fn a_refused_revocation_leaves_no_entry() {
    let site = two_tenants().await;
    site.answer(is_change, "403 Forbidden");
    call_and_deliver(&site, "remove_member('acme', 'id-uli')").await;
    assert_eq!(entries(&site, "id-uli").await, [""; 0]);
}

#[tokio::test]
async fn an_id_that_is_an_address_finds_its_entry_and_is_not_stored() {
    let site = two_tenants().await;
    call_and_deliver(&site, "put_account('eve@a.example', 'eve'); put_member('acme', 'eve@a.example')").await;
    call_and_deliver(&site, "put_account('eve@a.example', 'eve', active => false)").await;
    let found = entries(&site, "eve@a.example").await;
    assert!(found.len() == 1 && found[0].starts_with("disabled") && !found[0].contains("eve"), "{found:?}");
}

#[tokio::test]
async fn each_delivery_says_what_it_did() {
    let site = Site::new(crate::scim::mock::PLAIN).await;
    for (calls, expected) in [
        (person("uli", "uli").as_str(), "created the user"),
        (&person("uli", "ulrike"), "updated the user"),
        ("put_group('acme', 'Acme'); put_member('acme', 'id-uli')", "added members to the group"),
        ("remove_member('acme', 'id-uli')", "removed members from the group"),
        ("put_account('id-uli', 'uli', null, active => false)", "updated and disabled the user"),
        ("put_account('id-uli', 'uli', active => true)", "enabled the user"),
        ("remove_account('id-uli')", "deleted the user"),
    ] {
        let before = site.world.rows().await.len();
        call_and_deliver(&site, calls).await;
        let ids = Vec::from_iter(site.world.rows().await[before..].iter().map(|row| row.id));
        let details = DeliveryDetails::read_all(&mut site.world.database.connect().await, &ids).await.unwrap();
        let done = Vec::from_iter(details.iter().filter_map(DeliveryDetails::done_in_words));
        assert!(done.len() == 1 && done[0].trim_start_matches("created and ") == expected, "{calls}: {done:?}");
    }
}

#[tokio::test]
async fn the_id_of_an_account_finds_its_deliveries_in_every_channel_and_no_others() {
    let site = two_tenants().await;
    let calls = "log_out_client('shop', 'https://shop.example/out', subject => 'id-uli');
                 log_out_client('shop', 'https://shop.example/out', subject => 'id-ada');
                 send_mail(array['old@a.example'], 'Bye', 'Text', account => 'id-uli');
                 send_mail(array['uli@a.example'], 'Hello', 'Text');
                 send_mail(array['ada@a.example'], 'Hello', 'Text')";
    call(&site, &Vec::from_iter(calls.split_whitespace()).join(" ")).await;

    let connection = &mut site.world.database.connect().await;
    let meanings = interpret(connection, "id-uli").await.unwrap();
    assert_eq!(Vec::from_iter(meanings.iter().map(ToString::to_string)), ["account “id-uli”"]);

    let criteria = Criteria::default().with([(Criterion::Account, Some("id-uli"))]);
    let page = criteria.build_search(connection).await.unwrap().page(connection, None, 100).await.unwrap();
    let mut channels = Vec::from_iter(page.rows.iter().map(|row| row.channel.as_str()));
    channels.sort_unstable();
    channels.dedup_by(|one, other| *one == "scim" && *other == "scim");
    assert_eq!(channels, ["backchannel_logout", "email", "email", "scim"]);
}

#[tokio::test]
async fn a_resend_adds_no_entry_for_a_user_who_was_disabled_already() {
    let site = two_tenants().await;
    call_and_deliver(&site, "put_account('id-uli', 'uli', active => false)").await;
    let connection = &mut site.world.database.connect().await;
    resend(connection, &site.world.recorder, &ReferenceDirectory, site.destination, &mut |_| ()).await.unwrap();
    site.world.deliver().await;
    assert_eq!(entries(&site, "id-uli").await.len(), 1);
}
