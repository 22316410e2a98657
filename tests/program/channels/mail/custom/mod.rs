//! `postrider.send_mail` and `Mail`: any content, seals, and senders of tenants.

mod large;
mod urgent;

use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use postrider::channels::mail::{Mail, SealKey};
use postrider::keys::link_key::LinkKey;
use postrider::local::mailbox::{Mailbox, Received};
use postrider::queue::PgQueue;
use postrider::send::Outbox;
use postrider_actors::{DeliveryId, Queue, Retention};
use serde_json::json;
use sqlx::postgres::PgDatabaseError;
use sqlx::{AssertSqlSafe, Connection};
use tempfile::TempDir;

use support::program::{Serve, TIMEOUT, run};
use support::{TempDirExt, TestDatabase, eventually, is_full, temp_dir};

/// A `serve` that has only a relay and a sender.
pub struct Post {
    pub scratch: TempDir,
    pub database: TestDatabase,
    pub mailbox: Mailbox,
    pub serve: Serve,
}

impl Post {
    /// `settings` are the lines of its settings file. The small size copies a migrated database, which costs less.
    pub async fn start(scratch: TempDir, settings: &str) -> Self {
        if is_full() {
            return Self::without_identity_schema(scratch, settings).await;
        }
        Self::on(support::granted_database().await, &[], scratch, settings).await
    }

    async fn without_identity_schema(scratch: TempDir, settings: &str) -> Self {
        Self::on(support::empty_granted_database().await, &["--migrate", "--without-identity"], scratch, settings).await
    }

    async fn on(database: TestDatabase, further: &[&str], scratch: TempDir, settings: &str) -> Self {
        let mailbox = Mailbox::start(None).await.unwrap();
        std::fs::write(scratch.join("settings"), settings).unwrap();
        let flags = [
            ["--database-url", &database.url()],
            ["--smtp-url", &format!("smtp+plain://{}", mailbox.address())],
            ["--mail-from", "Old Mill <post@mill.example>"],
            ["--name-server", "127.0.0.1:9"],
            ["--settings", &scratch.arg("settings")],
        ];
        let serve = Serve::start(&scratch, &[flags.as_flattened(), further].concat()).await;
        Self { scratch, database, mailbox, serve }
    }

    pub async fn send(&self, mail: Mail<'_>) -> DeliveryId {
        Outbox::new().send(&mut self.database.pool().acquire().await.unwrap(), mail).await.unwrap()[0]
    }

    pub async fn arrived(&self, address: &str) -> Received {
        eventually(TIMEOUT, address, async || !self.mailbox.received_by(address).is_empty()).await;
        self.mailbox.received_by(address).remove(0)
    }

    /// Waits until the delivery has this status and error.
    pub async fn becomes(&self, id: DeliveryId, state: &str) {
        let read = format!("select concat_ws(' ', status, last_error) from postrider.deliveries where id = '{id}'");
        eventually(TIMEOUT, state, async || self.database.scalar::<String>(&read).await == state).await;
    }
}

/// The message and the hint of the error that these arguments cause.
pub async fn refusal(database: &TestDatabase, arguments: &str) -> String {
    let call = AssertSqlSafe(format!("select postrider.send_mail({arguments})"));
    let error = sqlx::query(call).execute(database.pool()).await.expect_err(arguments);
    let error = error.as_database_error().unwrap().downcast_ref::<PgDatabaseError>();
    format!("{}. {}", error.message(), error.hint().unwrap_or_else(|| panic!("no hint: {error}")))
}

/// Subject, text and HTML, as an independent parser reads them.
pub fn read(received: &Received) -> [String; 3] {
    [received.subject(), received.plain_text(), received.html()]
        .map(|part| part.unwrap_or_default().trim_end().to_owned())
}

pub fn seal_key(byte: u8) -> (LinkKey, SealKey) {
    let secret = LinkKey::from_bytes(&[byte; 32]).unwrap();
    let key = SealKey::new(&secret).unwrap();
    (secret, key)
}

pub fn secret(byte: u8) -> (String, SealKey) {
    let secret = LinkKey::from_bytes(&[byte; 32]).unwrap();
    (secret.to_text().trim().to_owned(), SealKey::new(&secret).unwrap())
}

