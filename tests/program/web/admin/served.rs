//! The admin page as `postrider serve` has it.

use std::process::Stdio;

use chrono::Utc;
use postrider::internal::{CredentialRole, hash_password};
use serde_json::Value;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::Command;
use tokio::time::timeout;
use uuid::Uuid;

use crate::fixtures::{NO_RETRIES, Receiving, sign_out, status, waiting};
use support::http::{FORM, Request};
use support::outbound::receiver::{Step, http};
use support::program::{Serve, TIMEOUT, command, run};
use support::{TempDirExt, TestDatabase, eventually, temp_dir};
use support::{peer, sized};

/// Status, head and body.
pub type Answer = (u16, String, String);

pub async fn send(serve: &Serve, line: &str, headers: &[(&str, &str)], body: &str) -> Answer {
    let port = serve.address().rsplit_once(':').unwrap().1;
    let mut request = Request::new(format!("127.0.0.1:{port}"), line).http_1_1();
    if !headers.iter().any(|(name, _)| *name == "Host") {
        request = request.header("Host", serve.address());
    }
    for (name, value) in headers {
        request = request.header(name, value);
    }
    let response = request.header("Content-Type", FORM).body(body).send().await;
    (response.status, response.raw_head, response.body)
}

pub fn header<'a>(answer: &'a Answer, name: &str) -> &'a str {
    let lines = answer.1.lines().filter_map(|line| line.split_once(": "));
    lines.filter(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, value)| value).next().unwrap_or_default()
}

/// The name and value of the cookie that an answer sets.
fn cookie(answer: &Answer) -> String {
    header(answer, "set-cookie").split(';').next().unwrap().to_owned()
}

/// The cookie with the token, and the token.
pub async fn token(serve: &Serve, headers: &[(&str, &str)]) -> (String, String) {
    let cookie = cookie(&send(serve, "GET /admin", headers, "").await);
    let token = cookie.split_once('=').expect("a token").1.to_owned();
    (cookie, token)
}

/// The id of the plan that a confirmation page offers.
pub fn plan_in(page: &str) -> &str {
    &page.split_once("name=\"plan\" value=\"").unwrap_or_else(|| panic!("no plan in {page}")).1[..36]
}

async fn fail_all(database: &TestDatabase) {
    let fail =
        "update postrider.deliveries set status = 'failed', last_error = '410', status_since = statement_timestamp()";
    sqlx::query(fail).execute(database.pool()).await.unwrap();
}

/// A program that sends nothing, as its receivers are held.
async fn quiet(scratch: &TempDir, database: &TestDatabase, further: &[&str]) -> Serve {
    let url = database.url();
    let arguments = [&["--database-url", &url, "--poll-interval", "1h"][..], further].concat();
    Receiving::content(scratch).await.serve(scratch, &arguments).await
}

#[tokio::test]
async fn nothing_changes_but_by_a_form_of_the_page_itself() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let id = waiting(&database).await;
    fail_all(&database).await;
    let serve = quiet(&scratch, &database, &[]).await;
    let (cookie, token) = token(&serve, &[]).await;
    let retry = format!("POST /admin/deliveries/{id}/retry");
    let form = format!("token={token}");
    for (headers, form) in [
        (vec![], form.as_str()),
        (vec![("Cookie", cookie.as_str())], ""),
        (vec![("Cookie", &cookie)], "token=00000000000000000000000000000000"),
        (vec![("Cookie", &cookie), ("Sec-Fetch-Site", "cross-site")], &form),
        (vec![("Cookie", &cookie), ("Sec-Fetch-Site", "same-site")], &form),
        (vec![("Cookie", &cookie), ("Origin", "https://elsewhere.example")], &form),
        (vec![("Cookie", &cookie), ("Host", "rebound.example")], &form),
    ] {
        let refused = send(&serve, &retry, &headers, form).await;
        assert_eq!(refused.0, 403, "{headers:?} {form}");
        assert!(header(&refused, "content-security-policy").starts_with("default-src 'none'"), "{}", refused.1);
        assert_eq!(status(&database, id).await, "failed");
    }
    let looked = send(&serve, &retry.replace("POST", "GET"), &[("Cookie", &cookie)], "").await;
    assert_eq!((looked.0, status(&database, id).await.as_str()), (405, "failed"));

    let done = send(&serve, &retry, &[("Cookie", &cookie), ("Sec-Fetch-Site", "same-origin")], &form).await;
    assert_eq!((done.0, header(&done, "location")), (303, format!("/admin/deliveries/{id}?done=retry").as_str()));
    let by: Value = sqlx::query_scalar("select payload from postrider.events where kind = 'delivery_retried'")
        .fetch_one(database.pool())
        .await
        .unwrap();
    assert_eq!(by["delivery"], id.to_string());
    serve.terminate().await;
}

