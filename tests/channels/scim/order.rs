//! The ordering key of an account or group only keeps its attempts apart. No failure or backoff holds up a change.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use postrider::channels::Scim;
use postrider::channels::scim::{ScimPayload, Subject, destinations, synchronise};
use postrider::identity::{
    AccountChanged, AccountId, DestinationId, GroupChanged, ReferenceDirectory, account_changed,
};
use postrider::queue::{self, Effect, Operator, Reads, Relocation, audit};
use postrider::{
    Channel, ChannelPolicy, Channels, NewDelivery, Occurred, RecordError, Recorder, Subsystem, SubsystemConfig,
};
use postrider_actors::{AuditPolicy, Backoff, ChannelName, DeliveryId, EngineConfig, Reason, Transport};
use sqlx::PgConnection;

use crate::clock::patient_engine;
use crate::scim::backlog::assert_keys_are_sound;
use crate::scim::fixture::{Imitated, SOON, ScimFixture};
use crate::scim::front::{Behind, Request};
use crate::scim::mock::{Mock, PLAIN, Profile};
use crate::scim::remaining_access::summary;
use support::eventually;

const SHORT_NAMES: Profile = Profile { longest_user_name: 8, ..PLAIN };
const TOO_LONG: &str = "ada-lovelace";
const RENAME: &str = "select postrider.put_account('7', 'eve', null)";

async fn count_failed(world: &ScimFixture) -> i64 {
    world.database.scalar("select count(*) from postrider.deliveries where status = 'failed'").await
}

fn user_names(site: &Imitated) -> Vec<String> {
    site.mock.everything().users.into_values().map(|(name, ..)| name).collect()
}

/// A destination that has the user ada, and answers with `status` to each request that names zoe.
async fn refusing_zoe(status: &'static str) -> Imitated {
    let mock = Mock::new(PLAIN);
    let Behind::Script(script) = mock.behind() else { panic!("a script") };
    let behind = Behind::Script(Arc::new(move |request: &Request| {
        if request.body.to_string().contains("zoe") { (status.into(), String::new()) } else { script(request) }
    }));
    let site = Imitated::behind(behind, mock).await;
    site.world.database.execute("select postrider.put_account('7', 'ada', null)").await;
    site.world.deliver().await;
    site.front.requests();
    site
}

/// Starts the subsystem with a backoff that practically never ends within a test.
async fn start_with_long_backoff(world: &ScimFixture) -> Subsystem {
    let engine = EngineConfig { backoff: Backoff { first: Scim::MAX_AGE, cap: Scim::MAX_AGE }, ..patient_engine() };
    let channels = Channels::new(vec![Arc::new(world.channel()) as Arc<dyn Channel>]).unwrap();
    let config = SubsystemConfig { engine, ..SubsystemConfig::default() };
    Subsystem::spawn(world.database.options(), channels, config).await.unwrap()
}

/// Waits until one delivery is in a backoff and no wake is left, and returns the number of its attempts.
async fn attempts_in_backoff(world: &ScimFixture) -> i32 {
    let attempts = "select max(attempt) from postrider.deliveries
                     where status = 'pending' and claim_token is null and due_at > clock_timestamp()
                       and not exists (select from postrider.delivery_wakes)";
    let attempts = async || world.database.scalar::<Option<i32>>(attempts).await;
    eventually(SOON, "the head is in a backoff", async || attempts().await.is_some()).await;
    attempts().await.unwrap()
}

#[tokio::test]
async fn a_refused_change_blocks_nothing_and_only_the_latest_failure_stays() {
    let site = refusing_zoe("400 Bad Request").await;
    let world = &site.world;
    for name in ["zoe", "zoey"] {
        world.database.execute(&format!("select postrider.put_account('7', '{name}', null)")).await;
        world.deliver().await;
    }
    assert_eq!(world.ends().await[1..], ["cancelled superseded", "failed 400"]);
    assert_eq!(world.database.scalar::<i64>("select count(*) from postrider.delivery_orderings").await, 0);

    world.database.execute(RENAME).await;
    world.deliver().await;
    assert_eq!((user_names(&site), count_failed(world).await), (vec!["eve".to_owned()], 0));
    assert_keys_are_sound(world).await;
}

