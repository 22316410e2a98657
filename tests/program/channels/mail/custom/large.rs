//! Attachments, and content that is too large for a payload.

use mail_parser::MessageParser;
use postrider::channels::mail::{Attachment, Mail};
use postrider::internal::{Withheld, about};
use postrider::queue::{self, Operator, PgQueue};
use postrider::send::Outbox;
use postrider_actors::{Queue, Retention};
use serde_json::json;

use crate::channels::mail::custom::{Post, read, refusal, seal_key};
use support::program::TIMEOUT;
use support::{TempDirExt, eventually, sized, temp_dir};

const BODIES: &str = "select count(*)::text from postrider.bodies";

/// Bytes of every value, which repeat only after a long time.
fn file(bytes: u32) -> Vec<u8> {
    (0..bytes).map(|nth| (nth.wrapping_mul(2_654_435_761) >> 24) as u8).collect()
}

#[tokio::test]
async fn files_arrive_whole_with_their_names_and_types() {
    let post = Post::start(temp_dir(), "").await;
    let mail = Mail::new("Invoice", "See the file.").with_html(r#"<img src="cid:logo">"#).to("ada@rcpt.example");
    let mail = mail.with_attachment(Attachment::new("Rechnung für \"Mai\".pdf", "application/pdf", file(140_000)));
    let mail = mail.with_attachment(Attachment::new("logo.png", "image/png", file(57)).inline("logo"));
    let mail = mail.with_attachment(Attachment::new("empty.ics", "text/calendar; method=REQUEST", ""));
    post.send(mail.with_reference("invoice 7")).await;
    let received = post.arrived("ada@rcpt.example").await;
    assert_eq!(read(&received), ["Invoice", "See the file.", r#"<img src="cid:logo">"#]);
    let message = MessageParser::default().parse(&received.bytes).unwrap();
    let [logo, invoice, empty] = &message.attachments().collect::<Vec<_>>()[..] else {
        panic!("{}", received.header())
    };
    assert_eq!((logo.content_id(), &*logo.decoded()), (Some("logo"), &file(57)[..]));
    assert_eq!(invoice.attachment_name(), Some("Rechnung für \"Mai\".pdf"));
    assert!(invoice.is_content_type("application", "pdf") && invoice.decoded() == file(140_000));
    assert_eq!((empty.content_type().unwrap().attribute("method"), &*empty.decoded()), (Some("REQUEST"), &[][..]));
    assert!(received.text().lines().all(|line| line.len() <= 78 && line.is_ascii()));
    let stored =
        "select concat(channel, ' ', metadata, ' ', octet_length(payload::text) < 300) from postrider.deliveries";
    assert_eq!(post.database.scalar::<String>(stored).await, r#"email {"reference": "invoice 7"} t"#);

    // PostgreSQL writes base64 with line breaks of its own.
    let from_sql = "select postrider.send_mail('{bob@rcpt.example}', 's', 't', attachments => jsonb_build_array(
                        jsonb_build_object('filename', 'a.txt', 'content', encode(repeat('ab', 500)::bytea, 'base64'))))::text";
    post.database.scalar::<String>(from_sql).await;
    let received = post.arrived("bob@rcpt.example").await;
    let message = MessageParser::default().parse(&received.bytes).unwrap();
    assert_eq!(message.attachments().next().unwrap().decoded(), "ab".repeat(500).as_bytes());
}

#[tokio::test]
async fn a_large_sealed_file_is_stored_once_and_erased_after_its_last_recipient() {
    let (scratch, (secret, key), content) = (temp_dir(), seal_key(3), file(sized(1, 10) << 20));
    secret.write_file(&scratch.join("seal.key")).unwrap();
    let settings = format!("POSTRIDER_SEAL_KEYS={}", scratch.arg("seal.key"));
    let post = Post::start(scratch, &settings).await;
    post.mailbox.refuse("bob@rcpt.example", 550);
    let mail = Mail::new("Export", "Your data.").to("ada@rcpt.example").to("bob@rcpt.example");
    let mail = mail.with_attachment(Attachment::new("data.zip", "application/zip", &content)).sealed(&key);
    let ids = Outbox::new().send(&mut post.database.connect().await, mail).await.unwrap();
    let received = post.arrived("ada@rcpt.example").await;
    assert!(
        MessageParser::default().parse(&received.bytes).unwrap().attachments().next().unwrap().decoded() == content
    );
    post.becomes(ids[0], "succeeded").await;
    post.becomes(ids[1], "failed 550").await;
    assert_eq!(
        post.database.scalar::<String>("select string_agg(distinct channel, ' ') from postrider.deliveries").await,
        "email"
    );
    assert_eq!(post.database.scalar::<String>(BODIES).await, "1", "Bob's mail can still be retried");

    let cancel = "update postrider.deliveries set status = 'cancelled' where status = 'failed' returning status";
    post.database.scalar::<String>(cancel).await;
    assert_eq!(post.database.scalar::<String>(BODIES).await, "1", "so it can after a cancel");

    post.database.execute("update postrider.deliveries set status = 'succeeded' where status = 'cancelled'").await;
    assert_eq!(post.database.scalar::<String>(BODIES).await, "0");
}

#[tokio::test]
async fn a_large_finished_message_or_text_arrives_as_it_was() {
    let post = Post::start(temp_dir(), "").await;
    // Exactly one read long, with the byte before it.
    let mut mime = format!("Subject: s\r\n\r\n{}", ".123456789abcd\r\n".repeat(65_535));
    mime.insert_str(mime.len() - 2, &"x".repeat((1 << 20) - 1 - mime.len()));
    let long = "Grüße\n".repeat(50_000);
    let mut transaction = post.database.pool().begin().await.unwrap();
    Outbox::new().send(&mut transaction, Mail::mime(mime.clone()).to("ada@rcpt.example")).await.unwrap();
    Outbox::new().send(&mut transaction, Mail::new("s", &long).to("bob@rcpt.example")).await.unwrap();
    assert_eq!(support::sql::scalar::<String>(&mut transaction, BODIES).await, "2");
    transaction.commit().await.unwrap();
    assert!(post.arrived("ada@rcpt.example").await.text().ends_with(&mime));
    assert!(read(&post.arrived("bob@rcpt.example").await)[1] == long.trim_end());
    eventually(TIMEOUT, "the bodies are erased", async || post.database.scalar::<String>(BODIES).await == "0").await;
}

#[tokio::test]
async fn a_finished_message_takes_no_more_room_than_its_html_and_is_shown_as_any_mail() {
    let database = support::granted_database().await;
    let (connection, (_, key)) = (&mut database.connect().await, seal_key(1));
    let row = |nth: u32| format!("<tr><td style=\"padding: {}px; color: #333\">Item {nth}</td></tr>\r\n", nth * 7 % 31);
    let html: String = (0..350).map(row).collect();
    let mime = format!("Message-ID: <7@id.example>\r\n\r\n{html}");
    let mut bytes = Vec::new();
    for (mail, withheld) in [
        (Mail::new("s", "").with_html(&html), Withheld::Secret),
        (Mail::mime(mime.clone()), Withheld::Secret),
        (Mail::mime(mime.clone()).sealed(&key), Withheld::Sealed),
    ] {
        let id = Outbox::new().send(connection, mail.to("ada@rcpt.example")).await.unwrap()[0];
        let stored = "select pg_column_size(d.payload) + coalesce(pg_column_size(b.content), 0)
                        from postrider.deliveries d left join postrider.bodies b on b.id = d.event_id where d.id = $1";
        bytes.push(sqlx::query_scalar::<_, i32>(stored).bind(id.as_uuid()).fetch_one(&mut *connection).await.unwrap());
        let envelope = json!({ "kind": "mail", "address": "ada@rcpt.example" });
        for (status, withheld) in [("pending", withheld), ("succeeded", Withheld::Sealed)] {
            database.execute(&format!("update postrider.deliveries set status = '{status}' where id = '{id}'")).await;
            let shown = about(connection, id).await.unwrap().unwrap();
            assert_eq!((&shown.payload["message"], shown.withheld), (&envelope, Some(withheld)), "{status}");
        }
    }
    assert!(bytes[1] < bytes[0] + 300 && bytes[2] < mime.len() as i32 + 400, "{bytes:?}");

    Outbox::new()
        .send(connection, Mail::mime("Message-ID: <8@id.example>\n\nShort").to("ada@rcpt.example"))
        .await
        .unwrap();
    let noted = "select string_agg(metadata ->> 'message_id', ' ' order by id) from postrider.deliveries";
    assert_eq!(database.scalar::<String>(noted).await, "7@id.example 8@id.example");
}

#[tokio::test]
async fn a_compressed_body_of_several_parts_is_unpacked_once() {
    let post = Post::start(temp_dir(), "").await;
    let lines: String = (0..110_000).map(|nth| format!("This is the line {nth:11}\r\n")).collect();
    // Bob's cancelled mail keeps the body from being erased.
    let mut transaction = post.database.pool().begin().await.unwrap();
    let mail = Mail::mime(format!("Subject: s\r\n\r\n{lines}")).to("ada@rcpt.example").to("bob@rcpt.example");
    let ids = Outbox::new().send(&mut transaction, mail).await.unwrap();
    queue::cancel(&mut transaction, ids[1], &Operator::new("kim").unwrap()).await.unwrap();
    transaction.commit().await.unwrap();
    assert!(post.arrived("ada@rcpt.example").await.text().ends_with(&lines));
    let is_compressed = "select (pg_column_compression(content) is not null)::text from postrider.bodies";
    assert_eq!(post.database.scalar::<String>(is_compressed).await, "true");

    // A row of TOAST has about 2,000 bytes. A session reports its counts when it ends.
    let Post { serve, database, .. } = post;
    serve.terminate().await;
    let reads = "select round(s.idx_tup_fetch / (pg_column_size(b.content) / 2000.0))::text
                   from postrider.bodies b, pg_stat_all_tables s join pg_class c on c.reltoastrelid = s.relid
                  where c.oid = 'postrider.bodies'::regclass";
    eventually(TIMEOUT, "the counts", async || database.scalar::<String>(reads).await != "0").await;
    assert_eq!(database.scalar::<String>(reads).await, "1");
}

/// A call that records a mail of just over 1 MiB.
fn large(arguments: &str) -> String {
    format!(
        r"select postrider.send_mail({arguments},
                     mime => convert_to(E'Subject: s\r\n\r\n' || repeat(repeat('x', 510) || E'\r\n', 2049), 'UTF8'))::text"
    )
}

#[tokio::test]
async fn large_mail_leaves_a_slot_to_a_reset() {
    let post = Post::start(temp_dir(), "POSTRIDER_SLOTS_PER_SENDER=1").await;
    let (connection, email) = (&mut post.database.connect().await, "email".parse().unwrap());
    let by = Operator::new("kim").unwrap();
    post.mailbox.answer_after(TIMEOUT);
    queue::hold_channel(connection, &email, &by).await.unwrap();
    post.database.scalar::<String>(&large("'{ada@rcpt.example,bob@rcpt.example,eve@rcpt.example}'")).await;
    post.send(Mail::new("Reset", "Link").to("eve@rcpt.example")).await;
    queue::release_channel(connection, &email, &by).await.unwrap();
    let begun = "select concat(string_agg(coalesce(payload #>> '{message,subject}', 'large'), ' ' order by created_at))
                   from postrider.deliveries where attempt > 0";
    eventually(TIMEOUT, "two attempts", async || post.database.scalar::<String>(begun).await.contains(' ')).await;
    assert_eq!(post.database.scalar::<String>(begun).await, "large Reset");
}

#[tokio::test]
async fn a_body_lasts_as_long_as_one_of_its_deliveries() {
    let database = support::granted_database().await;
    let (connection, queue) = (&mut database.connect().await, PgQueue::new(database.pool().clone()));
    let mail = Mail::new("s", "t").with_attachment(Attachment::new("a", "a/b", "c")).deduplicated_by("key");
    let both = mail.clone().to("ada@rcpt.example").to("bob@rcpt.example");
    Outbox::new().send(connection, both.clone()).await.unwrap();
    Outbox::new().send(connection, both).await.unwrap();
    assert_eq!(database.scalar::<String>(BODIES).await, "1", "the second mail is a duplicate for both");
    // An erasure spares urgent mail that waits.
    database.execute("update postrider.deliveries set status = 'cancelled'").await;
    for (address, left) in [("ada", "1"), ("bob", "0")] {
        queue.clean_up(&Retention::default()).await.unwrap();
        assert_eq!(database.scalar::<String>(BODIES).await, "1");
        database
            .scalar::<String>(&format!("select erased::text from postrider.erase(address => '{address}@rcpt.example')"))
            .await;
        assert_eq!(database.scalar::<String>(BODIES).await, left);
    }

    Outbox::new().send(connection, mail.to("eve@rcpt.example")).await.unwrap();
    database
        .scalar::<String>(
            "update postrider.deliveries set status = 'succeeded', status_since = '2020-01-01' returning status",
        )
        .await;
    queue.clean_up(&Retention::default()).await.unwrap();
    assert_eq!(database.scalar::<String>(BODIES).await, "0");
}

#[tokio::test]
async fn sql_and_a_seal_refuse_the_same_attachments() {
    let (database, (_, key)) = (support::granted_database().await, seal_key(1));
    let connection = &mut database.connect().await;
    for (json, is_allowed) in [
        (r#""filename": "a", "content": "YQ==\r\n", "content_type": null, "content_id": """#, true),
        (r#""filename": "a", "content": "YR= ", "content_type": """#, false),
        (r#""filename": "a", "content": "Y W\nJ j", "content_type": "text/plain ; a=\"b c\";d=e""#, true),
        (r#""filename": "a", "content": "YQ==YQ==""#, false),
        (r#""filename": "a", "content": "YQ""#, false),
        (r#""filename": "a", "content": "Y-_j""#, false),
        (r#""filename": "", "content": """#, false),
        (r#""filename": "a\r\nBcc: b", "content": """#, false),
        (r#""filename": "a", "content": "", "content_type": "pdf""#, false),
        (r#""filename": "a", "content": "", "content_type": "a/b\r\nX: c""#, false),
        (r#""filename": "a", "content": "", "content_type": "a/b; c=\"d;e\"""#, false),
        (r#""filename": "a", "content": "", "content_type": "message/rfc822""#, true),
        (r#""filename": "a", "content": "", "content_id": "<logo>""#, false),
    ] {
        let mail = Mail::new("s", "t")
            .to("a@b.example")
            .with_attachment(serde_json::from_str(&format!("{{{json}}}")).unwrap());
        let sent = [
            Outbox::new().send(connection, mail.clone()).await.is_ok(),
            Outbox::new().send(connection, mail.sealed(&key)).await.is_ok(),
        ];
        assert_eq!(sent, [is_allowed; 2], "{json}");
    }
    for (content, words) in [
        (r#"'s', 't', attachments => '{"filename": "a"}'"#, "not a list"),
        (r#"'s', 't', attachments => '[{"filename": "a", "content": "", "path": "b"}]'"#, "number 1 is malformed"),
        (r#"mime => 'To: a', attachments => '[{"filename": "a", "content": ""}]'"#, "belong inside"),
        ("'s', repeat('x', 16777217)", "at most 16777216"),
        (r"'s', 't', reference => E'two\nlines'", "reference"),
    ] {
        let refused = refusal(&database, &format!("array['a@b.example'], {content}")).await;
        assert!(refused.contains(words), "{content}: {refused}");
    }
}
