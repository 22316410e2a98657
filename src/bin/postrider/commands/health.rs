//! `postrider health`: asks a running `serve` whether it is ready.

use clap::Args;
use serde::Deserialize;

use crate::CommandOutput;
use crate::failure::{Exit, Failure};
use crate::serve_client::ServeClient;

#[derive(Debug, Args)]
pub(crate) struct HealthArguments {
    /// Print the state of every actor as JSON. docs/cli.md lists its fields.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    served: ServeClient,
}

#[derive(Deserialize)]
struct ReadinessJson {
    ready: bool,
}

/// Prints a line for each condition of readiness, or the whole state as JSON.
pub(crate) async fn run(arguments: &HealthArguments) -> Result<CommandOutput, Failure> {
    let path = if arguments.json { "/health/actors" } else { "/health/ready?verbose" };
    let (status, text) = arguments.served.get(path).await?;
    let is_ready = match serde_json::from_str::<ReadinessJson>(&text) {
        Ok(readiness) if arguments.json => readiness.ready,
        _ => status == 200 && !arguments.json,
    };
    Ok(CommandOutput { text, exit: (!is_ready).then_some(Exit::ProblemFound) })
}
