//! Finds the login name of the account that this process runs as.

/// The name in the system's account database, or `None` if the account has none.
pub(super) fn login_name() -> Option<String> {
    whoami::username().ok().filter(|name| !name.is_empty())
}
