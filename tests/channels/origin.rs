//! A host with its own tables shares the queue with `postrider serve`, which reads the reference tables.

use std::collections::BTreeSet;

use async_trait::async_trait;
use postrider::identity::directory::{Directory, LinkRecipient, SessionClient};
use postrider::identity::{
    AccountId, AddressId, AnnouncementId, AnnouncementSent, RecoveryId, RecoveryRequested, ReferenceDirectory,
    SessionId, VerificationRequested, create_account, request_verification,
};
use postrider::{Key, Postrider, Recorder, Settings};
use sqlx::PgConnection;
use tempfile::TempDir;
use uuid::Uuid;

use crate::mail::delivery::club::Club;
use crate::mail::delivery::fixture::{PAGES, SOON, key};
use crate::mail::delivery::idp::Idp;
use support::http::Request;
use support::outbound::dns::without_names;
use support::program::{ProgramOutput, Serve, run};
use support::{TempDirExt, eventually, temp_dir};

struct SharedQueueFixture {
    idp: Idp,
    scratch: TempDir,
}

impl SharedQueueFixture {
    async fn new() -> Self {
        let site = Self { idp: Idp::new().await, scratch: temp_dir() };
        Club::found(&mut site.idp.connect().await).await;
        key(1).write_file(&site.scratch.join("link.key")).unwrap();
        site
    }

    fn relay(&self) -> String {
        format!("smtp+plain://{}", self.idp.mailbox.address())
    }

    async fn host(&self) -> Postrider {
        self.host_over(Club).await
    }

    async fn host_over(&self, directory: impl Directory + 'static) -> Postrider {
        let mut settings = Settings::default();
        settings.name_server = Some(without_names());
        settings.smtp_urls = vec![self.relay()];
        settings.pages = Some(PAGES.into());
        settings.link_keys = vec![Key::file(self.scratch.join("link.key"))];
        settings.without_identity = true;
        Postrider::builder(settings).database_of(self.idp.database.pool()).directory(directory).start().await.unwrap()
    }

    /// The recorder of a host whose actors have ended.
    async fn stopped_host(&self) -> Recorder {
        let host = self.host().await;
        host.shut_down().await;
        host.recorder()
    }

    async fn serve(&self) -> Serve {
        let flags = [
            format!("--database-url={}", self.idp.database.url()),
            format!("--name-server={}", without_names()),
            format!("--smtp-url={}", self.relay()),
            format!("--pages={PAGES}"),
            format!("--link-key={}", self.scratch.arg("link.key")),
        ];
        Serve::start(&self.scratch, &flags.each_ref().map(String::as_str)).await
    }

    async fn run(&self, arguments: &[&str]) -> ProgramOutput {
        run(&[arguments, &["--database-url", &self.idp.database.url()]].concat()).await
    }

    async fn sign_up(&self, connection: &mut PgConnection, recorder: &Recorder, name: &str) {
        let account = Club::join(connection, name, &format!("{name}@club.example")).await;
        let address = AddressId(account.0);
        let digest = self.idp.links.keys.verification_token(address).digest().0;
        let unverified = sqlx::query("update members set mail_is_theirs = false, link = $2 where number = $1");
        unverified.bind(account).bind(digest).execute(&mut *connection).await.unwrap();
        recorder.record(connection, &VerificationRequested { account, address }).await.unwrap();
    }

    async fn announce(&self, connection: &mut PgConnection, recorder: &Recorder) {
        let announcement = AnnouncementId(Uuid::new_v4());
        let insert = sqlx::query("insert into newsletters values ($1, 'New rules', 'Please read them.', true)");
        insert.bind(announcement).execute(&mut *connection).await.unwrap();
        recorder.record(connection, &AnnouncementSent { announcement }).await.unwrap();
    }

    /// Waits until each delivery was tried, and returns their distinct statuses and errors.
    async fn ends(&self) -> Vec<String> {
        let pool = self.idp.database.pool();
        let tried = "select bool_and(status <> 'pending' or last_error is not null) from postrider.deliveries";
        eventually(SOON, "each was tried", async || sqlx::query_scalar(tried).fetch_one(pool).await.unwrap()).await;
        let ends = "select distinct concat_ws(' ', status, last_error) from postrider.deliveries order by 1";
        sqlx::query_scalar(ends).fetch_all(pool).await.unwrap()
    }
}

