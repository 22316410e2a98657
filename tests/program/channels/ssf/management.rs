//! `serve --ssf-management`: receivers set up their own streams. tests/README.md maps the conformance suite's list to these
//! tests.

use std::sync::{Arc, Mutex};

use axum::http::StatusCode;
use axum::routing::get;
use axum::{Json, Router};
use jsonwebtoken::jwk::JwkSet;
use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey, Header, Validation};
use postrider::channels::ssf::management::{AccessTokens, IssuerTokens, TokenError};
use postrider::keys::signing::{SigningAlgorithm, SigningKey};
use postrider::local::ca::Ca;
use postrider::local::https::{self, Receiver, Server};
use postrider::outbound::{AddressPolicy, HttpsClient, HttpsConfig};
use serde_json::{Value, json};
use tempfile::TempDir;
use uuid::Uuid;

use crate::fixtures::{NO_RETRIES, RSA_KEY, leave_deadlocks_unresolved};
use support::http::{Response, request};
use support::program::{Serve, TIMEOUT, key, run, secret};
use support::{TestDatabase, eventually, sized, temp_dir};

const URL: &str = "https://signals.example";
const PUSH: &str = "urn:ietf:rfc:8935";
const POLL: &str = "urn:ietf:rfc:8936";
const REVOKED: &str = "https://schemas.openid.net/secevent/caep/event-type/session-revoked";
const CHANGED: &str = "https://schemas.openid.net/secevent/caep/event-type/credential-change";
const VERIFICATION: &str = "https://schemas.openid.net/secevent/ssf/event-type/verification";
const SHARED_SECRET: &[u8] = b"abcabcabcabcabcabcabcabcabcabcabc";

/// An issuer with a path. The key set has a shared secret too, which must never count.
struct Issuer {
    url: String,
    key: SigningKey,
    ca: Ca,
    fetches: Arc<Mutex<usize>>,
    _server: Server,
}

impl Issuer {
    async fn start(metadata_path: &str) -> Self {
        let (ca, key) = (Ca::new(), SigningKey::generate(SigningAlgorithm::Es256).unwrap());
        let keys = json!({ "keys": [{ "kty": "new" }, { "kty": "oct", "k": "YWJj".repeat(11) }, key.jwk()] });
        let fetches = Arc::<Mutex<usize>>::default();
        let count = Arc::clone(&fetches);
        let server = Server::start(ca.certify(&["127.0.0.1"]), |address| {
            let metadata = json!({ "issuer": format!("https://{address}/tenant/"), "jwks_uri": format!("https://{address}/keys") });
            let keys = move || async move {
                *count.lock().unwrap() += 1;
                Json(keys)
            };
            Router::new().route(metadata_path, get(Json(metadata))).route("/keys", get(keys))
        });
        let server = server.await.unwrap();
        Self { url: format!("https://{}/tenant/", server.address()), key, ca, fetches, _server: server }
    }

    fn claims(&self, client: &str, scope: &str) -> Value {
        let exp = chrono::Utc::now().timestamp() + 3600;
        json!({ "iss": self.url, "aud": [URL], "exp": exp, "sub": client, "client_id": client, "scope": scope })
    }

    fn token(&self, client: &str, scope: &str) -> String {
        self.key.sign_jwt("at+jwt", &self.claims(client, scope)).unwrap()
    }
}

struct Transmitter {
    serve: Serve,
    issuer: Issuer,
    database: TestDatabase,
    _scratch: TempDir,
}

impl Transmitter {
    async fn start(further: &[&str]) -> Self {
        let (scratch, database) = (temp_dir(), support::granted_database().await);
        let issuer = Issuer::start("/tenant/.well-known/openid-configuration").await;
        let (ssf_key, url) = (secret(&scratch, "ssf.key"), database.url());
        leave_deadlocks_unresolved(&database).await;
        let flags = [
            ["--database-url", url.as_str()],
            ["--issuer", &issuer.url],
            ["--signing-key", RSA_KEY],
            ["--ssf-management", URL],
            ["--ssf-key", &ssf_key],
            ["--extra-roots", issuer.ca.path().to_str().unwrap()],
            ["--name-server", "127.0.0.1:9"],
            ["--allow-network-for-tests-and-demos", "127.0.0.1/32"],
            ["--poll-interval", "250ms"],
        ];
        let serve = Serve::start(&scratch, &[flags.as_flattened(), &["--ssf"], &NO_RETRIES, further].concat()).await;
        Self { serve, issuer, database, _scratch: scratch }
    }

