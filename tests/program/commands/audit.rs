//! `postrider audit`: late deliveries, and the advice that an operator gets about them.

use std::collections::BTreeSet;
use std::process::Stdio;

use crate::fixtures::{status, waiting};
use support::eventually;
use support::program::{TIMEOUT, command, run};

const LATE: &str =
    "update postrider.deliveries set due_at = now() - interval '90 seconds', ready_at = now() - interval '90 seconds'";

#[tokio::test]
async fn exit_0_and_an_empty_stdout_where_nothing_is_found() {
    let database = support::granted_database().await;
    waiting(&database).await;
    let done = run(&["audit", "--database-url", &database.url()]).await;
    assert_eq!(done.stderr, "no problem found\n");
    assert_eq!(done.ok(), "");
    let json = run(&["audit", "--json", "--database-url", &database.url()]).await.json();
    assert_eq!(json["findings"], serde_json::json!([]));
}

#[tokio::test]
async fn exit_8_names_what_was_found_and_says_what_to_do() {
    let database = support::granted_database().await;
    let id = waiting(&database).await;
    database.execute(LATE).await;
    let done = run(&["audit", "--database-url", &database.url()]).await;
    assert_eq!(done.code, Some(8), "{done:?}");
    for words in ["overdue: 1 of backchannel_logout\n", "  means: due and ", "  next: Check "] {
        assert!(done.stdout.contains(words), "{}", done.stdout);
    }
    assert!(done.stdout.contains(&format!("  such as: {id}\n")), "{}", done.stdout);
    // With a longer limit, the same delivery is not late.
    run(&["audit", "--older-than", "5m", "--database-url", &database.url()]).await.ok();
    run(&["audit", "--older-than", "5", "--database-url", &database.url()]).await.failed(2, &["--older-than"]);
    run(&["audit", "--limit", "0", "--database-url", &database.url()]).await.failed(2, &["--limit"]);
}

