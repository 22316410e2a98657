//! Takes off what shells, editors and Compose files leave around the value of a variable: white space, line ends,
//! byte-order marks and quotes.

use std::ffi::{OsStr, OsString};

use clap::builder::Resettable;
use clap::{Arg, Command};

pub use crate::model::quotes::{trim_whitespace_and_bom, unquote};

/// The value of a variable or of a line in the settings file, or `None` if it is empty and so counts as unset.
pub fn clean_variable_value(argument: &Arg, raw: &OsStr) -> Option<OsString> {
    let Some(text) = raw.to_str() else { return Some(raw.to_owned()) };
    let text = trim_values(argument, unquote(trim_whitespace_and_bom(text)));
    (!text.is_empty()).then(|| text.into())
}

/// The argument of a flag such as `--listen`, in the command or any of its subcommands.
pub fn find_flag<'a>(command: &'a Command, flag: &str) -> Option<&'a Arg> {
    let name = flag.strip_prefix("--")?;
    let has_alias = |argument: &Arg| argument.get_all_aliases().is_some_and(|aliases| aliases.contains(&name));
    let here = command.get_arguments().find(|argument| argument.get_long() == Some(name) || has_alias(argument));
    // `test email` has hidden copies of the flags of `serve`, without their variables.
    here.or_else(|| {
        command.get_subcommands().filter_map(|inner| find_flag(inner, flag)).min_by_key(|found| found.is_hide_set())
    })
}

/// Trims a value, or each value of a list, whose empty ones do not count.
fn trim_values(argument: &Arg, text: &str) -> String {
    match argument.get_value_delimiter() {
        Some(delimiter) => {
            let values =
                text.split([delimiter, '\n', '\r']).map(trim_whitespace_and_bom).filter(|value| !value.is_empty());
            values.collect::<Vec<_>>().join(&delimiter.to_string())
        }
        None => trim_whitespace_and_bom(text).to_owned(),
    }
}

/// Makes an empty variable count as unset, as Compose files write it, and takes quotes and white space off the others.
pub fn with_clean_variables(command: Command) -> Command {
    map_arguments(command, &|argument| {
        let Some(raw) = argument.get_env().and_then(std::env::var_os) else { return argument };
        // Help would show the value, which may be a secret.
        let takes_value = argument.get_action().takes_values();
        let argument = argument.hide_env_values(takes_value);
        match clean_variable_value(&argument, &raw) {
            Some(clean) if clean == raw => argument,
            Some(clean) => with_default(argument, [clean]).env(Resettable::Reset),
            None => argument.env(Resettable::Reset),
        }
    })
}

/// Gives an argument a default, which help does not show.
pub fn with_default(argument: Arg, values: impl IntoIterator<Item = OsString>) -> Arg {
    // Defaults must live as long as the program. This runs once, and again when `serve` reads its settings again.
    let values = values.into_iter().map(|value| -> &'static OsStr { Box::leak(value.into_boxed_os_str()) });
    // Help shows no default of a flag without a value, and clap refuses to hide one.
    let takes_value = argument.get_action().takes_values();
    // clap does not count a default for a required argument.
    let argument = argument.default_values(values).required(false);
    if takes_value { argument.hide_default_value(true) } else { argument }
}

/// Changes each argument of the command and its subcommands.
pub fn map_arguments(command: Command, change: &impl Fn(Arg) -> Arg) -> Command {
    let names: Vec<String> = command.get_subcommands().map(|inner| inner.get_name().to_owned()).collect();
    // Each changed subcommand moves to the end, so their order stays.
    let within = |command: Command, name| command.mut_subcommand(name, |inner| map_arguments(inner, change));
    names.iter().fold(command.mut_args(change), within)
}
