//! A mock of Okta's receiver of security events, and the settings that it accepts.
//!
//! It enforces what Okta documents: operation `publishSecurityEventTokens` of the Okta Management API, in the repository
//! okta/okta-management-openapi-spec (dist/current/management-minimal.yaml, commit fdda229e), shown at
//! <https://developer.okta.com/docs/api/openapi/okta-management/management/tags/ssfsecurityeventtoken>. Each rule names
//! its schema there.

use std::sync::{Arc, Mutex};

use jsonwebtoken::jwk::JwkSet;
use jsonwebtoken::{Algorithm, DecodingKey, Validation, decode, decode_header};
use postrider::channels::ssf::SubjectClaim;
use postrider::identity::directory::StreamDelivery;
use postrider::identity::{disable_account, request_stream_verification};
use serde_json::{Value, json};

use crate::ssf::fixture::{ISSUER, SsfFixture};
use support::outbound::{Receiver, Step, http};

const AUDIENCE: &str = "https://example.okta.com";
const PATH: &str = "/security/api/v1/security-events";
const SESSION_REVOKED: &str = "https://schemas.openid.net/secevent/caep/event-type/session-revoked";

/// `SecurityEventTokenRequestJwtEvents`: the types that Okta takes, with the members that each requires.
const EVENTS: [(&str, &[&str]); 6] = [
    (SESSION_REVOKED, &["event_timestamp", "subject"]),
    (
        "https://schemas.openid.net/secevent/caep/event-type/device-compliance-change",
        &["event_timestamp", "subject", "current_status", "previous_status"],
    ),
    ("https://schemas.openid.net/secevent/risc/event-type/identifier-changed", &["event_timestamp", "subject"]),
    (
        "https://schemas.okta.com/secevent/okta/event-type/device-risk-change",
        &["event_timestamp", "subject", "current_level", "previous_level"],
    ),
    (
        "https://schemas.okta.com/secevent/okta/event-type/user-risk-change",
        &["event_timestamp", "subject", "current_level", "previous_level"],
    ),
    (
        "https://schemas.okta.com/secevent/okta/event-type/ip-change",
        &["event_timestamp", "subject", "current_ip_address", "previous_ip_address"],
    ),
];

/// An Okta organisation that knows the transmitter by its issuer and key set (`SecurityEventsProviderRequest`).
struct Okta {
    jwks: JwkSet,
    /// The person and the type of each accepted event.
    accepted: Mutex<Vec<(Value, String)>>,
}

impl Okta {
    fn answer(&self, request: &str) -> Vec<u8> {
        match self.take(request) {
            Ok(events) => {
                self.accepted.lock().unwrap().extend(events);
                http("202 Accepted", &["Content-Length: 0"], "")
            }
            // `SecurityEventTokenError`
            Err((err, description)) => {
                let body = json!({ "err": err, "description": description }).to_string();
                let length = format!("Content-Length: {}", body.len());
                http("400 Bad Request", &["Content-Type: application/json", &length], &body)
            }
        }
    }

