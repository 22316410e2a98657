//! A Patroni cluster of two members, with etcd and HAProxy.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use postrider::local::postgres::Binaries;
use serde_json::json;
use sqlx::postgres::{PgConnectOptions, PgSslMode};
use sqlx::{ConnectOptions, PgConnection, Row};
use tokio::time::sleep;

use super::programs::{ETCD, HAPROXY, PYTHON, Process, Programs, signal_postgres};
use crate::processes::{Signal, send};
use support::http::Request;
use support::outbound::reserved;
use support::program::Serve;

/// Longer than anything takes that is not stuck, on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Like `support::eventually`, but asks rarely, because each question costs Patroni or a replica some work.
pub async fn until(description: &str, mut condition: impl AsyncFnMut() -> bool) {
    let begun = Instant::now();
    while !condition().await {
        assert!(begun.elapsed() < TIMEOUT, "not within {TIMEOUT:?}: {description}");
        sleep(Duration::from_millis(200)).await;
    }
}

pub fn superuser(port: u16, database: &str) -> PgConnectOptions {
    let options = PgConnectOptions::new_without_pgpass().host("127.0.0.1").port(port).username("postgres");
    options.database(database).ssl_mode(PgSslMode::Disable).disable_statement_logging()
}

struct Member {
    port: u16,
    api: String,
    data: PathBuf,
    /// `None` after a kill.
    patroni: Option<Process>,
}

impl Member {
    fn signal(&self, signal: Signal) {
        self.patroni.iter().for_each(|patroni| send(patroni.id(), signal));
        signal_postgres(&self.data, signal);
    }

    async fn is(&self, role: &str) -> bool {
        Serve::get_from(&self.api, role).await.is_some_and(|(status, ..)| status == 200)
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.signal(Signal::Kill);
    }
}

pub struct Members {
    members: [Member; 2],
    leader: usize,
    is_synchronous: bool,
    /// HAProxy's port for the host. It cuts the connections to a server that is down, because the host has no deadlines.
    pub for_the_host: u16,
    /// HAProxy's port for Postrider. It leaves such connections open, as a virtual address does.
    pub for_postrider: u16,
    programs: Programs,
    others: Vec<Process>,
}

impl Members {
    /// Returns when the first member is the primary. The second one may still be copying it.
    pub async fn start(folder: &Path, is_synchronous: bool) -> Self {
        let binaries = Binaries::find(None).unwrap();
        let programs = Programs::new(folder, binaries.folder());
        let [client, peer] = [reserved(), reserved()].map(|port| format!("http://127.0.0.1:{port}"));
        let etcd = format!(
            "--data-dir etcd --unsafe-no-fsync --listen-client-urls {client} --advertise-client-urls {client} \
             --listen-peer-urls {peer} --initial-advertise-peer-urls {peer} --initial-cluster default={peer}"
        );
        let etcd = programs.start(ETCD, &Vec::from_iter(etcd.split(' ')), "etcd.log");
        let members = [0, 1].map(|place| {
            let (api, data) = (format!("127.0.0.1:{}", reserved()), folder.join(format!("data{place}")));
            let member = Member { port: reserved(), api, data, patroni: None };
            let settings = patroni_settings(place, &member, &client, binaries.folder(), is_synchronous);
            std::fs::write(folder.join(format!("{place}.yml")), settings).unwrap();
            member
        });
        let (for_the_host, for_postrider) = (reserved(), reserved());
        let mut cluster =
            Self { members, leader: 0, is_synchronous, for_the_host, for_postrider, programs, others: vec![etcd] };
        cluster.start_member(0);
        until("Patroni has a primary", async || cluster.members[0].is("/primary").await).await;
        cluster.start_member(1);
        std::fs::write(folder.join("haproxy.cfg"), cluster.haproxy_settings()).unwrap();
        cluster.others.push(cluster.programs.start(HAPROXY, &["-db", "-f", "haproxy.cfg"], "haproxy.log"));
        cluster
    }

    fn start_member(&mut self, place: usize) {
        let (settings, log) = (format!("{place}.yml"), format!("patroni{place}.log"));
        self.members[place].patroni = Some(self.programs.start(PYTHON, &["-m", "patroni", &settings], &log));
    }

    fn haproxy_settings(&self) -> String {
        let mut checked = String::new();
        let mut tracked = String::new();
        for (place, Member { port, api, .. }) in self.members.iter().enumerate() {
            let api = api.rsplit(':').next().unwrap();
            checked += &format!(" server m{place} 127.0.0.1:{port} check port {api}\n");
            tracked += &format!(" server m{place} 127.0.0.1:{port} track host/m{place}\n");
        }
        let Self { for_the_host, for_postrider, .. } = self;
        format!(
            "global\n maxconn 200\n nbthread 1\n\
             defaults\n mode tcp\n timeout client 30m\n timeout server 30m\n timeout connect 4s\n timeout check 5s\n\
             listen host\n bind 127.0.0.1:{for_the_host}\n option httpchk GET /primary\n\
             default-server inter 500ms fall 2 rise 2 on-marked-down shutdown-sessions\n{checked}\
             listen postrider\n bind 127.0.0.1:{for_postrider}\n{tracked}"
        )
    }

