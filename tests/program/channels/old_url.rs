//! Deliveries that were recorded before their endpoint's URL was corrected.

use serde_json::json;

use crate::web::api::{ApiServer, Client};

const OLD: &str = "https://old.example.com/in";
const NEW: &str = "https://new.example.com/in";
const FAIL: &str = "update postrider.deliveries set status = 'failed', last_error = '404' where id =";
const AWAIT_RETRY: &str = "update postrider.deliveries set last_error = '404', due_at = now() + '1 hour' where id =";

async fn destination(site: &ApiServer, id: &str) -> String {
    site.sql(&format!("select destination from postrider.deliveries where id = '{id}'")).await
}

#[tokio::test]
async fn a_replay_a_retry_and_send_now_reach_the_new_url_and_answers_count_the_rest() {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&[]).await;
    let token = site.token(&["acme", "--customer", "acme"]).await;
    let acme = Client { serve: &serve, token: &token };
    let endpoint = format!("/endpoints/{}", acme.add("/endpoints", json!({ "url": OLD })).await);
    let mut ids = Vec::new();
    for state in [FAIL, AWAIT_RETRY, AWAIT_RETRY, FAIL, AWAIT_RETRY] {
        let id = site.send("acme").await;
        site.sql(&format!("{state} '{id}'")).await;
        ids.push(id);
    }
    let keep = format!("PATCH {endpoint}?redirect_waiting=false");
    assert_eq!(acme.send(&keep, json!({ "url": NEW })).await.is(200)["at_old_url"], 5);

    let since = acme.ask(&format!("GET /deliveries/{}", ids[3])).await.is(200)["created_at"].clone();
    let replayed = acme.send(&format!("POST {endpoint}/replay"), json!({ "since": since })).await.is(200);
    assert_eq!(replayed, json!({ "messages": 1, "at_old_url": 3 }));
    for id in &ids[..2] {
        assert_eq!(destination(&site, id).await, OLD);
        let retried = acme.ask(&format!("POST /deliveries/{id}/retry")).await.is(200);
        assert!(retried["destination"] == NEW && retried["url_note"].is_null(), "{retried}");
    }
    site.run(&["deliveries", "make-due", "--channel", "webhook"]).await.ok();
    assert_eq!(acme.ask(&format!("GET {endpoint}")).await.is(200)["at_old_url"], 0);
}

#[tokio::test]
async fn a_message_does_not_follow_its_endpoint_to_another_customer() {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&[]).await;
    let token = site.token(&["backend"]).await;
    let api = Client { serve: &serve, token: &token };
    let id = api.add("/endpoints", json!({ "customer": "acme", "url": OLD })).await;
    let delivery = site.send("acme").await;
    api.send(&format!("PATCH /endpoints/{id}"), json!({ "customer": "globex", "url": NEW })).await.is(200);

    site.sql(&format!("{FAIL} '{delivery}'")).await;
    let replay = json!({ "since": "2020-01-01T00:00:00Z" });
    let replayed = api.send(&format!("POST /endpoints/{id}/replay"), replay).await.is(200);
    assert_eq!(replayed, json!({ "messages": 1, "at_old_url": 1 }));
    site.sql(&format!("{FAIL} '{delivery}'")).await;
    let retried = site.run(&["deliveries", "retry", &delivery]).await;
    assert!(retried.stderr.contains("had another customer"), "{retried:?}");
    site.sql(&format!("{FAIL} '{delivery}'")).await;
    let retried = api.ask(&format!("POST /deliveries/{delivery}/retry")).await.is(200);
    assert!(retried["url_note"].as_str().unwrap().contains("had another customer"), "{retried}");
    let replayed = site.run(&["webhooks", "replay", &id, "--since", "1h"]).await;
    assert!(replayed.stderr.contains("keep the old URL: 1"), "{replayed:?}");
    assert_eq!(destination(&site, &delivery).await, OLD);

    site.sql(&format!("update postrider.deliveries set status = 'succeeded' where id = '{delivery}'")).await;
    site.run(&["webhooks", "replay", &id, "--since", "1h", "--accepted"]).await.ok();
    api.ask(&format!("POST /deliveries/{delivery}/send-again")).await.refused(409, "another customer");
    assert_eq!(site.sql("select count(*)::text from postrider.deliveries").await, "1");
}

