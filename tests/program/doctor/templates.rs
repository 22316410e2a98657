//! `postrider doctor` and the start warn if waiting mail no longer fits the templates.

use std::time::Duration;

use postrider::channels::mail::Mail;
use serde_json::json;

use crate::channels::mail::content::folder::write;
use crate::channels::mail::custom::{Post, secret};
use crate::doctor::doctor;
use support::program::TIMEOUT;
use support::{TempDirExt, eventually, temp_dir};

const EXAMPLE: &str = r#"{"name": "Ida", "plan": "Gold"}"#;

#[tokio::test]
async fn a_changed_or_removed_template_is_reported_while_its_reminders_wait() {
    let ((key_text, key), scratch) = (secret(7), temp_dir());
    write(&scratch, &[("trial.json", r#"{"name": "Ida"}"#), ("trial.txt.hbs", "Subject: Hello\n\n{{name}}")]);
    let folder = scratch.arg("templates");
    let post =
        Post::start(scratch, &format!("POSTRIDER_MAIL_TEMPLATES={folder}\nPOSTRIDER_SEAL_KEY={key_text}\n")).await;
    let variables = [
        ("POSTRIDER_MAIL_TEMPLATES", folder.as_str()),
        ("POSTRIDER_SEAL_KEY", &key_text),
        ("POSTRIDER_MAIL_FROM", "post@mill.example"),
    ];
    let check = async || doctor(&post.database, &variables, "templates").await.concat();
    assert_eq!(check().await, "");

    // A long sealed mail is stored as a body.
    for (name, is_sealed) in [("Ida".to_owned(), false), ("Ida".to_owned(), true), ("Ida".repeat(1000), true)] {
        let mail = Mail::template("trial", json!({ "name": name }).as_object().unwrap().clone());
        let mail = mail.to("ida@rcpt.example").after(Duration::from_secs(14 * 24 * 3600));
        post.send(if is_sealed { mail.sealed(&key) } else { mail }).await;
    }
    assert!(check().await.starts_with("pass"));

    write(&post.scratch, &[("trial.json", EXAMPLE), ("trial.txt.hbs", "Subject: Hello\n\n{{name}} has {{plan}}")]);
    let unfit = "the template trial cannot show the fields of waiting mail: 3 of a sample of 3";
    let found = check().await;
    assert!(found.starts_with(&format!("warn {unfit}")), "{found}");
    post.serve.signal("HUP");
    eventually(TIMEOUT, "the warning of the reload", async || post.serve.stderr().contains(unfit)).await;

    write(&post.scratch, &[("trial.txt.hbs", "Subject: Hello\n\n{{name}}{{#if plan}} has {{plan}}{{/if}}")]);
    let found = check().await;
    assert!(found.starts_with("pass"), "the advice works: {found}");

    for file in ["trial.json", "trial.txt.hbs"] {
        let path = post.scratch.join("templates").join(file);
        std::fs::rename(&path, path.with_file_name(format!("new_{file}"))).unwrap();
    }
    let found = check().await;
    assert!(found.starts_with("warn these settings lack the template trial, and at least 3"), "{found}");
}
