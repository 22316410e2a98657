//! Deliveries are in order for each account and group, and hold up nothing else.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use postrider::channels::scim::{Subject, destinations, synchronise};
use postrider::channels::{Scim, ScimPayload};
use postrider::identity::directory::events::{AccountChanged, GroupChanged};
use postrider::identity::{AccountId, DestinationId, ReferenceDirectory, account_changed};
use postrider::model::event::{Occurred, RecordError};
use postrider::queue::{self, Effect, Operator, Reads, audit};
use postrider::{Channel, ChannelPolicy, Channels, NewDelivery, Recorder};
use postrider_actors::{AuditPolicy, DeliveryId, Transport};
use sqlx::PgConnection;

use crate::scim::fixture::{SOON, ScimFixture};
use crate::scim::front::{Behind, Request};
use crate::scim::mock::{Mock, PLAIN, Profile};
use support::eventually;

const SHORT_NAMES: Profile = Profile { longest_user_name: 8, ..PLAIN };
const TOO_LONG: &str = "ada-lovelace";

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
    world.change(long, "update postrider_identity.accounts set handle = 'ada' where id = $1").await;
    world.change(ben, "update postrider_identity.accounts set handle = 'bob' where id = $1").await;
    eventually(SOON, "another account goes on", async || !mock.named("bob").is_null()).await;
    assert!(mock.named("ada").is_null(), "its later change waits behind the refused one");

    let failed = world.rows().await.into_iter().find(|row| row.status == "failed").unwrap();
    let connection = &mut world.database.connect().await;
    let mut state = async || queue::owner_state(connection, &Scim::channel_name(), &failed.owner).await.unwrap();
    eventually(SOON, "the two of the refused account are left", async || state().await.unfinished == 2).await;
    assert_eq!((state().await.failed, state().await.first), (1, Some(failed.id)));
    queue::retry(connection, DeliveryId::from_uuid(failed.id), &Operator::new("olga").unwrap()).await.unwrap();
    let has_both = async || mock.everything() == world.everything().await;
    eventually(SOON, "the group has both", has_both).await;
    subsystem.shut_down().await;
}

/// The destination takes no users until it is let go.
#[tokio::test]
async fn a_group_waits_for_its_members_without_attempts() {
    let (world, mock, open) = (ScimFixture::new().await, Mock::new(PLAIN), Arc::new(AtomicBool::new(false)));
    let Behind::Script(script) = mock.behind() else { panic!("a script") };
    let is_open = Arc::clone(&open);
    let front = world
        .front(Behind::Script(Arc::new(move |request: &Request| {
            let closed = request.line().starts_with("POST /v2/Users") && !is_open.load(Ordering::Relaxed);
            if closed { ("503 Service Unavailable".into(), String::new()) } else { script(request) }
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
    let policy = postrider_actors::ChannelPolicy { name: Scim::channel_name(), max_age: Scim::MAX_AGE };
    let policy = AuditPolicy { channels: vec![policy], older_than: Duration::ZERO, rows: 1000.try_into().unwrap() };
    let audited = audit::audit(&mut world.database.connect().await, &policy, SOON).await.unwrap();
    assert_eq!(audited.findings, []);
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
