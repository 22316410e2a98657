//! Reads keys, secrets and settings again after SIGHUP, without dropping work. If they are not valid, nothing changes.

use clap::{CommandFactory, FromArgMatches};
use postrider::{Postrider, Settings};
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::arguments::{Arguments, Command, Global};
use crate::failure::{Exit, Failure};
use crate::settings;

/// From `install` on, SIGHUP no longer ends the process.
pub(super) struct Hangups(Signal);

impl Hangups {
    pub(super) fn install() -> Result<Self, Failure> {
        let hangup = signal(SignalKind::hangup());
        Ok(Self(hangup.map_err(|error| Failure::new(Exit::Failed, "cannot listen for signals").because(&error))?))
    }

    pub(super) async fn next(&mut self) {
        self.0.recv().await;
    }
}

/// `global` is that of the start.
pub(super) async fn reload(post: &Postrider, global: &Global) {
    if let Err(failure) = async { post.reload(read_again(global)?).await }.await {
        let (cause, advice) = failure.told();
        tracing::error!(%cause, advice, "the old settings stay, because the new ones cannot be used");
    }
}

fn read_again(global: &Global) -> Result<Settings, Failure> {
    let settings::Read { matches, warnings } =
        settings::read_again(Arguments::command(), std::env::args_os().collect())?;
    warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    let arguments = Arguments::from_arg_matches(&matches).map_err(|error| Failure::of(Exit::Usage, &error))?;
    let Arguments { global: now, command: Command::Serve(mut settings) } = arguments else {
        return Err(Failure::new(Exit::Failed, "the command line has changed"));
    };
    for (flag, has_changed) in [
        ("--log", now.log != global.log),
        ("--log-format", now.log_format != global.log_format),
        ("--database-url", now.database_url.is_some() != global.database_url.is_some()),
    ] {
        if has_changed {
            tracing::warn!(flag, "this setting has changed, but the change needs a restart");
        }
    }
    settings.database_url = now.database_url.or_else(|| global.database_url.clone());
    settings.database_timeout = now.database_timeout;
    Ok(*settings)
}
