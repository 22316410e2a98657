//! `log_out`, `tell_streams` and `send_email` write the rows that the built-in channels write for the same event in Rust.

use std::sync::Arc;

use async_trait::async_trait;
use postrider::channels::mail::content::{Letterhead, Renderer};
use postrider::channels::mail::links::{Links, Pages};
use postrider::channels::mail::{EmailAddress, EmailMessage, EmailPayload, Mailbox, Mailer};
use postrider::channels::ssf::{AccountDisabledReason, Credential, CredentialChange, EventType, Initiator};
use postrider::channels::{BackchannelLogout, Email, Scim, SsfPoll, SsfPush};
use postrider::identity::directory::{EventStream, Notice, StreamDirectory, StreamRecipient};
use postrider::identity::{
    AccountDisabled, AccountEnabled, AccountId, CredentialChanged, ReferenceDirectory, RevokedBy, SessionRevoked,
    StreamId, create_session, notify,
};
use postrider::keys::signing::{SigningAlgorithm, SigningKey, SigningKeys};
use postrider::outbound::{HttpsClient, HttpsConfig};
use postrider::{Channel, Channels, Recorder};
use proptest::prelude::*;
use proptest::sample::select;
use serde_json::{Value, json};
use sqlx::PgConnection;

use crate::identity::fixture::IdentityFixture;
use support::sql::execute;
use support::{Cases, sized};

const TRACE: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

fn recorder(channels: Vec<Arc<dyn Channel>>) -> Recorder {
    Recorder::new(Channels::new(channels).unwrap()).within(TRACE.parse().ok())
}

pub fn logout_streams_and_scim() -> Recorder {
    let keys = SigningKeys::new(vec![SigningKey::generate(SigningAlgorithm::Es256).unwrap()]).unwrap();
    let client = HttpsClient::new(HttpsConfig { name_server: "127.0.0.1:9".parse().ok(), ..HttpsConfig::default() });
    let directory = Arc::new(ReferenceDirectory);
    let logout = BackchannelLogout::new(directory.clone(), client.unwrap(), "https://id.example".into(), keys);
    let (push, poll) = (SsfPush::recording(directory.clone()), SsfPoll::new(directory.clone()));
    recorder(vec![Arc::new(logout), Arc::new(push), Arc::new(poll), Arc::new(Scim::recording(directory))])
}

/// Deletes all deliveries and returns them, without the ids and times that each call makes anew.
async fn take(connection: &mut PgConnection) -> Vec<Value> {
    let take = "with keys as (delete from postrider.delivery_orderings), taken as (delete from postrider.deliveries returning *)
                select to_jsonb(d) - '{id,event_id,created_at,status_since}'::text[] || jsonb_build_object(
                           'due_at', d.due_at - d.created_at, 'ready_at', d.ready_at - d.due_at between '0' and '1 min',
                           'payload', d.payload - '{issued_at,transaction}'::text[],
                           'of_event', count(*) over (partition by d.event_id, d.channel),
                           'names_its_event', d.payload ->> 'transaction' = d.event_id::text)
                  from taken d order by d.channel, d.owner";
    sqlx::query_scalar(take).fetch_all(connection).await.unwrap()
}

fn algorithm() -> impl Strategy<Value = &'static str> {
    select(vec!["ES256", "RS256", "EdDSA"])
}

fn client() -> impl Strategy<Value = String> {
    let parts =
        (select(vec!["'https://127.0.0.1/out'", "'https://127.0.0.2'", "null"]), algorithm(), any::<[bool; 3]>());
    parts.prop_map(|(uri, algorithm, [jti, typ, retry])| {
        format!(
            "insert into postrider_identity.oidc_clients (id, name, backchannel_logout_uri, id_token_signed_response_alg,
                                                          logout_jti_per_attempt, logout_omit_typ, logout_retry_400)
             values (gen_random_uuid(), 'a client', {uri}, '{algorithm}', {jti}, {typ}, {retry});"
        )
    })
}

