//! Sends test messages from the pages of channels and receivers.

use postrider_actors::{ChannelName, DeliveryId};
use sqlx::PgConnection;

use super::problem::Problem;
use crate::channels::test_messages::{self, PAGE, refusal};
use crate::channels::webhook::{EndpointId, endpoint, send_test};
use crate::model::names;

/// The test message of this page is for an `address` or for its `receiver`. `None` if the page has none.
pub(super) fn needs(channel: &str, owner: Option<&str>) -> Option<&'static str> {
    match (channel, owner) {
        (names::EMAIL, None) => Some("address"),
        (names::BACKCHANNEL_LOGOUT | names::WEBHOOK, Some(_)) => Some("receiver"),
        _ => None,
    }
}

/// Records the message. The page of the delivery then shows what comes of it.
pub(super) async fn send(
    connection: &mut PgConnection,
    channel: &ChannelName,
    owner: Option<&str>,
    address: Option<&str>,
) -> Result<DeliveryId, Problem> {
    let sent = match (channel.as_str(), owner) {
        (names::EMAIL, None) => test_messages::email(connection, address.unwrap_or_default(), PAGE).await,
        (names::BACKCHANNEL_LOGOUT, Some(client)) => test_messages::logout(connection, client).await,
        (names::WEBHOOK, Some(owner)) => {
            let id = owner.parse().map_err(|_| Problem::Unreadable("owner"))?;
            let endpoint = endpoint(&mut *connection, EndpointId(id)).await?.ok_or(Problem::Unreadable("owner"))?;
            send_test(connection, &endpoint).await
        }
        _ => return Err(Problem::Unreadable("channel")),
    };
    sent.map_err(|error| match refusal(&error) {
        Some((why, _)) => Problem::NotSent(why.to_owned()),
        None => error.into(),
    })
}
