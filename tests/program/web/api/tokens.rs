//! Tokens that expire, and their permissions.

use postrider::queue::Operator;
use postrider::web::api::tokens::{self, Permission, Scope};
use serde_json::json;

use super::{ApiServer, Client};
use support::eventually;
use support::program::TIMEOUT;

#[tokio::test]
async fn a_backend_adds_lists_and_revokes_customers_tokens_and_they_expire_by_the_databases_clock() {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&[]).await;
    let token = site.token(&["portal", "--allow", "tokens", "--expires-in", "2d"]).await;
    let api = Client { serve: &serve, token: &token };
    let add = async |body| api.send("POST /tokens", body).await;
    let first = add(json!({ "customer": "acme", "label": "ada" })).await.is(201);
    let second = add(json!({ "customer": "acme", "label": "ada", "is_read_only": true })).await.is(201);
    let longest = add(json!({ "customer": "globex", "expires_in_seconds": 366 * 86_400 })).await.is(201);
    let lives =
        "select string_agg((expires_at - created_at)::text, ' ') from postrider.api_tokens where customer = 'acme'";
    assert_eq!(site.sql(lives).await, "01:00:00 01:00:00");
    let listed = site.run(&["tokens", "list", "--json"]).await.json();
    assert_eq!((&listed[3]["permissions"], &listed[3]["expires_at"]), (&json!(["tokens"]), &longest["expires_at"]));

    let ids = [&first, &second, &longest].map(|added| added["id"].as_str().unwrap());
    assert_eq!(api.ids("/tokens?limit=2").await, ids);
    assert_eq!(api.ids("/tokens?customer=acme").await, ids[..2]);
    let [ada, reader] = [&first, &second].map(|added| Client { token: added["token"].as_str().unwrap(), ..api });
    let endpoint = json!({ "url": "https://acme.example.com/in" });
    assert_eq!(ada.send("POST /endpoints", endpoint.clone()).await.is(201)["customer"], "acme");
    reader.send("POST /endpoints", endpoint).await.refused(403, "read-only");
    let author = "select payload ->> 'by' from postrider.events where kind = 'receiver_added'";
    assert_eq!(site.sql(author).await, format!("token {}", first["name"].as_str().unwrap()));
    let stored = site
        .sql("select concat((select jsonb_agg(t) from postrider.api_tokens t), jsonb_agg(e)) from postrider.events e");
    let stored = stored.await;
    assert!(stored.contains("digest") && !support::reveals(&stored, &ada.token[20..]), "{stored}");
    assert_ne!(ada.token.len(), site.token(&["lasting"]).await.len());

    api.ask(&format!("DELETE /tokens/{}", ids[1])).await.is(204);
    reader.ask("GET /endpoints").await.refused(401, "revoked");
    let backends = site.sql("select id from postrider.api_tokens where name = 'lasting'").await;
    api.ask(&format!("DELETE /tokens/{backends}")).await.refused(404, "no such");

    let expire = |ago: &str| {
        format!("update postrider.api_tokens set expires_at = now() - interval '{ago}' where customer = 'acme'")
    };
    site.sql(&expire("0")).await;
    let refused = ada.ask("GET /endpoints").await.refused(401, "has expired");
    assert!(refused.head.contains("www-authenticate: bearer error=\"invalid_token\""), "{refused:?}");
    assert_eq!(api.ids("/tokens?").await, ids[2..]);
    // The token's name is free again, and a later token deletes those that expired long ago.
    site.token(&[first["name"].as_str().unwrap(), "--customer", "acme"]).await;
    site.sql(&expire("25 hours")).await;
    add(json!({ "customer": "globex" })).await.is(201);
    assert_eq!(site.sql("select count(*) from postrider.api_tokens where customer = 'acme'").await, "0");

    for (body, words) in [
        (json!({ "customer": "" }), "1 to 500 bytes"),
        (json!({ "customer": "postrider" }), "all customers"),
        (json!({ "customer": "acme", "expires_in_seconds": 0 }), "366 days"),
        (json!({ "customer": "acme", "label": "a\nb" }), "one line"),
        (json!({ "customer": "acme", "permissions": ["mail"] }), "unknown field"),
    ] {
        add(body).await.refused(422, words);
    }
    for limit in [&["--customer", "acme"][..], &["--read-only"]] {
        let added = site.run(&[&["tokens", "add", "other", "--allow", "mail"], limit].concat()).await;
        added.failed(2, &["no further permission"]);
    }
}