    async fn send(&self, token: &str, line: &str, body: impl ToString) -> Response {
        let header = if token.is_empty() { String::new() } else { format!("Authorization: Bearer {token}\r\n") };
        request(self.serve.address(), line, &header, &body.to_string()).await
    }

    /// Checks a security event token as a receiver does, with the published keys.
    async fn read(&self, token: &str, audience: &str) -> Value {
        let keys: JwkSet = serde_json::from_value(self.send("", "GET /ssf/jwks.json", "").await.is(200)).unwrap();
        let mut validation = Validation::new(Algorithm::RS256);
        validation.set_required_spec_claims(&["iss", "aud"]);
        validation.set_issuer(&[&self.issuer.url]);
        validation.set_audience(&[audience]);
        jsonwebtoken::decode(token, &DecodingKey::from_jwk(&keys.keys[0]).unwrap(), &validation).unwrap().claims
    }

    async fn revoke_session(&self, subject: &str) {
        let tell = sqlx::query("select postrider.tell_streams('session-revoked', $1)").bind(subject);
        tell.execute(self.database.pool()).await.unwrap();
    }

    async fn has_error(&self, error: &str) {
        let found = "select exists (select from postrider.deliveries where last_error = $1 and status = 'pending')";
        let has =
            async || sqlx::query_scalar::<_, bool>(found).bind(error).fetch_one(self.database.pool()).await.unwrap();
        eventually(TIMEOUT, error, has).await;
    }
}

