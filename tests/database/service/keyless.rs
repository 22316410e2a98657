//! A host that lacks a key or a setting records the deliveries of its events, and they wait for a replica that has it.

use postrider::channels::ssf::{Credential, CredentialChange, Initiator};
use postrider::identity::directory::{Directory, Notice};
use postrider::identity::{
    AccountChanged, AccountDisabled, AccountId, AnnouncementDraft, AnnouncementId, AnnouncementSent, CredentialChanged,
    NotificationId, Notified, RevokedBy, SessionId, SessionRevoked, create_account, draft_announcement, notify,
    send_announcement,
};
use postrider::local::mailbox::Mailbox;
use postrider::{Key, Mail, Postrider, Recorded};
use sqlx::AssertSqlSafe;
use uuid::Uuid;

use super::sending::{OneClient, receiver};
use super::{no_channel, secret, with_own_channel, with_relay};
use support::outbound::Ca;
use support::program::{TIMEOUT, run};
use support::{TestDatabase, eventually};

const ADA: &str = "ada@rcpt.example";
const PAGES: &str = "https://idp.example/me";

fn session_revoked() -> SessionRevoked {
    SessionRevoked { session: SessionId(Uuid::new_v4()), account: AccountId(Uuid::new_v4()), by: RevokedBy::SignOut }
}

/// Records a notice and an announcement for Ada, and returns the notice's page.
async fn notify_and_announce(post: &Postrider, database: &TestDatabase) -> String {
    let mut connection = database.connect().await;
    let ada = create_account(&mut connection, "ada").await.unwrap();
    let insert = "insert into postrider_identity.email_addresses (id, account_id, address, is_primary, verified_at)
                  values (gen_random_uuid(), $1, $2, true, now())";
    sqlx::query(insert).bind(ada).bind(ADA).execute(&mut connection).await.unwrap();

    let notice = Notice::NewSignIn { device: "Firefox".into() };
    let notification = notify(&mut connection, &post.recorder(), ada, &notice).await.unwrap().committed();
    let draft = AnnouncementDraft { subject: "News", text: "Hello.", essential: false, created_by: "a test" };
    let announcement = draft_announcement(&mut connection, &draft).await.unwrap();
    send_announcement(&mut connection, &post.recorder(), announcement, &mut |_| ()).await.unwrap().committed();
    format!("{PAGES}/notifications/{notification}")
}

async fn states_become(database: &TestDatabase, expected: &str) {
    let states = "select coalesce(string_agg(state, ', ' order by id), '')
                    from postrider.deliveries,
                         concat_ws(' ', channel, status, case status when 'pending' then last_error end) as state";
    eventually(TIMEOUT, expected, async || database.scalar::<String>(states).await == expected).await;
}

async fn summary(database: &TestDatabase) -> String {
    let done = run(&["deliveries", "summary", "--database-url", &database.url()]).await;
    done.stdout + &done.stderr
}

fn has_link(relay: &Mailbox, page: &str) -> bool {
    relay.received_by(ADA).iter().any(|mail| mail.links().iter().any(|link| link == page))
}

#[tokio::test]
async fn without_a_link_key_a_notice_and_a_reset_pass_the_announcement_that_waits() {
    let database = support::database().await;
    let (mut settings, relay, _dns) = with_relay(&database).await;
    settings.pages = Some(PAGES.into());
    let post = Postrider::builder(settings.clone()).start().await.unwrap();

    let page = notify_and_announce(&post, &database).await;
    post.send(&mut database.connect().await, Mail::new("Reset", "Hello.").to(ADA)).await.unwrap();
    states_become(&database, "email succeeded, announcement pending missing_link_key, email succeeded").await;
    assert!(has_link(&relay, &page));
    let told = summary(&database).await;
    assert!(told.contains("has no link key"), "{told}");

    settings.link_keys = vec![Key::text(secret())];
    post.reload(settings).await.unwrap();
    states_become(&database, "email succeeded, announcement succeeded, email succeeded").await;
    assert_eq!(relay.received_by(ADA).len(), 3);
    post.shut_down().await;
}

#[tokio::test]
async fn without_pages_a_notice_waits_for_its_link_and_holds_up_no_reset() {
    let database = support::database().await;
    let (mut settings, relay, _dns) = with_relay(&database).await;
    let post = Postrider::builder(settings.clone()).start().await.unwrap();

    let page = notify_and_announce(&post, &database).await;
    post.send(&mut database.connect().await, Mail::new("Reset", "Hello.").to(ADA)).await.unwrap();
    let waiting = "email pending missing_link_key, announcement pending missing_link_key, email succeeded";
    states_become(&database, waiting).await;

    settings.pages = Some(PAGES.into());
    settings.link_keys = vec![Key::text(secret())];
    post.reload(settings).await.unwrap();
    states_become(&database, "email succeeded, announcement succeeded, email succeeded").await;
    assert!(has_link(&relay, &page));
    post.shut_down().await;
}

