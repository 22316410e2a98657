//! Names the place that a database URL leads to. Databases store these names, so their form must not change.

use sqlx::postgres::PgConnectOptions;

use super::database_url::dialled_host;

/// The private PostgreSQL may get a new temporary folder for its socket at each start.
const TEMPORARY_SOCKET_FOLDER: &str = "postrider-";

/// Returns `HOST:PORT/DATABASE`. A `hostaddr` replaces the host, because a clone has the name of the same certificate.
///
/// The role is left out, because it may change with each start. But the poolers of some providers serve all branches
/// at one host, and choose the branch by a role's name such as `app.BRANCH`. That part is added.
pub(super) fn name_address(options: &PgConnectOptions) -> String {
    let host = match options.get_socket() {
        Some(folder) if folder.file_name().is_some_and(|name| is_temporary(&name.to_string_lossy())) => {
            TEMPORARY_SOCKET_FOLDER.to_owned()
        }
        Some(_) => dialled_host(options),
        None => dialled_host(options).to_ascii_lowercase(),
    };

    let role = options.get_username();
    let address = format!("{host}:{}/{}", options.get_port(), options.get_database().unwrap_or(role));
    match role.rsplit_once('.') {
        Some((_, branch)) => format!("{address} {branch}"),
        None => address,
    }
}

fn is_temporary(folder: &str) -> bool {
    folder.strip_prefix(TEMPORARY_SOCKET_FOLDER).is_some_and(|id| uuid::Uuid::try_parse(id).is_ok())
}

#[test]
fn an_address_has_what_chooses_the_database_and_no_login() {
    for (url, expected) in [
        ("postgresql://app:secret@DB.example/shop?sslmode=require", "db.example:5432/shop"),
        ("postgresql://other@db.example:6432/shop", "db.example:6432/shop"),
        ("postgresql://app@db.example/shop?hostaddr=127.0.0.2", "127.0.0.2:5432/shop"),
        ("postgresql://app.preview7@pooler.example/shop", "pooler.example:5432/shop preview7"),
        ("postgresql:///shop?host=/cloudsql/mill:eu:clone&user=app", "/cloudsql/mill:eu:clone:5432/shop"),
        ("postgresql:///shop?host=/tmp/postrider-67e5504410b1426f9247bb680e5fe0c8&user=app", "postrider-:5432/shop"),
    ] {
        assert_eq!(url.parse().ok().as_ref().map(name_address).as_deref(), Some(expected));
    }
}