#[tokio::test]
async fn a_receiver_manages_and_polls_its_own_stream_and_no_other() {
    let it = Transmitter::start(&[]).await;
    let metadata = it.send("", "GET /.well-known/ssf-configuration/tenant", "").await.is(200);
    let expected = json!({
        "spec_version": "1_0", "issuer": it.issuer.url, "jwks_uri": format!("{URL}/ssf/jwks.json"),
        "delivery_methods_supported": [PUSH, POLL], "configuration_endpoint": format!("{URL}/ssf/stream"),
        "status_endpoint": format!("{URL}/ssf/status"), "verification_endpoint": format!("{URL}/ssf/verify"),
        "authorization_schemes": [{ "spec_urn": "urn:ietf:rfc:6749" }], "default_subjects": "ALL",
    });
    assert_eq!(metadata, expected);
    it.send("", "GET /.well-known/ssf-configuration", "").await.is(404);

    let [own, reader, other] = [("shop", "openid ssf.manage"), ("shop", "ssf.read"), ("wiki", "ssf.manage")]
        .map(|(client, scope)| it.issuer.token(client, scope));
    assert_eq!(it.send(&own, "GET /ssf/stream", "").await.is(200), json!([]));
    let push_to = |url: &str| json!({ "delivery": { "method": PUSH, "endpoint_url": url } });
    for broken in [
        json!([]),
        json!({ "events_requested": "all" }),
        json!({ "description": "a\0" }),
        json!({ "delivery": { "method": "urn:other" } }),
        json!({ "delivery": { "method": PUSH } }),
        json!({ "delivery": { "method": PUSH, "endpoint_url": "https://127.0.0.1:9/", "authorization_header": "a\r\nb: c" } }),
        push_to("https://127.0.0.2/"),
        push_to("http://127.0.0.1/"),
    ] {
        assert_eq!(it.send(&own, "POST /ssf/stream", broken).await.is(400)["error"], "invalid_request");
    }

    let wanted = json!({ "events_requested": [REVOKED, "urn:unknown"], "description": "Shop" });
    let create = || it.send(&own, "POST /ssf/stream", &wanted);
    let mut answers = <[Response; 2]>::from(tokio::join!(create(), create()));
    answers.sort_by_key(|answer| answer.status);
    let (created, _) = (answers[0].is(201), answers[1].is(409));
    let id = created["stream_id"].as_str().unwrap();
    assert_eq!(created["delivery"], json!({ "method": POLL, "endpoint_url": format!("{URL}/ssf/poll/{id}") }));
    assert_eq!((&created["iss"], &created["aud"]), (&json!(it.issuer.url), &json!("shop")));
    assert_eq!(
        (&created["events_delivered"], &created["events_requested"]),
        (&json!([REVOKED]), &wanted["events_requested"])
    );
    assert_eq!(it.send(&reader, "GET /ssf/stream", "").await.is(200), json!([created]));
    assert_eq!(it.send(&other, "GET /ssf/stream", "").await.is(200), json!([]));

    // Each route, with each caller who may not use it.
    let routes = |id: &str| {
        let lines =
            ["GET /ssf/stream", "GET /ssf/status", "DELETE /ssf/stream"].map(|line| format!("{line}?stream_id={id}"));
        let with_body =
            ["PATCH /ssf/stream", "PUT /ssf/stream", "POST /ssf/status", "POST /ssf/verify"].map(String::from);
        let body = json!({ "stream_id": id, "status": "disabled", "description": "changed" });
        lines.into_iter().chain(with_body).map(|line| (line, body.clone())).collect::<Vec<_>>()
    };
    for (line, body) in routes(id).into_iter().chain([("POST /ssf/stream".to_owned(), json!({}))]) {
        assert!(it.send("", &line, &body).await.head.contains("www-authenticate: bearer\r\n"), "{line}");
        let invalid = it.send("invalid", &line, &body).await;
        assert!(invalid.status == 401 && invalid.head.contains("error=\"invalid_token\""), "{line}: {invalid:?}");
        let lacking = if line.starts_with("GET") { it.issuer.token("shop", "openid") } else { reader.clone() };
        let lacking = it.send(&lacking, &line, &body).await;
        assert!(lacking.status == 403 && lacking.head.contains("error=\"insufficient_scope\""), "{line}: {lacking:?}");
        if !line.contains('?') {
            it.send(&own, &line, "{ broken").await.is(400);
        }
    }
    for (token, id) in [(&other, id), (&own, "unknown")] {
        for (line, body) in routes(id) {
            it.send(token, &line, body).await.is(404);
        }
    }
    it.send("", &format!("GET /ssf/stream?access_token={own}"), "").await.is(401);
    assert_eq!(it.send(&reader, &format!("GET /ssf/stream?stream_id={id}"), "").await.is(200), created);

    let patched =
        it.send(&own, "PATCH /ssf/stream", json!({ "stream_id": id, "events_requested": [CHANGED] })).await.is(200);
    assert_eq!((&patched["events_delivered"], &patched["description"]), (&json!([CHANGED]), &json!("Shop")));
    it.send(&own, "PATCH /ssf/stream", json!({ "stream_id": id, "aud": "wiki" })).await.is(400);
    let mut replacement = patched;
    replacement["events_requested"] = json!([CHANGED, REVOKED]);
    replacement.as_object_mut().unwrap().remove("description");
    let replaced = it.send(&own, "PUT /ssf/stream", replacement).await.is(200);
    assert_eq!((&replaced["events_delivered"], replaced.get("description")), (&json!([REVOKED, CHANGED]), None));

    let line = format!("POST /ssf/poll/{id}");
    let poll = async |ack: Value| {
        let answer = it.send(&reader, &line, json!({ "returnImmediately": true, "ack": ack })).await.is(200);
        answer["sets"].as_object().unwrap().clone()
    };
    let lacking = it.issuer.token("shop", "openid");
    for (token, status, challenge) in [
        ("", 401, "bearer\r\n"),
        ("invalid", 401, "bearer error=\"invalid_token\""),
        (&other, 401, "bearer error=\"invalid_token\""),
        (&lacking, 403, "bearer error=\"insufficient_scope\", scope=\"ssf.read\""),
    ] {
        let refused = it.send(token, &line, "{}").await;
        assert!(refused.status == status && refused.head.contains(challenge), "{refused:?}");
        let of_none = it.send(token, &format!("POST /ssf/poll/{}", uuid::Uuid::nil()), "{}").await;
        assert_eq!((of_none.status, of_none.body), (status, refused.body), "it does not tell that the stream exists");
    }
    let set_status =
        async |status: &str| it.send(&own, "POST /ssf/status", json!({ "stream_id": id, "status": status })).await;
    set_status("asleep").await.is(400);
    assert_eq!(set_status("paused").await.is(200), json!({ "stream_id": id, "status": "paused" }));
    let verify = json!({ "stream_id": id, "state": "abc" });
    it.send(&own, "POST /ssf/verify", &verify).await.is(204);
    // The interval must not end meanwhile on a busy machine.
    let later = "update postrider_identity.event_streams set verified_at = verified_at + interval '1 hour'";
    sqlx::query(later).execute(it.database.pool()).await.unwrap();
    it.send(&own, "POST /ssf/verify", &verify).await.is(429);
    assert!(poll(json!([])).await.is_empty(), "a paused stream hands nothing out");
    set_status("enabled").await.is(200);
    let sets = poll(json!([])).await;
    assert_eq!((sets.len(), &poll(json!([])).await), (1, &sets), "it stays until it is acknowledged");
    let (jti, token) = sets.iter().next().unwrap();
    let claims = it.read(token.as_str().unwrap(), "shop").await;
    assert_eq!(claims["events"], json!({ VERIFICATION: { "state": "abc" } }));
    assert_eq!(claims["sub_id"], json!({ "format": "opaque", "id": id }));
    it.send(&reader, &line, json!({ "maxEvents": 0, "ack": [jti] })).await.is(200);
    it.revoke_session("ada").await;
    let sets = poll(json!([])).await;
    let (jti, token) = sets.iter().next().unwrap();
    let claims = it.read(token.as_str().unwrap(), "shop").await;
    assert_eq!(claims["sub_id"], json!({ "format": "iss_sub", "iss": it.issuer.url, "sub": "ada" }));
    assert!(claims["events"][REVOKED]["reason_admin"]["en"].is_string(), "{claims}");
    assert!(poll(json!([jti])).await.is_empty());

    let url = it.database.url();
    let delete = format!("DELETE /ssf/stream?stream_id={id}");
    run(&["streams", "disable", id, "--reason", "abuse", "--database-url", &url]).await.ok();
    let status = it.send(&reader, &format!("GET /ssf/status?stream_id={id}"), "").await.is(200);
    assert_eq!(status, json!({ "stream_id": id, "status": "disabled", "reason": "abuse" }));
    set_status("enabled").await.is(403);
    it.send(&own, &delete, "").await.is(403);
    run(&["streams", "resume", id, "--database-url", &url]).await.ok();
    run(&["streams", "hold", id, "--database-url", &url]).await.ok();
    it.send(&own, &delete, "").await.is(403);
    run(&["streams", "release", id, "--database-url", &url]).await.ok();
    set_status("paused").await.is(200);
    run(&["streams", "pause", id, "--database-url", &url]).await.ok();
    set_status("enabled").await.is(403);
    run(&["streams", "resume", id, "--database-url", &url]).await.ok();
    it.send(&own, &delete, "").await.is(204);
    it.send(&own, &delete, "").await.is(404);

    let acts = "select kind from postrider.events where payload ->> 'by' = 'receiver shop' order by id";
    let acts: Vec<String> = sqlx::query_scalar(acts).fetch_all(it.database.pool()).await.unwrap();
    let expected = ["added", "changed", "changed", "changed", "tested", "changed", "changed", "removed"];
    assert_eq!(acts, expected.map(|act| format!("receiver_{act}")));
}