#[tokio::test]
async fn a_relay_and_a_sender_are_enough_to_send_any_mail_for_each_tenant() {
    let scratch = temp_dir();
    let dkim = scratch.arg("dkim.pem");
    run(&["keys", "generate", "--algorithm", "EdDSA", &dkim]).await.ok();
    let post = Post::without_identity_schema(
        scratch,
        &format!("POSTRIDER_MAIL_DOMAINS=Shop.example:s1:{dkim}, bücher.example\n"),
    )
    .await;
    assert_eq!(post.serve.stderr().matches("there is no seal key").count(), 1);

    let mut connection = post.database.connect().await;
    let mut transaction = connection.begin().await.unwrap();
    let mail = Mail::new("Grüße =?x?= <b>", "One\n.\nTwo").to("Ada <ada@rcpt.example>").to("bob@rcpt.example");
    let mail = mail.with_html("<p>Eins</p>").with_sender("Shop <post@shop.example>").about("user-7");
    let mail = mail.with_reply_to("help@else.example").with_header("X-Note", "Zoë").deduplicated_by("welcome");
    let ids = Outbox::new().send(&mut transaction, mail.clone()).await.unwrap();
    assert!(ids.len() == 2 && ids[0] != ids[1], "each recipient has a delivery, whatever the dedup key");
    assert_eq!(Outbox::new().send(&mut transaction, mail).await.unwrap(), ids);
    transaction.commit().await.unwrap();
    let (ada, bob) = (post.arrived("ada@rcpt.example").await, post.arrived("bob@rcpt.example").await);
    assert_eq!(read(&ada), ["Grüße =?x?= <b>", "One\n.\nTwo", "<p>Eins</p>"]);
    assert_eq!(bob.field("Message-ID").unwrap(), format!("<{}@shop.example>", ids[1]));
    assert_eq!([ada.from.clone(), ada.field("Reply-To").unwrap()], ["post@shop.example", "<help@else.example>"]);
    assert!(ada.field("DKIM-Signature").unwrap().contains("d=shop.example; s=s1;"));
    assert!(ada.bytes.is_ascii() && ada.field("X-Note").is_some() && !ada.text().contains("bob@"), "{}", ada.text());
    let about = format!("select subject from postrider.deliveries where id = '{}'", ids[0]);
    assert_eq!(post.database.scalar::<String>(&about).await, "user-7");

    post.send(Mail::new("Text", "Only text").to("text@rcpt.example")).await;
    post.send(Mail::new("Page", "").with_html("<p>x</p>").with_sender("a@bücher.example").to("html@rcpt.example"))
        .await;
    let (plain, html) = (post.arrived("text@rcpt.example").await, post.arrived("html@rcpt.example").await);
    assert_eq!([read(&plain), read(&html)], [["Text", "Only text", ""], ["Page", "", "<p>x</p>"]]);
    assert_eq!([&plain.from, &html.from], ["post@mill.example", "a@xn--bcher-kva.example"]);
    assert_eq!([plain.field("DKIM-Signature"), html.field("DKIM-Signature")], [None, None], "the key is the shop's");

    let head = "From: \"Shop, Inc.\"\n <post@shop.example>\nTo: to@rcpt.example\nSubject: Invoice\n";
    let body = format!("\nBcc: is only text here\nHello\n{}", "0123456789abcdef\n".repeat(10_000));
    let mail = Mail::mime(format!("bCC: hidden@rcpt.example,\n\tmore@rcpt.example\n{head}{body}"));
    let mut transaction = connection.begin().await.unwrap();
    let id = Outbox::new().send(&mut transaction, mail.to("hidden@rcpt.example")).await.unwrap()[0];
    // The success erases the body, which the repeat below needs.
    sqlx::raw_sql("create temporary table body as table postrider.bodies").execute(&mut *transaction).await.unwrap();
    transaction.commit().await.unwrap();
    let hidden = post.arrived("hidden@rcpt.example").await;
    assert!(hidden.text().ends_with(&format!("{head}{body}").replace('\n', "\r\n")), "{}", hidden.header());
    assert!(!hidden.text().contains("hidden@") && !hidden.text().contains("more@"), "{}", hidden.header());
    assert_eq!(hidden.field("Message-ID").unwrap(), format!("<{id}@shop.example>"));
    assert!(hidden.field("Date").is_some() && hidden.field("DKIM-Signature").unwrap().contains("d=shop.example"));
    post.becomes(id, "succeeded").await;
    let again = "insert into postrider.bodies select * from body;
                 update postrider.deliveries
                    set status = 'pending', due_at = now(), ready_at = now(), erased_at = null
                  where id = (select id from body)";
    sqlx::raw_sql(again).execute(&mut connection).await.unwrap();
    eventually(TIMEOUT, "the repeat", async || post.mailbox.received_by("hidden@rcpt.example").len() == 2).await;
    assert!(post.mailbox.received_by("hidden@rcpt.example")[1].bytes == hidden.bytes, "each attempt sends the same");

    // The call refuses the last two. The sender must too, because a seal or an earlier release may have hidden them.
    let unchecked = "select postrider.enqueue('email', 'a', 'a', jsonb_build_object('account', gen_random_uuid(), 'message',
                         jsonb_build_object('kind', 'mail', 'address', 'never@rcpt.example', 'mime', encode($1, 'base64'))))";
    for (header, state) in [
        ("From: a@bänk.example", "pending missing_mail_domain"),
        ("From: a@shop.example\nSender: a@bank.example", "pending missing_mail_domain"),
        ("From: a@bank.example, a@shop.example", "failed invalid_address"),
        ("From: a@shop.example\nFrom: a@bank.example", "failed invalid_header"),
    ] {
        let id = sqlx::query_scalar(unchecked).bind(header.as_bytes()).fetch_one(&mut connection).await.unwrap();
        post.becomes(DeliveryId::from_uuid(id), state).await;
    }
    let link = "select postrider.enqueue('email', 'a', 'a', jsonb_build_object('account', gen_random_uuid(), 'message',
                    jsonb_build_object('kind', 'verification_link', 'address', gen_random_uuid())))::text";
    post.becomes(post.database.scalar::<String>(link).await.parse().unwrap(), "pending missing_link_key").await;
    assert_eq!(post.mailbox.received_by("never@rcpt.example"), []);
    let log = post.serve.terminate().await;
    assert!(
        log.contains("channels: email, announcement\n")
            && log.contains("has no link key (--link-key or POSTRIDER_LINK_KEY)"),
        "{log}"
    );
}

