//! Relying parties that treat logout tokens as the code of two common ones does. Each rule names its source.

use std::collections::HashSet;
use std::sync::{Arc, Mutex};

use chrono::Utc;
use jsonwebtoken::jwk::JwkSet;
use jsonwebtoken::{Algorithm, DecodingKey};
use postrider::identity::SessionId;
use serde_json::Value;

use crate::logout::fixture::{ISSUER, token_of};
use support::outbound::{Ca, Receiver, Step, http};

const EVENT: &str = "http://schemas.openid.net/event/backchannel-logout";

/// The product whose rules apply.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Product {
    /// github.com/spring-projects/spring-security, package `config.annotation.web.configurers.oauth2.client`.
    SpringSecurity,
    /// A release of Spring Security from before July 2024, when issue 15003 was fixed.
    OldSpringSecurity,
    /// github.com/OpenIDC/mod_auth_openidc, `oidc_logout_backchannel` in `src/handle/logout.c`.
    ModAuthOpenidc,
}

#[derive(Default)]
struct State {
    sessions: HashSet<String>,
    seen_jtis: HashSet<String>,
    answers_to_lose: usize,
    logouts_to_fail: usize,
}

/// Serves until it is dropped.
pub struct RelyingParty {
    pub receiver: Receiver,
    state: Arc<Mutex<State>>,
}

impl RelyingParty {
    /// `jwks` is the issuer's key set.
    pub async fn start(product: Product, id: &'static str, ca: &Ca, jwks: Value) -> Self {
        let state = Arc::new(Mutex::new(State::default()));
        let shared = Arc::clone(&state);
        let answer = Step::Answer(Arc::new(move |request| {
            let mut state = shared.lock().unwrap();
            let status = state.process(product, id, &jwks, request);
            match state.answers_to_lose.checked_sub(1) {
                Some(left) => {
                    state.answers_to_lose = left;
                    None
                }
                None => Some(http(status, &["Content-Length: 0"], "")),
            }
        }));
        Self { receiver: Receiver::start(ca.certify(&["127.0.0.1"]), vec![answer]).await, state }
    }

    pub fn sign_in(&self, session: SessionId) {
        self.state.lock().unwrap().sessions.insert(session.0.to_string());
    }

    pub fn is_signed_in(&self, session: SessionId) -> bool {
        self.state.lock().unwrap().sessions.contains(&session.0.to_string())
    }

    /// Processes the next request and closes the connection without an answer.
    pub fn lose_an_answer(&self) {
        self.state.lock().unwrap().answers_to_lose += 1;
    }

    /// Cannot end the session at the next request.
    pub fn fail_a_logout(&self) {
        self.state.lock().unwrap().logouts_to_fail += 1;
    }
}

impl State {
    fn process(&mut self, product: Product, id: &str, jwks: &Value, request: &str) -> &'static str {
        const REFUSED: &str = "400 Bad Request";
        let (header, claims) = token_of(request);
        let sid = claims["sid"].as_str().or(claims["sub"].as_str()).unwrap_or_default();
        match product {
            Product::SpringSecurity | Product::OldSpringSecurity => {
                // OidcBackChannelLogoutFilter answers 400 to every token that the provider does not accept.
                if !spring_accepts(product, id, &header, &claims) || !is_signed(request, &header, jwks) {
                    return REFUSED;
                }
                // OidcBackChannelLogoutHandler keeps a session that it could not end, and answers 400 `partial_logout`. It
                // remembers no jti, and a session that is gone is no error.
                if let Some(left) = self.logouts_to_fail.checked_sub(1) {
                    self.logouts_to_fail = left;
                    return REFUSED;
                }
            }
            Product::ModAuthOpenidc => {
                let recent = claims["iat"].as_i64().is_some_and(|iat| (Utc::now().timestamp() - iat).abs() <= 600);
                let is_sound = claims["iss"] == ISSUER && claims["aud"] == id && recent;
                let is_logout = claims["events"][EVENT].is_object() && claims["nonce"].is_null() && !sid.is_empty();
                if !is_sound || !is_logout || !is_signed(request, &header, jwks) {
                    return REFUSED;
                }
                // It notes the jti before it ends the session. A session that is gone is no error.
                if !self.seen_jtis.insert(claims["jti"].to_string()) {
                    return REFUSED;
                }
            }
        }
        self.sessions.remove(sid);
        "200 OK"
    }
}

/// OidcBackChannelLogoutAuthenticationProvider and OidcBackChannelLogoutTokenValidator.
fn spring_accepts(product: Product, id: &str, header: &Value, claims: &Value) -> bool {
    let typ = header.get("typ").and_then(Value::as_str);
    let accepts_typ =
        matches!(typ, None | Some("JWT")) || product == Product::SpringSecurity && typ == Some("logout+jwt");
    // NimbusJwtDecoder accepts RS256 only, unless it is given other algorithms, and here it is not.
    let accepts_algorithm = header["alg"] == "RS256";
    let in_time = claims["exp"].as_i64().is_none_or(|exp| exp + 60 > Utc::now().timestamp());
    let present = |name: &str| !claims[name].is_null();
    accepts_typ
        && accepts_algorithm
        && in_time
        && claims["iss"] == ISSUER
        && (claims["aud"] == id)
        && !claims["events"][EVENT].is_null()
        && present("iat")
        && present("jti")
        && (present("sub") || present("sid"))
        && !present("nonce")
}

/// Both find the key by `kid` in the issuer's key set, and refuse a token whose key is not there.
fn is_signed(request: &str, header: &Value, jwks: &Value) -> bool {
    let set: JwkSet = serde_json::from_value(jwks.clone()).unwrap();
    let Some(jwk) = set.find(header["kid"].as_str().unwrap()) else { return false };
    let token = request.rsplit_once("logout_token=").unwrap().1;
    let (message, signature) = token.rsplit_once('.').unwrap();
    let algorithm = match header["alg"].as_str().unwrap() {
        "RS256" => Algorithm::RS256,
        "ES256" => Algorithm::ES256,
        other => panic!("{other}"),
    };
    let key = DecodingKey::from_jwk(jwk).unwrap();
    jsonwebtoken::crypto::verify(signature, message.as_bytes(), &key, algorithm).unwrap()
}
