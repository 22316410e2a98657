//! oidc-provider judges the request for a token, and Nodemailer's smtp-server the login.

use postrider::local::ca::Ca;
use serde_json::json;

use super::mocks::{ENCODED_SECRET, SECRET};
use crate::channels::mail::relays::api::service::Service;
use support::node::Application;
use support::program::TIMEOUT;
use support::{TempDirExt, eventually, temp_dir};

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn a_real_issuers_token_logs_in_at_a_real_relay() {
    let ca = Ca::new();
    let scratch = temp_dir();
    let port_file = scratch.arg("port");
    let relay_identity = ca.certify(&["127.0.0.1"]).to_pem();
    let settings = json!({ "secret": SECRET, "relayIdentity": relay_identity, "portFile": port_file });
    let issuer = Application::start("token_issuer.cjs", &ca, settings);
    let port = || std::fs::read_to_string(&port_file).unwrap_or_default();
    eventually(TIMEOUT, "the relay listens", async || !port().is_empty()).await;

    for (secret, scope, expected) in [
        ("wrong", "send", "1 pending token_refused"),
        (ENCODED_SECRET, "read", "1 pending 535"),
        (ENCODED_SECRET, "read%20send", "1 succeeded"),
    ] {
        let options = format!("token-url={}&client-id=mill&scope={scope}", issuer.url("/token"));
        let url = format!("smtp://post%40mill.example:{secret}@127.0.0.1:{}?{options}", port());
        let service = Service::trusting(&ca, &url, &[]).await;
        service.record("reset", 1, false).await;
        service.wait_for(expected).await;
    }
}
