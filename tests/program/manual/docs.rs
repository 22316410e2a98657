//! docs/cli.md and the program say the same.

use std::collections::BTreeSet;

use postrider::keys::link_key::LinkKey;
use support::program::run;

#[tokio::test]
async fn every_flag_and_variable_is_documented_and_none_that_is_not_there() {
    let docs = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/cli.md")).unwrap();
    let mut helps = String::new();
    let commands: &[&[&str]] = &[
        &["admin-link"],
        &["announce"],
        &["audit"],
        &["demo"],
        &["dev"],
        &["doctor"],
        &["health"],
        &["top"],
        &["migrate"],
        &["serve"],
        &["deliveries", "summary"],
        &["deliveries", "list"],
        &["deliveries", "show"],
        &["deliveries", "explain"],
        &["deliveries", "retry"],
        &["deliveries", "cancel"],
        &["deliveries", "hold"],
        &["deliveries", "release"],
        &["deliveries", "held"],
        &["deliveries", "make-due"],
        &["deliveries", "owners"],
        &["deliveries", "move"],
        &["completions"],
        &["man"],
        &["keys", "generate"],
        &["keys", "generate-secret"],
        &["keys", "dkim-record"],
        &["keys", "hash-password"],
        &["mail", "preview"],
        &["keys", "jwks"],
        &["clients", "list"],
        &["clients", "add"],
        &["clients", "set"],
        &["streams", "list"],
        &["streams", "add"],
        &["streams", "pause"],
        &["streams", "resume"],
        &["streams", "disable"],
        &["streams", "remove"],
        &["streams", "verify"],
        &["scim", "sync"],
        &["scim", "add"],
        &["scim", "set"],
        &["webhooks", "list"],
        &["webhooks", "add"],
        &["webhooks", "rotate"],
        &["webhooks", "reseal"],
        &["webhooks", "release"],
        &["webhooks", "replay"],
        &["tokens", "add"],
        &["history"],
        &["erase"],
        &["test", "email"],
        &["test", "logout"],
        &["test", "webhook"],
        &["webhooks", "secret"],
    ];
    for command in commands {
        helps += &run(&[*command, &["--help"]].concat()).await.ok();
    }
    let is_name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
    let names = |text: &str| -> BTreeSet<String> {
        let words = text.split(|c| !is_name(c)).filter(|word| {
            let flag = word.starts_with("--") && word.len() > 4;
            flag || word.starts_with("POSTRIDER_") || *word == "DATABASE_URL"
        });
        words.filter(|word| *word != "--help").map(str::to_owned).collect()
    };
    assert_eq!(names(&helps), names(&docs));
}

#[test]
fn every_link_of_the_documentation_leads_somewhere_and_every_page_is_in_the_book() {
    let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR"));
    let summary = std::fs::read_to_string(root.join("docs/SUMMARY.md")).unwrap();
    let mut pages = vec![root.join("README.md"), root.join("SECURITY.md")];
    let mut folders = vec![root.join("docs")];
    while let Some(folder) = folders.pop() {
        for path in std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|end| end == "md") {
                let name = path.strip_prefix(root.join("docs")).unwrap().display().to_string();
                let is_listed = summary.contains(&format!("({name})"));
                assert!(is_listed || name == "SUMMARY.md", "{name} is not in SUMMARY.md");
                pages.push(path);
            }
        }
    }
    for page in pages {
        let text = std::fs::read_to_string(&page).unwrap();
        for link in text.split("](").skip(1).map(|rest| rest.split([')', '#']).next().unwrap()) {
            let outside = link.is_empty() || link.contains("://");
            assert!(outside || page.parent().unwrap().join(link).exists(), "{}: {link}", page.display());
        }
    }
}

/// Readers paste commands as they stand.
#[test]
fn no_placeholder_is_a_usable_password_or_key() {
    let folders = ["docs", "docs/runbooks"].map(|folder| std::fs::read_dir(support::repository(folder)).unwrap());
    let files = folders.into_iter().flatten().map(|entry| entry.unwrap().path());
    let pages = files.filter(|path| path.extension().is_some_and(|end| end == "md"));
    for page in pages.chain([support::repository("README.md")]) {
        for line in std::fs::read_to_string(&page).unwrap().lines() {
            let has_typed_password = line.contains("keys hash-password")
                && (line.contains("echo ") || line.contains("printf ") || line.contains("<<<"))
                && !line.contains("\"$");
            let value = line.split_once("_KEY=").and_then(|(_, rest)| rest.split([' ', '`']).next());
            let has_key = value.is_some_and(|value| LinkKey::from_text(value.trim_matches(['\'', '"'])).is_ok());
            assert!(!has_typed_password && !has_key, "{}: {line}", page.display());
        }
    }
}
