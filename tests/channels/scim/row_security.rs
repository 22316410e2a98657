//! A row that row security hides is not a deleted one.

use std::sync::Arc;

use async_trait::async_trait;
use postrider::channels::Scim;
use postrider::channels::scim::{Subject, synchronise};
use postrider::identity::directory::{ProvisionedGroup, ProvisionedUser, ProvisioningDirectory};
use postrider::identity::{AccountId, DestinationId, GroupId, ReferenceDirectory};
use postrider::queue::Reads;
use postrider::{Channel, Channels, Recorder, Subsystem, SubsystemConfig};
use postrider_actors::{Outcome, Reason};
use sqlx::postgres::PgConnectOptions;
use sqlx::{AssertSqlSafe, Connection, PgConnection, PgPool};

use crate::scim::fixture::Imitated;
use crate::scim::mock::PLAIN;
use crate::scim::played::lease_about;
use support::eventually;
use support::program::TIMEOUT;

/// Starts the channel with the role of the manual, because policies do not apply to the superuser.
async fn start_with_policies(site: &Imitated) -> Subsystem {
    let options: PgConnectOptions = site.world.database.url().parse().unwrap();
    let channels = Channels::new(vec![Arc::new(site.world.channel()) as Arc<dyn Channel>]).unwrap();
    Subsystem::spawn(options, channels, SubsystemConfig::default()).await.unwrap()
}

/// Makes one attempt with the role of the manual. Returns whether it was deferred for the database, without a request.
async fn waits_for_database(site: &Imitated, channel: &Scim, subject: Subject) -> bool {
    let reads = Reads::new(PgPool::connect(&site.world.database.url()).await.unwrap());
    let outcome = channel.transport(&reads).attempt(&lease_about(site.destination, subject)).await.outcome;
    matches!(outcome, Outcome::Deferred { reason: Reason::Database, .. }) && site.front.requests().is_empty()
}

#[tokio::test]
async fn a_hidden_account_is_not_deleted_at_the_destination() {
    let site = Imitated::new(PLAIN).await;
    let ([ada, ..], _) = site.staff().await;
    site.world.change(ada, "update postrider_identity.accounts set handle = 'ida' where id = $1").await;
    let hide = "alter table postrider_identity.accounts enable row level security;
                create policy own on postrider_identity.accounts using (handle not like 'id%')";
    site.world.database.execute(hide).await;
    let subsystem = start_with_policies(&site).await;
    let waits = "select exists (select from postrider.deliveries where status = 'pending' and last_error = 'database')";
    eventually(TIMEOUT, "the change waits", async || {
        sqlx::query_scalar(waits).fetch_one(site.world.pool()).await.unwrap()
    })
    .await;
    subsystem.shut_down().await;
    assert!(site.front.requests().is_empty());
}

#[tokio::test]
async fn no_hidden_address_member_group_link_or_destination_counts_as_removed() {
    let site = Imitated::new(PLAIN).await;
    let ([ada, ..], staff) = site.staff().await;
    for (table, subject) in [
        ("email_addresses", Subject::User(ada)),
        ("scim_links", Subject::User(ada)),
        ("scim_destinations", Subject::User(ada)),
        ("group_members", Subject::Group(staff)),
        ("groups", Subject::Group(staff)),
    ] {
        let alter = |how: &str| format!("alter table postrider_identity.{table} {how} row level security");
        site.world.database.execute(&alter("enable")).await;
        assert!(waits_for_database(&site, &site.world.channel(), subject).await, "{table}");
        site.world.database.execute(&alter("disable")).await;
    }
}

/// Hides all accounts just before it reads one.
struct HidesAccounts(PgPool);

#[async_trait]
impl ProvisioningDirectory for HidesAccounts {
    async fn user(
        &self,
        connection: &mut PgConnection,
        destination: DestinationId,
        account: AccountId,
    ) -> sqlx::Result<Option<ProvisionedUser>> {
        sqlx::query("alter table postrider_identity.accounts enable row level security").execute(&self.0).await?;
        ReferenceDirectory.user(connection, destination, account).await
    }

    async fn group(
        &self,
        _: &mut PgConnection,
        _: DestinationId,
        _: GroupId,
    ) -> sqlx::Result<Option<ProvisionedGroup>> {
        Ok(None)
    }

    async fn accounts(&self, _: &mut PgConnection, _: Option<AccountId>, _: u32) -> sqlx::Result<Vec<AccountId>> {
        Ok(Vec::new())
    }

    async fn groups(&self, _: &mut PgConnection, _: Option<GroupId>, _: u32) -> sqlx::Result<Vec<GroupId>> {
        Ok(Vec::new())
    }
}

#[tokio::test]
async fn an_account_that_is_hidden_during_an_attempt_is_not_deleted() {
    let site = Imitated::new(PLAIN).await;
    let ([ada, ..], _) = site.staff().await;
    let channel = site.world.channel_over(Arc::new(HidesAccounts(site.world.pool().clone())));
    assert!(waits_for_database(&site, &channel, Subject::User(ada)).await);
}