#[tokio::test]
async fn all_that_match_are_retried_once_their_exact_number_is_confirmed() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    for _ in 0..3 {
        waiting(&database).await;
    }
    fail_all(&database).await;
    let serve = quiet(&scratch, &database, &[]).await;
    let (cookie, token) = token(&serve, &[]).await;
    let cookie = [("Cookie", cookie.as_str())];
    let asked = send(&serve, "GET /admin/confirm?act=retry-all&error=410", &cookie, "").await;
    assert!(asked.2.contains("Retry 3 deliveries?"), "{}", asked.2);
    // The confirmed act leaves out a delivery that was recorded after the question.
    let late = waiting(&database).await;
    let fail = "update postrider.deliveries set status = 'failed', last_error = '410', status_since = statement_timestamp() where id = $1";
    sqlx::query(fail).bind(late).execute(database.pool()).await.unwrap();
    let form = format!("token={token}&plan={}", plan_in(&asked.2));
    let mut done = send(&serve, "POST /admin/operations", &cookie, &form).await;
    // An operation that takes over two seconds gets a page of its own.
    if done.0 == 303 {
        let page = format!("GET {}", header(&done, "location"));
        eventually(TIMEOUT, "the operation ends", async || {
            done = send(&serve, &page, &cookie, "").await;
            done.2.contains("3 of 3 retried")
        })
        .await;
    }
    assert!(done.0 == 200 && done.2.contains("3 of 3 retried"), "{}", done.2);
    assert_eq!(status(&database, late).await, "failed");
    serve.terminate().await;
}

