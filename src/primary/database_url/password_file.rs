//! Finds a password in libpq's password file.
//!
//! sqlx searches that file too, but under another name if the URL has a socket's folder or `hostaddr`, and not at all
//! beside an empty password. This module repeats the search under libpq's name.

use std::env;
use std::path::{Path, PathBuf};

use sqlx::postgres::PgConnectOptions;

use super::defaults::{LOCALHOST, SOCKET_FOLDERS};
use super::{Parameters, last_value};

/// Adds the password that libpq would find. `name` is the URL's `host`, or its `hostaddr` if it has none.
pub(super) fn add_password(options: PgConnectOptions, name: &str, parameters: &Parameters) -> PgConnectOptions {
    let given = last_value(parameters, "password").map(str::to_owned).or_else(|| env::var("PGPASSWORD").ok());
    if given.as_ref().is_some_and(|password| !password.is_empty()) {
        return options;
    }

    // libpq calls its default folder `localhost`. Which folder that is depends on its build.
    let names = [name, if SOCKET_FOLDERS.contains(&name) { LOCALHOST } else { name }];
    // This replaces the password that sqlx has found under its own name for the host.
    let password = find_password(&names, &options).unwrap_or_default();
    options.password(&password)
}

/// The password of the first line that matches the login and one of the host's names.
fn find_password(names: &[&str], options: &PgConnectOptions) -> Option<String> {
    let port = options.get_port().to_string();
    let wanted = [names, &[port.as_str()], &[options.get_database().unwrap_or_default()], &[options.get_username()]];
    let password_of = |line: &str| {
        let fields = split_fields(line);
        let matches = fields.iter().zip(wanted).all(|(field, values)| field == "*" || values.contains(&field.as_str()));
        fields.into_iter().nth(wanted.len()).filter(|_| matches)
    };

    let files = [env::var_os("PGPASSFILE").map(PathBuf::from), default_file()];
    let mut texts = files.into_iter().flatten().filter_map(|file| read_if_private(&file));
    texts.find_map(|text| text.lines().filter(|line| !line.starts_with('#')).find_map(password_of))
}

fn default_file() -> Option<PathBuf> {
    if cfg!(windows) {
        env::var_os("APPDATA").map(|folder| Path::new(&folder).join("postgresql/pgpass.conf"))
    } else {
        env::home_dir().map(|home| home.join(".pgpass"))
    }
}

/// Like libpq, this ignores a file that other users may access, and a pipe, whose reader could wait for ever.
fn read_if_private(file: &Path) -> Option<String> {
    let metadata = std::fs::metadata(file).ok()?;
    #[cfg(unix)]
    if std::os::unix::fs::MetadataExt::mode(&metadata) & 0o077 != 0 {
        return None;
    }
    if !metadata.is_file() {
        return None;
    }

    std::fs::read(file).ok().map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
}

/// Splits a line at its colons. A backslash escapes the next character.
fn split_fields(line: &str) -> Vec<String> {
    let mut fields = Vec::new();
    let mut field = String::new();
    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        match character {
            ':' => fields.push(std::mem::take(&mut field)),
            '\\' => field.push(characters.next().unwrap_or('\\')),
            _ => field.push(character),
        }
    }

    fields.push(field);
    fields
}
