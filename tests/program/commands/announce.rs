//! `postrider announce`.

use support::program::{command, run, run_command};
use support::{TempDirExt, TestDatabase, sized, temp_dir};

/// Accounts `user1` and so on: the first without address, the second opted out.
async fn accounts(database: &TestDatabase, many: i64) {
    for statement in [
        "insert into postrider_identity.accounts (id, handle)
         select gen_random_uuid(), 'user' || n from generate_series(1, $1) n",
        "insert into postrider_identity.email_addresses (id, account_id, address, is_primary, verified_at)
         select gen_random_uuid(), a.id, a.handle || '@many.example', true, now()
           from postrider_identity.accounts a where a.handle <> 'user1' and $1 > 0",
        "insert into postrider_identity.email_preferences (account_id, announcements)
         select a.id, false from postrider_identity.accounts a where a.handle = 'user2' and $1 > 0",
    ] {
        sqlx::query(statement).bind(many).execute(database.pool()).await.unwrap();
    }
}

async fn count(database: &TestDatabase, what: &'static str) -> i64 {
    sqlx::query_scalar(what).fetch_one(database.pool()).await.unwrap()
}

const DELIVERIES: &str = "select count(*) from postrider.deliveries where channel = 'announcement'";
const INBOXES: &str = "select count(*) from postrider_identity.notifications where kind = 'announcement'";
const ANNOUNCEMENTS: &str = "select count(*) from postrider_identity.announcements";

#[tokio::test]
async fn announce_reaches_every_account_and_a_dry_run_only_counts() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let many = sized(45, 4500);
    let mailed = many - 2;
    accounts(&database, many).await;
    let text = scratch.arg("text");
    std::fs::write(&text, "We move on Saturday.\n\nNobody need do anything.\n").unwrap();
    let url = database.url();
    let announce = ["announce", "--database-url", &url, "--subject", "We move", "--text-file", &text, "--by", "root"];
    let reach =
        format!("{many} accounts, {mailed} of them also by e-mail; 1 opted out, 1 without a verified address\n");

    let dry = run(&[&announce[..], &["--dry-run"]].concat()).await.ok();
    assert_eq!(dry, format!("would reach {reach}"));
    assert_eq!((count(&database, ANNOUNCEMENTS).await, count(&database, DELIVERIES).await), (0, 0));

    let done = run(&announce).await;
    let progress = done.stderr.clone();
    let told = done.ok();
    assert!(told.ends_with(&format!(" reaches {reach}")), "{told}");
    assert!(
        progress.contains(&format!("{mailed} of {mailed} e-mails recorded")) && !progress.contains("WARN"),
        "{progress}"
    );
    assert_eq!((count(&database, INBOXES).await, count(&database, DELIVERIES).await), (many, mailed));
    let written: (String, String, bool, String) =
        sqlx::query_as("select subject, text, essential, created_by from postrider_identity.announcements")
            .fetch_one(database.pool())
            .await
            .unwrap();
    let text = "We move on Saturday.\n\nNobody need do anything.".to_owned();
    assert_eq!(written, ("We move".to_owned(), text, false, "root".to_owned()));

    let essential = run(&[&announce[..], &["--essential"]].concat()).await.ok();
    assert!(
        essential
            .ends_with(&format!("{} of them also by e-mail; 0 opted out, 1 without a verified address\n", many - 1)),
        "{essential}"
    );
}

#[tokio::test]
async fn what_cannot_be_announced_is_refused_and_nothing_is_written() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    accounts(&database, 3).await;
    let (text, not_text, empty) = (scratch.arg("text"), scratch.arg("not-text"), scratch.arg("empty"));
    std::fs::write(&text, "Text.").unwrap();
    std::fs::write(&not_text, b"Te\xff").unwrap();
    std::fs::write(&empty, "\n").unwrap();
    let nul = scratch.arg("nul");
    std::fs::write(&nul, "We\tmove.\nTo\0day").unwrap();
    let url = database.url();
    for (subject, file, words) in [
        ("", text.as_str(), ["--subject", "announcement needs a subject"]),
        ("a\r\nBcc: v@e.example", &text, ["--subject", "U+000D"]),
        ("News \u{202e}swen", &text, ["--subject", "U+202E"]),
        (&"x".repeat(201), &text, ["--subject", "200"]),
        ("News", &empty, ["--text-file", "the file is empty"]),
        ("News", &nul, ["--text-file", "line 2 has the control character U+0000"]),
        ("News", &not_text, ["not UTF-8", "line 1 is not UTF-8"]),
        ("News", &scratch.arg("absent"), ["--text-file", "absent"]),
    ] {
        let announce = ["announce", "--database-url", &url, "--subject", subject, "--text-file", file, "--by", "root"];
        run(&announce).await.failed(2, &words);
    }
    assert_eq!((count(&database, ANNOUNCEMENTS).await, count(&database, DELIVERIES).await), (0, 0));
}

/// From a pipe, as scripts do.
#[tokio::test]
async fn the_text_may_come_from_stdin() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    accounts(&database, 3).await;
    let file = scratch.join("text");
    std::fs::write(&file, "Piped.").unwrap();
    let url = database.url();
    let mut announce =
        command(&["announce", "--database-url", &url, "--subject", "News", "--text-file", "-", "--by", "root"]);
    announce.stdin(std::fs::File::open(&file).unwrap());
    run_command(announce).await.ok();
    let text: String = sqlx::query_scalar("select text from postrider_identity.announcements")
        .fetch_one(database.pool())
        .await
        .unwrap();
    assert_eq!(text, "Piped.");
}

#[tokio::test]
async fn a_host_sets_and_reads_an_accounts_choice_in_sql() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let call = async |call: &str| database.scalar::<Option<bool>>(&format!("select postrider.{call}")).await;
    let text = scratch.arg("text");
    std::fs::write(&text, "We move.").unwrap();
    let url = database.url();
    let dry_run = ["announce", "--database-url", &url, "--subject", "News", "--text-file", &text, "--dry-run"];

    assert_eq!(call("wants_announcements('7')").await, None);
    call("put_account('7', 'ida', 'ida@rcpt.example')").await;
    for (wanted, changes, opted_out) in [(true, false, 0), (false, true, 1), (false, false, 1), (true, true, 0)] {
        assert_eq!(call(&format!("set_announcements('7', {wanted})")).await, Some(changes));
        call(&format!("put_account('7', 'ida', 'ida@rcpt.example', 'Ida {wanted}')")).await;
        assert_eq!(call("wants_announcements('7')").await, Some(wanted));
        let reach = run(&dry_run).await.ok();
        assert!(reach.contains(&format!(" {opted_out} opted out")), "{reach}");
    }

    for (refused, words) in [
        ("select postrider.set_announcements('8', false)", "there is no account 8"),
        ("select postrider.set_announcements('7', null)", "needs a choice"),
    ] {
        let error = sqlx::query(refused).execute(database.pool()).await.unwrap_err().to_string();
        assert!(error.contains(words), "{error}");
    }
}
