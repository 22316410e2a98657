//! Relay URLs as people type them.

use postrider::{Postrider, Settings};

use crate::doctor::doctor;
use crate::fixtures::name_server;
use support::program::Serve;
use support::temp_dir;

/// Each cause, with URLs that have it. `Zq71` stands for the secret.
const REFUSED: &[(&str, &[&str])] = &[
    ("is empty", &["", " "]),
    ("NAME=", &["MAILER_DSN=smtp://u:Zq71@localhost", "export URL='resend://api:Zq71@localhost'"]),
    ("a quote", &["\"smtps://u:Zq71@localhost\"", "'resend://api:Zq71@localhost", "smtps://u:Zq71@localhost'"]),
    ("a quote", &["“smtps://u:Zq71@localhost”", "`smtps://u:Zq71@localhost`"]),
    ("not expanded", &["$SMTP_URL", "${SMTP_URL}", "{{ url }}", "smtps://u:Zq71@$HOST", "smtp://localhost:$PORT"]),
    ("brackets", &["<smtps://u:Zq71@localhost>", "[\"smtps://u:Zq71@localhost\"]", "smtps://u:Zq71@<host>"]),
    ("more than one", &["smtp://localhost;smtp://localhost", "failover(smtp://localhost smtp://localhost)"]),
    ("more than one", &["resend://api:Zq71@https://localhost"]),
    ("a comment", &["smtps://u:Zq71@localhost # ours"]),
    ("white space", &["smtps://u:Zq71 abcd efgh@localhost", "resend://api: Zq71@localhost", "Bearer Zq71"]),
    ("white space", &["smtps://u:Zq71@localhost\n", "smtps://u:Zq71\u{a0}@localhost", " smtp://localhost"]),
    ("invisible", &["\u{feff}smtps://u:Zq71@localhost", "smtps://u:Zq71@localhost\u{200b}"]),
    ("a semicolon", &["smtps://u:Zq71@localhost;", "smtps://u:Zq71@localhost:465,"]),
    ("bare key", &["re_Zq71", "SG.Zq71.abc", "key-Zq71", "Zq71/a+b="]),
    ("a file's path", &["/run/secrets/Zq71"]),
    ("no scheme", &["relay.invalid", "localhost", "localhost:1025", "127.0.0.1:25", "u:Zq71@localhost"]),
    ("not followed by ://", &["smtps:u:Zq71@localhost", "smtp:/localhost", "smtp//localhost", "resend:Zq71"]),
    ("a suffix", &["resend+api://Zq71@default", "ses+smtp://id:Zq71/a@default"]),
    ("scheme is unknown", &["https://u:Zq71@localhost", "smtp+tls://localhost", "sendgrid://u:Zq71/a@localhost"]),
    ("the host is missing", &["smtps://", "smtps://u:Zq71@", "smtps://u:Zq71@:465"]),
    ("the key or the host", &["resend://Zq71", "resend://api:Zq71", "postmark://localhost", "ses://id:Zq71"]),
    ("IPv6", &["smtp://u:Zq71@0::1"]),
    ("no @HOST", &["smtps://u:Zq71", "smtps://localhost:465:u:Zq71"]),
    ("the port", &["smtps://u:Zq71@localhost:PORT", "smtps://u:Zq71@localhost:0", "smtp://localhost:65536"]),
    ("`default`", &["ses://id:Zq71@default"]),
    ("SMTP service", &["ses://id:Zq71@email-smtp.eu-west-1.invalid"]),
    ("a region", &["ses://id:Zq71@eu-west-1"]),
    ("neither a name", &["smtps://u:Zq71@bücher.invalid", "smtps://u:Zq71@a..invalid", "smtps://u:Zq71@[::1"]),
    ("a # after", &["smtps://u:Zq71@localhost#main"]),
    ("a path", &["resend://api:Zq71@localhost/emails", "smtps://u:Zq71@localhost/465"]),
    ("an option", &["smtp://u:Zq71@localhost/?tls=true", "resend://api:Zq71@localhost?region=eu"]),
    ("not percent-encoded", &["smtps://u:Zq71#a@localhost", "ses://id:Zq71/a@localhost?region=a"]),
    ("user name is missing", &["smtps://:Zq71@localhost", "smtps://localhost?password-file=Zq71"]),
    ("the password is missing", &["smtps://Zq71@localhost", "smtps://u:@localhost"]),
    ("the key is missing", &["resend://Zq71@localhost", "postmark://api:@localhost"]),
    ("sending domain", &["mailgun://api:Zq71@localhost", "mailgun://Zq71:mg.invalid@localhost"]),
    ("only for SMTP", &["resend://api@localhost?token-file=Zq71"]),
    ("both", &["smtps://u:Zq71@localhost?password-file=a"]),
    ("path is missing", &["smtps://u@localhost?password-file="]),
    ("token-url is missing", &["smtp://u:Zq71@localhost?token_url=https://localhost/t&client-id=a"]),
    ("client-id is missing", &["smtp://u:Zq71@localhost?token-url=https://localhost/t"]),
    ("token-url must be an https", &["smtp://u:p@localhost?token-url=http://localhost/Zq71&client-id=a"]),
    ("token-url must be an https", &["smtp://u:p@localhost?token-url=https://a:Zq71@localhost&client-id=a"]),
    ("password's place", &["smtp://u@localhost?token-url=https://localhost&client-id=a&client-secret=Zq71"]),
    ("client secret is missing", &["smtp://u@localhost?token-url=https://localhost&client-id=a"]),
    ("not percent-encoded", &["smtp://u:Zq71/a@localhost?token-url=https://localhost&client-id=a"]),
    ("token-url and token-file", &["smtp://u@localhost?token-url=https://localhost&client-id=a&token-file=b"]),
    ("only for SMTP", &["resend://api:Zq71@localhost?token-url=https://localhost&client-id=a"]),
    ("`only` or `also`", &["smtp://u:Zq71@localhost?bulk=true"]),
    ("is repeated", &["smtp://u:Zq71@localhost?bulk=only&bulk=also"]),
    ("Join options with &", &["smtp://u:Zq71@localhost?token-url=https://localhost&client-id=a?bulk=also"]),
    ("more than one", &["smtp://u:p@localhost?client-id=a&token-url=https://localhost/;smtp://u:Zq71@localhost"]),
    ("more than one", &["smtp://u@localhost?password-file=a smtp://localhost"]),
    ("whole number", &["smtp://localhost?per-second=0.5", "resend://api:Zq71@localhost?per-minute=0"]),
    ("resets would have no relay", &["smtp://u:Zq71@localhost?bulk=only"]),
    ("%25", &["smtps://u:Zq71%ff@localhost", "smtps://u:Zq71%0A@localhost"]),
];

