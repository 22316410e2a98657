//! The actors log in as the host's pool does now.

use postrider::Postrider;
use postrider_actors::laws::{channel, wishes};
use sqlx::AssertSqlSafe;
use sqlx::postgres::PgPoolOptions;

use crate::queue::harness::{Wished, Wishing};
use crate::service::no_channel;
use support::eventually;
use support::program::TIMEOUT;

/// The tests' server asks for no password, so the role changes, as it does with Vault.
#[tokio::test]
async fn the_actors_follow_a_new_login_of_the_hosts_pool_and_take_none_of_its_connections() {
    let database = support::database().await;
    let run = async |sql: String| sqlx::raw_sql(AssertSqlSafe(sql)).execute(database.pool()).await.unwrap();
    let role = database.name();
    run(format!("create role {role} superuser login password 'first'")).await;
    let pool = PgPoolOptions::new().connect_lazy_with(database.options().username(role).password("first"));
    let (settings, _dns) = no_channel().await;
    let post = Postrider::builder(settings).database_of(&pool).channel(Wishing(channel().name)).start().await.unwrap();

    pool.set_connect_options(database.options());
    run(format!("alter role {role} nologin")).await;
    run(format!("select pg_terminate_backend(pid) from pg_stat_activity where usename = '{role}'")).await;
    let (recorder, event) = (post.recorder(), Wished(wishes(1, None)));
    recorder.record(&mut database.connect().await, &event).await.unwrap().committed();
    eventually(TIMEOUT, "it is delivered", async || {
        let delivered = sqlx::query_scalar("select status = 'succeeded' from postrider.deliveries");
        delivered.fetch_one(database.pool()).await.unwrap()
    })
    .await;
    assert_eq!(pool.size(), 0);
    post.shut_down().await;
    run(format!("drop owned by {role} cascade; drop role {role}")).await;
}
