//! Hosts in Rust record through a real PgBouncer in transaction mode.

use postrider::Recorder;
use postrider::identity::{
    RevokedBy, Sessions, account_changed, add_address, create_account, create_group, create_session, delete_account,
    issue_code, join_group, redeem_code, revoke_sessions,
};
use postrider::send::Outbox;
use serde_json::json;
use sqlx::{ConnectOptions, Connection, PgConnection};
use tokio::task::JoinSet;

use crate::identity::accounts::RECEIVERS;
use crate::identity::same_messages::logout_streams_and_scim;
use support::bouncer::{Bouncer, Mode, Settings};

const HOSTS: i64 = 4;
const EACH: i64 = 5;

async fn life_of_an_account(connection: &mut PgConnection, recorder: &Recorder, name: &str) {
    let account = create_account(connection, name).await.unwrap();
    add_address(connection, recorder, account, &format!("{name}@rcpt.example")).await.unwrap().committed();
    account_changed(connection, recorder, account).await.unwrap().committed();
    let group = create_group(connection, recorder, name).await.unwrap().committed();
    join_group(connection, recorder, group, account).await.unwrap().committed();
    let session = create_session(connection, account).await.unwrap();
    issue_code(connection, name.as_bytes(), "shop", session).await.unwrap();
    redeem_code(connection, name.as_bytes()).await.unwrap();
    revoke_sessions(connection, recorder, Sessions::One(session), RevokedBy::SignOut).await.unwrap().committed();
    postrider::channels::webhook::send(connection, "acme", "account.deleted", &json!({ "name": name })).await.unwrap();
    let mail = postrider::channels::mail::Mail::new("Goodbye", "Your account is deleted.");
    Outbox::new().send(connection, mail.to(format!("{name}@rcpt.example"))).await.unwrap();
    delete_account(connection, recorder, account).await.unwrap().committed();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs third-party programs: make test-peers"]
async fn hosts_record_through_a_transaction_pool_and_leave_no_statement_on_its_backend() {
    postrider::queue::pooler::record_through_transaction_pool();
    let database = support::database().await;
    sqlx::raw_sql(RECEIVERS).execute(database.pool()).await.unwrap();
    let bouncer = Bouncer::start(&database, &Settings::new(Mode::Transaction, 1)).await;
    let options = bouncer.options(&database).extra_float_digits(None);
    let mut hosts = JoinSet::new();
    for host in 0..HOSTS {
        let (options, recorder) = (options.clone(), logout_streams_and_scim());
        hosts.spawn(async move {
            let mut connection = options.connect().await.unwrap();
            for nth in 0..EACH {
                let mut transaction = connection.begin().await.unwrap();
                life_of_an_account(&mut transaction, &recorder, &format!("user{host}-{nth}")).await;
                transaction.commit().await.unwrap();
            }
        });
    }
    hosts.join_all().await;

    let counts = "select channel, count(*) from postrider.deliveries group by channel order by channel";
    let counts: Vec<(String, i64)> = sqlx::query_as(counts).fetch_all(database.pool()).await.unwrap();
    let each = [("backchannel_logout", 1), ("email", 1), ("scim", 5), ("ssf_push", 2), ("webhook", 1)];
    assert_eq!(counts, each.map(|(channel, count)| (channel.to_owned(), count * HOSTS * EACH)));
    let left = sqlx::raw_sql("select statement from pg_prepared_statements");
    let left = left.fetch_all(&mut options.connect().await.unwrap()).await.unwrap();
    assert!(left.is_empty(), "{left:?}");
}
