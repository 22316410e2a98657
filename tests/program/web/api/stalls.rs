//! Requests to the API and the admin page that stall just before their commit.

use serde_json::json;

use super::{ApiServer, Client};
use crate::web::admin::served;
use support::eventually;
use support::program::{Serve, TIMEOUT};
use support::relay::Relay;

#[tokio::test]
async fn the_server_ends_a_stalled_request_within_a_second_and_the_request_starts_over() {
    let site = ApiServer::new().await;
    let relay = Relay::start(&site.database.options()).await;
    let (url, dns) = (relay.url(), site.dns.address().to_string());
    let flags = ["--database-url", &url, "--webhook-key", &site.key, "--name-server", &dns, "--send", "off"];
    let (serve, token) = (Serve::start(&site.scratch, &flags).await, site.token(&["operator"]).await);
    let api = Client { serve: &serve, token: &token };
    api.add("/endpoints", json!({ "customer": "acme", "url": "https://acme.example.com/in" })).await;
    let (id, (cookie, form_token)) = (site.send("acme").await, served::token(&serve, &[]).await);
    site.sql(
        "alter table postrider.events add silence interval;
         alter table postrider.events alter silence set default current_setting('idle_in_transaction_session_timeout')::interval",
    )
    .await;
    let post = async |path: &str, fields: &str| {
        let form = format!("token={form_token}{fields}");
        let (status, _, page) =
            served::send(&serve, &format!("POST /admin{path}"), &[("Cookie", &cookie)], &form).await;
        assert!([200, 303].contains(&status), "{page}");
    };

    relay.lose_commits(1);
    api.ask(&format!("POST /deliveries/{id}/cancel")).await.is(200);
    relay.lose_commits(1);
    post(&format!("/deliveries/{id}/retry"), "").await;
    let asked = serve.get(&format!("/admin/confirm?act=cancel-selected&id={id}")).await.2;
    relay.lose_commits(1);
    post("/operations", &format!("&plan={}", served::plan_in(&asked))).await;

    let acts = "select string_agg(kind, ' ' order by kind collate \"C\") from postrider.events where silence between '1ms' and '999ms'";
    let expected = "deliveries_cancelled delivery_cancelled delivery_retried";
    eventually(TIMEOUT, "each act is done once", async || site.sql(acts).await == expected).await;
}

/// The endpoint's name has no address, so each test message is cancelled. The first cancel of each request is cut off.
#[tokio::test]
async fn a_test_message_is_recorded_once_although_its_cancel_stalls() {
    let site = ApiServer::new().await;
    let (serve, token) = (site.serve(&[]).await, site.token(&["operator"]).await);
    let api = Client { serve: &serve, token: &token };
    api.add("/endpoints", json!({ "customer": "acme", "url": "https://acme.example.com/in" })).await;
    let id = site.sql("select id from postrider.webhook_endpoints").await;
    site.sql(
        "create sequence public.cancels;
         create function public.stall() returns trigger language plpgsql security definer as $$ begin
             if nextval('public.cancels') = 1 then raise sqlstate '25P03'; end if; return new;
         end $$;
         create trigger stall before insert on postrider.events
            for each row when (new.kind = 'delivery_cancelled') execute function public.stall()",
    )
    .await;
    let recorded =
        async || site.sql("select count(*), setval('public.cancels', 1, false) from postrider.deliveries").await;

    api.ask(&format!("POST /endpoints/{id}/test")).await;
    let after_api = recorded().await;
    let (cookie, form_token) = served::token(&serve, &[]).await;
    let form = format!("token={form_token}&owner={id}&act=test");
    served::send(&serve, "POST /admin/channels/webhook", &[("Cookie", &cookie)], &form).await;
    let after_page = recorded().await;
    let done = site.run(&["webhooks", "test", &id]).await;
    let repeats_cancel = done.stderr.contains("repeating that");
    assert_eq!((&*after_api, &*after_page, &*recorded().await, repeats_cancel), ("1", "2", "3", true), "{done:?}");
}
