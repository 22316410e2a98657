//! The receivers that many people have. Each profile names the documentation that its rules come from.

use std::sync::Arc;

use async_trait::async_trait;
use postrider::identity::directory::{ProvisionedGroup, ProvisionedUser, ProvisioningDirectory};
use postrider::identity::{
    AccountId, DestinationId, GroupId, ReferenceDirectory, delete_group, disable_account, rename_group,
};
use serde_json::{Map, Value, json};
use sqlx::PgConnection;

use crate::scim::fixture::ScimFixture;
use crate::scim::front::Lost;
use crate::scim::mock::{Mock, PLAIN, Profile};
use crate::scim::quirks::ids_as_numbers;

/// <https://docs.aws.amazon.com/singlesignon/latest/developerguide/>: createuser, listusers, listgroups, patchgroup and
/// limitations.
pub const AWS_IAM_IDENTITY_CENTER: Profile = Profile {
    user_needs: &["/userName", "/displayName", "/name/givenName", "/name/familyName", "/emails/0/primary"],
    most_emails: 1,
    user_filters: &["userName", "externalId", "groups.value"],
    shows_members: false,
    has_cursors: true,
    page: 100,
    excludes_attributes: false,
    adds_at_once: 100,
    removes_at_once: 100,
    sets_members: false,
    too_many: "429 Too Many Requests",
    ..PLAIN
};

/// <https://docs.github.com/en/enterprise-cloud@latest/rest/enterprise-admin/scim>, and the rate limits of the REST API,
/// which also come as 403. It describes no ServiceProviderConfig.
const GITHUB: Profile = Profile {
    user_needs: &[
        "/externalId",
        "/active",
        "/userName",
        "/displayName",
        "/name/givenName",
        "/name/familyName",
        "/emails/0/value",
        "/emails/0/type",
        "/emails/0/primary",
    ],
    user_filters: &["userName", "externalId", "id", "displayName"],
    declares_patch: None,
    member_needs: Some("displayName"),
    too_many: "403 Forbidden\r\nRetry-After: 0",
    ..PLAIN
};

/// A server that has what Okta demands of one, and no more: <https://developer.okta.com/docs/api/openapi/okta-scim/guides/scim-20>.
/// It finds users by their name, may answer 404 if there is none, and is changed by PUT.
const FOR_OKTA: Profile = Profile {
    user_filters: &["userName"],
    group_filters: &[],
    excludes_attributes: false,
    nothing_found: "404 Not Found",
    declares_patch: None,
    methods: &["PUT"],
    ..PLAIN
};

/// Microsoft Entra ID SCIM API reference:
/// <https://learn.microsoft.com/en-us/entra/identity/app-provisioning/entra-id-scim-api-reference>. The answers to a
/// DELETE, to the removal of a user who is no member and to a second group of one name are from a third party's live
/// probes: <https://github.com/darrenjrobinson/entra-scim-mcp>.
pub const ENTRA_ID: Profile = Profile {
    user_needs: &[
        "/userName",
        "/password",
        "/name/familyName",
        "/name/givenName",
        "/active",
        "/displayName",
        "/urn:ietf:params:scim:schemas:extension:Microsoft:Entra:2.0:User/mailNickname",
    ],
    user_filters: &["userName", "externalId", "id", "groups.value"],
    shows_members: false,
    no_member: "404 Not Found",
    shares_group_names: true,
    delete_accepts: "*/*",
    group_filters: &["displayName", "id"],
    methods: &["PATCH"],
    adds_at_once: 20,
    removes_at_once: 1,
    mixes_changes: false,
    sets_members: false,
    list: "resources",
    too_many: "429 Too Many Requests\r\nRetry-After: 0",
    ..PLAIN
};

/// <https://docs.slack.dev/reference/scim-api>: attributes, filter, errors and concurrency; and its rate limits.
const SLACK: Profile = Profile {
    user_needs: &["/userName", "/emails/0/value"],
    most_emails: 2,
    longest_user_name: 21,
    user_filters: &["userName", "email"],
    group_filters: &[],
    too_many: "429 Too Many Requests\r\nRetry-After: 0",
    ..PLAIN
};

/// Small departures from the RFCs that do no harm.
const CARELESS: Profile = Profile {
    rewrites: ids_as_numbers,
    keeps_what_is_left_out: true,
    declares_patch: Some(false),
    methods: &["PUT"],
    list: "resources",
    ..PLAIN
};

pub const PROFILES: [(&str, Profile); 6] = [
    ("AWS", AWS_IAM_IDENTITY_CENTER),
    ("GitHub", GITHUB),
    ("Okta", FOR_OKTA),
    ("Entra ID", ENTRA_ID),
    ("Slack", SLACK),
    ("careless", CARELESS),
];

/// Adds what Entra ID demands of a user and the reference domain does not have.
pub struct WithMailNickname;