#[tokio::test]
async fn the_token_of_a_new_customer_can_neither_read_nor_redirect_nor_replay_the_former_ones_messages() {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&[]).await;
    let (backend, globex) = (site.token(&["backend"]).await, site.token(&["globex", "--customer", "globex"]).await);
    let (backend, globex) = (Client { serve: &serve, token: &backend }, Client { serve: &serve, token: &globex });
    let endpoint = format!("/endpoints/{}", backend.add("/endpoints", json!({ "customer": "acme", "url": OLD })).await);
    let former = site.send("acme").await;
    let change = format!("PATCH {endpoint}");
    backend.send(&change, json!({ "customer": "globex" })).await.refused(422, "the new one would get them");
    backend.send(&change, json!({ "customer": "globex", "url": "https://globex.example.com/in" })).await.is(200);
    let own = site.send("globex").await;

    for list in ["/deliveries".to_owned(), format!("{endpoint}/deliveries")] {
        let page = globex.ask(&format!("GET {list}")).await.is(200);
        assert_eq!((page["items"].as_array().unwrap().len(), &page["items"][0]["id"]), (1, &json!(own)), "{list}");
    }
    globex.ask(&format!("GET /deliveries/{own}")).await.is(200);
    globex.ask(&format!("GET /deliveries/{former}")).await.is(404);
    globex.ask(&format!("POST /deliveries/{former}/cancel")).await.is(404);
    let redirect = format!("PATCH {endpoint}?redirect_waiting=true");
    globex.send(&redirect, json!({ "url": NEW })).await.is(200);
    assert_eq!([destination(&site, &former).await, destination(&site, &own).await], [OLD, NEW]);
    site.sql(&format!("{FAIL} any ('{{{former},{own}}}')")).await;
    let replayed = globex.send(&format!("POST {endpoint}/replay"), json!({ "since": "2020-01-01T00:00:00Z" })).await;
    assert_eq!(replayed.is(200)["messages"], 1);
    assert_eq!(site.sql("select id from postrider.deliveries where status = 'failed'").await, former);

    backend.ask(&format!("GET /deliveries/{former}")).await.is(200);
    assert_eq!(backend.send(&redirect, json!({ "url": NEW })).await.is(200)["at_old_url"], 1);
    assert_eq!(destination(&site, &former).await, OLD);
}

#[tokio::test]
async fn a_new_url_gets_the_waiting_messages_but_not_one_whose_caller_chose_a_url_and_ends_no_delay() {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&[]).await;
    let token = site.token(&["acme", "--customer", "acme"]).await;
    let acme = Client { serve: &serve, token: &token };
    let id = acme.add("/endpoints", json!({ "url": OLD })).await;
    for state in [FAIL, AWAIT_RETRY] {
        site.sql(&format!("{state} '{}'", site.send("acme").await)).await;
    }
    site.sql(&format!(
        "select postrider.send_webhook('acme', 'trial.ended', '{{}}', delay => '12 hours');
         select postrider.enqueue('webhook', '{id}', 'https://own.example.com/in', '{{}}', 'acme')"
    ))
    .await;
    let states = "select string_agg(concat_ws(' ', substring(destination, '//(\\w+)'), status, due_at <= now()), ', ' order by id)
                    from postrider.deliveries";

    // A client that sends all fields again changes no URL, and ends no backoff.
    let change = format!("PATCH /endpoints/{id}");
    acme.send(&change, json!({ "url": OLD })).await.is(200);
    assert_eq!(site.sql(states).await, "old failed t, old pending f, old pending f, own pending t");

    assert_eq!(acme.send(&change, json!({ "url": NEW })).await.is(200)["at_old_url"], 1);
    acme.send(&format!("{change}?redirect_waiting=true"), json!({})).await.is(200);
    assert_eq!(site.sql(states).await, "new failed t, new pending t, new pending f, own pending t");
}

#[tokio::test]
async fn no_retry_sends_a_message_to_a_url_of_its_endpoints_new_customer() {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&[]).await;
    let token = site.token(&["backend"]).await;
    let api = Client { serve: &serve, token: &token };
    let id = api.add("/endpoints", json!({ "customer": "acme", "url": OLD })).await;
    let former = site.send("acme").await;
    site.run(&["deliveries", "cancel", &former]).await.ok();
    let change = format!("PATCH /endpoints/{id}");
    api.send(&change, json!({ "customer": "globex" })).await.is(200);

    // The first URL stays the new customer's after a move.
    for url in [OLD, NEW] {
        api.send(&change, json!({ "url": url })).await.is(200);
        let own = site.send("globex").await;
        site.run(&["deliveries", "cancel", &own]).await.ok();

        let all = ["deliveries", "retry", "--channel", "webhook", "--status", "cancelled", "--yes"];
        let retried = site.run(&all).await;
        assert!(retried.stderr.contains("Of a former customer: 1"), "{retried:?}");
        assert_eq!(retried.ok(), "retried 1 delivery\n");

        site.run(&["deliveries", "retry", &former]).await.failed(5, &["another customer"]);
        api.ask(&format!("POST /deliveries/{former}/retry")).await.refused(409, "another customer");
        site.run(&["webhooks", "replay", &id, "--since", "1h", "--cancelled"]).await.ok();
        assert_eq!(site.sql("select id from postrider.deliveries where status = 'cancelled'").await, former);
    }
}

#[tokio::test]
async fn a_new_customer_with_a_new_url_ends_no_backoff_of_the_former_one() {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&[]).await;
    let token = site.token(&["backend"]).await;
    let api = Client { serve: &serve, token: &token };
    let id = api.add("/endpoints", json!({ "customer": "acme", "url": OLD })).await;
    site.sql(&format!("{AWAIT_RETRY} '{}'", site.send("acme").await)).await;

    api.send(&format!("PATCH /endpoints/{id}"), json!({ "customer": "globex", "url": NEW })).await.is(200);
    assert_eq!(site.sql("select destination from postrider.deliveries where due_at > now()").await, OLD);
}
