//! A group that was sent without an account gets it once the destination has the account.

use std::sync::Arc;

use async_trait::async_trait;
use postrider::identity::directory::{ProvisionedGroup, ProvisionedUser, ProvisioningDirectory};
use postrider::identity::{AccountId, DestinationId, GroupId, ReferenceDirectory};
use postrider::queue::{self, Operator};
use postrider_actors::DeliveryId;
use sqlx::PgConnection;
use tokio::sync::Notify;
use uuid::Uuid;

use crate::scim::fixture::ScimFixture;
use crate::scim::front::{Behind, Front, Request};
use crate::scim::mock::{Mock, PLAIN, Profile};

const WITHOUT_PATCH: Profile = Profile { declares_patch: Some(false), methods: &["PUT"], ..PLAIN };

/// A destination that has the account `ben` and the empty group `Staff`.
async fn with_staff(world: &ScimFixture, behind: Behind) -> (Front, AccountId, GroupId) {
    let front = world.front(behind).await;
    world.destination("app", &front.url()).await;
    let (ben, staff) = (world.account("ben").await, world.group("Staff").await);
    world.deliver().await;
    (front, ben, staff)
}

async fn retry_the_failed_one(world: &ScimFixture) {
    let failed = world.rows().await.into_iter().find(|row| row.status == "failed").unwrap();
    let (connection, olga) = (&mut world.database.connect().await, Operator::new("olga").unwrap());
    queue::retry(connection, DeliveryId::from_uuid(failed.id), &olga).await.unwrap();
}

/// Without another new member, the group needs no request at all.
#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_refused_account_joins_a_group_that_the_destination_has_already() {
    let cases = [(PLAIN, false), (WITHOUT_PATCH, true), (PLAIN, true), (WITHOUT_PATCH, false)];
    for (profile, with_ben) in cases.into_iter().take(support::sized(2, 4)) {
        let (world, mock) = (ScimFixture::new().await, Mock::new(Profile { longest_user_name: 8, ..profile }));
        let (_front, ben, staff) = with_staff(&world, mock.behind()).await;
        let ada = world.account("ada-lovelace").await;
        world.join(staff, ada).await;
        if with_ben {
            world.join(staff, ben).await;
        }
        world.deliver().await;
        assert!(mock.named("ada-lovelace").is_null());

        world.change(ada, "update postrider_identity.accounts set handle = 'ada' where id = $1").await;
        retry_the_failed_one(&world).await;
        world.deliver().await;
        assert_eq!(mock.everything(), world.everything().await, "{:?}, with ben: {with_ben}", profile.methods);
    }
}

/// The destination carries out each write of `ada` and answers with a refusal. So the retry finds her, and fails too.
#[tokio::test]
async fn an_account_that_is_linked_joins_its_group_even_if_its_update_fails() {
    let (world, mock) = (ScimFixture::new().await, Mock::new(PLAIN));
    let Behind::Script(script) = mock.behind() else { panic!("a script") };
    let refusing = move |request: &Request| {
        let (answer, is_ada) = (script(request), request.body.to_string().contains("ada@"));
        if is_ada { ("400 Bad Request".into(), String::new()) } else { answer }
    };
    let (_front, _, staff) = with_staff(&world, Behind::Script(Arc::new(refusing))).await;
    world.join(staff, world.account("ada").await).await;
    world.deliver().await;
    assert_ne!(mock.everything(), world.everything().await);

    retry_the_failed_one(&world).await;
    world.deliver().await;
    assert_eq!(world.ends().await.iter().filter(|end| end.starts_with("failed")).count(), 1);
    assert_eq!(mock.everything(), world.everything().await);
}

/// Lets the account's whole delivery happen after the group's attempt has found the account missing, and before it asks
/// whether the account is on its way.
struct InBetween {
    account: AccountId,
    group: GroupId,
    members_read: Notify,
}

#[async_trait]
impl ProvisioningDirectory for InBetween {
    async fn user(
        &self,
        connection: &mut PgConnection,
        destination: DestinationId,
        account: AccountId,
    ) -> Result<Option<ProvisionedUser>, sqlx::Error> {
        self.members_read.notified().await;
        ReferenceDirectory.user(connection, destination, account).await
    }

    /// An attempt calls this right after it has read a group's members.
    async fn external_id(&self, connection: &mut PgConnection, id: Uuid) -> Result<Option<String>, sqlx::Error> {
        if id == self.group.0 {
            self.members_read.notify_one();
            let pending = "select exists (select from postrider.deliveries where subject = $1 and status = 'pending')";
            while sqlx::query_scalar(pending).bind(self.account.to_string()).fetch_one(&mut *connection).await? {}
        }
        Ok(None)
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
        _: &mut PgConnection,
        _: Option<AccountId>,
        _: u32,
    ) -> Result<Vec<AccountId>, sqlx::Error> {
        unreachable!("only a synchronisation lists accounts")
    }

    async fn groups(&self, _: &mut PgConnection, _: Option<GroupId>, _: u32) -> Result<Vec<GroupId>, sqlx::Error> {
        unreachable!("only a synchronisation lists groups")
    }
}

#[tokio::test]
async fn an_account_that_arrives_during_its_groups_attempt_joins_the_group() {
    let (world, mock) = (ScimFixture::new().await, Mock::new(PLAIN));
    let (_front, _, group) = with_staff(&world, mock.behind()).await;
    let account = world.account("ada").await;
    world.join(group, account).await;
    let subsystem = world.start_over(Arc::new(InBetween { account, group, members_read: Notify::new() })).await;
    world.settled().await;
    assert_eq!(mock.everything(), world.everything().await);
    subsystem.shut_down().await;
}