#[async_trait]
impl ProvisioningDirectory for WithMailNickname {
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
        account: AccountId,
    ) -> Result<Map<String, Value>, sqlx::Error> {
        let nickname = json!({ "mailNickname": account.to_string() });
        let extension = "urn:ietf:params:scim:schemas:extension:Microsoft:Entra:2.0:User";
        Ok(Map::from_iter([("password".into(), json!("f1rst-l0gin")), (extension.into(), nickname)]))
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

/// Accounts are created, changed, disabled and deleted, and so is a group with members.
async fn does_the_main_job(profile: Profile) {
    let (world, mock) = (ScimFixture::new().await, Mock::new(profile));
    let front = world.front(mock.behind()).await;
    world.destination("app", &front.url()).await;
    let subsystem = world.start_over(Arc::new(WithMailNickname)).await;
    let is_up_to_date = async || {
        world.settled().await;
        let mut expected = world.everything().await;
        expected.users.values_mut().for_each(|(_, _, emails)| emails.truncate(profile.most_emails));
        assert_eq!(mock.everything(), expected, "{:#?}", world.ends().await);
    };
    let (ada, ben, eve) = (world.account("ada").await, world.account("ben").await, world.account("eve").await);
    let staff = world.group("Staff").await;
    for account in [ada, ben, eve] {
        assert!(world.join(staff, account).await);
    }
    is_up_to_date().await;
    assert!(mock.named("ada").get("password").is_none());

    let more = "insert into postrider_identity.email_addresses (id, account_id, address, verified_at)
                values (postrider.new_id(), $1, 'ada@work.example', now())";
    world.change(ada, more).await;
    world.change(ada, "update postrider_identity.accounts set handle = 'ada2' where id = $1").await;
    world.act(async |connection, recorder| disable_account(connection, recorder, ben, None).await).await;
    world.act(async |connection, recorder| rename_group(connection, recorder, staff, "Crew").await).await;
    assert!(world.leave(staff, ada).await && world.leave(staff, ben).await);
    is_up_to_date().await;
    assert_eq!(mock.named("ben")["active"], json!(false));

    assert!(world.leave(staff, eve).await);
    is_up_to_date().await;
    world.purge(eve).await;
    world.act(async |connection, recorder| delete_group(connection, recorder, staff).await).await;
    is_up_to_date().await;
    let ends = world.ends().await;
    assert!(ends.iter().all(|end| end == "succeeded" || end == "cancelled superseded"), "{ends:#?}");
    let stored = "select string_agg(l::text, '') || (select string_agg(d::text, '') from postrider.deliveries d)
                    from postrider_identity.scim_links l";
    let stored: String = sqlx::query_scalar(stored).fetch_one(world.pool()).await.unwrap();
    assert!(!stored.contains("password") && !stored.contains("f1rst"), "{stored}");
    subsystem.shut_down().await;
}

#[tokio::test]
async fn aws_iam_identity_center_gets_accounts_and_groups() {
    does_the_main_job(AWS_IAM_IDENTITY_CENTER).await;
}

#[tokio::test]
async fn github_gets_accounts_and_groups() {
    does_the_main_job(GITHUB).await;
}

#[tokio::test]
async fn a_server_made_for_okta_gets_accounts_and_groups() {
    does_the_main_job(FOR_OKTA).await;
}

#[tokio::test]
async fn entra_id_gets_accounts_and_groups() {
    does_the_main_job(ENTRA_ID).await;
}

#[tokio::test]
async fn slack_gets_accounts_and_groups() {
    does_the_main_job(SLACK).await;
}

#[tokio::test]
async fn a_careless_server_gets_accounts_and_groups_and_drops_what_is_emptied() {
    does_the_main_job(CARELESS).await;
}

/// The destination has the accounts already. The answers to two of the requests are lost, so they are repeated.
#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_large_group_is_sent_in_parts_that_can_be_repeated() {
    for (profile, size, most) in [(AWS_IAM_IDENTITY_CENTER, 230, 100), (ENTRA_ID, 45, 20)] {
        let (world, mock) = (ScimFixture::new().await, Mock::new(profile));
        let front = world.front(mock.behind()).await;
        let destination = world.destination("app", &front.url()).await;
        let accounts: Vec<AccountId> = sqlx::query_scalar(
            "with created as (
                 insert into postrider_identity.accounts (id, handle)
                 select gen_random_uuid(), 'm' || n from generate_series(1, $2) n returning id)
             insert into postrider_identity.scim_links (destination_id, subject, kind, remote_id, content)
             select $1, created.id, 'user', created.id::text, '{}' from created returning subject",
        )
        .bind(destination)
        .bind(size)
        .fetch_all(world.pool())
        .await
        .unwrap();
        accounts.iter().for_each(|account| mock.add_user(&account.to_string()));
        let staff = world.group("Staff").await;
        let join = "insert into postrider_identity.group_members (group_id, account_id) select $1, unnest($2::uuid[])";
        sqlx::query(join).bind(staff).bind(&accounts[1..]).execute(world.pool()).await.unwrap();
        front.fault(3, Lost::Answer);
        front.fault(5, Lost::Answer);
        let subsystem = world.start().await;
        world.join(staff, accounts[0]).await;
        world.settled().await;
        let members = || mock.named("Staff")["members"].as_array().map_or(0, |members| members.len() as i32);
        assert_eq!((members(), mock.most_members(), front.faults_left()), (size, most, 0));
        sqlx::query("delete from postrider_identity.group_members where account_id <> $1")
            .bind(accounts[0])
            .execute(world.pool())
            .await
            .unwrap();
        world.leave(staff, accounts[0]).await;
        world.settled().await;
        assert_eq!(members(), 0, "{:?}", world.ends().await);
        subsystem.shut_down().await;
    }
}