#[tokio::test]
async fn pushes_have_the_receivers_header_which_is_sealed_and_goes_to_no_other_url() {
    let it = Transmitter::start(&["--ssf-streams-per-receiver", "2"]).await;
    let accept = |_: &https::Request, _: usize| https::Answer::with(StatusCode::ACCEPTED);
    let receiver = Receiver::start(it.issuer.ca.certify(&["127.0.0.1"]), accept).await.unwrap();
    let own = it.issuer.token("shop", "ssf.manage");
    let pushed = async |nth: usize| {
        eventually(TIMEOUT, "a push", async || receiver.requests().len() > nth).await;
        let push = receiver.requests().remove(nth);
        let claims = it.read(std::str::from_utf8(&push.body).unwrap(), "shop").await;
        (format!("{} {}", push.uri, push.header("authorization").unwrap_or("none")), claims)
    };
    let delivery = |path: &str| json!({ "method": PUSH, "endpoint_url": receiver.url(path) });
    let mut with_header = delivery("/one");
    with_header["authorization_header"] = json!("Bearer s3cret");
    let created =
        it.send(&own, "POST /ssf/stream", json!({ "delivery": with_header, "events_requested": [REVOKED] })).await;
    assert!(!created.body.contains("s3cret"), "{created:?}");
    let created = created.is(201);
    let id = created["stream_id"].as_str().unwrap();
    it.send(&own, "POST /ssf/stream", json!({})).await.is(201);
    it.send(&own, "POST /ssf/stream", json!({})).await.is(409);
    it.send(&own, "PATCH /ssf/stream", json!({ "stream_id": id, "delivery": { "method": POLL } })).await.is(400);

    let has_header = async || -> bool {
        let stored = "select count(sealed_authorization) > 0 from postrider_identity.event_streams";
        sqlx::query_scalar(stored).fetch_one(it.database.pool()).await.unwrap()
    };
    it.send(&own, "PUT /ssf/stream", &created).await.is(200);
    assert!(!has_header().await, "PUT deletes what it leaves out");
    for delivery in [with_header, delivery("/one")] {
        it.send(&own, "PATCH /ssf/stream", json!({ "stream_id": id, "delivery": delivery })).await.is(200);
    }
    it.send(&own, "POST /ssf/verify", json!({ "stream_id": id, "state": "abc" })).await.is(204);
    let (request, claims) = pushed(0).await;
    assert_eq!((request.as_str(), &claims["events"][VERIFICATION]["state"]), ("/one Bearer s3cret", &json!("abc")));
    let rows = "select concat((select string_agg(s::text || encode(s.sealed_authorization, 'escape'), '') from postrider_identity.event_streams s),
                              (select string_agg(e::text, '') from postrider.events e),
                              (select string_agg(d::text, '') from postrider.deliveries d))";
    let rows: String = sqlx::query_scalar(rows).fetch_one(it.database.pool()).await.unwrap();
    assert!(rows.contains("receiver:header") && !rows.contains("s3cret") && !it.serve.stderr().contains("s3cret"));

    // A writer of the database cannot lead the header elsewhere.
    let divert = sqlx::query("update postrider_identity.event_streams set endpoint = $1 where method = 'push'");
    divert.bind(receiver.url("/diverted")).execute(it.database.pool()).await.unwrap();
    it.revoke_session("ada").await;
    it.has_error("secret").await;
    it.send(&own, "PATCH /ssf/stream", json!({ "stream_id": id, "delivery": delivery("/two") })).await.is(200);
    let (request, claims) = pushed(1).await;
    assert_eq!((request.as_str(), &claims["sub_id"]["sub"]), ("/two none", &json!("ada")));

    let set_status = async |status: &str| {
        it.send(&own, "POST /ssf/status", json!({ "stream_id": id, "status": status })).await.is(200);
    };
    set_status("disabled").await;
    it.revoke_session("dropped").await;
    set_status("paused").await;
    it.revoke_session("bob").await;
    it.has_error("receiver_paused").await;
    set_status("enabled").await;
    let mut subjects = Vec::new();
    while subjects.last() != Some(&json!("bob")) {
        subjects.push(pushed(2 + subjects.len()).await.1["sub_id"]["sub"].clone());
    }
    assert_eq!(subjects, ["bob"], "neither a dropped event nor news of the status");
}

