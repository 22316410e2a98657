//! Real libraries compose each mail of tests/peers/mail_shapes/shapes.json, and it goes through SMTP and each API.
//!
//! | key of a row | meaning |
//! | --- | --- |
//! | `text`, `html`, `calendar`, `headers` and others | the content. `LONG_WORD` and `LONG_LINE` are expanded |
//! | `files` | each has a `name`, a `type`, `bytes` or a `text`, and a `cid` if inline. `resend` has what changes there |
//! | `flat` | all parts stand in one multipart of this subtype |
//! | `only` | the libraries that can write this shape, if not all can |
//! | `refused` | the providers whose fields cannot express it. `message::decomposed` gives the reasons |

mod with_lettre;

use std::process::Command;

use postrider::channels::mail::Mail;
use postrider::local::mailbox::Mailbox;
use serde_json::{Value, json};

use super::mock::{MockApi, Provider};
use super::service::Service;
use support::peer::{self, Peer};
use support::program::{TIMEOUT, secret};
use support::{TempDirExt, eventually, repository, temp_dir};

/// `email` passes an `EmailMessage`, `email-bytes` its `as_bytes()`, and `email-mime` uses the classes of `email.mime`.
const PYTHON_LIBRARIES: &[&str] = &["django", "email", "email-bytes", "email-mime"];

fn lists(list: &Value, name: &str) -> bool {
    list.as_array().is_some_and(|names| names.contains(&json!(name)))
}

/// One mail for each row and library, each to an address of its own.
fn mails_of(libraries: &[&str], release: &str) -> Vec<Value> {
    let table = std::fs::read_to_string(peer::script("mail_shapes/shapes.json")).unwrap();
    let table = table.replace("LONG_WORD", &"a1_b".repeat(25)).replace("LONG_LINE", &"a1_b".repeat(300));
    let mut mails = Vec::new();
    for row in serde_json::from_str::<Vec<Value>>(&table).unwrap() {
        for library in libraries.iter().filter(|library| row["only"].is_null() || lists(&row["only"], library)) {
            let mut mail = json!({
                "library": library,
                "release": release,
                "from": "\"Mill, Inc.\" <post@mill.example>",
                "reply_to": "Zoë <help@mill.example>",
                "to": format!("{}.{library}.{release}@rcpt.example", row["name"].as_str().unwrap()),
                "subject": "Grüße",
                "headers": [],
                "files": [],
            });
            mail.as_object_mut().unwrap().extend(row.as_object().unwrap().clone());
            mails.push(mail);
        }
    }
    mails
}

async fn record_with_each_library(service: &Service, seal_key: &str) -> Vec<Value> {
    let mut recorded = mails_of(&["lettre"], "locked");
    for mail in &recorded {
        service.send(Mail::mime(with_lettre::compose(mail)).to(mail["to"].as_str().unwrap())).await;
    }
    for release in ["oldest", "newest"] {
        let mut python = Command::new(repository(&format!("target/python-peers/{release}/bin/python")));
        python.arg(peer::script("mail_shapes/record.py")).env("PYTHONPATH", repository("packaging/python"));
        // Django is compiled only once, and nothing is written beside our package.
        python.env("PYTHONPYCACHEPREFIX", repository("target/pycache")).env_remove("PYTHONDONTWRITEBYTECODE");
        let mut node = peer::command("node");
        node.arg(peer::script("mail_shapes/record.cjs")).env("NODE_PATH", peer::installed().join("node_modules"));
        for (mut script, libraries) in [(python, PYTHON_LIBRARIES), (node, &["nodemailer"])] {
            let mails = mails_of(libraries, release);
            let file = service.scratch.join("mails.json");
            std::fs::write(&file, json!(mails).to_string()).unwrap();
            script.arg(file).env("DATABASE_URL", service.database.url()).env("POSTRIDER_SEAL_KEY", seal_key);
            let done = tokio::process::Command::from(script).kill_on_drop(true).output().await.unwrap();
            assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
            recorded.extend(mails);
        }
    }
    recorded
}

