//! Makes one call of a customer with its token or with its handle, and gives both results the same form.

use std::net::SocketAddr;

use postrider::channels::webhook::{EndpointDetails, EndpointId, EndpointSettings};
use postrider::queue::{Filter, Period};
use postrider::receivers::{Change, Listed, Tested};
use postrider::send::DeliveryId;
use postrider::{Customer, CustomerError};
use serde_json::{Value, json};

use support::http::Request;

/// Settings are in the API's JSON.
#[derive(Debug, Clone)]
pub enum Call {
    Add(Value),
    List,
    Get(EndpointId),
    Change(EndpointId, Value),
    Redirect(EndpointId),
    Hold(EndpointId),
    Release(EndpointId),
    Remove(EndpointId),
    Test(EndpointId),
    Secret(EndpointId),
    Rotate(EndpointId),
    Replay(EndpointId),
    Deliveries(Option<EndpointId>),
    Payload(DeliveryId),
    /// The API has one route that retries, and one that copies. The handle has `resend` for both.
    Retry(DeliveryId),
    SendAgain(DeliveryId),
    Cancel(DeliveryId),
}

/// The data that the customer gets, or the status and the text of a refusal.
pub type Outcome = Result<Value, (u16, String)>;

pub enum Interface {
    Token { address: SocketAddr, token: String },
    Handle(Customer),
}

impl Interface {
    pub async fn call(&self, call: &Call) -> Outcome {
        match self {
            Self::Token { address, token } => with_token(*address, token, call).await,
            Self::Handle(customer) => with_handle(customer, call).await.map_err(|error| {
                let status = match error {
                    CustomerError::NotFound => 404,
                    CustomerError::Forbidden(_) => 403,
                    CustomerError::Conflict(_) => 409,
                    CustomerError::Invalid(_) => 422,
                    _ => panic!("{call:?}: {error:?}"),
                };
                (status, error.to_string())
            }),
        }
    }
}

async fn with_token(address: SocketAddr, token: &str, call: &Call) -> Outcome {
    let request = match call {
        Call::Add(_) => "POST /endpoints".to_owned(),
        Call::List => "GET /endpoints".to_owned(),
        Call::Get(id) => format!("GET /endpoints/{id}"),
        Call::Change(id, _) => format!("PATCH /endpoints/{id}"),
        Call::Redirect(id) => format!("PATCH /endpoints/{id}?redirect_waiting=true"),
        Call::Hold(id) => format!("POST /endpoints/{id}/hold"),
        Call::Release(id) => format!("POST /endpoints/{id}/release"),
        Call::Remove(id) => format!("DELETE /endpoints/{id}"),
        Call::Test(id) => format!("POST /endpoints/{id}/test"),
        Call::Secret(id) => format!("GET /endpoints/{id}/secret"),
        Call::Rotate(id) => format!("POST /endpoints/{id}/rotate"),
        Call::Replay(id) => format!("POST /endpoints/{id}/replay"),
        Call::Deliveries(None) => "GET /deliveries".to_owned(),
        Call::Deliveries(Some(id)) => format!("GET /endpoints/{id}/deliveries"),
        Call::Payload(id) => format!("GET /deliveries/{id}"),
        Call::Retry(id) => format!("POST /deliveries/{id}/retry"),
        Call::SendAgain(id) => format!("POST /deliveries/{id}/send-again"),
        Call::Cancel(id) => format!("POST /deliveries/{id}/cancel"),
    };
    let body = match call {
        Call::Add(settings) | Call::Change(_, settings) => settings.clone(),
        Call::Replay(_) => json!({ "since": "2020-01-01" }),
        _ => json!({}),
    };
    let request = Request::new(address, &request.replacen(' ', " /api/v1", 1)).bearer_auth(token);
    let response = request.header("Content-Type", "application/json").body(&body.to_string()).send().await;
    let json = response.json();
    if response.status >= 300 {
        return Err((response.status, json["detail"].as_str().unwrap().to_owned()));
    }
    let endpoint = |shown: &Value| json!([shown["url"], shown["hold_kind"], shown["held_by"]]);
    let items = || json["items"].as_array().unwrap().iter();
    Ok(match call {
        Call::List => items().map(endpoint).collect(),
        Call::Get(_) => endpoint(&json),
        Call::Test(_) => json["accepted"].clone(),
        Call::Secret(_) | Call::Rotate(_) => json["secret"].clone(),
        Call::Replay(_) => json["messages"].clone(),
        Call::Deliveries(_) => items().map(|delivery| delivery["reference"].clone()).collect(),
        Call::Payload(_) => json["payload"]["data"].clone(),
        Call::Retry(id) | Call::SendAgain(id) => same_or_new(json["id"] == id.to_string()),
        _ => Value::Null,
    })
}

