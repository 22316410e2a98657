//! Services in other languages: each example ends a session, and a logout, an e-mail and a webhook follow from its own
//! transaction.

use postrider::local::mailbox::Mailbox;
use serde_json::Value;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

use crate::fixtures::Receiving;
use support::http::Request;
use support::peer::{installed, python};
use support::program::{Serve, TIMEOUT, run, run_command};
use support::{TempDirExt, TestDatabase, eventually, temp_dir};

const LOOPBACK: [&str; 2] = ["--allow-network-for-tests-and-demos", "127.0.0.0/8"];

fn example(name: &str) -> String {
    format!("{}/examples/{name}", env!("CARGO_MANIFEST_DIR"))
}

/// The database of a login service with `postrider serve` beside it, and everyone who is told.
struct Login {
    database: TestDatabase,
    receiving: Receiving,
    mailbox: Mailbox,
    serve: Serve,
    _scratch: TempDir,
}

impl Login {
    async fn new() -> Self {
        let (scratch, database) = (temp_dir(), support::granted_database().await);
        let (receiving, mailbox) = (Receiving::content(&scratch).await, Mailbox::start(None).await.unwrap());
        let (url, key) = (database.url(), scratch.arg("link.key"));
        run(&["keys", "generate-secret", &key]).await.ok();
        let at = |path: &str| receiving.uri().replace("/logout", path);
        let (logout, hooks) = (at("/logout"), at("/hooks"));
        let client = ["clients", "add", "shop", "--logout-uri", &logout, "--database-url", &url];
        run(&[&client[..], &LOOPBACK].concat()).await.ok();
        let endpoint = ["webhooks", "add", "--customer", "acme", "--url", &hooks, "--database-url", &url];
        run(&[&endpoint[..], &LOOPBACK].concat()).await.ok();
        let relay = format!("smtp+plain://{}", mailbox.address());
        let parts = ["--database-url", &url, "--smtp-url", &relay, "--link-key", &key, "--webhook-key", &key];
        let serve = receiving.serve(&scratch, &parts).await;
        let sessions = "create table sessions (id text primary key, account text, email text, company text);
                        insert into sessions values ('s1', 'ada', 'ada@rcpt.example', 'acme');
                        grant all on sessions to public";
        sqlx::raw_sql(sessions).execute(database.pool()).await.unwrap();
        Self { database, receiving, mailbox, serve, _scratch: scratch }
    }

    /// Waits until a logout, an e-mail and a webhook have come, each once.
    async fn all_are_told(self) {
        eventually(TIMEOUT, "all are told", async || {
            self.receiving.receiver.seen().len() == 2 && self.mailbox.received().len() == 1
        })
        .await;
        let requests = self.receiving.receiver.seen();
        let of = |path: &str| &requests.iter().find(|seen| seen.request.starts_with(path)).unwrap().request;
        assert!(of("POST /logout").contains("logout_token="));
        let hook: Value = serde_json::from_str(of("POST /hooks").split_once("\r\n\r\n").unwrap().1).unwrap();
        assert_eq!((&hook["type"], &hook["data"]["account"]), (&"session.ended".into(), &"ada".into()));
        assert!(self.mailbox.received()[0].text().contains("You are signed out"));
        self.serve.terminate().await;
    }
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_service_in_python_notifies_all_receivers_of_a_logout() {
    let login = Login::new().await;
    // Ended once, and then no more.
    let delete = "import login; c = login.app.test_client()
print([c.delete('/sessions/s1').status_code for _ in range(2)])";
    let mut service = Command::new(python());
    service.args(["-c", delete]).env("PYTHONPATH", example("")).env("PYTHONDONTWRITEBYTECODE", "1");
    service.env("DATABASE_URL", login.database.url());
    assert_eq!(run_command(service).await.ok(), "[204, 404]\n");
    login.all_are_told().await;
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_service_in_node_notifies_all_receivers_of_a_logout() {
    let login = Login::new().await;
    let mut service = Command::from(support::peer::command("node"));
    service.arg(example("login.js")).env("NODE_PATH", installed().join("node_modules")).env("PORT", "0");
    service.env("DATABASE_URL", login.database.url()).stdout(std::process::Stdio::piped()).kill_on_drop(true);
    let mut service = service.spawn().unwrap();
    let mut lines = BufReader::new(service.stdout.take().unwrap()).lines();
    let url = timeout(TIMEOUT, lines.next_line()).await.unwrap().unwrap().expect("its address");
    for status in [204, 404] {
        let response =
            Request::new(url.strip_prefix("http://").unwrap(), "DELETE /sessions/s1").http_1_1().send().await;
        assert_eq!(response.status, status, "{response:?}");
    }
    login.all_are_told().await;
}

#[tokio::test]
async fn the_trigger_example_notifies_all_receivers_of_a_logout() {
    let login = Login::new().await;
    let trigger = std::fs::read_to_string(example("login.sql")).unwrap();
    sqlx::raw_sql(sqlx::AssertSqlSafe(trigger)).execute(login.database.pool()).await.unwrap();
    let without_address = "begin; update sessions set email = null, company = null; delete from sessions; rollback";
    sqlx::raw_sql(without_address).execute(login.database.pool()).await.unwrap();
    sqlx::query("delete from sessions").execute(login.database.pool()).await.unwrap();
    login.all_are_told().await;
}
