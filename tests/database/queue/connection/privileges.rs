//! Roles with few rights.

use std::error::Error;
use std::future::Future;

use postrider::channels::mail::Mail;
use postrider::identity::owner_of_mail;
use postrider::internal::check_function_privileges;
use postrider::queue::MissingRights;
use postrider::send::Outbox;
use postrider::{Subsystem, SubsystemConfig};
use sqlx::postgres::PgConnectOptions;
use sqlx::{AssertSqlSafe, ConnectOptions};
use tokio::process::Command;

use crate::surroundings::job::{Letters, TIMEOUT, greetings, work};
use crate::surroundings::older::{OLDER, migrate_as_older_release};
use support::{TempDirExt, TestDatabase, temp_dir};

/// Runs `test` as a new role that may log in and has these attributes and grants. Drops the role afterwards.
async fn as_role<F: Future<Output = ()>>(
    database: &TestDatabase,
    attributes: &str,
    grants: &[&str],
    test: impl FnOnce(PgConnectOptions) -> F,
) {
    let role = format!("{}_role", database.name());
    let administrator = &mut database.connect().await;
    sqlx::query(AssertSqlSafe(format!("create role {role} login {attributes}")))
        .execute(&mut *administrator)
        .await
        .unwrap();
    for grant in grants {
        sqlx::raw_sql(AssertSqlSafe(format!("grant {grant} to {role}"))).execute(&mut *administrator).await.unwrap();
    }
    test(database.options().username(&role)).await;
    let gone = format!("drop owned by {role}; drop role {role}");
    sqlx::raw_sql(AssertSqlSafe(gone)).execute(administrator).await.unwrap();
}

const WORKS: [&str; 3] = [
    "usage on schema postrider, postrider_identity, public",
    "select, insert, update, delete on all tables in schema postrider, postrider_identity",
    "select on all tables in schema public",
];

/// The whole text of a refusal, including its sources.
async fn refusal(options: PgConnectOptions) -> String {
    let refused = Subsystem::spawn(options, Letters::default().channels(), SubsystemConfig::default()).await;
    let (mut text, error) = (String::new(), refused.unwrap_err());
    let mut next: Option<&dyn Error> = Some(&error);
    while let Some(error) = next {
        text.push_str(&format!("{error}\n"));
        next = error.source();
    }
    text
}

async fn database() -> TestDatabase {
    let database = support::database().await;
    greetings(&mut database.connect().await).await;
    database
}

#[tokio::test]
async fn a_role_that_owns_nothing_migrates_nothing_and_does_all_the_work() {
    let database = database().await;
    as_role(&database, "", &WORKS, async |options| {
        let mut connection = options.connect().await.unwrap();
        postrider::migrate(&mut connection).await.unwrap();
        let may_create = "select has_database_privilege(current_database(), 'create')";
        assert!(!sqlx::query_scalar::<_, bool>(may_create).fetch_one(&mut connection).await.unwrap());
        work(options).await;
    })
    .await;
}

/// The state after another role ran the upgrade: only the owner has rights on the new table.
#[tokio::test]
async fn a_role_without_rights_on_a_new_table_is_refused_with_the_grant() {
    let database = database().await;
    as_role(&database, "", &WORKS, async |options| {
        let role = options.get_username().to_owned();
        let revoke = format!("revoke all on postrider.delivery_lanes from {role}");
        sqlx::query(AssertSqlSafe(revoke)).execute(database.pool()).await.unwrap();
        let refusal = refusal(options).await;
        assert!(refusal.contains("postrider.delivery_lanes"), "{refusal}");
        assert!(refusal.contains(&format!("on all tables in schema postrider to {role}")), "{refusal}");
    })
    .await;
}

/// Rights that were granted table by table before an upgrade cover the tables that the upgrade adds.
#[tokio::test]
async fn a_role_keeps_working_after_an_upgrade_that_adds_tables() {
    let database = support::empty_database().await;
    let connection = &mut database.connect().await;
    migrate_as_older_release(connection, OLDER).await.unwrap();
    greetings(connection).await;
    as_role(&database, "", &WORKS, async |options| {
        postrider::migrate(connection).await.unwrap();
        work(options).await;
    })
    .await;
}

