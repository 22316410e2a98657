//! `postrider doctor` finds what is wrong and says how to fix it.

mod privileges;
mod seal_keys;
mod templates;

use std::collections::BTreeMap;

use hickory_resolver::proto::op::ResponseCode;
use postrider::local::mailbox::Mailbox;
use postrider::queue::{Operator, hold};
use serde_json::Value;

use crate::fixtures::name_server;
use crate::issuer::Issuer;
use support::outbound::dns::{Dns, Found};
use support::program::{ProgramOutput, Serve, command, key, run, run_command};
use support::{TempDirExt, TestDatabase, sized, temp_dir};

/// Returns the results by name. Every check that did not pass must say how to fix it.
fn results(done: &ProgramOutput) -> BTreeMap<String, String> {
    let json: Value = serde_json::from_str(&done.stdout).unwrap_or_else(|_| panic!("{done:?}"));
    let checks = json["checks"].as_array().unwrap();
    for check in checks {
        assert_eq!(check["mend"].is_null(), check["result"] == "pass", "{check}");
    }
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    checks.iter().map(|check| (text(&check["name"]), text(&check["result"]))).collect()
}

/// The result and the words of each check with this name.
pub async fn doctor(database: &TestDatabase, variables: &[(&str, &str)], name: &str) -> Vec<String> {
    let mut doctor = command(&["doctor", "--json", "--name-server", name_server()]);
    doctor.env("DATABASE_URL", database.url()).envs(variables.iter().copied());
    let report: Value = serde_json::from_str(&run_command(doctor).await.stdout).unwrap();
    let checks = report["checks"].as_array().unwrap().iter().filter(|check| check["name"] == name);
    checks.map(|check| format!("{} {} {}", check["result"], check["found"], check["mend"]).replace('"', "")).collect()
}

#[tokio::test]
async fn a_sound_set_up_passes_every_check() {
    let scratch = temp_dir();
    let (data, key, link) = (scratch.arg("data"), key(&scratch).await, scratch.arg("link.key"));
    run(&["keys", "generate-secret", &link]).await.ok();
    let only_scim = ["--data", &data, "--scim", "--name-server", name_server()];
    Serve::start(&scratch, &only_scim).await.terminate().await;
    let mailbox = Mailbox::start(None).await.unwrap();
    let relay = format!("smtp+plain://{}", mailbox.address());
    let issuer = Issuer::start(run(&["keys", "jwks", &key]).await.json()["keys"].take(), true).await;
    let arguments =
        ["doctor", "--json", "--data", &data, "--signing-key", &key, "--link-key", &link, "--smtp-url", &relay];
    let of_issuer = issuer.arguments();
    let arguments: Vec<_> = arguments.into_iter().chain(of_issuer.iter().map(String::as_str)).collect();
    let unsealed = run(&arguments).await;
    assert_eq!((results(&unsealed)["seal keys"].as_str(), unsealed.code), ("warn", Some(0)));
    let done = run(&[&arguments[..], &["--seal-key", &support::program::secret(&scratch, "seal.key")]].concat()).await;
    let results = results(&done);
    assert!(results.values().all(|result| result == "pass"), "{done:#?}");
    assert_eq!(done.code, Some(0));
    let docs = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/cli.md")).unwrap();
    for name in results.keys() {
        assert!(docs.contains(&format!("| `{name}` |")), "docs/cli.md lacks {name}");
    }
    assert!(mailbox.received().is_empty(), "no message is sent");
}