fn stream() -> impl Strategy<Value = String> {
    let events = vec!["session-revoked", "credential-change", "account-disabled", "account-enabled"];
    let parts = (
        select(vec!["'push', 'https://127.0.0.1/events'", "'poll', null"]),
        prop::sample::subsequence(events, 2..=4),
        select(vec!["complex", "iss_sub", "email"]),
        select(vec!["sub_id", "subject", "both", "subject_user"]),
        select(vec!["enabled", "paused", "disabled"]),
        algorithm(),
    );
    parts.prop_map(|(method, events, format, claim, status, algorithm)| {
        format!(
            "insert into postrider_identity.event_streams
                    (id, receiver, audience, secret, method, endpoint, events, subject_format, subject_claim, status, algorithm)
             values (gen_random_uuid(), 'r', 'a', 'file:s', {method}, '{{{}}}', '{format}', '{claim}', '{status}', '{algorithm}');",
            events.join(",")
        )
    })
}

#[tokio::test]
async fn logouts_and_security_events_have_the_same_rows_from_rust_and_from_sql() {
    let (world, recorder, mut cases) = (IdentityFixture::new().await, logout_streams_and_scim(), Cases::new());
    let connection = &mut world.connect().await;
    let accounts = vec![world.account_at("ada@rcpt.example").await.0, world.account("without an address").await];
    let mut compared = 0;
    for _ in 0..sized(24, 80) {
        let account = cases.next(select(accounts.clone()));
        let session = create_session(connection, account).await.unwrap();
        let receivers = cases.next(prop::collection::vec(prop_oneof![client(), stream()], 0..7)).concat();
        let set_up = format!(
            "delete from postrider_identity.oidc_clients; delete from postrider_identity.event_streams; {receivers}
             insert into postrider_identity.oidc_authorization_codes (code_digest, client_id, session_id, redeemed_at)
             select c.id::bytea, c.id, '{session}', now() from postrider_identity.oidc_clients c"
        );
        execute(connection, &set_up).await;
        let mut calls = String::new();
        let mut of_session = "null".to_owned();
        let (event, details) = match cases.next(0..4) {
            0 => {
                recorder
                    .record(connection, &SessionRevoked { session, account, by: RevokedBy::SignOut })
                    .await
                    .unwrap();
                of_session = format!("'{session}'");
                calls = format!("select postrider.log_out('{account}', '{session}', traceparent => '{TRACE}');");
                ("session-revoked", json!({ "by": "user", "reason": "the person signed out" }))
            }
            1 => {
                let (credential, change, by) = cases.next((
                    select(vec![
                        Credential::Password,
                        Credential::Fido2Roaming,
                        Credential::X509,
                        Credential::PhoneSms,
                    ]),
                    select(vec![CredentialChange::Create, CredentialChange::Revoke, CredentialChange::Delete]),
                    select(vec![Initiator::Admin, Initiator::User, Initiator::Policy, Initiator::System]),
                ));
                recorder.record(connection, &CredentialChanged { account, credential, change, by }).await.unwrap();
                ("credential-change", json!({ "credential": credential, "change": change, "by": by }))
            }
            2 => {
                let reasons =
                    vec![None, Some(AccountDisabledReason::Hijacking), Some(AccountDisabledReason::BulkAccount)];
                let reason = cases.next(select(reasons));
                recorder.record(connection, &AccountDisabled { account, reason }).await.unwrap();
                ("account-disabled", json!({ "reason": reason }))
            }
            _ => {
                recorder.record(connection, &AccountEnabled { account }).await.unwrap();
                ("account-enabled", json!({}))
            }
        };
        let in_rust = take(connection).await;
        calls += &format!(
            "select postrider.tell_streams('{event}', '{account}', '{details}', {of_session}, null, '{TRACE}')"
        );
        execute(connection, &calls).await;
        assert_eq!(in_rust, take(connection).await, "{calls}");
        compared += in_rust.len();
    }
    assert!(compared > sized(12, 40), "{compared}");
}

