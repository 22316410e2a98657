//! Tells the person who starts `serve` how to open an admin page without accounts.

use std::io::{IsTerminal, stderr};
use std::net::SocketAddr;

use postrider::queue::Operator;
use sqlx::Connection;

use crate::arguments::{GlobalArguments, LogFormat};
use crate::commands::admin_link::{create_url, describe_validity};
use crate::connection::{COMMAND_TIMEOUT, ConnectAttempts, connect};
use crate::database::CommandDatabase;
use crate::serve_client::connectable_address;
use crate::stderr::print_stderr;

/// Prints a link on a terminal. A log gets only the command, which also reports why a link cannot be stored.
pub(super) async fn print_link_or_command(
    global: &GlobalArguments,
    database: &CommandDatabase,
    listen: SocketAddr,
    operator: Option<Operator>,
) {
    let address = connectable_address(listen);
    let command = format!("`postrider admin-link --listen {address}`");

    let create = async {
        let operator = operator.filter(|_| prints_to_a_person(global))?;
        let mut connection = connect(database, ConnectAttempts::Once).await.ok()?;
        let url = create_url(&mut connection, address, &operator).await.ok();
        let _ = connection.close().await;
        url
    };

    match tokio::time::timeout(COMMAND_TIMEOUT, create).await.ok().flatten() {
        Some(url) => {
            print_stderr(format!("  admin page: {url}"));
            print_stderr(format!("    {}; for another link, run {command}", describe_validity()));
        }
        None => print_stderr(format!("  for a link to the admin page, run {command}")),
    }
}

/// Process 1 is a container's main process, whose terminal is also the container's log.
fn prints_to_a_person(global: &GlobalArguments) -> bool {
    stderr().is_terminal() && global.log_format == LogFormat::Text && std::process::id() != 1
}
