//! Classifies errors of the database, and describes their cause in words that contain no data.

use std::io;

use postrider_actors::{DatabaseFault, QueueError};
use sqlx::error::DatabaseError;
use sqlx::postgres::PgDatabaseError;

use crate::model::directory::NotImplementedError;
use crate::primary::{NoPrimary, NotPrimaryError};
use crate::queue::connection::confirmation_error::ConfirmationError;
use crate::queue::connection::session::ServerIsStandbyError;
use crate::telemetry::metrics::count_database_error;

/// Wraps an error, and tells whether the server refused the call or could not be reached.
pub(crate) fn queue_error(during: &'static str, error: sqlx::Error) -> QueueError {
    count_database_error(&error);
    // Classes 08 (connection), 53 (resources), 57 (operator intervention): the server exists but does not serve us.
    let away = |code: &str| ["08", "53", "57"].iter().any(|class| code.starts_with(class));
    match &error {
        sqlx::Error::Database(database) if !database.code().is_some_and(|code| away(&code)) => {
            QueueError::Refused { during, source: Box::new(error) }
        }
        _ => QueueError::Unreachable { during, source: Box::new(error) },
    }
}

/// Tells why a call failed, in words that may be logged and served.
pub(crate) fn classify_queue_error(error: &QueueError) -> DatabaseFault {
    let (QueueError::Unreachable { source, .. } | QueueError::Refused { source, .. }) = error else {
        return error.into();
    };
    if let Some(unconfirmed) = source.downcast_ref::<ConfirmationError>() {
        return DatabaseFault::unreachable(&unconfirmed.to_string());
    }
    source.downcast_ref().map_or_else(|| error.into(), classify_sqlx_error)
}

pub(in crate::queue) fn classify_sqlx_error(error: &sqlx::Error) -> DatabaseFault {
    use sqlx::Error as E;
    match error {
        E::Database(refused) => classify_server_error(&**refused),
        E::Io(error) => classify_missing_primary(error)
            .unwrap_or_else(|| DatabaseFault::unreachable(&describe_connection_error(error))),
        E::Tls(_) => DatabaseFault::unreachable("the TLS connection failed"),
        E::PoolTimedOut => DatabaseFault::unreachable("no free connection: all of Postrider's connections are in use"),
        E::PoolClosed => DatabaseFault::unreachable("Postrider is stopping and has closed its connections"),
        E::Protocol(_) => DatabaseFault::unreachable("the server does not answer as PostgreSQL does"),
        E::Configuration(_) => DatabaseFault::unreachable("a connection setting is not valid"),
        _ => DatabaseFault::refusal("the answer does not fit this release; a table may have been changed by hand"),
    }
}

/// Like [`classify_sqlx_error`], for an error that the host's code may have made: in a directory or in an effect.
pub(crate) fn describe_sqlx_error(error: &sqlx::Error) -> String {
    use sqlx::Error as E;
    match error {
        E::Database(_) | E::Io(_) | E::Tls(_) | E::PoolTimedOut | E::PoolClosed => {
            classify_sqlx_error(error).to_string()
        }
        E::RowNotFound => "a statement that must return a row returned none".to_owned(),
        E::ColumnNotFound(_) | E::ColumnIndexOutOfBounds { .. } => error.to_string(),
        E::ColumnDecode { index, .. } => format!("column {index} does not fit its Rust type"),
        E::Configuration(source) if source.is::<NotImplementedError>() => source.to_string(),
        _ => "the error may quote data, so the log has it only at DEBUG".to_owned(),
    }
}

/// The faults that Postrider finds itself. Health reports are served without a login, so hosts appear by their number.
fn classify_missing_primary(error: &io::Error) -> Option<DatabaseFault> {
    let error = error.get_ref()?;
    if error.is::<ServerIsStandbyError>() {
        return Some(DatabaseFault::unreachable("the server is a standby: the address must lead to the primary"));
    }
    let hosts = (1..).zip(error.downcast_ref::<NoPrimary>()?.reasons()).map(|(number, unfit)| match unfit {
        NotPrimaryError::Failed(error) => format!("host {number} failed ({})", classify_sqlx_error(error).message()),
        unfit => format!("host {number} {unfit}"),
    });
    Some(DatabaseFault::unreachable(&format!("no primary: {}", hosts.collect::<Vec<_>>().join("; "))))
}

