//! Endpoints with headers and secrets of their own, and changes of secrets and keys.

use std::time::Duration;

use hyper::HeaderMap;
use hyper::header::{HeaderName, HeaderValue};
use postrider::host::testing;
use postrider::local::ca::Ca;
use serde_json::{Value, json};
use standardwebhooks::Webhook;

use crate::channels::webhook::{LOOPBACK, WebhookFixture, accepted};
use support::outbound::receiver::Receiver;
use support::program::{ProgramOutput, Serve, TIMEOUT, command, run, run_command};
use support::{TempDirExt, eventually};

const BROUGHT: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

#[derive(Debug)]
struct Request {
    headers: HeaderMap,
    body: String,
}

impl Request {
    fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(|value| value.to_str().unwrap())
    }

    fn verifies(&self, secret: &str) -> bool {
        Webhook::new(secret).unwrap().verify(self.body.as_bytes(), &self.headers).is_ok()
    }
}

/// Waits until the receiver has had `count` requests, and returns the last of them.
async fn nth(receiver: &Receiver, count: usize) -> Request {
    let requests = || receiver.seen().into_iter().map(|seen| seen.request).filter(|one| !one.is_empty());
    eventually(TIMEOUT, "the request arrives", async || requests().count() >= count).await;
    let request = requests().nth(count - 1).unwrap();
    let (head, body) = request.split_once("\r\n\r\n").unwrap();
    let header =
        |(name, value): (&str, &str)| (HeaderName::try_from(name).unwrap(), HeaderValue::try_from(value).unwrap());
    let headers = head.lines().skip(1).filter_map(|line| line.split_once(": ")).map(header).collect();
    Request { headers, body: body.to_owned() }
}

/// Sends a test message to an endpoint at the site's own receiver, and returns the request.
async fn tested(site: &WebhookFixture, id: &str) -> Request {
    let before = site.receiving.receiver.seen().iter().filter(|seen| !seen.request.is_empty()).count();
    site.webhooks(&["test", id]).await.ok();
    nth(&site.receiving.receiver, before + 1).await
}

fn file(site: &WebhookFixture, name: &str, content: &str) -> String {
    std::fs::write(site.scratch.join(name), content).unwrap();
    site.scratch.arg(name)
}

async fn set(site: &WebhookFixture, id: &str, flags: &[&str]) -> ProgramOutput {
    site.webhooks(&[&["set", id, "--webhook-key", &site.key], flags, &LOOPBACK].concat()).await
}

#[tokio::test]
async fn an_endpoint_gets_its_own_headers_and_the_secret_that_it_brought_and_nothing_shows_them() {
    let site = WebhookFixture::new(accepted()).await;
    let headers = file(&site, "headers", "\u{feff}X-Api-Key: k3y-of-acme\r\n\r\nUser-Agent:  acme/1 \r\n");
    let (login, secret) = (file(&site, "login", "Aladdin:open sesame\n"), file(&site, "secret", BROUGHT));
    let sealed = ["--headers-file", &headers, "--basic-file", &login, "--secret-file", &secret];
    let id = site.add("acme", &[&sealed[..], &["--webhook-key", &site.key]].concat()).await;
    let serve = site.serve_with("webhook=1h..1h", &["--log", "debug"]).await;

    let request = tested(&site, &id).await;
    assert_eq!([request.header("x-api-key"), request.header("user-agent")], [Some("k3y-of-acme"), Some("acme/1")]);
    assert_eq!(request.header("authorization"), Some("Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ=="), "RFC 7617 2");
    assert!(request.verifies(BROUGHT));
    assert_eq!(site.secret("secret", &id).await, BROUGHT);

    let url = site.database.url();
    let flags = ["--bearer-file", "-", "--remove-header", "User-Agent", "--webhook-key", &site.key];
    let mut piped = command(&[&["webhooks", "set", &id, "--database-url", &url], &flags[..]].concat());
    piped.stdin(std::fs::File::open(file(&site, "token", "t0ken-of-acme\n")).unwrap());
    run_command(piped).await.ok();
    let request = tested(&site, &id).await;
    let logins = [request.header("authorization"), request.header("x-api-key")];
    assert_eq!(logins, [Some("Bearer t0ken-of-acme"), Some("k3y-of-acme")]);
    // The OWASP Core Rule Set asks for these.
    assert!(request.header("user-agent").unwrap().starts_with("postrider/"));
    assert_eq!([request.header("accept"), request.header("content-type")], [Some("*/*"), Some("application/json")]);

    let listed = site.webhooks(&["list", "--json"]).await.json();
    assert_eq!(listed[0]["header_names"], json!(["authorization", "x-api-key"]));
    let table = site.webhooks(&["list"]).await.ok();
    assert!(table.contains("headers: authorization x-api-key"), "{table}");
    let rows = "select concat((select json_agg(e) from postrider.webhook_endpoints e), (select json_agg(e) from postrider.events e))";
    let rows: String = sqlx::query_scalar(rows).fetch_one(site.database.pool()).await.unwrap();
    let everything = format!("{listed} {table} {rows} {}", serve.terminate().await);
    for secret in ["-of-acme", "QWxhZGRpbj", &BROUGHT[6..]] {
        assert!(!support::reveals(&everything, secret), "{secret} in {everything}");
    }
}