#[tokio::test]
async fn each_refusal_names_its_cause_and_no_secret() {
    let long = format!("smtps://u:{}@localhost", "Zq71".repeat(90));
    let mut wrong = Vec::new();
    for (cause, urls) in REFUSED.iter().copied().chain([("360 bytes", &[long.as_str()][..])]) {
        for url in urls {
            let mut settings = Settings::default();
            settings.name_server = name_server().parse().ok();
            settings.mail_from = Some("post@mill.example".into());
            settings.smtp_urls = vec![(*url).to_owned()];
            let failure = Postrider::builder(settings).start().await.err().unwrap();
            let (found, _) = failure.told();
            if !found.contains(cause) || failure.to_string().to_lowercase().contains("zq71") {
                wrong.push(format!("{url:?}: {failure}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[tokio::test]
async fn the_start_and_doctor_warn_of_a_valid_url_that_is_probably_wrong() {
    let scratch = temp_dir();
    let database = support::granted_database().await;
    let relay = postrider::local::mailbox::Mailbox::start(None).await.unwrap();
    let address = relay.address();
    let cases = [
        (format!("resend://api:ZQ71@default:{}", address.port()), Some("its host is `default`")),
        (format!("smtp+plain://u:$ZQ71@{address}"), Some("it seems to name a variable")),
        (format!("smtp+plain://u:${{ZQ71}}@{address}"), Some("it seems to name a variable")),
        (format!("smtp+plain://u@{address}?password-file=$HOME/key"), Some("it seems to name a variable")),
        (format!("smtp+plain://default:pa$ZQ71@{address}"), None),
        (format!("smtp+plain://u:$ecretZQ71@{address}"), None),
        (format!("smtp+plain://u:%24ZQ71@{address}"), None),
    ];
    let urls = cases.each_ref().map(|(url, _)| url.as_str()).join(",");
    let variables = [("POSTRIDER_SMTP_URLS", urls.as_str()), ("POSTRIDER_MAIL_FROM", "post@mill.example")];
    let mut checks = doctor(&database, &variables, "mail relay").await;
    checks.retain(|check| check.starts_with("warn"));
    let mail = ["--smtp-url", &urls, "--mail-from", "post@mill.example", "--name-server", name_server()];
    let further = ["--seal-key", "none", "--database-url", &database.url()];
    let serve = Serve::start(&scratch, &[&mail[..], &further].concat()).await;
    for text in [checks.join("\n"), serve.terminate().await] {
        for (index, (url, cause)) in cases.iter().enumerate() {
            let warning = format!("number {} may be wrong: {}", index + 1, cause.unwrap_or_default());
            assert_eq!(text.contains(&warning), cause.is_some(), "{url}: {text}");
        }
        assert!(!text.contains("ZQ71"), "{text}");
    }
}
