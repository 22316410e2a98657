//! `--owner` in the mail channels takes a person: her address, her handle or the host's id of her account.

use postrider::channels::mail::Mail;
use postrider::channels::{Email, owners_meant};
use postrider::queue::{self, Operator};
use sqlx::AssertSqlSafe;

use crate::channels::mail::custom::Post;
use support::program::{TIMEOUT, run};
use support::{TestDatabase, eventually, temp_dir};

const MAILS: &str = "
    select postrider.put_account('7', 'ada', 'ada@rcpt.example');
    select postrider.send_mail('{Ada@rcpt.example}', 'by address', 'Text');
    select postrider.send_mail('{ada@rcpt.example}', 'by account', 'Text', account => '7');
    select postrider.send_mail('{bob@rcpt.example}', 'of bob', 'Text', account => 'bob-8')";

#[tokio::test]
async fn a_hold_by_handle_or_account_covers_all_mail_of_that_person() {
    let database = support::granted_database().await;
    let url = database.url();
    sqlx::raw_sql(MAILS).execute(database.pool()).await.unwrap();
    let deliveries = async |command: &str, owner: &str, more: &[&str]| {
        run(&[&["deliveries", command, "--channel", "email", "--owner", owner, "--database-url", &url], more].concat())
            .await
    };
    let subjects = async |condition: &str| -> Vec<String> {
        let read = format!(
            "select d.payload #>> '{{message,subject}}' from postrider.deliveries d where {condition} order by 1"
        );
        sqlx::query_scalar(AssertSqlSafe(read)).fetch_all(database.pool()).await.unwrap()
    };
    let is_held = "(d.channel, d.owner) in (select h.channel, h.owner from postrider.delivery_holds h)";
    let hers = &["by account", "by address"][..];
    for (name, expected) in [("ada", hers), ("7", hers), ("bob-8", &["of bob"])] {
        let held = deliveries("hold", name, &[]).await;
        assert!(held.stderr.contains("hold --channel announcement --owner"), "{held:?}");
        held.ok();
        assert_eq!(subjects(is_held).await, expected, "{name}");
        deliveries("release", name, &[]).await.ok();
        assert_eq!(run(&["deliveries", "held", "--json", "--database-url", &url]).await.json(), serde_json::json!([]));
    }

    deliveries("hold", "eve@rcpt.example", &[]).await.ok();
    let later = "select postrider.send_mail('{Eve@rcpt.example}', 'after the hold', 'Text')";
    sqlx::query(later).execute(database.pool()).await.unwrap();
    assert_eq!(subjects(is_held).await, ["after the hold"]);

    assert_eq!(deliveries("list", "ada@rcpt.example", &["--json"]).await.json().as_array().unwrap().len(), 2);
    deliveries("make-due", "bob@rcpt.example", &[]).await.ok();
    deliveries("cancel", "ada@rcpt.example", &["--yes"]).await.failed(2, &["2 owners", "pass one of their ids"]);
    deliveries("cancel", "bob@rcpt.example", &["--yes"]).await.ok();
    assert_eq!(subjects("d.status = 'cancelled'").await, ["of bob"]);
}

const HOLDS: &str = "select count(*) from postrider.delivery_holds";

/// Runs `deliveries COMMAND` for an owner of `email`, and returns its exit code and its stderr.
async fn on_owner(database: &TestDatabase, command: &str, owner: &str) -> (Option<i32>, String) {
    let url = database.url();
    let done = run(&["deliveries", command, "--channel", "email", "--owner", owner, "--database-url", &url]).await;
    (done.code, done.stderr)
}

#[tokio::test]
async fn a_hold_of_an_address_is_one_row_that_keeps_back_the_mail_of_any_account_until_its_release() {
    let post = Post::start(temp_dir(), "").await;
    let (database, url) = (&post.database, post.database.url());
    let reset = |to: &str, account: &str| Mail::new("Reset", "Text").to(to).about(account);
    post.becomes(post.send(reset("ada@bücher.example", "42")).await, "succeeded").await;
    assert_eq!(on_owner(database, "hold", "Ada@BÜCHER.example").await.0, Some(0));
    assert_eq!(database.scalar::<i64>(HOLDS).await, 1);
    assert!(run(&["deliveries", "held", "--database-url", &url]).await.ok().contains("Ada@bücher.example"));

    let known = post.send(reset("ada@bücher.example", "42")).await;
    let new = post.send(reset("ADA@xn--bcher-kva.example", "43")).await;
    let without_account = post.send(Mail::new("Code", "Text").to("ada@bücher.example")).await;
    post.becomes(post.send(reset("ada@work.example", "42")).await, "succeeded").await;
    for id in [known, new] {
        post.becomes(id, "pending address_held").await;
    }
    let explained = run(&["deliveries", "explain", &known.to_string(), "--database-url", &url]).await.ok();
    assert!(explained.contains("An operator holds all mail to the recipient's address"), "{explained}");
    assert!(!explained.contains("maximum age"), "{explained}");

    // A day is the maximum age, but it starts over with each deferral.
    let a_day_passes = "update postrider.deliveries
                             set status_since = status_since - interval '23:59:00', due_at = now(), ready_at = now()
                           where last_error = 'address_held'";
    let waiting =
        "select count(*) from postrider.deliveries where status = 'pending' and due_at > now() + interval '50 min'";
    for _ in 0..2 {
        database.execute(a_day_passes).await;
        eventually(TIMEOUT, "the next deferral", async || database.scalar::<i64>(waiting).await == 2).await;
    }
    assert_eq!(
        database.scalar::<i64>("select sum(attempt) from postrider.deliveries where status = 'pending'").await,
        0
    );

    assert_eq!(on_owner(database, "release", "ada@bücher.example").await.0, Some(0));
    assert_eq!(database.scalar::<i64>(HOLDS).await, 0);
    for id in [known, new, without_account] {
        post.becomes(id, "succeeded").await;
    }
    let history = run(&["history", "--about", "ada@bücher.example", "--json", "--database-url", &url]).await.ok();
    assert!(history.contains("owner_held") && history.contains("owner_released"), "{history}");
}

