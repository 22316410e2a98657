//! A simple channel: a message type and one function.

use std::time::Duration;

use axum::http::StatusCode;
use postrider::actors::{Backoff, DeliveryId, ErrorKind};
use postrider::channels::simple::{Attempt, Outcome, SimpleMessage};
use postrider::internal::{about, needed_keys};
use postrider::local::https::{Answer, Receiver};
use postrider::local::postgres::Binaries;
use postrider::outbound::judge;
use postrider::queue::{self, Operator};
use postrider::{ChannelPolicy, Key, Postrider, SendError, Settings};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sqlx::{AssertSqlSafe, Connection, PgConnection};
use tokio::process::Command;

use crate::service::{no_channel, secret};
use support::outbound::{Ca, Dns};
use support::program::{TIMEOUT, run};
use support::{TestDatabase, eventually};

const PHONE: &str = "+1 555 555 0123";
const CODE: &str = "code 493 817";
/// The function posts a message with this token in a task of its own.
const SPAWNED: &str = "spawned";
const NO_CREDIT: ErrorKind = ErrorKind::new("no_credit", "the account at the provider has no credit");

#[derive(Serialize, Deserialize)]
struct Sms {
    user: String,
    to: String,
    text: String,
    key: Option<String>,
    replaces: Option<String>,
    max_age: Option<Duration>,
    /// The function posts to this path, and the provider answers with it as the status.
    status: u16,
    token: String,
    price: f64,
}

fn sms() -> Sms {
    Sms {
        user: "7".into(),
        to: PHONE.into(),
        text: CODE.into(),
        key: None,
        replaces: None,
        max_age: None,
        status: 200,
        token: "t".into(),
        price: 0.1,
    }
}

impl SimpleMessage for Sms {
    const CHANNEL: &str = "sms";

    fn account(&self) -> Option<String> {
        Some(self.user.clone())
    }

    fn max_age(&self) -> Option<Duration> {
        self.max_age
    }

    fn ordering_key(&self) -> Option<String> {
        self.key.clone()
    }

    fn replacement_key(&self) -> Option<String> {
        self.replaces.clone()
    }

    fn policy(default: ChannelPolicy) -> ChannelPolicy {
        let wait = Duration::from_secs(1);
        default.with_backoff(Backoff { first: wait, cap: wait }).with_errors(&[NO_CREDIT])
    }
}

/// The same channel in another version of the service.
#[derive(Serialize, Deserialize)]
struct OlderSms {
    text: String,
}

impl SimpleMessage for OlderSms {
    const CHANNEL: &str = "sms";
}

struct SimpleChannelFixture {
    database: TestDatabase,
    settings: Settings,
    provider: Receiver,
    post: Postrider,
    _servers: (Ca, Dns),
}

impl SimpleChannelFixture {
    /// Has a seal key, unless `change` removes it.
    async fn start(change: fn(&mut Settings)) -> Self {
        let database = support::granted_database().await;
        let ca = Ca::new();
        let provider = Receiver::start(ca.certify(&["127.0.0.1"]), |request, _| {
            Answer::with(request.uri.path()[1..].parse::<StatusCode>().unwrap())
        });
        let provider = provider.await.unwrap();
        let (mut settings, dns) = no_channel().await;
        settings.database_url = Some(database.url());
        settings.migrate = false;
        settings.seal_keys = vec![Key::text(secret())];
        settings.extra_roots = Some(ca.path().into());
        settings.networks.allow_network_for_tests_and_demos = vec!["127.0.0.1/32".parse().unwrap()];
        change(&mut settings);
        let base = provider.url("/");
        let send = move |sms: Sms, attempt: Attempt| {
            let url = format!("{base}{}", sms.status);
            let is_spawned = sms.token == SPAWNED;
            let sending = async move {
                let id = attempt.id().to_string();
                let body = json!({ "to": sms.to, "text": sms.text });
                judge(&attempt.post_json(&url, &[("id", &id), ("token", &sms.token)], &body).await)
            };
            async move { if is_spawned { tokio::spawn(sending).await.unwrap() } else { sending.await } }
        };
        let post = Postrider::builder(settings.clone()).simple_channel(send).start().await.unwrap();
        Self { database, settings, provider, post, _servers: (ca, dns) }
    }