#[tokio::test]
async fn doctor_names_each_failed_check_with_a_fix_and_exits_with_8() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    crate::fixtures::waiting(&database).await;
    database
        .execute(
            "update postrider.deliveries set due_at = now() - interval '1 hour', ready_at = now() - interval '1 hour';
         alter table postrider.deliveries set (autovacuum_enabled = false)",
        )
        .await;
    let operator = Operator::new("ada").unwrap();
    let channel = "email".parse().unwrap();
    assert!(hold(&mut database.connect().await, &channel, &uuid::Uuid::nil().to_string(), &operator).await.unwrap());
    let (url, absent) = (database.url(), scratch.arg("absent.pem"));
    let dns = Dns::saying(sized(Found::Code(ResponseCode::Refused), Found::Silence)).await;
    let broken = dns.address().to_string();
    let settings = [
        ["doctor", "--database-url", &url, "--issuer", "https://id.example"],
        ["--signing-key", &absent, "--name-server", &broken, "--lease=15s"],
    ];
    let relay = ["--smtp-url", "smtps://user:hunter2@127.0.0.1:9", "--link-key", &absent];
    let arguments = [&settings.concat()[..], &relay].concat();
    let done = run(&[&arguments[..], &["--json"]].concat()).await;
    assert_eq!(done.code, Some(8), "{done:?}");
    let results = results(&done);
    for name in ["durability", "vacuum", "audit", "timing", "signing keys", "link keys", "name servers", "mail relay"] {
        assert_eq!(results.get(name).map(String::as_str), Some("fail"), "{name}: {done:#?}");
    }
    assert_eq!(results["owners"], "warn");
    assert_eq!([&results["database"], &results["migrations"], &results["notifications"]], ["pass"; 3]);
    assert!(!format!("{done:?}").contains("hunter2"), "{done:?}");

    let text = run(&arguments).await;
    assert!(
        text.stdout.contains("fail  vacuum          autovacuum is off for postrider.deliveries"),
        "{}",
        text.stdout
    );
    assert!(
        text.stdout.contains("next: alter table postrider.deliveries reset (autovacuum_enabled);"),
        "{}",
        text.stdout
    );
}

#[tokio::test]
async fn a_database_that_is_away_or_not_migrated_is_one_failed_check_and_not_the_end() {
    let database = support::empty_granted_database().await;
    for (url, check) in [("postgresql://someone@127.0.0.1:1/x", "database"), (&database.url(), "migrations")] {
        let done = run(&["doctor", "--json", "--database-url", url, "--name-server", name_server()]).await;
        assert_eq!(done.code, Some(8), "{done:?}");
        let results = results(&done);
        assert_eq!(results[check], "fail", "{done:?}");
        assert_eq!(results["signing keys"], "warn", "none was given: {done:?}");
    }
}

#[tokio::test]
async fn only_the_channels_that_are_switched_on_must_fit_the_timing() {
    let scratch = temp_dir();
    let (signing_key, webhook_key) = (key(&scratch).await, scratch.arg("webhook.key"));
    run(&["keys", "generate-secret", &webhook_key]).await.ok();
    let nowhere = ["doctor", "--json", "--database-url", "postgresql://someone@127.0.0.1:1/x"];
    // Two hours are longer than the maximum age of a logout.
    let backoff = "--backoff=backchannel_logout=10s..2h";
    let webhooks = ["--name-server", name_server(), "--webhook-key", &webhook_key, backoff];
    let logouts = ["--issuer", "https://id.example", "--signing-key", &signing_key];
    for (further, result) in [(&[][..], "pass"), (&logouts, "fail")] {
        let done = run(&[&nowhere[..], &webhooks, further].concat()).await;
        assert_eq!(results(&done)["timing"], result, "{done:?}");
    }
}

/// The checks of the issuer's key set with these arguments, each as `result: found mend`.
async fn published(issuer: &Issuer, further: &[&str]) -> Vec<String> {
    let of_issuer = issuer.arguments();
    let nowhere = ["doctor", "--json", "--database-url", "postgresql://someone@127.0.0.1:1/x"];
    let arguments = nowhere.into_iter().chain(of_issuer.iter().map(String::as_str)).chain(further.iter().copied());
    let done = run(&arguments.collect::<Vec<_>>()).await;
    let json: Value = serde_json::from_str(&done.stdout).unwrap_or_else(|_| panic!("{done:?}"));
    let checks = json["checks"].as_array().unwrap().iter().filter(|check| check["name"] == "published keys");
    let text = |check: &Value, field: &str| check[field].as_str().unwrap_or_default().to_owned();
    checks.map(|check| format!("{}: {} {}", text(check, "result"), text(check, "found"), text(check, "mend"))).collect()
}

