//! A mail that a call accepts is sent, and SQL and `Mail` give it the same verdict, sealed or in clear.

use std::sync::Arc;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use postrider::channels::Email;
use postrider::channels::mail::content::{Letterhead, Renderer};
use postrider::channels::mail::{Attachment, EmailAddress, Mail, Mailbox, Mailer, SealKey};
use postrider::identity::ReferenceDirectory;
use postrider::send::Outbox;
use postrider::{Channels, Subsystem};
use postrider_actors::DeliveryId;
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::select;
use serde_json::{Map, Value, json};
use sqlx::PgConnection;

use crate::mail::delivery::fixture::{MailFixture, key};

use support::program::TIMEOUT;
use support::{Cases, TempDirExt, eventually, temp_dir};

/// The ids of the deliveries, or the error.
type Verdict = Result<Vec<DeliveryId>, String>;

/// The replica that the vectors describe, and the calls that it has to send.
struct Office {
    world: MailFixture,
    subsystem: Subsystem,
    connection: PgConnection,
    key: SealKey,
    accepted: Vec<(DeliveryId, Value)>,
}

impl Office {
    async fn open() -> Self {
        let (world, templates) = (MailFixture::new(Arc::new(ReferenceDirectory)).await, temp_dir());
        std::fs::create_dir(templates.join("own")).unwrap();
        std::fs::write(templates.join("own/join.txt.hbs"), "Subject: Join {{name}}\n\nHello {{name}}\n").unwrap();
        std::fs::write(templates.join("own/join.json"), r#"{"name": "Ada"}"#).unwrap();
        let letterhead = Letterhead { service: "Mill".into(), home: "https://mill.example".into() };
        let renderer = Renderer::from_folder(&letterhead, &templates.join("own")).unwrap();
        let from = Mailbox { name: None, address: EmailAddress::parse("post@mill.example").unwrap() };
        let seal_key = || SealKey::new(&key(1)).unwrap();
        let mailer = Mailer::new(from, renderer, Some(world.smtp())).with_seal_keys(vec![seal_key()]).with_any_domain();
        let subsystem = world.start_with(Channels::new(vec![Arc::new(Email::without_links(mailer))]).unwrap()).await;
        let offers = "select exists (select from postrider.replicas where channels #> '{email,offers}' ? 'domains')";
        let has_offered = async || sqlx::query_scalar(offers).fetch_one(world.database.pool()).await.unwrap();
        eventually(TIMEOUT, "the replica says what it offers", has_offered).await;
        Self { connection: world.connect().await, world, subsystem, key: seal_key(), accepted: Vec::new() }
    }

    /// The verdicts of SQL, and of `Mail` in clear and sealed. Only the first if Rust's types cannot hold the mistake.
    async fn verdicts(&mut self, mail: &Value) -> Vec<Verdict> {
        let mut verdicts = vec![in_sql(&mut self.connection, mail).await];
        for typed in typed(mail).into_iter().flat_map(|typed| [typed.clone(), typed.sealed(&self.key)]) {
            verdicts.push(Outbox::new().send(&mut self.connection, typed).await.map_err(|error| error.to_string()));
        }
        self.accepted.extend(verdicts.iter().flatten().flatten().map(|id| (*id, mail.clone())));
        verdicts
    }

    /// Waits until each accepted mail has ended or has an error, and fails unless all have arrived.
    async fn sends_all(self) {
        let (pool, all) = (self.world.database.pool(), self.accepted.len());
        let tried =
            "select not exists (select from postrider.deliveries where status = 'pending' and last_error is null)";
        // One wait for each hundred, because a busy machine needs longer for more.
        let patience = TIMEOUT * u32::try_from(1 + all / 100).unwrap();
        eventually(patience, "each mail was tried", async || sqlx::query_scalar(tried).fetch_one(pool).await.unwrap())
            .await;
        let unsent = "select id, last_error from postrider.deliveries
                       where status = 'failed' or last_error like 'missing%' or last_error like 'unreadable%'";
        let unsent: Vec<(uuid::Uuid, String)> = sqlx::query_as(unsent).fetch_all(pool).await.unwrap();
        let mail_of = |id| &self.accepted.iter().find(|(one, _)| one.as_uuid() == id).unwrap().1;
        let unsent: Vec<String> = unsent.into_iter().map(|(id, error)| format!("{error}: {}", mail_of(id))).collect();
        assert!(unsent.is_empty(), "{}", unsent.join("\n"));
        self.world.settled().await;
        assert!(self.world.mailbox.received().len() >= all);
        self.subsystem.shut_down().await;
    }
}

fn recipient(mail: &Value) -> &str {
    mail["to"].as_str().unwrap_or("ada@rcpt.example")
}

fn mime(mail: &Value) -> Option<Vec<u8>> {
    Some(mail["mime"].as_str()?.split('\u{fffd}').map(str::as_bytes).collect::<Vec<_>>().join(&0xff))
}

async fn in_sql(connection: &mut PgConnection, mail: &Value) -> Verdict {
    let call = "select postrider.send_mail(array[$1], m ->> 'subject', m ->> 'text', m ->> 'html', m ->> 'sender', m ->> 'reply_to',
                           m -> 'headers', m ->> 'template', m -> 'fields', m ->> 'language', $2, attachments => m -> 'attachments')
                  from (select $3::jsonb) as given (m)";
    let mut rest = mail.clone();
    rest["mime"].take();
    let ids = sqlx::query_scalar(call).bind(recipient(mail)).bind(mime(mail)).bind(rest).fetch_one(connection).await;
    ids.map(|ids: Vec<_>| ids.into_iter().map(DeliveryId::from_uuid).collect()).map_err(|error| error.to_string())
}

