//! Mail that someone waits for: it passes a batch, and a new code replaces the old one.

use std::time::Duration;

use postrider::channels::mail::Mail;
use postrider::queue::{self, Operator};
use postrider::send::Outbox;
use sqlx::{AssertSqlSafe, Connection, Row};

use crate::channels::mail::custom::{Post, read, refusal, seal_key};
use support::program::TIMEOUT;
use support::{eventually, sized, temp_dir};

/// Many times the slots of [`start`].
fn batch_size() -> usize {
    sized(60, 600)
}

async fn start() -> Post {
    Post::start(temp_dir(), sized("POSTRIDER_SLOTS_PER_SENDER=2", "")).await
}

/// Records a mail after a batch, and returns how many of the batch arrived before it.
async fn arrived_before_a_reset(post: &Post) -> usize {
    let (connection, email) = (&mut post.database.connect().await, "email".parse().unwrap());
    let by = Operator::new("kim").unwrap();
    post.mailbox.answer_after(Duration::from_millis(200));
    queue::hold_channel(connection, &email, &by).await.unwrap();
    let batch = format!(
        "select count(postrider.send_mail(array['to' || n || '@rcpt.example'], 'News', 'Text'))::text
           from generate_series(1, {}) n",
        batch_size()
    );
    post.database.scalar::<String>(&batch).await;
    post.send(Mail::new("Reset", "Link").to("reset@rcpt.example")).await;
    queue::release_channel(connection, &email, &by).await.unwrap();
    post.arrived("reset@rcpt.example").await;
    post.mailbox.received().iter().position(|one| one.header().contains("reset@")).unwrap()
}

#[tokio::test]
async fn a_mail_passes_the_batch_before_it_and_the_batch_arrives_too() {
    let post = start().await;
    let before = arrived_before_a_reset(&post).await;
    assert!(before < batch_size() / 3, "{before} arrived first");
    post.mailbox.answer_after(Duration::ZERO);
    eventually(TIMEOUT, "the batch", async || post.mailbox.received().len() == batch_size() + 1).await;
}

#[tokio::test]
async fn a_mail_passes_a_batch_while_owners_take_turns() {
    let post = start().await;
    let owner = "00000000-0000-0000-0000-000000000001";
    let connection = &mut post.database.connect().await;
    let by = Operator::new("kim").unwrap();
    queue::hold(connection, &"email".parse().unwrap(), owner, &by).await.unwrap();
    let before = arrived_before_a_reset(&post).await;
    assert!(before < batch_size() / 3, "{before} arrived first");
}

#[tokio::test]
async fn a_mail_passes_a_batch_although_later_ones_must_wait_for_their_order() {
    let post = start().await;
    let (connection, email) = (&mut post.database.connect().await, "email".parse().unwrap());
    let by = Operator::new("kim").unwrap();
    post.mailbox.answer_after(Duration::from_millis(200));
    queue::hold_channel(connection, &email, &by).await.unwrap();
    // As many people as slots have a first mail that cannot be claimed.
    let slots = sized(4, 32);
    for (name, subject, count) in
        [("to", "News", batch_size()), ("late", "First", slots), ("reset", "Reset", 1), ("late", "Second", slots)]
    {
        let record = format!(
            "select count(postrider.send_mail(array['{name}' || n || '@rcpt.example'], '{subject}', 'Text'))::text
               from generate_series(1, {count}) n"
        );
        post.database.scalar::<String>(&record).await;
    }
    let mut locking = post.database.connect().await;
    let lock = "begin; select from postrider.deliveries where payload #>> '{message,subject}' = 'First' for update";
    sqlx::raw_sql(lock).execute(&mut locking).await.unwrap();
    queue::release_channel(connection, &email, &by).await.unwrap();
    post.arrived("reset1@rcpt.example").await;
    let before = post.mailbox.received().iter().position(|one| one.header().contains("reset1@")).unwrap();
    assert!(before < batch_size() / 3, "{before} arrived first");
}

#[tokio::test]
async fn each_person_gets_her_mails_in_order_after_a_hold() {
    let post = start().await;
    let (connection, email) = (&mut post.database.connect().await, "email".parse().unwrap());
    let by = Operator::new("kim").unwrap();
    for takes_turns in [false, true] {
        queue::hold_channel(connection, &email, &by).await.unwrap();
        if takes_turns {
            queue::hold(connection, &email, "00000000-0000-0000-0000-000000000001", &by).await.unwrap();
        }
        let people: Vec<_> = (0..sized(6, 100)).map(|nth| format!("{takes_turns}{nth}@rcpt.example")).collect();
        // The first mail is far from the others, which are side by side.
        for codes in [&["1"][..], &["2", "3"]] {
            for to in &people {
                for code in codes {
                    Outbox::new().send(connection, Mail::new(*code, "Text").to(to)).await.unwrap();
                }
            }
        }
        let all = post.mailbox.received().len() + 3 * people.len();
        let released = std::time::Instant::now();
        queue::release_channel(connection, &email, &by).await.unwrap();
        eventually(TIMEOUT, "all mails", async || post.mailbox.received().len() == all).await;
        // On a stalled machine, a mail rightly passes one that has been under way for 2 s.
        let may_pass = !support::is_full() && released.elapsed().as_secs() >= 2;
        let received = post.mailbox.received();
        for to in &people {
            let codes: String = received.iter().filter(|one| one.to == *to).map(|one| read(one)[0].clone()).collect();
            assert!(codes == "123" || (may_pass && "123".chars().all(|code| codes.contains(code))), "{to}: {codes}");
        }
    }
}

