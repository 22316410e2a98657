//! `postrider scim destinations add`: registers a destination.

use clap::Args;
use postrider::channels::scim::{DestinationRefused, NewDestination, add_destination};
use postrider::keys::secrets::SecretRef;
use sqlx::PgConnection;

use crate::arguments::networks::NetworkArguments;
use crate::failure::{Exit, Failure, exit_of};
use crate::tell::tell;

#[derive(Debug, Args)]
pub(crate) struct AddArguments {
    /// A unique name, for people.
    #[arg(long, value_name = "NAME")]
    name: String,
    /// The base URL of the SCIM API, such as https://scim.example.com/v2.
    #[arg(long, value_name = "URL")]
    url: String,
    /// The secret for the Authorization header, named as file:NAME or env:NAME. It includes the scheme, such as Bearer.
    #[arg(long, value_name = "SECRET")]
    authorization: SecretRef,
    #[command(flatten)]
    networks: NetworkArguments,
}

pub(super) async fn add(connection: &mut PgConnection, arguments: &AddArguments) -> Result<String, Failure> {
    let AddArguments { name, url, authorization, networks } = arguments;
    let policy = networks.policy();
    let destination = NewDestination { name, base_url: url, secret: authorization };
    let id = add_destination(connection, &destination, &policy).await.map_err(|error| match &error {
        DestinationRefused::Database(source) => {
            Failure::new(exit_of(source), "cannot add the destination").because(source)
        }
        _ => Failure::of(Exit::Usage, &error),
    })?;
    tell(format!(
        "changes are sent there from now on; to send the existing accounts and groups, run `postrider scim sync {id}`"
    ));
    Ok(format!("{id}\n"))
}
