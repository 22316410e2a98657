//! `postrider admin-link`: prints a one-time link to an admin page without accounts.

use std::net::SocketAddr;

use clap::Args;
use postrider::internal::admin_link;
use postrider::queue::Operator;
use sqlx::PgConnection;

use crate::arguments::GlobalArguments;
use crate::connection::{TIMEOUT_HINT, query_failure, with_connection};
use crate::failure::Failure;
use crate::operator::OperatorArgument;
use crate::serve_client::ServeClient;
use crate::stderr::print_stderr;

#[derive(Debug, Args)]
pub(crate) struct AdminLinkArguments {
    #[command(flatten)]
    served: ServeClient,
    #[command(flatten)]
    by: OperatorArgument,
}

pub(crate) async fn run(global: &GlobalArguments, arguments: &AdminLinkArguments) -> Result<String, Failure> {
    let operator = arguments.by.operator_or_uid()?;
    let address = arguments.served.address();
    let url =
        with_connection(global, TIMEOUT_HINT, async |connection| create_url(connection, address, &operator).await)
            .await?;

    print_stderr(format!("open this link in your browser; {}", describe_validity()));
    Ok(format!("{url}\n"))
}

/// Returns a new **secret** URL of the page at `address`.
pub(crate) async fn create_url(
    connection: &mut PgConnection,
    address: SocketAddr,
    operator: &Operator,
) -> Result<String, Failure> {
    let path = admin_link::create(connection, operator).await.map_err(query_failure("storing the link"))?;
    Ok(format!("http://{address}/admin{path}"))
}

pub(crate) fn describe_validity() -> String {
    format!("it works once, within {} minutes", admin_link::LIFETIME.as_secs() / 60)
}
