//! `postrider dev`: catches everything, sends nothing off the machine, and leaves real services alone.

use std::path::Path;

use postrider::channels::mail::{Mail, SealKey};
use postrider::keys::link_key::LinkKey;
use postrider::local::mailbox::Mailbox;
use postrider::outbound::{AddressPolicy, Bytes, Destination, DestinationError, HeaderMap, HttpsClient, HttpsConfig};
use postrider::send::Outbox;
use postrider_actors::Reason;
use serde_json::{Value, json};
use sqlx::{Connection, PgConnection};
use tempfile::TempDir;
use tokio::process::Command;

use crate::web::admin::browser::browse;
use support::http::request;
use support::outbound::dns::{Dns, Found};
use support::program::{Serve, TIMEOUT, command, key, run, run_command};
use support::{TempDirExt, TestDatabase, eventually, temp_dir};

const WITH_IMAGE: &str = "From: webmaster@localhost\r\nSubject: =?utf-8?q?Gr=C3=BC=C3=9Fe?=\r\nMIME-Version: 1.0\r\n\
    Content-Type: multipart/related; boundary=b\r\n\r\n--b\r\nContent-Type: text/html\r\n\r\n\
    <!DOCTYPE html><LINK rel=preconnect href=//shop.invalid><img src=cid:logo>\r\n--b\r\n\
    Content-Type: image/gif; name=logo.gif\r\nContent-ID: <logo>\r\nContent-Transfer-Encoding: base64\r\n\r\nR0lG\r\n--b--\r\n";

/// The attachment is "Grüße" in Latin-1.
const WITH_TABLE: &str = "From: webmaster@localhost\r\nSubject: Table\r\nMIME-Version: 1.0\r\n\
    Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\nContent-Type: text/html\r\n\r\n\
    <A\thref=http://127.0.0.1:9/ target=\"_self\" style=\"position: fixed; inset: 0\">Open</A><abbr>CSV</abbr>\r\n--b\r\n\
    Content-Type: text/csv\r\nContent-Disposition: attachment; filename=a.csv\r\n\
    Content-Transfer-Encoding: base64\r\n\r\nR3L832U=\r\n--b--\r\n";

fn in_folder(scratch: &TempDir, arguments: &[&str]) -> Command {
    let mut command = command(arguments);
    command.current_dir(scratch.join("")).env("POSTRIDER_NAME_SERVER", "127.0.0.1:9");
    command
}

fn dev(scratch: &TempDir, arguments: &[&str]) -> Command {
    in_folder(scratch, &[&["dev", "--listen", "127.0.0.1:0"], arguments].concat())
}

/// The newest message whose `field` has this value, once it is there.
async fn caught(dev: &Serve, field: &str, value: &str) -> Value {
    let get = async |path: &str| request(dev.address(), &format!("GET /inbox/messages{path}"), "", "").await.is(200);
    let mut id = None;
    eventually(TIMEOUT, value, async || {
        let all = get("").await;
        id = all.as_array().unwrap().iter().find(|one| one[field] == value).map(|one| one["id"].clone());
        id.is_some()
    })
    .await;
    get(&format!("/{}", id.unwrap().as_str().unwrap())).await
}

/// The rest of the line that begins with `start`, without a shell's quotes.
fn printed(dev: &Serve, start: &str) -> String {
    let said = dev.stderr();
    said.lines().find_map(|line| line.trim().strip_prefix(start)).unwrap().trim_matches('\'').to_owned()
}

