//! An account that row security hides is not a deleted one.

use std::sync::Arc;

use postrider::channels::scim::synchronise;
use postrider::identity::ReferenceDirectory;
use postrider::{Channel, Channels, Recorder, Subsystem, SubsystemConfig};
use sqlx::postgres::PgConnectOptions;
use sqlx::{AssertSqlSafe, Connection, PgConnection};

use crate::scim::fixture::Imitated;
use crate::scim::mock::PLAIN;
use support::eventually;
use support::program::TIMEOUT;

#[tokio::test]
async fn a_hidden_account_is_not_deleted_at_the_destination() {
    let site = Imitated::new(PLAIN).await;
    let ([ada, ..], _) = site.staff().await;
    site.world.change(ada, "update postrider_identity.accounts set handle = 'ida' where id = $1").await;
    let hide = "alter table postrider_identity.accounts enable row level security;
                create policy own on postrider_identity.accounts using (handle not like 'id%')";
    site.world.database.execute(hide).await;
    // Policies do not apply to the superuser, so the actors need the role of the manual.
    let options: PgConnectOptions = site.world.database.url().parse().unwrap();
    let channels = Channels::new(vec![Arc::new(site.world.channel()) as Arc<dyn Channel>]).unwrap();
    let subsystem = Subsystem::spawn(options, channels, SubsystemConfig::default()).await.unwrap();
    let waits = "select exists (select from postrider.deliveries where status = 'pending' and last_error = 'database')";
    eventually(TIMEOUT, "the change waits", async || {
        sqlx::query_scalar(waits).fetch_one(site.world.pool()).await.unwrap()
    })
    .await;
    subsystem.shut_down().await;
    assert!(site.front.requests().is_empty());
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
