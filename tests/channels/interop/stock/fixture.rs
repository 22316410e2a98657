//! The way of a mail: the database, `postrider serve`, the transcript, the server, the mailbox.

use std::collections::{BTreeSet, HashMap};
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use super::inbox::{Arrival, Inbox, local_part};
use super::server::{Kind, Limit, Server};
use super::table::{add_row, is_long};
use super::transcript::Transcript;
use support::outbound::without_names;
use support::program::{Serve, TIMEOUT, command, run};
use support::{TestDatabase, eventually, temp_dir};
use tempfile::TempDir;

/// From this many errors on a connection, Postfix delays each reply by a second (`smtpd_soft_error_limit`).
const POSTFIX_SLOWS_DOWN: usize = 10;
const LONG_TIMEOUT: Duration = Duration::from_secs(360);

#[derive(Default)]
pub struct Setup {
    /// The server does not relay for Postrider's address, and accepts only mail for company.test from it.
    pub is_stranger: bool,
    /// Postrider has a second relay, which accepts everything.
    pub has_spare: bool,
    pub limit: Option<Limit>,
}

/// The numbers of deliveries.
#[derive(Debug)]
pub struct Counts {
    pub succeeded: usize,
    pub failed: usize,
    /// Pending after an attempt, with its error.
    pub put_back: usize,
    /// With more than one attempt, in any status.
    pub retried: usize,
}

struct Sent {
    at: Instant,
    is_bulk: bool,
}

pub struct MailServerFixture {
    pub situation: &'static str,
    serve: Serve,
    pub transcript: Transcript,
    pub server: Server,
    pub mailbox: Inbox,
    pub spare: Inbox,
    /// By the recipient's local part. Each recipient gets one mail.
    sent: HashMap<String, Sent>,
    database: TestDatabase,
    _scratch: TempDir,
}

impl MailServerFixture {
    pub async fn start(kind: Kind, situation: &'static str, setup: Setup) -> Self {
        let (mailbox, spare) = (Inbox::start().await, Inbox::start().await);
        let server = Server::new(kind, mailbox.address.port(), setup.limit).await;
        let source = if setup.is_stranger { Ipv4Addr::new(127, 0, 0, 2) } else { Ipv4Addr::LOCALHOST };
        let transcript = Transcript::start(source, server.port).await;

        let (database, scratch) = (support::granted_database().await, temp_dir());
        let mut serve = command(&["serve", "--listen", "127.0.0.1:0", "--mail-from", "no-reply@company.test"]);
        serve.env("DATABASE_URL", database.url()).env("POSTRIDER_NAME_SERVER", without_names().to_string());
        serve.arg(format!("--smtp-url=smtp+plain://{}", transcript.address));
        if setup.has_spare {
            serve.arg(format!("--smtp-url=smtp+plain://{}", spare.address));
            // The relays share an attempt's time. With the default, a short stall of the machine sends a mail to the spare.
            serve.args(["--send-timeout=20m", "--shutdown-deadline=20m", "--lease=30m"]);
        }
        let serve = Serve::of(&scratch, serve).await;
        Self { situation, serve, transcript, server, mailbox, spare, sent: HashMap::new(), database, _scratch: scratch }
    }

    /// Sends each reset after the first attempt of the one before, so that one connection could carry them all.
    pub async fn trickle(&mut self, addresses: &[String]) {
        for address in addresses.chunks(1) {
            self.send_resets(address).await;
            self.await_attempts().await;
        }
    }

    pub async fn send_resets(&mut self, addresses: &[String]) {
        self.send(addresses, false).await;
    }

    pub async fn send_newsletter(&mut self, addresses: &[String]) {
        self.send(addresses, true).await;
    }

    /// Makes one call for each address.
    async fn send(&mut self, addresses: &[String], is_bulk: bool) {
        let at = Instant::now();
        self.sent.extend(addresses.iter().map(|address| (local_part(address).to_owned(), Sent { at, is_bulk })));
        let calls = "select postrider.send_mail(array[address], 'Hello', 'Text', bulk => $2) from unnest($1) address";
        sqlx::query(calls).bind(addresses).bind(is_bulk).execute(self.database.pool()).await.unwrap();
    }

