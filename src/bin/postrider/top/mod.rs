//! `postrider top`: shows the actors of a running `serve`, live.

mod frame;
mod snapshot;
mod terminal;

use std::env;
use std::io::{self, IsTerminal};
use std::time::Duration;

use clap::Args;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Interval, MissedTickBehavior, interval};

use self::frame::{ScreenLine, ScreenSize, draw};
use self::snapshot::ServeSnapshot;
use self::terminal::{Terminal, size};
use super::failure::Failure;
use super::or_fail::OrFail;
use super::serve_client::ServeClient;
use super::signals::ShutdownSignals;
use crate::run_until_interrupted;

const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(super) struct TopArguments {
    /// Print the state once and exit. This is the default if the output is not a terminal.
    #[arg(long)]
    once: bool,
    #[command(flatten)]
    served: ServeClient,
}

pub(super) async fn run(arguments: &TopArguments, signals: &mut ShutdownSignals) -> Result<String, Failure> {
    let set = |name| env::var_os(name).is_some_and(|value| !value.is_empty());
    let dumb = env::var_os("TERM").is_none_or(|term| term == "dumb" || term.is_empty());
    if arguments.once || dumb || !io::stdin().is_terminal() || !io::stdout().is_terminal() {
        return run_until_interrupted(signals, render_once(&arguments.served)).await;
    }
    // Ask `serve` before taking over the screen, so that an error appears on the normal one.
    let first = ServeSnapshot::fetch(&arguments.served).await?;
    let mut terminal = Terminal::enter_fullscreen(!set("NO_COLOR"))?;
    run_live(&arguments.served, first, &mut terminal, signals).await?;
    Ok(String::new())
}

async fn render_once(client: &ServeClient) -> Result<String, Failure> {
    let before = ServeSnapshot::fetch(client).await?;
    tokio::time::sleep(REFRESH_INTERVAL).await;
    let snapshot = ServeSnapshot::fetch(client).await?;
    let all = ScreenSize { columns: usize::MAX, rows: usize::MAX };
    let lines = draw(&client.address().to_string(), &snapshot, Some(&before), all);
    Ok(lines.into_iter().map(|line| line.text + "\n").collect())
}

async fn run_live(
    client: &ServeClient,
    first: ServeSnapshot,
    terminal: &mut Terminal,
    signals: &mut ShutdownSignals,
) -> Result<(), Failure> {
    let mut resized = signal(SignalKind::window_change()).or_fail("cannot read from this terminal")?;
    let mut ticker = interval(REFRESH_INTERVAL);
    ticker.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticker.reset();

    let address = client.address().to_string();
    let mut previous = None;
    let mut snapshot = first;
    let mut is_unreachable = false;
    loop {
        let mut lines = draw(&address, &snapshot, previous.as_ref(), size());
        if is_unreachable && let Some(first_line) = lines.first_mut() {
            let seconds = snapshot.at.elapsed().as_secs();
            *first_line = ScreenLine {
                text: format!("NO ANSWER from {address} for {seconds}s; below is the last known state"),
                is_problem: true,
            };
        }
        terminal.draw(&lines)?;

        tokio::select! {
            next = next_snapshot(client, &mut ticker) => match next {
                Ok(next) => (previous, is_unreachable) = (Some(std::mem::replace(&mut snapshot, next)), false),
                Err(_) => is_unreachable = true,
            },
            _ = resized.recv() => {}
            key = terminal.next_key() => if matches!(key, None | Some(b'q' | b'Q')) { return Ok(()) },
            () = signals.next() => return Ok(()),
        }
    }
}

async fn next_snapshot(client: &ServeClient, ticker: &mut Interval) -> Result<ServeSnapshot, Failure> {
    ticker.tick().await;
    ServeSnapshot::fetch(client).await
}