fn typed(mail: &Value) -> Option<Mail<'static>> {
    let (text, empty) = (|name: &str| mail[name].as_str(), Map::new());
    let object = |name: &str| mail.get(name).map_or(Some(&empty), Value::as_object);
    let mut typed = match (mime(mail), text("template"), text("subject")) {
        (Some(mime), None, None) => Mail::mime(mime),
        (None, Some(name), None) => Mail::template(name, object("fields")?.clone()),
        (None, None, Some(subject)) if object("fields")?.is_empty() => Mail::new(subject, text("text").unwrap_or("")),
        _ => return None,
    };
    type Setter = fn(Mail<'static>, String) -> Mail<'static>;
    let setters: [(&str, Setter); 4] = [
        ("html", Mail::with_html),
        ("sender", Mail::with_sender),
        ("reply_to", Mail::with_reply_to),
        ("language", Mail::in_language),
    ];
    for (value, set) in setters.into_iter().filter_map(|(name, set)| Some((text(name)?, set))) {
        typed = set(typed, value.to_owned());
    }
    for (name, value) in object("headers")? {
        typed = typed.with_header(name, value.as_str()?);
    }
    for file in mail["attachments"].as_array().into_iter().flatten() {
        let (text, content) = (|name: &str| file[name].as_str().unwrap_or(""), file["content"].as_str()?);
        let attachment = Attachment::new(text("filename"), text("content_type"), BASE64_STANDARD.decode(content).ok()?);
        typed = typed.with_attachment(attachment.inline(text("content_id")));
    }
    Some(typed.to(recipient(mail)))
}

fn vectors() -> Value {
    let mut pieces = include_str!("../../data/mail_verdicts.json").split('«');
    let start = pieces.next().unwrap().to_owned();
    let expanded = pieces.fold(start, |all, piece| {
        let (repeated, rest) = piece.split_once('»').unwrap();
        let (text, times) = repeated.rsplit_once('*').unwrap();
        all + &text.repeat(times.parse().unwrap()) + rest
    });
    serde_json::from_str(&expanded).unwrap()
}

