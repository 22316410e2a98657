//! Follows each guide from top to bottom, and compares the output that it shows with the program's.
//!
//! * Blocks of `sh` and `sql` must succeed.
//! * In a block of `console`, a command begins with `$`. `…` stands for any lines, or within a line for any words.
//!   `deliveries list` runs on a terminal of 80 columns, because it prints another table into a pipe.
//! * A block of `log` has the ends of lines that `serve` or `dev` writes.
//! * A block of `json` is the last message that the receiver got, or the inbox of `dev`.
//! * A comment, such as `<!-- the receiver answers 503 -->`, changes the receiver or the [`Scene`]. One that begins with `$`
//!   runs a command that the guide's reader ran long ago, or starts `serve` in place of the reader's own service.
//! * Nothing before `<!-- the transcript begins -->` or after `<!-- the transcript ends -->` is followed.

mod reset_mail;
mod scene;
mod shown;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::{Duration, Instant};

use axum::http::StatusCode;
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use postrider::local::ca::Ca;
use postrider::local::https::{Answer, Receiver};
use postrider::local::mailbox::Mailbox;
use serde_json::Value;
use tempfile::TempDir;
use tokio::process::Command;

use self::scene::Scene;
use self::shown::{Ids, matching};
use super::examples::built;
use support::outbound::dns::{Dns, Found};
use support::program::{Serve, TIMEOUT, command, run_command};
use support::{TempDirExt, eventually, sized, temp_dir};

/// The guides' receivers. One local server plays all of them.
const HOSTS: [&str; 2] = ["shop.example", "hooks.acme.example"];
const RELAY: &str = "relay.example";
const SECOND_PORT: &str = ":8643";
const LOOPBACK: &str = "--allow-network-for-tests-and-demos 127.0.0.0/8";
/// These commands change nothing, so they are repeated until `serve` has caught up with the guide.
const LOOKS: [&str; 6] = [" list", " summary", " explain", " doctor", " health", " audit"];

/// Everything that a guide sends to.
struct Outside {
    ca: Ca,
    names: Dns,
    receiver: Receiver,
    status: Arc<AtomicU16>,
    relay: Mailbox,
}

impl Outside {
    async fn new() -> Self {
        let (ca, status) = (Ca::new(), Arc::new(AtomicU16::new(200)));
        let answer = Arc::clone(&status);
        let receiver = Receiver::start(ca.certify(&HOSTS), move |_, _| {
            Answer::with(StatusCode::from_u16(answer.load(Ordering::SeqCst)).unwrap())
        });
        let (receiver, names) = (receiver.await.unwrap(), Dns::saying(Found::at(&["127.0.0.1"])).await);
        let relay = Mailbox::start(Some(Arc::new(ca.certify(&[RELAY]).server_config()).into())).await.unwrap();
        relay.require_login("USER", "PASSWORD");
        Self { ca, names, receiver, status, relay }
    }

    fn with_ports(&self, text: &str) -> String {
        let text = text.replace(&format!("@{RELAY}"), &format!("@{RELAY}:{}", self.relay.address().port()));
        let port = self.receiver.address().port();
        HOSTS.iter().fold(text, |text, host| text.replace(&format!("//{host}"), &format!("//{host}:{port}")))
    }

    fn without_ports(&self, text: &str) -> String {
        let text = text.replace(&format!("{RELAY}:{}", self.relay.address().port()), &format!("{RELAY}:465"));
        let port = self.receiver.address().port();
        HOSTS.iter().fold(text, |text, host| text.replace(&format!("{host}:{port}"), host))
    }

    /// The receiver's last message: the claims of a logout token, or else the body.
    async fn received(&self) -> Value {
        eventually(TIMEOUT, "a message", async || !self.receiver.requests().is_empty()).await;
        let body = String::from_utf8(self.receiver.requests().pop().unwrap().body.to_vec()).unwrap();
        let claims = body.strip_prefix("logout_token=").and_then(|token| token.split('.').nth(1));
        serde_json::from_slice(&claims.map_or(body.clone().into(), |part| BASE64_URL_SAFE_NO_PAD.decode(part).unwrap()))
            .unwrap()
    }
}

