//! An account that is in another process's tables is not a deleted one.

use std::sync::Arc;

use async_trait::async_trait;
use postrider::channels::Scim;
use postrider::channels::scim::synchronise;
use postrider::identity::directory::{ProvisionedGroup, ProvisionedUser, ProvisioningDirectory};
use postrider::identity::{
    AccountChanged, AccountId, DestinationId, GroupId, ReferenceDirectory, account_changed, create_account,
    delete_account,
};
use postrider::{Channels, Postrider, Recorder, Settings};
use sqlx::PgConnection;
use uuid::Uuid;

use crate::scim::fixture::{Imitated, OneSecret, SOON, ScimFixture};
use crate::scim::mock::PLAIN;
use support::eventually;
use support::outbound::dns::{Dns, Found};
use support::program::run;

/// A host with one account.
#[derive(Clone, Copy)]
struct Host {
    account: AccountId,
    is_provisioned: bool,
}

const ZOE: Host = Host { account: AccountId(Uuid::from_u128(7)), is_provisioned: true };

#[async_trait]
impl ProvisioningDirectory for Host {
    async fn user(
        &self,
        _: &mut PgConnection,
        _: DestinationId,
        account: AccountId,
    ) -> sqlx::Result<Option<ProvisionedUser>> {
        let user = ProvisionedUser { user_name: "zoe".into(), is_active: true, display_name: None, emails: Vec::new() };
        Ok((account == self.account && self.is_provisioned).then_some(user))
    }

    async fn group(
        &self,
        _: &mut PgConnection,
        _: DestinationId,
        _: GroupId,
    ) -> sqlx::Result<Option<ProvisionedGroup>> {
        Ok(None)
    }

    async fn accounts(&self, _: &mut PgConnection, after: Option<AccountId>, _: u32) -> sqlx::Result<Vec<AccountId>> {
        Ok(Vec::from_iter((after < Some(self.account)).then_some(self.account)))
    }

    async fn groups(&self, _: &mut PgConnection, _: Option<GroupId>, _: u32) -> sqlx::Result<Vec<GroupId>> {
        Ok(Vec::new())
    }
}

impl Host {
    fn recorder(self) -> Recorder {
        Recorder::new(Channels::new(vec![Arc::new(Scim::recording(Arc::new(self)))]).unwrap())
    }

    async fn record_change(self, world: &ScimFixture) {
        self.recorder()
            .record(&mut world.database.connect().await, &AccountChanged { account: self.account })
            .await
            .unwrap();
    }

    async fn deliver(self, world: &ScimFixture) {
        let subsystem = world.start_over(Arc::new(self)).await;
        world.settled().await;
        subsystem.shut_down().await;
    }
}

/// The status and the error of the newest delivery, once it was tried.
async fn last_end(world: &ScimFixture) -> String {
    eventually(SOON, "it was tried", async || world.ends().await.last().unwrap() != "pending").await;
    world.ends().await.pop().unwrap()
}

#[tokio::test]
async fn only_the_host_deletes_an_account_of_its_own_tables() {
    let site = Imitated::new(PLAIN).await;
    ZOE.record_change(&site.world).await;
    ZOE.deliver(&site.world).await;
    ZOE.record_change(&site.world).await;
    let serve = site.world.start().await;
    assert_eq!(last_end(&site.world).await, "pending missing_directory");
    serve.shut_down().await;
    assert_eq!(site.mock.resources("Users").len(), 1);

    // This sync takes her for deleted. The new delivery replaces the host's, and waits too.
    assert_eq!(site.world.sync(site.destination).await.recorded, 1);
    let serve = site.world.start().await;
    assert_eq!(last_end(&site.world).await, "pending missing_directory");
    serve.shut_down().await;
    assert_eq!(site.mock.resources("Users").len(), 1);

    Host { is_provisioned: false, ..ZOE }.deliver(&site.world).await;
    assert!(site.mock.resources("Users").is_empty());
}

#[tokio::test]
async fn a_sync_with_the_reference_tables_deletes_no_account_of_a_running_host() {
    let site = Imitated::new(PLAIN).await;
    ZOE.record_change(&site.world).await;
    ZOE.deliver(&site.world).await;
    assert_eq!(site.world.sync(site.destination).await.recorded, 1);
    // A real host could claim the delivery first.
    let host = r#"insert into postrider.replicas (id, release, channels, started_at, seen_at)
                  values ('host', '1', '{"scim": {"reads_host_tables": true}}', now(), now() + interval '1 hour')"#;
    site.world.database.execute(host).await;
    let serve = site.world.start().await;
    assert_eq!(last_end(&site.world).await, "pending left_to_host");
    ZOE.deliver(&site.world).await;
    serve.shut_down().await;
    assert_eq!(site.mock.resources("Users").len(), 1);
}

