//! The functions with which services in other languages record the common messages. No process has served any channel
//! in these tests.

use postrider::channels::logout::LogoutPayload;
use postrider::channels::mail::content::Content;
use postrider::channels::mail::{EmailMessage, EmailPayload};
use postrider::channels::ssf::{EventType, RiscEvent, SetPayload, SubjectFormat};
use postrider::identity::directory::{LogoutOptions, StreamDelivery};
use postrider::identity::{NewClient, NewStream, StreamOptions, add_stream_with, register_client, set_logout_options};
use postrider::keys::signing::SigningAlgorithm;
use postrider::outbound::{AddressPolicy, Destination};
use serde_json::{Value, json};
use sqlx::postgres::PgDatabaseError;
use sqlx::{AssertSqlSafe, Connection, PgConnection};
use uuid::Uuid;

use support::outbound::captured::Captured;
use support::{database, empty_database};

/// Channel, owner, destination, ordering key and payload of each delivery, in their order.
async fn recorded(connection: &mut PgConnection) -> Vec<(String, String, String, Option<String>, Value)> {
    let rows = "select channel, owner, destination, ordering_key, payload from postrider.deliveries order by id";
    sqlx::query_as(rows).fetch_all(connection).await.unwrap()
}

async fn call(connection: &mut PgConnection, call: &str) -> Result<(), PgDatabaseError> {
    let done = sqlx::query(AssertSqlSafe(format!("select postrider.{call}"))).execute(connection).await;
    done.map(drop).map_err(|error| *error.into_database_error().unwrap().downcast())
}

pub async fn refused(connection: &mut PgConnection, calls: &[(&str, &str)]) {
    for (wrong, part) in calls {
        let error = call(&mut *connection, wrong).await.expect_err(wrong);
        let told = [Some(error.message()), error.detail(), error.hint()].map(Option::unwrap_or_default).join(" ");
        assert!(told.starts_with("postrider: ") && told.contains(part), "{wrong}: {told}");
    }
}

#[tokio::test]
async fn the_refusal_of_a_sender_as_ruby_writes_it_names_the_comment() {
    let database = database().await;
    let call =
        r"send_mail('{ada@example.com}', mime => convert_to(E'From: Shop <a@example.com> (Staging)\n\nHi', 'UTF8'))";
    refused(&mut database.connect().await, &[(call, "without a comment")]).await;
}

#[tokio::test]
async fn a_subject_is_logged_out_at_each_client_in_the_way_that_it_needs() {
    let database = database().await;
    let mut connection = database.connect().await;
    for (id, uri) in
        [("shop", Some("https://shop.example/out")), ("wiki", Some("https://wiki.example/out")), ("cli", None)]
    {
        let (session_required, algorithm) = (false, SigningAlgorithm::Rs256);
        let client = NewClient { id, name: id, backchannel_logout_uri: uri, session_required, algorithm };
        register_client(&mut connection, &client, &AddressPolicy::default()).await.unwrap();
    }
    let mut options = LogoutOptions::default();
    options.omit_typ = true;
    set_logout_options(&mut connection, "wiki", options).await.unwrap();

    call(&mut connection, "log_out('user-7')").await.unwrap();
    call(&mut connection, "log_out('user-7', 'session-1', client => 'shop')").await.unwrap();
    let rows = recorded(&mut connection).await;
    let owners: Vec<&str> = rows.iter().map(|row| row.1.as_str()).collect();
    assert_eq!(owners, ["shop", "wiki", "shop"]);
    let payload = |sid: Option<&str>| LogoutPayload {
        client_id: "shop".to_owned(),
        sub: Some("user-7".to_owned()),
        sid: sid.map(str::to_owned),
        algorithm: SigningAlgorithm::Rs256,
    };
    assert_eq!(serde_json::from_value::<LogoutPayload>(rows[0].4.clone()).unwrap(), payload(None));
    assert_eq!(serde_json::from_value::<LogoutPayload>(rows[2].4.clone()).unwrap(), payload(Some("session-1")));
    assert_eq!(rows[1].4["options"], json!({ "omit_typ": true }));

    refused(&mut connection, &[("log_out(null)", "a subject, a session or both")]).await;

    let log = Captured::default();
    let _capturing = log.everything_of_ours();
    call(&mut connection, "log_out('user-7', client => 'cli')").await.expect("the sign-out must not fail");
    assert!(log.text().contains("there is no client cli"), "{}", log.text());
    assert_eq!(recorded(&mut connection).await.len(), 3);
}

