//! Stream management that a host mounts on its own pool.

use std::sync::Arc;

use async_trait::async_trait;
use postrider::channels::ssf::management::{AccessToken, AccessTokens, Management, TokenError, router};
use postrider::channels::ssf::{Poll, StreamKey};
use postrider::identity::ReferenceDirectory;
use postrider::keys::link_key::LinkKey;
use sqlx::postgres::PgPoolOptions;
use tokio::net::TcpListener;

use crate::ssf::fixture::{ISSUER, SsfFixture};
use support::http::Request;
use support::relay::Relay;

struct OfShop;

#[async_trait]
impl AccessTokens for OfShop {
    async fn check(&self, _: &str) -> Result<AccessToken, TokenError> {
        Ok(AccessToken::new("shop", "ssf.manage"))
    }
}

#[tokio::test]
async fn a_stalled_change_is_ended_and_repeated_and_the_hosts_session_keeps_its_settings() {
    let world = SsfFixture::new().await;
    let relay = Relay::start(&world.database.options()).await;
    let pool = PgPoolOptions::new().max_connections(1).connect_lazy_with(relay.options());
    let poll =
        Poll::new(Arc::new(ReferenceDirectory), ISSUER.into(), world.keys.clone(), world.secrets(), pool.clone());
    let key = StreamKey::new(&LinkKey::generate().unwrap());
    let site = router(Management::new(poll, ISSUER, Arc::new(OfShop), key).unwrap());
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move { axum::serve(listener, site).await.unwrap() });

    relay.lose_commits(1);
    let response = Request::new(address, "POST /ssf/stream").bearer_auth("any").body("{}").send().await;
    assert_eq!(response.status, 201, "{response:?}");
    assert!(relay.connections() > 1, "the server has ended the first session");
    let changed =
        sqlx::query_scalar("select name from pg_settings where source = 'session' and name !~ '^transaction_'");
    let changed: Vec<String> = changed.fetch_all(&pool).await.unwrap();
    assert_eq!(changed, [""; 0]);
}
