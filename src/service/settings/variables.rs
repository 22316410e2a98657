//! Gives a host's settings their defaults, and reads them from the environment.

use std::collections::HashMap;

use clap::builder::Resettable;
use clap::{Arg, Args, Command, FromArgMatches};

use super::clean::with_clean_variables;
use super::naming::SettingNameStyle;
use super::{Settings, admin_accounts, invalid_value, key_variables, secret_arguments, warnings};
use crate::model::time::duration;
use crate::service::failure::{Exit, Failure};

/// The flags of `serve`. A host differs in two defaults: it migrates, and it opens no port.
pub(super) fn host_command() -> Command {
    let timeout = Arg::new("database_timeout").long("database-timeout").env("POSTRIDER_DATABASE_TIMEOUT");
    Settings::augment_args(Command::new("host"))
        .mut_arg("listen", |listen| listen.default_value(Resettable::Reset))
        .mut_arg("migrate", |migrate| migrate.default_value("true"))
        .arg(Arg::new("database_url").long("database-url").env("DATABASE_URL"))
        .arg(timeout.value_parser(duration::parse))
}

pub(crate) fn read_from_env() -> Result<Settings, Failure> {
    warnings::check_environment(&host_command(), |_| false).iter().for_each(|warning| tracing::warn!("{warning}"));
    let command = with_clean_variables(key_variables::with_inline_keys(host_command(), &HashMap::new()));
    let settings = parse(command, SettingNameStyle::Variables).map_err(|error| {
        let explained = invalid_value::explain(&host_command(), &[], &error);
        SettingNameStyle::Variables.rewrite_failure(
            explained.unwrap_or_else(|| Failure::of(Exit::Usage, &secret_arguments::redact_error(error))),
        )
    })?;
    Ok(Settings { admin_accounts: admin_accounts::read(&HashMap::new()), ..settings })
}

fn parse(command: Command, naming: SettingNameStyle) -> Result<Settings, clap::Error> {
    let matches = command.try_get_matches_from(["host"])?;
    secret_arguments::register_for_redaction(&host_command(), &matches);
    let settings = Settings::from_arg_matches(&matches)?;
    Ok(Settings {
        database_url: matches.get_one("database_url").cloned(),
        database_timeout: matches.get_one("database_timeout").copied().unwrap_or(settings.database_timeout),
        naming,
        ..settings
    })
}

impl Settings {
    /// Reads the variables of [`Postrider::from_env`](super::super::Postrider::from_env), for a host that then changes
    /// some settings in code.
    ///
    /// # Errors
    /// A variable has a value that its setting cannot have.
    pub fn from_env() -> Result<Self, Failure> {
        Ok(Self { naming: SettingNameStyle::VariablesOrFields, ..read_from_env()? })
    }
}

/// Reads no variable, and switches no channel on.
impl Default for Settings {
    fn default() -> Self {
        let defaults =
            parse(host_command().mut_args(|setting| setting.env(Resettable::Reset)), SettingNameStyle::Fields);
        defaults.unwrap_or_else(|error| unreachable!("the defaults are constants: {error}"))
    }
}