#[tokio::test]
async fn a_client_that_the_host_names_is_logged_out_without_a_registry() {
    let database = empty_database().await;
    let connection = &mut database.connect().await;
    postrider::migrate_without_identity(connection).await.unwrap();
    call(connection, "log_out_client('shop', 'https://shop.example/out', 'pairwise-1', 's1', 'RS256')").await.unwrap();
    call(connection, "log_out_client('wiki', 'https://wiki.example/out', '', 's2')").await.unwrap();
    let read = |(_, owner, uri, _, payload)| (owner, uri, serde_json::from_value::<LogoutPayload>(payload).unwrap());
    let expected = |client: &str, sub: Option<&str>, sid: &str, algorithm| {
        let (client_id, sub, sid) = (client.to_owned(), sub.map(str::to_owned), Some(sid.to_owned()));
        (client_id.clone(), format!("https://{client}.example/out"), LogoutPayload { client_id, sub, sid, algorithm })
    };
    assert_eq!(
        recorded(connection).await.into_iter().map(read).collect::<Vec<_>>(),
        [
            expected("shop", Some("pairwise-1"), "s1", SigningAlgorithm::Rs256),
            expected("wiki", None, "s2", SigningAlgorithm::Es256),
        ]
    );
    let wrong = [
        ("log_out_client(null, 'https://a.example', 'a')", "needs a client"),
        ("log_out_client('shop', 'https://a.example', '')", "a subject, a session or both"),
        ("log_out_client('shop', null, 'a')", "skip a client that has none"),
        ("log_out_client('shop', 'a.example/out', 'a')", "not an https URL"),
        ("log_out_client('shop', 'https://a.example', 'a', algorithm => 'none')", "ES256, RS256 or EdDSA"),
    ];
    refused(connection, &wrong).await;
}

#[tokio::test]
async fn a_logout_to_a_uri_that_no_sender_takes_has_failed_when_the_call_returns() {
    let database = database().await;
    let mut connection = database.connect().await;
    let mut transaction = connection.begin().await.unwrap();
    let sendable = ["https://a.example", "HTTPS://bücher.example:8443/@?u=http://b:0", "https://[2606:4700::1]:443/"];
    let for_dev = ["http://localhost:3000/out", "http://shop.localhost/", "http://127.0.0.1?a", "http://[::1]:80"];
    let refused = [
        "http://wiki.example/out",
        "http://localhost:a@wiki.example/",
        "https://ada:hunter2@a.example/",
        "https://a.example/#out",
        "https://a.example:0/",
        "https://a.example:65536",
        "https://a.example:https/",
        r"https://a.example\out",
    ];
    let confined = AddressPolicy::default().confined_to_this_machine();
    for uri in [&sendable[..], &for_dev, &refused].concat() {
        let id = sqlx::query_scalar("select postrider.log_out_client('shop', $1, 'ada')").bind(uri);
        let id: Uuid = id.fetch_one(&mut *transaction).await.unwrap();
        let state = sqlx::query_scalar("select concat_ws(' ', status, last_error) from postrider.results($1)");
        let state: String = state.bind([id]).fetch_one(&mut *transaction).await.unwrap();
        let can_be_sent = Destination::parse(uri).is_ok() || Destination::parse_with(uri, &confined).is_ok();
        assert_eq!(can_be_sent, !refused.contains(&uri), "{uri}");
        assert_eq!(state, if can_be_sent { "pending" } else { "failed refused_destination" }, "{uri}");
    }
    transaction.commit().await.unwrap();
}

