//! A call waits only for a transaction that names the same person or changes the same thing (guarantee 8). The section "Locks" of
//! docs/sql.md sums this up for hosts.

mod overlap;

use std::collections::BTreeSet;
use std::time::Duration;

use postrider::identity::send_announcement;
use postrider::queue::{self, Waiting};
use postrider_actors::DeliveryId;
use sqlx::{AssertSqlSafe, Connection, PgConnection};

use crate::identity::fixture::IdentityFixture;
use crate::queue::by_hand::name;
use crate::queue::harness::operator;
use support::eventually;
use support::sql::try_execute;

pub const SITE: &str = include_str!("site.sql");

/// Each public call, with the things that it locks. Two calls may wait for each other only if they share one.
const CALLS: [(&str, &[&str]); 22] = [
    ("send_mail('{ada@rcpt.example}', 'Hi', 'Hello')", &[]),
    ("send_email('ada@rcpt.example', 'address_added', '{\"handle\": \"ada\", \"page\": \"https://id.example\"}')", &[]),
    ("send_webhook('acme', 'a.b', '{}')", &[]),
    ("log_out('ada', 'session')", &[]),
    ("log_out_client('shop', 'https://shop.example/out', 'ada')", &[]),
    ("enqueue('letters', 'ada', 'home', '1')", &[]),
    ("results(postrider.last_delivery_ids())", &[]),
    ("send_webhook('globex', 'a.b', '{}')", &["ordered endpoint"]),
    ("tell_streams('session-revoked', 'ada')", &["subject at a stream"]),
    ("enqueue('letters', 'ada', 'home', '1', ordering_key => 'k')", &["ordering key"]),
    ("send_mail('{ada@rcpt.example}', 'Code', '2', dedup_key => 'code')", &["waiting mail"]),
    ("send_mail('{ada@rcpt.example}', 'Code', '2', dedup_key => 'code', replace => true)", &["waiting mail"]),
    ("put_account('bob', 'bob', 'bob@rcpt.example', 'Bob')", &["bob"]),
    ("put_account('bob', 'robert', 'bob@rcpt.example')", &["bob", "bob's name"]),
    ("set_announcements('bob', false)", &["bob's name"]),
    ("wants_announcements('bob')", &[]),
    ("put_group('cooks', 'chefs')", &["cooks"]),
    ("put_member('cooks', 'bob')", &["bob", "cooks"]),
    ("remove_member('bakers', 'ada')", &["bakers", "ada as a baker"]),
    ("remove_group('bakers')", &["bakers", "bakers' name"]),
    ("remove_account('cy')", &["cy", "cy's name", "bakers"]),
    ("erase('ada')", &["ada", "ada's name", "bakers", "waiting mail"]),
];

/// Calls that change nothing, in the same way.
const UNCHANGED: [(&str, &[&str]); 5] = [
    ("put_account('ada', 'ada', 'ada@rcpt.example')", &["ada"]),
    ("put_group('bakers', 'bakers')", &[SHARED]),
    ("put_member('bakers', 'ada')", &["ada", "ada as a baker", SHARED]),
    ("put_member('bakers', 'cy')", &["cy", SHARED]),
    ("remove_member('cooks', 'ada')", &[]),
];

/// Calls that change nothing do not wait for each other because of this lock.
const SHARED: &str = "bakers' name";

/// An operator's acts, in the same way. An announcement keeps its accounts from being renamed or removed.
const ACTS: [(&str, &[&str]); 8] = [
    ("hold an owner", &[]),
    ("release an owner", &[]),
    ("hold a channel", &[]),
    ("make due", &[]),
    ("change an endpoint", &[]),
    ("cancel a mail", &["waiting mail"]),
    ("cancel a webhook", &["ordered endpoint"]),
    ("announce", &["ada's name", "bob's name", "cy's name"]),
];

async fn until_somebody_waits(world: &IdentityFixture) {
    let waits =
        "select exists (select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock')";
    let waits = async || sqlx::query_scalar(waits).fetch_one(world.pool()).await.unwrap();
    eventually(Duration::from_secs(60), "a session waits", waits).await;
}

async fn act(world: &IdentityFixture, transaction: &mut PgConnection, act: &str) {
    let (webhook, endpoint, by) = (&name("webhook"), "00000000-0000-0000-0000-000000000002", &operator());
    let waiting = async |channel| {
        let id = sqlx::query_scalar("select id from postrider.deliveries where channel = $1").bind(channel);
        DeliveryId::from_uuid(id.fetch_one(world.pool()).await.unwrap())
    };
    match act {
        "hold an owner" => assert!(queue::hold(transaction, webhook, endpoint, by).await.unwrap()),
        "release an owner" => {
            queue::hold(&mut world.connect().await, webhook, endpoint, by).await.unwrap();
            assert!(queue::release(transaction, webhook, endpoint, by).await.unwrap());
        }
        "hold a channel" => assert!(queue::hold_channel(transaction, &name("email"), by).await.unwrap()),
        "make due" => _ = queue::make_all_due(transaction, webhook, None, Waiting::All, by).await.unwrap(),
        "change an endpoint" => {
            try_execute(transaction, "update postrider.webhook_endpoints set url = url || '/new'").await.unwrap()
        }
        "cancel a mail" => queue::cancel(transaction, waiting("email").await, by).await.unwrap(),
        "cancel a webhook" => queue::cancel(transaction, waiting("webhook").await, by).await.unwrap(),
        "announce" => {
            _ = send_announcement(transaction, &world.recorder, world.draft(true).await, &mut |_| ()).await.unwrap()
        }
        call => try_execute(transaction, &format!("select postrider.{call}")).await.unwrap(),
    }
}