    fn take(&self, request: &str) -> Result<Vec<(Value, String)>, (&'static str, String)> {
        let invalid = |what: &str| ("invalid_request", what.to_owned());
        let (head, token) = request.split_once("\r\n\r\n").unwrap();
        let has_type = head.lines().any(|line| line == "content-type: application/secevent+jwt");
        if !head.starts_with(&format!("POST {PATH} ")) || !has_type {
            return Err(invalid("the request"));
        }
        // `SecurityEventTokenRequestJwtHeader`: kid, typ and alg are required.
        let header = decode_header(token).map_err(|_| invalid("the header"))?;
        if header.typ.as_deref() != Some("secevent+jwt") {
            return Err(invalid("typ"));
        }
        let key = header.kid.and_then(|kid| self.jwks.find(&kid).cloned()).ok_or(("invalid_key", "kid".to_owned()))?;
        let mut validation = Validation::new(Algorithm::RS256);
        validation.required_spec_claims.clear();
        (validation.validate_exp, validation.validate_aud) = (false, false);
        let key = DecodingKey::from_jwk(&key).unwrap();
        let token = decode::<Value>(token, &key, &validation);
        let claims = token.map_err(|error| ("authentication_failed", error.to_string()))?.claims;
        // `SecurityEventTokenRequestJwtBody`: iss, aud, jti, iat and events are required; aud is a string.
        if claims["iss"] != ISSUER {
            return Err(("invalid_issuer", "iss".to_owned()));
        }
        if claims["aud"] != AUDIENCE {
            return Err(("invalid_audience", "aud".to_owned()));
        }
        let events = claims["events"].as_object().filter(|events| !events.is_empty()).ok_or(invalid("events"))?;
        if !claims["jti"].is_string() || !claims["iat"].is_i64() {
            return Err(invalid("jti or iat"));
        }
        events.iter().map(|(uri, event)| Ok((user(uri, event)?, uri.clone()))).collect()
    }
}

/// The person that an event is about.
fn user(uri: &str, event: &Value) -> Result<Value, (&'static str, String)> {
    let invalid = |what: &str| ("invalid_request", format!("'events.{uri}.{what}': The field cannot be left blank"));
    let (_, required) = EVENTS.iter().find(|(known, _)| *known == uri).ok_or(invalid(""))?;
    if let Some(missing) = required.iter().find(|member| event.get(member).is_none()) {
        return Err(invalid(missing));
    }
    // `CaepSessionRevokedEvent`: "Either reason_admin or reason_user is required."
    if uri == SESSION_REVOKED && event.get("reason_admin").or(event.get("reason_user")).is_none() {
        return Err(invalid("reasonAdmin"));
    }
    // `SecurityEventSubject` has the members user and device, each a subject identifier.
    let user = event["subject"].get("user").filter(|user| user["format"].is_string()).ok_or(invalid("subject.user"))?;
    Ok(user.clone())
}

/// A stream that asks for everything, so that Okta refuses some of it.
#[tokio::test(flavor = "multi_thread")]
async fn okta_accepts_session_revoked_and_a_token_that_it_refuses_stops_nothing_else() {
    let world = SsfFixture::new().await;
    let jwks = serde_json::from_value(world.keys.jwks()).unwrap();
    let okta = Arc::new(Okta { jwks, accepted: Mutex::default() });
    let answering = Arc::clone(&okta);
    let answer = Step::Answer(Arc::new(move |request| Some(answering.answer(request))));
    let receiver: Receiver = world.receiver(vec![vec![answer]]).await;
    let endpoint = format!("https://127.0.0.1:{}{PATH}", receiver.port());
    let push = StreamDelivery::Push { endpoint };
    let stream = world.telling_all(AUDIENCE, push, SubjectClaim::SubjectUser).await;
    let (ada, ben) = (world.person("ada").await, world.person("ben").await);
    let mut connection = world.database.connect().await;
    let recorder = world.recorder();
    world.sign_out_of(ada).await;
    disable_account(&mut connection, &recorder, ada, None).await.unwrap().committed();
    world.sign_out_of(ada).await;
    request_stream_verification(&mut connection, &recorder, stream, None).await.unwrap().committed();
    world.sign_out_of(ben).await;
    let subsystem = world.start().await;
    let refused = ("failed", Some("invalid_request"));
    let well = ("succeeded", None);
    world.come_to(stream, &[well, refused, well, refused, well]).await;
    subsystem.shut_down().await;
    let of = |name: &str| {
        let email = json!({ "format": "email", "email": format!("{name}@example.com") });
        (email, SESSION_REVOKED.to_owned())
    };
    assert_eq!(*okta.accepted.lock().unwrap(), [of("ada"), of("ada"), of("ben")]);
}
