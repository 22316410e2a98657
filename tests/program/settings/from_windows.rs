//! Values and files that come from Windows are understood, or refused with their cause.

use postrider::local::ca::Ca;
use support::program::{command, key, run, run_command};
use support::{TempDirExt, temp_dir};

#[tokio::test]
async fn a_word_with_a_carriage_return_is_refused_and_not_repeated() {
    let database = support::granted_database().await;
    for (words, position) in [
        (&["erase", "--yes", "--account", "hunter2\r"][..], 4),
        (&["erase", "--yes", "--address=hunter2\r@rcpt.example"], 3),
        (&["webhooks", "add", "--customer", "hunter2\r", "--url", "https://hooks.example/in"], 4),
    ] {
        let mut call = command(words);
        call.env("DATABASE_URL", database.url());
        let done = run_command(call).await.failed(2, &[&format!("argument {position} has a carriage return")]);
        assert!(!done.stderr.contains("hunter2"), "{done:?}");
    }
    assert_eq!(database.scalar::<i64>("select count(*) from postrider.webhook_endpoints").await, 0);
}

#[tokio::test]
async fn a_new_name_with_white_space_around_it_is_refused_and_a_stored_one_can_be_removed() {
    let database = support::granted_database().await;
    let call = async |words: &[&str]| run(&[words, &["--database-url", &database.url()]].concat()).await;
    let stored = "insert into postrider.webhook_endpoints (id, owner, url, event_types)
                  values (gen_random_uuid(), E'acme\\r', 'https://hooks.example/', '{*}') returning id::text";
    let id: String = database.scalar(stored).await;

    let url = "--url=https://hooks.example/in";
    for words in [
        &["webhooks", "add", "--customer", "acme ", url][..],
        &["webhooks", "set", &id, "--customer", "\u{feff}acme"],
        &["clients", "add", " shop", url],
        &["streams", "add", "--name", "wiki ", "--audience", "wiki", url],
        &["streams", "add", "--name", "wiki", "--audience", "wiki\u{a0}", url],
        &["scim", "add", "--name", "app\t", "--authorization", "file:app", url],
        &["tokens", "add", "portal", "--customer", "acme "],
    ] {
        call(words).await.failed(2, &["white space"]);
    }

    call(&["webhooks", "set", &id, "--description", "billing"]).await.ok();
    call(&["webhooks", "remove", &id]).await.ok();
    assert_eq!(database.scalar::<i64>("select count(*) from postrider.webhook_endpoints").await, 0);
}

/// The report of `doctor` without a database.
async fn doctor(flags: &[&str]) -> String {
    let done = run(&[&["doctor", "--database-url=postgresql:///app?host=/nowhere"], flags].concat()).await;
    done.stdout + &done.stderr
}

#[tokio::test]
async fn a_key_in_the_settings_file_may_keep_its_lines() {
    let scratch = temp_dir();
    let (settings, file) = (scratch.arg("settings"), key(&scratch).await);
    let pem = std::fs::read_to_string(&file).unwrap();
    let report = async |value: &str| {
        let text = format!("POSTRIDER_SIGNING_KEY=\"{value}\"\nPOSTRIDER_ISSUER=https://id.example\n");
        std::fs::write(&settings, text.replace('\n', "\r\n")).unwrap();
        doctor(&["--settings", &settings]).await
    };

    let on_one_line = report(&pem.trim().replace('\n', "\\n")).await;
    assert!(on_one_line.contains("ES256"), "{on_one_line}");
    assert_eq!(report(pem.trim()).await, on_one_line);
}

#[tokio::test]
async fn roots_in_another_format_get_advice_and_roots_as_text_may_have_carriage_returns() {
    // The head of a PKCS#7 file: a sequence with the object identifier of signed data.
    let pkcs7 = [&[0x30, 0x82, 0x01, 0x00, 6, 9, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 7, 2][..], &[0; 245]].concat();
    let labelled = |label| format!("-----BEGIN {label}-----\nMIIBAAYJKoZIhvcNAQcC\n-----END {label}-----\n");
    let scratch = temp_dir();
    let file = scratch.arg("company.p7b");
    for bytes in [pkcs7, labelled("CERTIFICATE").into(), labelled("PKCS7").into()] {
        std::fs::write(&file, bytes).unwrap();
        let report = doctor(&["--extra-roots", &file]).await;
        assert!(report.contains("export the roots as PEM"), "{report}");
    }

    let text = Ca::new().pem().replace("\r\n", "\n").replace('\n', "\r\n");
    let report = doctor(&[&format!("--extra-roots={}", text.trim_end_matches('\n'))]).await;
    assert!(!report.contains("carriage return") && !report.contains("root certificates in"), "{report}");
}