fn classify_server_error(error: &dyn DatabaseError) -> DatabaseFault {
    let code = error.code().unwrap_or_default();
    let file = error.try_downcast_ref::<PgDatabaseError>().and_then(PgDatabaseError::file);
    let message = match &*code {
        "53100" => "its disk is full; make room there",
        code if is_message_safe_to_log(code, file) => error.message(),
        code => describe_sqlstate_class(code),
    };
    // 57014 ends one statement. The others of class 57 end the session or refuse a new one.
    let away = code.starts_with("08") || (code.starts_with("57") && code != "57014");
    let fault = if away { DatabaseFault::unreachable(message) } else { DatabaseFault::refusal(message) };
    if code.is_empty() { fault } else { fault.with_sqlstate(&code) }
}

/// True for messages about the server, roles, settings and objects. Others may quote a row's content. A syntax error
/// (42601) may do so too, and so may an error that a host's own function raises, whatever its code.
fn is_message_safe_to_log(code: &str, file: Option<&str>) -> bool {
    const CLASSES: [&str; 11] = ["08", "25", "28", "3D", "40", "42", "53", "55", "57", "58", "XX"];
    // The sources of PL/pgSQL, PL/Python, PL/Perl and PL/Tcl: pl_exec.c, plpy_elog.c and so on; not the planner's.
    let of_a_function = file.is_some_and(|file| file.starts_with("pl") && !file.starts_with("plan"));
    code != "42601" && !of_a_function && CLASSES.iter().any(|class| code.starts_with(class))
}

/// The meaning of an SQLSTATE's class, its first two characters.
fn describe_sqlstate_class(code: &str) -> &'static str {
    match code.get(..2) {
        Some("0A") => "the server does not support the statement",
        Some("22") => "a value does not fit its type",
        Some("23") => "a constraint does not allow the change",
        Some("42") => "a statement is not valid",
        Some("54") => "the statement exceeds a limit of the server",
        Some("P0") => "a function or trigger raised an error",
        _ => "the server returned an error",
    }
}

/// Describes a lost connection without addresses, because these could include a user's name.
fn describe_connection_error(error: &io::Error) -> String {
    use io::ErrorKind as K;
    if let Some(tls) = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
        return format!("the TLS connection failed: {tls}");
    }
    let message = match error.kind() {
        K::ConnectionRefused => "connection refused: no server listens there",
        K::ConnectionReset | K::ConnectionAborted | K::BrokenPipe | K::UnexpectedEof | K::NotConnected => {
            "the connection was lost"
        }
        K::TimedOut => "the server does not answer",
        K::NotFound => "no server listens there: its socket file does not exist",
        K::PermissionDenied => "this user has no permission to open the server's socket",
        K::HostUnreachable | K::NetworkUnreachable => "there is no network route to the server",
        // The standard library has no kind for a host name that is not found.
        _ if error.to_string().starts_with("failed to lookup address") => "the server's host name was not found",
        _ => "the connection failed",
    };
    message.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn io_error_message(kind: io::ErrorKind) -> String {
        let error = queue_error("claiming", io::Error::from(kind).into());
        classify_queue_error(&error).to_string()
    }

    #[test]
    fn each_kind_of_lost_connection_has_its_own_message() {
        use io::ErrorKind as K;
        assert_eq!(
            io_error_message(K::ConnectionRefused),
            "database unreachable: connection refused: no server listens there"
        );
        assert_eq!(io_error_message(K::ConnectionReset), "database unreachable: the connection was lost");
        assert_eq!(io_error_message(K::TimedOut), "database unreachable: the server does not answer");
        let unknown = io::Error::other("failed to lookup address information: Name or service not known");
        assert_eq!(describe_connection_error(&unknown), "the server's host name was not found");
        let tls = io::Error::new(K::InvalidData, rustls::Error::HandshakeNotComplete);
        assert_eq!(describe_connection_error(&tls), "the TLS connection failed: handshake not complete");
    }

    #[test]
    fn only_messages_that_cannot_quote_data_are_shown() {
        for code in ["08006", "25006", "28P01", "3D000", "40001", "42501", "53100", "55000", "57P01", "58030", "XX000"]
        {
            assert!(is_message_safe_to_log(code, Some("planner.c")), "{code}");
            assert!(!is_message_safe_to_log(code, Some("pl_exec.c")), "{code}");
            assert!(!is_message_safe_to_log(code, Some("plpy_elog.c")), "{code}");
        }
        for code in ["22P02", "23505", "23514", "42601", "P0001", "38000", ""] {
            assert!(!is_message_safe_to_log(code, None), "{code}");
        }
    }
}
