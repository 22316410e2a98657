//! `postrider serve` as a user starts it: with its defaults, and with hosts that record from SQL.

use std::net::SocketAddr;
use std::ops::Range;
use std::time::Duration;

use postrider::identity::{NewClient, register_client};
use postrider::keys::signing::SigningAlgorithm;
use postrider::local::mailbox::Mailbox;
use postrider::outbound::AddressPolicy;
use sqlx::AssertSqlSafe;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use crate::latency::Latency;
use crate::process::{Moments, Process, now};
use crate::program;
use crate::receiver::{self, Kind, Listening};
use crate::rows::{self, PAYLOAD};
use support::program::Serve;
use support::{TempDirExt, TestDatabase, temp_dir};

const LOOPBACK: &str = "127.0.0.0/8";
/// Those of this run, without the history. The channels let the statement use an index.
const SUCCESSES: &str = "postrider.deliveries where channel in ('backchannel_logout', 'email', 'webhook')
                            and status = 'succeeded' and status_since > now() - interval '1 hour'";
/// The time between two calls of a host that records 50 messages a second.
pub const PACE: Duration = Duration::from_millis(20);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Message {
    Webhook,
    Logout(SigningAlgorithm),
    Mail,
}

pub struct ServeFixture {
    /// `None` between [`ServeFixture::stop`] and [`ServeFixture::resume`].
    serve: Option<Serve>,
    flags: Vec<String>,
    pub database: TestDatabase,
    pub receiver: Process,
    message: Message,
    listening: Listening,
    pub relay: Mailbox,
    scratch: TempDir,
}

impl ServeFixture {
    /// Starts `serve` with all three channels. The flags only name keys and the receivers on this machine.
    pub async fn start(message: Message) -> Self {
        let relay = Mailbox::start(None).await.unwrap();
        let database = support::database().await;
        rows::settle(&mut database.connect().await).await;
        Self::start_with(message, database, relay.address(), relay).await
    }

    /// Like [`ServeFixture::start`], beside a million finished deliveries.
    pub async fn after_a_week(message: Message) -> Self {
        let relay = Mailbox::start(None).await.unwrap();
        Self::start_with(message, rows::database_after_a_week().await, relay.address(), relay).await
    }

    /// Like [`ServeFixture::start`], with a relay that `serve` reaches through `address`.
    pub async fn start_with(message: Message, database: TestDatabase, address: SocketAddr, relay: Mailbox) -> Self {
        let scratch = temp_dir();
        let (receiver, listening) = receiver::start().await;
        let (signing, key) = (scratch.arg("signing.pem"), scratch.arg("key"));
        let algorithm = if let Message::Logout(algorithm) = message { algorithm } else { SigningAlgorithm::Es256 };
        program::run(&["keys", "generate", "--algorithm", &algorithm.to_string(), &signing]).await.ok();
        program::run(&["keys", "generate-secret", &key]).await.ok();
        // The database has this checkout's schema, and `PROGRAM` may need a newer one.
        program::run(&["migrate", "--database-url", &database.url()]).await.ok();

        let flags = [
            ["--database-url", &database.url()],
            ["--issuer", "https://idp.example"],
            ["--signing-key", &signing],
            ["--link-key", &key],
            ["--seal-key", &key],
            ["--webhook-key", &key],
            ["--smtp-url", &format!("smtp+plain://{address}")],
            ["--mail-from", "no-reply@idp.example"],
            ["--name-server", &listening.name_server.to_string()],
            ["--extra-roots", &listening.roots],
            ["--allow-network-for-tests-and-demos", LOOPBACK],
        ];
        let flags = flags.as_flattened().iter().map(|flag| (*flag).to_owned()).collect();
        let mut site = Self { serve: None, flags, database, receiver, message, listening, relay, scratch };
        site.resume().await;
        site
    }

    pub fn serve(&self) -> &Serve {
        self.serve.as_ref().expect("serve runs")
    }

    /// Shuts `serve` down, so that it leaves no leases and uses no CPU.
    pub async fn stop(&mut self) {
        self.serve.take().expect("serve runs").terminate().await;
    }

    /// Starts a new `serve` on the same database. The receiver counts from zero again.
    pub async fn resume(&mut self) {
        let (): () = self.receiver.ask(&receiver::Order::Forget).await;
        self.serve = Some(program::serve(&self.scratch, &self.flags).await);
    }

