//! Fills in the user, the database and the host that a URL leaves out. sqlx's own defaults differ from libpq's.

use std::path::Path;

use sqlx::postgres::PgConnectOptions;

use super::{Parameters, last_value};

/// The socket folders of Debian, Homebrew and a build from source.
pub(super) const SOCKET_FOLDERS: [&str; 3] = ["/var/run/postgresql", "/private/tmp", "/tmp"];
/// Also the name under which the password file lists a socket in one of these folders.
pub(super) const LOCALHOST: &str = "localhost";

/// Adds the system's user, and the database of the user's name. An empty value counts as none.
///
/// The server would choose that database too, but the password file is searched by its name.
pub(super) fn add_user_and_database(parameters: &mut Parameters) {
    let from_variables = PgConnectOptions::new_without_pgpass();
    let user = match last_value(parameters, "user").unwrap_or(from_variables.get_username()) {
        "" => whoami::username().unwrap_or_default(),
        user => user.to_owned(),
    };
    let database = match last_value(parameters, "dbname").or(from_variables.get_database()) {
        None | Some("") => user.clone(),
        Some(database) => database.to_owned(),
    };
    parameters.extend([("user".to_owned(), user), ("dbname".to_owned(), database)]);
}

/// The folder with the socket of this port. `None` means TCP. sqlx looks only for the socket of the default port.
pub(super) fn find_socket_folder(options: &PgConnectOptions) -> Option<&'static str> {
    let socket = format!(".s.PGSQL.{}", options.get_port());
    SOCKET_FOLDERS.into_iter().find(|folder| Path::new(folder).join(&socket).exists())
}
