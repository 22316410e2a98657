//! Parameters and fields that a route does not take.

use serde_json::json;

use super::{ApiServer, Client};

#[tokio::test]
async fn no_route_ignores_an_unknown_parameter_or_field_and_customer_narrows_both_lists() {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&[]).await;
    let token = site.token(&["backend", "--allow", "events,mail,tokens"]).await;
    let api = Client { serve: &serve, token: &token };
    let own = api.add("/endpoints", json!({ "customer": "acme", "url": "https://acme.example.com/in" })).await;
    api.add("/endpoints", json!({ "customer": "globex", "url": "https://globex.example.com/in" })).await;
    let (delivery, _) = (site.send("acme").await, site.send("globex").await);

    let document = api.ask("GET /openapi.json").await.is(200);
    for (path, operations) in document["paths"].as_object().unwrap() {
        for (method, operation) in operations.as_object().unwrap() {
            let request = format!("{} {}", method.to_uppercase(), path.replace("{id}", &own));
            let answer = api.ask(&format!("{request}?owner=acme")).await.refused(400, "`owner` is unknown");
            let parameters = operation["parameters"].as_array().into_iter().flatten();
            for known in parameters.filter(|parameter| parameter["in"] == "query") {
                let name = known["name"].as_str().unwrap();
                assert!(answer.json["detail"].as_str().unwrap().contains(name), "{request}: {answer:?}");
            }
            api.send(&request, json!({ "owner": "acme" })).await.refused(422, "field");
        }
    }
    api.ask("GET /openapi.json?owner=acme").await.refused(400, "takes none");
    let login = json!({ "basic": { "user": "hook", "password": "open-sesame", "realm": "hooks" } });
    api.send(&format!("PATCH /endpoints/{own}"), login).await.refused(422, "unknown field `realm`");
    api.ask("GET /endpoints?customer=acme&name=globex").await.refused(400, "pass one");

    for filter in ["customer", "name"] {
        assert_eq!(api.ids(&format!("/endpoints?{filter}=acme")).await, [own.as_str()]);
    }
    assert_eq!(api.ids("/deliveries?customer=acme").await, [delivery]);

    let mail = |age: f64| json!({ "recipients": ["ada@rcpt.example"], "subject": "Hi", "text": "Hello", "max_age_seconds": age });
    api.send("POST /mail", mail(300.0)).await.is(202);
    api.send("POST /mail", mail(0.5)).await.refused(422, "whole number");
}
