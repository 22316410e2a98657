//! The HTTP API of the real `serve`.

mod clients;
mod customer;
mod customer_settings;
mod guide;
mod inputs;
mod limits;
mod locks;
mod openapi;
mod openapi_conformance;
pub mod plans;
mod receivers;
mod record;
mod stalls;
mod tokens;

use serde_json::Value;
use tempfile::TempDir;
use tokio::net::TcpStream;

use support::http::{Request, Response};
use support::outbound::dns::{Dns, Found};
use support::program::{ProgramOutput, Serve, run, secret};
use support::{TestDatabase, temp_dir};

/// A rate that no test reaches by chance.
pub const UNLIMITED: [&str; 2] = ["--api-per-second", "100000"];

pub struct ApiServer {
    pub scratch: TempDir,
    pub database: TestDatabase,
    pub dns: Dns,
    pub key: String,
}

impl ApiServer {
    pub async fn new() -> Self {
        let (scratch, database) = (temp_dir(), support::granted_database().await);
        let key = secret(&scratch, "webhook.key");
        Self { scratch, database, dns: Dns::saying(Found::at(&[])).await, key }
    }

    pub async fn serve(&self, further: &[&str]) -> Serve {
        let (url, dns) = (self.database.url(), self.dns.address().to_string());
        let own = ["--database-url", &url, "--webhook-key", &self.key, "--name-server", &dns];
        Serve::start(&self.scratch, &[&own, further].concat()).await
    }

    /// A replica that sends nothing.
    pub async fn serve_idle(&self, further: &[&str]) -> Serve {
        self.serve(&[&["--send", "off"], &UNLIMITED[..], further].concat()).await
    }

    pub async fn run(&self, words: &[&str]) -> ProgramOutput {
        run(&[words, &["--database-url", &self.database.url()]].concat()).await
    }

    pub async fn token(&self, words: &[&str]) -> String {
        self.run(&[&["tokens", "add"], words].concat()).await.ok().trim().to_owned()
    }

    /// Runs statements as the owner, and returns the first value as text.
    pub async fn sql(&self, statements: &str) -> String {
        let rows = sqlx::raw_sql(sqlx::AssertSqlSafe(statements)).fetch_all(self.database.pool()).await.unwrap();
        let first = rows.first().and_then(|row| sqlx::Row::get_unchecked::<Option<String>, _>(row, 0));
        first.unwrap_or_default()
    }

    /// Records an event for a customer's endpoints, and returns one of its deliveries.
    pub async fn send(&self, customer: &str) -> String {
        self.sql(&format!(
            "select postrider.send_webhook('{customer}', 'invoice.paid', '{{\"for\": \"{customer}\"}}')"
        ))
        .await;
        self.sql("select id from postrider.deliveries order by id desc limit 1").await
    }
}

#[derive(Clone, Copy)]
pub struct Client<'a> {
    pub serve: &'a Serve,
    pub token: &'a str,
}

#[derive(Debug)]
pub struct Answer {
    pub status: u16,
    pub head: String,
    pub json: Value,
}

impl Client<'_> {
    /// `request` is a method and a path.
    pub async fn ask(self, request: &str) -> Answer {
        self.raw(request, "", "").await
    }

    pub async fn send(self, request: &str, body: Value) -> Answer {
        self.raw(request, "Content-Type: application/json\r\n", &body.to_string()).await
    }

    pub async fn send_once(self, request: &str, key: &str, body: Value) -> Answer {
        self.raw(request, &format!("Content-Type: application/json\r\nIdempotency-Key: {key}\r\n"), &body.to_string())
            .await
    }

    pub async fn raw(self, request: &str, headers: &str, body: &str) -> Answer {
        Answer::of(self.begin(request, headers, body).await).await
    }

    pub async fn begin(self, request: &str, headers: &str, body: &str) -> TcpStream {
        let request = Request::new(self.serve.address(), &request.replacen(' ', " /api/v1", 1));
        request.bearer_auth(self.token).raw_headers(headers).body(body).start().await.unwrap()
    }

    /// Adds a receiver and returns its id.
    pub async fn add(self, path: &str, body: Value) -> String {
        self.send(&format!("POST {path}"), body).await.is(201)["id"].as_str().unwrap().to_owned()
    }

    /// The ids in all pages of a list. `path` has a query.
    pub async fn ids(self, path: &str) -> Vec<String> {
        let (mut ids, mut cursor) = (Vec::new(), String::new());
        loop {
            let page = self.ask(&format!("GET {path}{cursor}")).await.is(200);
            ids.extend(page["items"].as_array().unwrap().iter().map(|item| item["id"].as_str().unwrap().to_owned()));
            let Some(next) = page["next"].as_str() else { return ids };
            cursor = format!("&cursor={next}");
        }
    }
}

impl Answer {
    pub async fn of(stream: TcpStream) -> Self {
        let response = Response::read(stream).await.unwrap();
        Self { status: response.status, json: response.json(), head: response.head }
    }

    #[track_caller]
    pub fn is(self, status: u16) -> Value {
        assert_eq!(self.status, status, "{self:?}");
        self.json
    }

    /// It is a problem of RFC 9457 with this status, and its detail has these words.
    #[track_caller]
    pub fn refused(self, status: u16, words: &str) -> Self {
        assert_eq!((self.status, self.json["status"].as_u64()), (status, Some(status.into())), "{self:?}");
        assert!(self.head.contains("content-type: application/problem+json"), "{self:?}");
        assert!(self.json["title"].is_string() && self.json["detail"].as_str().unwrap().contains(words), "{self:?}");
        self
    }
}
