//! The limits of a customer's token and of a read-only one.

use serde_json::{Value, json};

use super::{ApiServer, Client};

/// Every row that a request could change.
const STATE: &str = "select concat(
    (select jsonb_agg(t order by id) from postrider.webhook_endpoints t),
    (select jsonb_agg(t order by id) from postrider.deliveries t),
    (select jsonb_agg(t order by owner) from postrider.delivery_holds t),
    (select jsonb_agg(t order by id) from postrider.events t),
    (select jsonb_agg(t order by id) from postrider.api_tokens t),
    (select jsonb_agg(t order by id) from postrider_identity.oidc_clients t),
    (select jsonb_agg(t order by id) from postrider_identity.event_streams t),
    (select jsonb_agg(t order by id) from postrider_identity.scim_destinations t))";

/// A body that the operation takes. It names the other customer if it can.
fn body_for(operation: &Value) -> Value {
    // A change takes the same settings as a new receiver.
    let schema = operation["requestBody"].to_string();
    let url = "https://other.example.com/in";
    let bodies = [
        ("Endpoint", json!({ "customer": "globex", "url": url })),
        ("Client", json!({ "id": "globex-wiki", "url": url })),
        ("Stream", json!({ "name": "other", "audience": "other", "url": url })),
        ("Destination", json!({ "name": "other", "url": url, "authorization": "file:other" })),
        ("NewEvent", json!({ "customer": "globex", "event_type": "invoice.paid", "data": {} })),
        ("NewMail", json!({ "recipients": ["ada@globex.example"], "subject": "Hello", "text": "Hello" })),
        ("NewPlan", json!({ "action": "cancel" })),
        ("NewToken", json!({ "customer": "globex" })),
        ("Replay", json!({ "since": "2020-01-01T00:00:00Z" })),
        ("null", Value::Null),
    ];
    bodies.into_iter().find(|(name, _)| schema.contains(name)).unwrap_or_else(|| panic!("add a body for {schema}")).1
}

#[tokio::test]
async fn on_every_route_a_customer_neither_reads_nor_changes_anothers_data_and_a_reader_changes_nothing() {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&[]).await;
    let tokens = [
        site.token(&["backend", "--allow", "events,mail,tokens"]).await,
        site.token(&["reader", "--read-only"]).await,
        site.token(&["plain"]).await,
    ];
    let [operator, reader, plain] = tokens.each_ref().map(|token| Client { serve: &serve, token });
    let token_of = async |customer: &str| operator.send("POST /tokens", json!({ "customer": customer })).await.is(201);
    let (own_token, token) = (token_of("acme").await, token_of("globex").await);
    let acme = Client { serve: &serve, token: own_token["token"].as_str().unwrap() };
    let url = "https://globex.example.com/in?key=hush";
    let endpoint = json!({ "customer": "globex", "url": url, "headers": { "x-key": "hush" } });
    let endpoint = operator.add("/endpoints", endpoint).await;
    let client = operator.add("/clients", json!({ "id": "globex-wiki", "url": url })).await;
    let stream = operator.add("/streams", json!({ "name": "globex", "audience": "globex", "url": url })).await;
    let destination =
        json!({ "name": "globex", "url": "https://globex.example.com/v2", "authorization": "file:globex" });
    let destination = operator.add("/destinations", destination).await;
    let own = acme.add("/endpoints", json!({ "url": "https://acme.example.com/in" })).await;
    let (own_delivery, delivery) = (site.send("acme").await, site.send("globex").await);
    site.sql(&format!("update postrider.deliveries set status = 'failed', last_error = '410' where id = '{delivery}'"))
        .await;
    let plan = operator.add("/plans", json!({ "action": "retry" })).await;
    let before = site.sql(STATE).await;

    let document = acme.ask("GET /openapi.json").await.is(200);
    let mut routes = Vec::new();
    for (path, operations) in document["paths"].as_object().unwrap() {
        let id = match path.split('/').nth(1).unwrap() {
            _ if !path.contains('{') => "",
            "endpoints" => &endpoint,
            "clients" => &client,
            "streams" => &stream,
            "destinations" => &destination,
            "deliveries" => &delivery,
            "plans" => &plan,
            "tokens" => token["id"].as_str().unwrap(),
            other => panic!("give the other customer one of {other}"),
        };
        for (method, operation) in operations.as_object().unwrap() {
            routes.push((format!("{} {}", method.to_uppercase(), path.replace("{id}", id)), body_for(operation)));
        }
    }
    assert!(routes.len() >= 50, "{}", routes.len());
    for (request, body) in &routes {
        for query in ["", "?customer=globex", "?name=globex", "?channel=webhook"] {
            let answer = acme.send(&format!("{request}{query}"), body.clone()).await;
            let is_own_list = ["GET /endpoints", "GET /deliveries"].contains(&request.as_str());
            let is_unknown = !query.is_empty() && answer.status == 400;
            assert!([403, 404].contains(&answer.status) || is_unknown || is_own_list, "{request}: {answer:?}");
            let shown = answer.json.to_string();
            assert!(
                !["globex", &endpoint, &delivery].iter().any(|theirs| shown.contains(theirs)),
                "{request}: {shown}"
            );
        }
        let needs_permission =
            request.ends_with(" /events") || request.ends_with(" /mail") || request.contains(" /tokens");
        if needs_permission {
            let own = body.to_string().replace("globex", "acme").parse().unwrap();
            acme.send(request, own).await.refused(403, "a customer's token may not");
            let refused = plain.send(request, body.clone()).await.refused(403, "--allow");
            assert!(refused.head.contains("error=\"insufficient_scope\""), "{refused:?}");
        }
        let answer = reader.send(request, body.clone()).await;
        let may = request.starts_with("GET") && !request.ends_with("/secret") && !needs_permission;
        assert_eq!(answer.status, if may { 200 } else { 403 }, "{request}: {answer:?}");
        assert!(!["hush", "whsec_"].iter().any(|secret| answer.json.to_string().contains(secret)), "{answer:?}");
        Client { token: "wrong", ..acme }.send(request, body.clone()).await.refused(401, "token");
    }
    assert_eq!(site.sql(STATE).await, before);
    assert_eq!(acme.ids("/endpoints?").await, [own]);
    assert_eq!(acme.ids("/deliveries?").await, [own_delivery]);

    // These requests reach their targets with another token, so the refusals above were about the token.
    routes.sort_by_key(|(request, _)| request.starts_with("DELETE"));
    for (request, body) in routes {
        let answer = operator.send(&request, body).await;
        assert!(![400, 401, 403, 404].contains(&answer.status) && answer.status < 500, "{request}: {answer:?}");
    }
}