    pub fn mails_sent(&self) -> usize {
        self.sent.len()
    }

    pub async fn counts(&self) -> Counts {
        let count = "select array[
                count(*) filter (where status = 'succeeded'),
                count(*) filter (where status = 'failed'),
                count(*) filter (where status = 'pending' and last_error is not null),
                count(*) filter (where attempt > 1)
            ] from postrider.deliveries";
        let counts: [i64; 4] = sqlx::query_scalar(count).fetch_one(self.database.pool()).await.unwrap();
        let [succeeded, failed, put_back, retried] = counts.map(|count| count.try_into().unwrap());
        Counts { succeeded, failed, put_back, retried }
    }

    /// Waits until each mail has had an attempt.
    pub async fn await_attempts(&self) {
        eventually(patience(), "each mail has had an attempt", async || {
            let Counts { succeeded, failed, put_back, .. } = self.counts().await;
            succeeded + failed + put_back == self.mails_sent()
        })
        .await;
    }

    /// Ends the backoff of all resets, as an operator would.
    pub async fn make_due(&self) {
        run(&["deliveries", "make-due", "--channel", "email", "--database-url", &self.database.url()]).await.ok();
    }

    /// Waits until no mail is pending, and checks that all but `failures` have arrived, each of them once.
    pub async fn await_arrivals(&mut self, failures: usize) {
        eventually(patience(), "no mail is pending", async || {
            let counts = self.counts().await;
            counts.succeeded + counts.failed == self.mails_sent()
        })
        .await;
        assert_eq!(self.counts().await.failed, failures, "failed mails, of {}", self.mails_sent());

        let expected = self.mails_sent() - failures;
        eventually(patience(), "the server passes its mail on", async || {
            let parked = self.server.parked_mails();
            self.arrivals().len() + parked >= expected && self.server.mails_in_queue() <= parked
        })
        .await;
        assert_eq!(self.server.mails_in_queue(), 0, "mails that stay in the server's queue, of {expected}");
        let names: Vec<_> = self.arrivals().into_iter().map(|arrival| arrival.name).collect();
        let recipients: BTreeSet<_> = names.iter().filter(|name| self.sent.contains_key(*name)).collect();
        assert_eq!((names.len(), recipients.len()), (expected, expected), "each mail arrives once: {names:?}");
    }

    /// Checks that Postrider has stayed below the server's limits on errors, and has named addresses only to deliver.
    pub fn assert_server_was_spared(&self) {
        let log = self.server.log();
        for complaint in ["too many errors", "too many nonmail commands", "too many syntax or protocol errors"] {
            assert!(!log.contains(complaint), "the server has logged {complaint:?}");
        }
        let errors = self.transcript.most_errors_in_a_row();
        let has_slowed_down = self.server.kind == Kind::Postfix && errors >= POSTFIX_SLOWS_DOWN;
        assert!(!has_slowed_down, "Postfix has slowed down a connection with {errors} errors");

        for tried in self.transcript.transactions() {
            let has_mail = matches!(&tried.recipients[..], [only] if self.sent.contains_key(local_part(only)));
            let has_verdict = tried.is_accepted || !tried.refusals.is_empty();
            assert!(tried.recipients.is_empty() || has_mail && has_verdict, "named without a mail: {tried:?}");
        }
    }

    /// The time from the call to the arrival, for each reset that has arrived.
    pub fn delays_of_resets(&self) -> Vec<Duration> {
        let delay = |arrival: Arrival| {
            let sent = self.sent.get(&arrival.name)?;
            (!sent.is_bulk).then(|| arrival.at - sent.at)
        };
        self.arrivals().into_iter().filter_map(delay).collect()
    }

    fn arrivals(&self) -> Vec<Arrival> {
        [self.mailbox.arrivals(), self.spare.arrivals()].concat()
    }
}

impl Drop for MailServerFixture {
    fn drop(&mut self) {
        add_row(self);
        if std::thread::panicking() {
            eprintln!("Postrider said: {}", self.serve.stderr());
        }
    }
}

fn patience() -> Duration {
    if is_long() { LONG_TIMEOUT } else { TIMEOUT }
}