#[tokio::test]
async fn a_token_for_mail_only_sends_and_is_refused_at_every_other_route() {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&[]).await;
    let (token, full) =
        (site.token(&["mailer", "--allow", "mail"]).await, site.token(&["full", "--allow", "mail,tokens"]).await);
    let api = Client { serve: &serve, token: &token };
    api.send("POST /mail", json!({ "recipients": ["ada@rcpt.example"], "subject": "Hi", "text": "Hello" }))
        .await
        .is(202);
    api.send("POST /events", json!({})).await.refused(403, "lacks the permission `events`");
    let document = api.ask("GET /openapi.json").await.is(200);
    for (path, operations) in
        document["paths"].as_object().unwrap().iter().filter(|(path, _)| !["/mail", "/events"].contains(&path.as_str()))
    {
        for method in operations.as_object().unwrap().keys() {
            api.ask(&format!("{} {}", method.to_uppercase(), path.replace("{id}", "1")))
                .await
                .refused(403, "only sends");
        }
    }
    Client { token: &full, ..api }.ask("GET /endpoints").await.is(200);
    assert!(site.run(&["tokens", "list"]).await.ok().contains("send-only, mail"));

    let expiring = site.token(&["events", "--allow", "events", "--send-only", "--expires-in", "1h"]).await;
    for text in [&token, &expiring] {
        assert_eq!(text.strip_prefix("postrider_s_").map(str::len), Some(64));
        Client { token: &text.replacen("_s_", "_x_", 1), ..api }.ask("GET /endpoints").await.is(401);
    }
    site.run(&["tokens", "add", "other", "--send-only"]).await.failed(2, &["--allow"]);
    site.run(&["tokens", "add", "other", "--send-only", "--allow", "mail,tokens"])
        .await
        .failed(2, &["can have no other"]);
}

#[tokio::test]
async fn a_token_for_events_from_rust_only_sends_but_one_of_an_earlier_release_keeps_its_rights() {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&[]).await;
    let mut scope = Scope::default();
    scope.permissions = vec![Permission::Events];
    let by = Operator::new("kim").unwrap();
    let token = tokens::add(&mut site.database.connect().await, "events", &scope, &by).await.unwrap();
    Client { serve: &serve, token: &token }.ask("GET /endpoints").await.refused(403, "only sends");

    let earlier = site.token(&["earlier"]).await;
    site.sql("update postrider.api_tokens set permissions = '{events}' where name = 'earlier'").await;
    Client { serve: &serve, token: &earlier }.ask("GET /endpoints").await.is(200);
}

#[tokio::test]
async fn revoking_a_token_revokes_those_that_it_has_added_and_no_others() {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&[]).await;
    let status = async |token: &str| Client { serve: &serve, token }.ask("GET /endpoints").await.status;
    let by_hand = site.token(&["acme", "--customer", "acme"]).await;
    let mut sessions = Vec::new();
    for name in ["portal", "ada@rcpt.example", "moved", "portal-2"] {
        let token = site.token(&[name, "--allow", "tokens"]).await;
        let added = Client { serve: &serve, token: &token }.send("POST /tokens", json!({ "customer": "acme" })).await;
        sessions.push(added.is(201)["token"].as_str().unwrap().to_owned());
    }

    site.run(&["erase", "--address", "ada@rcpt.example", "--yes"]).await.ok();
    let erased = site.sql("select name from postrider.api_tokens where name like 'erased-%'").await;
    // A tenant's tokens are copied to another database without the backend's.
    site.sql("delete from postrider.api_tokens where name = 'moved'").await;

    for (name, session) in ["portal", &erased, "moved"].into_iter().zip(&sessions) {
        assert_eq!(status(session).await, 200, "{name}");
        let revoked = site.run(&["tokens", "revoke", name]).await;
        assert!(revoked.stderr.contains("revoked too: 1"), "{revoked:?}");
        assert_eq!(status(session).await, 401, "{name}");
    }
    assert_eq!([status(&by_hand).await, status(&sessions[3]).await], [200, 200]);
    site.run(&["tokens", "revoke", "portal"]).await.failed(3, &["no token has this name"]);

    for name in ["acme", "portal-2"] {
        site.run(&["tokens", "revoke", name]).await.ok();
    }
    assert_eq!([status(&sessions[3]).await, status("").await], [401, 404], "no token is left");
}

#[tokio::test]
async fn a_request_that_meets_the_revocation_of_its_token_adds_no_token() {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&[]).await;
    let token = site.token(&["portal", "--allow", "tokens"]).await;
    site.token(&["other"]).await;
    let mut revocation = site.database.pool().begin().await.unwrap();
    assert!(tokens::revoke(&mut revocation, "portal", &Operator::new("kim").unwrap()).await.unwrap());

    let commit = async {
        let waits = "select exists (select from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock')";
        eventually(TIMEOUT, "the request waits", async || site.database.scalar::<bool>(waits).await).await;
        revocation.commit().await.unwrap();
    };
    let portal = Client { serve: &serve, token: &token };
    let (answer, ()) = tokio::join!(portal.send("POST /tokens", json!({ "customer": "acme" })), commit);

    answer.refused(401, "revoked");
    assert_eq!(site.sql("select count(*) from postrider.api_tokens").await, "1");
}
