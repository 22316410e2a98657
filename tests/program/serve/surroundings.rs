//! Ordinary troubles of the machine, the database and the relay.

use std::process::Stdio;

use postrider::local::mailbox::Mailbox;

use crate::channels::any_mail::text;
use support::eventually;
use support::program::{PATIENCE, command, signal};

const SENDER: [&str; 4] = ["--mail-from", "post@mill.example", "--name-server", "127.0.0.1:9"];

#[tokio::test]
async fn a_log_that_cannot_be_written_ends_no_delivery() {
    let (database, mailbox) = (support::granted_database().await, Mailbox::start(None).await.unwrap());
    let (url, relay) = (database.url(), format!("smtp+plain://{}", mailbox.address()));
    let full_disk = Stdio::from(std::fs::File::options().write(true).open("/dev/full").unwrap());
    let without_reader = Stdio::from(std::io::pipe().unwrap().1);
    for (log, format, sent) in [(full_disk, "text", 1), (without_reader, "json", 2)] {
        let mut serve = command(&["serve", "--listen", "127.0.0.1:0", "--database-url", &url, "--smtp-url", &relay]);
        let mut serve = serve.args(SENDER).args(["--log-format", format]).stderr(log).spawn().unwrap();
        text(&database, "select postrider.send_mail('{ada@rcpt.example}', 'Hi', 'Hello')::text").await;
        eventually(PATIENCE, "the mail arrives", async || {
            assert_eq!(serve.try_wait().unwrap(), None);
            mailbox.received().len() == sent
        })
        .await;
        signal(serve.id().unwrap(), "TERM");
        assert!(serve.wait().await.unwrap().success());
    }
}