#[tokio::test]
async fn with_accounts_nobody_is_let_in_without_a_password() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let id = waiting(&database).await;
    fail_all(&database).await;

    let mut lines = String::new();
    for (name, role) in [("ann", "operator"), ("vic", "viewer")] {
        let mut hashing = command(&["keys", "hash-password", "--name", name, "--role", role]);
        let mut hashing = hashing.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        hashing.stdin.take().unwrap().write_all(b"correct horse battery\n").await.unwrap();
        lines += &String::from_utf8(hashing.wait_with_output().await.unwrap().stdout).unwrap();
    }
    std::fs::write(scratch.join("people"), &lines).unwrap();
    let serve = quiet(&scratch, &database, &["--admin-credentials", &scratch.arg("people")]).await;
    let page = format!("GET /admin/deliveries/{id}");
    let turned_away = send(&serve, &page, &[], "").await;
    assert_eq!(turned_away.0, 303);
    assert_eq!(header(&turned_away, "location"), format!("/admin/login?to=%2Fdeliveries%2F{id}"));
    assert_eq!(send(&serve, "POST /admin/login", &[], "name=ann&password=wrong").await.0, 403);
    for (name, may) in [("ann", 303), ("vic", 403)] {
        let form = format!("name={name}&password=correct+horse+battery&to=/deliveries/{id}");
        let entered = send(&serve, "POST /admin/login", &[], &form).await;
        assert_eq!((entered.0, header(&entered, "location")), (303, format!("/admin/deliveries/{id}").as_str()));
        let session = cookie(&entered);
        assert!(header(&entered, "set-cookie").contains("SameSite=Strict; HttpOnly"));
        let (proof, token) = token(&serve, &[("Cookie", &session)]).await;
        let both = format!("{session}; {proof}");
        let retry = format!("POST /admin/deliveries/{id}/retry");
        assert_eq!(send(&serve, &retry, &[("Cookie", &both)], &format!("token={token}")).await.0, may, "{name}");
        send(&serve, "POST /admin/logout", &[("Cookie", &both)], "").await;
        assert_eq!(send(&serve, &page, &[("Cookie", &both)], "").await.0, 303, "signed out");
    }
    serve.terminate().await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn strangers_who_guess_names_and_passwords_keep_no_operator_out_even_after_a_restart() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let mut hashing = command(&["keys", "hash-password", "--name", "ann", "--role", "operator"]);
    let mut hashing = hashing.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    hashing.stdin.take().unwrap().write_all(b"correct horse battery\n").await.unwrap();
    std::fs::write(scratch.join("people"), hashing.wait_with_output().await.unwrap().stdout).unwrap();
    let flags = ["--database-url", &database.url(), "--admin-credentials", &scratch.arg("people")];
    let flags = [&flags[..], &["--scim", "--name-server", "127.0.0.1:9"]].concat();
    let (login, right) = ("POST /admin/login", "name=ann&password=correct+horse+battery");
    let guess = async |serve: &Serve, name: &str| {
        let request = Request::new(serve.address(), login).header("Cookie", "postrider_admin_browser=forged");
        request.header("Content-Type", FORM).body(&format!("name={name}&password=wrong")).start().await.unwrap()
    };

    let serve = Serve::start(&scratch, &flags).await;
    for round in 0..sized(2, 22) {
        let mut guesses = Vec::new();
        for name in 0..50 {
            guesses.push(guess(&serve, &format!("{round}-{name}")).await);
        }
        for mut guess in guesses {
            timeout(TIMEOUT, guess.read_to_end(&mut Vec::new())).await.unwrap().unwrap();
        }
    }
    for _ in 0..5 {
        assert_eq!(send(&serve, login, &[], "name=ann&password=wrong").await.0, 403);
    }
    let entered = send(&serve, login, &[], right).await;
    assert_eq!(entered.0, 303);
    let browser = entered.1.split([' ', ';']).find(|word| word.starts_with("postrider_admin_browser=")).unwrap();
    serve.terminate().await;

    let serve = Serve::start(&scratch, &flags).await;
    // Any one guess can get a place that has just become free, so the guesses go on until one is turned away.
    let mut answers = tokio::task::JoinSet::new();
    eventually(TIMEOUT, "the line of the name fills", async || {
        for _ in 0..30 {
            let mut stream = guess(&serve, "ann").await;
            answers.spawn(async move {
                let mut status = [0; "HTTP/1.0 429".len()];
                stream.read_exact(&mut status).await.is_ok() && status.ends_with(b"429")
            });
        }
        std::iter::from_fn(|| answers.try_join_next()).any(Result::unwrap)
    })
    .await;
    assert_eq!(send(&serve, login, &[("Cookie", browser)], right).await.0, 303);
    assert_eq!(send(&serve, login, &[("Cookie", browser)], "name=ann&password=wrong").await.0, 403);
    assert_eq!(send(&serve, "GET /admin", &[("Cookie", browser)], "").await.0, 303, "the cookie is no session");
}

/// Texts that do something where they are not escaped.
const HOSTILE: &str = r#""'><script>window.hit=1</script><img src=x onerror=window.hit=1>{{7}}"#;

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn in_a_browser_by_keyboard_alone_a_failure_is_found_understood_retried_and_seen_to_succeed() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let answer = |status| vec![Step::Send(http(status, &["content-length: 0", "connection: close"], ""))];
    let receiving = Receiving::scripted(&scratch, vec![answer("410 Gone"), answer("200 OK")]).await;
    let hostile = waiting(&database).await;
    sqlx::query(
        "update postrider.deliveries set status = 'failed', last_error = 'timeout', owner = $1, subject = $1, ordering_key = $1,
                ordinal = 1, destination = $1, dedup_key = $1, metadata = to_jsonb($1::text),
                payload = jsonb_build_object($1::text, $1::text), attempt = 2, history = array[$2]",
    )
    .bind(HOSTILE)
    .bind(format!("2 {} 12 retried <script>window.hit=1</script> <img/src=x/onerror=window.hit=1>", Utc::now().timestamp_millis()))
    .execute(database.pool())
    .await
    .unwrap();
    let hold = "insert into postrider.delivery_holds (channel, owner, held_by) values ('email', $1, $1)";
    sqlx::query(hold).bind(HOSTILE).execute(database.pool()).await.unwrap();
    let serve = receiving.serve(&scratch, &["--database-url", &database.url()]).await;
    let id = sign_out(&mut database.connect().await, &receiving.uri()).await;
    eventually(TIMEOUT, "it failed", async || status(&database, id).await == "failed").await;
    let rename = "update postrider_identity.oidc_clients c set name = $1 from postrider.deliveries d
                   where d.id = $2 and d.owner = c.id returning c.id";
    let owner: String = sqlx::query_scalar(rename).bind(HOSTILE).bind(id).fetch_one(database.pool()).await.unwrap();
    browse(&serve, id, hostile, owner).await;
    assert_eq!(status(&database, id).await, "succeeded");
    assert_eq!(status(&database, hostile).await, "failed");
    serve.terminate().await;
}