#[tokio::test]
async fn a_host_deletes_an_account_of_the_reference_tables_only_if_it_lists_that_account() {
    let site = Imitated::new(PLAIN).await;
    let ada = site.world.account("ada").await;
    site.world.deliver().await;
    site.world.change(ada, "update postrider_identity.accounts set handle = 'ida' where id = $1").await;
    let host = site.world.start_over(Arc::new(ZOE)).await;
    assert_eq!(last_end(&site.world).await, "pending missing_reference_tables");
    host.shut_down().await;
    assert_eq!(site.mock.resources("Users").len(), 1);

    Host { account: ada, is_provisioned: false }.deliver(&site.world).await;
    assert!(site.mock.resources("Users").is_empty());
}

#[tokio::test]
async fn serve_sends_a_hosts_changes_to_the_reference_tables_and_no_others() {
    let site = Imitated::new(PLAIN).await;
    let connection = &mut site.world.database.connect().await;
    let recorder = ZOE.recorder();
    let ada = create_account(connection, "ada").await.unwrap();
    account_changed(connection, &recorder, ada).await.unwrap().committed();
    site.world.deliver().await;
    assert_eq!(site.mock.resources("Users").len(), 1);

    delete_account(connection, &recorder, ada).await.unwrap().committed();
    site.world.deliver().await;
    assert!(site.mock.resources("Users").is_empty());

    ZOE.deliver(&site.world).await;
    account_changed(connection, &recorder, ZOE.account).await.unwrap().committed();
    let serve = site.world.start().await;
    assert_eq!(last_end(&site.world).await, "pending missing_directory");
    serve.shut_down().await;
}

#[tokio::test]
async fn serve_sends_the_changes_of_a_host_that_only_records() {
    let site = Imitated::new(PLAIN).await;
    let ada = create_account(&mut site.world.database.connect().await, "ada").await.unwrap();
    Host { account: ada, is_provisioned: true }.record_change(&site.world).await;
    let serve = site.world.start().await;
    assert_eq!(last_end(&site.world).await, "succeeded");
    serve.shut_down().await;
    assert_eq!(site.mock.resources("Users").len(), 1);
}

#[tokio::test]
async fn serve_deletes_no_account_of_a_host_that_has_not_sent_yet() {
    let site = Imitated::new(PLAIN).await;
    site.mock.put("Users", &serde_json::json!({ "userName": "zoe", "externalId": ZOE.account }));
    ZOE.record_change(&site.world).await;
    let serve = site.world.start().await;
    assert_eq!(last_end(&site.world).await, "pending missing_directory");
    serve.shut_down().await;

    ZOE.deliver(&site.world).await;
    assert_eq!(site.mock.named("zoe")["active"], true);
}

/// Wraps the reference directory without saying so.
struct Wrapper;

#[async_trait]
impl ProvisioningDirectory for Wrapper {
    async fn user(
        &self,
        connection: &mut PgConnection,
        destination: DestinationId,
        account: AccountId,
    ) -> sqlx::Result<Option<ProvisionedUser>> {
        ReferenceDirectory.user(connection, destination, account).await
    }

    async fn group(
        &self,
        connection: &mut PgConnection,
        destination: DestinationId,
        group: GroupId,
    ) -> sqlx::Result<Option<ProvisionedGroup>> {
        ReferenceDirectory.group(connection, destination, group).await
    }

    async fn accounts(
        &self,
        connection: &mut PgConnection,
        after: Option<AccountId>,
        limit: u32,
    ) -> sqlx::Result<Vec<AccountId>> {
        ProvisioningDirectory::accounts(&ReferenceDirectory, connection, after, limit).await
    }

    async fn groups(
        &self,
        connection: &mut PgConnection,
        after: Option<GroupId>,
        limit: u32,
    ) -> sqlx::Result<Vec<GroupId>> {
        ReferenceDirectory.groups(connection, after, limit).await
    }
}

#[tokio::test]
async fn serve_sends_the_deletions_of_a_wrapper_that_only_records() {
    let site = Imitated::new(PLAIN).await;
    let connection = &mut site.world.database.connect().await;
    let recorder = Recorder::new(Channels::new(vec![Arc::new(Scim::recording(Arc::new(Wrapper)))]).unwrap());
    let ada = site.world.account("ada").await;
    site.world.account("ben").await;
    site.world.deliver().await;

    recorder.record(connection, &AccountChanged { account: ada }).await.unwrap().committed();
    delete_account(connection, &recorder, ada).await.unwrap().committed();
    site.world.deliver().await;
    assert_eq!(site.mock.resources("Users").len(), 1);

    site.world.database.execute("delete from postrider_identity.accounts").await;
    synchronise(connection, &recorder, &Wrapper, site.destination, &mut |_| ()).await.unwrap();
    site.world.deliver().await;
    assert!(site.mock.resources("Users").is_empty());
}