#[tokio::test]
async fn a_mail_waits_only_for_an_earlier_one_that_will_soon_be_sent() {
    let database = support::database().await;
    let send = "postrider.send_mail('{ada@rcpt.example}', 's', 't')";
    database.scalar::<String>(&format!("select {send}::text")).await;
    let set = |columns: &str| format!("update postrider.deliveries set {columns}");
    let limited = set("last_error = 'sending_limit', due_at = now() + '50 s', ready_at = now() + '50 s'");
    for (change, is_next) in [
        ("select".to_owned(), false),
        (set("claim_token = id, due_at = now() + '59 s'"), false),
        (set("claim_token = id, due_at = now() + '57 s'"), true),
        (set("claim_token = id, due_at = now() + '10 min'"), true),
        (set("due_at = now() + '9 s', ready_at = now() + '9 s'"), true),
        (set("status = 'failed'"), true),
        (format!("{limited}; select {send}"), true),
        (format!("select {send}; {limited}"), false),
        ("insert into postrider.postponed_cancels select id from postrider.deliveries".to_owned(), true),
        ("insert into postrider.bodies select event_id, array[id], 'large' from postrider.deliveries".to_owned(), true),
        (format!("select {send} from generate_series(1, 7)"), false),
        (format!("select {send} from generate_series(1, 8)"), true),
    ] {
        // The statements of one message have the same time.
        let ask = format!(
            "begin; {change};
             select postrider.is_next('email', min(owner), statement_timestamp(), '60 s', 4) from postrider.deliveries; rollback"
        );
        let rows = sqlx::raw_sql(AssertSqlSafe(ask)).fetch_all(database.pool()).await.unwrap();
        assert_eq!(rows.last().unwrap().get::<bool, _>(0), is_next, "{change}");
    }
}

#[tokio::test]
async fn bulk_mail_has_a_channel_of_its_own_if_the_replicas_can_send_it_there() {
    let post = Post::start(temp_dir(), "").await;
    let mail = Mail::new("News", "Text").to("ada@rcpt.example").bulk();
    post.becomes(post.send(mail.clone()).await, "succeeded").await;
    let last = "select channel from postrider.deliveries order by id desc limit 1";
    assert_eq!(post.database.scalar::<String>(last).await, "announcement");

    let mut transaction = post.database.pool().begin().await.unwrap();
    let as_of_0_2 = "update postrider.replicas set channels = channels #- '{announcement,offers}'";
    sqlx::query(as_of_0_2).execute(&mut *transaction).await.unwrap();
    Outbox::new().send(&mut transaction, mail).await.unwrap();
    transaction.commit().await.unwrap();
    assert_eq!(post.database.scalar::<String>(last).await, "email");
}

#[tokio::test]
async fn a_new_code_replaces_the_waiting_one_of_its_recipient() {
    let (database, (_, key)) = (support::granted_database().await, seal_key(1));
    let code = |code: &str, to: &str| Mail::new("Code", code).to(format!("{to}@rcpt.example")).replacing("sign-in");
    let connection = &mut database.connect().await;
    for mail in [code("1", "ada").sealed(&key), code("2", "bob"), code("3", "ada")] {
        Outbox::new().send(connection, mail).await.unwrap();
    }
    let all = "select string_agg(concat_ws(' ', payload #>> '{message,text}', status, last_error, jsonb_typeof(payload #> '{message,sealed}')),
                                 ', ' order by id)
                 from postrider.deliveries";
    assert_eq!(database.scalar::<String>(all).await, "cancelled superseded string, 2 pending, 3 pending");

    let at_once = (0..8).map(|_| {
        let (pool, mail) = (database.pool().clone(), code("4", "ada"));
        tokio::spawn(async move { Outbox::new().send(&mut pool.acquire().await.unwrap(), mail).await.unwrap() })
    });
    for host in at_once.collect::<Vec<_>>() {
        host.await.unwrap();
    }
    let waiting = "select string_agg(payload #>> '{message,text}', ' ' order by id) from postrider.deliveries where status = 'pending'";
    assert_eq!(database.scalar::<String>(waiting).await, "2 4");
    assert!(refusal(&database, "'{a@b.example}', 's', 't', replace => true").await.contains("needs a dedup_key"));
}

#[tokio::test]
async fn replacing_does_not_fail_a_login_whose_snapshot_is_older_than_a_claim() {
    let database = support::granted_database().await;
    let (mail, connection) =
        (Mail::new("Code", "1").to("ada@rcpt.example").replacing("key"), &mut database.connect().await);
    Outbox::new().send(connection, mail.clone()).await.unwrap();
    let mut login = connection.begin().await.unwrap();
    let snapshot = "set transaction isolation level repeatable read; select from postrider.deliveries";
    sqlx::raw_sql(AssertSqlSafe(snapshot)).execute(&mut *login).await.unwrap();
    database.scalar::<String>("update postrider.deliveries set claim_token = id returning status").await;
    Outbox::new().send(&mut login, mail).await.unwrap();
    login.commit().await.unwrap();
    assert_eq!(
        database.scalar::<String>("select count(*)::text from postrider.deliveries where status = 'pending'").await,
        "2"
    );
}