#[tokio::test]
async fn dev_catches_all_messages_without_setup_and_keeps_its_keys() {
    let (scratch, relay) = (temp_dir(), Mailbox::start(None).await.unwrap());
    let mut first = dev(&scratch, &[]);
    first.env("POSTRIDER_SMTP_URLS", format!("smtp+plain://{}", relay.address()));
    first.env("POSTRIDER_MAX_AGE", "sms=2h,email=2h");
    let running = Serve::of(&scratch, first).await;
    assert!(running.stderr().contains("sms=2h is ignored") && !running.stderr().contains("email=2h is ignored"));
    let address = running.address().to_owned();
    let programs = Path::new(env!("CARGO_BIN_EXE_postrider")).parent().unwrap();
    let said = running.stderr();
    let script: Vec<&str> =
        said.lines().filter(|line| line.starts_with("  export ") || line.starts_with("  postrider ")).collect();
    let mut shell = Command::new("/bin/sh");
    shell
        .args([
            "-ec",
            &script.join(
                "
",
            ),
        ])
        .env_clear()
        .env("PATH", programs)
        .env("USER", "ada");
    assert_eq!(run_command(shell).await.ok().matches("accepted the message").count(), 2);
    let mail = caught(&running, "to", "ada@example.com").await;
    assert!(mail["text"].as_str().unwrap().contains("https://example.com/") && mail["delivery"].is_string(), "{mail}");
    assert_eq!(relay.connections(), 0, "a relay of the environment was used");
    let webhook = caught(&running, "to", "/hooks/acme").await;
    assert_eq!(webhook["subject"], "postrider.test");

    let postrider = async |arguments: &[&str]| {
        run_command(in_folder(&scratch, &[&["--settings", ".postrider/settings"], arguments].concat())).await
    };
    let endpoint = postrider(&["webhooks", "list", "--json"]).await.json()[0]["id"].as_str().unwrap().to_owned();
    let secret = postrider(&["webhooks", "secret", &endpoint]).await.ok();
    let header =
        |pair: &Value| (pair[0].as_str().unwrap().parse().unwrap(), pair[1].as_str().unwrap().parse().unwrap());
    let headers: HeaderMap = webhook["headers"].as_array().unwrap().iter().map(header).collect();
    let verifier = standardwebhooks::Webhook::new(secret.trim()).unwrap();
    verifier.verify(webhook["text"].as_str().unwrap().as_bytes(), &headers).unwrap();

    let local = |name: &str| format!("http://{}/hooks/{name}", address.replace("127.0.0.1", "localhost"));
    postrider(&["clients", "add", "shop", "--url", &local("logout")]).await.ok();
    postrider(&["clients", "test", "shop"]).await.ok();
    assert_eq!(caught(&running, "to", "/hooks/logout").await["subject"], "Logout");
    let stream = postrider(&["streams", "add", "--name", "a", "--audience", "a", "--url", &local("ssf")]).await.ok();
    postrider(&["streams", "test", stream.trim()]).await.ok();
    postrider(&["scim", "add", "--name", "a", "--url", &local("scim"), "--authorization", "file:a"]).await.ok();

    let add = async |url: &str| postrider(&["webhooks", "add", "--customer", "far", "--url", url]).await;
    add("http://shop.invalid/").await.failed(2, &["must begin with https://"]);
    add("https://ada:hunter2@shop.invalid/").await.failed(2, &["--basic-file"]);
    let far = add("https://shop.invalid/").await.ok();
    postrider(&["webhooks", "test", far.trim()]).await.failed(1, &["sends nothing off this machine"]);
    assert_eq!(caught(&running, "kind", "refused").await["to"], "far");
    assert!(running.stderr().contains("was not sent"), "{}", running.stderr());

    let frame = format!("GET /inbox/messages/{}/html", mail["id"].as_str().unwrap());
    let html = request(&address, &frame, "", "").await;
    assert!(html.head.contains("sandbox allow-popups allow-popups-to-escape-sandbox; default-src 'none'"), "{html:?}");
    assert!(html.body.contains("<a target=_blank "), "{html:?}");
    for host in ["Host: rebound.example\r\n", "Host: postrider\r\n"] {
        request(&address, &frame, host, "").await.is(403);
    }
    request(&address, "POST /hooks/down?status=503", "", "").await.is(503);
    assert!(running.get("/").await.2.contains("test email --to"));
    assert_eq!(running.get("/admin").await.0, 200);
    request(&address, "DELETE /inbox/messages", "", "").await.is(204);
    assert_eq!(request(&address, "GET /inbox/messages", "", "").await.is(200), json!([]));

    let (url, seal_key) = (printed(&running, "DATABASE_URL="), printed(&running, "POSTRIDER_SEAL_KEY="));
    let (mut application, sealing) =
        (PgConnection::connect(&url).await.unwrap(), SealKey::new(&LinkKey::from_text(&seal_key).unwrap()).unwrap());
    let sealed = Mail::mime(WITH_IMAGE).to("bob@example.com").with_sender("webmaster@localhost").sealed(&sealing);
    Outbox::new().send(&mut application, sealed).await.unwrap();
    let mail = caught(&running, "subject", "Gr\u{fc}\u{df}e").await;
    assert_eq!((&mail["from"], &mail["attachments"]), (&json!("webmaster@localhost"), &json!(["logo.gif"])));
    let part =
        async |path: &str| running.get(&format!("/inbox/messages/{}/{path}", mail["id"].as_str().unwrap())).await.2;
    let html = part("html").await;
    assert!(html.starts_with("<!DOCTYPE html><wbr") && !html.contains("<LINK"), "{html}");
    assert!(html.contains("data:image/gif;base64,R0lG"), "{html}");
    assert_eq!((part("attachments/0").await, &mail["attachment_sizes"]), ("GIF".to_owned(), &json!([3])));
    let keys = (seal_key, running.get("/jwks.json").await.2);
    assert!(std::fs::read_to_string(scratch.join(".postrider/.gitignore")).unwrap().ends_with("\n*\n"));
    running.terminate().await;

    std::fs::create_dir(scratch.join("templates")).unwrap();
    std::fs::write(scratch.join("templates/code.txt.hbs"), "Subject: Code {{code}}\n\nHello").unwrap();
    std::fs::write(scratch.join("templates/code.json"), r#"{"code": "1"}"#).unwrap();
    let mut again = dev(&scratch, &["--mail-templates", "templates"]);
    again.env("DATABASE_URL", &url);
    let running = Serve::of(&scratch, again).await;
    assert_eq!((printed(&running, "POSTRIDER_SEAL_KEY="), running.get("/jwks.json").await.2), keys);
    assert_eq!(postrider(&["webhooks", "secret", &endpoint]).await.ok(), secret);
    let send = r#"select postrider.send_mail('{eve@example.com}', template => 'code', fields => '{"code": "123"}')"#;
    sqlx::query(send).execute(&mut PgConnection::connect(&url).await.unwrap()).await.unwrap();
    assert_eq!(caught(&running, "to", "eve@example.com").await["subject"], "Code 123");
    let bulk = "select postrider.send_mail('{all@example.com}', 'News', 'Hello', bulk => true, attachments =>
                    jsonb_build_array(jsonb_build_object('filename', 'a.pdf', 'content', repeat('AAAA', 100000))))";
    sqlx::query(bulk).execute(&mut PgConnection::connect(&url).await.unwrap()).await.unwrap();
    assert_eq!(caught(&running, "to", "all@example.com").await["attachment_sizes"], json!([300_000]));
    running.terminate().await;
}