async fn browse(serve: &Serve, id: Uuid, hostile: Uuid, owner: String) {
    let mut browsing = Command::new(peer::python());
    browsing.arg(peer::script("admin/keyboard.py")).args([
        format!("http://{}/admin", serve.address()),
        id.to_string(),
        hostile.to_string(),
        owner,
    ]);
    browsing.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/target/admin")).kill_on_drop(true);
    let browsed = timeout(7 * TIMEOUT, browsing.output()).await.expect("the browser ends").unwrap();
    assert!(browsed.status.success(), "{}", String::from_utf8_lossy(&browsed.stderr));
}

#[tokio::test]
async fn without_its_database_the_page_says_so_and_what_to_do() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let serve = quiet(&scratch, &database, &[]).await;
    database.set_reachable(false).await;
    let (code, _, body) = serve.get("/admin/deliveries").await;
    assert_eq!(code, 503);
    assert!(body.contains("The database does not answer") && body.contains("Nothing is lost"), "{body}");
    database.set_reachable(true).await;
    eventually(TIMEOUT, "it is there again", async || serve.get("/admin/deliveries").await.0 == 200).await;
    serve.terminate().await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn the_pages_of_a_channel_and_a_receiver_send_test_messages_and_hold() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let receiving = Receiving::content(&scratch).await;
    let serve = receiving.serve(&scratch, &["--database-url", &database.url()]).await;
    let id = sign_out(&mut database.connect().await, &receiving.uri()).await;
    eventually(TIMEOUT, "it is delivered", async || status(&database, id).await == "succeeded").await;
    let owner: String =
        sqlx::query_scalar("select owner from postrider.deliveries").fetch_one(database.pool()).await.unwrap();
    let (cookie, token) = token(&serve, &[]).await;
    let cookie = [("Cookie", cookie.as_str())];
    let post = async |channel: &str, form: &str| {
        send(&serve, &format!("POST /admin/channels/{channel}"), &cookie, &format!("token={token}&{form}")).await
    };

    let tested = post("backchannel_logout", &format!("act=test&owner={owner}")).await;
    let test = header(&tested, "location").split_once("tested=").unwrap().1.parse().unwrap();
    eventually(TIMEOUT, "the test arrived", async || status(&database, test).await == "succeeded").await;
    let refused = post("email", "act=test&address=ann").await;
    assert!(refused.0 == 400 && refused.2.contains("not an e-mail address"), "{}", refused.2);

    let held = post("backchannel_logout", "act=hold").await;
    let page = send(&serve, &format!("GET {}", header(&held, "location")), &cookie, "").await.2;
    assert!(page.contains("Release only backchannel_logout") && page.contains("held by "), "{page}");
    let waits = sign_out(&mut database.connect().await, &receiving.uri()).await;
    post("backchannel_logout", "act=release").await;
    eventually(TIMEOUT, "it is sent", async || status(&database, waits).await == "succeeded").await;
    // The end of an id is enough.
    for (field, words) in [("q=abcdef123456", "No deliveries match"), ("to=ann", "No deliveries match")] {
        let corrected = send(&serve, &format!("GET /admin/deliveries?{field}"), &cookie, "").await.2;
        let typed = field.split_once('=').unwrap().1;
        assert!(corrected.contains(words) && corrected.contains(&format!("value=\"{typed}\"")), "{corrected}");
    }
    let ending = format!("GET /admin/deliveries?q={}", &waits.to_string()[24..]);
    assert_eq!(header(&send(&serve, &ending, &cookie, "").await, "location"), format!("/admin/deliveries/{waits}"));
    let history = send(&serve, "GET /admin/history", &cookie, "").await.2;
    assert!(history.contains("held the channel backchannel_logout"), "{history}");
    eventually(TIMEOUT, "the chart has the attempts", async || {
        let page = send(&serve, "GET /admin/channels/backchannel_logout", &cookie, "").await.2;
        page.contains("3 succeeded, 0 retried, 0 failed")
    })
    .await;
    serve.terminate().await;
}

