//! The error of a call that recorded nothing and left its transaction usable.

use std::borrow::Cow;
use std::error::Error;
use std::fmt;

use serde::Deserialize;
use sqlx::error::{DatabaseError, ErrorKind};

const REMOVE_NUL_HINT: &str = "PostgreSQL cannot store a NUL character. Remove it.";
/// The SQLSTATEs `invalid_schema_name` and `undefined_function`.
const MISSING_SQLSTATES: [&str; 2] = ["3F000", "42883"];
const NOT_MIGRATED_MESSAGE: &str =
    "postrider: the database's schema is missing, or too old for this library: run `postrider migrate`";

/// The reason why a message was not recorded. Your transaction is still usable, so you can commit the rest.
///
/// It repeats no content of the message, so you can log it.
///
/// ```
/// fn http_status(refusal: &postrider::Refusal) -> u16 {
///     eprintln!("not recorded: {refusal}");
///     if refusal.is_about_message() { 422 } else { 500 }
/// }
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct Refusal(pub(super) SqlDiagnostics);

/// An error as `postrider.try_call` returns it. A missing part is empty.
#[derive(Clone, PartialEq, Eq, Deserialize)]
pub(super) struct SqlDiagnostics {
    code: String,
    message: String,
    detail: String,
    hint: String,
}

impl SqlDiagnostics {
    /// Says what to do, if the error is about a missing schema or function of Postrider.
    pub(super) fn explain_missing_schema(self) -> Self {
        Self::for_missing_schema(&self.code, &self.message).unwrap_or(self)
    }

    fn for_missing_schema(code: &str, message: &str) -> Option<Self> {
        // The server may translate its message, but not the names in it.
        let is_missing = MISSING_SQLSTATES.contains(&code) && message.contains("postrider");
        is_missing.then(|| Self {
            code: code.to_owned(),
            message: NOT_MIGRATED_MESSAGE.to_owned(),
            detail: format!("PostgreSQL says: {message}."),
            hint: String::new(),
        })
    }
}

/// Says what to do, if the server could not even call `try_call`. That error has aborted the transaction.
pub(super) fn explain_missing_schema(error: sqlx::Error) -> sqlx::Error {
    let from_server = error.as_database_error();
    let explained = from_server.and_then(|error| SqlDiagnostics::for_missing_schema(&error.code()?, error.message()));
    explained.map_or(error, |explained| Refusal(explained).into_sqlx_error())
}

impl Refusal {
    /// SQLSTATE `invalid_parameter_value`.
    pub(crate) const INVALID_SQLSTATE: &'static str = "22023";
    /// SQLSTATE `program_limit_exceeded`.
    pub(crate) const TOO_LARGE_SQLSTATE: &'static str = "54000";

    /// A refusal by Rust, with the code that the SQL functions have for such a mistake.
    pub(crate) fn new(code: &str, rule: &str) -> Self {
        Self(SqlDiagnostics {
            code: code.to_owned(),
            message: format!("postrider: {rule}"),
            detail: String::new(),
            hint: String::new(),
        })
    }

    /// Refuses a NUL as PostgreSQL does in a parameter of the type `text`. Inside JSON it would get another code.
    pub(crate) fn check_no_nul<'a>(texts: impl IntoIterator<Item = &'a str>) -> Result<(), Self> {
        if !texts.into_iter().any(|text| text.contains('\0')) {
            return Ok(());
        }
        let message = r#"invalid byte sequence for encoding "UTF8": 0x00"#.to_owned();
        Err(Self(SqlDiagnostics {
            code: "22021".to_owned(),
            message,
            detail: String::new(),
            hint: REMOVE_NUL_HINT.to_owned(),
        }))
    }

    /// PostgreSQL's SQLSTATE, such as `22023` for an invalid value or `54000` for a message that is too large.
    pub fn code(&self) -> &str {
        &self.0.code
    }

    /// Says what is wrong.
    pub fn message(&self) -> &str {
        &self.0.message
    }

    /// Says what to do, unless the message already does.
    pub fn hint(&self) -> Option<&str> {
        match self.0.hint.as_str() {
            "" => self.0.detail.starts_with(r"\u0000").then_some(REMOVE_NUL_HINT),
            hint => Some(hint),
        }
    }

    /// Whether the message must change, for example its address. Otherwise the cause is in the database, such as a
    /// missing privilege, a schema that is too old, or your `lock_timeout`.
    pub fn is_about_message(&self) -> bool {
        matches!(self.code().get(..2), Some("22" | "54"))
    }

    /// The refusal as a [`sqlx::Error::Database`], for the calls that return sqlx's error.
    pub(crate) fn into_sqlx_error(self) -> sqlx::Error {
        RefusalInSqlx(self).into()
    }

    /// The refusal that [`into_sqlx_error`](Self::into_sqlx_error) has wrapped.
    pub(crate) fn from_sqlx_error(error: &sqlx::Error) -> Option<&Self> {
        let RefusalInSqlx(refusal) = error.as_database_error()?.try_downcast_ref()?;
        Some(refusal)
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // PostgreSQL's own details can quote a row.
        let detail = if self.message().starts_with("postrider: ") { self.0.detail.as_str() } else { "" };
        match [detail, self.hint().unwrap_or_default()].join(" ").trim() {
            "" => f.write_str(self.message()),
            advice => write!(f, "{}. {advice}", self.message()),
        }
    }
}

impl fmt::Debug for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Refusal({}, {self})", self.code())
    }
}

impl Error for Refusal {}

#[derive(Debug, thiserror::Error)]
#[error(transparent)]
struct RefusalInSqlx(Refusal);

impl DatabaseError for RefusalInSqlx {
    fn message(&self) -> &str {
        self.0.message()
    }

    fn code(&self) -> Option<Cow<'_, str>> {
        Some(self.0.code().into())
    }

    fn kind(&self) -> ErrorKind {
        ErrorKind::Other
    }

    fn as_error(&self) -> &(dyn Error + Send + Sync + 'static) {
        self
    }

    fn as_error_mut(&mut self) -> &mut (dyn Error + Send + Sync + 'static) {
        self
    }

    fn into_error(self: Box<Self>) -> Box<dyn Error + Send + Sync + 'static> {
        self
    }
}