#[tokio::test]
async fn each_vector_gets_its_verdict_from_sql_and_from_rust_and_the_accepted_ones_arrive() {
    let (mut office, vectors) = (Office::open().await, vectors());
    let list = |list: &Value| list.as_array().unwrap().clone();
    let replies = |name: &str| -> Vec<Value> {
        list(&vectors[name]).iter().map(|address| json!({"subject": "a", "text": "b", "reply_to": address})).collect()
    };
    let recipients = list(&vectors["addresses"]).into_iter().map(|to| json!({"subject": "a", "text": "b", "to": to}));
    for mail in list(&vectors["accepted"]).into_iter().chain(replies("addresses")).chain(recipients) {
        let verdicts = office.verdicts(&mail).await;
        assert!(verdicts.len() == 3 && verdicts.iter().all(Result::is_ok), "{mail}: {verdicts:?}");
    }
    for mail in list(&vectors["only_sealed"]) {
        let verdicts = office.verdicts(&mail).await;
        assert!(matches!(verdicts[..], [Err(_)] | [Err(_), Err(_), Ok(_)]), "{mail}: {verdicts:?}");
    }
    let refused = vectors["refused"].as_object().unwrap().iter().map(|(words, mails)| (words.as_str(), list(mails)));
    for (words, mails) in refused.chain([("not an e-mail address", replies("no_addresses"))]) {
        for mail in mails {
            let verdicts = office.verdicts(&mail).await;
            // Before a seal, Rust words its errors itself.
            let is_right = |(nth, verdict): (usize, &Verdict)| {
                verdict.as_ref().is_err_and(|error| error.contains(words) || nth == 2 && error.contains("postrider: "))
            };
            assert!(verdicts.iter().enumerate().all(is_right), "{mail}: {verdicts:?}");
        }
    }
    office.sends_all().await;
}

/// Mostly `usual`, so that many mails with several parts are accepted.
fn mostly(usual: &'static str, odd: &'static str) -> BoxedStrategy<String> {
    prop_oneof![5 => usual, 1 => odd].boxed()
}