#[tokio::test]
async fn a_tried_call_returns_its_error_and_records_nothing_but_passes_on_a_deadlock() {
    let database = database().await;
    let mut connection = database.connect().await;
    let mut transaction = connection.begin().await.unwrap();
    let mut tried = async |statement: &str| {
        let call = sqlx::query_scalar::<_, Value>("select postrider.try_call($1, '{shop,PS256}')").bind(statement);
        call.fetch_one(&mut *transaction).await
    };
    let twice = "select jsonb_build_array(postrider.log_out_client($1[1], 'https://a.example', 'ada'),
                                          postrider.log_out_client($1[1], 'https://a.example', 'ada', null, $1[2]))";
    let error = &tried(twice).await.unwrap()["error"];
    assert_eq!([&error["code"], &error["hint"]], ["22023", "Use ES256, RS256 or EdDSA."]);
    assert_eq!(tried("select to_jsonb(count(*)) from postrider.deliveries").await.unwrap(), json!({"value": 0}));

    let fails = "create function pg_temp.f() returns jsonb language plpgsql as 'begin raise deadlock_detected; end'";
    sqlx::query(fails).execute(&mut *transaction).await.unwrap();
    let passed_on = call(&mut transaction, "try_call('select pg_temp.f()', '{}')").await.unwrap_err();
    assert_eq!(passed_on.code(), "40P01");
}

#[tokio::test]
async fn a_role_without_privileges_on_tables_reads_the_ids_and_results_of_its_last_call() {
    let database = database().await;
    let connection = &mut database.connect().await;
    // A role that every server has stands for the host's.
    let set_up = "insert into postrider_identity.oidc_clients (id, name, backchannel_logout_uri)
                  values ('shop', 'shop', 'https://127.0.0.1'), ('wiki', 'wiki', 'https://127.0.0.1');
                  insert into postrider_identity.event_streams (id, receiver, audience, method, endpoint, events)
                  values (gen_random_uuid(), 'r', 'a', 'push', 'https://127.0.0.1', '{session-revoked}');
                  insert into postrider.webhook_endpoints (id, owner, url, event_types)
                  select gen_random_uuid(), 'acme', 'https://127.0.0.1', '{*}' from generate_series(1, 3);
                  grant usage on schema postrider to pg_monitor;
                  grant execute on function postrider.log_out, postrider.tell_streams, postrider.send_webhook, postrider.results
                     to pg_monitor;
                  set role pg_monitor";
    sqlx::raw_sql(set_up).execute(&mut *connection).await.unwrap();
    let last = "select postrider.last_delivery_ids()";
    let mut transaction = connection.begin().await.unwrap();
    let mut all: Vec<Uuid> = Vec::new();
    for (called, count) in [
        ("send_webhook('acme', 'a', '1')", 3),
        ("send_webhook('nobody', 'a', '1')", 0),
        ("tell_streams('session-revoked', 'ada')", 1),
        ("log_out('ada')", 2),
    ] {
        call(&mut transaction, called).await.unwrap();
        let ids: Vec<Uuid> = sqlx::query_scalar(last).fetch_one(&mut *transaction).await.unwrap();
        assert_eq!(ids.len(), count, "{called}");
        all.extend(ids);
    }
    transaction.commit().await.unwrap();
    assert!(sqlx::query_scalar::<_, Vec<Uuid>>(last).fetch_one(&mut *connection).await.unwrap().is_empty());

    let fail =
        "update postrider.deliveries set status = 'failed', attempt = 2, last_error = '400' where owner = 'wiki'";
    sqlx::query(fail).execute(database.pool()).await.unwrap();
    all.push(Uuid::nil());
    all.reverse();
    let results =
        "select concat_ws(' ', channel, status, attempts, last_error, ended_at is not null) from postrider.results($1)";
    let results: Vec<String> = sqlx::query_scalar(results).bind(all).fetch_all(&mut *connection).await.unwrap();
    let first = ["backchannel_logout failed 2 400 t", "backchannel_logout pending 0 f", "ssf_push pending 0 f"];
    assert_eq!(results, [first, ["webhook pending 0 f"; 3]].concat());
    let denied = call(connection, "log_out_client('shop', 'https://a.example', 'ada')").await.unwrap_err();
    assert_eq!(denied.code(), "42501", "{denied}");
}

