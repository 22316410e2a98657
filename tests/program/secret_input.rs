//! Secrets that are typed on a terminal.

use crate::serve::without_files::{ACCOUNTS, PASSWORD, sign_in, with_variables};
use crate::terminal::on_terminal;
use support::program::{Serve, command, secret};
use support::temp_dir;

const HASH_PASSWORD: [&str; 4] = ["keys", "hash-password", "--name", "ann"];

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_typed_password_is_not_shown_ends_at_enter_and_signs_in() {
    let corrected = format!("{PASSWORD}x\x7f\r");
    let seen = on_terminal(&command(&HASH_PASSWORD), "password (not shown): ", &corrected).await;
    assert!(seen.code == 0 && seen.restored && !seen.drawn.contains(PASSWORD), "{seen:?}");

    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let account = seen.drawn.lines().last().unwrap().trim();
    let serve = Serve::of(&scratch, with_variables("serve", &database.url(), &[(ACCOUNTS, account)])).await;
    assert_eq!(sign_in(serve.address(), "ann").await.status, 303);
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn the_terminal_is_restored_after_ctrl_c_and_after_a_refused_password() {
    for (keys, code, words) in [
        ("a sack of fine flour\x03", 130, "interrupted"),
        ("a sack of fine flour\x1b[D\r", 2, "control character"),
        ("flour\r", 2, "too short"),
        ("\x04", 2, "too short"),
    ] {
        let seen = on_terminal(&command(&HASH_PASSWORD), "(not shown): ", keys).await;
        assert!(seen.code == code && seen.restored && seen.drawn.contains(words), "{seen:?}");
        assert!(!seen.drawn.contains("flour") && !seen.drawn.contains("argon2"), "{seen:?}");
    }
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn typed_credentials_of_an_endpoint_are_not_shown() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let (url, key) = (database.url(), secret(&scratch, "webhook.key"));

    for (flag, keys, code) in [
        ("--bearer-file", "hush\r", 0),
        ("--headers-file", "x-one: hush\rx-two: hush\r\x04", 0),
        ("--basic-file", "ann:hush\x03", 130),
    ] {
        let mut add = command(&["webhooks", "add", "--customer", &flag[2..], "--url", "https://hooks.example.com/in"]);
        add.args([flag, "-", "--webhook-key", &key, "--database-url", &url]);
        let seen = on_terminal(&add, "(not shown", keys).await;
        assert!(seen.code == code && seen.restored && !seen.drawn.contains("hush"), "{seen:?}");
    }

    let listed = support::program::run(&["webhooks", "list", "--json", "--database-url", &url]).await.ok();
    assert!(listed.contains("authorization") && listed.contains("x-two"), "{listed}");
}
