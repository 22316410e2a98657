//! A login that replaces its code waits for no operator, and the stale code does not follow the new one.

use std::time::Duration;

use postrider::queue::{self, Why};
use postrider_actors::{DeliveryId, Reason, Verdict};
use sqlx::{Connection, PgConnection};

use crate::queue::by_hand::name;
use crate::queue::harness::{Postgres, operator, postgres};
use support::eventually;

async fn code(host: &mut PgConnection, replaces: bool) -> DeliveryId {
    let send = "select (postrider.send_mail('{ida@rcpt.example}', 'Code', '1', dedup_key => 'code', replace => $1))[1]";
    DeliveryId::from_uuid(sqlx::query_scalar(send).bind(replaces).fetch_one(host).await.unwrap())
}

/// A session that fails if it must wait for a lock.
async fn impatient(postgres: &Postgres) -> PgConnection {
    let mut host = postgres.connect().await;
    sqlx::raw_sql("set lock_timeout = '1s'").execute(&mut host).await.unwrap();
    host
}

async fn is_superseded(postgres: &Postgres, id: DeliveryId) -> bool {
    postgres.stands(id).await == ("cancelled".to_owned(), Some("superseded".to_owned()))
}

async fn postponed(postgres: &Postgres) -> i64 {
    let count = sqlx::query_scalar("select count(*) from postrider.postponed_cancels");
    count.fetch_one(postgres.database.pool()).await.unwrap()
}

#[tokio::test]
async fn a_code_that_an_operator_has_locked_is_replaced_at_once_and_never_sent() {
    let postgres = postgres().await;
    let (host, mut session) = (&mut impatient(&postgres).await, postgres.connect().await);
    for owners_take_turns in [false, true] {
        if owners_take_turns {
            queue::hold(host, &name("email"), &uuid::Uuid::nil().to_string(), &operator()).await.unwrap();
        }
        for claims_meanwhile in [false, true] {
            let stale = code(host, true).await;
            let mut silent = session.begin().await.unwrap();
            queue::cancel(&mut silent, stale, &operator()).await.unwrap();
            let (second, newest) = (code(host, true).await, code(host, true).await);
            let mut sent = if claims_meanwhile { postgres.claimed("email").await } else { Vec::new() };
            silent.rollback().await.unwrap();
            sent.extend(postgres.claimed("email").await);
            assert_eq!(sent, [newest]);
            assert_eq!(postgres.claimed("email").await, []);
            assert!(is_superseded(&postgres, stale).await && is_superseded(&postgres, second).await);
            assert_eq!(postponed(&postgres).await, 0);
        }
    }
}

#[tokio::test]
async fn a_postponed_cancel_is_explained_and_does_not_undo_a_later_retry() {
    let postgres = postgres().await;
    let host = &mut impatient(&postgres).await;
    let stale = code(host, true).await;
    let mut cancelling = postgres.database.pool().begin().await.unwrap();
    queue::cancel(&mut cancelling, stale, &operator()).await.unwrap();
    let newer = code(host, true).await;
    let (now, reasons) = queue::explain(host, stale, &postrider::channels::built_in()).await.unwrap().unwrap();
    cancelling.commit().await.unwrap();
    queue::retry(host, stale, &operator()).await.unwrap();
    let sent = [postgres.claimed("email").await, postgres.claimed("email").await].concat();
    let replaced = vec![Why::Cancelled(now, Some("superseded".to_owned()))];
    assert_eq!((reasons, postgres.stands(stale).await.0.as_str()), (replaced, "pending"));
    assert!(sent.contains(&newer));
}

#[tokio::test]
async fn a_locked_replaced_code_deduplicates_nothing_and_purges_cleanly() {
    let postgres = postgres().await;
    let host = &mut impatient(&postgres).await;
    code(host, true).await;
    let mut purge = postgres.database.pool().begin().await.unwrap();
    sqlx::query("delete from postrider.deliveries").execute(&mut *purge).await.unwrap();
    let newer = code(host, true).await;
    assert_eq!(code(host, false).await, newer);
    postgres.end_all("email", Verdict::Succeeded).await;
    let later = code(host, false).await;
    purge.commit().await.unwrap();
    assert_eq!((postgres.claimed("email").await, postponed(&postgres).await), (vec![later], 0));
}

#[tokio::test]
async fn a_code_that_was_tried_since_the_logins_snapshot_is_not_tried_again() {
    let postgres = postgres().await;
    let mut host = impatient(&postgres).await;
    for begin in ["begin isolation level repeatable read; select 1", "begin isolation level serializable; select 1"] {
        let stale = code(&mut host, true).await;
        let mut login = host.begin_with(begin).await.unwrap();
        let retry = Verdict::Retry { reason: Reason::Connection, wait: Duration::ZERO, owner_waits: None };
        postgres.end_all("email", retry).await;
        let newer = code(&mut login, true).await;
        login.commit().await.unwrap();
        assert_eq!(postgres.claimed("email").await, [newer], "{begin}");
        assert!(is_superseded(&postgres, stale).await);
    }
}

#[tokio::test]
async fn of_two_logins_at_once_only_the_later_code_is_sent() {
    let postgres = postgres().await;
    let mut other = postgres.connect().await;
    // In the second round, both replace the code of the first.
    for _ in 0..2 {
        let mut first = postgres.database.pool().begin().await.unwrap();
        code(&mut first, true).await;
        let commit = async {
            eventually(Duration::from_secs(60), "the second waits", async || postgres.somebody_waits().await).await;
            first.commit().await.unwrap();
        };
        let (later, ()) = tokio::join!(code(&mut other, true), commit);
        assert_eq!(postgres.claimed("email").await, [later]);
    }
}

#[tokio::test]
async fn a_transaction_that_replaces_many_codes_takes_few_of_the_servers_locks() {
    let database = support::database().await;
    let mut import = database.pool().begin().await.unwrap();
    let many =
        "select postrider.send_mail(array[n || '@rcpt.example'], 'Code', '1', dedup_key => 'code', replace => true)
                  from generate_series(1, 100) n";
    sqlx::query(many).execute(&mut *import).await.unwrap();
    let locks = "select count(*) from pg_locks where locktype = 'advisory' and pid = pg_backend_pid()";
    assert_eq!(sqlx::query_scalar::<_, i64>(locks).fetch_one(&mut *import).await.unwrap(), 32);
}

#[tokio::test]
async fn a_login_that_records_a_code_and_then_replaces_it_does_not_deadlock_with_another() {
    let postgres = postgres().await;
    let (mut first, mut second) = (postgres.database.pool().begin().await.unwrap(), postgres.connect().await);
    code(&mut first, false).await;
    let replace_too = async {
        eventually(Duration::from_secs(60), "the second waits", async || postgres.somebody_waits().await).await;
        code(&mut first, true).await;
        first.commit().await.unwrap();
    };
    let (newest, ()) = tokio::join!(code(&mut second, true), replace_too);
    let pending = sqlx::query_scalar::<_, uuid::Uuid>("select id from postrider.deliveries where status = 'pending'");
    assert_eq!(pending.fetch_all(&mut second).await.unwrap(), [newest.as_uuid()]);
}