    /// Adds receivers, each with a URL of its own and its number as its name.
    pub async fn add(&self, numbers: Range<i64>, kind: Kind, is_ordered: bool) {
        let policy = AddressPolicy::allowing_networks_for_tests_and_demos(vec![LOOPBACK.parse().unwrap()]);
        let connection = &mut self.database.connect().await;
        for number in numbers {
            let (id, url) = (&number.to_string(), &self.listening.endpoint(kind, number));
            match self.message {
                Message::Webhook => support::receivers::add_endpoint(connection, id, url, is_ordered).await,
                Message::Logout(algorithm) => {
                    let backchannel_logout_uri = Some(url.as_str());
                    let new = NewClient { id, name: id, backchannel_logout_uri, session_required: false, algorithm };
                    register_client(connection, &new, &policy).await.unwrap();
                }
                Message::Mail if kind == Kind::Slow => self.relay.answer_after(Duration::from_millis(100)),
                Message::Mail => {}
            }
        }
    }

    /// Records `count` messages in one transaction, to `receivers` in turns.
    pub async fn record(&self, receivers: Range<i64>, count: i64) {
        let call = match self.message {
            Message::Webhook => &format!("send_webhook(receiver, 'invoice.paid', '{PAYLOAD}')"),
            Message::Logout(_) => "log_out('248289761001', session => n::text, client => receiver)",
            Message::Mail => {
                r#"send_email(n || '@rcpt.example', 'address_added', '{"handle": "ada", "page": "https://idp.example"}')"#
            }
        };
        let all = format!(
            "select count(postrider.{call}) from generate_series(1, $3) n, concat($1 + n % ($2 - $1)) receiver"
        );
        let all = sqlx::query(AssertSqlSafe(all)).bind(receivers.start).bind(receivers.end).bind(count);
        all.execute(self.database.pool()).await.unwrap();
    }

    /// Messages a second, from the commit of `count` until the last success is recorded.
    pub async fn rate(&self, receivers: Range<i64>, count: i64) -> f64 {
        self.record(receivers, count).await;
        let committed = now();
        self.until_all_are_sent().await;
        rows::check(&self.database, count, &postrider::channels::built_in()).await;
        let last = self.moments("status_since").await.into_values().max().unwrap();
        count as f64 * 1e6 / (last - committed) as f64
    }

    /// The time from the host's call to the answer of a fast receiver, at 50 messages a second. For mail it ends when that
    /// answer is recorded.
    pub async fn latency(&mut self, receivers: Range<i64>, count: usize) -> Latency {
        let mut pace = tokio::time::interval(PACE);
        for receiver in receivers.cycle().take(count) {
            pace.tick().await;
            self.record(receiver..receiver + 1, 1).await;
        }

        self.until(&format!("count(*) = {count} from {SUCCESSES}")).await;
        let answered = match self.message {
            Message::Mail => self.moments("status_since").await,
            _ => receiver::accepted_at_once(&mut self.receiver).await,
        };
        Latency::between(&self.moments("created_at").await, &answered)
    }

    /// A column of the deliveries that succeeded.
    pub async fn moments(&self, column: &str) -> Moments {
        let all = format!("select id, (extract(epoch from {column}) * 1e6)::bigint from {SUCCESSES}");
        sqlx::query_as(AssertSqlSafe(all)).fetch_all(self.database.pool()).await.unwrap().into_iter().collect()
    }

    pub async fn until_all_are_sent(&self) {
        self.until("not exists (select from postrider.deliveries where status = 'pending')").await;
    }

    /// Waits for a condition in SQL. It asks rarely, because the question takes time from the measured work.
    pub async fn until(&self, condition: &str) {
        let (began, pool) = (Instant::now(), self.database.pool());
        while !sqlx::query_scalar::<_, bool>(AssertSqlSafe(format!("select {condition}")))
            .fetch_one(pool)
            .await
            .unwrap()
        {
            assert!(began.elapsed() < Duration::from_secs(300), "never: {condition}\n{}", self.serve().stderr());
            sleep(Duration::from_millis(500)).await;
        }
    }

    pub async fn end(self) {
        drop(self.serve);
        self.receiver.end().await;
        self.database.close().await;
    }
}
