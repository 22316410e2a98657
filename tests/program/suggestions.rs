//! Each command that a message suggests works as printed. The test finds the suggestions in the source, provokes those
//! that have values filled in, and hands them to a shell. The database is named only by a flag.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use sqlx::AssertSqlSafe;
use tempfile::TempDir;
use tokio::process::Command;
use uuid::Uuid;

use crate::channels::webhook::LOOPBACK;
use crate::fixtures::{ISSUER, NO_RETRIES, Receiving, empty_answer, sign_out, status};
use support::outbound::dns::{Dns, Found};
use support::outbound::receiver::Step;
use support::program::{ProgramOutput, Serve, TIMEOUT, command, run, run_command};
use support::{TempDirExt, TestDatabase, eventually, temp_dir};

/// The commands in a text, without the program's name. Quick starts try `serve` and `dev`.
fn commands(text: &str) -> Vec<String> {
    let text = text.replace("<code>", "`").replace("</code>", "`");
    let quoted = text.split("`postrider ").skip(1).filter_map(|rest| rest.split('`').next());
    let in_summary = text.lines().filter_map(|line| line.trim_start().strip_prefix("then: postrider "));
    let tidy = quoted.chain(in_summary).map(|command| command.split_whitespace().collect::<Vec<_>>().join(" "));
    tidy.filter(|command| !command.starts_with("serve") && command != "dev").collect()
}

/// The commands in the messages of the program, its SQL functions, pages and alerts.
fn suggested_in_source() -> BTreeSet<String> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut paths = Vec::from(["migrations/functions", "ops", "src", "templates"].map(|path| root.join(path)));
    let mut found = BTreeSet::new();
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(std::fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
        } else if !path.ends_with("documented.rs") && !path.ends_with("suggestions.rs") {
            let text = std::fs::read_to_string(&path).unwrap().replace("\\\n", " ");
            let lines = text.lines().map(str::trim).filter(|line| !line.starts_with("//") && !line.starts_with("-- "));
            found.extend(commands(&lines.collect::<Vec<_>>().join("\n")));
        }
    }
    found
}

/// Whether `command` is what a format string makes of some values.
fn is_filled_in(format: &str, command: &str) -> bool {
    let mut parts = format.split('{').map(|part| part.rsplit('}').next().unwrap());
    let rest = command.strip_prefix(parts.next().unwrap());
    rest.is_some_and(|rest| parts.try_fold(rest, |rest, part| Some(rest.split_once(part)?.1)).is_some())
}

/// An operator who copies each suggested command.
struct Operator {
    scratch: TempDir,
    database: TestDatabase,
    followed: BTreeSet<String>,
}

impl Operator {
    /// Types a line in a new folder, in a shell that knows no database. Confirms and enters a password when asked.
    async fn enter(&self, line: &str) -> ProgramOutput {
        let program = PathBuf::from(command(&[]).as_std().get_program());
        let folder = temp_dir();
        std::fs::create_dir(folder.join("DIR")).unwrap();
        if line.starts_with("keys jwks") {
            std::fs::copy(self.scratch.join("key.pem"), folder.join("FILE")).unwrap();
        }
        let shell = |more: &str| {
            let mut shell = Command::new("sh");
            shell.args(["-c", &format!("echo a-long-password | \"$0\" {line}{more}")]).arg(&program);
            shell.current_dir(folder.join(".")).stdin(Stdio::null()).kill_on_drop(true).env_clear();
            // A command that lost the flag must not find the database of this machine.
            shell.envs([("POSTRIDER_DATA", "/dev/null/none"), ("USER", "kim")]);
            // Otherwise a command with a TLS client parses all of the machine's roots.
            shell.env("SSL_CERT_FILE", support::repository("tests/data/keys/refused_certificate.pem"));
            shell
        };
        let done = run_command(shell("")).await;
        if done.stderr.contains("confirmation needed") { run_command(shell(" --yes")).await } else { done }
    }

    async fn type_with_flag(&self, line: &str) -> ProgramOutput {
        let here = if line.contains("https://127.") { LOOPBACK.join(" ") } else { String::new() };
        self.enter(&format!("{line} {here} --settings {}", self.scratch.arg("settings"))).await
    }

    /// Types a command, and copies the commands that it suggests. Returns its output.
    async fn follow(&mut self, line: &str) -> String {
        let done = self.type_with_flag(line).await;
        let text = format!("{}{}", done.stdout, done.stderr);
        assert!(!commands(&text).is_empty(), "{line} suggests nothing: {done:?}");
        self.copy_from(&text).await;
        done.stdout.trim().to_owned()
    }