#[tokio::test]
async fn changes_are_sent_under_a_policy_that_shows_every_row() {
    let site = Imitated::new(PLAIN).await;
    let ([ada, _, eve], staff) = site.staff().await;
    let show = "alter table postrider_identity.accounts enable row level security;
                create policy postrider on postrider_identity.accounts using (true)";
    site.world.database.execute(show).await;
    site.world.change(ada, "update postrider_identity.accounts set handle = 'ida' where id = $1").await;
    site.world.join(staff, eve).await;

    let subsystem = start_with_policies(&site).await;
    site.world.settled().await;
    subsystem.shut_down().await;
    assert_eq!(site.mock.members("Staff"), ["ben", "eve", "ida"]);
    assert_eq!(site.mock.named("ida")["externalId"], ada.to_string());
}

#[tokio::test]
async fn only_policies_that_show_every_row_are_trusted() {
    let site = Imitated::new(PLAIN).await;
    let setup = "alter table postrider_identity.groups enable row level security;
                 create table public.secret_names (name text); grant select on public.secret_names to public;
                 insert into public.secret_names values ('Board'); create schema private;
                 create function private.is_user() returns boolean language plpgsql as $$ begin return true; end $$;
                 create function public.may_see(uuid) returns boolean language plpgsql
                     as $$ begin return current_user ~ 'app'; end $$;
                 create function public.is_open(text) returns boolean language sql as $$ select $1 <> 'Board' $$;
                 create function public.is_service() returns boolean language sql as $$ select current_user ~ 'app' $$";
    for name in ["Staff", "Board", "Friends of the long names"] {
        site.world.group(name).await;
    }
    site.world.database.execute(setup).await;
    let recorder = Recorder::new(Channels::new(vec![Arc::new(site.world.channel()) as Arc<dyn Channel>]).unwrap());
    let connection = &mut PgConnection::connect(&site.world.database.url()).await.unwrap();
    let mut wrong = Vec::new();
    for (policies, is_trusted) in [
        ("using (true)", true),
        ("to postrider_test_app using (true)", true),
        ("using (name = 'a OR (b' or current_user = 'postrider_test_app')", true),
        ("using (current_setting('app.name', true) is null or name = current_setting('app.name', true))", true),
        ("using (name = coalesce(current_setting('app.name', true), name))", true),
        ("using (case when pg_has_role('postrider_test_app', 'member') then true else name = 'a' end)", true),
        ("using (name = 'a' or case when current_user = 'shop' then name = 'b' else true end)", true),
        ("using (public.is_service() or public.is_open(name))", true),
        ("using (not exists (select from public.secret_names s where s.name = current_user))", true),
        ("using (public.is_open(name)); # using (true)", true),
        ("using (coalesce(name = current_setting('app.name', true), true))", true),
        ("using (id::text = coalesce(current_setting('app.id', true), id::text))", true),
        ("using (name like coalesce(current_setting('app.name', true), '%'))", true),
        ("using (case current_user when 'postrider_test_app' then true else name = 'a' end)", true),
        ("using (case when current_user = 'a' then name = 'a' when current_user = 'b' then false else true end)", true),
        ("using (public.may_see(id))", true),
        ("using (private.is_user())", true),
        ("using (current_user <> 'shop' and public.may_see(id))", true),
        ("using (name <> 'Nobody')", true),
        ("using (coalesce(name = current_user, true))", false),
        ("using (current_user = 'shop' and public.may_see(id))", false),
        ("using (id = '00000000-0000-0000-0000-000000000000')", false),
        ("using (name in (select s.name from public.secret_names s))", false),
        ("for select using (true)", true),
        ("using (current_user = 'postrider_test_app')", true),
        ("using (current_user = 'shop')", false),
        ("to postgres using (true)", false),
        ("using (not exists (select from public.secret_names s where s.name = groups.name))", false),
        ("using (public.is_open(name))", false),
        ("using (length(name) < 20)", false),
        ("using (name = coalesce(current_user, name))", false),
        ("using (not (name = 'Board' or current_user = 'shop'))", false),
        ("using (case when length(name) > 20 then false else true end)", false),
        ("using (current_setting('app.name') = '')", false),
        ("using (true); # as restrictive using (length(name) < 20)", false),
    ] {
        let create = format!(
            "drop policy if exists one on postrider_identity.groups; drop policy if exists two on postrider_identity.groups;
             create policy one on postrider_identity.groups {}",
            policies.replace('#', "create policy two on postrider_identity.groups")
        );
        sqlx::raw_sql(AssertSqlSafe(create)).execute(site.world.pool()).await.unwrap();
        let synced = synchronise(connection, &recorder, &ReferenceDirectory, site.destination, &mut |_| ()).await;
        wrong.extend((synced.is_ok() != is_trusted).then_some(policies));
    }
    assert_eq!(wrong, [""; 0]);
}