#[tokio::test]
async fn only_an_access_token_of_the_issuer_for_this_audience_counts() {
    let issuer = Issuer::start("/.well-known/oauth-authorization-server/tenant").await;
    let client = || {
        let policy = AddressPolicy::allowing_networks_for_tests_and_demos(vec!["127.0.0.1/32".parse().unwrap()]);
        let (extra_roots, name_server) = (Some(issuer.ca.path().to_owned()), Some("127.0.0.1:9".parse().unwrap()));
        HttpsClient::new(HttpsConfig { policy, extra_roots, name_server, ..HttpsConfig::default() }).unwrap()
    };
    let tokens = IssuerTokens::new(client(), &issuer.url, URL);
    let (good, began) = (issuer.claims("shop", "ssf.read"), std::time::Instant::now());
    let token = issuer.token("shop", "ssf.read");
    tokens.check(&token).await.unwrap();

    let with = |claim: &str, value: Value| {
        let mut claims = good.clone();
        claims[claim] = value;
        issuer.key.sign_jwt("at+jwt", &claims).unwrap()
    };
    let stranger = || SigningKey::generate(SigningAlgorithm::Es256).unwrap();
    let shared = Header { typ: Some("at+jwt".into()), ..Header::new(Algorithm::HS256) };
    // The header {"alg":"none","typ":"at+jwt"}.
    let unsigned = format!("eyJhbGciOiJub25lIiwidHlwIjoiYXQrand0In0.{}.", token.split('.').nth(1).unwrap());
    let now = chrono::Utc::now().timestamp();
    for (token, why) in [
        (with("exp", json!(now - 120)), "expired"),
        (with("exp", Value::Null), "lacks"),
        (with("nbf", json!(now + 3000)), "not valid yet"),
        (with("iss", json!("https://other.example")), "another issuer"),
        (with("aud", json!("shop")), "another audience"),
        (with("aud", Value::Null), "lacks"),
        (with("client_id", Value::Null), "no client_id"),
        (issuer.key.sign_jwt("JWT", &good).unwrap(), "at+jwt"),
        (stranger().sign_jwt("at+jwt", &good).unwrap(), "no key"),
        (stranger().with_kid(issuer.key.kid()).unwrap().sign_jwt("at+jwt", &good).unwrap(), "no key"),
        (jsonwebtoken::encode(&shared, &good, &EncodingKey::from_secret(SHARED_SECRET).unwrap()).unwrap(), "no key"),
        (unsigned, "not a signed JWT"),
    ] {
        let checked = tokens.check(&token).await;
        assert!(matches!(checked, Err(TokenError::Invalid(said)) if said.contains(why)), "{why}: {checked:?}");
    }
    let fetches = *issuer.fetches.lock().unwrap() as u64;
    assert!(fetches <= 1 + began.elapsed().as_secs() / 10, "unknown keys caused {fetches} fetches");

    let lost = IssuerTokens::new(client(), &issuer.url, URL).with_jwks_uri(format!("{}nowhere", issuer.url));
    assert_eq!(lost.check(&token).await, Err(TokenError::Unavailable));
}