#[tokio::test]
async fn audit_output_hides_owners_destinations_keys_and_payloads() {
    let database = support::granted_database().await;
    waiting(&database).await;
    database.execute("update postrider.deliveries set owner = 's3cret', destination = 's3cret', ordering_key = 's3cret', ordinal = 1,
                payload = '\"s3cret\"'")
    .await;
    for arguments in [vec!["audit"], vec!["audit", "--json"]] {
        let done = run(&[&arguments[..], &["--database-url", &database.url()]].concat()).await;
        assert_eq!(done.code, Some(8), "{done:?}");
        assert!(done.stdout.contains("key_missing"), "{done:?}");
        assert!(!format!("{done:?}").contains("s3cret"), "{done:?}");
    }
}

#[tokio::test]
async fn audit_says_when_its_limit_truncated_the_check() {
    let database = support::granted_database().await;
    for _ in 0..3 {
        waiting(&database).await;
    }
    database.execute(LATE).await;
    let done = run(&["audit", "--limit", "2", "--database-url", &database.url()]).await;
    assert!(done.stdout.starts_with("overdue: 2+ of backchannel_logout\n"), "{}", done.stdout);
    let part =
        "checked only the first 2 deliveries past their time of backchannel_logout; a higher --limit checks more";
    assert!(done.stderr.contains(part), "{}", done.stderr);
}

#[tokio::test]
async fn audit_json_has_the_documented_fields_and_kinds() {
    let database = support::granted_database().await;
    let id = waiting(&database).await;
    database.execute(LATE).await;
    let done = run(&["audit", "--json", "--database-url", &database.url()]).await;
    assert_eq!(done.code, Some(8), "{done:?}");
    let json: serde_json::Value = serde_json::from_str(&done.stdout).unwrap();
    let fields = |of: &serde_json::Value| of.as_object().unwrap().keys().cloned().collect::<BTreeSet<_>>();
    let set = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<BTreeSet<_>>();
    assert_eq!(fields(&json), set(&["at", "findings", "looked"]));
    let finding = &json["findings"][0];
    let known = ["kind", "channel", "found", "more", "examples", "rules", "meaning", "next"];
    assert_eq!(fields(finding), set(&known));
    assert_eq!(fields(&json["looked"][0]), set(&["at", "channel", "count", "part"]));
    assert_eq!((&finding["kind"], &finding["examples"][0]), (&"overdue".into(), &id.to_string().into()));
    let docs = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/cli.md")).unwrap();
    let kinds = postrider::actors::FindingKind::ALL.map(|kind| kind.as_str());
    for word in known.iter().chain(&kinds) {
        assert!(docs.contains(&format!("`{word}`")), "docs/cli.md lacks {word}");
    }
}

#[tokio::test]
async fn audit_json_and_text_suggest_the_same_complete_command() {
    let database = support::granted_database().await;
    waiting(&database).await;
    database.execute(&format!("{LATE}, channel = 'sms'")).await;
    let text = run(&["audit", "--database-url", &database.url()]).await.stdout;
    let json = run(&["audit", "--json", "--database-url", &database.url()]).await.stdout;
    let json: serde_json::Value = serde_json::from_str(&json).unwrap();
    let next = json["findings"][0]["next"].as_str().unwrap();
    assert!(next.contains("`postrider deliveries cancel --channel sms --database-url "), "{next}");
    assert!(text.contains(next), "{text}");
}

#[tokio::test]
async fn exit_7_is_an_audit_without_a_database() {
    let nobody = "postgresql://someone@127.0.0.1:1/somewhere";
    run(&["audit", "--database-url", nobody]).await.failed(7, &["cannot connect"]);
    let database = support::empty_granted_database().await;
    run(&["audit", "--database-url", &database.url()]).await.failed(2, &["postrider migrate"]);
}

/// Cleanup has the failure first and is abandoning its key: the operator waits for it and then finds the failure gone.
#[tokio::test]
async fn a_retry_or_cancel_that_races_cleanup_reports_not_found() {
    for wish in ["retry", "cancel"] {
        let database = support::granted_database().await;
        let id = waiting(&database).await;
        database.execute("update postrider.deliveries set status = 'failed'").await;
        let mut cleanup = database.pool().begin().await.unwrap();
        sqlx::query("delete from postrider.deliveries").execute(&mut *cleanup).await.unwrap();
        let mut late = command(&["deliveries", wish, &id.to_string(), "--database-url", &database.url()]);
        let late = late.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        eventually(TIMEOUT, "the operator waits", async || {
            let waits = "select exists (select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock')";
            sqlx::query_scalar(waits).fetch_one(database.pool()).await.unwrap()
        })
        .await;
        assert_eq!(status(&database, id).await, "failed");
        cleanup.commit().await.unwrap();
        let output = late.wait_with_output().await.unwrap();
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(3), "{stderr}");
        assert!(stderr.contains(&format!("there is no delivery {id}")), "{stderr}");
    }
}

#[tokio::test]
async fn repair_counts_a_key_anew_and_lets_it_go_on() {
    let database = support::granted_database().await;
    let record = "select postrider.enqueue('webhook', 'shop', 'there', '1', ordering_key => key) from unnest('{a,a,b,c}'::text[]) key";
    database.execute(record).await;
    database
        .execute(
            "update postrider.delivery_orderings set unfinished = 26, last_ordinal = 1 where ordering_key = 'a';
         update postrider.deliveries set claimable = false where ordering_key < 'c'",
        )
        .await;
    let found = run(&["audit", "--database-url", &database.url()]).await;
    assert!(found.stdout.contains("key_miscounted: 1") && found.stdout.contains("key_without_head: 2"), "{found:?}");
    assert!(found.stdout.contains("audit --repair"), "{found:?}");
    for repaired in [2, 0] {
        let done = run(&["audit", "--repair", "--database-url", &database.url()]).await;
        assert_eq!(done.stderr, format!("ordering keys repaired: {repaired}\nno problem found\n"));
    }
}