/// Starts `dev`, and returns it with the id of the caught [`WITH_TABLE`].
async fn with_table(scratch: &TempDir, database: &TestDatabase) -> (Serve, String) {
    let running = Serve::of(scratch, dev(scratch, &["--database-url", &database.url()])).await;
    let mail = Mail::mime(WITH_TABLE).to("bob@example.com").with_sender("webmaster@localhost");
    Outbox::new().send(&mut database.connect().await, mail).await.unwrap();

    let mail = caught(&running, "subject", "Table").await;
    assert_eq!(mail["attachment_sizes"], json!([5]));
    (running, mail["id"].as_str().unwrap().to_owned())
}

#[tokio::test]
async fn the_inbox_keeps_the_size_of_a_text_file_and_overrides_the_target_of_a_link() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let (running, id) = with_table(&scratch, &database).await;
    let html = running.get(&format!("/inbox/messages/{id}/html")).await.2;
    assert!(html.starts_with("<A target=_blank\thref=") && html.contains("</A><abbr>"), "{html}");
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn in_a_browser_the_inbox_downloads_the_same_bytes_and_opens_a_link_in_a_new_tab() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let (running, id) = with_table(&scratch, &database).await;
    let hook = format!("http://{}/hooks/shop?status=500", running.address());
    let add = ["--settings", ".postrider/settings", "webhooks", "add", "--customer", "acme", "--url", &hook];
    run_command(in_folder(&scratch, &add)).await.ok();
    sqlx::query("select postrider.send_webhook('acme', 'invoice.paid', '{}')").execute(database.pool()).await.unwrap();
    browse(&running, "inbox", &[&id]).await;
}