#[tokio::test]
async fn doctor_suggests_a_fix_for_a_key_missing_from_the_issuers_jwks() {
    let scratch = temp_dir();
    let files = ["old.pem", "new.pem", "other.pem"].map(|name| scratch.arg(name));
    for file in &files {
        run(&["keys", "generate", file]).await.ok();
    }
    let [old, new, other] = &files;
    let jwks = run(&["keys", "jwks", &format!("{old}#idp-1"), &format!("{other}#idp-2")]).await.json();
    let issuer = Issuer::start(jwks["keys"].clone(), true).await;
    let kid =
        async |file: &str| run(&["keys", "jwks", file]).await.json()["keys"][0]["kid"].as_str().unwrap().to_owned();

    let named = format!("{old}#idp-1");
    let cases = [
        (vec![&*named], vec![vec!["pass: ", "has idp-1"]]),
        (vec![old], vec![vec!["fail: ", "under another id, \"idp-1\"", "--signing-key 'FILE#idp-1'"]]),
        (vec![&named, new], vec![vec!["warn: ", "does not sign yet", "\"kid\":"]]),
        (vec![new, &named], vec![vec!["fail: ", "which signs", "add this key to the issuer's key set: {"]]),
    ];
    for (keys, expected) in cases {
        let arguments: Vec<&str> = keys.iter().flat_map(|key| ["--signing-key", key]).collect();
        let checks = published(&issuer, &arguments).await;
        assert_eq!(checks.len(), expected.len(), "{checks:?}");
        for (check, words) in checks.iter().zip(expected) {
            words.iter().for_each(|word| assert!(check.contains(word), "{word:?} is missing in {check}"));
        }
    }
    let clash = published(&issuer, &["--signing-key", &format!("{new}#idp-2")]).await.concat();
    assert!(clash.starts_with("fail: ") && clash.contains("another key with the id idp-2"), "{clash}");
    let lacks = published(&issuer, &["--signing-key", new]).await.concat();
    assert!(lacks.contains(&kid(new).await), "{lacks}");
}

#[tokio::test]
async fn a_key_set_that_cannot_be_read_is_a_warning_with_the_next_step() {
    let scratch = temp_dir();
    let key = key(&scratch).await;
    let issuer = Issuer::start(run(&["keys", "jwks", &key]).await.json()["keys"].take(), false).await;
    let at = |path: &str| format!("{}{path}", issuer.url);
    for (further, result, words) in [
        (vec![], "warn: ", "names no jwks_uri name the URL of the key set with --jwks-uri"),
        (vec![at("/keys")], "pass: ", "/keys has "),
        (vec![at("/nothing")], "warn: ", "/nothing could not be read: the answer was 404"),
        (vec!["https://127.0.0.2/keys".to_owned()], "warn: ", "the address is not public"),
    ] {
        let mut arguments = vec!["--signing-key", &key];
        arguments.extend(further.iter().flat_map(|uri| ["--jwks-uri", uri]));
        let check = published(&issuer, &arguments).await.concat();
        assert!(check.starts_with(result) && check.contains(words), "{words:?} is missing in {check}");
    }
}

#[tokio::test]
async fn a_proxy_in_the_environment_is_named_as_unused_without_its_password() {
    let database = support::granted_database().await;
    let mut doctor = command(&["doctor", "--database-url", &database.url(), "--name-server", name_server()]);
    doctor.env("https_proxy", "http://kim:hunter2@127.0.0.1:9");
    let told = run_command(doctor).await.stdout;
    assert!(told.contains("https_proxy is set, but Postrider uses no proxy") && !told.contains("hunter2"), "{told}");
}

#[tokio::test]
async fn doctor_and_serve_count_the_connections_of_the_same_channels() {
    let scratch = temp_dir();
    let mailbox = Mailbox::start(None).await.unwrap();
    let relay = format!("smtp+plain://{}", mailbox.address());
    let signing_key = key(&scratch).await;
    let webhook_key = support::program::secret(&scratch, "webhook.key");
    let mail = ["--smtp-url", &relay, "--mail-from", "post@mill.example"];
    let logout = ["--issuer", "https://id.example", "--signing-key", &signing_key];
    let all = [&logout[..], &["--ssf", "--scim", "--webhook-key", &webhook_key]].concat();
    let count_in = |text: &str| text.split_once("opens up to ").expect(text).1.split(',').next().map(str::to_owned);
    for channels in [&mail[..], &logout, &all] {
        let database = support::granted_database().await;
        database.execute(&format!("alter database {} connection limit 20", database.name())).await;
        let url = database.url();
        let flags = [channels, &["--database-url", &url, "--name-server", name_server()]].concat();
        let report = run(&[&["doctor"], &flags[..]].concat()).await.stdout;
        let log = Serve::start(&scratch, &flags).await.terminate().await;
        assert_eq!(count_in(&report), count_in(&log), "{channels:?}");
    }
}
