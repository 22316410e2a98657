//! Messages that a change of their endpoint's URL cannot rewrite follow it at their attempt.

use postrider::channels::webhook::{EndpointSettings, Endpoints};
use postrider::internal::old_url_note;
use postrider::outbound::AddressPolicy;
use postrider::queue::Operator;
use postrider::receivers::{self, Change};
use postrider_actors::DeliveryId;
use serde_json::json;
use sqlx::Connection;

use crate::channels::webhook::{LOOPBACK, Step, WebhookFixture, accepted, empty_answer};
use support::eventually;
use support::program::TIMEOUT;

const RECORD: &str = "select postrider.send_webhook('acme', 'invoice.paid', '{}')";

impl WebhookFixture {
    fn url(&self, path: &str) -> String {
        format!("https://127.0.0.1:{}/{path}", self.receiving.receiver.port())
    }

    async fn move_to(&self, id: &str, path: &str, flags: &[&str]) {
        self.webhooks(&[&["set", id, "--url", &self.url(path)], flags, &LOOPBACK].concat()).await.ok();
    }

    /// Sends all deliveries, and returns the paths that got them, in alphabetical order. The rows must name the same.
    async fn paths_when_sent(&self) -> Vec<String> {
        let _serve = self.serve().await;
        let is_done = "select bool_and(status = 'succeeded') from postrider.deliveries";
        eventually(TIMEOUT, "all are delivered", async || self.database.scalar::<bool>(is_done).await).await;

        let seen = self.receiving.receiver.seen();
        let targets = seen.iter().filter_map(|seen| seen.request.split(' ').nth(1));
        let mut paths = Vec::from_iter(targets.map(|target| target.trim_start_matches('/').to_owned()));
        paths.sort();
        let stored = "select array_agg(split_part(destination, '/', 4) order by destination) from postrider.deliveries";
        assert_eq!(self.database.scalar::<Vec<String>>(stored).await, paths);
        paths
    }
}

#[tokio::test]
async fn a_message_that_commits_after_the_change_or_is_locked_during_it_goes_to_the_new_url() {
    let site = WebhookFixture::new(accepted()).await;
    let id = site.add("acme", &[]).await;
    site.send("acme", "invoice.paid", json!("locked")).await;
    let mut connection = site.database.connect().await;
    let mut host = connection.begin().await.unwrap();
    sqlx::query("select from postrider.deliveries for update").execute(&mut *host).await.unwrap();
    sqlx::query(RECORD).execute(&mut *host).await.unwrap();

    site.move_to(&id, "new", &[]).await;
    host.commit().await.unwrap();
    assert_eq!(site.paths_when_sent().await, ["new", "new"]);
}

#[tokio::test]
async fn a_late_message_does_not_follow_its_endpoint_to_another_customer() {
    let site = WebhookFixture::new(accepted()).await;
    let id = site.add("acme", &[]).await;
    site.move_to(&id, "acme", &[]).await;
    let mut connection = site.database.connect().await;
    let mut host = connection.begin().await.unwrap();
    sqlx::query(RECORD).execute(&mut *host).await.unwrap();

    site.move_to(&id, "globex", &["--customer", "globex", "--redirect-waiting"]).await;
    host.commit().await.unwrap();
    assert_eq!(site.paths_when_sent().await, ["acme"]);
}

#[tokio::test]
async fn kept_messages_stay_at_a_url_that_an_earlier_change_had_redirected() {
    let site = WebhookFixture::new(accepted()).await;
    let id = site.add("acme", &[]).await;
    site.move_to(&id, "first", &[]).await;
    site.move_to(&id, "second", &[]).await;
    site.move_to(&id, "first", &["--keep-waiting"]).await;
    site.database.execute(RECORD).await;

    site.move_to(&id, "third", &["--keep-waiting"]).await;
    site.database.execute(RECORD).await;
    assert_eq!(site.paths_when_sent().await, ["first", "third"]);
}

