//! Tokens, repeated requests, and the receivers of all kinds.

use serde_json::{Value, json};

use super::{ApiServer, Client};

#[tokio::test]
async fn two_replicas_agree_on_tokens_and_on_repeated_requests_and_store_no_secret() {
    let site = ApiServer::new().await;
    let (first, second) = tokio::join!(site.serve_idle(&[]), site.serve_idle(&[]));
    let nobody = Client { serve: &first, token: "" };
    nobody.ask("GET /openapi.json").await.refused(404, "postrider tokens add");
    let token = site.token(&["backend", "--by", "kim"]).await;
    site.run(&["tokens", "add", "backend"]).await.failed(2, &["another token has this name"]);
    let listed = site.run(&["tokens", "list", "--json"]).await.json();
    assert_eq!((&listed[0]["name"], &listed[0]["created_by"]), (&json!("backend"), &json!("kim")));
    nobody.ask("GET /openapi.json").await.is(200);
    assert!(nobody.ask("GET /summary").await.refused(401, "Bearer").head.contains("www-authenticate: bearer"));

    let [one, other] = [&first, &second].map(|serve| Client { serve, token: &token });
    let imported = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
    let new = json!({ "customer": "acme", "url": "https://acme.example.com/in", "secret": imported,
                      "basic": { "user": "hook", "password": "open-sesame" }, "headers": { "X-Key": "open-sesame" } });
    // A refused request leaves its key free.
    one.send_once("POST /endpoints", "a", json!({ "url": "http://acme.example.com" })).await.refused(422, "https");
    let add = async |client: Client<'_>| client.send_once("POST /endpoints", "a", new.clone()).await.is(201);
    let (added, b, c, d) = tokio::join!(add(one), add(other), add(one), add(other));
    assert_eq!([&b, &c, &d], [&added; 3]);
    assert_eq!(added["header_names"], json!(["authorization", "x-key"]));
    assert_eq!(one.ids("/endpoints?").await.len(), 1);
    let different = json!({ "customer": "acme", "url": "https://acme.example.com/other" });
    other.send_once("POST /endpoints", "a", different).await.refused(422, "another request");

    let endpoint = format!("/endpoints/{}", added["id"].as_str().unwrap());
    assert_eq!(other.ask(&format!("GET {endpoint}/secret")).await.is(200)["secret"], imported);
    site.sql("update postrider.api_requests set created_at = now() - interval '25 hours'").await;
    let rotate =
        async |client: Client<'_>| client.send_once(&format!("POST {endpoint}/rotate"), "b", json!({})).await.is(200);
    let (rotated, repeated) = tokio::join!(rotate(one), rotate(other));
    assert!(rotated == repeated && rotated["secret"] != imported, "{rotated} {repeated}");
    assert_eq!(site.sql("select count(*) from postrider.api_requests").await, "1", "the old key is deleted");
    let removal = json!({ "headers": { "authorization": null } });
    assert_eq!(one.send(&format!("PATCH {endpoint}"), removal).await.is(200)["header_names"], json!(["x-key"]));

    let stored = "select concat(t, r, e, v) from postrider.api_tokens t, postrider.api_requests r, postrider.webhook_endpoints e,
                                                 (select jsonb_agg(payload) from postrider.events) v";
    let (stored, rotated) = (site.sql(stored).await, rotated["secret"].as_str().unwrap());
    assert!(stored.contains("token backend"), "{stored}");
    for secret in [&token[10..], "open-sesame", &imported[6..], &rotated[6..]] {
        assert!(
            !support::reveals(&stored, secret) && !added.to_string().contains(secret),
            "{secret} in {stored} or {added}"
        );
    }

    site.token(&["other"]).await;
    site.run(&["tokens", "revoke", "backend"]).await.ok();
    for client in [one, other] {
        client.ask("GET /summary").await.refused(401, "revoked");
    }
    site.run(&["tokens", "revoke", "backend"]).await.failed(3, &["postrider tokens list"]);
}

#[tokio::test]
async fn all_receiver_kinds_have_the_same_api_lifecycle() {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&[]).await;
    let token = site.token(&["backend"]).await;
    let api = Client { serve: &serve, token: &token };
    let kinds = [
        ("endpoints", "customer", json!({ "per_second": 5, "is_ordered": true, "description": "billing" })),
        ("clients", "id", json!({ "algorithm": "EdDSA", "omit_typ": true })),
        ("streams", "name", json!({ "audience": "siem", "events": ["session-revoked"], "subject_format": "email" })),
        ("destinations", "name", json!({ "authorization": "file:chat", "method": "put" })),
    ];
    for (kind, name, mut settings) in kinds {
        let mut ids = Vec::new();
        settings["url"] = json!("https://old.example.com/in");
        for called in ["a", "b", "c"] {
            settings[name] = json!(called);
            ids.push(api.add(&format!("/{kind}"), settings.clone()).await);
        }
        assert_eq!(api.ids(&format!("/{kind}?limit=2")).await, ids);
        assert_eq!(api.ids(&format!("/{kind}?name=b")).await, ids[1..2]);

        let one = format!("/{kind}/{}", ids[2]);
        let tested = api.ask(&format!("POST {one}/test")).await.is(200);
        assert_eq!(tested["accepted"], Value::Null, "{kind}");
        settings["url"] = json!("https://new.example.com/in");
        let moved = json!({ "url": settings["url"] });
        let changed = api.send(&format!("PATCH {one}?redirect_waiting=true"), moved).await.is(200);
        assert!(settings.as_object().unwrap().iter().all(|(field, value)| changed[field] == *value), "{changed}");
        let log = api.ask(&format!("GET {one}/deliveries")).await.is(200);
        assert_eq!((&log["items"][0]["id"], &log["items"][0]["destination"]), (&tested["delivery"], &settings["url"]));

        assert_eq!(api.ask(&format!("POST {one}/hold")).await.is(200)["held_by"], "token backend");
        let summary = api.ask("GET /summary").await.is(200);
        let is_its_hold = |problem: &Value| problem["state"] == "held" && problem["owner"] == ids[2];
        assert!(summary["problems"].as_array().unwrap().iter().any(is_its_hold), "{summary}");
        assert_eq!(api.ask(&format!("POST {one}/release")).await.is(200)["held_by"], Value::Null);
        api.ask(&format!("DELETE {one}")).await.is(204);
        api.ask(&format!("GET {one}")).await.refused(404, "no such");
    }
    assert_eq!(api.ids("/deliveries?status=cancelled&limit=3").await.len(), 4);
    assert_eq!(api.ids("/deliveries?channel=scim").await.len(), 1);
}
