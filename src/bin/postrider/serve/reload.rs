//! Reads keys, secrets and settings again after SIGHUP, without dropping work. If they are not valid, the old ones
//! stay.

use clap::{CommandFactory, FromArgMatches};
use postrider::{Postrider, Settings};

use crate::arguments::{Arguments, Command, GlobalArguments};
use crate::failure::{Exit, Failure};
use crate::or_fail::OrFail;
use crate::public_listen::PublicListenArguments;
use crate::{logging, settings};

/// `global` and `public` are those of the start.
pub(super) async fn reload(post: &Postrider, global: &GlobalArguments, public: &PublicListenArguments) {
    if let Err(failure) = async { post.reload(reread_settings(global, public)?).await }.await {
        let (cause, advice) = failure.told();
        tracing::error!(%cause, advice, "the old settings stay, because the new ones cannot be used");
    }
}

fn reread_settings(global: &GlobalArguments, public: &PublicListenArguments) -> Result<Settings, Failure> {
    let settings::ParsedArguments { matches, admin_accounts, warnings } =
        settings::reread(Arguments::command(), std::env::args_os().collect())?;
    warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    let arguments = Arguments::from_arg_matches(&matches).or_exit(Exit::Usage)?;
    let Arguments { global: now, command: Command::Serve { mut settings, public: public_now } } = arguments else {
        return Err(Failure::new(Exit::Failed, "the command line has changed"));
    };
    // The filter applies even if another setting turns out to be unusable, because it may help to find out why.
    if let Err(failure) = logging::set_filter(&now.log) {
        let (cause, advice) = failure.told();
        tracing::error!(%cause, advice, "the old log filter stays");
    }
    for (flag, has_changed) in [
        ("--log-format", now.log_format != global.log_format),
        ("--public-listen", public_now != *public),
        ("--database-url", now.database_url.is_some() != global.database_url.is_some()),
    ] {
        if has_changed {
            tracing::warn!(flag, "this setting has changed, but the change needs a restart");
        }
    }
    settings.database_url = now.database_url.or_else(|| global.database_url.clone());
    settings.database_timeout = now.database_timeout;
    settings.admin_accounts = admin_accounts;
    Ok(*settings)
}