async fn with_handle(customer: &Customer, call: &Call) -> Result<Value, CustomerError> {
    let endpoint = |listed: Listed<EndpointDetails>| {
        json!([listed.receiver.url, listed.hold_kind, listed.held_by.or(listed.details.endpoint.held_by)])
    };
    let nothing = |()| Value::Null;
    match call.clone() {
        Call::Add(given) => customer.add(given["url"].as_str().unwrap(), settings(&given)).await.map(drop).map(nothing),
        Call::List => Ok(customer.list().await?.into_iter().map(endpoint).collect()),
        Call::Get(id) => customer.get(id).await.map(endpoint),
        Call::Change(id, given) => {
            let mut change = Change::default();
            change.url = given["url"].as_str().map(str::to_owned);
            change.settings = settings(&given);
            customer.change(id, change).await.map(drop).map(nothing)
        }
        Call::Redirect(id) => {
            let mut change = Change::default();
            change.redirect_waiting = true;
            customer.change(id, change).await.map(drop).map(nothing)
        }
        Call::Hold(id) => customer.hold(id).await.map(nothing),
        Call::Release(id) => customer.release(id).await.map(nothing),
        Call::Remove(id) => customer.remove(id).await.map(nothing),
        Call::Test(id) => Ok(match customer.test(id).await? {
            Tested::NotSent => Value::Null,
            tested => json!(tested == Tested::Accepted),
        }),
        Call::Secret(id) => Ok(customer.secret(id).await?.to_text().into()),
        Call::Rotate(id) => Ok(customer.rotate(id).await?.to_text().into()),
        Call::Replay(id) => Ok(customer.replay(id, Period::default()).await?.into()),
        Call::Deliveries(id) => {
            let filter = Filter { owner: id.map(|id| id.to_string()), ..Filter::default() };
            Ok(customer.deliveries(&filter, None, 50).await?.rows.iter().map(|row| json!(row.reference())).collect())
        }
        Call::Payload(id) => Ok(customer.payload(id).await?.parse::<Value>().unwrap()["data"].take()),
        Call::Retry(id) | Call::SendAgain(id) => Ok(same_or_new(customer.resend(id).await? == id)),
        Call::Cancel(id) => customer.cancel(id).await.map(nothing),
    }
}

fn same_or_new(is_same: bool) -> Value {
    json!(if is_same { "same id" } else { "new id" })
}

fn settings(given: &Value) -> EndpointSettings {
    let mut settings = EndpointSettings::default();
    settings.customer = given["customer"].as_str().map(str::to_owned);
    settings.description = given["description"].as_str().map(str::to_owned);
    settings.event_types = serde_json::from_value(given["event_types"].clone()).unwrap();
    settings.is_ordered = given["is_ordered"].as_bool();
    settings.per_second = serde_json::from_value(given["per_second"].clone()).unwrap();
    settings.secret = given["secret"].as_str().map(|secret| secret.parse().unwrap());
    if let Some(token) = given["bearer"].as_str() {
        settings.headers.set_bearer(token).unwrap();
    }
    settings
}