#[tokio::test]
async fn a_host_without_mail_channels_records_mail_for_others_unless_it_drops_mail() {
    for (drop_mail, expected) in [(false, "email pending, announcement pending"), (true, "")] {
        let database = support::database().await;
        let (mut settings, _dns) = no_channel().await;
        settings.drop_mail = drop_mail;
        let post = with_own_channel(&settings, &database).start().await.unwrap();
        notify_and_announce(&post, &database).await;
        states_become(&database, expected).await;
        post.shut_down().await;
    }
}

#[tokio::test]
async fn without_a_signing_key_a_logout_waits_for_a_replica_that_signs() {
    let (database, ca) = (support::database().await, Ca::new());
    let (mut signing, _dns) = no_channel().await;
    let keyless = signing.clone();
    let receiver = receiver(&ca, &mut signing).await;
    let directory = OneClient(receiver.url("/logout"));
    let post = with_own_channel(&keyless, &database).directory(directory).start().await.unwrap();

    let recorded = post.recorder().record(&mut database.connect().await, &session_revoked()).await.unwrap();
    assert_eq!(recorded.deliveries.len(), 1);
    recorded.committed();
    let minute_passes = "update postrider.deliveries set due_at = due_at - interval '1 minute',
                                ready_at = ready_at - interval '1 minute'";
    database.execute(minute_passes).await;
    eventually(TIMEOUT, "the summary names the key", async || summary(&database).await.contains("--signing-key")).await;

    let signer = Postrider::builder(signing).database_of(database.pool()).start().await.unwrap();
    states_become(&database, "backchannel_logout succeeded").await;
    assert_eq!(receiver.requests().len(), 1);
    signer.shut_down().await;
    post.shut_down().await;
}

struct NoMethods;

impl Directory for NoMethods {}

#[tokio::test]
async fn events_fail_no_transaction_of_a_host_that_has_neither_the_key_nor_the_tables() {
    for has_directory in [false, true] {
        let database = support::empty_database().await;
        let (mut settings, _relay, _dns) = with_relay(&database).await;
        settings.without_identity = true;
        let builder = Postrider::builder(settings);
        let post = if has_directory { builder.directory(NoMethods) } else { builder }.start().await.unwrap();

        let mut transaction = database.pool().begin().await.unwrap();
        let notified = Notified { account: AccountId(Uuid::new_v4()), notification: NotificationId(Uuid::new_v4()) };
        let announced = AnnouncementSent { announcement: AnnouncementId(Uuid::new_v4()) };
        post.recorder().record(&mut transaction, &session_revoked()).await.unwrap();
        post.recorder().record(&mut transaction, &notified).await.unwrap();
        post.recorder().record(&mut transaction, &announced).await.unwrap();
        let disabled = AccountDisabled { account: notified.account, reason: None };
        post.recorder().record(&mut transaction, &disabled).await.unwrap();
        transaction.commit().await.unwrap();

        assert_eq!(database.scalar::<i64>("select count(*) from postrider.events").await, 4);
        post.shut_down().await;
    }
}