/// The request line for the link that follows `start`.
fn link(page: &str, start: &str) -> String {
    let (_, rest) = page.split_once(start).unwrap_or_else(|| panic!("{start} is missing in {page}"));
    format!("GET {}", rest.split('"').next().unwrap().replace("&#x3D;", "=").replace("&amp;", "&"))
}

#[tokio::test]
async fn support_finds_a_customer_by_name_reads_what_was_sent_and_sends_it_now_and_again() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let answer = |status| vec![Step::Send(http(status, &["content-length: 6", "connection: close"], "Sorry!"))];
    let receiving = Receiving::scripted(&scratch, vec![answer("503 Busy"), answer("202 Accepted")]).await;
    let (url, key, pool) = (database.url(), scratch.arg("webhook.key"), database.pool());
    run(&["keys", "generate-secret", &key]).await.ok();
    let add = ["webhooks", "add", "--customer", "acme", "--url", &receiving.uri(), "--database-url", &url];
    let added = run(&[&add[..], &["--allow-network-for-tests-and-demos", "127.0.0.0/8"]].concat()).await.ok();
    let of_acme = format!("GET /admin/channels/webhook?owner={}", added.trim());
    let others = "insert into postrider.webhook_endpoints (id, owner, url, event_types)
                  select gen_random_uuid(), 'Shop ' || n, 'https://shop.example/?key=s3cret', '{*}' from generate_series(11, 70) n";
    sqlx::query(others).execute(pool).await.unwrap();
    let flags = [&["--database-url", &url, "--webhook-key", &key][..], &NO_RETRIES].concat();
    let serve = receiving.serve(&scratch, &flags).await;
    let (cookie, token) = token(&serve, &[]).await;
    let (cookie, form) = ([("Cookie", cookie.as_str())], format!("token={token}"));
    let shows = async |line: &str, texts: &[&str], absent: &[&str]| {
        let (code, _, page) = send(&serve, line, &cookie, "").await;
        assert!(code == 200 && texts.iter().all(|text| page.contains(text)), "{line} lacks one of {texts:?}: {page}");
        assert!(!absent.iter().any(|text| page.contains(text)), "{line} has one of {absent:?}: {page}");
        page
    };
    let record =
        r#"select postrider.send_webhook('acme', 'invoice.paid', '{"total": 4711, "to": "ada@rcpt.example"}')"#;
    sqlx::query(record).execute(pool).await.unwrap();
    // The wait is random, so the test sets it.
    let waits =
        "update postrider.deliveries set due_at = due_at + interval '1 hour', ready_at = ready_at + interval '1 hour'
                  where last_error = '503' and claim_token is null";
    eventually(TIMEOUT, "it waits for a retry", async || {
        sqlx::query(waits).execute(pool).await.unwrap().rows_affected() > 0
    })
    .await;
    let id: Uuid = sqlx::query_scalar("select id from postrider.deliveries").fetch_one(pool).await.unwrap();

    let first = shows("GET /admin/receivers", &[">acme<", "retrying", "Shop 59"], &["Shop 60", "s3cret"]).await;
    shows(&link(&first, "rel=\"next\" href=\""), &["Shop 60", "Shop 70"], &["Shop 59", "Next page"]).await;
    shows("GET /admin/receivers?q=ACM", &[">acme<"], &["Shop"]).await;
    for query in ["q=s3cret", "q=%25", "q=%00", "q=acme&kind=client"] {
        shows(&format!("GET /admin/receivers?{query}"), &["No receiver matches"], &[]).await;
    }
    shows(&of_acme, &["503", "0 succeeded, 1 retried, 0 failed", "invoice.paid"], &["Shop"]).await;
    let by_name = send(&serve, "GET /admin/deliveries?owner=acme", &cookie, "").await;
    shows(&format!("GET {}", header(&by_name, "location")), &["Deliveries to acme", "invoice.paid"], &[]).await;
    let page = format!("GET /admin/deliveries/{id}");
    shows(&page, &["4711", "…@rcpt.example", "<code>503</code>", "Send now"], &["ada@", "Sorry!", "Send again"]).await;
    shows(&format!("{page}?addresses=shown"), &["ada@rcpt.example"], &[]).await;

    let act = async |act: &str| send(&serve, &format!("POST /admin/deliveries/{id}/{act}"), &cookie, &form).await;
    assert_eq!(act("again").await.0, 400, "it has not succeeded yet");
    assert!(header(&act("send").await, "location").ends_with("done=send"));
    eventually(TIMEOUT, "it is sent", async || status(&database, id).await == "succeeded").await;
    shows(&page, &["<code>202</code>", " ms<", "Send again"], &["Send now", "Sorry!"]).await;
    assert_eq!(act("send").await.0, 409);
    let copied = act("again").await;
    let copy: Uuid = header(&copied, "location")["/admin/deliveries/".len()..][..36].parse().unwrap();
    eventually(TIMEOUT, "the copy is sent", async || status(&database, copy).await == "succeeded").await;
    assert!(copy != id && receiving.receiver.seen().last().unwrap().request.contains("4711"));
    shows(&of_acme, &["2 succeeded, 1 retried, 0 failed", "up to date"], &[]).await;
    let acts = ["added endpoint acme", &format!("made delivery {id} due"), &format!("sent delivery {id} again")];
    shows("GET /admin/history", &acts, &[]).await;
    run(&["webhooks", "remove", added.trim(), "--database-url", &url]).await.ok();
    shows("GET /admin/history", &["removed endpoint acme"], &[]).await;
    assert_eq!(act("again").await.0, 400, "its endpoint is gone");
    serve.terminate().await;
}

