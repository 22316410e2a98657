//! Runs the measured program: the one that Cargo built with the benchmark, or the file that `PROGRAM` names.

use tempfile::TempDir;
use tokio::process::Command;

use crate::settings;
use support::program::{ProgramOutput, Serve, run_command};

/// Runs a command to its end.
pub async fn run(arguments: &[&str]) -> ProgramOutput {
    run_command(command(arguments)).await
}

/// Starts `serve` on a free port, and waits until it listens.
pub async fn serve(scratch: &TempDir, flags: &[String]) -> Serve {
    let mut command = command(&["serve", "--listen", "127.0.0.1:0"]);
    command.args(flags).env("POSTRIDER_ADMIN_PAGE", "open");
    Serve::of(scratch, command).await
}

fn command(arguments: &[&str]) -> Command {
    let usual = support::program::command(arguments);
    let Some(file) = settings::variable("PROGRAM") else { return usual };

    // A `Command` cannot change its program, so copy its environment into a new one.
    let mut command = Command::new(file);
    for (name, value) in usual.as_std().get_envs() {
        match value {
            Some(value) => command.env(name, value),
            None => command.env_remove(name),
        };
    }
    command.args(arguments).stdin(std::process::Stdio::null()).kill_on_drop(true);
    command
}