/// Calls the functions as automatic holds, replays and test messages do.
async fn calls_every_function(options: &PgConnectOptions) {
    let connection = &mut options.connect().await.unwrap();
    check_function_privileges(connection).await.unwrap();
    let calls = r#"select postrider.send_webhook('a', 'b', '1'), postrider.enqueue('webhook', 'a', 'b', '1'), postrider.log_out('a'),
                          postrider.tell_streams('account-enabled', 'a'),
                          postrider.send_email('a@b.example', 'address_added', '{"handle": "a", "page": "https://b.example"}')"#;
    sqlx::query(calls).execute(connection).await.unwrap();
}

#[tokio::test]
async fn the_grants_of_the_manual_cover_the_functions_and_a_missing_one_is_named() {
    let database = database().await;
    as_role(&database, "", &[], async |options| {
        let role = options.get_username();
        let grants = support::role::grants_of_the_manual(role);
        sqlx::raw_sql(AssertSqlSafe(grants)).execute(database.pool()).await.unwrap();
        calls_every_function(&options).await;

        let revoke = format!("revoke execute on function postrider.send_webhook, postrider.log_out from {role}");
        sqlx::raw_sql(AssertSqlSafe(revoke)).execute(database.pool()).await.unwrap();
        let refused = check_function_privileges(&mut options.connect().await.unwrap()).await.unwrap_err();
        let missing = MissingRights::of(&refused).unwrap();
        assert!(missing.problem.contains("log_out, send_webhook"), "{missing}");
        let grant = missing.fix.split_once("owner: ").unwrap().1;
        sqlx::raw_sql(AssertSqlSafe(grant)).execute(database.pool()).await.unwrap();
        calls_every_function(&options).await;
    })
    .await;
}

/// The check of a delay reads tables, and must do so with the privileges of the functions' owner.
#[tokio::test]
async fn a_long_delay_is_judged_for_a_role_with_the_grants_of_any_release() {
    let only_records = ["usage on schema postrider", "execute on function postrider.send_mail"];
    for (grants, release) in [(&only_records[..], None), (&WORKS[..], Some((18, 10)))] {
        let database = support::empty_database().await;
        let owner = &mut database.connect().await;
        match release {
            Some(release) => migrate_as_older_release(owner, release).await.unwrap(),
            None => postrider::migrate(owner).await.unwrap(),
        }
        as_role(&database, "", grants, async |options| {
            postrider::migrate(owner).await.unwrap();
            let connection = &mut options.connect().await.unwrap();
            let mail = Mail::new("s", "t").to("ada@rcpt.example").after(std::time::Duration::from_secs(7 * 86_400));
            Outbox::new().send(connection, mail.clone()).await.unwrap();
            let declare = "insert into postrider.channels values ('email', '1 day', '{}', now())";
            sqlx::query(declare).execute(database.pool()).await.unwrap();
            Outbox::new().send(connection, mail.clone()).await.unwrap();
            let too_short = mail.with_max_age(std::time::Duration::from_secs(86_400));
            let refused = format!("{:?}", Outbox::new().send(connection, too_short).await.unwrap_err());
            assert!(refused.contains("the delay reaches the maximum age"), "{refused}");
        })
        .await;
    }
}

/// The manual of release 0.1.0-schema18 granted only the tables.
#[tokio::test]
async fn an_upgrade_lets_a_role_that_may_insert_deliveries_call_the_functions() {
    let database = support::empty_database().await;
    let connection = &mut database.connect().await;
    migrate_as_older_release(connection, (18, 10)).await.unwrap();
    as_role(&database, "", &WORKS, async |options| {
        postrider::migrate(connection).await.unwrap();
        calls_every_function(&options).await;
    })
    .await;
}

#[tokio::test]
async fn a_role_without_schema_usage_is_refused_with_the_grant() {
    let database = database().await;
    as_role(&database, "", &[], async |options| {
        let refusal = refusal(options).await;
        assert!(refusal.contains("grant usage on schema postrider to"), "{refusal}");
    })
    .await;
}

