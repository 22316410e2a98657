//! The work that is measured: a host's calls, the actors' statements, cleanup and the pages.

use std::time::Duration;

use postrider::Limits;
use postrider::host::testing;
use postrider::queue::{self, PgQueue};
use postrider::web::admin::{Admin, Role, Visitor, router};
use postrider_actors::laws::channel_named;
use postrider_actors::{AuditPolicy, Backoff, ChannelPolicy, Jitter, Queue, RecordOptions, Retention, Search};
use sqlx::postgres::PgConnectOptions;
use sqlx::{ConnectOptions, PgConnection};
use tokio::net::TcpListener;

use super::Meter;
use crate::queue::harness::{operator, pool};
use support::program::Serve;
use support::sql::execute;

const CHANNELS: [&str; 6] = ["announcement", "backchannel_logout", "email", "scim", "ssf_push", "webhook"];
const HOUR: Duration = Duration::from_secs(3600);

/// `#` stands for the round, so that each round has people of its own.
const CALLS: [(&str, &str); 8] = [
    ("send_webhook", "select postrider.send_webhook('customer1', 'user.added', '{}', reference => 'invoice #')"),
    (
        "send_mail",
        "select postrider.send_mail('{eve#@rcpt.example}', 'Code', '1', dedup_key => 'code', replace => true)",
    ),
    ("log_out_client", "select postrider.log_out_client('shop', 'https://shop.example/out', 'eve#')"),
    ("results", "select * from postrider.results(postrider.send_mail('{eve#@rcpt.example}', 'Hi', 'Hello'))"),
    ("new people's messages", "select public.messages_of('cy#'), public.messages_of('dee#')"),
    ("erase of an address", "select * from postrider.erase(address => 'ada#@rcpt.example')"),
    ("erase of an account", "select * from postrider.erase(account => 'cy#')"),
    ("purge_account", "select postrider_identity.purge_account(postrider.account_id('bob#'))"),
];

/// `BUSY` is an endpoint with a share of the history, `QUIET` one without, and `FAILED` a delivery.
const PAGES: [&str; 21] = [
    "/",
    "/channels/email",
    "/channels/webhook",
    "/deliveries",
    "/deliveries/FAILED",
    "/deliveries?account=somebody",
    "/deliveries?channel=email",
    "/deliveries?customer=customer20",
    "/deliveries?error=500",
    "/deliveries?message_id=somebody@id.example",
    "/deliveries?reference=somebody",
    "/deliveries?status=failed",
    "/deliveries?status=pending",
    "/deliveries?to=somebody@rcpt.example",
    "/history",
    "/history?topic=sign-ins",
    "/holds",
    "/receivers",
    "/receivers/endpoint?owner=BUSY",
    "/receivers/endpoint?owner=QUIET",
    "/replicas",
];

pub(super) struct Workload {
    host: PgConnection,
    queue: PgQueue,
    channels: Vec<ChannelPolicy>,
    retention: Retention,
    /// The address of the admin page.
    admin: String,
}

impl Workload {
    pub(super) async fn start(options: PgConnectOptions) -> Self {
        let channels: Vec<_> = CHANNELS.map(channel_named).into();
        // With a limit, claims go by owner, as in the channels that adapt to their receivers.
        let limits = |policy: &ChannelPolicy| {
            let owner_in_flight = std::num::NonZeroU32::new(100).filter(|_| policy.name.as_str() == "webhook");
            (policy.clone(), Limits { owner_in_flight, ..Limits::default() })
        };
        let queue = PgQueue::new(pool(options.clone())).with_limits(channels.iter().map(limits).collect());
        let admin =
            Admin::new(options.clone(), |_| Some(Visitor { operator: operator(), role: Role::Operator })).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(axum::serve(listener, router(admin)).into_future());
        Self {
            host: options.connect().await.unwrap(),
            queue,
            channels,
            retention: Retention::default(),
            admin: address,
        }
    }

    pub(super) async fn work(&mut self, meter: &mut Meter, round: u32) {
        for (step, call) in CALLS {
            meter.measure(step, execute(&mut self.host, &call.replace('#', &round.to_string()))).await;
        }
        let names: Vec<_> = self.channels.iter().map(|policy| policy.name.clone()).collect();
        meter.measure("gauges", self.queue.count_pending(&names)).await.unwrap();
        meter.measure("summary", queue::problems(&mut self.host)).await.unwrap();
        self.visit(meter).await;
        meter.measure("claims and outcomes", self.deliver()).await;
        let audit = AuditPolicy { channels: self.channels.clone(), older_than: HOUR, rows: 100.try_into().unwrap() };
        meter.measure("audit", queue::audit::audit(&mut self.host, &audit, HOUR)).await.unwrap();

        meter.measure("cleanup of nothing", self.queue.clean_up(&self.retention)).await.unwrap();
        // Choose the retention so that both sizes delete equally many deliveries.
        let age = "select date_part('epoch', now() - status_since) from postrider.deliveries
                    where status = 'succeeded' order by status_since offset 40 limit 1";
        let age: f64 = sqlx::query_scalar(age).fetch_one(&mut self.host).await.unwrap();
        self.retention.succeeded = Duration::from_secs_f64(age + 1.0);
        let cleaned = meter.measure("cleanup", self.queue.clean_up(&self.retention)).await.unwrap();
        assert!(cleaned.deleted >= 40, "{cleaned:?}");
    }

    pub(super) async fn delete_the_older_half(&mut self) {
        self.retention = Retention { succeeded: 84 * HOUR, failed: 84 * HOUR };
        while self.queue.clean_up(&self.retention).await.unwrap().more {}
    }

    /// The first attempt of each channel fails.
    async fn deliver(&self) {
        let backoff = Backoff { first: HOUR / 2, cap: HOUR / 2 };
        for policy in &self.channels {
            let leases = self.queue.claim(&policy.name, 100.try_into().unwrap(), HOUR, Search::All).await.unwrap();
            assert!(!leases.is_empty(), "nothing is due in {}", policy.name);
            let ended = leases.iter().enumerate().map(|(nth, lease)| {
                let answer = testing::answer(if nth == 0 { 503 } else { 200 });
                lease.ended(backoff.verdict(answer, 1, &Jitter::from_fn(|| 0.0)))
            });
            self.queue.record(policy, &ended.collect::<Vec<_>>(), RecordOptions::default()).await.unwrap();
        }
    }

    async fn visit(&mut self, meter: &mut Meter) {
        let ids = "select md5('endpoint 1')::uuid::text, md5('endpoint 20')::uuid::text, min(id::text)
                     from postrider.deliveries where status = 'failed'";
        let (busy, quiet, failed): (String, String, String) =
            sqlx::query_as(ids).fetch_one(&mut self.host).await.unwrap();
        for page in PAGES {
            let path = page.replace("BUSY", &busy).replace("QUIET", &quiet).replace("FAILED", &failed);
            let (status, _, text) = meter.measure(page, Serve::get_from(&self.admin, &path)).await.unwrap();
            assert_eq!(status, 200, "{page}: {text}");
        }
    }
}
