//! A customer's requests beside the host's transactions and other customers' requests.

use serde_json::json;
use sqlx::Connection;

use super::{Answer, ApiServer, Client};
use crate::fixtures::leave_deadlocks_unresolved;
use support::program::TIMEOUT;
use support::{eventually, sized};

/// The sessions that wait for a lock in a statement about endpoints.
const WAITING: &str = "select count(*) from pg_stat_activity
                        where datname = current_database() and wait_event_type = 'Lock' and query like '%webhook_endpoints%'";

#[tokio::test]
async fn a_customers_slow_requests_take_one_connection_whatever_its_tokens_and_even_if_it_hangs_up() {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&[]).await;
    let tokens = [
        site.token(&["one", "--customer", "acme"]).await,
        site.token(&["two", "--customer", "acme"]).await,
        site.token(&["globex", "--customer", "globex"]).await,
    ];
    let [one, two, globex] = tokens.each_ref().map(|token| Client { serve: &serve, token });
    let id = one.add("/endpoints", json!({ "url": "https://acme.example.com/in" })).await;
    // No lock timeout ends this statement. It goes on until the test has seen enough.
    site.sql(
        "create table done ();
         create function slow() returns trigger language plpgsql security definer as $$
         begin
             while not exists (select from public.done) loop perform pg_sleep(0.02); end loop;
             return new;
         end $$;
         create trigger slow before insert on postrider.events for each row execute function slow()",
    )
    .await;
    let slow = "select count(*) from pg_stat_activity where datname = current_database() and wait_event = 'PgSleep'";
    let request = format!("POST /endpoints/{id}/rotate");
    let first = one.begin(&request, "", "").await;
    eventually(TIMEOUT, "the first request is slow", async || site.sql(slow).await == "1").await;
    drop(first);
    let mut others = Vec::new();
    for client in [one, two].repeat(3) {
        others.push(client.begin(&request, "", "").await);
    }
    for _ in 0..5 {
        globex.ask("GET /endpoints").await.is(200);
    }
    assert_eq!(site.sql(WAITING).await, "0", "no other request of the customer has a connection");
    site.sql("insert into done default values").await;
    for request in others {
        // On a busy machine, its five seconds may be over.
        let answer = Answer::of(request).await;
        assert!([200, 503].contains(&answer.status), "{answer:?}");
    }
}

#[tokio::test]
async fn a_customer_who_removes_an_ordered_endpoint_gives_way_to_the_host_and_cancels_in_short_transactions() {
    removes_beside_the_host(&["--customer", "acme"]).await;
}

#[tokio::test]
async fn an_operator_who_removes_an_ordered_endpoint_gives_way_to_the_host_too() {
    removes_beside_the_host(&[]).await;
}

/// `scope` has the flags of the token that removes the endpoint.
async fn removes_beside_the_host(scope: &[&str]) {
    let site = ApiServer::new().await;
    leave_deadlocks_unresolved(&site.database).await;
    let serve = site.serve_idle(&[]).await;
    let tokens = [site.token(&["backend"]).await, site.token(&[&["remover"], scope].concat()).await];
    let [operator, remover] = tokens.each_ref().map(|token| Client { serve: &serve, token });
    let ordered = json!({ "customer": "acme", "url": "https://acme.example.com/in", "is_ordered": true });
    let id = operator.add("/endpoints", ordered).await;
    site.sql("select count(postrider.send_webhook('acme', 'invoice.paid', '{}')) from generate_series(1, 1100)").await;

    // The host has the endpoint's row and wants the key. The removal has the key and wants the row.
    let mut connection = site.database.connect().await;
    let mut host = connection.begin().await.unwrap();
    sqlx::query("update postrider.webhook_endpoints set description = 'paid'").execute(&mut *host).await.unwrap();
    let removal = remover.begin(&format!("DELETE /endpoints/{id}"), "", "").await;
    eventually(TIMEOUT, "the removal waits for the host", async || site.sql(WAITING).await == "1").await;
    let left = "select concat(count(*), ' up to ', max(ordinal)) from postrider.deliveries where status = 'pending'";
    assert_eq!(site.sql(left).await, "500 up to 500");
    let limit = sized("60s", "900ms");
    let record =
        format!("set local lock_timeout = '{limit}'; select postrider.send_webhook('acme', 'invoice.paid', '{{}}')");
    sqlx::raw_sql(sqlx::AssertSqlSafe(record)).execute(&mut *host).await.unwrap();
    host.commit().await.unwrap();

    Answer::of(removal).await.is(204);
    assert_eq!(site.sql("select count(*) from postrider.deliveries where status = 'cancelled'").await, "1101");
}