#[tokio::test]
async fn mail_from_another_domain_waits_holds_up_no_other_and_leaves_once_the_domain_is_allowed() {
    let post = Post::start(temp_dir(), "").await;
    let offers = "select exists (select from postrider.replicas where channels #> '{email,offers}' ? 'domains')";
    eventually(TIMEOUT, "the replica names its domains", async || post.database.scalar(offers).await).await;
    let mut waiting = Vec::new();
    for mail in [Mail::new("Reset", "hush").with_sender("a@bank.example"), Mail::mime("From: a@bank.example\n\nhush")] {
        let id = post.send(mail.to("ada@rcpt.example")).await;
        post.becomes(id, "pending missing_mail_domain").await;
        waiting.push(id);
    }

    post.send(Mail::new("Code", "7").to("ada@rcpt.example")).await;
    assert_eq!(read(&post.arrived("ada@rcpt.example").await)[0], "Code");
    let summary = run(&["deliveries", "summary", "--database-url", &post.database.url()]).await;
    assert!(summary.stdout.contains("--mail-domain"), "{summary:?}");

    std::fs::write(post.scratch.join("settings"), "POSTRIDER_MAIL_DOMAINS=bank.example\n").unwrap();
    post.serve.signal("HUP");
    for id in waiting {
        post.becomes(id, "succeeded").await;
    }
    assert_eq!(post.mailbox.received_by("ada@rcpt.example").len(), 3);
    let stored = "select concat(jsonb_agg(payload)) from postrider.deliveries";
    assert!(!support::reveals(&post.database.scalar::<String>(stored).await, "hush"));
}

#[tokio::test]
async fn a_host_can_replace_the_mark_of_automatic_mail() {
    let post = Post::start(temp_dir(), "").await;
    post.send(Mail::new("Reset", "Link").to("ada@rcpt.example")).await;
    post.send(Mail::new("Help", "Please").with_header("auto-submitted", "no").to("desk@rcpt.example")).await;

    for (address, mark) in [("ada@rcpt.example", "auto-generated"), ("desk@rcpt.example", "no")] {
        let header = post.arrived(address).await.header().to_lowercase();
        let marks: Vec<&str> = header.lines().filter_map(|line| line.strip_prefix("auto-submitted: ")).collect();
        assert_eq!(marks, [mark]);
    }
    post.serve.terminate().await;
}

