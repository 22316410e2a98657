//! Explains why an argument does not take a value, and says where the user wrote it.

use std::error::Error;
use std::ffi::OsString;
use std::num::{IntErrorKind, ParseIntError};

use clap::Command;
use clap::error::{ContextKind, ContextValue, ErrorKind};

use super::clean::find_flag;
use crate::service::failure::{Exit, Failure};
use crate::service::settings::redaction;

/// `None` for errors that clap explains by itself, such as an unknown flag.
pub fn explain(command: &Command, argv: &[OsString], error: &clap::Error) -> Option<Failure> {
    // Clap would suggest the command with the most similar spelling, such as `streams`.
    if let Some(ContextValue::String(name)) = error.get(ContextKind::InvalidSubcommand)
        && ["status", "summary"].contains(&name.as_str())
    {
        let failure = Failure::new(Exit::Usage, format!("there is no command {name:?} here"));
        return Some(failure.advise("`postrider deliveries summary` lists what is wrong now"));
    }

    if !matches!(error.kind(), ErrorKind::ValueValidation | ErrorKind::InvalidValue) {
        return None;
    }
    let ContextValue::String(argument) = error.get(ContextKind::InvalidArg)? else { return None };
    let ContextValue::String(value) = error.get(ContextKind::InvalidValue)? else { return None };

    let flag = argument.split(' ').next()?;
    let is_on_command_line = argv
        .iter()
        .filter_map(|word| word.to_str())
        .any(|word| word.strip_prefix(flag).is_some_and(|rest| rest.is_empty() || rest.starts_with('=')));
    let variable = find_flag(command, flag).and_then(|argument| argument.get_env()).filter(|_| !is_on_command_line);
    let source = match variable {
        Some(variable) => variable.display().to_string(),
        None => argument.clone(),
    };

    redaction::register_secrets(value);
    let message = match value.as_str() {
        "" => format!("{source} needs a value"),
        _ if is_secret_argument(argument) => format!("{source} has a value that is not valid"),
        _ => format!("{source} cannot be {value:?}"),
    };
    let failure = Failure::new(Exit::Usage, message);

    let failure = match error.source() {
        Some(cause) => match cause.downcast_ref::<ParseIntError>().map(ParseIntError::kind) {
            Some(IntErrorKind::Zero) => failure.advise("use 1 or more, or leave the setting out for its default"),
            Some(IntErrorKind::PosOverflow) => failure.advise("use a smaller number"),
            Some(_) => failure.advise("use a whole number, written only in digits"),
            None => failure.because(cause),
        },
        None => failure,
    };

    Some(match error.get(ContextKind::ValidValue) {
        Some(ContextValue::Strings(accepted)) if !accepted.is_empty() => {
            failure.advise(format!("use one of: {}", accepted.join(", ")))
        }
        _ => failure,
    })
}

/// Whether an argument such as `--secret <REFERENCE>` takes the file or the name of a secret. A wrong value may be the
/// secret itself.
fn is_secret_argument(argument: &str) -> bool {
    ["file", "secret", "token", "password"].iter().any(|word| argument.to_lowercase().contains(word))
}