/// `arrived` returns the recipient and the content of each mail that the relay at `url` has got.
async fn check_table(api: &MockApi, relay: &str, url: &str, arrived: impl Fn() -> Vec<(String, String)>) {
    let mut judge = Peer::start("mail_shapes/judge.py");
    let keys = temp_dir();
    let seal_key = secret(&keys, "seal.key");
    let service = Service::with_url(api, url, &["--seal-key", &seal_key]).await;
    let mails = record_with_each_library(&service, &seal_key).await;
    eventually(TIMEOUT, "no mail waits", async || !service.states().await.contains("pending")).await;

    let arrived = arrived();
    let mut faults = Vec::new();
    for mail in &mails {
        let copies: Vec<_> = arrived.iter().filter(|(to, _)| mail["to"] == *to).collect();
        match (&copies[..], lists(&mail["refused"], relay)) {
            ([], true) => {}
            ([(to, content)], false) => {
                let differences = judge.ask(&json!({"relay": relay, "mail": mail, "content": content}));
                faults.extend(differences.as_array().unwrap().iter().map(|difference| format!("{to}: {difference}")));
            }
            _ => faults.push(format!("{}: {} copies", mail["to"], copies.len())),
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
    let states = match mails.len() - arrived.len() {
        0 => format!("{} succeeded", arrived.len()),
        refused => format!("{refused} failed api_unsupported_message, {} succeeded", arrived.len()),
    };
    assert_eq!(service.states().await, states);
}

for_each_provider!(
    #[ignore = "needs third-party programs: make test-peers"]
    mail_from_common_libraries_reaches_an_api_whole
);
async fn mail_from_common_libraries_reaches_an_api_whole(provider: Provider) {
    let api = MockApi::start(provider).await;
    let arrived =
        || api.sends().iter().map(|send| (provider.recipients(send).concat(), provider.content(send))).collect();
    check_table(&api, &provider.name(), &api.url(), arrived).await;
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn mail_from_common_libraries_reaches_an_smtp_relay_whole() {
    let unused_api = MockApi::start(Provider::Resend).await;
    let relay = Mailbox::start(None).await.unwrap();
    let arrived =
        || relay.received().into_iter().map(|mail| (mail.to, String::from_utf8(mail.bytes).unwrap())).collect();
    check_table(&unused_api, "smtp", &format!("smtp+plain://{}", relay.address()), arrived).await;
}

#[tokio::test]
async fn an_encoded_link_is_decoded_unless_that_would_harm_the_message() {
    let api = MockApi::start(Provider::Mailgun).await;
    let service = Service::start(&api, &[]).await;
    let link = "List-Unsubscribe: =?utf-8?q?=3Chttps=3A//mill?=\r\n =?utf-8?q?=2Eexample/u=3E?=";
    let kept = [
        format!("DKIM-Signature: v=1\r\n{link}"),
        format!("{link}\r\n =?utf-8?q?=0D=0ABcc:_eve@rcpt.example?="),
        format!("{link}{}", "\r\n =?utf-8?q?0123456789?=".repeat(100)),
        "List-Unsubscribe: <https://mill.example/u?t==?utf-8?q?a?=>".to_owned(),
        "Subject: =?utf-8?q?Hi?=".to_owned(),
    ];
    let mut cases = vec![(link, "List-Unsubscribe: <https://mill.example/u>")];
    cases.extend(kept.iter().map(|header| (header.as_str(), header.as_str())));
    for (index, (given, _)) in cases.iter().enumerate() {
        service.send(Mail::mime(format!("{given}\r\n\r\nText\r\n")).to(format!("{index}@rcpt.example"))).await;
    }
    service.wait_for(&format!("{} succeeded", cases.len())).await;
    for (index, (_, sent)) in cases.iter().enumerate() {
        let content = api.provider.content(&api.send_to(&format!("{index}@rcpt.example")));
        assert!(content.contains(&format!("{sent}\r\n")), "{content}");
    }
}
