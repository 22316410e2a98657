//! Many changes of one subject cost a few attempts.

use postrider::channels::Scim;
use postrider::queue::audit;
use postrider_actors::{AuditPolicy, ChannelPolicy};

use crate::scim::fixture::{Imitated, SOON, ScimFixture};
use crate::scim::mock::PLAIN;
use support::eventually;

/// The deliveries about groups that have ended by an attempt.
const ATTEMPTED: &str = "select count(*) from postrider.deliveries
                          where payload #>> '{subject,kind}' = 'group' and attempt > 0 and status <> 'pending'";
const RENAME_OFTEN: &str = "select postrider.put_group('g', 'Staff ' || n) from generate_series(1, 30) n";

pub async fn assert_keys_are_sound(world: &ScimFixture) {
    let policy = ChannelPolicy::new(Scim::channel_name(), Scim::MAX_AGE);
    let policy = AuditPolicy { channels: vec![policy], older_than: SOON, rows: 1000.try_into().unwrap() };
    let audited = audit::audit(&mut world.database.connect().await, &policy, SOON).await.unwrap();
    assert_eq!(audited.findings, []);
}

#[tokio::test]
async fn many_changes_of_a_group_cost_two_attempts_with_or_without_a_link() {
    let site = Imitated::new(PLAIN).await;
    let database = &site.world.database;
    database.execute("select postrider.put_account(n::text, 'user' || n, null) from generate_series(1, 12) n").await;
    site.world.deliver().await;

    database.execute("select postrider.put_group('g', 'Staff')").await;
    database.execute("select postrider.put_member('g', n::text) from generate_series(1, 12) n").await;
    site.world.deliver().await;
    assert_eq!((site.mock.members("Staff").len(), database.scalar::<i64>(ATTEMPTED).await), (12, 2));

    database.execute("select postrider.remove_member('g', n::text) from generate_series(2, 12) n").await;
    site.world.deliver().await;
    assert_eq!(site.mock.members("Staff"), ["user1"]);
    assert_eq!(database.scalar::<i64>(ATTEMPTED).await, 4);
    assert_keys_are_sound(&site.world).await;
}

#[tokio::test]
async fn an_old_retry_replaces_its_backlog_too_and_a_removal_survives() {
    let site = Imitated::new(PLAIN).await;
    let database = &site.world.database;
    database.execute(RENAME_OFTEN).await;
    database.execute("select postrider.remove_group('g'); select postrider.put_group('g', 'Crew')").await;
    database
        .execute("update postrider.deliveries set attempt = 3, status_since = now() - interval '1 h' where claimable")
        .await;
    site.world.deliver().await;

    let attempted = "select array_agg(coalesce(payload ->> 'external_id', '') order by ordinal)
                       from postrider.deliveries where attempt > 0";
    assert_eq!(database.scalar::<Vec<String>>(attempted).await, ["", "g", ""]);
    assert_eq!(site.mock.resources("Groups").len(), 1);
    assert!(!site.mock.named("Crew").is_null());
}

#[tokio::test]
async fn a_host_that_has_locked_the_key_holds_up_no_committed_change() {
    let site = Imitated::new(PLAIN).await;
    let world = &site.world;
    world.database.execute(RENAME_OFTEN).await;
    let mut host = world.pool().begin().await.unwrap();
    sqlx::raw_sql("select postrider.put_group('g', 'Crew')").execute(&mut *host).await.unwrap();

    let subsystem = world.start().await;
    world.settled().await;
    assert!(!site.mock.named("Staff 30").is_null());
    assert_eq!(world.database.scalar::<i64>(ATTEMPTED).await, 2);

    host.commit().await.unwrap();
    eventually(SOON, "the host's change arrives", async || !site.mock.named("Crew").is_null()).await;
    world.settled().await;
    subsystem.shut_down().await;
    assert_keys_are_sound(world).await;
}

/// Otherwise each attempt would find a newer change while the changes go on.
#[tokio::test]
async fn a_change_that_has_replaced_others_is_sent_although_a_newer_one_waits() {
    let site = Imitated::new(PLAIN).await;
    let world = &site.world;
    world.database.execute("select postrider.put_group('g', 'Staff')").await;
    world.deliver().await;

    world.database.execute(RENAME_OFTEN).await;
    let delay = "update postrider.deliveries set due_at = now() + interval '1 h' where ordinal = 31";
    world.database.execute(delay).await;
    let subsystem = world.start().await;
    let is_next = "select claimable from postrider.deliveries where ordinal = 31";
    eventually(SOON, "the others are replaced", async || world.database.scalar(is_next).await).await;

    world.database.execute("select postrider.put_group('g', 'Crew')").await;
    world.settled().await;
    subsystem.shut_down().await;
    assert_eq!(world.ends().await[29..], ["cancelled superseded", "succeeded", "succeeded"]);
}