#[tokio::test]
async fn settings_with_which_no_receiver_could_work_are_refused() {
    let scratch = temp_dir();
    let signing_key = key(&scratch).await;
    let serve =
        ["serve", "--issuer", "https://id.example", "--signing-key", &signing_key, "--name-server", "127.0.0.1:9"];
    for (flags, word) in [
        (&["--ssf-management", URL][..], "needs --ssf"),
        (&["--ssf", "--ssf-management", "http://signals.example"], "https://"),
        (&["--ssf", "--ssf-management", URL], "--algorithm RS256"),
    ] {
        run(&[&serve, flags].concat()).await.failed(2, &[word]);
    }
}

#[tokio::test]
async fn a_receiver_who_deletes_its_stream_gives_way_to_the_host_and_to_other_receivers() {
    let it = Transmitter::start(&["--send", "off"]).await;
    let [own, other] = ["shop", "wiki"].map(|client| it.issuer.token(client, "ssf.manage"));
    let delivery = json!({ "method": PUSH, "endpoint_url": "https://shop.example/events" });
    let created =
        it.send(&own, "POST /ssf/stream", json!({ "delivery": delivery, "events_requested": [REVOKED] })).await;
    let delete = format!("DELETE /ssf/stream?stream_id={}", created.is(201)["stream_id"].as_str().unwrap());
    let count = async |statement: &'static str| -> i64 {
        sqlx::query_scalar(statement).fetch_one(it.database.pool()).await.unwrap()
    };
    count("select count(postrider.tell_streams('session-revoked', 'user' || n)) from generate_series(1, 1100) n").await;

    let earlier = "select id from postrider.deliveries";
    let earlier: Vec<Uuid> = sqlx::query_scalar(earlier).fetch_all(it.database.pool()).await.unwrap();

    // The host has the stream's row and wants a key. The deletion has the key and wants the row.
    let mut host = it.database.pool().begin().await.unwrap();
    sqlx::query("update postrider_identity.event_streams set receiver = 'Shop'").execute(&mut *host).await.unwrap();
    let hosting = async {
        let waiting = "select count(*) from pg_stat_activity
                        where datname = current_database() and wait_event_type = 'Lock' and query like 'delete%event_streams%'";
        eventually(TIMEOUT, "the deletion waits for the host", async || count(waiting).await == 1).await;
        assert_eq!(count("select count(*) from postrider.deliveries where status = 'pending'").await, 500);
        it.send(&other, "GET /ssf/stream", "").await.is(200);
        let limit = sized("60s", "900ms");
        let record =
            format!("set local lock_timeout = '{limit}'; select postrider.tell_streams('session-revoked', 'user1')");
        sqlx::raw_sql(sqlx::AssertSqlSafe(record)).execute(&mut *host).await.unwrap();
        host.commit().await.unwrap();
    };
    let (first, second, ()) = tokio::join!(it.send(&own, &delete, ""), it.send(&own, &delete, ""), hosting);
    assert_eq!((first.status.min(second.status), first.status.max(second.status)), (204, 404));
    // The deletion may have listed the deliveries before the host committed. A sender then cancels the host's event.
    let cancelled = "select count(*) from postrider.deliveries where status = 'cancelled' and id = any ($1)";
    let cancelled: i64 = sqlx::query_scalar(cancelled).bind(earlier).fetch_one(it.database.pool()).await.unwrap();
    assert_eq!((cancelled, count("select count(*) from postrider.deliveries").await), (1100, 1101));
}
