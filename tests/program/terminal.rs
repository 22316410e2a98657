//! Runs the program on a terminal.

use serde::Deserialize;
use tokio::process::Command;

use support::peer::{python, script};
use support::program::run_command;

#[derive(Debug, Deserialize)]
pub struct TerminalOutput {
    pub drawn: String,
    pub code: i32,
    /// Whether the terminal has its earlier settings again.
    pub restored: bool,
}

/// Runs `program` to its end, and types `keys` once it has drawn `prompt`.
pub async fn on_terminal(program: &Command, prompt: &str, keys: &str) -> TerminalOutput {
    let program = program.as_std();
    let mut terminal = Command::new(python());
    terminal.arg(script("terminal.py")).args([prompt, keys]).arg(program.get_program()).args(program.get_args());
    for (name, value) in program.get_envs() {
        match value {
            Some(value) => terminal.env(name, value),
            None => terminal.env_remove(name),
        };
    }
    serde_json::from_value(run_command(terminal).await.json()).unwrap()
}
