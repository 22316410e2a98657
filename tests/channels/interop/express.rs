//! An Express application for one test, which express-openid-connect makes a relying party of an OpenID Provider.

use postrider::keys::signing::SigningAlgorithm;
use serde_json::json;

use crate::interop::fixture::{PROTECTED, RelyingParty};
use crate::interop::provider::{CLIENT_ID, CLIENT_SECRET};
use support::node::Application;
use support::outbound::Ca;

pub struct Express(Application);

impl RelyingParty for Express {
    async fn start(ca: &Ca, issuer: &str, algorithm: SigningAlgorithm) -> Self {
        let settings = json!({
            "issuer": issuer,
            "clientId": CLIENT_ID,
            "clientSecret": CLIENT_SECRET,
            "algorithm": algorithm,
            "page": PROTECTED,
        });
        Self(Application::start("relying_party.cjs", ca, settings))
    }

    fn url(&self, path: &str) -> String {
        self.0.url(path)
    }

    fn backchannel_logout_uri(&self) -> String {
        self.url("/backchannel-logout")
    }
}
