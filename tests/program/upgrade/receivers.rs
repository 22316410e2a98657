//! An HTTPS server on loopback that plays every receiver: clients, streams and SCIM destinations.

use axum::http::{Method, StatusCode};
use postrider::local::ca::Ca;
use postrider::local::https::{Answer, Receiver, Request};
use serde_json::{Value, json};

/// How receivers below `/busy` and `/refusing` answer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Mood {
    /// They answer 503 and 400.
    Ill,
    /// They answer as all other paths do.
    Well,
}

/// Stops when dropped.
pub struct Receivers(Receiver);

impl Receivers {
    pub async fn start(ca: &Ca, mood: Mood) -> Self {
        Self(Receiver::start(ca.certify(&["127.0.0.1"]), move |request, _| answer(mood, request)).await.unwrap())
    }

    pub const fn port(&self) -> u16 {
        self.0.address().port()
    }

    pub fn url(&self, path: &str) -> String {
        self.0.url(path)
    }

    pub fn requests_to(&self, path: &str) -> Vec<Request> {
        self.0.requests().into_iter().filter(|request| request.uri.path() == path).collect()
    }

    /// Method and path of each request so far.
    pub fn seen(&self) -> Vec<String> {
        self.0.requests().iter().map(|request| format!("{} {}", request.method, request.uri.path())).collect()
    }
}

fn answer(mood: Mood, request: &Request) -> Answer {
    match request.uri.path() {
        path if mood == Mood::Ill && path.starts_with("/busy") => Answer::with(StatusCode::SERVICE_UNAVAILABLE),
        path if mood == Mood::Ill && path.starts_with("/refusing") => Answer::with(StatusCode::BAD_REQUEST),
        path if path.contains("/scim/") => scim(path, request),
        _ => Answer::with(StatusCode::ACCEPTED),
    }
}

/// Answers as a SCIM destination that is empty, supports PATCH, and uses the `externalId` as the resource's id.
fn scim(path: &str, request: &Request) -> Answer {
    let json_with = |status: StatusCode, body: Value| Answer::with((status, body.to_string()));
    match request.method {
        Method::GET if path.ends_with("/ServiceProviderConfig") => {
            json_with(StatusCode::OK, json!({ "patch": { "supported": true } }))
        }
        Method::GET => json_with(StatusCode::OK, json!({ "totalResults": 0, "Resources": [] })),
        Method::POST => {
            let created: Value = serde_json::from_slice(&request.body).unwrap();
            json_with(StatusCode::CREATED, json!({ "id": created["externalId"], "meta": { "version": "W/\"1\"" } }))
        }
        _ => Answer::with(StatusCode::NO_CONTENT),
    }
}