    async fn copy_from(&mut self, text: &str) {
        // A hold is named in the explanation and in a note, and ends only once.
        let mut seen = BTreeSet::new();
        for suggested in commands(text).into_iter().filter(|command| seen.insert(command.clone())) {
            let done = self.enter(&suggested).await;
            // The tests' PostgreSQL is not durable, and `doctor` says so.
            let code = if suggested.starts_with("doctor --settings") { 8 } else { 0 };
            assert_eq!(done.code, Some(code), "{suggested}\n{done:?}\nsuggested by: {text}");
            self.followed.insert(suggested);
            Box::pin(self.copy_from(&done.stderr)).await;
        }
    }

    /// Runs a command of a page, an alert or the log, which cannot know the flags. Capitals are for the reader to replace.
    async fn adapt(&mut self, suggested: &str, values: &[(&str, &str)]) {
        let value = |word| values.iter().find(|(name, _)| *name == word).map_or(word, |(_, value)| *value);
        let line = suggested.split(' ').map(value).collect::<Vec<_>>().join(" ");
        let done = self.type_with_flag(&line).await;
        // The tests' PostgreSQL is not durable, and `doctor` says so.
        let is_expected = line == "doctor" && done.code == Some(8);
        assert!(done.code == Some(0) || is_expected, "{line}\n{done:?}");
        self.followed.insert(suggested.to_owned());
    }

    /// Signs a user out, and waits until the first attempt has ended.
    async fn logout_to(&self, uri: &str) -> String {
        let id = sign_out(&mut self.database.connect().await, uri).await;
        self.await_error(id).await;
        id.to_string()
    }

    async fn await_error(&self, id: Uuid) {
        eventually(TIMEOUT, "the attempt has ended", async || {
            let has_error = sqlx::query_scalar("select last_error is not null from postrider.deliveries where id = $1");
            has_error.bind(id).fetch_one(self.database.pool()).await.unwrap()
        })
        .await;
    }

    /// Waits until no delivery meets the condition.
    async fn await_none(&self, condition: &str) {
        let none = format!("select not exists (select from postrider.deliveries where {condition})");
        eventually(TIMEOUT, &none, async || {
            sqlx::query_scalar(AssertSqlSafe(none.as_str())).fetch_one(self.database.pool()).await.unwrap()
        })
        .await;
    }
}

fn answer(status: &str) -> Vec<Vec<Step>> {
    vec![vec![Step::Send(empty_answer(status))]]
}

async fn manage_receivers(operator: &mut Operator, receiving: &Receiving, serve: &Serve) {
    let (url, key) = (receiving.uri(), operator.scratch.arg("webhook.key"));
    operator.follow("scim sync").await;
    for (noun, settings) in [
        ("clients", "\"Ann's shop\""),
        ("streams", "--name Okta --audience okta --algorithm ES256"),
        ("scim", "--name App --authorization file:app"),
        ("webhooks", &format!("--customer acme --webhook-key {key}")),
    ] {
        operator.follow(&format!("{noun} list")).await;
        let id = operator.follow(&format!("{noun} add {settings} --url {url}")).await;
        for line in [format!("set \"{id}\""), format!("hold \"{id}\""), format!("hold {}", Uuid::nil())] {
            operator.follow(&format!("{noun} {line}")).await;
        }
    }

    let stream = operator.type_with_flag("streams list --json").await.json()[0]["id"].as_str().unwrap().to_owned();
    operator.type_with_flag(&format!("streams pause {stream}")).await.ok();
    // When the news of the pause has arrived, it makes the stream's deliveries due for a moment.
    operator.await_none("status = 'pending' and channel = 'ssf_push'").await;
    let tell = "select postrider.tell_streams('session-revoked', 'ada'), postrider.last_delivery_ids()";
    let (_, paused): (i64, Vec<Uuid>) = sqlx::query_as(tell).fetch_one(operator.database.pool()).await.unwrap();
    operator.await_error(paused[0]).await;
    assert!(operator.follow(&format!("deliveries explain {}", paused[0])).await.contains("receiver is paused"));

    let gone = receiving.beside(answer("410 Gone")).await;
    let add = format!("webhooks add --customer old --url https://127.0.0.1:{}/", gone.port());
    let added = operator.type_with_flag(&add).await;
    let id = added.stdout.trim();
    operator.copy_from(&added.stderr.replace("FILE", &key)).await;
    operator.followed.insert(format!("webhooks secret {id} --webhook-key FILE"));
    operator.database.execute("select postrider.send_webhook('old', 'invoice.paid', '1')").await;
    eventually(TIMEOUT, "it is held", async || serve.stderr().contains("`postrider webhooks release")).await;
    operator.database.execute("select postrider.send_webhook('old', 'invoice.paid', '2')").await;
    operator.follow(&format!("webhooks set {id} --url {url} --keep-waiting")).await;
    operator.adapt(&format!("webhooks release {id}"), &[]).await;
    assert!(commands(&serve.stderr()).contains(&format!("webhooks release {id}")));
}

