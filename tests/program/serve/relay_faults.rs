//! `doctor` and `summary` name the step at which a relay failed, and the remedy.

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

use crate::fixtures::NO_RETRIES;
use support::program::{Serve, TIMEOUT, run};
use support::{eventually, temp_dir};

/// Starts a relay that gives these replies, the first as its greeting, and then falls silent. Returns its URL.
pub(super) async fn relay(replies: &'static [&'static str]) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("smtp+plain://mill:rye@{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        let mut silent = Vec::new();
        while let Ok((stream, _)) = listener.accept().await {
            let mut stream = BufReader::new(stream);
            for reply in replies {
                _ = stream.write_all(format!("{reply}\r\n").as_bytes()).await;
                _ = stream.read_line(&mut String::new()).await;
            }
            silent.push(stream);
        }
    });
    url
}

async fn says(replies: &'static [&'static str], advice: &str, doctor_sees_it: bool) {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let (url, relay) = (database.url(), relay(replies).await);
    let flags = ["--database-url", &url, "--smtp-url", &relay, "--mail-from", "post@mill.example"];
    let flags = [&flags[..], &["--name-server", "127.0.0.1:9"]].concat();
    let doctor = async {
        if doctor_sees_it {
            let report = run(&[&["doctor", "--json", "--listen", "127.0.0.1:0"], &flags[..]].concat()).await;
            assert!(report.stdout.contains(advice), "{advice}: {}", report.stdout);
        }
    };
    let summary = async {
        let _serve = Serve::start(&scratch, &[&flags[..], &NO_RETRIES].concat()).await;
        let record = "select postrider.send_mail('{ada@rcpt.example}', 'Code', '493 817')";
        sqlx::query(record).execute(database.pool()).await.unwrap();
        let is_tried = "select last_error is not null from postrider.deliveries";
        eventually(TIMEOUT, advice, async || sqlx::query_scalar(is_tried).fetch_one(database.pool()).await.unwrap())
            .await;
        let summary = run(&["deliveries", "summary", "--json", "--database-url", &url]).await;
        assert!(summary.stdout.contains(advice), "{advice}: {}", summary.stdout);
    };
    tokio::join!(doctor, summary);
}

#[tokio::test]
async fn advice_distinguishes_a_wrong_password_from_a_required_token() {
    says(&["220 r", "250-r\r\n250 AUTH PLAIN", "550 no"], "correct the user, password or token", true).await;
    says(&["220 r", "250-r\r\n250 AUTH PLAIN XOAUTH2", "550 5.7.30 no"], "token-file", true).await;
    says(&["220 r", "250-r\r\n250 AUTH XOAUTH2"], "token-file", true).await;
}

#[tokio::test]
async fn a_full_disk_is_not_blamed_on_the_recipient() {
    let replies = &["220 r", "250-r\r\n250 AUTH PLAIN", "235 ok", "452 4.3.1 Insufficient system storage", "503 no"];
    says(replies, "a full disk", false).await;
}

#[tokio::test]
async fn a_missing_relay_greeting_is_reported_as_a_greeting_timeout() {
    says(&[], "did not greet in time", true).await;
}
