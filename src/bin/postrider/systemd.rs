//! Settings from credentials: those that systemd passes to a service, or the folder `credentials` beside the settings
//! file. `packaging/postrider.service` makes the first out of the second.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::Command;
use postrider::internal::text_file::{self, SMALL};

use crate::settings::{map_arguments, with_default};

/// systemd puts this before the name of each file of the folder that it loads.
const CREDENTIAL_PREFIX: &str = "postrider_";

#[derive(Clone, Copy, PartialEq, Eq)]
enum CredentialFormat {
    /// The setting is the path of the file.
    Path,
    /// The file's first line is the setting.
    FirstLine,
    /// Each line of the file is a value of the setting.
    Lines,
}

/// The file in the folder, the setting by its name in the program, and the format.
const CREDENTIALS: [(&str, &str, CredentialFormat); 8] = [
    ("database-url", "database_url", CredentialFormat::FirstLine),
    ("signing.pem", "signing_keys", CredentialFormat::Path),
    ("link.key", "link_keys", CredentialFormat::Path),
    ("seal.key", "seal_keys", CredentialFormat::Path),
    ("dkim.pem", "dkim_key", CredentialFormat::Path),
    ("smtp-urls", "smtp_urls", CredentialFormat::Lines),
    ("admin-credentials", "admin_credentials", CredentialFormat::Path),
    ("webhook.key", "webhook_key", CredentialFormat::Path),
];

/// The folder of the service's credentials, if systemd started this process with some.
pub(crate) fn credentials_directory() -> Option<PathBuf> {
    std::env::var_os("CREDENTIALS_DIRECTORY").map(PathBuf::from)
}

/// Makes each credential that is there the default of its setting. Flags and the environment come first.
pub(crate) fn with_credentials(command: Command, settings: Option<&Path>, warnings: &mut Vec<String>) -> Command {
    let beside = || Some(settings?.parent()?.join("credentials"));
    let (folder, prefix) = match (credentials_directory(), beside()) {
        (Some(folder), _) => (folder, CREDENTIAL_PREFIX),
        (None, Some(folder)) => (folder, ""),
        (None, None) => return command,
    };
    let command = CREDENTIALS.into_iter().fold(command, |command, (file, setting, kind)| {
        match read_credential(&folder.join(format!("{prefix}{file}")), kind, warnings) {
            Some(values) => with_setting_default(command, setting, &values),
            None => command,
        }
    });
    // systemd copies the files of this folder one by one.
    match read_credential(&folder.join("secrets"), CredentialFormat::Path, warnings) {
        Some(secrets) => with_setting_default(command, "secrets", &secrets),
        None => command,
    }
}

/// `None` if the credential was not passed. One that is empty or cannot be read counts as its path, which a command
/// refuses if it needs the setting. Without any value, `serve` would drop mail or use the database in --data.
fn read_credential(file: &Path, kind: CredentialFormat, warnings: &mut Vec<String>) -> Option<Vec<OsString>> {
    if !file.exists() {
        return None;
    }
    if kind != CredentialFormat::Path
        && let Ok(text) = text_file::read(file, SMALL)
    {
        let max_lines = if kind == CredentialFormat::FirstLine { 1 } else { usize::MAX };
        let lines: Vec<OsString> = text_file::lines(&text).map(|(_, line)| line.into()).take(max_lines).collect();
        if !lines.is_empty() {
            return Some(lines);
        }
        warnings.push(format!("the credential {} is empty; write its URL there, or remove the file", file.display()));
    }
    Some(vec![file.into()])
}

/// Sets the default in the command and its subcommands, wherever they have the setting.
fn with_setting_default(command: Command, setting: &str, values: &[OsString]) -> Command {
    map_arguments(command, &|argument| match argument.get_id() == setting {
        true => with_default(argument, values.to_vec()),
        false => argument,
    })
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::arguments::Arguments;

    #[test]
    fn every_credential_has_its_setting() {
        let command = Arguments::command();
        let settings: Vec<_> =
            command.get_arguments().chain(command.get_subcommands().flat_map(Command::get_arguments)).collect();
        for (file, setting, _) in CREDENTIALS {
            assert!(settings.iter().any(|argument| argument.get_id() == setting), "{file}");
        }
    }
}