/// SQL knows no id of the address and has no inbox, so its destination and subject name only the account.
#[tokio::test]
async fn a_notice_has_the_same_row_from_rust_and_from_sql() {
    let (world, mut cases) = (IdentityFixture::new().await, Cases::new());
    let connection = &mut world.connect().await;
    let (account, _) = world.account_at("ada@rcpt.example").await;
    let links = Links { pages: Pages::new("https://id.example").unwrap(), keys: world.keys.clone() };
    let renderer = Renderer::new(&Letterhead { service: "ID".into(), home: links.pages.home() }).unwrap();
    let mailer =
        Mailer::new(Mailbox { name: None, address: EmailAddress::parse("id@id.example").unwrap() }, renderer, None);
    let recorder = recorder(vec![Arc::new(Email::new(Arc::new(ReferenceDirectory), links, mailer))]);
    let take_one = async |connection: &mut PgConnection| {
        let [mut row] = take(connection).await.try_into().unwrap();
        let EmailPayload { account, message } = serde_json::from_value(row["payload"].take()).unwrap();
        let EmailMessage::Notification { address, notice, .. } = message else { panic!("{message:?}") };
        (row["destination"], row["subject"]) = (Value::Null, Value::Null);
        (row, account, address, notice)
    };
    for _ in 0..20 {
        let words = r#"[a-z '"\\é😀]{1,12}"#;
        let notice = cases.next(prop_oneof![
            Just(Notice::AddressAdded),
            Just(Notice::AccountRecovered { undoable: None }),
            words.prop_map(|name| Notice::PasskeyAdded { name }),
            words.prop_map(|device| Notice::NewSignIn { device }),
            (words, words).prop_map(|(title, text)| Notice::Alert { title, text }),
        ]);
        notify(connection, &recorder, account, &notice).await.unwrap().committed();
        let in_rust = take_one(connection).await;
        let send = sqlx::query("select postrider.send_email('ada@rcpt.example', $1, $2, $3, traceparent => $4)");
        let send = send.bind(in_rust.3.name()).bind(json!(in_rust.3)).bind(account.to_string()).bind(TRACE);
        send.execute(&mut *connection).await.unwrap();
        assert_eq!(in_rust, take_one(connection).await);
    }
}