#[tokio::test]
async fn an_expired_change_blocks_nothing_even_while_a_host_has_locked_the_key() {
    let site = refusing_zoe("400 Bad Request").await;
    let world = &site.world;
    let expired = "select postrider.put_account('7', 'zoe', null);
                   update postrider.deliveries set status_since = now() - interval '25 h'";
    world.database.execute(expired).await;
    world.database.execute(RENAME).await;
    let mut host = world.pool().begin().await.unwrap();
    sqlx::raw_sql("select postrider.put_account('7', 'ida', null)").execute(&mut *host).await.unwrap();

    world.deliver().await;
    assert_eq!(user_names(&site), ["eve"]);
    assert_eq!(world.ends().await[1..], ["cancelled superseded", "succeeded"]);
    host.commit().await.unwrap();
    world.deliver().await;
    assert_eq!(user_names(&site), ["ida"]);
    assert_keys_are_sound(world).await;
}

#[tokio::test]
async fn each_change_from_sql_or_rust_ends_a_backoff_once() {
    let site = refusing_zoe("500 Oops").await;
    let world = &site.world;
    let subsystem = start_with_long_backoff(world).await;
    for n in 1..=4 {
        world.database.execute(&format!("select postrider.put_account('7', 'zoe{n}', null)")).await;
        assert_eq!(attempts_in_backoff(world).await, n);
    }

    let told = summary(world, &[]).await.stdout;
    assert!(told.contains("Each attempt also carries") && !told.contains("blocked"), "{told}");

    let ada = world.database.scalar("select id from postrider_identity.accounts").await;
    world.change(ada, "update postrider_identity.accounts set handle = 'eve' where id = $1").await;
    world.settled().await;
    subsystem.shut_down().await;
    assert_eq!(user_names(&site), ["eve"]);
    assert_keys_are_sound(world).await;
}

/// A lease by hand stands for the attempt, which has read the state before the change.
#[tokio::test]
async fn a_change_during_an_attempt_waits_for_it_and_ends_its_backoff_or_deferral() {
    for error in ["500", "waiting_for_members"] {
        let site = refusing_zoe("500 Oops").await;
        let world = &site.world;
        let lease = "select postrider.put_account('7', 'zoe', null);
                     update postrider.deliveries set claim_token = gen_random_uuid(), attempt = 1, due_at = now() + interval '1 h'
                      where status = 'pending'";
        world.database.execute(lease).await;
        world.database.execute(RENAME).await;

        let subsystem = start_with_long_backoff(world).await;
        let is_put_off = "select exists (select from postrider.delivery_wakes where due_at > now())";
        eventually(SOON, "a claim has seen the change", async || world.database.scalar(is_put_off).await).await;
        assert_eq!(site.front.lines(), [""; 0]);

        let outcome = format!(
            "update postrider.deliveries set claim_token = null, ready_at = due_at, last_error = '{error}'
              where claim_token is not null"
        );
        world.database.execute(&outcome).await;
        world.settled().await;
        subsystem.shut_down().await;
        assert_eq!(user_names(&site), ["eve"]);
    }
}

#[tokio::test]
async fn a_host_neither_waits_for_a_locked_head_nor_loses_its_change_behind_it() {
    let site = refusing_zoe("500 Oops").await;
    let world = &site.world;
    let subsystem = start_with_long_backoff(world).await;
    world.database.execute("select postrider.put_account('7', 'zoe', null)").await;
    attempts_in_backoff(world).await;

    let mut operator = world.pool().begin().await.unwrap();
    let lock = "update postrider.deliveries set metadata = null where status = 'pending'";
    sqlx::raw_sql(lock).execute(&mut *operator).await.unwrap();
    let change = format!("begin isolation level repeatable read; set local lock_timeout = '50ms'; {RENAME}; commit");
    world.database.execute(&change).await;
    let is_put_off = "select exists (select from postrider.delivery_wakes where due_at > now())";
    eventually(SOON, "a claim has seen the change", async || world.database.scalar(is_put_off).await).await;

    operator.commit().await.unwrap();
    world.settled().await;
    subsystem.shut_down().await;
    assert_eq!(user_names(&site), ["eve"]);
}