#[tokio::test]
async fn serve_drops_no_announcement_of_a_host_that_lacks_the_link_key() {
    let site = SharedQueueFixture::new().await;
    let mut settings = Settings::default();
    settings.name_server = Some(without_names());
    settings.smtp_urls = vec![site.relay()];
    settings.pages = Some(PAGES.into());
    let builder = Postrider::builder(settings).database_of(site.idp.database.pool());
    let keyless = builder.directory(Club).start().await.unwrap();
    keyless.shut_down().await;

    let mut connection = site.idp.connect().await;
    Club::join(&mut connection, "ada", "ada@club.example").await;
    site.announce(&mut connection, &keyless.recorder()).await;
    let serve = site.serve().await;
    assert_eq!(site.ends().await, ["pending missing_directory"]);
    serve.terminate().await;
}

#[tokio::test]
async fn serve_confirms_no_unsubscribe_of_a_hosts_account() {
    let site = SharedQueueFixture::new().await;
    let serve = site.serve().await;
    let unsubscribe = async |account| {
        let line = format!("POST /unsubscribe/{}", site.idp.links.keys.unsubscribe_token(account));
        let request = Request::new(serve.address(), &line).header("Content-Type", "application/x-www-form-urlencoded");
        request.body("List-Unsubscribe=One-Click").send().await.status
    };
    let mut connection = site.idp.connect().await;
    let member = Club::join(&mut connection, "ada", "ada@club.example").await;
    assert_eq!(unsubscribe(member).await, 200, "without a host, the account counts as deleted");

    site.stopped_host().await;
    assert_eq!(unsubscribe(member).await, 503);
    assert_eq!(unsubscribe(create_account(&mut connection, "bob").await.unwrap()).await, 200);
    serve.terminate().await;
}

#[tokio::test]
async fn all_200_mails_of_a_host_arrive_beside_serve() {
    let site = SharedQueueFixture::new().await;
    let host = site.host().await;
    let serve = site.serve().await;
    let mut transaction = site.idp.database.pool().begin().await.unwrap();
    for number in 0..100 {
        site.sign_up(&mut transaction, &host.recorder(), &format!("new{number}")).await;
        Club::join(&mut transaction, "old", &format!("old{number}@club.example")).await;
    }
    site.announce(&mut transaction, &host.recorder()).await;
    site.idp.database.execute("update postrider.channels set held_since = now(), held_by = 'a test'").await;
    transaction.commit().await.unwrap();
    // The host's reads wait for this lock, so `serve` claims some of the mail on any machine.
    let mut lock = site.idp.database.pool().begin().await.unwrap();
    sqlx::query("lock table members").execute(&mut *lock).await.unwrap();
    site.idp.database.execute("update postrider.channels set held_since = null, held_by = null").await;
    let met = "select count(distinct channel) = 2 from postrider.deliveries where last_error = 'left_to_host' or status = 'succeeded'";
    eventually(SOON, "serve has met mail of both channels", async || {
        sqlx::query_scalar(met).fetch_one(&mut *lock).await.unwrap()
    })
    .await;
    lock.rollback().await.unwrap();

    site.idp.settled().await;
    let recipients: BTreeSet<String> = site.idp.mailbox.received().into_iter().map(|mail| mail.to).collect();
    assert_eq!(recipients.len(), 200);
    serve.terminate().await;
    host.shut_down().await;
}

#[tokio::test]
async fn mail_waits_with_its_reason_while_the_host_is_down_and_a_deleted_account_gets_none() {
    let site = SharedQueueFixture::new().await;
    let recorder = site.stopped_host().await;
    let mut transaction = site.idp.database.pool().begin().await.unwrap();
    site.sign_up(&mut transaction, &recorder, "ada").await;
    site.sign_up(&mut transaction, &recorder, "gone").await;
    let account = Club::join(&mut transaction, "bob", "bob@club.example").await;
    let recovery = RecoveryId(Uuid::new_v4());
    let digest = site.idp.links.keys.recovery_token(recovery).digest().0;
    let reset = sqlx::query("insert into resets (number, member, link) values ($1, $2, $3)");
    reset.bind(recovery).bind(account).bind(digest).execute(&mut *transaction).await.unwrap();
    let event = RecoveryRequested { account, recovery, address: AddressId(account.0) };
    recorder.record(&mut transaction, &event).await.unwrap();
    site.announce(&mut transaction, &recorder).await;
    transaction.commit().await.unwrap();
    site.idp.database.execute("delete from members where name = 'gone'").await;

    let serve = site.serve().await;
    assert_eq!(site.ends().await, ["pending missing_directory"]);
    let summary = site.run(&["deliveries", "summary"]).await;
    assert!(summary.stdout.contains("needs your service's own tables"), "{summary:?}");

    let host = site.host().await;
    site.idp.settled().await;
    assert_eq!(site.ends().await, ["succeeded", "succeeded verification_ended"]);
    assert_eq!(site.idp.mailbox.received().len(), 3);
    serve.terminate().await;
    host.shut_down().await;
}