#[tokio::test]
async fn a_role_without_rights_on_accounts_finds_the_owner_of_mail_by_its_address() {
    let database = support::database().await;
    Outbox::new().send(&mut database.connect().await, Mail::new("Code", "Text").to("ada@rcpt.example")).await.unwrap();
    let grants = [
        "usage on schema postrider",
        "select on all tables in schema postrider",
        "execute on all functions in schema postrider",
    ];
    as_role(&database, "", &grants, async |options| {
        let connection = &mut options.connect().await.unwrap();
        for (name, is_known) in [("Ada@rcpt.example", true), ("bob@rcpt.example", false), ("ada", false)] {
            assert_eq!(owner_of_mail(connection, name).await.unwrap().is_some(), is_known, "{name}");
        }
    })
    .await;
}

/// `serve` needs the reference domain too.
#[tokio::test]
async fn serve_stops_at_its_start_with_the_grant_that_is_missing() {
    let database = database().await;
    let scratch = temp_dir();
    let key = scratch.join("key.pem");
    let names = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let postrider = |arguments: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_postrider"));
        command
            .args(arguments)
            .env("POSTRIDER_NAME_SERVER", names.local_addr().unwrap().to_string())
            .kill_on_drop(true);
        command
    };
    assert!(postrider(&["keys", "generate", key.to_str().unwrap()]).status().await.unwrap().success());
    as_role(&database, "", &WORKS, async |options| {
        let role = options.get_username().to_owned();
        let revoke = format!("revoke all on postrider_identity.scim_links from {role}");
        sqlx::query(AssertSqlSafe(revoke)).execute(database.pool()).await.unwrap();
        let url = database.url().replace("user=postgres", &format!("user={role}"));
        let serve = ["serve", "--issuer", "https://id.example", "--listen", "127.0.0.1:0", "--database-url", &url];
        let signed = [serve.as_slice(), &["--signing-key", key.to_str().unwrap()]].concat();
        let ended = tokio::time::timeout(TIMEOUT, postrider(&signed).output()).await.expect("it ends").unwrap();
        let told = String::from_utf8(ended.stderr).unwrap();
        assert_eq!(ended.status.code(), Some(2), "{told}");
        for words in
            ["may not read and write postrider_identity.scim_links", "next: as the tables' owner: grant usage on"]
        {
            assert!(told.contains(words), "{words:?} is missing in {told}");
        }
    })
    .await;
}

const ROW_SECURITY: &str = "do $$ declare t regclass; begin
    for t in select c.oid from pg_class c where c.relkind = 'r' and c.relnamespace = 'postrider'::regnamespace loop
        execute format('alter table %s enable row level security; alter table %1$s force row level security', t);
    end loop; end $$";

#[tokio::test]
async fn row_security_that_hides_everything_is_refused_by_its_name() {
    let database = database().await;
    sqlx::raw_sql(ROW_SECURITY).execute(database.pool()).await.unwrap();
    as_role(&database, "", &WORKS, async |options| {
        let refusal = refusal(options).await;
        assert!(refusal.contains("row security hides postrider."), "{refusal}");
    })
    .await;
}

#[tokio::test]
async fn row_security_with_a_policy_that_lets_the_role_through_is_worked_with() {
    let database = database().await;
    sqlx::raw_sql(ROW_SECURITY).execute(database.pool()).await.unwrap();
    let policies = "do $$ declare t regclass; begin
        for t in select c.oid from pg_class c where c.relkind = 'r' and c.relnamespace = 'postrider'::regnamespace loop
            execute format('create policy everything on %s using (true)', t);
        end loop; end $$";
    sqlx::raw_sql(policies).execute(database.pool()).await.unwrap();
    as_role(&database, "", &WORKS, async |options| work(options).await).await;
}

#[tokio::test]
async fn a_role_that_may_have_one_connection_is_refused_by_its_limit() {
    let database = database().await;
    as_role(&database, "connection limit 1", &WORKS, async |options| {
        let refusal = refusal(options).await;
        assert!(refusal.contains("too many connections for role"), "{refusal}");
    })
    .await;
}

#[tokio::test]
async fn a_role_with_fewer_connections_than_the_actors_want_does_all_the_work() {
    let database = database().await;
    as_role(&database, "connection limit 7", &WORKS, async |options| work(options).await).await;
}