#[tokio::test]
async fn headers_and_secrets_that_cannot_work_are_refused_without_showing_them_and_change_nothing() {
    let site = WebhookFixture::new(accepted()).await;
    let id = site.add("acme", &[]).await;
    let many: String = (0..21).map(|number| format!("X-{number}: s3cret\n")).collect();
    for (flag, content, why) in [
        ("--headers-file", "A: s3cret\nContent-Length: 0", "line 2"),
        ("--headers-file", "Transfer-Encoding: s3cret", "framing"),
        ("--headers-file", "HOST: s3cret", "framing"),
        ("--headers-file", "Webhook-Signature: s3cret", "signature"),
        ("--headers-file", "s3cret", "Name: value"),
        ("--headers-file", "my s3cret: a", "needs a name"),
        ("--headers-file", "A: s3cret\x01", "printable ASCII"),
        ("--headers-file", "A: s3cret\na: 2", "twice"),
        ("--headers-file", many.as_str(), "at most 20"),
        ("--basic-file", "s3cret", "user:password"),
        ("--bearer-file", "s3cret\nX-Admin: 1", "single line"),
        ("--secret-file", "whsec_s3cretAA", "24 to 128 bytes"),
    ] {
        let done =
            set(&site, &id, &["--description", "new", flag, &file(&site, "given", content)]).await.failed(2, &[why]);
        assert!(!done.stderr.contains("s3cret"), "{done:?}");
    }
    let token = file(&site, "token", "t0ken");
    site.webhooks(&["set", &id, "--bearer-file", &token]).await.failed(2, &["--webhook-key"]);
    let listed = site.webhooks(&["list", "--json"]).await.json();
    assert_eq!([&listed[0]["description"], &listed[0]["header_names"]], [&json!(""), &json!([])]);
}