/// The recorder of a host that has never run as a sender.
async fn recorder_of_new_host(site: &SharedQueueFixture) -> Recorder {
    let recorder = site.stopped_host().await;
    site.idp.database.execute("update postrider.channels set served_from = '{}'").await;
    recorder
}

#[tokio::test]
async fn serve_drops_no_link_of_a_host_that_has_not_sent_yet() {
    let site = SharedQueueFixture::new().await;
    let recorder = recorder_of_new_host(&site).await;
    site.sign_up(&mut *site.idp.pooled().await, &recorder, "ada").await;
    let serve = site.serve().await;
    assert_eq!(site.ends().await, ["pending missing_directory"]);

    let host = site.host().await;
    site.idp.settled().await;
    site.idp.only_mail("ada@club.example");
    serve.terminate().await;
    host.shut_down().await;
}

#[tokio::test]
async fn serve_ends_an_obsolete_link_of_a_wrapper_that_only_records() {
    let site = SharedQueueFixture::new().await;
    let obsolete = VerificationRequested { account: site.idp.account("ada").await, address: AddressId(Uuid::new_v4()) };
    recorder_of_new_host(&site).await.record(&mut *site.idp.pooled().await, &obsolete).await.unwrap();
    let serve = site.serve().await;
    assert_eq!(site.ends().await, ["succeeded verification_ended"]);
    serve.terminate().await;
}

#[tokio::test]
async fn a_host_leaves_the_mail_of_the_reference_tables_to_serve() {
    let site = SharedQueueFixture::new().await;
    site.idp.deliver().await;
    let (ada, _) = site.idp.account_with_address("ada").await;
    let second = site.idp.unverified(ada, "second@rcpt.example").await;
    site.idp.ask_to_verify(second).await;
    site.idp.ask_to_recover(ada).await;
    site.idp.announce("News", true).await;
    let host = site.host().await;
    assert_eq!(site.ends().await, ["pending missing_reference_tables"]);
    site.idp.deliver().await;
    assert_eq!(site.idp.mailbox.received().len(), 3);
    host.shut_down().await;
}

#[tokio::test]
async fn a_host_sends_and_ends_the_links_of_an_earlier_release_even_without_the_identity_schema() {
    let site = SharedQueueFixture::new().await;
    site.idp.deliver().await;
    let recorder = site.stopped_host().await;
    for name in ["ada", "gone"] {
        site.sign_up(&mut *site.idp.pooled().await, &recorder, name).await;
    }
    site.idp
        .database
        .execute("update postrider.deliveries set metadata = null; delete from members where name = 'gone'")
        .await;
    site.idp.database.execute("drop schema postrider_identity cascade").await;
    let host = site.host().await;
    assert_eq!(site.ends().await, ["succeeded", "succeeded verification_ended"]);
    host.shut_down().await;
}

#[tokio::test]
async fn a_site_that_moves_to_the_reference_tables_sends_the_links_that_it_has_copied() {
    let site = SharedQueueFixture::new().await;
    let account = site.idp.account("ada").await;
    let address = site.idp.unverified(account, "ada@rcpt.example").await;
    site.idp.ask_to_verify(address).await;
    site.idp.forget().await;
    let before = VerificationRequested { account, address };
    site.stopped_host().await.record(&mut *site.idp.pooled().await, &before).await.unwrap();
    site.idp.record(&VerificationRequested { account, address: AddressId(Uuid::new_v4()) }).await;
    let subsystem = site.idp.start().await;
    assert_eq!(site.ends().await, ["succeeded", "succeeded verification_ended"]);
    site.idp.only_mail("ada@rcpt.example");
    subsystem.shut_down().await;
}