#[tokio::test]
async fn rust_and_sql_find_the_same_address_in_what_people_type() {
    let (world, mut cases) = (IdentityFixture::new().await, Cases::new());
    let local = r#"([a.+]{1,4}|[a.+]{1,4}|é|a{64}|a{65}|"[a @.\\"]{0,3}"|[a ,@<(\\\]\n]{0,3})"#;
    let domain = r"(b\.example|b\.example|bücher\.example|\[127\.0\.0\.1\]|[bC1._ -]{0,5})";
    let name = r#"(|Ada |Lovelace, Ada|"[a ,@<>\\"]{0,4}" |[a @<>"\r]{0,4})"#;
    let typed = format!(r"[ \n]?({local}@{domain}|{name}<{local}@{domain}>)[ \n]?");
    let typed = proptest::string::string_regex(&typed).unwrap();
    let mut found = 0;
    for _ in 0..sized(300, 2000) {
        let typed = cases.next(&typed);
        let in_sql = sqlx::query_scalar("select postrider.mail_address($1)").bind(&typed);
        let in_sql: Option<String> = in_sql.fetch_one(world.pool()).await.unwrap();
        let in_sql = in_sql.map(|address| EmailAddress::parse(&address).expect(&typed).to_string());
        assert_eq!(
            EmailAddress::parse_with_name(&typed).ok().map(|(_, address)| address.to_string()),
            in_sql,
            "{typed:?}"
        );
        found += usize::from(in_sql.is_some());
    }
    assert!(sized(45..255, 300..1700).contains(&found), "{found}");
    let (name, _) = EmailAddress::parse_with_name(r#""Ada \"L\"" <ada@rcpt.example>"#).unwrap();
    assert_eq!(name.as_deref(), Some(r#"Ada "L""#));
}

#[tokio::test]
async fn rust_and_sql_refuse_a_text_that_is_far_too_long_for_an_address() {
    let world = IdentityFixture::new().await;
    let connection = &mut world.connect().await;
    for (bytes, is_accepted) in [(8192, true), (8193, false)] {
        let typed = format!("{:n>bytes$}", " <ada@rcpt.example>");
        let in_sql = sqlx::query_scalar("select postrider.mail_address($1) is not null").bind(&typed);
        let in_sql: bool = in_sql.fetch_one(&mut *connection).await.unwrap();
        assert_eq!((EmailAddress::parse_with_name(&typed).is_ok(), in_sql), (is_accepted, is_accepted), "{bytes}");
    }

    let calls = [
        ("put_account('ada', 'ada', repeat('n', 9000) || ' <ada@rcpt.example>')", "is not an e-mail address"),
        ("erase(address => repeat('n', 9000) || '@rcpt.example')", "over 8192 bytes"),
        ("erase(repeat('n', 9000))", "over 8192 bytes"),
        ("log_out(repeat('n', 300000))", "the subject or the session has 300000 bytes"),
    ];
    super::messages_from_sql::refused(connection, &calls).await;
}

/// A host whose receivers know the account as `ada`, not by its id.
struct OwnSubjects;

#[async_trait]
impl StreamDirectory for OwnSubjects {
    async fn streams_for(
        &self,
        connection: &mut PgConnection,
        event: EventType,
        account: AccountId,
    ) -> Result<Vec<StreamRecipient>, sqlx::Error> {
        let found = ReferenceDirectory.streams_for(connection, event, account).await?;
        Ok(found.into_iter().map(|one| StreamRecipient { sub: "ada".into(), ..one }).collect())
    }

    async fn stream(&self, connection: &mut PgConnection, id: StreamId) -> Result<Option<EventStream>, sqlx::Error> {
        ReferenceDirectory.stream(connection, id).await
    }
}

#[tokio::test]
async fn events_about_one_person_from_rust_and_from_sql_share_one_order() {
    let world = IdentityFixture::new().await;
    let connection = &mut world.connect().await;
    let (account, stream) = (world.account("ada").await, StreamId(uuid::Uuid::now_v7()));
    let recorder = recorder(vec![Arc::new(SsfPush::recording(Arc::new(OwnSubjects)))]);
    let disabled = AccountDisabled { account, reason: None };
    let add = format!(
        "insert into postrider_identity.event_streams (id, receiver, audience, method, endpoint, events)
         values ('{stream}', 'r', 'a', 'push', 'https://127.0.0.1', '{{account-disabled}}')"
    );
    execute(connection, &add).await;
    let keys = async |connection: &mut PgConnection| {
        Vec::from_iter(take(connection).await.iter().map(|row| row["ordering_key"].as_str().unwrap().to_owned()))
    };
    recorder.record(connection, &disabled).await.unwrap();
    execute(connection, "select postrider.tell_streams('account-disabled', 'ada')").await;
    assert_eq!(keys(connection).await, [format!("{stream}/ada"), format!("{stream}/ada")]);

    // Events follow those that earlier releases left in their own keys.
    for (older, in_sql_too) in [(format!("{stream}/{account}"), false), (stream.to_string(), true)] {
        let left = format!("select postrider.enqueue('ssf_push', '{stream}', 'there', '{{}}', '{account}', '{older}')");
        execute(connection, &left).await;
        recorder.record(connection, &disabled).await.unwrap();
        if in_sql_too {
            execute(connection, &format!("select postrider.tell_streams('account-disabled', '{account}')")).await;
        }
        assert_eq!(keys(connection).await, vec![older; 2 + usize::from(in_sql_too)]);
    }
}