#[tokio::test]
async fn a_change_does_not_end_a_retry_after() {
    let site = refusing_zoe("429 Too Many Requests\r\nRetry-After: 600").await;
    let world = &site.world;
    let subsystem = start_with_long_backoff(world).await;
    world.database.execute("select postrider.put_account('7', 'zoe', null)").await;
    attempts_in_backoff(world).await;

    world.database.execute(RENAME).await;
    assert_eq!(attempts_in_backoff(world).await, 1);
    subsystem.shut_down().await;
    let waits = "select due_at between now() + interval '8 min' and now() + interval '10 min'
                   from postrider.deliveries where status = 'pending' and claimable";
    assert!(world.database.scalar::<bool>(waits).await);
}

/// The newer change is as old, so it could expire before its turn.
#[tokio::test]
async fn an_old_change_is_sent_although_a_newer_one_waits() {
    let site = refusing_zoe("400 Bad Request").await;
    let world = &site.world;
    let changes = "select postrider.put_account('7', 'ida', null), postrider.put_account('7', 'eve', null);
                   update postrider.deliveries set status_since = now() - interval '23 h' where status = 'pending';
                   update postrider.deliveries set expires_at = now() where not claimable";
    world.database.execute(changes).await;
    world.deliver().await;
    assert_eq!(user_names(&site), ["eve"]);
}

#[tokio::test]
async fn a_member_whose_creation_is_retried_keeps_no_joiner_out() {
    let site = refusing_zoe("500 Oops").await;
    let world = &site.world;
    let subsystem = start_with_long_backoff(world).await;
    world.database.execute("select postrider.put_account('8', 'zoe', null)").await;
    attempts_in_backoff(world).await;

    let join =
        "select postrider.put_group('g', 'Staff'), postrider.put_member('g', '8'), postrider.put_member('g', '7')";
    world.database.execute(join).await;
    let has_ada = async || !site.mock.named("Staff").is_null() && site.mock.members("Staff") == ["ada"];
    eventually(SOON, "the group has the other member", has_ada).await;
    subsystem.shut_down().await;
}

#[tokio::test]
async fn a_refused_account_holds_up_only_itself_and_joins_its_group_once_it_is_there() {
    let (world, mock) = (ScimFixture::new().await, Mock::new(SHORT_NAMES));
    let front = world.front(mock.behind()).await;
    world.destination("app", &front.url()).await;
    let staff = world.group("Staff").await;
    let (long, ben) = (world.account(TOO_LONG).await, world.account("ben").await);
    for account in [long, ben] {
        world.join(staff, account).await;
    }
    let subsystem = world.start().await;
    let is_there = async || mock.named("Staff")["members"].as_array().is_some_and(|members| members.len() == 1);
    eventually(SOON, "the group is there without the refused account", is_there).await;
    world.change(ben, "update postrider_identity.accounts set handle = 'bob' where id = $1").await;
    eventually(SOON, "another account goes on", async || !mock.named("bob").is_null()).await;
    world.settled().await;
    let failed = world.rows().await.into_iter().find(|row| row.status == "failed").unwrap();
    let connection = &mut world.database.connect().await;
    let state = queue::owner_state(connection, &Scim::channel_name(), &failed.owner).await.unwrap();
    assert_eq!((state.unfinished, state.failed, state.first), (1, 1, Some(failed.id)));

    world.change(long, "update postrider_identity.accounts set handle = 'ada' where id = $1").await;
    let has_both = async || mock.everything() == world.everything().await;
    eventually(SOON, "the group has both", has_both).await;
    world.settled().await;
    assert_eq!(count_failed(&world).await, 0, "the creation has replaced the failure");
    subsystem.shut_down().await;
}

