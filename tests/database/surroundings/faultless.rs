//! A call of an SQL function that has no mistake in it does not fail the host's transaction.

use sqlx::PgConnection;
use uuid::Uuid;

use crate::surroundings::job::TIMEOUT;
use support::eventually;

async fn mail(connection: &mut PgConnection, recipients: &[&str]) -> Result<Vec<Uuid>, sqlx::Error> {
    let call = sqlx::query_scalar("select postrider.send_mail($1, 'Hi', 'Hello', dedup_key => 'welcome')");
    call.bind(recipients).fetch_one(connection).await
}

#[tokio::test]
async fn two_mails_with_one_dedup_key_do_not_deadlock_whatever_the_order_of_their_recipients() {
    let database = support::database().await;
    let [ada, ben, eve] = ["ada@rcpt.example", "ben@rcpt.example", "eve@rcpt.example"];
    // Both calls wait at the address in the middle, each with the one before it.
    let mut blocker = database.pool().begin().await.unwrap();
    mail(&mut blocker, &[ben]).await.unwrap();
    let (mut one, mut other) = (database.connect().await, database.connect().await);
    let unblock = async {
        let waiting =
            "select count(*) = 2 from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'";
        eventually(TIMEOUT, "both wait", async || {
            sqlx::query_scalar(waiting).fetch_one(database.pool()).await.unwrap()
        })
        .await;
        blocker.rollback().await.unwrap();
    };
    let (forwards, backwards) = ([ada, ben, eve], [eve, ben, ada, eve]);
    let (first, second, ()) = tokio::join!(mail(&mut one, &forwards), mail(&mut other, &backwards), unblock);
    let ids = first.unwrap();
    assert_eq!(second.unwrap(), [ids[2], ids[1], ids[0], ids[2]]);
    let address = sqlx::query_scalar("select payload #>> '{message,address}' from postrider.deliveries where id = $1");
    assert_eq!(address.bind(ids[0]).fetch_one(database.pool()).await.ok(), Some(ada.to_owned()));
}

#[tokio::test]
async fn a_host_at_repeatable_read_records_a_duplicate_of_a_delivery_that_was_claimed_meanwhile() {
    let database = support::database().await;
    let ada = ["ada@rcpt.example"];
    let first = mail(&mut database.connect().await, &ada).await.unwrap();
    let begin = async || database.pool().begin_with("begin isolation level repeatable read").await.unwrap();
    let mut host = begin().await;
    assert_eq!(mail(&mut host, &ada).await.unwrap(), first);
    host.commit().await.unwrap();

    let mut host = begin().await;
    sqlx::query("select 1").execute(&mut *host).await.unwrap();
    let claim = "update postrider.deliveries set claim_token = gen_random_uuid(), attempt = 1";
    sqlx::query(claim).execute(database.pool()).await.unwrap();
    let second = mail(&mut host, &ada).await.unwrap();
    assert_ne!(second, first);
    assert_eq!(mail(&mut host, &ada).await.unwrap(), second);
    host.commit().await.unwrap();
    assert_eq!(mail(&mut database.connect().await, &ada).await.unwrap(), second);
}

#[tokio::test]
async fn the_longest_subject_has_an_order_of_its_own_in_a_stream() {
    let database = support::database().await;
    let calls = "insert into postrider_identity.event_streams (id, receiver, audience, method, endpoint, events)
                 values (gen_random_uuid(), 'risk', 'risk', 'push', 'https://risk.example/', '{account-purged}');
                 select postrider.tell_streams('account-purged', repeat('x', 499) || last) from unnest('{a,b,a}'::text[]) last";
    sqlx::raw_sql(calls).execute(database.pool()).await.unwrap();
    let ordinals = sqlx::query_scalar("select array_agg(ordinal order by subject, ordinal) from postrider.deliveries");
    assert_eq!(ordinals.fetch_one(database.pool()).await.ok(), Some(vec![1_i64, 2, 1]));
}

#[tokio::test]
async fn a_client_that_cannot_be_recorded_keeps_no_other_from_its_logout() {
    let database = support::database().await;
    let clients = "insert into postrider_identity.oidc_clients (id, name, backchannel_logout_uri)
                   select id, 'a client', 'https://client.example/' from unnest(array[repeat('a', 501), 'shop']) id";
    sqlx::query(clients).execute(database.pool()).await.unwrap();
    let told: i64 = sqlx::query_scalar("select postrider.log_out('ada')").fetch_one(database.pool()).await.unwrap();
    assert_eq!(told, 1);
}
