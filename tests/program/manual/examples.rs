//! The examples run as they stand.

use std::path::{Path, PathBuf};

use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::time::timeout;

use support::program::{Done, PATIENCE, Scratch, signal};

/// Builds an example, and returns its program. The tests' own build has done that, as a rule, and `--workspace` selects the
/// same features. There is no deadline, because a build takes as long as the machine needs.
pub async fn built(example: &str) -> PathBuf {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.current_dir(env!("CARGO_MANIFEST_DIR")).args(["build", "--quiet", "--workspace", "--example", example]);
    Done::of(cargo.kill_on_drop(true).output().await.unwrap()).ok();
    Path::new(env!("CARGO_BIN_EXE_postrider")).with_file_name("examples").join(example)
}

#[tokio::test]
async fn the_witness_of_the_example_has_each_committed_checkpoint_once_and_in_order() {
    let database = support::empty_granted_database().await;
    let scratch = Scratch::new();
    let mut command = Command::new(built("audit_witness").await);
    command.arg(scratch.path("witness.jsonl")).env("DATABASE_URL", database.url()).kill_on_drop(true);
    let output = timeout(PATIENCE, command.output()).await.unwrap().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let lines = String::from_utf8(output.stdout).unwrap();
    let sizes: Vec<u64> = lines
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap()["checkpoint"]["size"].as_u64().unwrap())
        .collect();
    assert_eq!(sizes, [1, 2, 4, 5], "the third was rolled back");
}

#[tokio::test]
async fn the_service_of_the_example_ends_a_session_and_records_who_is_to_hear_of_it() {
    let (database, scratch) = (support::empty_granted_database().await, Scratch::new());
    let key = support::program::key(&scratch).await;
    let mut command = Command::new(built("axum_service").await);
    command.arg(&key).env("DATABASE_URL", database.url()).env("LISTEN", "127.0.0.1:0");
    command.stdout(std::process::Stdio::piped()).kill_on_drop(true);
    let mut service = command.spawn().unwrap();
    let mut lines = BufReader::new(service.stdout.take().unwrap()).lines();
    let url = timeout(PATIENCE, lines.next_line()).await.unwrap().unwrap().expect("the address that it serves at");
    let address = url.strip_prefix("http://").unwrap();
    let session = post(address, "/sign-in/alice").await;
    let session = session.rsplit("\r\n").next().unwrap();
    assert!(post(address, &format!("/sign-out/{session}")).await.starts_with("HTTP/1.1 204"));
    assert!(post(address, &format!("/sign-out/{session}")).await.starts_with("HTTP/1.1 404"), "it has ended");
    let recorded = "select count(*) from postrider.events where kind = 'session_revoked'";
    assert_eq!(sqlx::query_scalar::<_, i64>(recorded).fetch_one(database.pool()).await.unwrap(), 1);
    signal(service.id().unwrap(), "INT");
    timeout(PATIENCE, service.wait()).await.unwrap().unwrap();
}

async fn post(address: &str, path: &str) -> String {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let request = format!("POST {path} HTTP/1.1\r\nHost: {address}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    timeout(PATIENCE, stream.read_to_string(&mut answer)).await.unwrap().unwrap();
    answer
}