    async fn reload(&mut self, change: impl FnOnce(&mut Settings)) {
        change(&mut self.settings);
        let earlier = self.post.subsystem();
        self.post.reload(self.settings.clone()).await.unwrap();
        tokio::time::timeout(TIMEOUT, earlier.ended()).await.unwrap();
    }

    async fn send(&self, message: impl SimpleMessage) -> DeliveryId {
        self.post.send(&mut self.database.pool().acquire().await.unwrap(), message).await.unwrap()[0]
    }

    async fn until(&self, id: DeliveryId, condition: &str) {
        let query = format!("select ({condition}) is true from postrider.deliveries where id = '{id}'");
        eventually(TIMEOUT, condition, async || {
            sqlx::query_scalar(AssertSqlSafe(query.clone())).fetch_one(self.database.pool()).await.unwrap()
        })
        .await;
    }

    fn texts(&self) -> Vec<Value> {
        let requests = self.provider.requests();
        requests.iter().map(|request| serde_json::from_slice::<Value>(&request.body).unwrap()["text"].take()).collect()
    }

    async fn dump(&self) -> String {
        let mut pg_dump = Command::new(Binaries::find(None).unwrap().folder().join("pg_dump"));
        pg_dump.args(["--data-only", "--dbname", &self.database.superuser_url()]);
        let dump = pg_dump.output().await.unwrap();
        assert!(dump.status.success());
        String::from_utf8(dump.stdout).unwrap()
    }
}

#[tokio::test]
async fn a_sealed_message_arrives_but_is_in_no_dump_and_no_event() {
    let mut world = SimpleChannelFixture::start(|settings| settings.send = false).await;
    let mut transaction = world.database.pool().begin().await.unwrap();
    world.post.send(&mut transaction, sms()).await.unwrap();
    transaction.rollback().await.unwrap();
    let statement = world.post.statement(sms()).unwrap();
    let result = sqlx::query_scalar::<_, String>(statement.sql()).bind(statement.parameter());
    let id = statement.read(&result.fetch_one(world.database.pool()).await.unwrap()).unwrap()[0];

    let dump = world.dump().await;
    assert!(dump.contains(&id.to_string()) && !support::reveals(&dump, PHONE) && !support::reveals(&dump, CODE));
    assert_eq!(world.database.scalar::<i64>("select count(*) from postrider.events").await, 0);

    world.reload(|settings| settings.send = true).await;
    world.until(id, "status = 'succeeded' and payload -> 'message' = '{}'").await;
    assert_eq!(world.texts(), [CODE]);
    let request = world.provider.requests().remove(0);
    assert_eq!(request.header("id").unwrap(), id.to_string());
    assert_eq!(request.header("content-type"), Some("application/json"));
    world.post.shut_down().await;
}

#[tokio::test]
async fn the_code_of_a_request_from_a_spawned_task_reaches_the_row() {
    let world = SimpleChannelFixture::start(|_| {}).await;
    let id = world.send(Sms { status: 202, token: SPAWNED.into(), ..sms() }).await;
    world.until(id, "status = 'succeeded' and success_code = 202").await;
    world.post.shut_down().await;
}

#[tokio::test]
async fn a_clear_message_is_not_shown_to_operators_and_only_its_success_erases_it() {
    let world = SimpleChannelFixture::start(|settings| settings.seal_keys.clear()).await;
    let id = world.send(Sms { text: "a\0ü".into(), ..sms() }).await;
    world.until(id, "status = 'succeeded'").await;
    assert_eq!(world.texts(), ["a\0ü"]);
    assert!(!support::reveals(&world.dump().await, PHONE));

    let id = world.send(Sms { status: 400, ..sms() }).await;
    world.until(id, "status = 'failed'").await;
    assert!(world.dump().await.contains(PHONE));
    let shown = about(&mut world.database.connect().await, id).await.unwrap().unwrap();
    assert!(shown.withheld.is_some() && !format!("{shown:?}").contains(PHONE), "{shown:?}");
    world.post.shut_down().await;
}

