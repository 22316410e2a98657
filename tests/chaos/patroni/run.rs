//! Takes one cluster through its faults, and measures each.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use sqlx::{ConnectOptions, PgConnection};
use tempfile::TempDir;

use super::members::{Members, superuser, until};
use super::receivers::{LOGIN, ORDERED, Receivers, UNORDERED, messages_of};
use super::table::{Counts, Fault, Report, Row, Setup, Way};
use crate::run_folder::RunFolder;
use support::logins::{Excuse, Logins, Settings};
use support::program::{self, Serve};
use support::{TempDirExt, temp_dir};

const DATABASE: &str = "idp";
const LOOPBACK: [&str; 2] = ["--allow-network-for-tests-and-demos", "127.0.0.0/8"];
/// Two sessions then cause about 30 messages a second.
const LOGIN_TIME: Duration = Duration::from_millis(250);

struct PatroniFixture {
    replicas: [Serve; 2],
    logins: Logins,
    receivers: Receivers,
    members: Members,
    waits_for_leases: bool,
}

pub async fn run(setup: Setup, faults: &[Fault], waits_for_leases: bool) -> Report {
    let (scratch, files) = (RunFolder::new(), temp_dir());
    let mut world = PatroniFixture::start(setup, &scratch, &files, waits_for_leases).await;
    let mut rows = Vec::new();
    for fault in faults {
        rows.push(world.suffer(*fault).await);
    }
    let host = world.logins.stop().await;
    let (total, log) = (world.settle().await, world.log());
    let audit = program::run(&["audit", "--database-url", &url(&[world.members.primary_port()])]).await;
    Report { setup, rows, total, host, log, findings: (audit.code != Some(0)).then_some(audit.stdout) }
}

fn url(ports: &[u16]) -> String {
    let hosts: Vec<String> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    let target = if ports.len() > 1 { "&target_session_attrs=read-write" } else { "" };
    format!("postgresql://app@{}/{DATABASE}?sslmode=disable{target}", hosts.join(","))
}

/// Creates a database that a plain role owns, and adds the receivers.
async fn install(port: u16, receivers: &Receivers) {
    let mut connection = superuser(port, "postgres").connect().await.unwrap();
    for statement in ["create role app login", "create database idp owner app"] {
        sqlx::raw_sql(statement).execute(&mut connection).await.unwrap();
    }
    let url = url(&[port]);
    let run = async |words: &[&str]| {
        program::run(&[words, &["--database-url", &url, "--database-timeout", "60s"]].concat()).await.ok()
    };
    run(&["migrate"]).await;
    run(&[&["clients", "add", "shop", "--url", &receivers.url("logout")][..], &LOOPBACK].concat()).await;
    for (customer, order) in ORDERED.map(|one| (one, "--ordered")).into_iter().chain([(UNORDERED, "--unordered")]) {
        let add = ["webhooks", "add", "--customer", customer, "--url", &receivers.url(customer), order];
        run(&[&add[..], &LOOPBACK].concat()).await;
    }
}

/// The number of deliveries that a replica has claimed. It begins to send each one at once.
async fn claimed(replica: &Serve) -> u64 {
    let (_, _, metrics) = replica.get("/metrics").await;
    let sums = metrics.lines().filter(|line| line.starts_with("postrider_claim_deliveries_sum"));
    sums.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
}

impl PatroniFixture {
    async fn start(setup: Setup, scratch: &RunFolder, files: &TempDir, waits_for_leases: bool) -> Self {
        let (members, receivers) =
            (Members::start(&scratch.path().join("patroni"), setup.is_synchronous).await, Receivers::start().await);
        install(members.primary_port(), &receivers).await;
        program::run(&["keys", "generate-secret", &files.arg("webhook.key")]).await.ok();
        let flags = [
            [
                "--database-url",
                &if setup.way == Way::List { url(&members.ports()) } else { url(&[members.for_postrider]) },
            ],
            ["--database-timeout", "60s"],
            ["--issuer", "https://id.example"],
            ["--signing-key", &program::key(files).await],
            ["--webhook-key", &files.arg("webhook.key")],
            ["--smtp-url", &format!("smtp+plain://{}", receivers.mailbox.address())],
            ["--mail-from", "post@id.example"],
            ["--extra-roots", receivers.ca.path().to_str().unwrap()],
            ["--name-server", "127.0.0.1:9"],
            LOOPBACK,
        ];
        let replicas =
            tokio::join!(Serve::start(files, flags.as_flattened()), Serve::start(files, flags.as_flattened()));
        let host = superuser(members.for_the_host, DATABASE);
        // HAProxy takes each server for the primary until its first checks.
        members.until_whole().await;
        let logins = Logins::start(Settings { work: LOGIN_TIME, ..Settings::new(host, "app") }, LOGIN).await;
        let world = Self { replicas: replicas.into(), logins, receivers, members, waits_for_leases };
        world.until_all_send(Instant::now()).await;
        world
    }

