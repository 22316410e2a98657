//! Without DATABASE_URL: a private PostgreSQL in a folder of its own.

use std::path::Path;

use postrider::local::postgres::{Found, look};
use sqlx::{ConnectOptions, PgConnection};
use uuid::Uuid;

use crate::fixtures::{Receiving, name_server, sign_out};
use support::program::{TIMEOUT, command, run, run_command, secret, signal};
use support::{TempDirExt, eventually, temp_dir};

async fn connect(data: &Path) -> PgConnection {
    let Found::Running(attached) = look(data).unwrap() else { panic!("it does not run") };
    attached.connect_options("postrider").connect().await.unwrap()
}

async fn is_listed(data: &str, id: Uuid, status: &str) -> bool {
    let listed = run(&["deliveries", "list", "--json", "--data", data]).await.json();
    listed.as_array().unwrap().iter().any(|one| one["id"] == id.to_string() && one["status"] == status)
}

#[tokio::test]
async fn no_command_chooses_a_private_database_without_a_url_or_a_folder() {
    let scratch = temp_dir();
    let key = secret(&scratch, "webhook.key");
    let at_home = async |words: &[&str]| {
        let mut command = command(words);
        command.env("XDG_STATE_HOME", scratch.join("state"));
        run_command(command).await
    };
    for words in
        [&["serve", "--listen", "127.0.0.1:0", "--webhook-key", &key][..], &["migrate"], &["deliveries", "list"]]
    {
        at_home(words).await.failed(2, &["no database: DATABASE_URL is not set\n", "--data", "POSTRIDER_SETTINGS"]);
    }

    let checked = at_home(&["doctor", "--name-server", name_server()]).await;
    assert!(checked.code == Some(8) && checked.stdout.starts_with("fail  database        no database"), "{checked:?}");
    assert!(!scratch.join("state").exists());
}

#[tokio::test]
async fn an_empty_database_url_starts_no_private_database_unless_a_folder_is_named() {
    let scratch = temp_dir();
    let (key, file) = (secret(&scratch, "webhook.key"), scratch.arg("settings"));
    std::fs::write(&file, "DATABASE_URL=\n").unwrap();
    let serve =
        |flags: &[&str]| command(&[&["serve", "--listen", "127.0.0.1:0", "--webhook-key", &key], flags].concat());

    for empty in ["", " ", "\"\""] {
        let mut serve = serve(&[]);
        serve.env("DATABASE_URL", empty);
        run_command(serve).await.failed(2, &["DATABASE_URL is empty", "--data"]);
    }
    run_command(serve(&["--database-url", ""])).await.failed(2, &["DATABASE_URL is empty"]);
    run_command(serve(&["--settings", &file])).await.failed(2, &["DATABASE_URL is empty"]);

    let mut in_a_folder = command(&["migrate", "--data", &scratch.arg("data")]);
    in_a_folder.env("DATABASE_URL", "");
    run_command(in_a_folder).await.failed(2, &["contains no private PostgreSQL"]);
}

#[tokio::test]
async fn the_private_database_is_created_and_survives_restarts() {
    let scratch = temp_dir();
    let (data, folder) = (scratch.arg("data"), scratch.join("data"));
    let receiving = Receiving::content(&scratch).await;
    let serve = receiving.serve(&scratch, &["--data", &data]).await;
    assert!(serve.stderr().contains("open it with: psql -h"), "{}", serve.stderr());
    let first = sign_out(&mut connect(&folder).await, &receiving.uri()).await;
    // While it runs, commands attach to it.
    eventually(TIMEOUT, "delivered", async || is_listed(&data, first, "succeeded").await).await;
    serve.terminate().await;
    assert_eq!(look(&folder).unwrap(), Found::Stopped);

    // While it does not, they start it for themselves, and end it.
    assert!(is_listed(&data, first, "succeeded").await);
    assert_eq!(look(&folder).unwrap(), Found::Stopped);
    run(&["migrate", "--data", &data]).await.ok();

    // If it claimed the delivery before the kill, the next one would have to wait for the lease.
    let serve = receiving.serve(&scratch, &["--data", &data, "--send", "off"]).await;
    let second = sign_out(&mut connect(&folder).await, &receiving.uri()).await;
    serve.kill().await;

    let serve = receiving.serve(&scratch, &["--data", &data]).await;
    eventually(TIMEOUT, "delivered after the kill", async || is_listed(&data, second, "succeeded").await).await;
    assert!(is_listed(&data, first, "succeeded").await);
    let taken = ["serve", "--data", &data, "--issuer", "https://id.example", "--signing-key", &scratch.arg("key.pem")];
    let taken = [&taken[..], &["--listen", "127.0.0.1:0"]].concat();
    run(&taken).await.failed(1, &["in use by pid", "next:"]);
    serve.terminate().await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn serve_exits_with_the_reason_if_its_private_database_dies() {
    let scratch = temp_dir();
    let (data, folder) = (scratch.arg("data"), scratch.join("data"));
    let receiving = Receiving::content(&scratch).await;
    let mut serve = receiving.serve(&scratch, &["--data", &data]).await;
    let pid_file = std::fs::read_to_string(folder.join("pg/postmaster.pid")).unwrap();
    signal(pid_file.lines().next().unwrap().parse().unwrap(), "KILL");
    assert_eq!(serve.ended().await.code(), Some(1), "{}", serve.stderr());
    let stderr = serve.stderr();
    assert!(
        stderr.contains("postrider stopped unexpectedly") && stderr.contains("PostgreSQL ended unexpectedly"),
        "{stderr}"
    );
    assert!(!serve.address().is_empty());
}

#[tokio::test]
async fn only_serve_creates_a_database_and_never_in_a_foreign_folder() {
    let scratch = temp_dir();
    let absent = scratch.arg("absent");
    for command in [&["migrate"][..], &["deliveries", "list"]] {
        let done = run(&[command, &["--data", &absent]].concat()).await;
        done.failed(2, &["DATABASE_URL is not set", &absent, "contains no private PostgreSQL"]);
    }
    assert!(!scratch.join("absent").exists());

    std::fs::create_dir(scratch.join("mine")).unwrap();
    std::fs::write(scratch.join("mine/thesis.txt"), "years of work").unwrap();
    let (mine, key) = (scratch.arg("mine"), support::program::key(&scratch).await);
    let serve = ["serve", "--issuer", "https://id.example", "--signing-key", &key, "--listen", "127.0.0.1:0"];
    let done = run(&[&serve[..], &["--data", &mine]].concat()).await;
    done.failed(2, &["was not made by Postrider", "--data"]);
    run(&["deliveries", "list", "--data", &mine]).await.failed(2, &["contains no private PostgreSQL"]);

    let old = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/postgres-13");
    let done = run(&[&serve[..], &["--data", &absent, "--pg-bin", old]].concat()).await;
    done.failed(2, &["PostgreSQL 14 or newer is needed", "13.4"]);
    assert!(!scratch.join("absent").exists());
}