#[tokio::test]
async fn a_failed_message_keeps_its_content_and_needs_its_key_until_its_own_max_age() {
    for is_sealed in [true, false] {
        let world = SimpleChannelFixture::start(if is_sealed { |_| {} } else { |settings| settings.seal_keys.clear() });
        let world = world.await;
        let kept = world.send(Sms { status: 400, ..sms() }).await;
        let code = world.send(Sms { status: 400, max_age: Some(Duration::from_secs(600)), ..sms() }).await;
        world.until(kept, "status = 'failed'").await;
        world.until(code, "status = 'failed' and erased_at is null").await;

        let later = "update postrider.deliveries set expires_at = expires_at - interval '2 days';
                     update postrider.erasures set due_at = due_at - interval '2 days';
                     select postrider.erase_overdue(9);
                     update postrider.deliveries set status = 'cancelled'";
        world.database.execute(later).await;
        world.until(code, "erased_at is not null").await;
        world.until(kept, "erased_at is null").await;
        let needed = needed_keys(&mut world.database.connect().await).await.unwrap();
        assert_eq!(needed.iter().map(|key| key.retryable).sum::<i64>(), i64::from(is_sealed));
        world.post.shut_down().await;
    }
}

#[tokio::test]
async fn a_message_waits_for_a_key_that_was_removed_too_early_and_doctor_finds_it() {
    let mut world = SimpleChannelFixture::start(|settings| settings.send = false).await;
    let old_key = world.settings.seal_keys.remove(0);
    let old = world.send(sms()).await;
    let mut connection = world.database.connect().await;
    let mut at_hand = async || {
        let needed = needed_keys(&mut connection).await.unwrap();
        Vec::from_iter(needed.iter().map(|key| key.is_at_hand))
    };
    assert_eq!(at_hand().await, [Some(true)]);

    world.settings.send = true;
    world.reload(|settings| settings.seal_keys.push(Key::text(secret()))).await;
    world.until(old, "status = 'pending' and last_error = 'missing_seal_key'").await;
    let summary = run(&["deliveries", "summary", "--database-url", &world.database.url()]).await.stdout;
    assert!(summary.contains("lacks the key"), "{summary}");
    world.until(world.send(sms()).await, "status = 'succeeded'").await;
    eventually(TIMEOUT, "no replica has the key", async || at_hand().await == [Some(false)]).await;

    world.reload(|settings| settings.seal_keys.push(old_key)).await;
    world.until(old, "status = 'succeeded'").await;
    world.post.shut_down().await;
}

#[tokio::test]
async fn a_message_that_does_not_fit_its_type_is_explained_and_sent_by_a_type_that_fits() {
    let world = SimpleChannelFixture::start(|_| ()).await;
    let id = world.send(OlderSms { text: CODE.into() }).await;
    world.until(id, "status = 'pending' and last_error = 'unreadable_message'").await;
    let told = run(&["deliveries", "explain", &id.to_string(), "--database-url", &world.database.url()]).await.ok();
    assert!(told.contains("does not fit its type"), "{told}");
    assert_eq!(
        world.database.scalar::<i64>("select count(*) from postrider.channels where errors ? 'no_credit'").await,
        1
    );
    world.post.shut_down().await;

    let send = async |sms: OlderSms, _: Attempt| {
        assert_eq!(sms.text, CODE);
        Outcome::Succeeded
    };
    let older = Postrider::builder(world.settings.clone()).simple_channel(send).start().await.unwrap();
    world.until(id, "status = 'succeeded'").await;
    older.shut_down().await;
}