#[tokio::test]
async fn sign_ins_are_logged_without_typed_text_and_the_last_account_can_be_removed() {
    let (scratch, database) = (temp_dir(), support::granted_database().await);
    let line = hash_password("ann", CredentialRole::Operator, "correct horse battery").unwrap();
    std::fs::write(scratch.join("people"), line).unwrap();
    let flags = ["--admin-credentials", &scratch.arg("people"), "--log", "info", "--log-format", "json"];
    let serve = quiet(&scratch, &database, &flags).await;
    let sign_in = async |serve: &Serve, form: &str, address: &str| {
        send(serve, "POST /admin/login", &[("X-Forwarded-For", address)], form).await
    };
    let right = "name=ann&password=correct+horse+battery";
    let session = cookie(&sign_in(&serve, right, "typed-text, 127.0.0.2").await);
    sign_in(&serve, "name=ann&password=typed-text", "[::1]:4711").await;
    sign_in(&serve, "name=typed-text&password=x", "typed-text").await;
    for (protocol, is_secure) in [("https", true), ("https, http", true), ("http", false)] {
        let page = send(&serve, "GET /admin", &[("Cookie", &session), ("X-Forwarded-Proto", protocol)], "").await;
        let set = header(&page, "set-cookie");
        assert!(set.starts_with("postrider_admin_token=") && set.ends_with("; Secure") == is_secure, "{set}");
    }
    let history = send(&serve, "GET /admin/history", &[("Cookie", &session)], "").await.2;
    assert!(history.contains("sign-ins\">portal tokens<"), "{history}");

    std::fs::write(scratch.join("people"), "").unwrap();
    assert_eq!(send(&serve, "GET /admin", &[("Cookie", &session)], "").await.0, 303);
    assert_eq!(sign_in(&serve, right, "127.0.0.3").await.0, 403);
    let log = serve.terminate().await;
    let logins: Vec<&str> = log.lines().filter(|line| line.contains("login to the admin page")).collect();
    let expected = [
        ("successful login", true, Some("127.0.0.2")),
        ("failed login", true, Some("::1")),
        ("failed login", false, None),
        ("failed login", false, Some("127.0.0.3")),
    ];
    assert_eq!(logins.len(), expected.len(), "{log}");
    for (line, (words, has_account, address)) in logins.into_iter().zip(expected) {
        let logged = line.split_once("\"address\":\"").and_then(|(_, rest)| rest.split('"').next());
        assert!(
            line.contains(words) && line.contains("\"account\":\"ann\"") == has_account && logged == address,
            "{line}"
        );
    }
    assert!(!log.contains("typed-text") && !log.contains("horse") && log.contains("has no admin accounts"), "{log}");

    // The restart must neither fail, which would stop all mail, nor open the page.
    let serve = quiet(&scratch, &database, &flags).await;
    assert_eq!(send(&serve, "GET /admin", &[], "").await.0, 303);
    assert_eq!(sign_in(&serve, right, "127.0.0.3").await.0, 403);
    serve.terminate().await;
}