#[tokio::test]
async fn the_sync_command_refuses_and_is_not_recommended_if_a_host_has_its_own_directory() {
    let site = Imitated::new(PLAIN).await;
    let (world, url) = (&site.world, site.world.database.url());
    let scim = async |arguments: &[&str]| run(&[&["scim"], arguments, &["--database-url", &url]].concat()).await;
    let refusal = ["its own directory", "scim::synchronise"];

    // This host may be a wrapper.
    let ada = create_account(&mut world.database.connect().await, "ada").await.unwrap();
    Host { account: ada, is_provisioned: true }.record_change(world).await;
    scim(&["sync"]).await.ok();
    world.deliver().await;

    ZOE.record_change(world).await;
    scim(&["sync"]).await.failed(2, &refusal);

    ZOE.deliver(world).await;
    let before = world.ends().await;
    for flags in [&[][..], &["--dry-run"], &["--read"], &["--resend"], &["app", "--take-over", "--yes"]] {
        scim(&[&["sync"], flags].concat()).await.failed(2, &refusal);
    }
    assert_eq!(world.ends().await, before);

    let wiki = ["add", "--name", "wiki", "--url", &site.front.url(), "--authorization", "file:wiki"];
    let added = scim(&[&wiki[..], &["--allow-network-for-tests-and-demos", "127.0.0.0/8"]].concat()).await;
    assert!(added.stderr.contains("scim::synchronise") && !added.stderr.contains("scim sync"), "{added:?}");

    world.database.execute("update postrider.channels set served_from = '{}'").await;
    scim(&["sync", "app"]).await.ok();
}

#[tokio::test]
async fn no_request_names_an_account_that_the_hosts_directory_keeps_from_the_destination() {
    let site = Imitated::new(PLAIN).await;
    let stranger = Host { is_provisioned: false, ..ZOE };
    stranger.record_change(&site.world).await;
    stranger.deliver(&site.world).await;
    assert_eq!((site.front.lines(), site.world.ends().await), (Vec::new(), vec!["succeeded".to_owned()]));
}

#[tokio::test]
async fn an_account_that_release_0_11_may_have_created_is_still_searched_for() {
    let site = Imitated::new(PLAIN).await;
    ZOE.record_change(&site.world).await;
    site.front.refuse_next_write();
    ZOE.deliver(&site.world).await;
    assert!(!site.mock.named("zoe").is_null());

    // That release leaves a failed attempt behind, but neither a link nor a note.
    let as_before = "delete from postrider_identity.scim_links; delete from postrider_identity.scim_creations;
                     update postrider.deliveries set status = 'failed', last_error = 'expired'";
    site.world.database.execute(as_before).await;
    let leaver = Host { is_provisioned: false, ..ZOE };
    leaver.record_change(&site.world).await;
    leaver.deliver(&site.world).await;
    assert!(site.mock.named("zoe").is_null());
}

#[tokio::test]
async fn a_channel_over_the_hosts_directory_gets_the_services_client_also_after_a_reload() {
    let site = Imitated::new(PLAIN).await;
    let dns = Dns::saying(Found::at(&[])).await;
    let mut settings = Settings::default();
    settings.database_url = Some(site.world.database.url());
    settings.migrate = false;
    settings.name_server = Some(dns.address());
    settings.networks.allow_network_for_tests_and_demos = vec!["127.0.0.1/32".parse().unwrap()];
    let scim = |client| Scim::new(Arc::new(ZOE), client, Arc::new(OneSecret));
    let post = Postrider::builder(settings.clone()).channel_with_client(scim).start().await.unwrap();

    // The service does not trust the destination's certificate yet.
    ZOE.record_change(&site.world).await;
    let has_failed = "select count(last_error) > 0 from postrider.deliveries";
    eventually(SOON, "an attempt fails", async || site.world.database.scalar(has_failed).await).await;

    settings.extra_roots = Some(site.world.ca.path().into());
    let earlier = post.subsystem();
    post.reload(settings).await.unwrap();
    earlier.ended().await;
    ZOE.record_change(&site.world).await;
    eventually(SOON, "the user is created", async || !site.mock.named("zoe").is_null()).await;
    post.shut_down().await;
}