#[tokio::test]
async fn a_hold_of_an_account_keeps_back_no_reset_of_another_account_at_its_address() {
    let post = Post::start(temp_dir(), "").await;
    post.database.execute("select postrider.put_account('42', 'ada', 'family@rcpt.example')").await;
    assert_eq!(on_owner(&post.database, "hold", "42").await.0, Some(0));
    post.becomes(post.send(Mail::new("Reset", "Text").to("family@rcpt.example").about("43")).await, "succeeded").await;
}

#[tokio::test]
async fn the_holds_of_an_address_and_of_its_account_end_separately_and_those_of_0_12_0_together() {
    let database = support::granted_database().await;
    database.execute(MAILS).await;
    for (first, second) in [("bob-8", "bob@rcpt.example"), ("bob@rcpt.example", "bob-8")] {
        for name in [first, second] {
            assert_eq!(on_owner(&database, "hold", name).await.0, Some(0));
        }
        for (name, left) in [(first, 1), (second, 0)] {
            let (code, said) = on_owner(&database, "release", name).await;
            assert_eq!((code, database.scalar::<i64>(HOLDS).await), (Some(0), left), "{name}");
            assert_eq!(said.contains("is still held"), left == 1 && name.contains('@'), "{said}");
        }
    }

    // 0.12.0 held each owner of the address.
    let (connection, channel) = (&mut database.connect().await, Email::channel_name());
    let by = Operator::new("kim").unwrap();
    for owner in owners_meant(connection, &channel, "ada@rcpt.example").await.unwrap() {
        queue::hold(connection, &channel, &owner, &by).await.unwrap();
    }
    assert_eq!(database.scalar::<i64>(HOLDS).await, 2);
    assert_eq!(on_owner(&database, "release", "ada@rcpt.example").await.0, Some(0));
    assert_eq!(database.scalar::<i64>(HOLDS).await, 0);

    assert!(queue::hold(connection, &channel, "Eve <eve@rcpt.example>", &by).await.unwrap());
    assert!(!queue::hold(connection, &channel, "EVE@rcpt.example", &by).await.unwrap());
    assert!(queue::is_held(connection, &channel, Some("eve@rcpt.example")).await.unwrap());
    assert!(queue::release(connection, &channel, "eve@rcpt.example", &by).await.unwrap());
    assert_eq!(database.scalar::<i64>(HOLDS).await, 0);
}

#[tokio::test]
async fn a_name_that_means_two_people_is_refused() {
    let database = support::granted_database().await;
    database.execute(MAILS).await;
    let others = "select postrider.put_account(id, handle, address)
                    from (values ('a', '7', null), ('b', 'bob-8', null), ('c', 'ada@rcpt.example', null),
                                 ('d', 'kim@rcpt.example', 'd@rcpt.example'), ('e', 'eve@rcpt.example', 'Eve@rcpt.example'),
                                 ('f', 'fay@rcpt.example', null), ('g', 'g', null), ('h', '99', null)) as v (id, handle, address)";
    database.execute(others).await;

    for name in ["7", "bob-8", "ada@rcpt.example", "kim@rcpt.example"] {
        for command in ["hold", "release", "make-due"] {
            let (code, said) = on_owner(&database, command, name).await;
            assert!(code == Some(2) && said.contains("can mean two people"), "{command} {name}: {said}");
        }
    }
    assert_eq!(database.scalar::<i64>(HOLDS).await, 0);

    let uuid: String = database.scalar("select postrider.account_id('7')::text").await;
    for name in [&uuid, "<ada@rcpt.example>", "eve@rcpt.example", "fay@rcpt.example", "g", "99"] {
        assert_eq!(on_owner(&database, "hold", name).await.0, Some(0), "{name}");
        assert_eq!(database.scalar::<i64>(HOLDS).await, 1, "{name}");
        assert_eq!(on_owner(&database, "release", name).await.0, Some(0), "{name}");
    }
}

#[tokio::test]
async fn a_cancel_by_account_spares_the_mail_of_another_account_at_the_same_address() {
    let database = support::granted_database().await;
    database.execute(MAILS).await;
    database.execute("select postrider.send_mail('{ada@rcpt.example}', 'of her son', 'Text', account => '8')").await;
    run(&["deliveries", "cancel", "--account", "7", "--yes", "--database-url", &database.url()]).await.ok();
    let cancelled = "select string_agg(payload #>> '{message,subject}', ', ' order by id)
                       from postrider.deliveries where status = 'cancelled'";
    assert_eq!(database.scalar::<String>(cancelled).await, "by address, by account");
}

#[tokio::test]
async fn an_erasure_takes_the_address_out_of_its_hold_with_the_mail_that_waits_for_it() {
    let database = support::granted_database().await;
    database.execute(MAILS).await;
    assert_eq!(on_owner(&database, "hold", "bob@rcpt.example").await.0, Some(0));
    assert_eq!(database.scalar::<i64>("select remaining from postrider.erase('bob-8', 'bob@rcpt.example')").await, 0);
    assert_eq!(database.scalar::<String>("select address from postrider.delivery_holds").await, "erased");
    assert_eq!(on_owner(&database, "release", "bob@rcpt.example").await.0, Some(0));
}
