//! `postrider health` asks a running `serve` whether it is ready.

use tokio::net::TcpListener;

use crate::fixtures::Receiving;
use support::program::{Serve, TIMEOUT, command, key, run};
use support::{eventually, temp_dir};

#[tokio::test]
async fn health_asks_a_running_serve_and_exits_by_its_answer() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let receiving = Receiving::content(&scratch).await;
    let serve = receiving.serve(&scratch, &["--database-url", &database.url()]).await;
    let text = run(&["health", "--listen", serve.address()]).await.ok();
    assert!(text.contains("[+] database reachable\n") && text.ends_with("ready\n"), "{text}");
    let json = run(&["health", "--json", "--listen", serve.address()]).await.json();
    assert_eq!(json["ready"], true);
    // The command finds `serve` by its variables, even if it listens on all addresses.
    let port = serve.address().rsplit(':').next().unwrap().to_owned();
    let mut asked = command(&["health"]);
    asked.env("POSTRIDER_LISTEN", format!("0.0.0.0:{port}"));
    support::program::run_command(asked).await.ok();
    let address = serve.address().to_owned();
    serve.terminate().await;
    run(&["health", "--listen", &address]).await.failed(7, &["no `postrider serve` answers on", &address, "--listen"]);
}

/// A failed liveness probe would get the process killed in the middle of a migration.
#[tokio::test]
async fn serve_is_live_but_not_ready_during_startup() {
    let scratch = temp_dir();
    let key = key(&scratch).await;
    let mute = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("postgresql://someone@{}/somewhere", mute.local_addr().unwrap());
    let listen = format!("127.0.0.1:{}", support::outbound::reserved());
    let arguments = ["serve", "--issuer", "https://id.example", "--signing-key", &key, "--listen", &listen];
    let mut serve = command(&[&arguments[..], &["--database-url", &url, "--database-timeout", "1h"]].concat());
    let _serve = serve.spawn().unwrap();
    eventually(TIMEOUT, "it answers", async || run(&["health", "--listen", &listen]).await.code == Some(8)).await;
    let starting = run(&["health", "--listen", &listen]).await;
    assert_eq!((starting.code, starting.stdout.as_str()), (Some(8), "starting\n"));
    let (code, _, body) = Serve::get_from(&listen, "/health/live").await.unwrap();
    assert_eq!((code, body.as_str()), (200, "starting\n"));
}