struct Reader {
    serve: Option<Serve>,
    /// A second replica on the same machine.
    beside: Option<Serve>,
    is_dev: bool,
    scratch: TempDir,
    scene: Scene,
    outside: Outside,
    /// The lines that have set variables so far. Each command has a new shell, which repeats them.
    exports: String,
    ids: Ids,
}

impl Reader {
    fn shell(&self, line: &str) -> Command {
        let mut line = self.ids.iter().fold(line.to_owned(), |line, (shown, real)| line.replace(shown, real));
        if [" add ", " serve ", " set "].iter().any(|verb| line.contains(verb)) {
            line = format!("{line} {LOOPBACK}");
        }
        if line.starts_with("postrider deliveries list") && !line.contains("--json") {
            line = format!("script --quiet --return --command \"stty cols 80 rows 24; {line}\" /dev/null");
        }
        let program = command(&[]);
        let folder = Path::new(program.as_std().get_program()).parent().unwrap().display();
        // `exec` cannot run a subshell.
        let exec = if line.starts_with('(') { "" } else { "exec " };
        let script = self.outside.with_ports(&format!("{}{exec}{line} 1>&2", self.exports));
        let mut shell = Command::new("/bin/sh");
        shell.args(["-ec", &script]).current_dir(self.scratch.join(".")).stdin(std::process::Stdio::null());
        shell.kill_on_drop(true).env_clear().envs([
            ("PATH", &*format!("{folder}:{folder}/examples:/usr/bin:/bin")),
            ("DATABASE_URL", &self.scene.url),
            ("POSTRIDER_LISTEN", self.serve.as_ref().map_or("127.0.0.1:0", Serve::address)),
            ("POSTRIDER_OPERATOR", "ada"),
            ("POSTRIDER_BACKOFF_FIRST", sized("1s", "")),
            ("POSTRIDER_NAME_SERVER", &self.outside.names.address().to_string()),
            ("POSTRIDER_EXTRA_ROOTS", self.outside.ca.path().to_str().unwrap()),
        ]);
        shell
    }

    async fn run(&mut self, line: &str) {
        if let Some(line) = line.strip_suffix(SECOND_PORT) {
            self.beside = Some(Serve::of(&self.scratch, self.shell(&format!("{line}:0"))).await);
        } else if line.starts_with("postrider serve") || line == "postrider dev" {
            self.serve = Some(Serve::of(&self.scratch, self.shell(line)).await);
            self.is_dev = line == "postrider dev";
        } else if line.starts_with("export POSTRIDER_") || line.starts_with(". ") {
            self.exports += &format!("{line}\n");
        } else if !line.starts_with("export DATABASE_URL") {
            run_command(self.shell(line)).await.ok();
        }
    }

    async fn play(&mut self, direction: &str) {
        if let Some(status) = direction.strip_prefix("the receiver answers ") {
            self.outside.status.store(status.parse().unwrap(), Ordering::SeqCst);
        } else if let Some(line) = direction.strip_prefix("$ ") {
            self.run(line).await;
        } else {
            self.scene.play(direction).await;
        }
    }

    /// Gives hosts and ports the names that they have in the guide.
    fn as_in_the_guide(&self, text: &str) -> String {
        let text = self.outside.without_ports(text);
        self.scene.aliases.iter().fold(text, |text, (real, shown)| text.replace(real, shown))
    }