/// A pushed stream, a polled one and a SCIM destination.
async fn add_receivers(database: &TestDatabase) {
    let events = ["--event", "account-disabled", "--event", "session-revoked", "--event", "credential-change"];
    let stream =
        |name, how: &[&'static str]| [&["streams", "add", "--name", name, "--audience", name], how, &events].concat();
    let destination =
        ["scim", "add", "--name", "chat", "--url", "https://chat.example/scim", "--authorization", "file:chat"];

    let pushed = stream("wiki", &["--url", "https://wiki.example/events"]);
    let polled = stream("shop", &["--poll", "--authorization", "file:shop"]);
    for words in [&pushed[..], &polled, &destination] {
        run(&[words, &["--database-url", &database.url()]].concat()).await.ok();
    }
}

/// Copies a user of the host's tables, and returns the event that disables her.
async fn copy_account(database: &TestDatabase, id: &str) -> AccountDisabled {
    database.execute(&format!("select postrider.put_account('{id}', 'ada')")).await;
    let account = AccountId(database.scalar(&format!("select postrider.account_id('{id}')")).await);
    AccountDisabled { account, reason: None }
}

async fn channels_of(database: &TestDatabase, recorded: &Recorded) -> String {
    let channels = "select coalesce(string_agg(channel, ' ' order by channel), '') from postrider.deliveries";
    database.scalar(&format!("{channels} where event_id = '{}'", recorded.event)).await
}

#[tokio::test]
async fn a_host_without_the_settings_records_for_each_stream_and_destination_that_exists() {
    let database = support::database().await;
    let (settings, _dns) = no_channel().await;
    let post = with_own_channel(&settings, &database).directory(NoMethods).start().await.unwrap();
    let disabled = copy_account(&database, "42").await;
    let mut connection = database.connect().await;
    assert_eq!(post.recorder().record(&mut connection, &disabled).await.unwrap().deliveries, []);

    add_receivers(&database).await;
    let recorded = post.recorder().record(&mut connection, &disabled).await.unwrap();
    assert_eq!(channels_of(&database, &recorded).await, "scim ssf_poll ssf_push");

    let stranger = CredentialChanged {
        account: AccountId(Uuid::new_v4()),
        credential: Credential::Password,
        change: CredentialChange::Update,
        by: Initiator::User,
    };
    assert_eq!(post.recorder().record(&mut connection, &stranger).await.unwrap().deliveries, []);
    assert_eq!(post.recorder().record(&mut connection, &session_revoked()).await.unwrap().deliveries, []);
    post.shut_down().await;
}

#[tokio::test]
async fn events_name_a_copied_account_as_tell_streams_does() {
    let database = support::database().await;
    let (settings, _dns) = no_channel().await;
    let post = with_own_channel(&settings, &database).start().await.unwrap();
    add_receivers(&database).await;
    let disabled = copy_account(&database, "42").await;
    let mut connection = database.connect().await;

    database.execute("select postrider.tell_streams('account-disabled', '42')").await;
    post.recorder().record(&mut connection, &disabled).await.unwrap();
    let revoked = SessionRevoked { account: disabled.account, ..session_revoked() };
    post.recorder().record(&mut connection, &revoked).await.unwrap();

    let names = "select concat_ws(' ', count(*), count(distinct ordering_key), string_agg(distinct subject, ','),
                                  string_agg(distinct jsonb_path_query_first(payload, '$.**.iss_sub') #>> '{}', ','))
                   from postrider.deliveries where channel like 'ssf%'";
    assert_eq!(database.scalar::<String>(names).await, "6 1 42 42");

    // This id is too long for a delivery's subject.
    database.execute("select postrider.remove_account('42')").await;
    let long = copy_account(&database, &"ä".repeat(500)).await;
    assert_eq!(post.recorder().record(&mut connection, &long).await.unwrap().deliveries.len(), 3);
    post.shut_down().await;
}

#[tokio::test]
async fn a_change_of_a_hosts_own_account_is_left_to_the_process_that_has_its_tables() {
    let database = support::database().await;
    let (settings, _dns) = no_channel().await;
    let post = with_own_channel(&settings, &database).start().await.unwrap();
    add_receivers(&database).await;
    let copied = copy_account(&database, "42").await.account;
    let host_has_sent = "insert into postrider.channels (name, max_age, errors, declared_at, served_from)
                         values ('scim', '1 day', '{}', now(), '{host}')";
    database.execute(host_has_sent).await;

    for (account, mark) in [(copied, ""), (AccountId(Uuid::new_v4()), "host")] {
        let recorded =
            post.recorder().record(&mut database.connect().await, &AccountChanged { account }).await.unwrap();
        let read = "select coalesce(metadata ->> 'directory', '') from postrider.deliveries";
        assert_eq!(database.scalar::<String>(&format!("{read} where event_id = '{}'", recorded.event)).await, mark);
    }
    post.shut_down().await;
}

#[tokio::test]
async fn a_missing_privilege_on_any_table_of_the_identity_schema_fails_no_transaction() {
    let database = support::database().await;
    let (settings, _dns) = no_channel().await;
    let post = with_own_channel(&settings, &database).start().await.unwrap();
    add_receivers(&database).await;
    let disabled = copy_account(&database, "42").await;
    database.execute("update postrider_identity.scim_destinations set is_assigned = true").await;

    let role = format!("host_{}", Uuid::new_v4().simple());
    let grants = format!(
        "create role {role}; grant usage on schema postrider, postrider_identity to {role};
         grant all on all tables in schema postrider, postrider_identity to {role};
         grant execute on all functions in schema postrider to {role}"
    );
    let objects = "select array_agg('postrider_identity.' || tablename) || 'schema postrider_identity'::text
                     from pg_tables where schemaname = 'postrider_identity'";
    for object in database.scalar::<Vec<String>>(objects).await {
        let mut transaction = database.pool().begin().await.unwrap();
        let restrict = format!("{grants}; revoke all on {object} from {role}; set local role {role}");
        sqlx::raw_sql(AssertSqlSafe(restrict)).execute(&mut *transaction).await.unwrap();

        post.recorder().record(&mut transaction, &disabled).await.expect(&object);
        post.recorder().record(&mut transaction, &session_revoked()).await.expect(&object);
        transaction.rollback().await.unwrap();
    }
    post.shut_down().await;
}