#[tokio::test]
async fn a_customer_cannot_leave_its_name_reach_private_networks_or_undo_what_an_operator_did() {
    let site = ApiServer::new().await;
    // It sends nothing, so the address is only judged.
    let serve = site.serve_idle(&["--private-network", "10.20.0.0/16"]).await;
    let tokens = [site.token(&["backend"]).await, site.token(&["acme", "--customer", "acme"]).await];
    let [operator, acme] = tokens.each_ref().map(|token| Client { serve: &serve, token });
    let id = operator.add("/endpoints", json!({ "customer": "acme", "url": "https://acme.example.com/in" })).await;
    let change = format!("PATCH /endpoints/{id}");
    acme.send(&change, json!({ "customer": "globex" })).await.refused(403, "another customer");

    site.run(&["tokens", "add", "listener", "--customer", "postrider"]).await.failed(2, &["all customers"]);

    let private = json!({ "url": "https://10.20.0.7/in" });
    acme.send(&change, private.clone()).await.refused(422, "not public");
    acme.send("POST /endpoints", private).await.refused(422, "not public");
    // Attempts judge the addresses of a name by this column.
    let chosen = "select customer_url from postrider.webhook_endpoints";
    acme.send(&change, json!({ "url": "https://acme.example.com/in" })).await.is(200);
    assert_eq!(site.sql(chosen).await, "");
    operator.send(&change, json!({ "bearer": "of-the-operator" })).await.is(200);
    acme.send(&change, json!({ "url": "https://inside.example.com/in" })).await.refused(422, "do not follow");
    acme.send(&change, json!({ "url": "https://inside.example.com/in", "bearer": "own" })).await.is(200);
    assert_eq!(site.sql(chosen).await, "https://inside.example.com/in");

    let (hold, release) = (format!("POST /endpoints/{id}/hold"), format!("POST /endpoints/{id}/release"));
    let held = acme.ask(&hold).await.is(200);
    assert!(held["held_since"].is_string() && held["hold_kind"] == "customer", "{held}");
    assert!(acme.ask(&release).await.is(200)["held_since"].is_null());
    // An operator's hold counts although the customer held first, and under any operator's name.
    acme.ask(&hold).await.is(200);
    site.run(&["webhooks", "hold", &id, "--by", "postrider"]).await.ok();
    let held = acme.ask(&hold).await.is(200);
    assert_eq!((&held["held_by"], &held["hold_kind"]), (&Value::Null, &json!("operator")));
    acme.ask(&release).await.refused(403, "an operator holds");
    acme.ask(&format!("DELETE /endpoints/{id}")).await.refused(403, "an operator holds");
    acme.send("POST /endpoints", json!({ "url": "https://acme.example.com/in" }))
        .await
        .refused(403, "an operator holds");
    acme.ask(&format!("POST /endpoints/{id}/test")).await.refused(403, "an operator holds");
    assert_eq!(operator.ask(&release).await.is(200)["hold_kind"], "customer");
    assert!(operator.ask(&release).await.is(200)["held_since"].is_null());

    let delivery = site.send("acme").await;
    let retry = format!("POST /deliveries/{delivery}/retry");
    acme.ask(&retry).await.refused(409, "pending");
    assert_eq!(operator.ask(&format!("POST /deliveries/{delivery}/cancel")).await.is(200)["status"], "cancelled");
    acme.ask(&retry).await.refused(403, "cancelled");
    let replay = json!({ "since": "2020-01-01T00:00:00Z", "cancelled": true });
    acme.send(&format!("POST /endpoints/{id}/replay"), replay).await.refused(403, "cancelled");
    assert_eq!(operator.ask(&retry).await.is(200)["status"], "pending");
    site.sql("update postrider.deliveries set last_error = '503', due_at = now() + interval '1 day'").await;
    acme.ask(&retry).await.is(200);
    assert_eq!(site.sql("select due_at <= now() from postrider.deliveries").await, "t");

    let many = "insert into postrider.webhook_endpoints (id, owner, url, event_types)
                select gen_random_uuid(), 'acme', 'https://acme.example.com/', '{*}' from generate_series(2, 100)";
    site.sql(many).await;
    let another = json!({ "url": "https://acme.example.com/in" });
    acme.send("POST /endpoints", another.clone()).await.refused(409, "100 endpoints");
    acme.ask(&format!("DELETE /endpoints/{id}")).await.is(204);
    acme.add("/endpoints", another).await;
    assert_eq!(acme.ids("/endpoints?limit=30").await.len(), 100);
}