#[tokio::test]
async fn a_login_reaches_only_the_server_that_it_was_registered_with_and_a_new_url_keeps_secret_and_backlog() {
    let site = WebhookFixture::new(accepted()).await;
    let (old, new) = (&site.receiving.receiver, site.receiving.beside(vec![accepted()]).await);
    let stranger = site.receiving.beside(vec![accepted()]).await;
    let url = |receiver: &Receiver| format!("https://127.0.0.1:{}/in", receiver.port());
    let (headers, token) =
        (file(&site, "headers", "X-Tenant: 7\nAuthorization: Bearer old"), file(&site, "token", "new"));
    let id = site.add("acme", &["--headers-file", &headers, "--webhook-key", &site.key]).await;
    let secret = site.secret("secret", &id).await;
    site.send("acme", "invoice.paid", json!("before the change")).await;

    site.webhooks(&[&["set", &id, "--url", &url(&new)], &LOOPBACK[..]].concat()).await.failed(2, &["--webhook-key"]);
    set(&site, &id, &["--url", &url(&stranger), "--customer", "globex"]).await.failed(2, &["headers do not follow"]);
    set(&site, &id, &["--url", &url(&new), "--bearer-file", &token, "--keep-waiting"]).await.ok();
    site.send("acme", "invoice.paid", json!("after the change")).await;
    let _serve = site.serve_with("webhook=1h..1h", &[]).await;
    for (receiver, login) in [(old, "Bearer old"), (&new, "Bearer new")] {
        let request = nth(receiver, 1).await;
        assert_eq!([request.header("authorization"), request.header("x-tenant")], [Some(login), Some("7")]);
        assert!(request.verifies(&secret));
    }

    // A role that can write the table, but has no key, changes the URL.
    let moved = sqlx::query("update postrider.webhook_endpoints set url = $1").bind(url(&stranger));
    moved.execute(site.database.pool()).await.unwrap();
    site.webhooks(&["test", &id]).await.ok();
    assert_eq!(nth(&stranger, 1).await.header("authorization"), None);
    let relabel = "update postrider.webhook_endpoints set sealed = replace(sealed::text, $1, $2)::jsonb";
    let [from, to] = [&new, &stranger].map(|receiver| format!("127.0.0.1:{}\"", receiver.port()));
    sqlx::query(relabel).bind(from).bind(to).execute(site.database.pool()).await.unwrap();
    site.webhooks(&["test", &id]).await.failed(1, &["no webhook key", "--webhook-key"]);
    assert!(stranger.seen().iter().all(|seen| !seen.request.contains("Bearer")));
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn each_rotated_secret_lasts_its_own_day_and_the_eleventh_rotation_of_a_day_is_refused() {
    let site = WebhookFixture::new(accepted()).await;
    let id = site.add("acme", &[]).await;
    let mut connection = site.database.connect().await;
    let mut secrets = vec![site.secret("secret", &id).await, site.secret("rotate", &id).await];
    testing::let_pass(&mut connection, Duration::from_secs(20 * 3600)).await.unwrap();
    // A secret that is brought along later is a rotation, but only once.
    for _ in 0..2 {
        set(&site, &id, &["--secret-file", &file(&site, "secret", BROUGHT)]).await.ok();
    }
    secrets.push(BROUGHT.to_owned());
    for _ in 0..8 {
        secrets.push(site.secret("rotate", &id).await);
    }
    site.webhooks(&["rotate", &id, "--webhook-key", &site.key]).await.failed(2, &["10 times", "a day old"]);
    let _serve = site.serve().await;
    let valid = async || {
        let request = tested(&site, &id).await;
        (0..secrets.len()).filter(|index| request.verifies(&secrets[*index])).collect::<Vec<_>>()
    };
    assert_eq!(valid().await, Vec::from_iter(0..=10));
    let older = "update postrider.webhook_endpoints
                    set rotated_at = rotated_at - $1, earlier_rotations = array(select at - $1 from unnest(earlier_rotations) at)";
    for (hours, first_valid) in [(5, 1), (20, 10)] {
        sqlx::query(older).bind(Duration::from_secs(hours * 3600)).execute(&mut connection).await.unwrap();
        assert_eq!(valid().await, Vec::from_iter(first_valid..=10));
    }
}

#[tokio::test]
async fn the_documented_steps_retire_a_webhook_key_and_every_receiver_verifies_at_each_step() {
    let site = WebhookFixture::new(accepted()).await;
    let (old, new) = (site.key.clone(), site.scratch.arg("new.key"));
    run(&["keys", "generate-secret", &new]).await.ok();
    let (old_first, new_first) = (format!("{old},{new}"), format!("{new},{old}"));
    let serve = async |keys: &str| {
        let usual = ["--database-url", &site.database.url(), "--extra-roots", site.receiving.roots()];
        let own = ["--webhook-key", keys, "--name-server", "127.0.0.1:9"];
        let serve = Serve::start(&site.scratch, &[&usual[..], &own, &LOOPBACK].concat()).await;
        assert!(!serve.stderr().contains("leaves the channel to others"), "{}", serve.stderr());
        serve
    };
    let secret = async |id: &str, keys: &str| site.webhooks(&["secret", id, "--webhook-key", keys]).await.ok();
    let (token, brought) = (file(&site, "token", "t0ken"), file(&site, "secret", BROUGHT));
    let derived = site.add("acme", &[]).await;
    let sealed = site.add("globex", &["--bearer-file", &token, "--secret-file", &brought, "--webhook-key", &old]).await;
    let late = site.add("initech", &[]).await;
    let first = secret(&derived, &old).await;
    let verify = async || {
        assert!(tested(&site, &derived).await.verifies(first.trim()));
        let request = tested(&site, &sealed).await;
        assert!(request.verifies(BROUGHT) && request.header("authorization") == Some("Bearer t0ken"));
    };

    let mut running = serve(&old).await;
    site.webhooks(&["reseal", "--webhook-key", &new_first]).await.failed(2, &["lacks this webhook key"]);
    for keys in [&old_first, &new_first] {
        std::mem::replace(&mut running, serve(keys).await).terminate().await;
        verify().await;
    }
    let shown_meanwhile = secret(&late, &new_first).await;
    site.webhooks(&["reseal", "--webhook-key", &new]).await.failed(2, &["another webhook key"]);
    site.webhooks(&["reseal", "--webhook-key", &new, "--webhook-key", &old]).await.ok();
    std::mem::replace(&mut running, serve(&new).await).terminate().await;
    verify().await;
    assert!(tested(&site, &late).await.verifies(shown_meanwhile.trim()));
    assert_eq!(secret(&derived, &new).await, first);
    running.terminate().await;
}

#[tokio::test]
async fn each_refusal_on_the_way_to_a_first_webhook_names_the_flag_that_helps() {
    let site = WebhookFixture::new(accepted()).await;
    let (ca, flag) = (Ca::new(), LOOPBACK.join(" "));
    let receiver = Receiver::scripted(ca.certify(&["localhost"]), vec![accepted()]).await;
    let url = format!("https://localhost:{}/in", receiver.port());
    let add = async |url: &str, flags: &[&str]| {
        site.webhooks(&[&["add", "--customer", "acme", "--url", url], flags].concat()).await
    };
    add(&url.replace("https", "http"), &[]).await.failed(2, &["https", "--extra-roots", &flag]);
    add(&url, &[]).await.failed(2, &[&flag, "`serve`"]);
    add(&url, &["--private-network", "127.0.0.0/8"]).await.failed(2, &[&flag]);
    let added = add(&url, &[&LOOPBACK[..], &["--webhook-key", &site.key]].concat()).await;
    assert!(added.stderr.contains(&format!("`serve` needs {flag} too")), "{added:?}");
    let printed: Vec<&str> =
        added.stderr.split("`postrider webhooks ").nth(1).unwrap().split([' ', '`']).take(4).collect();
    let (secret, id) = (site.webhooks(&printed).await.ok(), added.stdout.trim());

    let database = site.database.url();
    let usual = ["--database-url", &database, "--webhook-key", &site.key, "--name-server", "127.0.0.1:9"];
    let serve = Serve::start(&site.scratch, &usual).await;
    site.webhooks(&["test", id]).await.failed(1, &[&flag]);
    serve.terminate().await;
    let roots = ["--extra-roots", ca.path().to_str().unwrap()];
    let _serve = Serve::start(&site.scratch, &[&usual[..], &LOOPBACK, &roots].concat()).await;
    site.webhooks(&["test", id]).await.ok();
    assert!(nth(&receiver, 1).await.verifies(secret.trim()));
}

#[tokio::test]
async fn a_stream_that_has_moved_sends_its_authorization_only_to_the_new_server() {
    let site = WebhookFixture::new(accepted()).await;
    let new = site.receiving.beside(vec![accepted()]).await;
    let database = site.database.url();
    let streams =
        async |words: &[&str]| run(&[&["streams", "--database-url", &database], words, &LOOPBACK].concat()).await.ok();
    let add = "add --name risk --audience rp --algorithm ES256 --authorization file:token --url";
    let id = streams(&[&add.split(' ').collect::<Vec<_>>()[..], &[&site.receiving.uri()]].concat()).await;
    site.database.execute("select postrider.tell_streams('session-revoked', 'ada')").await;
    streams(&["set", id.trim(), "--url", &format!("https://127.0.0.1:{}/events", new.port())]).await;
    site.database.execute("select postrider.tell_streams('session-revoked', 'ben')").await;
    file(&site, "token", "Bearer of-the-new-server");
    let flags = ["--ssf", "--secrets", &site.scratch.arg(""), "--database-url", &database];
    let _serve = site.receiving.serve(&site.scratch, &flags).await;
    let logins: Vec<Value> = [nth(&site.receiving.receiver, 1).await, nth(&new, 1).await]
        .iter()
        .map(|one| json!(one.header("authorization")))
        .collect();
    assert_eq!(logins, [Value::Null, json!("Bearer of-the-new-server")]);
}

#[tokio::test]
async fn another_customer_gets_a_new_secret_and_the_former_ones_messages_keep_theirs() {
    let site = WebhookFixture::new(accepted()).await;
    let brought = file(&site, "secret", BROUGHT);
    let id = site.add("acme", &[]).await;
    let derived = site.secret("secret", &id).await;
    set(&site, &id, &["--secret-file", &brought]).await.ok();
    site.send("acme", "for.acme", json!({})).await;

    let next = format!("{}?next", site.receiving.uri());
    let hand_over = ["--customer", "globex", "--url", &next];
    set(&site, &id, &[&hand_over[..], &["--secret-file", &brought]].concat()).await.failed(2, &["knows this secret"]);
    let changed = set(&site, &id, &hand_over).await;
    assert!(changed.stderr.contains("new secret"), "{changed:?}");
    let new = site.secret("secret", &id).await;
    let verifying = |request: Request| [derived.as_str(), BROUGHT, &new].map(|secret| request.verifies(secret));

    let _serve = site.serve().await;
    assert_eq!(verifying(nth(&site.receiving.receiver, 1).await), [false, true, false]);
    site.send("globex", "for.globex", json!({})).await;
    assert_eq!(verifying(nth(&site.receiving.receiver, 2).await), [false, false, true]);
}

#[tokio::test]
async fn a_renamed_customer_keeps_its_secret_only_if_the_change_names_it() {
    let site = WebhookFixture::new(accepted()).await;
    let id = site.add("acme", &[]).await;
    let first = site.secret("secret", &id).await;
    let _serve = site.serve().await;

    set(&site, &id, &["--customer", "acme"]).await.ok();
    set(&site, &id, &["--customer", "acme-inc", "--secret-file", &file(&site, "secret", &first)]).await.ok();
    assert!(tested(&site, &id).await.verifies(&first));

    let is_idle = "select not exists (select from postrider.deliveries where status = 'pending')";
    eventually(TIMEOUT, "the test has ended", async || site.database.scalar::<bool>(is_idle).await).await;
    site.webhooks(&["set", &id, "--customer", "globex"]).await.ok();
    let request = tested(&site, &id).await;
    assert!(!request.verifies(&first) && request.verifies(&site.secret("secret", &id).await));
}