#[tokio::test]
async fn an_e_mail_from_each_template_is_stored_as_the_channel_reads_it() {
    let database = database().await;
    let mut connection = database.connect().await;
    let send = "select postrider.send_email('ada@example.com', $1, $2, account => 'user-7')";
    let notices = Content::samples().into_iter().filter(|content| {
        !matches!(content, Content::VerificationLink(_) | Content::RecoveryLink(_) | Content::Announcement(_))
    });
    for notice in notices {
        let mut fields = serde_json::to_value(&notice).unwrap();
        fields.as_object_mut().unwrap().remove("content");
        sqlx::query(send).bind(notice.name()).bind(&fields).execute(&mut connection).await.unwrap();
        let (channel, owner, _, _, payload) = recorded(&mut connection).await.pop().unwrap();
        let payload: EmailPayload = serde_json::from_value(payload).unwrap();
        assert_eq!((channel.as_str(), owner), ("email", payload.account.to_string()));
        let EmailMessage::Notification { address, notice: stored, .. } = payload.message else { panic!("no notice") };
        assert_eq!((address.as_str(), *stored), ("ada@example.com", notice.clone()));

        // Without a field that the content needs, nothing is recorded.
        for field in
            fields.as_object().unwrap().keys().filter(|field| !["at", "undo", "alerts"].contains(&field.as_str()))
        {
            let mut without = fields.clone();
            without.as_object_mut().unwrap().remove(field);
            let refused = sqlx::query(send).bind(notice.name()).bind(without).execute(&mut connection).await;
            let error = refused.unwrap_err().to_string();
            assert!(error.contains(&format!("the field {field}")), "{}: {error}", notice.name());
        }
    }
    refused(
        &mut connection,
        &[
            ("send_email('a@b.example', 'recovery_link', '{}')", "there is no template recovery_link"),
            ("send_email('nobody', 'alert', '{}')", "not an e-mail address"),
            ("send_email('a@b.example', 'alert', '{\"at\": \"infinity\"}')", "the field at"),
            ("send_email('a@b.example', 'alert', '[]')", "a JSON object"),
            ("send_email('a@b.example', 'passkey_added', '{\"handle\": \"a\", \"page\": \"/x\", \"passkey\": \"k\"}')", "an https URL"),
        ],
    )
    .await;
}

#[tokio::test]
async fn each_stream_gets_an_event_in_its_own_format() {
    let database = database().await;
    let mut connection = database.connect().await;
    let push = StreamDelivery::Push { endpoint: "https://rp.example/events".to_owned() };
    let secret = "file:poll".parse().ok();
    let mut ids = Vec::new();
    for (audience, delivery, format) in [
        ("complex", push.clone(), SubjectFormat::Complex),
        ("email", push, SubjectFormat::Email),
        ("polls", StreamDelivery::Poll, SubjectFormat::IssSub),
    ] {
        let stream = NewStream {
            receiver: audience,
            audience,
            delivery,
            authorization: secret.clone(),
            events: &[EventType::SessionRevoked, EventType::CredentialChange, EventType::AccountDisabled],
            subject_format: format,
            algorithm: SigningAlgorithm::Es256,
        };
        let options = StreamOptions::default().with_risc_events(&[RiscEvent::AccountPurged]);
        ids.push(
            add_stream_with(&mut connection, &stream, &options, &AddressPolicy::default()).await.unwrap().to_string(),
        );
    }

    let told =
        "tell_streams('session-revoked', 'user-7', '{\"by\": \"admin\"}', session => 's1', email => 'a@b.example')";
    call(&mut connection, told).await.unwrap();
    let rows = recorded(&mut connection).await;
    let subjects: Vec<&Value> = rows.iter().map(|row| &row.4["subject"]).collect();
    assert_eq!(
        subjects,
        [
            &json!({ "session": { "user": { "iss_sub": "user-7" }, "session": "s1" } }),
            &json!({ "user": { "email": "a@b.example" } }),
            &json!({ "user": { "iss_sub": "user-7" } }),
        ]
    );
    let places: Vec<_> = rows.iter().map(|row| (row.0.as_str(), row.3.clone())).collect();
    let key = |id: &str| Some(format!("{id}/user-7"));
    assert_eq!(places, [("ssf_push", key(&ids[0])), ("ssf_push", key(&ids[1])), ("ssf_poll", None)]);
    for row in rows {
        let set: SetPayload = serde_json::from_value(row.4).unwrap();
        let event = set.event.claims(0);
        assert_eq!(
            (&event["initiating_entity"], &event["reason_admin"]["en"]),
            (&json!("admin"), &json!("the session was ended"))
        );
    }

    for event in [
        "tell_streams('credential-change', 'u', '{\"credential\": \"fido2-roaming\", \"change\": \"revoke\"}')",
        "tell_streams('account-disabled', 'u', '{\"reason\": \"hijacking\"}')",
        "tell_streams('account-disabled', 'u')",
    ] {
        call(&mut connection, event).await.unwrap();
        let payload = recorded(&mut connection).await.pop().unwrap().4;
        serde_json::from_value::<SetPayload>(payload).unwrap();
    }
    call(&mut connection, "tell_streams('account-purged', 'u')").await.unwrap();
    assert_eq!(recorded(&mut connection).await.pop().unwrap().4["event"], json!("account-purged"));
    let before = recorded(&mut connection).await.len();
    call(&mut connection, "tell_streams('account-enabled', 'u')").await.unwrap(); // nobody asked for it
    assert_eq!(recorded(&mut connection).await.len(), before);

    refused(
        &mut connection,
        &[
            ("tell_streams('signed-out', 'u')", "session-revoked"),
            ("tell_streams('session-revoked', '')", "needs a subject"),
            ("tell_streams('credential-change', 'u', '{\"change\": \"revoke\"}')", "the detail credential"),
            ("tell_streams('session-revoked', 'u', '{\"by\": \"nobody\"}')", "admin"),
            ("tell_streams('account-purged', 'u', '{\"by\": \"admin\"}')", "none"),
        ],
    )
    .await;
}

