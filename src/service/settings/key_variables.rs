//! The variables that may hold keys themselves. These keys come after the files that a setting has from other
//! sources. A flag replaces both.

use std::collections::HashMap;
use std::ffi::OsString;

use clap::builder::Resettable;
use clap::{Arg, Command};

use super::clean::{clean_variable_value, map_arguments, trim_whitespace_and_bom, unquote, with_default};
use crate::service::settings::given_keys;

/// Each variable, its setting by the name in the program, and whether the setting has another variable for files.
pub const INLINE_KEY_VARIABLES: [(&str, &str, bool); 6] = [
    ("POSTRIDER_SEAL_KEY", "seal_keys", true),
    ("POSTRIDER_LINK_KEY", "link_keys", true),
    ("POSTRIDER_SIGNING_KEY", "signing_keys", true),
    ("POSTRIDER_SSF_KEY", "ssf_keys", true),
    ("POSTRIDER_DKIM_KEY", "dkim_key", false),
    ("POSTRIDER_WEBHOOK_KEY", "webhook_key", false),
];

/// `lines` has the values of the settings file that no variable hides.
pub fn with_inline_keys(command: Command, lines: &HashMap<String, String>) -> Command {
    INLINE_KEY_VARIABLES.into_iter().fold(command, |command, (variable, setting, has_files)| {
        let Some(text) = lines.get(variable).cloned().or_else(|| std::env::var(variable).ok()) else { return command };
        let names = given_keys::register_inline_keys(variable, unquote(trim_whitespace_and_bom(&text)));
        if names.is_empty() || !has_files && !names.iter().any(|name| given_keys::is_inline_key_name(name)) {
            return command;
        }
        map_arguments(command, &|argument| {
            if argument.get_id() != setting {
                return argument;
            }
            let files = if has_files { configured_key_files(&argument) } else { Vec::new() };
            let all = files.into_iter().chain(names.iter().map(OsString::from));
            with_default(argument, all).env(Resettable::Reset)
        })
    })
}

fn configured_key_files(argument: &Arg) -> Vec<OsString> {
    match argument.get_env().and_then(std::env::var_os).and_then(|raw| clean_variable_value(argument, &raw)) {
        Some(files) => vec![files],
        None => argument.get_default_values().iter().map(OsString::from).collect(),
    }
}
