//! The admin page at the work of support: repairs, the overview, and the four daily jobs in a browser.

mod assignment;
pub mod browser;
mod delivery;
mod edit;
mod flash;
mod holds_and_announcements;
mod incidents;
mod jobs;
mod link;
mod list;
mod once;
mod overview;
pub mod served;
mod shared_reports;

use postrider::internal::{CredentialRole, hash_password};
use postrider::local::mailbox::Mailbox;
use sqlx::{AssertSqlSafe, Row};
use tempfile::TempDir;
use uuid::Uuid;

use crate::fixtures::{NO_RETRIES, Receiving};
use crate::web::admin::served::{Answer, header, send, token};
use support::program::{Serve, TIMEOUT, secret};
use support::{TempDirExt, TestDatabase, eventually, temp_dir};

/// `serve` with every channel, a receiver that accepts everything, and an operator's browser.
struct Page {
    database: TestDatabase,
    receiving: Receiving,
    serve: Serve,
    cookie: String,
    token: String,
    mailbox: Mailbox,
    scratch: TempDir,
}

impl Page {
    async fn start() -> Self {
        let (scratch, database) = (temp_dir(), support::granted_database().await);
        let (receiving, mailbox) = (Receiving::content(&scratch).await, Mailbox::start(None).await.unwrap());
        let (url, key, link) = (database.url(), secret(&scratch, "webhook.key"), secret(&scratch, "link.key"));
        let relay = format!("smtp+plain://{}", mailbox.address());
        let flags = ["--database-url", &url, "--webhook-key", &key, "--link-key", &link, "--smtp-url", &relay];
        let serve = receiving.serve(&scratch, &[&flags[..], &["--ssf", "--scim"], &NO_RETRIES].concat()).await;
        let (cookie, token) = token(&serve, &[]).await;
        Self { database, receiving, serve, cookie, token, mailbox, scratch }
    }

    async fn get(&self, path: &str) -> String {
        let (status, _, page) = send(&self.serve, &format!("GET /admin{path}"), &[("Cookie", &self.cookie)], "").await;
        assert_eq!(status, 200, "{path}: {page}");
        page
    }

    /// The body of a form. It comes from a new page, unless `fields` has a `form_id`.
    fn form(&self, fields: &[(&str, &str)]) -> String {
        let mut form = url::form_urlencoded::Serializer::new(String::new());
        form.append_pair("token", &self.token).extend_pairs(fields);
        if fields.iter().all(|(name, _)| *name != "form_id") {
            form.append_pair("form_id", &Uuid::new_v4().to_string());
        }
        form.finish()
    }

    async fn post(&self, path: &str, fields: &[(&str, &str)]) -> Answer {
        self.post_to(&self.serve, path, &self.form(fields)).await
    }

    async fn post_to(&self, serve: &Serve, path: &str, form: &str) -> Answer {
        send(serve, &format!("POST /admin{path}"), &[("Cookie", &self.cookie)], form).await
    }

    /// Starts another replica, which sends nothing.
    async fn replica(&self, flags: &[&str]) -> Serve {
        let (url, key) = (self.database.url(), self.scratch.arg("webhook.key"));
        let own = ["--database-url", &url, "--webhook-key", &key, "--send", "off"];
        self.receiving.serve(&self.scratch, &[&own, flags].concat()).await
    }

    /// Starts another replica, where ann signs in with the password `correct horse battery`.
    async fn replica_with_account(&self) -> Serve {
        let line = hash_password("ann", CredentialRole::Operator, "correct horse battery").unwrap();
        std::fs::write(self.scratch.join("people"), line).unwrap();
        self.replica(&["--admin-credentials", &self.scratch.arg("people")]).await
    }

    /// Stores an endpoint that accepts everything, and returns its id.
    async fn endpoint(&self, customer: &str) -> String {
        let url = self.receiving.uri();
        let insert = "insert into postrider.webhook_endpoints (id, owner, url, event_types)";
        self.sql(&format!("{insert} values (gen_random_uuid(), '{customer}', '{url}', '{{*}}') returning id"))
            .await
            .remove(0)
    }

    /// Sends a webhook to a customer with one endpoint, and returns its id once it has succeeded.
    async fn delivered(&self, customer: &str) -> String {
        self.sql(&format!("select postrider.send_webhook('{customer}', 'order.paid', '{{}}')")).await;
        let succeeded =
            format!("select id from postrider.deliveries where subject = '{customer}' and status = 'succeeded'");
        eventually(TIMEOUT, "the webhook arrives", async || !self.sql(&succeeded).await.is_empty()).await;
        self.sql(&succeeded).await.remove(0)
    }

