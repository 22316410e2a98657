//! An operator's changes to receivers, by id.

use std::fmt::Display;

use postrider::channels::webhook::{EndpointSettings, Endpoints};
use postrider::outbound::AddressPolicy;
use postrider::queue::Operator;
use postrider::receivers::{self, Receiver, ReceiverKind};
use sqlx::PgConnection;

fn operator() -> Operator {
    Operator::new("host").unwrap()
}

async fn find(kind: &impl ReceiverKind, connection: &mut PgConnection, id: impl Display) -> Receiver {
    receivers::get(kind, connection, &id.to_string()).await.unwrap().expect("the receiver exists")
}

/// Adds an endpoint for all of the customer's events. Its URL may have a loopback address.
pub async fn add_endpoint(connection: &mut PgConnection, customer: &str, url: &str, is_ordered: bool) {
    let mut settings = EndpointSettings::default();
    settings.customer = Some(customer.to_owned());
    settings.is_ordered = Some(is_ordered);
    let policy = AddressPolicy::allowing_networks_for_tests_and_demos(vec!["127.0.0.0/8".parse().unwrap()]);
    receivers::add(&Endpoints, connection, Some(url), &settings, &policy, &operator()).await.unwrap();
}

/// Returns false if the receiver was held already.
pub async fn hold(kind: &impl ReceiverKind, connection: &mut PgConnection, id: impl Display) -> bool {
    let receiver = find(kind, connection, id).await;
    receivers::hold(connection, &receiver, &operator()).await.unwrap()
}

/// Returns false if the receiver was not held.
pub async fn release(kind: &impl ReceiverKind, connection: &mut PgConnection, id: impl Display) -> bool {
    let receiver = find(kind, connection, id).await;
    receivers::release(kind, connection, &receiver, &operator()).await.unwrap()
}

/// Panics if there is no such receiver.
pub async fn remove(kind: &impl ReceiverKind, connection: &mut PgConnection, id: impl Display) {
    let receiver = find(kind, connection, id).await;
    receivers::remove(kind, connection, &receiver, &operator()).await.unwrap();
}
