//! The routes that a host mounts: closed by default, and current after a reload.

use argon2::PasswordHasher;
use axum::Router;
use postrider::{Key, Postrider};
use postrider_actors::laws::wishes;
use tokio::net::TcpListener;

use super::{no_channel, secret, sign, with_own_channel};
use crate::queue::harness::Wished;
use support::http::Request;
use support::program::{Serve, TIMEOUT, run};
use support::{TempDirExt, eventually, temp_dir};

const PREFIXES: [&str; 3] = ["", "/post", "/tenants/7"];

/// Serves all routes below each of [`PREFIXES`], and returns the address.
async fn mounted(post: &Postrider) -> String {
    let groups = [post.metrics_routes(), post.admin_routes(), post.api_routes(), post.receiver_routes()];
    let all: Router = groups.into_iter().fold(post.health_routes(), Router::merge);
    let app = Router::new().fallback(async || "the host's page").merge(all.clone());
    let app = app.nest("/post", all.clone()).nest("/tenants/{tenant}", all);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(axum::serve(listener, app).into_future());
    address
}

async fn get(address: &str, path: &str) -> (u16, String, String) {
    Serve::get_from(address, path).await.unwrap()
}

#[tokio::test]
async fn the_health_answers_for_other_frameworks_are_those_of_the_routes() {
    let (database, (settings, _dns)) = (support::database().await, no_channel().await);
    let post = with_own_channel(&settings, &database).start().await.unwrap();
    let address = mounted(&post).await;
    post.shut_down().await;
    for (name, query, status) in
        [("live", "", 200), ("ready", "", 503), ("ready", "a&verbose", 503), ("actors", "", 200)]
    {
        let (answer, routed) =
            (post.health_answer(name, query), get(&address, &format!("/health/{name}?{query}")).await);
        assert_eq!((answer.status, routed.0), (status, status));
        assert!(routed.1.contains(answer.content_type) && (name == "actors" || answer.body == routed.2), "{routed:?}");
    }
    assert_eq!(post.health_answer("well", "").status, 404);
}

#[tokio::test]
async fn the_admin_page_and_the_api_are_closed_until_they_have_logins() {
    let (database, scratch, (mut settings, _dns)) = (support::database().await, temp_dir(), no_channel().await);
    settings.listen = Some("127.0.0.1:0".parse().unwrap());
    let post = with_own_channel(&settings, &database).start().await.unwrap();
    let (host, own) = (mounted(&post).await, post.address().unwrap().to_string());
    for address in [&host, &own] {
        assert_eq!(get(address, "/health/live").await.0, 200);
        for path in ["/admin", "/admin/", "/admin/login", "/api/v1/deliveries", "/metrics"] {
            assert_eq!(get(address, path).await.0, 404, "{path}");
        }
    }
    assert_eq!(get(&host, "/elsewhere").await.2, "the host's page");

    let hash = argon2::Argon2::default().hash_password_with_salt(b"a long password", &[7; 16]).unwrap();
    std::fs::write(scratch.join("logins"), format!("ada:operator:{hash}\n")).unwrap();
    settings.admin_credentials = Some(scratch.join("logins"));
    run(&["tokens", "add", "portal", "--database-url", &database.url()]).await.ok();
    post.reload(settings).await.unwrap();
    for (address, prefix) in [(&own, ""), (&host, ""), (&host, "/post")] {
        assert_eq!(get(address, &format!("{prefix}/api/v1/deliveries")).await.0, 401);
        let (_, head, _) = get(address, &format!("{prefix}/admin")).await;
        assert!(head.contains(&format!("location: {prefix}/admin/login?")), "{head}");
        assert_eq!(get(address, &format!("{prefix}/admin/login")).await.0, 200);
    }
    post.shut_down().await;
    assert!(Serve::get_from(&own, "/health/live").await.is_none());
}