    async fn connect(&self) -> PgConnection {
        superuser(self.members.primary_port(), DATABASE).connect().await.unwrap()
    }

    /// The warnings and errors of both replicas since they started, except those about a busy machine.
    fn log(&self) -> Vec<String> {
        let since_start = |log: String| log.split_once("listening on").map(|(_, rest)| rest.to_owned()).unwrap();
        let logs = self.replicas.each_ref().map(|replica| since_start(replica.stderr()));
        let lines = logs.iter().flat_map(|log| log.lines()).filter(|line| !line.contains("slow statement"));
        lines.filter(|line| line.contains(" WARN ") || line.contains(" ERROR ")).map(str::to_owned).collect()
    }

    async fn suffer(&mut self, fault: Fault) -> Row {
        if fault != Fault::Return {
            self.members.until_whole().await;
        }
        let (before, lines, begun) = (self.count().await, self.log().len(), Instant::now());
        match fault {
            Fault::Switchover => self.members.switch_over().await,
            Fault::Kill => self.members.kill_primary().await,
            Fault::Silence => self.members.freeze_primary().await,
            Fault::Return => {
                self.members.bring_back();
                self.members.until_whole().await;
            }
        }
        let writable = Instant::now();
        for replica in &self.replicas {
            assert_eq!(replica.get("/health/live").await.0, 200, "an outage is no reason for a restart");
        }
        let stall = self.until_all_send(writable).await;
        self.logins.until_all_sessions_work().await;
        if fault != Fault::Return {
            self.logins.excuse(Excuse::ServerDown(begun..Instant::now()));
        }
        for replica in &self.replicas {
            until("the replica is ready", async || replica.get("/health/ready").await.0 == 200).await;
        }
        let is_crash = matches!(fault, Fault::Kill | Fault::Silence);
        if is_crash && !self.waits_for_leases {
            self.end_leases_from_before(writable).await;
        }
        let after = self.settle().await;
        until("each key goes on", async || self.receivers.all_reached(&ORDERED, writable).is_some()).await;
        let ordered_stall = self.receivers.all_reached(&ORDERED, writable).unwrap();
        let lines = self.log().len() - lines;
        Row { fault, outage: writable - begun, stall, ordered_stall, counts: after.since(&before), lines }
    }

    /// Returns the time from `since` until each replica has claimed again, and webhooks and logouts have arrived.
    async fn until_all_send(&self, since: Instant) -> Duration {
        let claims_again = async |replica| {
            let before = claimed(replica).await;
            until("the replica claims", async || claimed(replica).await > before).await;
        };
        tokio::join!(claims_again(&self.replicas[0]), claims_again(&self.replicas[1]));
        until("messages arrive", async || self.receivers.all_reached(&[UNORDERED, "logout"], since).is_some()).await;
        since.elapsed()
    }

    /// A crash can lose the answer to a claim, or an outcome. Such a delivery waits for the end of its lease, and the
    /// short run has no time for that. A lease that began before the promotion has no attempt under way any more.
    async fn end_leases_from_before(&self, promoted: Instant) {
        let end = "update postrider.deliveries set due_at = now()
                    where claim_token is not null and due_at < now() + interval '60 s' - make_interval(secs => $1)";
        let mut connection = self.connect().await;
        sqlx::query(end).bind(promoted.elapsed().as_secs_f64()).execute(&mut connection).await.unwrap();
    }

    /// Waits until everything that has been recorded so far is finished, and counts.
    async fn settle(&self) -> Counts {
        let mut connection = self.connect().await;
        let logins = logins_on(&mut connection).await;
        let pending = "select array(select id from postrider.deliveries where status = 'pending')";
        let pending: Vec<uuid::Uuid> = sqlx::query_scalar(pending).fetch_one(&mut connection).await.unwrap();
        until("the deliveries are finished", async || {
            let finished =
                "select not exists (select from postrider.deliveries where id = any ($1) and status = 'pending')";
            sqlx::query_scalar(finished).bind(&pending).fetch_one(&mut connection).await.unwrap()
        })
        .await;
        let arrived = self.receivers.arrived();
        let lost = logins.into_iter().flat_map(messages_of).filter(|message| !arrived.contains(message)).count();
        Counts { lost, ..self.count().await }
    }

    /// Counts everything but losses, which show only when nothing is pending.
    async fn count(&self) -> Counts {
        let acknowledged = self.logins.committed();
        let kept = logins_on(&mut self.connect().await).await;
        Counts {
            messages: self.receivers.arrived().len(),
            repeats: self.receivers.repeats(),
            lost: 0,
            out_of_order: self.receivers.out_of_order(),
            undone_logins: acknowledged.iter().filter(|login| !kept.contains(login)).count(),
        }
    }
}

async fn logins_on(connection: &mut PgConnection) -> HashSet<i64> {
    sqlx::query_scalar("select number from host.logins").fetch_all(connection).await.unwrap().into_iter().collect()
}
