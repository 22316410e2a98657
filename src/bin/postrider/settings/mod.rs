//! The one way in for settings: flags, environment variables, the settings file and systemd's credentials, in this
//! order. All of them are cleaned and parsed alike, and an error names the source that the user wrote.

mod file;

use std::ffi::OsString;
use std::fs::File;
use std::path::PathBuf;

use clap::{ArgMatches, Command};
pub(crate) use postrider::internal::settings::clean::{map_arguments, with_default};
use postrider::internal::settings::{admin_accounts, clean, invalid_value, key_variables, secret_arguments, warnings};

use self::clean::with_clean_variables;
use self::file::SecretLinePolicy;
use super::failure::{Exit, Failure};
use super::or_fail::OrFail;
use super::systemd;

/// The flag and the variable that name the settings file. They are read before all others.
const FILE_FLAG: &str = "--settings";
const FILE_VARIABLE: &str = "POSTRIDER_SETTINGS";
/// The settings file of an installed service. Each command reads it, so that it finds the service's database.
const DEFAULT_FILE_PATH: &str = "/etc/postrider/environment";

/// The settings of a call.
pub(crate) struct ParsedArguments {
    pub(crate) matches: ArgMatches,
    /// This setting has no flag, so `matches` lacks it.
    pub(crate) admin_accounts: Option<String>,
    /// About the settings file and the environment. The caller logs them, because the log starts only after the
    /// settings are read.
    pub(crate) warnings: Vec<String>,
}

/// Reads all settings of a call. Ends the process for `--help` and for errors that clap explains by itself.
pub(crate) fn read(command: Command, argv: Vec<OsString>) -> Result<ParsedArguments, Failure> {
    parse(command, argv)?.map_err(|error| error.exit())
}

/// Reads the settings of this process again. Never ends it.
pub(crate) fn reread(command: Command, argv: Vec<OsString>) -> Result<ParsedArguments, Failure> {
    if let Some(file) = unreadable_default_file() {
        tracing::warn!(file, "this process may not read the settings file, so changes to it need a restart");
    }
    parse(command, argv)?.or_exit(Exit::Usage)
}

/// The settings file of the installed service, if this process would use it but may not read it.
pub(crate) fn unreadable_default_file() -> Option<&'static str> {
    let is_closed =
        File::open(DEFAULT_FILE_PATH).is_err_and(|error| error.kind() == std::io::ErrorKind::PermissionDenied);
    (is_closed && explicit_file_path(&Vec::from_iter(std::env::args_os())).is_none()).then_some(DEFAULT_FILE_PATH)
}

/// The inner error is one that clap explains by itself.
fn parse(command: Command, argv: Vec<OsString>) -> Result<Result<ParsedArguments, clap::Error>, Failure> {
    refuse_carriage_return(&argv)?;
    let original_command = command.clone();

    let explicit_file = explicit_file_path(&argv);
    let default_file = || {
        Some(PathBuf::from(DEFAULT_FILE_PATH))
            .filter(|file| File::open(file).is_ok() && !is_demo_or_dev(&command, &argv))
    };
    let (file, secrets) = match explicit_file {
        Some(file) => (Some(file), SecretLinePolicy::Refused),
        None => (default_file(), SecretLinePolicy::Ignored),
    };

    let mut warnings = Vec::new();
    // Credentials and the file both become defaults. The file comes second, so that its lines replace credentials.
    let command = systemd::with_credentials(command, file.as_deref(), &mut warnings);
    let (command, file::AppliedSettingsFile { lines, warnings: file_warnings }) = match file {
        Some(path) => file::apply_as_defaults(command, &path, secrets)?,
        None => (command, file::AppliedSettingsFile::default()),
    };
    warnings.extend(file_warnings);

    let command = key_variables::with_inline_keys(command, &lines);
    let parsed = with_clean_variables(command).try_get_matches_from(&argv);
    match parsed {
        Ok(matches) => {
            secret_arguments::register_for_redaction(&original_command, &matches);
            if matches!(matches.subcommand_name(), Some("serve" | "doctor")) {
                warnings.extend(warnings::check_environment(&original_command, |name| lines.contains_key(name)));
            }
            Ok(Ok(ParsedArguments { matches, admin_accounts: admin_accounts::read(&lines), warnings }))
        }
        Err(error) => invalid_value::explain(&original_command, &argv, &error)
            .map_or_else(|| Ok(Err(secret_arguments::redact_error(error))), Err),
    }
}

/// A script or a CSV file from Windows leaves a carriage return in a word, which then matches nothing. A text of
/// several lines may have them. The error repeats no word, because it may be a secret.
fn refuse_carriage_return(argv: &[OsString]) -> Result<(), Failure> {
    let mut words = argv.iter().map(|word| word.as_encoded_bytes());
    let Some(position) = words.position(|word| word.contains(&b'\r') && !word.contains(&b'\n')) else { return Ok(()) };

    let problem = format!("argument {position} has a carriage return, as the lines of a file from Windows have");
    Err(Failure::new(Exit::Usage, problem).advise("remove it from your script or list, for example with tr -d '\\r'"))
}

fn explicit_file_path(argv: &[OsString]) -> Option<PathBuf> {
    let flag = argv.iter().enumerate().find_map(|(index, word)| match word.to_str()?.strip_prefix(FILE_FLAG)? {
        "" => argv.get(index + 1).map(PathBuf::from),
        rest => rest.strip_prefix('=').map(PathBuf::from),
    });
    flag.or_else(|| std::env::var_os(FILE_VARIABLE).map(PathBuf::from)).filter(|path| !path.as_os_str().is_empty())
}

/// `demo` and `dev` never work in the service's database.
fn is_demo_or_dev(command: &Command, argv: &[OsString]) -> bool {
    let matches = command.clone().ignore_errors(true).try_get_matches_from(argv);
    matches.is_ok_and(|matches| matches!(matches.subcommand_name(), Some("demo" | "dev")))
}
