//! Copies and moves that need servers of their own, or a second address. `restore.rs` has those within one server, and
//! `src/queue/restore/verdict.rs` the table of all.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use postrider::local::mailbox::Mailbox;
use postrider::local::postgres::{Binaries, Options, PrivatePostgres};
use sqlx::{AssertSqlSafe, ConnectOptions};
use tempfile::TempDir;
use tokio::process::Command;

use crate::channels::webhook::{LOOPBACK, accepted};
use crate::fixtures::{Receiving, name_server};
use support::program::{ProgramOutput, Serve, TIMEOUT, command, run, run_command, secret};
use support::sql::execute;
use support::{TempDirExt, eventually, temp_dir};

const IS_HELD: &str = "select exists (select from postrider.channels where restored_at is not null)";
const NONE_IS_PENDING: &str = "select not exists (select from postrider.deliveries where status = 'pending')";
const WEBHOOK: &str = "select postrider.send_webhook('acme', 'invoice.paid', '{}')";

struct Server {
    postgres: PrivatePostgres,
    folder: PathBuf,
}

impl Server {
    async fn start(folder: PathBuf) -> Self {
        let options = Options::new(Binaries::find(None).unwrap(), &folder).throw_away();
        let options = options.setting("wal_level", "logical").setting("max_wal_senders", 4);
        Self { postgres: PrivatePostgres::start(options).await.unwrap(), folder }
    }

    /// A copy of the files that takes writes, as a provider makes a branch.
    async fn branch(&self, folder: PathBuf) -> Self {
        Self::start(folder.clone()).await.postgres.stop().await.unwrap();
        let data = folder.join("pg");
        fs::remove_dir_all(&data).unwrap();

        let mut backup = postgres_program("pg_basebackup");
        backup.args(["--checkpoint=fast", "--no-sync", "--dbname", &self.url(), "--pgdata"]).arg(&data);
        succeed(&mut backup).await;
        succeed(Command::new("chown").arg("-R").arg("--reference").arg(self.folder.join("pg")).arg(&data)).await;
        Self::start(folder).await
    }

    fn url(&self) -> String {
        self.postgres.url("postgres")
    }

    async fn execute(&self, statements: &str) {
        execute(&mut self.postgres.connect_options("postgres").connect().await.unwrap(), statements).await;
    }

    async fn finds(&self, condition: &str) -> bool {
        let mut connection = self.postgres.connect_options("postgres").connect().await.unwrap();
        sqlx::query_scalar(AssertSqlSafe(condition)).fetch_one(&mut connection).await.unwrap()
    }

    async fn wait_until(&self, condition: &str) {
        eventually(TIMEOUT, condition, async || self.finds(condition).await).await;
    }
}

fn postgres_program(name: &str) -> Command {
    Command::new(Binaries::find(None).unwrap().folder().join(name))
}

async fn succeed(command: &mut Command) {
    ProgramOutput::of(command.output().await.unwrap()).ok();
}

fn mail(to: &str) -> String {
    format!("select postrider.send_mail(array['{to}@rcpt.example'], subject => 'A', text => 'B')")
}

/// A service with an endpoint and a relay.
struct MoveFixture {
    original: Server,
    receiving: Receiving,
    relay: Mailbox,
    key: String,
    scratch: TempDir,
}

impl MoveFixture {
    async fn new() -> Self {
        let scratch = temp_dir();
        let original = Server::start(scratch.join("original")).await;
        let receiving = Receiving::answering(&scratch, accepted()).await;
        let key = secret(&scratch, "webhook.key");

        let (url, endpoint) = (original.url(), receiving.uri());
        run(&["migrate", "--database-url", &url]).await.ok();
        let add = ["webhooks", "add", "--database-url", &url, "--customer", "acme", "--url", &endpoint];
        run(&[&add[..], &LOOPBACK].concat()).await.ok();
        Self { original, receiving, relay: Mailbox::start(None).await.unwrap(), key, scratch }
    }

    /// Lets the address `name` lead to `server`, and returns its URL.
    fn address(&self, name: &str, server: &Server) -> String {
        let link = self.scratch.join(name);
        let _ = fs::remove_file(&link);
        symlink(server.postgres.connect_options("postgres").get_socket().unwrap(), &link).unwrap();
        format!("postgresql:///postgres?host={}&port=5432&user=postgres&sslmode=disable", link.display())
    }