fn words() -> BoxedStrategy<String> {
    mostly(r#"[a-c äß😀"\\;=?<.]{0,12}"#, r"[a \t\r\n\x00\x7f\u{85}\u{a0}\u{2028}]{1,3}|a{60,62}|a{997,999}|ä{499,500}")
}

/// International domains come only from a list, because SQL has no tables of Unicode.
fn address() -> BoxedStrategy<String> {
    let local = mostly(r#"a|zoë|a\.{1,2}b|"a b""#, r#"\.?a{62,65}|"?[a.é \\"@<\u{a0}]{0,4}"?"#);
    let domain = mostly(
        r"mill\.example|MILL\.example",
        r"bücher\.example|[b._-]{0,4}|b{63,64}\.c|(b\.){124,126}c|\[(IPv6:)?(1:|:|1:2:3:|abcd|1\.2\.3\.[04]{1,3}){1,5}\]",
    );
    let name = prop::option::of((words(), select(&["", "\""][..])));
    let typed = |(local, domain, name)| match name {
        Some((name, quote)) => format!("{quote}{name}{quote} <{local}@{domain}>"),
        None => format!("{local}@{domain}"),
    };
    (local, domain, name).prop_map(typed).boxed()
}

/// An object that has each of these members with this probability.
fn some_of(members: Vec<(&'static str, f64, BoxedStrategy<Value>)>) -> BoxedStrategy<Value> {
    let member = |(name, probability, value): (&'static str, f64, BoxedStrategy<Value>)| {
        prop::option::weighted(probability, value.prop_map(move |value| (name.to_owned(), value)))
    };
    let members: Vec<_> = members.into_iter().map(member).collect();
    members.prop_map(|members| members.into_iter().flatten().collect()).boxed()
}

fn any_json<T: Into<Value> + std::fmt::Debug + 'static>(
    values: impl Strategy<Value = T> + 'static,
) -> BoxedStrategy<Value> {
    values.prop_map(Into::into).boxed()
}

fn finished() -> BoxedStrategy<String> {
    let field = prop_oneof![
        2 => (select(&["From:", "from:\n\t", "Sender: ", "Bcc: "][..]), address()).prop_map(|(name, one)| name.to_owned() + &one),
        2 => words().prop_map(|words| format!("Subject: {words}")),
        2 => r#"Content-Type: (text/plain; charset=utf-8|multipart/mixed; boundary="?b|message/rfc822)|Date:|Content-Transfer-Encoding: (8bit|base64)"#,
        1 => r"[A\u{feff}ä .:\\-]{0,3}:?|A: a{994,996}|\t",
    ];
    let line = mostly(r"--b|--b--||\.|Grüße|\u{fffd}|A: b", r"a{997,999}|ä{499,500}|\x00|a\rb");
    let ended = |line| (line, mostly(r"\r?\n", r"\n|\n|\r|")).prop_map(|(line, end): (String, String)| line + &end);
    (vec(ended(field.boxed()), 1..4), vec(ended(line), 0..5))
        .prop_map(|(header, body)| format!("{}\n{}", header.concat(), body.concat()))
        .boxed()
}

fn any_mail() -> BoxedStrategy<Value> {
    let link = || any_json(mostly(r"https?://[aü\[:9/?#%]{1,6}", r#"(https://)?[a <"]{0,2}"#));
    let time = mostly(
        r"20[0-9]{2}-02-0[1-9]T12:00:00(\.5)?(Z|\+01:00)",
        r"(1969|9999)-06-01T00:00:00Z|2031-02-30T00:00:00Z|soon",
    );
    let steps = vec(mostly("sessions_ended|passkeys_removed", "a"), 0..3);
    let odd = select(vec![json!(null), json!(7), json!([1]), json!({"a": true}), json!(-1e308)]);
    let value = || prop_oneof![9 => any_json(words()), 1 => odd.clone()].boxed();
    let mut fields = ["handle", "name", "device", "title", "text"].map(|name| (name, 0.95, value())).to_vec();
    fields.extend([
        ("page", 0.95, link()),
        ("undo", 0.2, link()),
        ("at", 0.3, any_json(time)),
        ("done", 0.9, any_json(steps)),
    ]);
    let file = some_of(vec![
        ("filename", 0.99, any_json(words())),
        ("content", 0.99, any_json(mostly(r"([A/+]{4}){0,25}(AA==)?", r"[AB= \n!]{0,8}"))),
        ("content_type", 0.5, any_json(mostly(r#"(text|message)/a(; ?b=(c|"d e"))?"#, r#"a/b[ ;="c\]]{0,5}"#))),
        ("content_id", 0.3, any_json(mostly("[a@.]{0,3}", "[a <ü]{1,2}|a{200,201}"))),
    ]);
    let name = mostly("X-[Aab]|List-Id", r"Cc|X-|X-a{60,61}|X-Original|X-[ :ü]");
    let headers =
        btree_map(name, any_json(words()), 0..3).prop_map(|headers| headers.into_iter().collect::<Map<_, _>>());
    let envelope = vec![("to", 0.3, any_json(address())), ("sender", 0.2, any_json(address()))];
    let beside = vec![
        ("reply_to", 0.2, any_json(address())),
        ("headers", 0.3, any_json(headers)),
        ("attachments", 0.3, any_json(vec(file, 0..3))),
    ];
    let written =
        vec![("subject", 0.99, any_json(words())), ("text", 0.8, any_json(words())), ("html", 0.4, any_json(words()))];
    let rendered = vec![
        (
            "template",
            0.99,
            any_json(mostly("join|join|alert|new_sign_in|account_secured|account_recovered", "[aA ]{0,2}")),
        ),
        ("fields", 0.99, some_of(fields)),
        ("language", 0.3, any_json("de|zh-Hant-TW|en_GB")),
    ];
    prop_oneof![
        some_of([envelope.clone(), beside.clone(), written].concat()),
        some_of([envelope.clone(), beside, rendered].concat()),
        some_of([envelope, vec![("mime", 0.99, any_json(finished()))]].concat()),
    ]
    .boxed()
}

#[tokio::test]
async fn no_call_accepts_a_mail_that_the_sender_refuses() {
    let (mut office, mut cases, mails) = (Office::open().await, Cases::new(), any_mail());
    let mut accepted = 0;
    let count = support::sized(100, 600);
    for _ in 0..count {
        let mail = cases.next(&mails);
        let verdicts = office.verdicts(&mail).await;
        assert!(verdicts.iter().all(|verdict| verdict.is_ok() == verdicts[0].is_ok()), "{mail}: {verdicts:?}");
        accepted += usize::from(verdicts[0].is_ok());
    }
    assert!((count / 4..count * 3 / 4).contains(&accepted), "{accepted}");
    office.sends_all().await;
}