#[tokio::test]
async fn a_search_by_address_says_that_it_cannot_see_the_hosts_tables() {
    let site = SharedQueueFixture::new().await;
    let warns = async |to: &str| {
        site.run(&["deliveries", "list", "--to", to]).await.stderr.contains("cannot see the addresses")
    };
    assert!(!warns("ada@club.example").await);
    let host = site.host().await;
    assert!(warns("ada@club.example").await);
    site.sign_up(&mut *site.idp.pooled().await, &host.recorder(), "ada").await;
    host.shut_down().await;
    assert!(warns("ada@club.example").await);
    let id: String =
        sqlx::query_scalar("select number::text from members").fetch_one(site.idp.database.pool()).await.unwrap();
    assert!(!warns(&id).await);
    assert!(site.run(&["deliveries", "list", "--to", &id]).await.ok().contains(&id));
}

/// A wrapper of the reference directory that withholds every link.
struct Withholding {
    looks_first: bool,
}

#[async_trait]
impl Directory for Withholding {
    async fn session_clients(
        &self,
        connection: &mut PgConnection,
        session: SessionId,
    ) -> sqlx::Result<Vec<SessionClient>> {
        ReferenceDirectory.session_clients(connection, session).await
    }

    async fn verification(
        &self,
        connection: &mut PgConnection,
        account: AccountId,
        address: AddressId,
    ) -> sqlx::Result<Option<LinkRecipient>> {
        if self.looks_first {
            ReferenceDirectory.verification(connection, account, address).await?;
        }
        Ok(None)
    }
}

#[tokio::test]
async fn a_wrapper_withholds_a_link_that_another_process_has_recorded() {
    let site = SharedQueueFixture::new().await;
    site.idp.deliver().await;
    let address = site.idp.unverified(site.idp.account("ada").await, "ada@rcpt.example").await;
    site.idp.ask_to_verify(address).await;
    let host = site.host_over(Withholding { looks_first: true }).await;
    assert_eq!(site.ends().await, ["succeeded verification_ended"]);
    host.shut_down().await;
}

#[tokio::test]
async fn a_wrapper_decides_alone_if_serve_has_never_run() {
    let site = SharedQueueFixture::new().await;
    let address = site.idp.unverified(site.idp.account("ada").await, "ada@rcpt.example").await;
    site.idp.ask_to_verify(address).await;
    let host = site.host_over(Withholding { looks_first: false }).await;
    assert_eq!(site.ends().await, ["succeeded verification_ended"]);
    host.shut_down().await;
}

#[tokio::test]
async fn both_a_wrapper_and_serve_end_a_link_that_the_wrapper_has_recorded() {
    let site = SharedQueueFixture::new().await;
    site.idp.deliver().await;
    let address = site.idp.unverified(site.idp.account("ada").await, "ada@rcpt.example").await;
    let host = site.host_over(Withholding { looks_first: false }).await;
    let connection = &mut site.idp.connect().await;
    let keys = &site.idp.links.keys;
    request_verification(connection, &host.recorder(), keys, address).await.unwrap().committed();
    assert_eq!(site.ends().await, ["succeeded verification_ended"]);
    host.shut_down().await;

    site.idp.forget().await;
    request_verification(connection, &host.recorder(), keys, address).await.unwrap().committed();
    site.idp.database.execute("delete from postrider_identity.accounts").await;
    let serve = site.serve().await;
    assert_eq!(site.ends().await, ["succeeded verification_ended"]);
    serve.terminate().await;
}

#[tokio::test]
async fn doctor_checks_the_queue_of_a_host_with_a_link_key_and_no_identity_schema() {
    let site = SharedQueueFixture::new().await;
    let database = support::empty_granted_database().await;
    let url = format!("--database-url={}", database.url());
    run(&["migrate", "--without-identity", &url]).await.ok();
    let names = format!("--name-server={}", without_names());
    let relay = format!("--smtp-url={}", site.relay());
    let pages = format!("--pages={PAGES}");
    let link_key = format!("--link-key={}", site.scratch.arg("link.key"));

    let of_serve = run(&["doctor", &url, &names, &relay, &pages, &link_key]).await;
    assert!(of_serve.stdout.contains("--link-key needs"), "{of_serve:?}");
    let of_host = run(&["doctor", &url, &names, &relay, &pages, &link_key, "--without-identity"]).await;
    assert!(!of_host.stdout.contains("--link-key needs"), "{of_host:?}");
    assert!(of_host.stdout.contains("only a service with its own"), "{of_host:?}");
    assert!(of_host.stdout.contains("no owner is held"), "{of_host:?}");
}
