//! `postrider top`: shows the actors of a running `serve`, live.

mod frame;
mod seen;
mod terminal;

use std::env;
use std::io::{self, IsTerminal};
use std::time::Duration;

use clap::Args;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Interval, MissedTickBehavior, interval};

use self::frame::{Line, Size, draw};
use self::seen::Look;
use self::terminal::{Terminal, size};
use super::failure::Failure;
use super::or_fail::OrFail;
use super::served::Served;
use super::signals::Signals;
use crate::unless_interrupted;

const BETWEEN_LOOKS: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(super) struct TopArguments {
    /// Print the state once and exit. This is the default if the output is not a terminal.
    #[arg(long)]
    once: bool,
    #[command(flatten)]
    served: Served,
}

pub(super) async fn run(arguments: &TopArguments, signals: &mut Signals) -> Result<String, Failure> {
    let set = |name| env::var_os(name).is_some_and(|value| !value.is_empty());
    let dumb = env::var_os("TERM").is_none_or(|term| term == "dumb" || term.is_empty());
    if arguments.once || dumb || !io::stdin().is_terminal() || !io::stdout().is_terminal() {
        return unless_interrupted(signals, once(&arguments.served)).await;
    }
    // Ask `serve` before taking over the screen, so that an error appears on the normal one.
    let first = Look::take(&arguments.served).await?;
    let mut terminal = Terminal::take(!set("NO_COLOR"))?;
    live(&arguments.served, first, &mut terminal, signals).await?;
    Ok(String::new())
}

async fn once(served: &Served) -> Result<String, Failure> {
    let before = Look::take(served).await?;
    tokio::time::sleep(BETWEEN_LOOKS).await;
    let look = Look::take(served).await?;
    let all = Size { columns: usize::MAX, rows: usize::MAX };
    let lines = draw(&served.address().to_string(), &look, Some(&before), all);
    Ok(lines.into_iter().map(|line| line.text + "\n").collect())
}

async fn live(served: &Served, first: Look, terminal: &mut Terminal, signals: &mut Signals) -> Result<(), Failure> {
    let mut resized = signal(SignalKind::window_change()).or_fail("cannot read from this terminal")?;
    let mut pace = interval(BETWEEN_LOOKS);
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    pace.reset();
    let address = served.address().to_string();
    let (mut before, mut look, mut silent) = (None, first, false);
    loop {
        let mut lines = draw(&address, &look, before.as_ref(), size());
        if silent && let Some(first) = lines.first_mut() {
            let since = look.at.elapsed().as_secs();
            *first = Line {
                text: format!("NO ANSWER from {address} for {since}s; below is the last known state"),
                bad: true,
            };
        }
        terminal.draw(&lines)?;
        tokio::select! {
            next = next_look(served, &mut pace) => match next {
                Ok(next) => (before, silent) = (Some(std::mem::replace(&mut look, next)), false),
                Err(_) => silent = true,
            },
            _ = resized.recv() => {}
            key = terminal.key() => if matches!(key, None | Some(b'q' | b'Q')) { return Ok(()) },
            () = signals.next() => return Ok(()),
        }
    }
}

async fn next_look(served: &Served, pace: &mut Interval) -> Result<Look, Failure> {
    pace.tick().await;
    Look::take(served).await
}
