//! `--admin-page on|off|open`. Hosts assign to the boolean [`Settings::admin_page`], so a second field holds `open`.

use clap::builder::{EnumValueParser, TypedValueParser};
use clap::{ArgMatches, Args, Command, FromArgMatches, ValueEnum};

use super::Settings;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum AdminPage {
    #[value(aliases = ["true", "yes", "1"])]
    On,
    #[value(aliases = ["false", "no", "0"])]
    Off,
    Open,
}

pub(super) fn parser() -> impl TypedValueParser<Value = bool> {
    EnumValueParser::<AdminPage>::new().map(|page| page != AdminPage::Off)
}

/// How visitors get into the program's page while there are no admin accounts. It adds no flag, but reads the value of
/// `--admin-page`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AccessWithoutAccounts {
    ByLink,
    Open,
}

impl FromArgMatches for AccessWithoutAccounts {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let value = matches.get_raw("admin_page").and_then(Iterator::last);
        Ok(if value.is_some_and(|value| value.eq_ignore_ascii_case("open")) { Self::Open } else { Self::ByLink })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for AccessWithoutAccounts {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}

/// Does what `--admin-page open` does. This is no method, because no release promises it.
pub const fn open(settings: &mut Settings) {
    settings.admin_page = true;
    settings.access_without_accounts = AccessWithoutAccounts::Open;
}

/// Whether the program's page opens only by a one-time link.
pub fn needs_link(settings: &Settings) -> bool {
    settings.admin_page
        && !settings.has_admin_accounts()
        && settings.access_without_accounts == AccessWithoutAccounts::ByLink
}