#[tokio::test]
async fn mounted_routes_follow_a_reload_and_a_failed_one_changes_nothing() {
    let (database, (mut settings, _dns)) = (support::database().await, no_channel().await);
    let post = with_own_channel(&settings, &database).start().await.unwrap();
    let (host, first_actors) = (mounted(&post).await, post.subsystem());
    assert_eq!(post.address(), None);
    assert_eq!(get(&host, "/jwks.json").await.2, r#"{"keys":[]}"#);
    assert_eq!(get(&host, "/unsubscribe/token").await.0, 404);

    let kid = sign(&mut settings);
    settings.link_keys = vec![Key::text(secret())];
    post.reload(settings.clone()).await.unwrap();
    tokio::time::timeout(TIMEOUT, first_actors.ended()).await.unwrap();

    sign(&mut settings);
    settings.webhook_key = vec![Key::text("short")];
    let failure = post.reload(settings).await.unwrap_err().to_string();
    assert!(failure.contains("Settings.webhook_key"), "{failure}");

    for prefix in PREFIXES {
        assert!(get(&host, &format!("{prefix}/jwks.json")).await.2.contains(&kid));
        assert_eq!(get(&host, &format!("{prefix}/unsubscribe/token")).await.0, 200, "{prefix}");
        eventually(TIMEOUT, "ready", async || get(&host, &format!("{prefix}/health/ready")).await.0 == 200).await;
    }
    post.shut_down().await;
    assert_eq!(get(&host, "/health/ready").await.0, 503);
}

#[tokio::test]
async fn a_path_parameter_is_read_below_any_prefix() {
    let (database, (settings, _dns)) = (support::database().await, no_channel().await);
    let token = run(&["tokens", "add", "portal", "--database-url", &database.url()]).await.ok();
    let post = with_own_channel(&settings, &database).start().await.unwrap();
    let recorded = post.recorder().record(&mut database.connect().await, &Wished(wishes(1, None))).await.unwrap();
    let (host, id, token) = (mounted(&post).await, recorded.deliveries[0], token.trim());
    for prefix in PREFIXES {
        let response =
            Request::new(&host, &format!("GET {prefix}/api/v1/deliveries/{id}")).bearer_auth(token).send().await;
        assert!(response.status == 200 && response.body.contains(&id.to_string()), "{prefix}: {response:?}");
    }
    post.shut_down().await;
}

/// The listener is on this machine whatever the setting says.
#[tokio::test]
async fn on_all_addresses_the_admin_page_starts_with_links_but_not_open() {
    let (database, (mut settings, _dns)) = (support::database().await, no_channel().await);
    let start = async |settings: &postrider::Settings| {
        let builder = with_own_channel(settings, &database).listener(TcpListener::bind("127.0.0.1:0").await.unwrap());
        builder.local_operator(postrider::queue::Operator::new("ada")).start().await
    };

    settings.listen = Some("0.0.0.0:0".parse().unwrap());
    let post = start(&settings).await.unwrap();
    assert_eq!(get(&post.address().unwrap().to_string(), "/admin").await.0, 303);
    post.shut_down().await;

    postrider::internal::settings::admin_page::open(&mut settings);
    assert!(start(&settings).await.err().unwrap().to_string().contains("without authentication"));
}

/// As in `serve`, but the port is on this machine whatever the setting says.
#[tokio::test]
async fn a_reload_judges_the_admin_page_by_the_address_of_the_start() {
    let (database, (mut settings, _dns)) = (support::database().await, no_channel().await);
    (settings.listen, settings.admin_page) = (Some("0.0.0.0:0".parse().unwrap()), false);
    let builder = with_own_channel(&settings, &database).listener(TcpListener::bind("127.0.0.1:0").await.unwrap());
    let post = builder.local_operator(postrider::queue::Operator::new("ada")).start().await.unwrap();
    settings.listen = Some("127.0.0.1:0".parse().unwrap());
    postrider::internal::settings::admin_page::open(&mut settings);
    let failure = post.reload(settings).await.unwrap_err().to_string();
    for part in ["without authentication", "admin accounts", "turn the page off"] {
        assert!(failure.contains(part), "{failure}");
    }
    post.shut_down().await;
}
