//! The variable with the admin accounts. It has no flag, so clap does not read it.

use std::collections::HashMap;

use super::Settings;
use super::clean::{trim_whitespace_and_bom, unquote};
use super::naming::SettingNameStyle;

pub(super) const VARIABLE: &str = "POSTRIDER_ADMIN_ACCOUNTS";

/// `lines` has the values of the settings file that no variable hides. An empty value counts as unset.
pub fn read(lines: &HashMap<String, String>) -> Option<String> {
    let in_environment = || Some(std::env::var_os(VARIABLE)?.to_string_lossy().into_owned());
    let raw = lines.get(VARIABLE).cloned().or_else(in_environment)?;
    let value = unquote(trim_whitespace_and_bom(&raw)).trim();
    // An operator may paste `NAME=value` as the value. The first account's name would then begin with `NAME=`.
    let value = value.strip_prefix(&format!("{VARIABLE}=")).map_or(value, |rest| unquote(rest).trim());
    (!value.is_empty()).then(|| value.to_owned())
}

impl Settings {
    /// Whether admin accounts are set, as a file or as text.
    #[doc(hidden)]
    pub const fn has_admin_accounts(&self) -> bool {
        self.admin_credentials.is_some() || self.admin_accounts.is_some()
    }

    /// The name of [`Settings::admin_accounts`] in messages.
    pub(in crate::service) const fn admin_accounts_name(&self) -> &'static str {
        match self.naming {
            SettingNameStyle::Flags | SettingNameStyle::Variables => VARIABLE,
            SettingNameStyle::Fields => "Settings.admin_accounts",
            SettingNameStyle::VariablesOrFields => "POSTRIDER_ADMIN_ACCOUNTS (Settings.admin_accounts)",
        }
    }
}
