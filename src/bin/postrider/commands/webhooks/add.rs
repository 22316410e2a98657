//! `postrider webhooks add`: registers an endpoint.

use std::num::NonZeroU32;

use clap::Args;
use postrider::channels::webhook::{EndpointRefused, NewEndpoint, add_endpoint};
use sqlx::PgConnection;

use crate::arguments::networks::NetworkArguments;
use crate::failure::{Exit, Failure, exit_of};
use crate::tell::tell;

#[derive(Debug, Args)]
pub(crate) struct AddArguments {
    /// The customer or tenant that the endpoint belongs to, by the name that your service sends events with.
    #[arg(long)]
    owner: String,
    /// The https URL to post messages to.
    #[arg(long, value_name = "URL")]
    url: String,
    /// A type of events that it wants: invoice.paid, invoice.* for all that begin so, or * for all. Repeat it for several.
    #[arg(long = "event", value_name = "TYPE", default_value = "*")]
    events: Vec<String>,
    /// A text for people.
    #[arg(long, value_name = "TEXT", default_value = "")]
    description: String,
    /// Send one message at a time, in order. One that fails for good holds back all later ones.
    #[arg(long)]
    ordered: bool,
    /// Send at most this many messages in a second.
    #[arg(long, value_name = "N")]
    per_second: Option<NonZeroU32>,
    #[command(flatten)]
    networks: NetworkArguments,
}

pub(super) async fn add(connection: &mut PgConnection, arguments: &AddArguments) -> Result<String, Failure> {
    let AddArguments { owner, url, events, description, ordered, per_second, networks } = arguments;
    let (is_ordered, per_second) = (*ordered, *per_second);
    let endpoint = NewEndpoint { owner, url, event_types: events, description, is_ordered, per_second };
    let id = add_endpoint(connection, &endpoint, &networks.policy()).await.map_err(|error| match &error {
        EndpointRefused::Database(source) => Failure::new(exit_of(source), "cannot add the endpoint").because(source),
        _ => Failure::of(Exit::Usage, &error),
    })?;
    tell(format!("it gets events from now on; `postrider webhooks secret {id}` prints the secret for its receiver"));
    Ok(format!("{id}\n"))
}
