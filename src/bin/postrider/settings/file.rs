//! The settings file: lines such as `POSTRIDER_LISTEN=127.0.0.1:8642`, as systemd and `docker run --env-file` take them.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::path::Path;

use clap::Command;
use postrider::keys::text_file::{self, SMALL};

use super::clean::value;
use super::{every_argument, with_default};
use crate::failure::{Exit, Failure};

/// A line that cannot be used. A message never repeats its value, which may be a password.
#[derive(Debug, PartialEq, thiserror::Error)]
enum Problem {
    #[error("line {0} is not NAME=value")]
    NoName(usize),
    #[error("line {0} sets {1}, which is no setting of Postrider")]
    Unknown(usize, String),
    #[error("line {0} sets {1}: the secret of a receiver has to be in the environment or in the folder of --secrets")]
    Secret(usize, String),
}

/// How to treat the secrets of receivers. They have to be in the environment of the service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Secrets {
    Refused,
    /// systemd reads the file too, and passes them on.
    Ignored,
}

/// Makes each setting of the file a default. Variables and flags come first. Names of other programs do not count.
pub(super) fn with_settings(command: Command, path: &Path, secrets: Secrets) -> Result<Command, Failure> {
    let refused = || {
        let what = format!("cannot use the settings file {}", path.display());
        Failure::new(Exit::Usage, what).advise("write a line such as POSTRIDER_LISTEN=127.0.0.1:8642 for each setting")
    };
    let text = text_file::read(path, SMALL).map_err(|error| refused().because(&error.problem))?;
    let settings = parse(&text, &variables(&command), secrets).map_err(|problem| refused().because(&problem))?;
    Ok(every_argument(command, &|argument| {
        let text = argument.get_env().and_then(|name| settings.get(name.to_str()?));
        match text.and_then(|text| value(&argument, OsStr::new(text))) {
            Some(value) => with_default(argument, value),
            None => argument,
        }
    }))
}

fn parse(text: &str, known: &[String], secrets: Secrets) -> Result<HashMap<String, String>, Problem> {
    let mut settings = HashMap::new();
    // A line that ends with a backslash goes on in the next one.
    let text = text.replace("\\\n", " ");
    for (number, line) in text_file::lines(&text).filter(|(_, line)| !line.starts_with(['#', ';'])) {
        let line = line.strip_prefix("export ").unwrap_or(line);
        let (name, value) = line.split_once('=').ok_or(Problem::NoName(number))?;
        let name = name.trim().to_owned();
        if name.starts_with("POSTRIDER_SECRET_") {
            match secrets {
                Secrets::Refused => return Err(Problem::Secret(number, name)),
                Secrets::Ignored => continue,
            }
        }
        if name.starts_with("POSTRIDER_") && !known.contains(&name) {
            return Err(Problem::Unknown(number, name));
        }
        settings.insert(name, value.to_owned());
    }
    Ok(settings)
}

/// The variables of the command and its subcommands.
fn variables(command: &Command) -> Vec<String> {
    let here = command.get_arguments().filter_map(|argument| Some(argument.get_env()?.to_str()?.to_owned()));
    here.chain(command.get_subcommands().flat_map(variables)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_is_read_as_systemd_and_docker_read_it() {
        let known = ["POSTRIDER_LISTEN".to_owned()];
        let settings = parse("# a\n; b\n\nexport POSTRIDER_LISTEN = x\nOTHER=a=b\\\nc\n", &known, Secrets::Refused);
        let expected = [("POSTRIDER_LISTEN", " x"), ("OTHER", "a=b c")];
        let expected = expected.map(|(name, value)| (name.to_owned(), value.to_owned()));
        assert_eq!(settings, Ok(expected.into()));
        assert_eq!(parse("\nPOSTRIDER_LISTEN", &known, Secrets::Refused), Err(Problem::NoName(2)));
        let unknown = parse("POSTRIDER_LISTN=hunter2", &known, Secrets::Refused);
        assert_eq!(unknown, Err(Problem::Unknown(1, "POSTRIDER_LISTN".to_owned())));
        let secret =
            parse("POSTRIDER_SECRET_OKTA=hunter2", &known, Secrets::Refused).map_err(|problem| problem.to_string());
        assert_eq!(parse("POSTRIDER_SECRET_OKTA=hunter2", &known, Secrets::Ignored), Ok(HashMap::new()));
        assert!(secret.is_err_and(|text| text.contains("POSTRIDER_SECRET_OKTA") && !text.contains("hunter2")));
    }
}