#[tokio::test]
async fn dev_starts_for_an_application_that_does_not_seal() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let mut start = dev(&scratch, &[]);
    start.env("DATABASE_URL", database.url()).env("POSTRIDER_SEAL_KEY", "none");
    let running = Serve::of(&scratch, start).await;
    assert_eq!(printed(&running, "POSTRIDER_SEAL_KEY "), "stays as it is");
    running.terminate().await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn dev_shows_each_failure_once_until_the_delivery_succeeds() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let [own, other] = [1, 2].map(|byte| LinkKey::from_bytes(&[byte; 32]).unwrap());
    let mut start = in_folder(&scratch, &["dev", "--listen", "127.0.0.2:0", "--in-container"]);
    start.env("DATABASE_URL", database.url()).env("POSTRIDER_SEAL_KEY", own.to_text());
    let running = Serve::of(&scratch, start).await;
    assert_eq!(printed(&running, "POSTRIDER_SEAL_KEY "), "stays as it is");
    for (headers, status) in [
        ("Host: postrider:8642\r\n", 200),
        ("Host: rebound.example\r\n", 403),
        ("Host: postrider\r\nX-Forwarded-For: 192.0.2.1\r\n", 403),
    ] {
        request(running.address(), "GET /inbox/messages", headers, "").await.is(status);
    }

    let mut application = database.connect().await;
    let [own, other] = [own, other].map(|secret| SealKey::new(&secret).unwrap());
    for mail in [
        Mail::new("Opened", "code").to("ada@example.com").sealed(&own),
        Mail::new("Closed", "code").to("bob@example.com").sealed(&other),
    ] {
        Outbox::new().send(&mut application, mail).await.unwrap();
    }
    let broken = "select postrider.send_mail('{eve@example.com}', sealed => $1, account => 'user-7')";
    let for_another = own.seal(None, &["ada@example.com".into()], b"J{}").unwrap();
    sqlx::query(broken).bind(for_another).execute(&mut application).await.unwrap();
    assert_eq!(caught(&running, "to", "ada@example.com").await["subject"], "Opened");
    for (to, kind, error, words) in [
        ("bob@example.com", "retrying", "missing_seal_key", "POSTRIDER_SEAL_KEY"),
        ("eve@example.com", "failed", "broken_seal", "not those that were sealed"),
    ] {
        let failure = caught(&running, "to", to).await;
        assert_eq!((&failure["kind"], &failure["error"]), (&json!(kind), &json!(error)));
        let is_told = |line: &str| [to, error, words].iter().all(|part| line.contains(part));
        assert!(failure["text"].as_str().unwrap().contains(words), "{failure}");
        assert!(running.stderr().lines().any(is_told), "{}", running.stderr());
    }

    let postrider = async |arguments: &[&str]| {
        run_command(in_folder(&scratch, &[&["--settings", ".postrider/settings"], arguments].concat())).await.ok()
    };
    let hook = format!("http://{}/hooks/shop", running.address());
    let endpoint = postrider(&["webhooks", "add", "--customer", "acme", "--url", &format!("{hook}?status=500")]).await;
    let endpoint = endpoint.trim();
    sqlx::query("select postrider.send_webhook('acme', 'invoice.paid', '{}')").execute(&mut application).await.unwrap();
    let failure = caught(&running, "to", "acme").await;
    assert_eq!((&failure["subject"], &failure["error"]), (&json!("webhook invoice.paid"), &json!("500")));
    let count = async |to: &str| {
        let all = request(running.address(), "GET /inbox/messages", "", "").await.is(200);
        all.as_array().unwrap().iter().filter(|one| one["to"] == to).count()
    };
    eventually(TIMEOUT, "two retries", async || count("/hooks/shop?status=500").await >= 3).await;
    assert_eq!(count("acme").await, 1);
    postrider(&["webhooks", "set", endpoint, "--url", &hook, "--redirect-waiting"]).await;
    postrider(&["deliveries", "make-due", "--channel", "webhook"]).await;
    eventually(TIMEOUT, "the entry goes away", async || count("acme").await == 0).await;

    let needless =
        "select postrider.enqueue('email', 'a', 'a', jsonb_build_object('account', gen_random_uuid(), 'message',
                        jsonb_build_object('kind', 'verification_link', 'address', gen_random_uuid())))";
    sqlx::query(needless).execute(&mut application).await.unwrap();
    let is_told = async || running.stderr().contains("was not sent: the link was no longer needed");
    eventually(TIMEOUT, "it says that the link was not sent", is_told).await;
    assert_eq!(running.terminate().await.matches("is tried again (500)").count(), 1);
}