#[tokio::test]
async fn explain_shows_the_enhanced_code_of_a_refusal_and_none_of_its_text() {
    let post = Post::start(temp_dir(), "").await;
    let url = post.database.url();
    for (address, reply, state, line) in [
        ("typo@rcpt.example", "550 5.1.1 Zq71", "failed 550", Some("status 5.1.1, which is about an address.")),
        ("later@rcpt.example", "450 4.2.1 Zq71", "pending 450", Some("status 4.2.1, which is about the mailbox.")),
        ("plain@rcpt.example", "450 Zq71 5.1.1", "pending 450", None),
    ] {
        post.mailbox.refuse_saying(address, reply);
        let id = post.send(Mail::new("Reset", "Link").to(address)).await;
        post.becomes(id, state).await;

        let id = id.to_string();
        let explained = run(&["deliveries", "explain", &id, "--database-url", &url]).await.ok();
        let found = explained.lines().find_map(|line| line.strip_prefix("The relay's last reply had the "));
        assert_eq!(found, line, "{explained}");
        assert!(!explained.contains("Zq71"), "{explained}");
        let shown = run(&["deliveries", "show", &id, "--json", "--database-url", &url]).await.json();
        assert_eq!(shown["history"][0]["code"].to_string(), reply[..3], "{shown}");
    }
    post.serve.terminate().await;
}

#[tokio::test]
async fn bounces_go_to_the_address_of_the_senders_domain_or_else_to_the_first() {
    let settings = "POSTRIDER_MAIL_DOMAINS=shop.example,hop.example\n\
                    POSTRIDER_BOUNCE_ADDRESSES=back@mill.example, back@mail.shop.example";
    let post = Post::start(temp_dir(), settings).await;
    let (composed, mime) = (|| Mail::new("s", "t"), || Mail::mime("From: a@shop.example\n\nt"));
    for (to, mail, from, envelope) in [
        ("1@rcpt.example", composed(), "post@mill.example", "back@mill.example"),
        ("2@rcpt.example", composed().with_sender("a@shop.example"), "a@shop.example", "back@mail.shop.example"),
        ("3@rcpt.example", composed().with_sender("a@hop.example"), "a@hop.example", "back@mill.example"),
        ("4@rcpt.example", mime(), "a@shop.example", "back@mail.shop.example"),
        ("5@rcpt.example", mime().with_sender("own@shop.example"), "a@shop.example", "own@shop.example"),
    ] {
        post.send(mail.to(to)).await;
        let received = post.arrived(to).await;
        assert!(received.from == envelope && received.field("From").unwrap().contains(from), "{received:?}");
    }
    let flags =
        ["serve", "--smtp-url", "smtp+plain://127.0.0.1:9", "--mail-from", "a@b.example", "--bounce-address", "back"];
    let more = ["--database-url", &post.database.url(), "--name-server", "127.0.0.1:9"];
    run(&[&flags[..], &more].concat()).await.failed(2, &["--bounce-address", "is not an e-mail address"]);
}

/// The calls refuse such content, but the packages of 0.2.0 could seal it.
#[tokio::test]
async fn a_mail_that_cannot_be_made_names_its_cause() {
    let post = Post::start(temp_dir(), "").await;
    let mime = |text: &str| json!({ "mime": BASE64_STANDARD.encode(text) });
    let long = "x".repeat(2000);
    for (change, state) in [
        (json!({ "subject": "a\nb" }), "failed invalid_subject"),
        (json!({ "text": "" }), "failed invalid_content"),
        (json!({ "headers": { "Cc": "a@b.example" } }), "failed invalid_header"),
        (json!({ "reply_to": "nobody" }), "failed invalid_address"),
        (json!({ "attachments": [{ "filename": "a\nb", "content": "eA==" }] }), "failed invalid_attachment"),
        (mime("Subject: a\nno header\n\nt"), "failed invalid_header"),
        (mime("Subject: a\n\n\0"), "failed invalid_line"),
        (mime(&format!("Subject: {long}\n\nt")), "failed invalid_line"),
        (mime(&format!("Subject: a\n\n{long}")), "succeeded"),
    ] {
        let mut transaction = post.database.pool().begin().await.unwrap();
        let id = Outbox::new().send(&mut transaction, Mail::new("s", "t").to("ada@rcpt.example")).await.unwrap()[0];
        let update = "update postrider.deliveries
                         set payload = jsonb_set(payload, '{message}', (payload -> 'message') || $2) where id = $1";
        sqlx::query(update).bind(id.as_uuid()).bind(change).execute(&mut *transaction).await.unwrap();
        transaction.commit().await.unwrap();
        post.becomes(id, state).await;
    }
    assert_eq!(read(&post.arrived("ada@rcpt.example").await)[1], long);
}