/// The destination limits its rate, and takes no users until it is let go.
#[tokio::test]
async fn a_group_waits_for_its_members_without_attempts() {
    let (world, mock, open) = (ScimFixture::new().await, Mock::new(PLAIN), Arc::new(AtomicBool::new(false)));
    let Behind::Script(script) = mock.behind() else { panic!("a script") };
    let is_open = Arc::clone(&open);
    let front = world
        .front(Behind::Script(Arc::new(move |request: &Request| {
            let closed = request.line().starts_with("POST /v2/Users") && !is_open.load(Ordering::Relaxed);
            if closed { ("429 Too Many Requests".into(), String::new()) } else { script(request) }
        })))
        .await;
    world.destination("app", &front.url()).await;
    let ada = world.account("ada").await;
    let staff = world.group("Staff").await;
    world.join(staff, ada).await;
    let subsystem = world.start().await;
    let group = async || world.rows().await.into_iter().find(|row| row.subject == Some(staff.to_string())).unwrap();
    // Each look at the members counts as an attempt until it is deferred.
    eventually(SOON, "it waits, and has used no attempt", async || {
        let group = group().await;
        (group.last_error.as_deref(), group.attempts) == (Some("waiting_for_members"), 0)
    })
    .await;
    let limited = async || front.lines().contains(&"POST /v2/Users".to_owned());
    for _ in 0..10 {
        eventually(SOON, "the user is tried again", limited).await;
    }
    assert!(mock.named("Staff").is_null());
    open.store(true, Ordering::Relaxed);
    world.settled().await;
    assert_eq!((mock.everything(), group().await.attempts), (world.everything().await, 1));
    subsystem.shut_down().await;
}

/// Records as release 0.1.0 does: all deliveries of a destination have one ordering key.
struct EarlierRelease;

#[async_trait]
impl Channel for EarlierRelease {
    fn policy(&self) -> ChannelPolicy {
        ChannelPolicy::new(Scim::channel_name())
    }

    async fn deliveries(
        &self,
        connection: &mut PgConnection,
        event: &Occurred<'_>,
    ) -> Result<Vec<NewDelivery>, RecordError> {
        let account = event.of().map(|AccountChanged { account }| Subject::User(*account));
        let Some(subject) = account.or(event.of().map(|GroupChanged { group }| Subject::Group(*group))) else {
            return Ok(Vec::new());
        };
        let mut deliveries = Vec::new();
        for destination in destinations(connection).await? {
            let id = destination.id.to_string();
            let delivery = NewDelivery::new(&id, destination.base_url, &ScimPayload { subject })?;
            deliveries.push(delivery.about(subject.id().to_string())?.ordered_by(id)?);
        }
        Ok(deliveries)
    }

    fn transport(&self, reads: &Reads) -> Arc<dyn Transport<Effect>> {
        Scim::recording(Arc::new(ReferenceDirectory)).transport(reads)
    }
}

#[tokio::test]
async fn what_an_earlier_release_recorded_keeps_its_place_among_the_others() {
    let (world, mock) = (ScimFixture::new().await, Mock::new(PLAIN));
    let front = world.front(mock.behind()).await;
    let (ada, ben) = (world.account("ada").await, world.account("ben").await);
    let id: DestinationId = world.destination("app", &front.url()).await;
    let earlier = Recorder::new(Channels::new(vec![Arc::new(EarlierRelease) as Arc<dyn Channel>]).unwrap());
    let changed = async |recorder: &Recorder, account: AccountId| {
        let mut host = world.pool().begin().await.unwrap();
        account_changed(&mut host, recorder, account).await.unwrap().committed();
        host.commit().await.unwrap();
    };
    changed(&earlier, ada).await; // before the upgrade
    for _ in 0..3 {
        changed(&world.recorder, ada).await;
        changed(&world.recorder, ben).await;
    }
    let key = |account: Option<AccountId>| match account {
        Some(account) => (Some(format!("{id}/{account}")), account),
        None => (Some(id.to_string()), ada),
    };
    let of_ada = [(key(None), 1), (key(None), 2), (key(None), 3), (key(None), 4)];
    let of_ben = [(key(Some(ben)), 1), (key(Some(ben)), 2), (key(Some(ben)), 3)];
    let recorded = async |account: AccountId| {
        let rows = world.rows().await.into_iter().filter(move |row| row.subject == Some(account.to_string()));
        rows.map(|row| ((row.ordering_key, account), row.ordinal.unwrap())).collect::<Vec<_>>()
    };
    assert_eq!(recorded(ada).await, of_ada);
    assert_eq!(recorded(ben).await, of_ben);
    assert_eq!(world.rows().await.iter().filter(|row| row.claimable).count(), 2, "one of each key");
    let subsystem = world.start().await;
    world.settled().await;
    assert_eq!(mock.everything(), world.everything().await);
    // The shared key is empty now.
    changed(&world.recorder, ada).await;
    changed(&world.recorder, ada).await;
    world.settled().await;
    let last: Vec<_> = recorded(ada).await.into_iter().skip(4).collect();
    assert_eq!(last, [(key(Some(ada)), 1), (key(Some(ada)), 2)]);
    subsystem.shut_down().await;
    let policy = postrider_actors::ChannelPolicy::new(Scim::channel_name(), Scim::MAX_AGE);
    let policy = AuditPolicy { channels: vec![policy], older_than: Duration::ZERO, rows: 1000.try_into().unwrap() };
    let audited = audit::audit(&mut world.database.connect().await, &policy, SOON).await.unwrap();
    assert_eq!(audited.findings, []);
}