    pub fn ports(&self) -> [u16; 2] {
        self.members.each_ref().map(|member| member.port)
    }

    pub fn primary_port(&self) -> u16 {
        self.members[self.leader].port
    }

    fn standby(&self) -> &Member {
        &self.members[1 - self.leader]
    }

    /// Waits until the standby streams, and could take over.
    pub async fn until_whole(&self) {
        let mut primary = superuser(self.primary_port(), "postgres").connect().await.unwrap();
        let streams = "select exists (select from pg_stat_replication where state = 'streaming')";
        let role = if self.is_synchronous { "/sync" } else { "/replica" };
        until("the standby streams", async || {
            sqlx::query_scalar(streams).fetch_one(&mut primary).await.unwrap() && self.standby().is(role).await
        })
        .await;
    }

    /// Asks Patroni for a switchover, and returns when the new primary accepts writes.
    pub async fn switch_over(&mut self) {
        let body =
            json!({"leader": format!("m{}", self.leader), "candidate": format!("m{}", 1 - self.leader)}).to_string();
        let (api, standby) = (self.members[self.leader].api.clone(), self.watch_standby().await);
        let asking = async {
            let response = Request::new(api, "POST /switchover").body(&body).send().await;
            assert!(!(400..500).contains(&response.status), "Patroni refuses the switchover: {response:?}");
            std::future::pending().await
        };
        tokio::select! {
            () = asking => {}
            () = self.until_promoted(standby) => {}
        }
    }

    /// Kills the primary with its Patroni, and returns when the new one accepts writes.
    pub async fn kill_primary(&mut self) {
        let standby = self.watch_standby().await;
        self.members[self.leader].signal(Signal::Kill);
        self.members[self.leader].patroni = None;
        self.until_promoted(standby).await;
    }

    /// Like `kill_primary`, but only stops the processes. Connections stay open, and new ones get no answer.
    pub async fn freeze_primary(&mut self) {
        let standby = self.watch_standby().await;
        self.members[self.leader].signal(Signal::Stop);
        self.until_promoted(standby).await;
    }

    /// Brings the old primary back. One that was frozen takes writes until its Patroni notices that it has lost its role.
    pub fn bring_back(&mut self) {
        match self.standby().patroni {
            Some(_) => self.standby().signal(Signal::Continue),
            None => self.start_member(1 - self.leader),
        }
    }

    async fn watch_standby(&self) -> PgConnection {
        superuser(self.standby().port, "postgres").connect().await.unwrap()
    }

    async fn until_promoted(&mut self, mut standby: PgConnection) {
        until("the standby is promoted", async || {
            sqlx::raw_sql("show in_hot_standby").fetch_one(&mut standby).await.unwrap().get::<&str, _>(0) == "off"
        })
        .await;
        self.leader = 1 - self.leader;
    }
}

/// The timers are the shortest that Patroni allows for a loop of 2 s. JSON is YAML.
fn patroni_settings(place: usize, member: &Member, etcd: &str, binaries: &Path, is_synchronous: bool) -> String {
    let Member { port, api, data, .. } = member;
    let address = format!("127.0.0.1:{port}");
    let settings = json!({
        "scope": "postrider", "name": format!("m{place}"), "watchdog": {"mode": "off"},
        "etcd3": {"hosts": [etcd.strip_prefix("http://")]},
        "restapi": {"listen": api, "connect_address": api},
        "bootstrap": {
            "initdb": [{"encoding": "UTF8"}, "data-checksums", "no-sync"],
            "dcs": {
                "ttl": 20, "loop_wait": 2, "retry_timeout": 8, "synchronous_mode": is_synchronous,
                "postgresql": {"use_pg_rewind": true},
            },
        },
        "postgresql": {
            "listen": address, "connect_address": address, "data_dir": data, "bin_dir": binaries,
            "pgpass": data.with_extension("pgpass"),
            // Only processes crash here, so the kernel keeps everything that was written.
            "parameters": {"unix_socket_directories": "", "fsync": "off", "shared_buffers": "32MB"},
            "pg_hba": ["host all all 127.0.0.1/32 trust", "host replication all 127.0.0.1/32 trust"],
            "basebackup": [{"checkpoint": "fast"}, "no-sync"],
            "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}},
        },
    });
    settings.to_string()
}
