//! `postrider keys`.

use std::os::unix::fs::PermissionsExt;

use support::program::run;
use support::{TempDirExt, temp_dir};

#[tokio::test]
async fn a_generated_key_file_is_private_and_never_overwritten() {
    let scratch = temp_dir();
    for algorithm in ["ES256", "RS256", "EdDSA"] {
        let file = scratch.arg(algorithm);
        let kid = run(&["keys", "generate", "--algorithm", algorithm, &file]).await.ok();
        assert_eq!(std::fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
        let content = std::fs::read(&file).unwrap();
        run(&["keys", "generate", &file]).await.failed(1, &["never overwritten"]);
        assert_eq!(std::fs::read(&file).unwrap(), content);

        let keys = run(&["keys", "jwks", &file]).await.json();
        assert_eq!(keys["keys"][0]["kid"], kid.trim());
        assert_eq!(keys["keys"][0]["alg"], algorithm);
        assert!(keys["keys"][0].get("d").is_none(), "the private part");
    }
    let unknown = run(&["keys", "generate", "--algorithm", "none", &scratch.arg("none")]).await;
    unknown.failed(2, &["--algorithm", "ES256, RS256 or EdDSA"]);
    assert!(!scratch.join("none").exists());
}

#[tokio::test]
async fn a_key_set_holds_every_key_in_order_and_no_private_part() {
    let scratch = temp_dir();
    let (first, second) = (scratch.arg("first"), scratch.arg("second"));
    let kids = [run(&["keys", "generate", &first]).await.ok(), run(&["keys", "generate", &second]).await.ok()];
    let set = run(&["keys", "jwks", &first, &second]).await.json();
    for (key, kid) in set["keys"].as_array().unwrap().iter().zip(kids) {
        assert_eq!(key["kid"], kid.trim());
    }
    run(&["keys", "jwks", &first, &first]).await.failed(2, &["the same signing key"]);
    run(&["keys", "jwks", &scratch.arg("absent")]).await.failed(2, &["absent", "cannot be read"]);
}

#[tokio::test]
async fn a_key_is_named_and_printed_for_the_issuer_to_publish() {
    let scratch = temp_dir();
    let file = scratch.arg("signing.pem");
    let made = run(&["keys", "generate", &file]).await;
    let (kid, jwk) = (made.stdout.trim(), made.stderr.rsplit_once("your issuer publishes: ").expect("the step").1);
    let set = run(&["keys", "jwks", &file]).await.json();
    assert_eq!(serde_json::from_str::<serde_json::Value>(jwk).unwrap(), set["keys"][0]);
    assert_eq!(set["keys"][0]["kid"], kid);

    let jwk = format!("{}/tests/data/keys/p256.jwk", env!("CARGO_MANIFEST_DIR"));
    let set = run(&["keys", "jwks", &format!("{file}#idp-2026"), &jwk]).await.json();
    assert_eq!((&set["keys"][0]["kid"], &set["keys"][1]["kid"]), (&"idp-2026".into(), &"sig-2026/ec".into()));
    assert!(set["keys"][1].get("d").is_none(), "the private part");
    run(&["keys", "jwks", &format!("{file}#")]).await.failed(2, &["FILE", "a key id (kid) has 1 to 255 bytes"]);
}

#[tokio::test]
async fn a_dkim_record_is_a_line_of_a_zone_file_in_strings_of_255_octets_at_most() {
    let scratch = temp_dir();
    let (key, other) = (scratch.arg("rsa"), scratch.arg("ecdsa"));
    run(&["keys", "generate", "--algorithm", "RS256", &key]).await.ok();
    run(&["keys", "generate", "--algorithm", "ES256", &other]).await.ok();
    let record = |domain, selector, file| {
        ["keys", "dkim-record", "--domain", domain, "--selector", selector, file].map(str::to_owned)
    };
    let line = run(&record("idp.example", "s1", &key).each_ref().map(String::as_str)).await.ok();
    let text = line.strip_prefix("s1._domainkey.idp.example. TXT ").expect("name and type").trim();
    let strings: Vec<&str> = text.split('"').filter(|string| !string.trim().is_empty()).collect();
    assert!(strings.len() > 1 && strings.iter().all(|string| string.len() <= 255), "{text}");
    let joined = strings.concat();
    assert!(joined.starts_with("v=DKIM1; k=rsa; p=MII"), "{joined}");
    let refused = run(&record("idp.example", "s1", &other).each_ref().map(String::as_str)).await;
    refused.failed(2, &["must be RSA or Ed25519"]);
    let refused = run(&record("idp example", "s1", &key).each_ref().map(String::as_str)).await;
    refused.failed(2, &["the DKIM domain is not a host name"]);
}

#[tokio::test]
async fn a_dkim_key_that_gmail_does_not_verify_gets_a_warning() {
    const WARNING: &str = "Gmail and Outlook do not verify Ed25519";
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let url = database.url();
    let mailbox = postrider::local::mailbox::Mailbox::start(None).await.unwrap();
    let relay = format!("smtp+plain://{}", mailbox.address());
    let mail = ["--database-url", &url, "--smtp-url", &relay, "--mail-from", "post@mill.example"];
    let mail = [&mail[..], &["--name-server", "127.0.0.1:9"]].concat();

    for (algorithm, is_warned) in [("EdDSA", true), ("RS256", false)] {
        let key = scratch.arg(algorithm);
        run(&["keys", "generate", "--algorithm", algorithm, &key]).await.ok();
        let record = run(&["keys", "dkim-record", "--domain", "mill.example", "--selector", "s1", &key]).await;
        assert_eq!(record.stderr.contains(WARNING), is_warned, "{}", record.stderr);

        let other_domain = format!("shop.example:s1:{key}");
        let checked = run(&[&["doctor", "--mail-domain", &other_domain], &mail[..]].concat()).await.stdout;
        assert_eq!(checked.contains(WARNING), is_warned, "{checked}");

        let flags = [&["--dkim-key", &key, "--dkim-selector", "s1"], &mail[..]].concat();
        let serve = support::program::Serve::start(&scratch, &flags).await;
        assert_eq!(serve.stderr().contains(WARNING), is_warned, "{}", serve.stderr());
        serve.terminate().await;
    }
}
