//! The one way in for settings: flags, environment variables, the settings file and systemd's credentials, in this
//! order. All of them are cleaned and parsed alike, and an error names the source that the user wrote.

mod file;

use std::ffi::OsString;
use std::fs::File;
use std::path::PathBuf;

use clap::{ArgMatches, Command};
pub(crate) use postrider::internal::settings::clean::{map_arguments, with_default};
use postrider::internal::settings::{clean, invalid_value, key_variables, secret_arguments, warnings};

use self::clean::{clean_command_line, with_clean_variables};
use self::file::Secrets;
use super::failure::{Exit, Failure};
use super::or_fail::OrFail;
use super::systemd;

/// The flag and the variable that name the settings file. They are read before all others.
const FILE_FLAG: &str = "--settings";
const FILE_VARIABLE: &str = "POSTRIDER_SETTINGS";
/// The settings file of an installed service. Each command reads it, so that it finds the service's database.
const INSTALLED: &str = "/etc/postrider/environment";

/// The settings of a call.
pub(crate) struct Read {
    pub(crate) matches: ArgMatches,
    /// About the settings file and the environment. The caller logs them, because the log starts only after the settings are read.
    pub(crate) warnings: Vec<String>,
}

/// Reads all settings of a call. Ends the process for `--help` and for errors that clap explains by itself.
pub(crate) fn read(command: Command, given: Vec<OsString>) -> Result<Read, Failure> {
    parse(command, given)?.map_err(|error| error.exit())
}

/// Reads the settings of this process again. Never ends it.
pub(crate) fn read_again(command: Command, given: Vec<OsString>) -> Result<Read, Failure> {
    if let Some(file) = unread_file() {
        tracing::warn!(file, "this process may not read the settings file, so changes to it need a restart");
    }
    parse(command, given)?.or_exit(Exit::Usage)
}

/// The settings file of the installed service, if this process would use it but may not read it.
pub(crate) fn unread_file() -> Option<&'static str> {
    let is_closed = File::open(INSTALLED).is_err_and(|error| error.kind() == std::io::ErrorKind::PermissionDenied);
    (is_closed && settings_file(&Vec::from_iter(std::env::args_os())).is_none()).then_some(INSTALLED)
}

/// The inner error is one that clap explains by itself.
fn parse(command: Command, given: Vec<OsString>) -> Result<Result<Read, clap::Error>, Failure> {
    let given = clean_command_line(&command, given);
    let with_names = command.clone();
    let named = settings_file(&given);
    let installed =
        || Some(PathBuf::from(INSTALLED)).filter(|file| File::open(file).is_ok() && !is_trial(&command, &given));
    let (file, secrets) = match named {
        Some(file) => (Some(file), Secrets::Refused),
        None => (installed(), Secrets::Ignored),
    };
    let mut warnings = Vec::new();
    let command = systemd::with_credentials(command, file.as_deref(), &mut warnings);
    let (command, file::Applied { lines, warnings: of_file }) = match file {
        Some(path) => file::with_settings(command, &path, secrets)?,
        None => (command, file::Applied::default()),
    };
    warnings.extend(of_file);
    let command = key_variables::with_inline_keys(command, &lines);
    let read = with_clean_variables(command).try_get_matches_from(&given);
    match read {
        Ok(matches) => {
            secret_arguments::register_for_redaction(&with_names, &matches);
            if matches!(matches.subcommand_name(), Some("serve" | "doctor")) {
                warnings.extend(warnings::check_environment(&with_names, |name| lines.contains_key(name)));
            }
            Ok(Ok(Read { matches, warnings }))
        }
        Err(error) => invalid_value::explain(&with_names, &given, &error)
            .map_or_else(|| Ok(Err(secret_arguments::redact_error(error))), Err),
    }
}

fn settings_file(given: &[OsString]) -> Option<PathBuf> {
    let flag = given.iter().enumerate().find_map(|(index, word)| match word.to_str()?.strip_prefix(FILE_FLAG)? {
        "" => given.get(index + 1).map(PathBuf::from),
        rest => rest.strip_prefix('=').map(PathBuf::from),
    });
    flag.or_else(|| std::env::var_os(FILE_VARIABLE).map(PathBuf::from)).filter(|path| !path.as_os_str().is_empty())
}

/// `demo` and `dev` never work in the service's database.
fn is_trial(command: &Command, given: &[OsString]) -> bool {
    let matches = command.clone().ignore_errors(true).try_get_matches_from(given);
    matches.is_ok_and(|matches| matches!(matches.subcommand_name(), Some("demo" | "dev")))
}
