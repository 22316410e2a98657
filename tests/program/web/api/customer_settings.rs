//! A customer's token only restricts its own endpoints, within the operator's limits.

use serde_json::{Value, json};

use super::{ApiServer, Client};
use crate::fixtures::Receiving;
use support::eventually;
use support::program::TIMEOUT;

const URL: &str = "https://acme.example.com/in";

#[tokio::test]
async fn a_customer_chooses_neither_order_nor_long_texts_but_may_send_back_what_an_operator_chose() {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&["--api-endpoints-per-customer", "2"]).await;
    let tokens = [site.token(&["backend"]).await, site.token(&["acme", "--customer", "acme"]).await];
    let [operator, acme] = tokens.each_ref().map(|token| Client { serve: &serve, token });
    let own = format!("PATCH /endpoints/{}", acme.add("/endpoints", json!({ "url": URL, "is_ordered": false })).await);
    let (url, description, event_type) = (format!("{URL}/{}", "a".repeat(2048)), "a".repeat(1001), "a".repeat(256));
    let chosen = json!({ "customer": "acme", "url": url, "description": description, "is_ordered": true, "per_second": 7,
                         "event_types": ["invoice.*", event_type] });
    for (field, status) in [("is_ordered", 403), ("url", 422), ("description", 422), ("event_types", 422)] {
        let mut body = json!({ "url": URL });
        body[field] = chosen[field].clone();
        for request in ["POST /endpoints", &own] {
            acme.send(request, body.clone()).await.refused(status, if status == 403 { field } else { "shorten" });
        }
    }

    let ordered = format!("PATCH /endpoints/{}", operator.add("/endpoints", chosen.clone()).await);
    acme.send(&ordered, chosen).await.is(200);
    acme.send(&ordered, json!({ "is_ordered": false })).await.refused(403, "is_ordered");
    for wider in ["*", "user.login", "invoices.paid"] {
        acme.send(&ordered, json!({ "event_types": [wider] })).await.refused(403, "ordered endpoint");
    }
    acme.send(&ordered, json!({ "event_types": ["invoice.paid", "invoice.line.*"] })).await.is(200);
    acme.send("POST /endpoints", json!({ "url": URL })).await.refused(409, "2 endpoints");
    assert!(!serve.get("/admin/receivers").await.1.contains(&description), "lists shorten a description");

    // Each server keeps its headers for as long as a delivery goes there.
    let keep = format!("{own}?redirect_waiting=false");
    for server in 0..=10 {
        let moved =
            acme.send(&keep, json!({ "url": format!("https://{server}.example.com/in"), "bearer": "own" })).await;
        assert_eq!(moved.status, if server < 10 { 200 } else { 422 }, "{moved:?}");
        site.send("acme").await;
    }
}

#[tokio::test]
async fn a_customer_lowers_an_operators_rate_and_lifts_it_neither_by_clearing_it_nor_with_a_new_endpoint() {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&["--owner-per-second", "20"]).await;
    let tokens = [site.token(&["backend"]).await, site.token(&["acme", "--customer", "acme"]).await];
    let [operator, acme] = tokens.each_ref().map(|token| Client { serve: &serve, token });
    let set = async |client: Client<'_>, id: &str, rate: u32| {
        client.send(&format!("PATCH /endpoints/{id}"), json!({ "per_second": rate })).await
    };
    acme.send("POST /endpoints", json!({ "url": URL, "per_second": 21 })).await.refused(403, "to 20 messages");
    let id = acme.add("/endpoints", json!({ "url": URL, "per_second": 5 })).await;
    assert_eq!(set(acme, &id, 20).await.is(200)["per_second"], 20);
    assert_eq!(set(acme, &id, 0).await.is(200)["per_second"], Value::Null);

    for given in [50, 10] {
        set(operator, &id, given).await.is(200);
        assert_eq!(set(acme, &id, 0).await.is(200)["per_second"], given);
        for lower in [2, given - 1] {
            assert_eq!(set(acme, &id, lower).await.is(200)["per_second"], lower);
        }
        set(acme, &id, given + 1).await.refused(403, &format!("to {given} messages"));
        assert_eq!(set(acme, &id, 0).await.is(200)["per_second"], given);
    }

    let beside = acme.add("/endpoints", json!({ "url": format!("{URL}/beside") })).await;
    set(acme, &beside, 11).await.refused(403, "to 10 messages");
    for removed in [id, beside] {
        acme.ask(&format!("DELETE /endpoints/{removed}")).await.is(204);
    }
    acme.send("POST /endpoints", json!({ "url": URL, "per_second": 11 })).await.refused(403, "to 10 messages");
    let again = acme.add("/endpoints", json!({ "url": URL })).await;
    assert_eq!(set(acme, &again, 0).await.is(200)["per_second"], 10);
    set(operator, &again, 0).await.is(200);
    assert_eq!(site.sql("select count(*) from postrider.owner_rates").await, "0");
}