#[tokio::test]
async fn the_calls_of_the_manual_work() {
    let database = database().await;
    let manual = support::manual_page("docs/sql.md");
    let calls = manual.split("```sql").find(|block| block.contains("log_out(")).unwrap().split("```").next().unwrap();
    sqlx::raw_sql(calls).execute(database.pool()).await.unwrap();
    let rows = recorded(&mut database.connect().await).await;
    assert_eq!(rows.iter().map(|row| row.0.as_str()).collect::<Vec<_>>(), ["email"], "there are no clients or streams");
}

#[tokio::test]
async fn an_empty_argument_counts_as_absent_and_one_that_a_receiver_needs_is_asked_for() {
    let database = database().await;
    let connection = &mut database.connect().await;
    let receivers = "insert into postrider_identity.oidc_clients (id, name, backchannel_logout_uri, backchannel_logout_session_required)
                     values ('shop', 'shop', 'https://127.0.0.1', true);
                     insert into postrider_identity.event_streams (id, receiver, audience, method, endpoint, events, subject_format)
                     values (gen_random_uuid(), 'mailer', 'a', 'push', 'https://127.0.0.1', '{session-revoked}', 'email');
                     select postrider.put_account('user-7', 'grace', 'grace@rcpt.example')";
    sqlx::raw_sql(receivers).execute(&mut *connection).await.unwrap();
    let reason = "/event/session_revoked/reason";
    for (called, pointer, stored, warning) in [
        ("log_out('ada', session => '')", "/sid", None, Some("the client shop requires a session")),
        ("log_out('', session => 's1')", "/sub", None, None),
        ("tell_streams('session-revoked', 'user-7')", "/subject/user/email", Some("grace@rcpt.example"), None),
        (
            "tell_streams('session-revoked', 'ada', email => '')",
            "/subject/user/iss_sub",
            Some("ada"),
            Some("stream of mailer"),
        ),
        (
            "tell_streams('session-revoked', 'ada', email => 'Ada <a@b.example>')",
            "/subject/user/email",
            Some("a@b.example"),
            None,
        ),
        (
            r#"tell_streams('session-revoked', 'a', '{"reason": " "}', email => 'a@b')"#,
            reason,
            Some("the session was ended"),
            None,
        ),
        (
            r#"tell_streams('session-revoked', 'a', '{"reason": null}', email => 'a@b')"#,
            reason,
            Some("the session was ended"),
            None,
        ),
        (
            r#"send_email('Ada <a@b.example>', 'address_added', '{"handle": "a", "page": "https://b.example"}', account => '')"#,
            "/message/address",
            Some("a@b.example"),
            None,
        ),
    ] {
        let log = Captured::default();
        let _capturing = log.everything_of_ours();
        call(connection, called).await.unwrap();
        let log = log.text();
        let payload = recorded(connection).await.pop().unwrap().4;
        assert_eq!(payload.pointer(pointer).map(|value| value.as_str().unwrap()), stored, "{called}");
        assert!(warning.map_or(!log.contains("postrider: "), |words| log.contains(words)), "{called}: {log}");
    }
    refused(connection, &[("log_out('', '')", "a subject, a session or both")]).await;
}