#[tokio::test]
async fn sealed_mail_can_be_retried_until_its_own_max_age() {
    let (database, (_, key)) = (support::granted_database().await, seal_key(1));
    let (connection, url) = (&mut database.connect().await, database.url());
    let mail = ["sent", "cancelled", "expired", "refused", "old", "waits"].into_iter();
    let mail = mail.fold(Mail::new("s", "t"), |mail, name| mail.to(format!("{name}@rcpt.example")));
    let ids = Outbox::new().send(connection, mail.with_max_age(Duration::from_secs(3600)).sealed(&key)).await.unwrap();
    let ids: Vec<String> = ids.iter().map(DeliveryId::to_string).collect();
    let kept = "select string_agg(split_part(payload #>> '{message,address}', '@', 1), ' ' order by payload #>> '{message,address}')
                  from postrider.deliveries where payload -> 'message' ?| '{sealed,recipients}'";
    let end = "update postrider.deliveries d set status = e.status, last_error = e.error
                 from (values ('sent', 'succeeded', null), ('cancelled', 'cancelled', null), ('expired', 'failed', 'expired'),
                              ('refused', 'failed', '550'), ('old', 'failed', '550')) e (name, status, error)
                where d.payload #>> '{message,address}' = e.name || '@rcpt.example'";
    sqlx::query(end).execute(&mut *connection).await.unwrap();
    assert_eq!(database.scalar::<String>(kept).await, "cancelled expired old refused waits");
    let at_own_age = "select bool_and(e.due_at = d.expires_at)::text from postrider.erasures e join postrider.deliveries d on d.id = e.delivery";
    assert_eq!(database.scalar::<String>(at_own_age).await, "true");

    let age = sqlx::query(
        "with aged as (update postrider.deliveries set expires_at = now() where id = $1::text::uuid returning id)
         update postrider.erasures set due_at = now() where delivery = (table aged)",
    );
    age.bind(&ids[4]).execute(&mut *connection).await.unwrap();
    PgQueue::new(database.pool().clone()).clean_up(&Retention::default()).await.unwrap();
    assert_eq!(database.scalar::<String>(kept).await, "cancelled expired refused waits");
    run(&["deliveries", "retry", &ids[4], "--database-url", &url]).await.failed(5, &["content was erased"]);
    let retry = ["deliveries", "retry", "--channel", "email", "--include", "bounced", "--yes", "--database-url", &url];
    let retried = run(&retry).await;
    assert!(
        retried.stderr.contains("left out: Erased: 1.") && retried.stdout == "retried 2 deliveries\n",
        "{retried:?}"
    );
    run(&["deliveries", "cancel", "--channel", "email", "--yes", "--database-url", &url]).await.ok();
    assert_eq!(database.scalar::<String>(kept).await, "cancelled expired refused waits");
}