#[tokio::test]
async fn a_change_locks_only_a_part_of_a_large_backlog_and_says_that_all_of_it_follows() {
    let site = WebhookFixture::new(accepted()).await;
    let id = site.add("acme", &[]).await;
    site.database.execute(&format!("{RECORD} from generate_series(1, 5002)")).await;

    let connection = &mut site.database.connect().await;
    let endpoint = receivers::get(&Endpoints, connection, &id).await.unwrap().unwrap();
    let mut change = Change::<EndpointSettings>::default();
    change.url = Some(site.url("new"));
    let policy = AddressPolicy::allowing_networks_for_tests_and_demos(vec!["127.0.0.0/8".parse().unwrap()]);
    let by = Operator::new("kim").unwrap();
    let changed = receivers::change(&Endpoints, connection, &endpoint, &change, &policy, &by).await.unwrap();
    assert_eq!((changed.redirected, changed.left), (5002, 0));

    site.database.execute("delete from postrider.deliveries where destination like '%/new'").await;
    assert_eq!(site.paths_when_sent().await, ["new", "new"]);
}

#[tokio::test]
async fn a_redirect_moves_a_message_whose_url_changed_before_endpoints_noted_their_urls() {
    let site = WebhookFixture::new(accepted()).await;
    let id = site.add("acme", &[]).await;
    site.database.execute(&format!("{RECORD} from generate_series(1, 2)")).await;
    site.move_to(&id, "new", &["--keep-waiting"]).await;
    let upgrade = "update postrider.webhook_endpoints set former_urls = default, former_urls_since = default";
    site.database.execute(upgrade).await;

    // The change rewrites one of them, and the other follows at its attempt.
    let mut connection = site.database.connect().await;
    let mut other = connection.begin().await.unwrap();
    sqlx::query("select from postrider.deliveries limit 1 for update").execute(&mut *other).await.unwrap();
    site.webhooks(&[&["set", &id, "--redirect-waiting"][..], &LOOPBACK].concat()).await.ok();
    other.commit().await.unwrap();
    assert_eq!(site.paths_when_sent().await, ["new", "new"]);
}

#[tokio::test]
async fn a_late_message_that_the_new_url_refuses_for_good_shows_that_url() {
    let site = WebhookFixture::new(vec![Step::Send(empty_answer("410 Gone"))]).await;
    let id = site.add("acme", &[]).await;
    let mut connection = site.database.connect().await;
    let mut host = connection.begin().await.unwrap();
    sqlx::query(RECORD).execute(&mut *host).await.unwrap();
    site.move_to(&id, "new", &[]).await;
    host.commit().await.unwrap();

    let _serve = site.serve().await;
    let is_held = "select exists (select from postrider.delivery_holds)";
    eventually(TIMEOUT, "the endpoint is held", async || site.database.scalar::<bool>(is_held).await).await;
    let url: String = site.database.scalar("select destination from postrider.deliveries where subject = 'acme'").await;
    assert_eq!(url, site.url("new"));
}

#[tokio::test]
async fn the_note_on_an_old_url_says_whether_the_next_attempt_follows() {
    for (flags, expected) in [(&[][..], "its next attempt goes there"), (&["--keep-waiting"], "if you retry it")] {
        let site = WebhookFixture::new(accepted()).await;
        let id = site.add("acme", &[]).await;
        let mut connection = site.database.connect().await;
        let mut host = connection.begin().await.unwrap();
        sqlx::query(RECORD).execute(&mut *host).await.unwrap();
        site.move_to(&id, "new", flags).await;
        host.commit().await.unwrap();

        let delivery = DeliveryId::from_uuid(site.database.scalar("select id from postrider.deliveries").await);
        let note = old_url_note(&mut connection, delivery).await.unwrap().unwrap();
        assert!(note.contains(expected), "{note}");
    }
}
