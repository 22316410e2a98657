//! A host that lacks a key records the deliveries of its events, and they wait for a replica that has it.

use postrider::identity::directory::{Directory, Notice};
use postrider::identity::{
    AccountId, AnnouncementDraft, AnnouncementId, AnnouncementSent, NotificationId, Notified, RevokedBy, SessionId,
    SessionRevoked, create_account, draft_announcement, notify, send_announcement,
};
use postrider::local::mailbox::Mailbox;
use postrider::{Key, Mail, Postrider};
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
        transaction.commit().await.unwrap();

        assert_eq!(database.scalar::<i64>("select count(*) from postrider.events").await, 3);
        post.shut_down().await;
    }
}