#[tokio::test]
async fn bad_arguments_are_refused_at_the_call_with_a_hint() {
    let (database, (_, key)) = (support::granted_database().await, seal_key(1));
    for (recipients, words) in [("'{}'", "1 to 100"), ("array['a@b.example', 'a@b.example, c@d.example']", "number 2")]
    {
        assert!(refusal(&database, &format!("{recipients}, 's', 't'")).await.contains(words), "{recipients}");
    }
    for (content, words) in [
        ("'only a subject'", "one kind of content"),
        ("'s', 't', template => 'alert'", "one kind of content"),
        ("mime => 'To: a', reply_to => 'a@b.example'", "belong inside"),
        (r"E's\r\nBcc: eve@b.example', 't'", "line break"),
        ("'s', 't', sender => 'nobody'", "not an e-mail address"),
        ("template => 'recovery_link'", "Seal the template"),
        ("template => 'new_sign_in'", "the field handle"),
        ("template => 'welcome', language => '../de'", "such as de"),
        ("mime => 'RnJvbTogYQ=='", "does not begin with a header"),
        (r"mime => convert_to(E'To: a\n\n' || repeat('x', 999), 'UTF8')", "998 bytes"),
        ("mime => convert_to(repeat('x', 16777217), 'UTF8')", "at most 16777216"),
        (r#"sealed => '\x01', headers => '{"X-A": "b"}'"#, "belong inside"),
        (r#"sealed => '\x01', headers => '{"From": "a@b.example"}'"#, "belong inside"),
        ("sealed => convert_to(repeat('01', 40), 'UTF8')", "not hex or base64"),
    ] {
        let refused = refusal(&database, &format!("array['a@b.example'], {content}")).await;
        assert!(refused.contains(words), "{content}: {refused}");
    }
    // SQL checks the headers of plain mail and Rust those of sealed mail, by the same rules.
    let (connection, long) = (&mut database.connect().await, "v".repeat(901));
    for (name, value, is_allowed) in [
        ("X-Tenant", "Zoë", true),
        ("X-A", &long[1..], true),
        ("LIST-ID", "<a.b.example>", true),
        ("List-Id", "Zoë", false),
        ("Bcc", "eve@b.example", false),
        ("Content-Type", "text/html", false),
        ("Received", "by a", false),
        ("X-Original-To", "a", false),
        ("X-A: b\r\nX-C", "d", false),
        ("X-A", "b\r\nBcc: eve@b.example", false),
        ("X-A", "b\u{2028}", false),
        ("X-A", long.as_str(), false),
        ("X-A", "", false),
        ("x-twice", "b", false),
    ] {
        let mail = Mail::new("s", "t").to("a@b.example").with_header("X-Twice", "a").with_header(name, value);
        let sent = [
            Outbox::new().send(connection, mail.clone()).await.is_ok(),
            Outbox::new().send(connection, mail.sealed(&key)).await.is_ok(),
        ];
        assert_eq!(sent, [is_allowed; 2], "{name}: {value}");
    }
}

#[tokio::test]
async fn a_relay_without_starttls_is_named_at_the_start_and_no_certificate_is_blamed() {
    let (scratch, database, mailbox) =
        (temp_dir(), support::granted_database().await, Mailbox::start(None).await.unwrap());
    let (url, relay) = (database.url(), format!("smtp://{}", mailbox.address()));
    let flags = ["--database-url", &url, "--name-server", "127.0.0.1:9", "--smtp-url", &relay];
    run(&[&["serve"], &flags[..]].concat()).await.failed(2, &["e-mail needs --mail-from"]);
    let serve = Serve::start(&scratch, &[&flags[..], &["--mail-from", "post@mill.example"]].concat()).await;
    eventually(TIMEOUT, "the relay is tried", async || serve.stderr().contains("does not offer STARTTLS")).await;
    let log = serve.terminate().await;
    assert!(log.contains("smtp+plain://") && !log.contains("certificate"), "{log}");
}

#[tokio::test]
async fn a_delayed_mail_is_dated_when_it_is_due() {
    let post = Post::on(support::granted_database().await, &[], temp_dir(), "").await;
    let record = r#"
        select postrider.send_mail('{ada@rcpt.example}', 'Hi', 'Hello', delay => '10 minutes'),
               postrider.send_mail('{early@rcpt.example}', 'Hi', 'Hello', delay => '5 hours'),
               postrider.send_mail('{bob@rcpt.example}', mime => E'Subject: Hi\r\n\r\nHello', bulk => true, delay => '10 minutes'),
               postrider.send_email('cy@rcpt.example', 'address_added', '{"handle": "cy", "page": "https://id.example"}',
                                    delay => '10 minutes');
        update postrider.deliveries set due_at = now(), ready_at = now()"#;
    let before = chrono::Utc::now() - Duration::from_secs(1);
    sqlx::raw_sql(record).execute(post.database.pool()).await.unwrap();
    for (name, minutes) in [("ada", 10), ("bob", 10), ("cy", 10), ("early", 0)] {
        let address = &format!("{name}@rcpt.example");
        let date = chrono::DateTime::parse_from_rfc2822(&post.arrived(address).await.field("Date").unwrap()).unwrap();
        assert_eq!((date.to_utc() - before).num_minutes(), minutes, "{address}");
    }
}
