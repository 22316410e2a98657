//! Runs the first example of docs/embedding.md with the variables that the page prints.

use std::path::Path;
use std::time::Instant;

use tempfile::TempDir;
use tokio::process::Command;
use tokio::task::JoinSet;

use super::{Outside, built};
use crate::fixtures::has_left_the_list;
use support::http::Request;
use support::program::{Serve, TIMEOUT, run_command, secret};
use support::{TempDirExt, eventually, temp_dir};

const GUIDE: &str = "docs/embedding.md";
const EXAMPLE: &str = include_str!("../../../../examples/reset_mail.rs");

fn first_block<'a>(page: &'a str, language: &str) -> &'a str {
    page.split_once(&format!("```{language}\n")).unwrap().1.split_once("```").unwrap().0
}

/// The guide's variables, apart from its database and its ports.
fn exports() -> String {
    let lines = first_block(support::manual_page(GUIDE), "sh").split_inclusive('\n');
    let exports = lines.filter(|line| line.starts_with("export ") && !line.contains("DATABASE_URL"));
    String::from_iter(exports).replace(":8642", ":0").replace(":3000", ":0")
}

/// Starts the example after the guide's variables and one more `line` of shell.
fn example_after(line: &str, program: &Path, scratch: &TempDir, outside: &Outside, database_url: &str) -> Command {
    let mut shell = Command::new("/bin/sh");
    shell.args(["-ec", &outside.with_ports(&format!("{}{line}\nexec \"$0\"", exports()))]).arg(program);
    shell.current_dir(scratch.join(".")).kill_on_drop(true).env_clear().envs([
        ("PATH", "/usr/bin:/bin"),
        ("DATABASE_URL", database_url),
        ("POSTRIDER_NAME_SERVER", &outside.names.address().to_string()),
        ("POSTRIDER_EXTRA_ROOTS", outside.ca.path().to_str().unwrap()),
    ]);
    shell
}

async fn ask_for_a_reset(service: &Serve, address: &str) {
    let response = Request::new(service.address(), "POST /reset").body(address).send().await;
    assert_eq!(response.status, 202, "{response:?}\n{}", service.stderr());
}

#[test]
fn the_guide_prints_the_whole_example() {
    assert_eq!(first_block(support::manual_page(GUIDE), "rust"), EXAMPLE.split_once("\n\n").unwrap().1);
}

#[tokio::test]
async fn a_reset_is_sealed_expires_with_its_link_and_arrives() {
    let (scratch, outside, database) = (temp_dir(), Outside::new().await, support::empty_database().await);
    secret(&scratch, "seal.key");
    let program = built("reset_mail").await;
    let started_after = |line: &str| example_after(line, &program, &scratch, &outside, &database.url());
    let unsealed = run_command(started_after("unset POSTRIDER_SEAL_KEY")).await;
    assert!(unsealed.code == Some(1) && unsealed.stderr.contains("there is no seal key"), "{unsealed:?}");

    let service = Serve::of(&scratch, started_after("")).await;
    let log = service.stderr();
    let health = log.lines().find_map(|line| line.strip_prefix("health is on ")).unwrap();
    eventually(TIMEOUT, "readiness", async || {
        Serve::get_from(health, "/health/ready").await.unwrap().2.trim() == "ready"
    })
    .await;
    assert_eq!(service.get("/health/ready").await.0, 404);

    // A success erases the sealed content, so a trigger keeps each row as it was recorded.
    let keep = "create table public.recorded as select * from postrider.deliveries;
                create function public.keep() returns trigger language plpgsql
                    as 'begin insert into public.recorded select new.*; return null; end';
                create trigger keep after insert on postrider.deliveries for each row execute function public.keep()";
    let mut connection = database.connect().await;
    sqlx::raw_sql(keep).execute(&mut connection).await.unwrap();
    ask_for_a_reset(&service, "stranger@example.com").await;
    ask_for_a_reset(&service, "ada@example.com").await;
    eventually(TIMEOUT, "the mail", async || !outside.relay.received().is_empty()).await;
    service.terminate().await;

    let mail = &outside.relay.received_by("ada@example.com")[0];
    let link = &mail.links()[0];
    assert!(mail.plain_text().unwrap().contains(link) && mail.html().unwrap().contains(link));
    let token = link.strip_prefix("https://shop.example/reset/").unwrap();
    let recorded = "select to_jsonb(recorded)::text, round(extract(epoch from expires_at - created_at) / 60)::int
                      from public.recorded";
    let rows: Vec<(String, i32)> = sqlx::query_as(recorded).fetch_all(&mut connection).await.unwrap();
    let [(row, minutes)] = &rows[..] else { panic!("only Ada gets a mail: {rows:?}") };
    assert!(row.contains("sealed") && !support::reveals(row, token), "{row}");
    assert_eq!(*minutes, 30);

    sqlx::query("delete from postrider.replicas").execute(&mut connection).await.unwrap();
    eventually(TIMEOUT, "a replica leaves the list", async || {
        let service = Serve::of(&scratch, started_after("")).await;
        // The example handles signals before it answers a request.
        ask_for_a_reset(&service, "stranger@example.com").await;
        let signalled = Instant::now();
        service.terminate().await;
        has_left_the_list(&database, signalled).await
    })
    .await;
}

#[tokio::test]
async fn two_hundred_concurrent_requests_send_one_reset_whose_link_works() {
    let (scratch, outside, database) = (temp_dir(), Outside::new().await, support::database().await);
    secret(&scratch, "seal.key");
    let example = example_after("", &built("reset_mail").await, &scratch, &outside, &database.url());
    let service = Serve::of(&scratch, example).await;
    let pool = database.pool();

    // The second flood comes after the pause.
    for resets in 1..=2 {
        let requests = JoinSet::from_iter((0..200).map(|_| {
            let address = service.address().to_owned();
            async move { Request::new(&address, "POST /reset").body("ada@example.com").send().await.status }
        }));
        assert_eq!(requests.join_all().await, [202; 200]);
        let recorded = sqlx::query("select from postrider.deliveries").fetch_all(pool).await.unwrap();
        assert_eq!(recorded.len(), resets);
        eventually(TIMEOUT, "the mail", async || outside.relay.received().len() == resets).await;

        let link = &outside.relay.received()[resets - 1].links()[0];
        let token = link.strip_prefix("https://shop.example/reset/").unwrap();
        let is_valid =
            sqlx::query_scalar::<_, bool>("select reset_hash = sha256($1) and reset_until > now() from members");
        assert!(is_valid.bind(token.as_bytes()).fetch_one(pool).await.unwrap());
        sqlx::query("update members set reset_until = reset_until - interval '5 minutes'").execute(pool).await.unwrap();
    }
    service.terminate().await;

    let (_, section) = support::manual_page("docs/mail.md").split_once("## Limit resets for one person").unwrap();
    for changed in [1, 0] {
        let update = sqlx::query(first_block(section, "sql")).bind(b"hash").bind("ada@example.com");
        assert_eq!(update.execute(pool).await.unwrap().rows_affected(), changed);
    }
}
