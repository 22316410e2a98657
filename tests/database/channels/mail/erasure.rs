//! The content of a mail is erased when it succeeds, or when its own maximum age has passed. These tests store outcomes
//! as a replica of any release does, with a plain update. `queue::outcome::success` compares that with the statement
//! that erases by itself.

use serde_json::{Value, json};

use support::TestDatabase;

/// One mail of each kind. Every part of the content has the word SECRET, and the reference names the kind.
const MAILS: &str = r#"
    select postrider.send_mail('{ada@rcpt.example}', 'SECRET', 'SECRET', reference => 'short');
    select postrider.send_mail('{ada@rcpt.example}', 'SECRET', 'SECRET', '<p>SECRET</p>', sender => 'post@shop.example',
                               reply_to => 'SECRET@shop.example', headers => '{"X-Code": "SECRET"}', reference => 'full');
    select postrider.send_mail('{ada@rcpt.example}', 'SECRET', 'SECRET', bulk => true, reference => 'bulk');
    select postrider.send_mail('{ada@rcpt.example}', 'Hello', repeat('SECRET ', 50000), reference => 'long');
    select postrider.send_mail('{ada@rcpt.example}', 'Hello', 'Hello', reference => 'file', attachments =>
                               '[{"filename": "SECRET", "content": "YQ=="}]');
    select postrider.send_mail('{ada@rcpt.example}', template => 'join', fields => '{"code": "SECRET"}', reference => 'template');
    select postrider.send_mail('{ada@rcpt.example}', mime => E'Message-ID: <7@shop.example>\n\nSECRET', reference => 'mime');
    select postrider.send_mail('{ada@rcpt.example}', reference => 'long mime',
                               mime => convert_to(E'Message-ID: <8@shop.example>\n\n' || repeat(E'SECRET\n', 1000), 'UTF8'));
    select postrider.send_email('ada@rcpt.example', 'address_added', '{"handle": "SECRET", "page": "https://id.example"}')"#;

const SEALED_MAILS: &str = r"
    select postrider.send_mail('{ada@rcpt.example}', sealed => '\x01' || repeat('x', size)::bytea)
      from unnest('{100,5000}'::integer[]) as size";

const CONTENTS: &str = "
    select count(*)
      from postrider.deliveries d
      left join postrider.bodies b on b.id = d.event_id
     where strpos(d.payload::text, 'SECRET') > 0 or d.payload -> 'message' ?| '{mime,sealed}' or b.id is not null";

async fn end(database: &TestDatabase, status: &str, condition: &str) {
    database.execute(&format!("update postrider.deliveries set status = '{status}' where {condition}")).await;
}

#[tokio::test]
async fn a_success_erases_every_kind_of_content_and_keeps_what_searches_need() {
    let database = support::database().await;
    database.execute(MAILS).await;
    assert_eq!(database.scalar::<i64>(CONTENTS).await, 9);

    end(&database, "succeeded", "true").await;
    assert_eq!(database.scalar::<i64>(CONTENTS).await, 0);
    let kept = "select jsonb_object_agg(coalesce(metadata ->> 'reference', 'notice'),
                                        concat_ws(' ', payload #>> '{message,address}', payload #>> '{message,template}',
                                                  metadata ->> 'message_id'))
                  from postrider.deliveries
                 where erased_at is not null";
    let expected = json!({
        "short": "ada@rcpt.example",
        "full": "ada@rcpt.example",
        "bulk": "ada@rcpt.example",
        "long": "ada@rcpt.example",
        "file": "ada@rcpt.example",
        "template": "ada@rcpt.example join",
        "mime": "ada@rcpt.example 7@shop.example",
        "long mime": "ada@rcpt.example 8@shop.example",
        "notice": "ada@rcpt.example address_added",
    });
    assert_eq!(database.scalar::<Value>(kept).await, expected);
}

/// Runs the cleanup's erasure as if each of its entries were due.
async fn erase_overdue(database: &TestDatabase) {
    database.execute("update postrider.erasures set due_at = '-infinity'; select postrider.erase_overdue(99)").await;
}

#[tokio::test]
async fn mail_without_a_max_age_of_its_own_keeps_its_content_for_a_retry_sealed_or_not() {
    let database = support::database().await;
    database.execute(&format!("{MAILS}; {SEALED_MAILS}; update postrider.deliveries set last_error = 'expired'")).await;
    for status in ["failed", "pending", "cancelled"] {
        end(&database, status, "true").await;
        // 0.12.0 made such entries for the maximum age of the channel.
        database.execute("insert into postrider.erasures select now(), id from postrider.deliveries").await;
        erase_overdue(&database).await;
        assert_eq!(database.scalar::<i64>(CONTENTS).await, 11, "{status}");
        assert_eq!(database.scalar::<i64>("select count(*) from postrider.erasures").await, 0, "{status}");
    }
}

#[tokio::test]
async fn mail_that_has_ended_loses_its_content_at_its_own_max_age_sealed_or_not() {
    for (status, ends_in_time) in [("failed", true), ("failed", false), ("cancelled", true), ("cancelled", false)] {
        let database = support::database().await;
        let expire_in = |time: &str| format!("update postrider.deliveries set expires_at = now() + interval '{time}'");
        database.execute(&format!("{MAILS}; {SEALED_MAILS}; {}", expire_in("50 years"))).await;
        if ends_in_time {
            end(&database, status, "true").await;
            erase_overdue(&database).await;
            assert_eq!(database.scalar::<i64>(CONTENTS).await, 11, "{status}");
            let renewed =
                "select count(*) from postrider.erasures where due_at - now() between '29 days' and '31 days'";
            assert_eq!(database.scalar::<i64>(renewed).await, 11, "{status}");
        }

        database.execute(&expire_in("-1 second")).await;
        if ends_in_time {
            erase_overdue(&database).await;
        } else {
            end(&database, status, "true").await;
        }
        assert_eq!(database.scalar::<i64>(CONTENTS).await, 0, "{status} {ends_in_time}");
    }
}

#[tokio::test]
async fn a_shared_body_goes_with_its_last_recipient() {
    let database = support::database().await;
    let record = "select postrider.send_mail('{ada@rcpt.example,bob@rcpt.example}', 'Hello', repeat('SECRET ', 50000))";
    database.execute(record).await;
    let bodies = "select count(*) from postrider.bodies";

    end(&database, "succeeded", "payload #>> '{message,address}' = 'ada@rcpt.example'").await;
    end(&database, "failed", "status = 'pending'").await;
    database.execute("select postrider.erase_overdue(99)").await;
    assert_eq!(database.scalar::<i64>(bodies).await, 1, "Bob's mail can be retried");

    end(&database, "succeeded", "status = 'failed'").await;
    assert_eq!(database.scalar::<i64>(bodies).await, 0);
}

#[tokio::test]
async fn a_success_leaves_other_payloads_as_they_are() {
    let database = support::database().await;
    let record = r#"
        create table recorded as
        select postrider.enqueue(channel, 'ann', 'there', payload::jsonb) as id, payload::jsonb
          from (values ('webhook', '{"message": {"subject": "a", "text": "b"}}'), ('announcement', '{"announcement": 7}'),
                       ('email', '{"message": {"kind": "recovery_link"}}'), ('email', '{"message": "subject"}'),
                       ('email', '{"message": ["subject"]}'), ('email', '1')) as v (channel, payload)"#;
    database.execute(record).await;
    end(&database, "succeeded", "true").await;
    let unchanged = "select count(*) from postrider.deliveries join recorded using (id, payload)";
    assert_eq!(database.scalar::<i64>(unchanged).await, 6);
}