    fn serve_command(&self, address: &str, server: &Server) -> Command {
        let relay = format!("smtp+plain://{}", self.relay.address());
        let mut serve = command(&["serve", "--listen", "127.0.0.1:0", "--name-server", name_server()]);
        serve.args(["--database-url", &self.address(address, server), "--webhook-key", &self.key]);
        serve.args(["--smtp-url", &relay, "--mail-from", "post@mill.example"]);
        serve.args(["--extra-roots", self.receiving.roots()]).args(LOOPBACK);
        serve
    }

    async fn serve(&self, address: &str, server: &Server) -> Serve {
        Serve::of(&self.scratch, self.serve_command(address, server)).await
    }

    /// The number of webhooks, and the recipients of the mail.
    fn sent(&self) -> (usize, Vec<String>) {
        let mut names = Vec::from_iter(self.relay.received().iter().map(|mail| mail.to.replace("@rcpt.example", "")));
        names.sort();
        (self.receiving.receiver.seen().len(), names)
    }

    async fn wait_for_mail(&self, to: &str) {
        eventually(TIMEOUT, to, async || self.sent().1.iter().any(|name| name == to)).await;
    }

    async fn assert_sends_without_an_operator(&self, server: &Server) {
        let before = self.sent().0;
        server.execute(&format!("{WEBHOOK}; {}", mail("ada"))).await;
        server.wait_until(NONE_IS_PENDING).await;
        assert_eq!((self.sent().0, server.finds(IS_HELD).await), (before + 1, false));
    }