/// Returns the id of a failed delivery.
async fn operate_deliveries(operator: &mut Operator, receiving: &Receiving) -> String {
    let (busy, refusing) = (receiving.beside(answer("503 Busy")).await, receiving.beside(answer("400 No")).await);
    let uri = |port| format!("https://127.0.0.1:{port}/");
    let (waits, failed) =
        (operator.logout_to(&uri(busy.port())).await, operator.logout_to(&uri(refusing.port())).await);
    operator.follow("deliveries summary").await;
    eventually(TIMEOUT, "both are tried again", async || busy.seen().len() > 1 && refusing.seen().len() > 1).await;
    let has_failed = async |operator: &Operator| {
        let is_failed = async || status(&operator.database, failed.parse().unwrap()).await == "failed";
        eventually(TIMEOUT, "it has failed again", is_failed).await;
    };
    has_failed(operator).await;
    operator.follow(&format!("deliveries explain {failed}")).await;
    has_failed(operator).await;
    operator.follow(&format!("deliveries retry {waits}")).await;
    // An attempt under way has no next step.
    let explain = format!("deliveries explain {waits}");
    let waits_again = async || operator.type_with_flag(&explain).await.stdout.contains(" --error 503 ");
    eventually(TIMEOUT, "only deliveries with this error are to be made due", waits_again).await;
    operator.follow(&explain).await;
    operator.type_with_flag("deliveries hold --channel backchannel_logout --all").await.ok();
    operator.await_none("claim_token is not null").await;
    operator.follow(&explain).await;
    operator.follow("deliveries hold --channel webhook --all").await;
    operator.type_with_flag("deliveries hold --channel webhook --all").await.ok();
    operator.follow("deliveries held").await;
    operator.follow("deliveries release --channel webhook --owner free").await;
    operator.follow("deliveries hold --channel webhook --owner \"nobody's\"").await;
    // Each of the two holds suggests the other, so following them would not end.
    let held = operator.type_with_flag("deliveries hold --channel email --owner ada@rcpt.example").await;
    for suggested in commands(&held.stderr) {
        operator.enter(&suggested).await.ok();
        operator.followed.insert(suggested);
    }
    operator.follow("deliveries hold --channel announcement --all").await;
    operator.type_with_flag("deliveries hold --all-mail").await.ok();
    operator.follow("deliveries list").await;
    operator.follow("announce --subject News --text-file -").await;
    // The API suggests this one; tests/program/web/api/record/mod.rs provokes it.
    operator.adapt("tokens add NAME --allow mail", &[("NAME", "portal")]).await;
    operator.type_with_flag(&format!("clients add other --url {}", uri(refusing.port()))).await.ok();
    operator.follow("clients test other").await;
    let account = sqlx::query("select postrider.put_account('42', 'zoe', 'zoe@rcpt.example')");
    account.execute(operator.database.pool()).await.unwrap();
    // An erasure suggests itself until its own messages are sent, so this follows only the first step.
    for suggested in commands(&operator.type_with_flag("erase --account zoe").await.stderr) {
        operator.enter(&suggested).await.ok();
        operator.followed.insert(suggested);
    }
    failed
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn each_command_that_a_message_suggests_works_as_printed() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let (receiving, names) = (Receiving::content(&scratch).await, Dns::saying(Found::at(&["127.0.0.1"])).await);
    let (url, key) = (database.url(), scratch.arg("webhook.key"));
    run(&["keys", "generate-secret", &key]).await.ok();
    let parts = ["--database-url", &url, "--ssf", "--webhook-key", &key];
    let serve = receiving.serve(&scratch, &[&parts[..], &NO_RETRIES].concat()).await;
    let (listen, names) = (serve.address(), names.address());
    let settings = format!("DATABASE_URL={url}\nPOSTRIDER_LISTEN={listen}\nPOSTRIDER_NAME_SERVER={names}\n");
    std::fs::write(scratch.join("settings"), settings).unwrap();
    let mut operator = Operator { scratch, database, followed: BTreeSet::new() };

    manage_receivers(&mut operator, &receiving, &serve).await;
    let failed = operate_deliveries(&mut operator, &receiving).await;
    operator.type_with_flag("clients set other --algorithm EdDSA").await.ok();
    let signing = operator.scratch.arg("key.pem");
    let doctor = format!("doctor --issuer {ISSUER} --signing-key {signing} --jwks-uri {}", receiving.uri());
    let checks = operator.type_with_flag(&doctor).await.stdout;
    operator.copy_from(checks.lines().find(|line| line.contains("--algorithm EdDSA")).unwrap()).await;

    let closed = ["--admin-page", "on", "--send", "off", "--settings", &operator.scratch.arg("settings")];
    let closed = receiving.serve(&operator.scratch, &closed).await;
    eventually(TIMEOUT, "serve names the command", async || closed.stderr().contains("admin-link")).await;
    operator.copy_from(closed.terminate().await.lines().find(|line| line.contains("admin-link")).unwrap()).await;

    let mut suggested = suggested_in_source();
    for help in ["--help", "migrate --help", "serve --help", "test logout --help", "test webhook --help"] {
        suggested.extend(commands(&operator.enter(help).await.ok()));
    }
    // It runs until it is stopped, so live_demo.rs tries it.
    assert!(suggested.remove("demo --live"));
    let with_a_relay = suggested.take("test email --to ADDRESS").unwrap();
    let direct = suggested.take("test email --direct --to ADDRESS").unwrap();
    let values = [
        ("CHANNEL", "webhook"),
        ("OTHER", "email"),
        ("ID", &failed),
        ("CUSTOMER", "acme"),
        ("TIME", "3h"),
        ("NEW", &key),
        ("KEY", &key),
        ("OLD", &key),
    ];
    for plain in suggested.iter().filter(|command| !command.contains('{')) {
        operator.adapt(plain, &values).await;
    }
    suggested.retain(|format| !operator.followed.iter().any(|command| is_filled_in(format, command)));
    assert_eq!(suggested, BTreeSet::new(), "provoke the messages that suggest these");
    serve.terminate().await;

    let (mailbox, scratch) = (postrider::local::mailbox::Mailbox::start(None).await.unwrap(), temp_dir());
    let relay = format!("smtp+plain://{}", mailbox.address());
    let mail = [
        "--database-url",
        &url,
        "--name-server",
        "127.0.0.1:9",
        "--smtp-url",
        &relay,
        "--mail-from",
        "post@mill.example",
    ];
    let _serve = Serve::start(&scratch, &mail).await;
    operator.type_with_flag("deliveries release --all-mail").await;
    operator.adapt(&format!("{direct} {}", mail[2..].join(" ")), &[("ADDRESS", "kim@rcpt.example")]).await;
    operator.adapt(&with_a_relay, &[("ADDRESS", "kim@rcpt.example")]).await;
}

#[tokio::test]
async fn the_suggested_migration_goes_to_the_database_of_the_flag_and_never_shows_its_password() {
    let (scratch, database) = (temp_dir(), support::empty_granted_database().await);
    std::fs::write(scratch.join("settings"), format!("DATABASE_URL={}\n", database.superuser_url())).unwrap();
    let mut operator = Operator { scratch, database, followed: BTreeSet::new() };
    let with_password = format!("{}&password=hunter2", operator.database.superuser_url());
    let refused = run(&["audit", "--database-url", &with_password]).await;
    assert!(!refused.failed(2, &["`postrider migrate --database-url URL`"]).stderr.contains("hunter2"));

    operator.follow("audit").await;
    operator.type_with_flag("audit").await.ok();
}

#[tokio::test]
async fn a_guessed_command_and_a_wrong_number_get_a_next_step() {
    run(&["status"]).await.failed(2, &["postrider deliveries summary"]);
    run(&["serve", "--smtp-per-minute", "0"]).await.failed(2, &["use 1 or more"]);
    run(&["serve", "--smtp-per-minute", "many"]).await.failed(2, &["use a whole number"]);
}