#[tokio::test]
async fn a_call_waits_only_for_a_transaction_that_has_locked_the_same_thing() {
    let world = IdentityFixture::new().await;
    let (first, second) = (&mut world.connect().await, &mut world.connect().await);
    try_execute(first, SITE).await.unwrap();
    try_execute(second, "set lock_timeout = '50ms'").await.unwrap();
    let (mut unexpected, mut met) = (Vec::new(), BTreeSet::new());
    for (open, locked) in CALLS.into_iter().chain(ACTS).chain(UNCHANGED) {
        let mut transaction = first.begin().await.unwrap();
        act(&world, &mut transaction, open).await;
        for (call, needed) in CALLS.into_iter().chain(UNCHANGED) {
            let answer = try_execute(second, &format!("begin; select postrider.{call}")).await;
            try_execute(second, "rollback").await.unwrap();
            let Err(error) = answer else { continue };
            assert_eq!(error.as_database_error().unwrap().code().unwrap(), "55P03", "{call}: {error}");
            let mut shared: Vec<_> = needed.iter().filter(|thing| locked.contains(thing)).collect();
            if UNCHANGED.contains(&(open, locked)) && UNCHANGED.contains(&(call, needed)) {
                shared.retain(|thing| **thing != SHARED);
            }
            unexpected.extend(shared.is_empty().then(|| format!("{call} waits for {open}")));
            met.extend(shared);
        }
        transaction.rollback().await.unwrap();
    }
    assert!(unexpected.is_empty(), "{}", unexpected.join("\n"));
    assert_eq!(
        met,
        CALLS.iter().flat_map(|(_, things)| *things).collect(),
        "the list names locks that nothing waits for"
    );
}

/// The removal begins after each of the login's calls in turn. With two destinations, each group has two keys.
#[tokio::test]
async fn a_login_that_changes_its_groups_in_sorted_order_does_not_deadlock_with_a_removal() {
    let joins = ["bakers", "cooks", "millers", "weavers"].map(|group| format!("put_member('{group}', 'bob')"));
    let unchanged = "put_account('cy', 'cy', 'cy@rcpt.example'), postrider.";
    let others = ["remove_member('bakers', 'cy')", "put_group('bakers', 'Bakers')", "remove_group('bakers')"];
    let others = others.map(|call| [format!("{unchanged}{call}"), "put_member('cooks', 'cy')".to_owned()]);
    let ends_a_group = ["put_member('bakers', 'bob')", "remove_group('cooks')"].map(str::to_owned);
    let world = IdentityFixture::new().await;
    let (login, removal) = (&mut world.connect().await, &mut world.connect().await);
    try_execute(login, SITE).await.unwrap();
    try_execute(login, "select postrider.put_member(external_id, 'ada') from postrider_identity.groups").await.unwrap();
    for (calls, removed) in
        others.iter().map(|calls| (&calls[..], "cy")).chain([(&joins[..], "ada"), (&ends_a_group[..], "ada")])
    {
        for before in 1..calls.len() {
            let select =
                |calls: &[String]| calls.iter().map(|call| format!("select postrider.{call};")).collect::<String>();
            try_execute(login, &format!("begin; {}", select(&calls[..before]))).await.unwrap();
            let remove = format!("begin; select postrider.remove_account('{removed}'); rollback");
            let rest = async {
                until_somebody_waits(&world).await;
                try_execute(login, &format!("{} rollback", select(&calls[before..]))).await
            };
            tokio::try_join!(try_execute(removal, &remove), rest).unwrap();
        }
    }
}

#[tokio::test]
async fn a_call_that_would_change_nothing_undoes_a_change_that_commits_meanwhile() {
    let world = IdentityFixture::new().await;
    let (first, second) = (&mut world.connect().await, &mut world.connect().await);
    try_execute(first, SITE).await.unwrap();
    let enable = "put_account('ada', 'ada', 'ada@rcpt.example', active => true)";
    for (change, call) in [
        ("put_account('ada', 'ada', 'ada@rcpt.example', active => false)", enable),
        ("put_account('ada', 'ada', 'new@rcpt.example')", UNCHANGED[0].0),
        ("remove_member('bakers', 'ada')", UNCHANGED[2].0),
        ("remove_group('bakers')", UNCHANGED[1].0),
    ] {
        try_execute(first, &format!("begin; select postrider.{change}")).await.unwrap();
        let call =
            sqlx::query_scalar::<_, bool>(AssertSqlSafe(format!("select postrider.{call}"))).fetch_one(&mut *second);
        let commit = async {
            until_somebody_waits(&world).await;
            try_execute(first, "commit").await
        };
        assert!(tokio::try_join!(call, commit).unwrap().0, "{change}");
    }
}

/// A host may write its own rows after the calls, and rely on these locks until then. To Postrider, that looks like a job that
/// copies all accounts, so such a job cannot be spared the locks.
#[tokio::test]
async fn a_transaction_locks_its_second_account_too_even_if_that_is_unchanged() {
    let world = IdentityFixture::new().await;
    let host = &mut world.connect().await;
    let other = &mut world.connect().await;
    try_execute(host, SITE).await.unwrap();
    let put_ada = format!("select postrider.{}", UNCHANGED[0].0);
    try_execute(host, &format!("begin; select postrider.put_account('bob', 'bob', 'bob@rcpt.example'); {put_ada}"))
        .await
        .unwrap();
    let commit = async {
        until_somebody_waits(&world).await;
        try_execute(host, "commit").await
    };
    tokio::try_join!(try_execute(other, &put_ada), commit).unwrap();
}
