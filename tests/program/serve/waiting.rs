//! A start that waits for its database.

use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;
use tokio::time::timeout;

use super::without_files::with_variables;
use support::outbound::vacant;
use support::program::TIMEOUT;
use support::{TempDirExt, eventually, temp_dir};

#[tokio::test]
async fn a_start_that_waits_for_its_database_says_why_once() {
    let scratch = temp_dir();
    let closed = vacant().await;
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    for (port, options, cause) in [
        (closed, "", "refused"),
        (silent.local_addr().unwrap().port(), "", "no answer"),
        (closed, "?target_session_attrs=read-write", "refused"),
    ] {
        let url = format!("postgresql://app:made-up-password@127.0.0.1:{port}/app{options}");
        let path = scratch.join("serve.log");
        let mut command = with_variables("serve", &url, &[("POSTRIDER_DATABASE_TIMEOUT", "1h")]);
        let mut serve = command.stderr(std::fs::File::create(&path).unwrap()).spawn().unwrap();
        let read_log = || std::fs::read_to_string(&path).unwrap();
        eventually(TIMEOUT, cause, async || read_log().contains(cause)).await;
        serve.kill().await.unwrap();
        let log = read_log();
        assert!(log.matches("waiting for").count() == 1 && !log.contains("made-up-password"), "{log}");
    }
}

#[tokio::test]
async fn further_attempts_with_the_same_cause_are_not_logged() {
    let scratch = temp_dir();
    let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("postgresql://app@{}/app", server.local_addr().unwrap());
    let path = scratch.join("serve.log");
    let mut command = with_variables("serve", &url, &[("POSTRIDER_DATABASE_TIMEOUT", "1h")]);
    let mut serve = command.stderr(std::fs::File::create(&path).unwrap()).spawn().unwrap();
    for _ in 0..4 {
        let (mut connection, _) = timeout(TIMEOUT, server.accept()).await.unwrap().unwrap();
        // Unread bytes would turn the close into a reset, which is another cause.
        timeout(TIMEOUT, connection.read_u64()).await.unwrap().unwrap();
    }
    serve.kill().await.unwrap();
    let log = std::fs::read_to_string(&path).unwrap();
    let waits = log.lines().filter(|line| line.contains("waiting for") && !line.contains("no answer"));
    assert_eq!(waits.count(), 1, "{log}");
}