#[tokio::test]
async fn a_replica_keeps_its_limit_against_a_customers_rate_and_the_api_limits_a_customers_copies() {
    let site = ApiServer::new().await;
    let receiving = Receiving::content(&site.scratch).await;
    let reach = ["--extra-roots", receiving.roots(), "--allow-network-for-tests-and-demos", "127.0.0.0/8"];
    let (idle, limited) =
        ([&reach[..], &["--send", "off", "--api-per-second", "3"]].concat(), ["--owner-per-second", "4"]);
    let limited = [&reach[..], &limited].concat();
    let (serve, _sender) = tokio::join!(site.serve(&idle), site.serve(&limited));
    let token = site.token(&["acme", "--customer", "acme"]).await;
    let acme = Client { serve: &serve, token: &token };
    acme.add("/endpoints", json!({ "url": receiving.uri(), "per_second": 100_000 })).await;
    site.sql("select count(postrider.send_webhook('acme', 'invoice.paid', '{}')) from generate_series(1, 9)").await;
    let sent = "select count(*) from postrider.deliveries where status = 'succeeded'";
    eventually(TIMEOUT, "all are sent", async || site.sql(sent).await == "9").await;
    let took =
        site.sql("select extract(epoch from max(status_since) - min(created_at)) from postrider.deliveries").await;
    assert!(took.parse::<f64>().unwrap() > 1.9, "nine attempts at four a second took {took} s");

    let again =
        format!("POST /deliveries/{}/send-again", site.sql("select id from postrider.deliveries limit 1").await);
    eventually(TIMEOUT, "the customer has sent enough copies", async || {
        acme.ask(&again).await.json["detail"]
            .as_str()
            .is_some_and(|detail| detail.contains("3 test messages and copies"))
    })
    .await;
}

#[tokio::test]
async fn cleanup_abandons_the_old_backlog_of_a_customers_own_hold_or_rate_and_keeps_that_of_an_operators() {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&[]).await;
    let tokens = [site.token(&["backend"]).await, site.token(&["acme", "--customer", "acme"]).await];
    let [operator, acme] = tokens.each_ref().map(|token| Client { serve: &serve, token });
    let mut ids = Vec::new();
    for name in ["own hold", "own rate", "operator's hold", "operator's rate"] {
        let url = format!("{URL}/{}", ids.len());
        let endpoint =
            json!({ "customer": "acme", "url": url, "description": name, "is_ordered": true, "per_second": 2 });
        ids.push(operator.add("/endpoints", endpoint).await);
    }
    for id in &ids[1..3] {
        acme.send(&format!("PATCH /endpoints/{id}"), json!({ "per_second": 1 })).await.is(200);
    }
    acme.ask(&format!("POST /endpoints/{}/hold", ids[0])).await.is(200);
    operator.ask(&format!("POST /endpoints/{}/hold", ids[2])).await.is(200);
    site.sql(
        "select postrider.send_webhook('acme', 'invoice.paid', '{}') from generate_series(1, 2);
         update postrider.deliveries
            set status_since = now() - interval '1 day' * (33 - 2 * ordinal),
                due_at = now() - interval '1 day' * (33 - 2 * ordinal)",
    )
    .await;

    // A replica cleans up when it starts.
    let _next = site.serve_idle(&[]).await;
    let abandoned = "select string_agg(concat(e.description, ' ', d.ordinal, ' ', d.last_error), ', ' order by e.id)
                       from postrider.deliveries d join postrider.webhook_endpoints e on e.id::text = d.owner
                      where d.status <> 'pending'";
    eventually(TIMEOUT, "cleanup has run", async || !site.sql(abandoned).await.is_empty()).await;
    assert_eq!(site.sql(abandoned).await, "own hold 1 abandoned, own rate 1 abandoned");
    assert_eq!(site.sql("select count(*) from postrider.deliveries where ordinal = 2 and claimable").await, "2");
}