    /// Sends the settings of `page` as a browser does, after typing `typed`. An empty value clears a box.
    async fn submit(&self, page: &str, typed: &[(&str, &str)]) -> Answer {
        let form = between(page, "<form class=\"card settings\"", "</form>");
        let mut fields = Vec::new();
        for tag in form.split('<').filter(|tag| tag.starts_with("input ")) {
            if !tag.contains("type=\"checkbox\"") || tag.contains(" checked") {
                fields.push((between(tag, "name=\"", "\""), unescaped(between(tag, "value=\"", "\""))));
            }
        }
        for select in form.split("<select ").skip(1) {
            fields.push((between(select, "name=\"", "\""), between(select, " selected>", "<").to_owned()));
        }
        fields.retain(|(name, _)| *name != "token" && typed.iter().all(|(typed, _)| typed != name));
        let fields: Vec<_> =
            fields.iter().map(|(name, value)| (*name, value.as_str())).chain(typed.iter().copied()).collect();
        self.post(&unescaped(between(form, "action=\"/admin", "\"")), &fields).await
    }

    /// The page that an answer redirects to.
    async fn follow(&self, answer: &Answer) -> String {
        assert_eq!(answer.0, 303, "{}", answer.2);
        self.get(header(answer, "location").strip_prefix("/admin").unwrap()).await
    }

    /// Runs statements, and returns the first column of their rows as text.
    async fn sql(&self, statements: &str) -> Vec<String> {
        let rows = sqlx::raw_sql(AssertSqlSafe(statements)).fetch_all(self.database.pool()).await.unwrap();
        rows.iter().map(|row| row.get_unchecked::<Option<String>, _>(0).unwrap_or_default()).collect()
    }

    /// Runs a command of the program on the same database.
    async fn run(&self, words: &[&str]) -> support::program::ProgramOutput {
        support::program::run(&[words, &["--database-url", &self.database.url()]].concat()).await
    }

    /// Adds the accounts `user1` and so on, unless they exist, and announces to them. Returns the announcement's id.
    async fn announce(&self, subject: &str, accounts: u32) -> String {
        self.sql(&format!(
            "select postrider.put_account('u' || n, 'user' || n, 'user' || n || '@rcpt.example') from generate_series(1, {accounts}) n"
        ))
        .await;
        let text = self.scratch.arg("announcement");
        std::fs::write(&text, "We have news.").unwrap();
        let told = self.run(&["announce", "--subject", subject, "--text-file", &text, "--by", "mia"]).await.ok();
        told.split(' ').next().unwrap().to_owned()
    }

    /// Records `count` events for a customer that no sender takes, and gives them an error. They failed `ago`, or they wait for
    /// a retry if that is `None`.
    async fn trouble(&self, customer: &str, count: u32, error: &str, ago: Option<&str>) {
        let (status, ago) = ago.map_or(("pending", "10 minutes"), |ago| ("failed", ago));
        self.sql(&format!(
            "select postrider.send_webhook('{customer}', 'order.shipped', to_jsonb(n), delay => '50 minutes')
               from generate_series(1, {count}) n;
             update postrider.deliveries
                set status = '{status}', last_error = '{error}', attempt = 1, status_since = now() - interval '{ago}',
                    created_at = now() - interval '{ago}'
              where subject = '{customer}' and status = 'pending' and last_error is null"
        ))
        .await;
    }
}

#[track_caller]
fn between<'a>(text: &'a str, start: &str, end: &str) -> &'a str {
    let (_, rest) = text.split_once(start).unwrap_or_else(|| panic!("{start} is missing in {text}"));
    rest.split(end).next().unwrap()
}

fn unescaped(html: &str) -> String {
    let entities = [("&#x3D;", "="), ("&quot;", "\""), ("&#x27;", "'"), ("&lt;", "<"), ("&gt;", ">"), ("&amp;", "&")];
    entities.into_iter().fold(html.to_owned(), |text, (entity, sign)| text.replace(entity, sign))
}

#[track_caller]
fn shows(page: &str, texts: &[&str], absent: &[&str]) {
    let page = unescaped(page);
    assert_eq!(texts.iter().find(|text| !page.contains(**text)), None, "missing in {page}");
    assert_eq!(absent.iter().find(|text| page.contains(**text)), None, "found in {page}");
}

#[tokio::test]
async fn a_test_mail_is_listed_as_such_and_keeps_its_event_type() {
    let page = Page::start().await;
    page.run(&["test", "email", "--to", "ada@rcpt.example"]).await.ok();
    shows(&page.get("/deliveries").await, &["test mail"], &[">alert<"]);
    shows(&page.run(&["deliveries", "list"]).await.ok(), &["test mail"], &["alert"]);
    assert_eq!(page.run(&["deliveries", "list", "--json"]).await.json()[0]["event_type"], "alert");
}

#[tokio::test]
async fn an_oversized_form_gets_413_with_the_limit() {
    let (status, _, text) = Page::start().await.post("/channels/webhook", &[("reason", &"x".repeat(65536))]).await;
    assert_eq!(status, 413);
    shows(&text, &["more than 65536 bytes"], &[]);
}