#[tokio::test]
async fn a_message_that_was_sealed_for_another_channel_is_not_opened() {
    #[derive(Serialize, Deserialize)]
    struct Push(Sms);
    impl SimpleMessage for Push {
        const CHANNEL: &str = "push";
    }
    let world = SimpleChannelFixture::start(|_| ()).await;
    let statement = world.post.statement(Push(sms())).unwrap();
    let moved = statement.parameter().replace(r#""push""#, r#""sms""#);
    let result = sqlx::query_scalar::<_, String>(statement.sql()).bind(moved);
    let id = statement.read(&result.fetch_one(world.database.pool()).await.unwrap()).unwrap()[0];
    world.until(id, "status = 'failed' and last_error = 'broken_seal'").await;
    world.post.shut_down().await;
}

#[tokio::test]
async fn answers_ages_and_keys_decide_the_outcome() {
    let world = SimpleChannelFixture::start(|_| ()).await;
    for (message, expected) in [
        (Sms { status: 503, ..sms() }, "status = 'pending' and last_error = '503'"),
        (Sms { token: "t\n".into(), ..sms() }, "status = 'failed' and last_error = 'unsendable_request'"),
        (Sms { max_age: Some(Duration::from_millis(1)), status: 503, ..sms() }, "status = 'failed'"),
    ] {
        world.until(world.send(message).await, expected).await;
    }
    let first = world.send(Sms { status: 400, key: Some("7".into()), ..sms() }).await;
    let second = world.send(Sms { key: Some("7".into()), ..sms() }).await;
    world.until(first, "status = 'failed' and last_error = '400'").await;
    world.until(second, "status = 'pending' and not claimable").await;
    queue::cancel(&mut world.database.connect().await, first, &Operator::new("ida").unwrap()).await.unwrap();
    world.until(first, "status = 'cancelled' and payload -> 'message' ? 'sealed'").await;
    world.until(second, "status = 'succeeded'").await;
    world.post.shut_down().await;
}

#[tokio::test]
async fn a_channel_is_registered_again_after_a_failed_write_and_after_a_restore() {
    let mut world = SimpleChannelFixture::start(|_| ()).await;
    let mut owner = PgConnection::connect(&world.database.superuser_url()).await.unwrap();
    let refuse = "delete from postrider.channels; alter table postrider.channels add constraint fails check (false)";
    sqlx::raw_sql(refuse).execute(&mut owner).await.unwrap();
    world.reload(|_| ()).await;

    let accept = "alter table postrider.channels drop constraint fails";
    let restore = "delete from postrider.channels; delete from postrider.replicas";
    for change in [accept, restore] {
        sqlx::raw_sql(change).execute(&mut owner).await.unwrap();
        eventually(TIMEOUT, change, async || world.post.send(&mut owner, sms()).await.is_ok()).await;
    }
    world.post.shut_down().await;
}

#[tokio::test]
async fn the_client_is_guarded_and_follows_a_reload() {
    let mut world =
        SimpleChannelFixture::start(|settings| settings.networks.allow_network_for_tests_and_demos.clear()).await;
    let id = world.send(sms()).await;
    world.until(id, "status = 'failed' and last_error = 'refused_destination'").await;
    world
        .reload(|settings| settings.networks.allow_network_for_tests_and_demos.push("127.0.0.1/32".parse().unwrap()))
        .await;
    queue::retry(&mut world.database.connect().await, id, &Operator::new("ida").unwrap()).await.unwrap();
    world.until(id, "status = 'succeeded'").await;
    assert_eq!(world.texts(), [CODE]);
    world.post.shut_down().await;
}

#[tokio::test]
async fn erase_removes_the_messages_of_an_account_without_being_told_the_channel() {
    let mut world = SimpleChannelFixture::start(|settings| settings.send = false).await;
    world.send(sms()).await;
    world.send(Sms { key: Some("7".into()), ..sms() }).await;
    let other = world.send(Sms { user: "8".into(), text: "for another".into(), ..sms() }).await;
    let erase = "select erased from postrider.erase(account => '7')";
    assert_eq!(world.database.scalar::<i64>(erase).await, 2);
    assert_eq!(
        world.database.scalar::<i64>("select count(*) from postrider.deliveries where payload <> '{}'").await,
        1
    );

    world.reload(|settings| settings.send = true).await;
    world.until(other, "status = 'succeeded'").await;
    eventually(TIMEOUT, "a later call removes the ordered row too", async || {
        world.database.scalar::<i64>(erase).await;
        world.database.scalar::<i64>("select count(*) from postrider.deliveries").await == 1
    })
    .await;
    assert_eq!(world.texts(), ["for another"]);
    world.post.shut_down().await;
}

#[tokio::test]
async fn a_message_that_could_not_be_sent_is_refused_and_the_transaction_goes_on() {
    #[derive(Serialize, Deserialize)]
    struct Named<const NTH: usize>;
    impl<const NTH: usize> SimpleMessage for Named<NTH> {
        const CHANNEL: &str = ["email", "Text Messages", "unregistered"][NTH];
    }
    let world = SimpleChannelFixture::start(|_| ()).await;
    let post = &world.post;
    let mut transaction = world.database.pool().begin().await.unwrap();
    for (result, words) in [
        (post.send(&mut transaction, Named::<0>).await, "a built-in channel has this name"),
        (post.send(&mut transaction, Named::<1>).await, "as the CHANNEL of"),
        (post.send(&mut transaction, Named::<2>).await, "there is no channel unregistered"),
        (post.send(&mut transaction, Sms { price: f64::NAN, ..sms() }).await, "cannot be read back"),
        (post.send(&mut transaction, Sms { user: "\0".into(), ..sms() }).await, "NUL"),
        (post.send(&mut transaction, Sms { max_age: Some(Duration::ZERO), ..sms() }).await, "max_age"),
        (post.send(&mut transaction, Sms { text: "a".repeat(200 << 10), ..sms() }).await, "bytes"),
    ] {
        let Err(SendError::Refused(refusal)) = result else { panic!("{words}: {result:?}") };
        assert!(refusal.to_string().contains(words), "{refusal}");
    }
    let largest = Sms { text: "a".repeat(190 << 10), max_age: Some(Duration::MAX), ..sms() };
    let ids = post.send(&mut transaction, largest).await.unwrap();
    transaction.commit().await.unwrap();
    world.until(ids[0], "status = 'succeeded'").await;
    post.shut_down().await;

    let builder = Postrider::builder(world.settings.clone()).simple_channel(async |_: Named<0>, _| Outcome::Succeeded);
    assert!(builder.start().await.unwrap_err().to_string().contains("a built-in channel has this name"));
}

#[tokio::test]
async fn a_message_replaces_only_the_waiting_one_with_its_account_and_key() {
    let world = SimpleChannelFixture::start(|_| {}).await;
    let waiting = |user: &str, key: &str| Sms { user: user.into(), replaces: Some(key.into()), status: 503, ..sms() };
    let old = world.send(waiting("7", "code")).await;
    world.send(waiting("8", "code")).await;
    world.send(waiting("7", "notice")).await;

    let new = world.send(Sms { status: 200, ..waiting("7", "code") }).await;
    world.until(old, "status = 'cancelled' and last_error = 'superseded' and erased_at is null").await;
    world.until(new, "status = 'succeeded'").await;
    assert_eq!(
        world.database.scalar::<i64>("select count(*) from postrider.deliveries where status = 'pending'").await,
        2
    );

    let refusal = world.post.statement(Sms { key: Some("k".into()), ..waiting("7", "code") }).unwrap_err();
    assert!(refusal.to_string().contains("no ordering key"), "{refusal}");
    let built_in = sqlx::query("select postrider.enqueue_replacing('webhook', 'acme', 'https://a.example', '{}', 'k')");
    let error = built_in.execute(world.database.pool()).await.unwrap_err();
    assert!(error.to_string().contains("built-in channel"), "{error}");
}
