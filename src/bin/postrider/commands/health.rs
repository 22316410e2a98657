//! `postrider health`: asks a running `serve` whether it is ready.

use clap::Args;
use serde::Deserialize;

use crate::Output;
use crate::failure::{Exit, Failure};
use crate::served::Served;

#[derive(Debug, Args)]
pub(crate) struct HealthArguments {
    /// Print the state of every actor as JSON. docs/cli.md lists its fields.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    served: Served,
}

#[derive(Deserialize)]
struct Readiness {
    ready: bool,
}

/// Prints a line for each condition of readiness, or the whole state as JSON.
pub(crate) async fn run(arguments: &HealthArguments) -> Result<Output, Failure> {
    let path = if arguments.json { "/health/actors" } else { "/health/ready?verbose" };
    let (status, text) = arguments.served.get(path).await?;
    let is_ready = match serde_json::from_str::<Readiness>(&text) {
        Ok(readiness) if arguments.json => readiness.ready,
        _ => status == 200 && !arguments.json,
    };
    Ok(Output { text, exit: (!is_ready).then_some(Exit::ProblemFound) })
}