/// If its end counted twice, the key would let two changes go at once, and an enabling could overtake a disabling.
#[tokio::test]
async fn a_failure_that_is_cancelled_before_its_commit_ends_only_once() {
    let site = Imitated::new(PLAIN).await;
    site.world.database.execute("select postrider.put_account('7', 'ida', null)").await;
    site.world.database.execute(RENAME).await;
    let head = DeliveryId::from_uuid(
        site.world.database.scalar("select id from postrider.deliveries where ordinal = 1").await,
    );

    let mut transaction = site.world.pool().begin().await.unwrap();
    assert_eq!(queue::expire(&mut transaction, &[(head, Reason::Timeout)]).await.unwrap(), [head]);
    queue::cancel(&mut transaction, head, &Operator::new("olga").unwrap()).await.unwrap();
    transaction.commit().await.unwrap();

    site.world.deliver().await;
    assert_eq!(site.mock.named("eve")["active"], true);
    assert_keys_are_sound(&site.world).await;
}

#[tokio::test]
async fn a_failure_that_is_moved_before_its_commit_keeps_its_key_in_the_other_channel() {
    let site = Imitated::new(PLAIN).await;
    site.world.database.execute("select postrider.put_account('7', 'ida', null)").await;
    let head = DeliveryId::from_uuid(
        site.world.database.scalar("select id from postrider.deliveries where ordinal = 1").await,
    );
    let [from, to] = ["scim", "other"].map(|name| name.parse::<ChannelName>().unwrap());
    let operator = Operator::new("olga").unwrap();

    let mut transaction = site.world.pool().begin().await.unwrap();
    assert_eq!(queue::expire(&mut transaction, &[(head, Reason::Timeout)]).await.unwrap(), [head]);
    let mut progress = Relocation::default();
    while !progress.done {
        progress = queue::relocate(&mut transaction, (&from, &to), progress, &operator).await.unwrap();
    }
    transaction.commit().await.unwrap();

    let ordered = "select count(ordering_key) from postrider.deliveries where channel = 'other' and status = 'failed'";
    assert_eq!(site.world.database.scalar::<i64>(ordered).await, 1);
}

#[tokio::test]
async fn deliveries_wait_for_a_new_token_and_none_is_lost() {
    let (world, mock) = (ScimFixture::new().await, Mock::new(PLAIN));
    let front = world.front(mock.behind()).await;
    let id = world.destination("app", &front.url()).await;
    mock.accept("Bearer the next one");
    let ada = world.account("ada").await;
    let subsystem = world.start().await;
    let refused = async || world.ends().await == ["pending authentication_failed"];
    eventually(SOON, "it is refused", refused).await;
    let again = "update postrider.delivery_lanes set turn_at = now(), stands = false;
                 update postrider.deliveries set due_at = now(), ready_at = now() where claim_token is null";
    for _ in 0..5 {
        // Reading the requests forgets them.
        front.requests();
        eventually(SOON, "another attempt", async || {
            world.database.execute(again).await;
            !front.requests().is_empty()
        })
        .await;
    }
    assert_eq!(world.ends().await, ["pending authentication_failed"]);
    world.change(ada, "update postrider_identity.accounts set handle = 'eve' where id = $1").await;
    mock.accept(&format!("Bearer {}", crate::scim::server::TOKEN));
    let is_there = async || {
        world.database.execute(again).await;
        mock.everything() == world.everything().await
    };
    eventually(SOON, "it arrives", is_there).await;
    world.settled().await;
    let connection = &mut world.database.connect().await;
    let done = synchronise(connection, &world.recorder, &ReferenceDirectory, id, &mut |_| ()).await.unwrap();
    assert_eq!((done.compared, done.recorded), (1, 0));
    subsystem.shut_down().await;
}