    async fn release(&self, server: &Server) {
        run(&["deliveries", "release", "--restored", "--database-url", &server.url()]).await.ok();
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_branch_of_a_running_service_sends_only_new_urgent_mail_from_its_first_moment() {
    let site = MoveFixture::new().await;
    let production = site.serve("a", &site.original).await;
    production.signal("STOP");
    let end_sessions = "select pg_terminate_backend(pid) from pg_stat_activity
                         where backend_type = 'client backend' and pid <> pg_backend_pid()";
    site.original.execute(end_sessions).await;
    site.original.execute(&format!("{WEBHOOK}; {}; {}", mail("old"), mail("both"))).await;
    let branch = site.original.branch(site.scratch.join("branch")).await;
    production.kill().await;

    // The branch was made two days ago. Two replicas at new addresses must not vouch for each other.
    let age = "update postrider.replicas set seen_at = seen_at - interval '2 days';
               update postrider.database_addresses set used_at = used_at - interval '2 days';
               update postrider.deliveries set created_at = created_at - interval '2 days'";
    branch.execute(&format!("{age}; {}", mail("early"))).await;
    let (first, second) = tokio::join!(site.serve("b", &branch), site.serve("c", &branch));
    branch.execute(&format!("{WEBHOOK}; {}", mail("both"))).await;
    site.wait_for_mail("early").await;
    site.wait_for_mail("both").await;
    assert!(!branch.finds(IS_HELD).await, "new mail has waited for the verdict");

    branch.wait_until(IS_HELD).await;
    branch.execute(&mail("new")).await;
    site.wait_for_mail("new").await;
    assert_eq!(site.sent(), (0, ["both", "early", "new"].map(String::from).to_vec()));

    site.release(&branch).await;
    branch.wait_until(NONE_IS_PENDING).await;
    assert_eq!(site.sent(), (2, ["both", "both", "early", "new", "old"].map(String::from).to_vec()));
    first.terminate().await;
    assert!(second.terminate().await.contains("the database has a new address"));
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_mail_catcher_starts_on_a_branch_but_not_through_a_tunnel_to_the_original() {
    let site = MoveFixture::new().await;
    let production = site.serve("a", &site.original).await;
    let real_relay = r#"update postrider.compatibility
                           set last_settings = last_settings || '{"real relays": ["smtps://relay.example:465"]}'"#;
    site.original.execute(real_relay).await;
    let branch = site.original.branch(site.scratch.join("branch")).await;

    // The original is not held either while its replicas are down.
    production.kill().await;
    run_command(site.serve_command("tunnel", &site.original)).await.failed(2, &["mail catcher"]);
    assert!(!site.original.finds(IS_HELD).await);

    let preview = site.serve("b", &branch).await;
    assert!(branch.finds(IS_HELD).await);
    branch.execute(&mail("tester")).await;
    site.wait_for_mail("tester").await;
    preview.terminate().await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_crash_with_a_new_address_is_held_unless_an_operator_has_released_the_database() {
    let site = MoveFixture::new().await;
    let server = &site.original;
    site.serve("a", server).await.kill().await;
    server.execute(&format!("{WEBHOOK}; {}", mail("reset"))).await;

    // The running server has recorded this mail, so it did not come with a copy.
    let serve = site.serve("b", server).await;
    site.wait_for_mail("reset").await;
    server.wait_until(IS_HELD).await;
    assert_eq!(site.sent().0, 0);
    eventually(TIMEOUT, "the log says why", async || serve.stderr().contains("a crash with a new address")).await;

    serve.kill().await;
    site.release(server).await;
    let serve = site.serve("c", server).await;
    server.wait_until(NONE_IS_PENDING).await;

    // Nothing is held this time.
    serve.kill().await;
    site.release(server).await;
    let serve = site.serve("d", server).await;
    site.assert_sends_without_an_operator(server).await;
    serve.terminate().await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_crash_and_a_rolling_or_clean_restart_with_a_new_address_need_no_operator() {
    let site = MoveFixture::new().await;
    let server = &site.original;
    site.serve("a", server).await.kill().await;
    let after_crash = site.serve("a", server).await;
    site.assert_sends_without_an_operator(server).await;

    let rolled = site.serve("b", server).await;
    server.wait_until("select count(*) = 2 from postrider.database_addresses").await;
    after_crash.kill().await;
    site.assert_sends_without_an_operator(server).await;

    // The rows of the crashed replicas are still there.
    server.execute("update postrider.replicas set seen_at = seen_at - interval '1 minute'").await;
    rolled.terminate().await;
    let restarted = site.serve("c", server).await;
    site.assert_sends_without_an_operator(server).await;
    restarted.terminate().await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_blue_green_switchover_at_the_same_address_needs_no_operator() {
    let site = MoveFixture::new().await;
    let blue = &site.original;
    blue.execute("create table orders (id int primary key); create publication everything for all tables").await;
    site.serve("a", blue).await.terminate().await;
    let green = blue.branch(site.scratch.join("green")).await;
    let from_blue = format!("connection '{}' publication everything with (copy_data = false)", blue.url());
    green.execute(&format!("create subscription green {from_blue}")).await;

    // These take transaction ids only on the original, as savepoints do.
    blue.execute("do $$ begin for n in 1..3000 loop perform pg_current_xact_id(); commit; end loop; end $$").await;
    site.serve("a", blue).await.kill().await;
    blue.execute("insert into orders values (1)").await;
    green.wait_until("select exists (select from orders)").await;
    green.execute("drop subscription green").await;
    assert!(green.finds("select bool_and(marked_by > pg_current_xact_id()) from postrider.channels").await);

    let serve = site.serve("a", &green).await;
    site.assert_sends_without_an_operator(&green).await;
    serve.terminate().await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_dump_on_a_fresh_server_with_the_same_oids_and_the_same_address_is_held() {
    let site = MoveFixture::new().await;
    site.serve("a", &site.original).await.terminate().await;
    site.original.execute(&format!("{WEBHOOK}; {}", mail("old"))).await;
    let dump = site.scratch.join("dump");
    succeed(postgres_program("pg_dump").args(["--format=custom", &site.original.url(), "--file"]).arg(&dump)).await;

    // The same migrations give the same OIDs. The server has also made more transactions than the original.
    let fresh = Server::start(site.scratch.join("fresh")).await;
    run(&["migrate", "--database-url", &fresh.url()]).await.ok();
    fresh.execute("do $$ begin for n in 1..3000 loop perform pg_current_xact_id(); commit; end loop; end $$").await;
    load_only_data(&dump, &fresh.url()).await;
    assert!(fresh.finds("select bool_and(recorded_in = tableoid) from postrider.deliveries").await);

    fresh.execute(&mail("early")).await;
    let serve = site.serve("a", &fresh).await;
    site.wait_for_mail("early").await;
    assert!(fresh.finds(IS_HELD).await);
    serve.terminate().await;
    assert_eq!(site.sent(), (0, vec!["early".to_owned()]));
}

/// Such a load always fails for the tables that `migrate` has filled, so scripts ignore its errors.
pub(super) async fn load_only_data(dump: &Path, url: &str) {
    let mut load = postgres_program("pg_restore");
    load.args(["--data-only", "--disable-triggers", "--dbname", url]).arg(dump).output().await.unwrap();
}
