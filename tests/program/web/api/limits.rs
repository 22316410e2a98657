//! Bad requests, too many of them, and a database that does not answer them.

use serde_json::json;
use sqlx::Connection;

use super::{Answer, ApiServer, Client};
use support::eventually;
use support::program::TIMEOUT;

const JSON: &str = "Content-Type: application/json\r\n";

#[tokio::test]
async fn refusals_are_problem_details_and_api_connections_are_capped() {
    let site = ApiServer::new().await;
    let (serve, strict) = tokio::join!(site.serve_idle(&[]), site.serve(&["--send", "off", "--api-per-second", "1"]));
    let tokens = [site.token(&["backend"]).await, site.token(&["acme", "--customer", "acme"]).await];
    let [api, acme] = tokens.each_ref().map(|token| Client { serve: &serve, token });
    for path in ["GET ", "GET /", "GET /nowhere", "GET /endpoints/", "GET /endpoints/7", "GET /deliveries/7"] {
        api.ask(path).await.refused(404, "no such");
    }
    assert!(api.ask("PUT /endpoints").await.refused(405, "Allow").head.contains("allow: get,head,post"));
    api.raw("POST /endpoints", JSON, "{").await.refused(400, "JSON");
    api.raw("POST /endpoints", "", "{}").await.refused(415, "application/json");
    api.raw("POST /endpoints", JSON, &" ".repeat(64 * 1024 + 1)).await.refused(413, "65536");
    api.send("POST /endpoints", json!({ "uri": "" })).await.refused(422, "unknown field `uri`");
    api.send("POST /endpoints", json!({ "url": "https://a.example" })).await.refused(422, "customer is missing");
    for query in ["limit=0", "limit=101", "limit=many", "cursor=7", "status=lost", "channel=No%20name"] {
        api.ask(&format!("GET /deliveries?{query}")).await.refused(400, "");
    }
    api.ask("GET /clients/%ff").await.refused(400, "UTF-8");
    for path in ["GET /clients/a%00", "GET /endpoints?name=%00", "GET /deliveries?customer=%00"] {
        api.ask(path).await.refused(422, "refuses a value");
    }
    api.send("POST /clients", json!({ "id": "wiki", "name": "a\0" })).await.refused(422, "refuses a value");
    assert_eq!(api.ids("/clients?").await, [""; 0]);

    let hasty = Client { serve: &strict, ..api };
    eventually(TIMEOUT, "the rate is exceeded", async || {
        let answer = hasty.ask("GET /clients").await;
        answer.status != 200 && answer.refused(429, "1 requests in a second").head.contains("retry-after: ")
    })
    .await;
    Client { serve: &strict, ..acme }.ask("GET /endpoints").await.is(200);

    // One customer's bodies never arrive. That takes its own places, and no connection.
    let mut slow = Vec::new();
    eventually(TIMEOUT, "the customer has too many requests under way", async || {
        slow.push(acme.begin("POST /endpoints", "Content-Length: 9\r\n", "").await);
        acme.ask("GET /endpoints").await.status == 429
    })
    .await;
    api.ask("GET /endpoints").await.is(200);
    drop(slow);

    let mut connection = site.database.connect().await;
    let mut lock = connection.begin().await.unwrap();
    sqlx::query("lock postrider.api_tokens").execute(&mut *lock).await.unwrap();
    let mut waiting = Vec::new();
    for _ in 0..30 {
        waiting.push(api.begin("GET /clients", "", "").await);
    }
    let blocked = "select count(*) from pg_locks l join pg_database d on d.oid = l.database
                    where d.datname = current_database() and l.relation = 'postrider.api_tokens'::regclass and not l.granted";
    eventually(TIMEOUT, "four requests have a connection", async || site.sql(blocked).await == "4").await;
    eventually(TIMEOUT, "the process is ready", async || serve.get("/health/ready").await.0 == 200).await;
    assert!(site.sql(blocked).await.parse::<u32>().unwrap() <= 4);
    lock.rollback().await.unwrap();
    for request in waiting {
        let answer = Answer::of(request).await;
        assert!([200, 503].contains(&answer.status), "{answer:?}");
    }
}
