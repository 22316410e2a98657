//! Takes off what shells, editors and Compose files leave around a value: white space, line ends, byte-order marks and,
//! in variables, quotes.

use std::ffi::{OsStr, OsString};

use clap::{Arg, Command};

/// Arguments that must match a stored text exactly.
const VERBATIM: [&str; 4] = ["owner", "subject", "key", "after"];

/// The value of a variable or of a line in the settings file, or `None` if it is empty and so counts as unset.
pub(super) fn value(argument: &Arg, raw: &OsStr) -> Option<OsString> {
    let Some(text) = raw.to_str() else { return Some(raw.to_owned()) };
    let text = cleaned(argument, unquoted(trimmed(text)));
    (!text.is_empty()).then(|| text.into())
}

/// The words of a command line. Quotes stay, because the shell has taken off its own.
pub(super) fn arguments(command: &Command, given: Vec<OsString>) -> Vec<OsString> {
    let mut expects = None;
    let clean = |(index, word): (usize, OsString)| {
        let Some(text) = word.to_str().filter(|_| index > 0) else { return word };
        if let Some(argument) = expects.take() {
            return cleaned(argument, text).into();
        }
        match text.split_once('=') {
            Some((flag, value)) if flag.starts_with("--") => match find(command, flag) {
                Some(argument) => format!("{flag}={}", cleaned(argument, value)).into(),
                None => word,
            },
            _ => {
                expects = find(command, text.trim()).filter(|argument| argument.get_action().takes_values());
                text.trim_end_matches(['\r', '\n']).into()
            }
        }
    };
    given.into_iter().enumerate().map(clean).collect()
}

/// The argument of a flag such as `--listen`, in the command or any of its subcommands.
pub(super) fn find<'a>(command: &'a Command, flag: &str) -> Option<&'a Arg> {
    let name = flag.strip_prefix("--")?;
    let has_alias = |argument: &Arg| argument.get_all_aliases().is_some_and(|aliases| aliases.contains(&name));
    let here = command.get_arguments().find(|argument| argument.get_long() == Some(name) || has_alias(argument));
    here.or_else(|| command.get_subcommands().find_map(|inner| find(inner, flag)))
}

/// Trims a value, or each value of a list, whose empty ones do not count.
fn cleaned(argument: &Arg, text: &str) -> String {
    if VERBATIM.contains(&argument.get_id().as_str()) {
        return text.to_owned();
    }
    match argument.get_value_delimiter() {
        Some(delimiter) => {
            let values = text.split([delimiter, '\n', '\r']).map(trimmed).filter(|value| !value.is_empty());
            values.collect::<Vec<_>>().join(&delimiter.to_string())
        }
        None => trimmed(text).to_owned(),
    }
}

pub(super) fn trimmed(text: &str) -> &str {
    text.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}')
}

/// Takes off a pair of quotes, which `docker run --env-file` keeps.
pub(super) fn unquoted(text: &str) -> &str {
    let inner = |quote| text.strip_prefix(quote)?.strip_suffix(quote).filter(|inner: &&str| !inner.contains(quote));
    inner('"').or_else(|| inner('\'')).unwrap_or(text)
}
