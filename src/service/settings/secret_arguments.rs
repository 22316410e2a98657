//! Finds the values of a call that may hold a secret, so that no message repeats it.

use std::any::TypeId;
use std::path::{Path, PathBuf};

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{ArgMatches, Command};

use crate::keys::text_file::shown;
use crate::service::settings::redaction;

/// Registers each setting and each path, whatever its source. Other arguments name things such as owners, which may
/// look like keys and which suggested commands must repeat. Only a URL's password is redacted in those.
pub fn register_for_redaction(command: &Command, matches: &ArgMatches) {
    for argument in command.get_arguments() {
        let is_path = argument.get_value_parser().type_id() == TypeId::of::<PathBuf>();
        let register = if is_path || argument.get_env().is_some() {
            redaction::register_secrets
        } else {
            redaction::register_url_password
        };
        let values = matches.try_get_raw(argument.get_id().as_str()).ok().flatten();
        values.into_iter().flatten().for_each(|value| register(&value.to_string_lossy()));
    }
    if let Some((name, matches)) = matches.subcommand()
        && let Some(command) = command.find_subcommand(name)
    {
        register_for_redaction(command, matches);
    }
}

/// Hides a secret in an error that clap prints by itself. For example, clap takes a key in PEM for an unknown flag.
pub fn redact_error(mut error: clap::Error) -> clap::Error {
    for kind in [ContextKind::InvalidArg, ContextKind::InvalidValue, ContextKind::InvalidSubcommand] {
        let Some(ContextValue::String(word)) = error.get(kind) else { continue };
        redaction::register_secrets(word);
        // A word that is left over may be the second half of a secret with a space, as in `Bearer TOKEN`.
        let is_left_over = error.kind() == ErrorKind::UnknownArgument && !word.starts_with('-');
        let may_be_secret = is_left_over && shown(Path::new(word)) != Path::new(word) && !is_plain_word_or_number(word);
        let hidden = if may_be_secret { redaction::PLACEHOLDER.to_owned() } else { redaction::redact(word) };
        if hidden != *word {
            error.insert(kind, ContextValue::String(hidden));
            // The tip repeats the word.
            error.insert(ContextKind::Suggested, ContextValue::None);
        }
    }
    error
}

fn is_plain_word_or_number(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_lowercase()) || text.bytes().all(|byte| byte.is_ascii_digit())
}