    async fn compare(&mut self, line: &str, shown: &[&str]) {
        let line = match line.strip_prefix("cargo run --quiet --example ") {
            Some(example) => {
                built(example).await;
                example
            }
            None => line,
        };
        let began = Instant::now();
        loop {
            let printed = self.as_in_the_guide(&run_command(self.shell(line)).await.stderr);
            let is_about_the_test = |line: &&str| line.contains("--allow-network") || line.contains("LOOSENED");
            let printed: Vec<&str> = printed.lines().filter(|line| !is_about_the_test(line)).collect();
            if let Some(ids) = matching(shown, &printed, self.ids.clone()) {
                self.ids = ids;
                return;
            }
            let may_change = LOOKS.iter().any(|look| line.contains(look)) && began.elapsed() < TIMEOUT;
            assert!(may_change, "$ {line}\n{}\nand not\n{}", printed.join("\n"), shown.join("\n"));
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    async fn find_in_the_log(&self, end: &str) {
        let (serve, shown) = (self.serve.as_ref().unwrap(), format!("… {end}"));
        eventually(TIMEOUT, end, async || {
            let log = self.as_in_the_guide(&serve.stderr());
            log.lines().any(|line| matching(&[&shown], &[line], Ids::new()).is_some())
        })
        .await;
    }

    async fn compare_json(&self, shown: &str) {
        let real = if self.is_dev { self.inbox().await } else { self.outside.received().await };
        let [shown, real] = [serde_json::from_str::<Value>(shown).unwrap(), real].map(|json| format!("{json:#}"));
        let [one, other]: [Vec<&str>; 2] = [shown.lines().collect(), real.lines().collect()];
        assert!(matching(&one, &other, Ids::new()).is_some(), "{real}\nand not\n{shown}");
    }

    /// The inbox of `dev`, once it has a message and no delivery waits.
    async fn inbox(&self) -> Value {
        let inbox = async || self.serve.as_ref().unwrap().get("/inbox/messages").await.2;
        eventually(TIMEOUT, "all mail is sent", async || {
            let pending = run_command(self.shell("postrider deliveries list --status pending --json")).await;
            pending.stderr.trim() == "[]" && inbox().await != "[]"
        })
        .await;
        serde_json::from_str(&inbox().await).unwrap()
    }
}

async fn follow(page: &str, scene: Scene, outside: Outside) {
    let text = std::fs::read_to_string(support::repository("docs").join(page)).unwrap().replace("\\\n", " ");
    let text = text.split_once("<!-- the transcript begins -->\n").map_or(text.as_str(), |(_, transcript)| transcript);
    let (scratch, exports, ids) = (temp_dir(), String::new(), Ids::new());
    let mut reader = Reader { serve: None, beside: None, is_dev: false, scratch, scene, outside, exports, ids };
    let (mut lines, mut compared) = (text.lines().take_while(|line| *line != "<!-- the transcript ends -->"), 0);
    while let Some(line) = lines.next() {
        if let Some(direction) = line.strip_prefix("<!-- ").and_then(|rest| rest.strip_suffix(" -->")) {
            reader.play(direction).await;
        }
        let Some(language) = line.strip_prefix("```") else { continue };
        let block: Vec<&str> = lines.by_ref().take_while(|line| *line != "```").collect();
        match language {
            "sh" => {
                for line in block {
                    reader.run(line).await;
                }
            }
            "sql" => reader.scene.sql(&block.join("\n")).await,
            "console" => {
                for step in block.chunk_by(|_, next| !next.starts_with("$ ")) {
                    reader.compare(&step[0][2..], &step[1..]).await;
                    compared += 1;
                }
            }
            "log" => {
                for end in block {
                    reader.find_in_the_log(end).await;
                }
            }
            "json" => reader.compare_json(&block.concat()).await,
            _ => {}
        }
    }
    assert!(compared > 0, "{page} shows no output");
    for serve in reader.beside.take().into_iter().chain([reader.serve.take().unwrap()]) {
        serve.terminate().await;
    }
}

async fn follow_in_an_empty_database(page: &str) {
    follow(page, Scene::empty().await, Outside::new().await).await;
}

#[tokio::test]
async fn the_first_mail_in_sql_arrives_as_shown() {
    follow_in_an_empty_database("sql.md").await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn the_first_mail_in_rust_arrives_as_shown() {
    follow_in_an_empty_database("rust-tasks.md").await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn mail_in_production_works_as_shown() {
    follow_in_an_empty_database("platforms.md").await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn logout_for_an_existing_provider_works_as_shown() {
    follow_in_an_empty_database("existing-provider.md").await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn webhooks_for_customers_work_as_shown() {
    follow_in_an_empty_database("webhooks.md").await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_night_with_a_dead_receiver_goes_as_shown() {
    follow_in_an_empty_database("operations.md").await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_failover_goes_as_shown() {
    follow("../tests/program/manual/transcripts/failover.md", Scene::with_a_standby().await, Outside::new().await)
        .await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn an_upgrade_from_the_last_release_goes_as_shown() {
    let outside = Outside::new().await;
    let scene = Scene::of_last_release(&outside.with_ports("https://hooks.acme.example/in")).await;
    follow("upgrading.md", scene, outside).await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_delivery_that_waits_is_explained_as_shown() {
    follow_in_an_empty_database("waiting.md").await;
}