#[tokio::test]
async fn dev_yields_to_a_real_service_and_does_not_loosen_its_policy() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let url = database.url();
    let here = ["--database-url", url.as_str()];
    let postrider = async |arguments: &[&str]| run(&[arguments, &here].concat()).await;
    let loopback = ["--allow-network-for-tests-and-demos", "127.0.0.0/8", "--name-server", "127.0.0.1:9"];
    let add = async || {
        let add = ["webhooks", "add", "--customer", "acme", "--url", "http://127.0.0.1:9/"];
        postrider(&[&add, &loopback[..2]].concat()).await
    };
    add().await.failed(2, &["must begin with https://"]);
    let insert = "insert into postrider.webhook_endpoints (id, owner, url, event_types) values (gen_random_uuid(), 'a', $1, '{*}')";
    for far in ["http://shop.invalid/", "http://localhost.invalid/", "http://localhost:1@shop.invalid/"] {
        let error = sqlx::query(insert).bind(far).execute(database.pool()).await.unwrap_err();
        assert!(error.as_database_error().unwrap().is_check_violation(), "{error}");
    }

    let with_issuer = [&here[..], &["--issuer", "http://localhost:3000"]].concat();
    let mut running = Serve::of(&scratch, dev(&scratch, &with_issuer)).await;
    let endpoint = add().await.ok();
    run_command(dev(&scratch, &here)).await.failed(2, &["another `postrider dev` is running"]);
    let signing_key = key(&scratch).await;
    let signing = ["serve", "--listen", "127.0.0.1:0", "--signing-key", signing_key.as_str()];
    run(&[&signing[..], &with_issuer, &loopback].concat()).await.failed(2, &["is not a valid issuer"]);

    let webhook_key = scratch.arg(".postrider/webhook.key");
    let serve = Serve::start(&scratch, &[&here[..], &loopback, &["--webhook-key", &webhook_key]].concat()).await;
    assert_eq!(running.ended().await.code(), Some(1));
    assert!(running.stderr().contains("a real service has started"), "{}", running.stderr());
    postrider(&["webhooks", "test", endpoint.trim()]).await.failed(1, &["is not HTTPS"]);
    add().await.failed(2, &["must begin with https://"]);
    assert_eq!(serve.get("/inbox/messages").await.0, 404);

    let take_over = [&here[..], &["--take-over"]].concat();
    run_command(dev(&scratch, &take_over)).await.failed(2, &["still running"]);
    serve.terminate().await;
    run_command(dev(&scratch, &here)).await.failed(2, &["a real service has delivered", "--take-over"]);
    sqlx::query("delete from postrider.replicas").execute(database.pool()).await.unwrap();
    Serve::of(&scratch, dev(&scratch, &take_over)).await.terminate().await;

    run_command(dev(&scratch, &["--folder", "."])).await.failed(2, &["did not make", "--folder"]);
    assert!(!scratch.join(".gitignore").exists());
}

#[tokio::test]
async fn the_dev_policy_admits_only_loopback_and_makes_no_dns_query() {
    let policy = AddressPolicy::default().confined_to_this_machine();
    for url in ["http://localhost/", "http://app.localhost:3000/a", "http://127.0.0.1:443/", "http://[::1]:8000/"] {
        assert_eq!(Destination::parse_with(url, &policy).unwrap().as_str(), url);
        assert_eq!(Destination::parse(url), Err(DestinationError::Scheme));
    }
    assert_eq!(Destination::parse_with("http://shop.example/", &policy), Err(DestinationError::Scheme));
    for (address, is_admitted) in
        [("127.0.0.2:1", true), ("[::1]:1", true), ("1.1.1.1:1", false), ("[2002:7f00:1::]:1", false)]
    {
        assert_eq!(policy.admit(address.parse().unwrap()).is_ok(), is_admitted, "{address}");
    }
    let dns = Dns::saying(Found::at(&["127.0.0.1"])).await;
    let lenient = AddressPolicy::allowing_networks_for_tests_and_demos(vec!["127.0.0.0/8".parse().unwrap()]);
    for (sending, url) in [(policy.clone(), "https://shop.example:9/"), (lenient, "http://127.0.0.1:9/")] {
        let client = HttpsClient::new(HttpsConfig {
            policy: sending,
            name_server: Some(dns.address()),
            ..HttpsConfig::default()
        });
        let destination = Destination::parse_with(url, &policy).unwrap();
        let sent = client.unwrap().post(&destination, HeaderMap::new(), Bytes::new()).await;
        assert_eq!(sent.err(), Some(Reason::RefusedDestination), "{url}");
    }
    assert_eq!(dns.asked(), []);
}
