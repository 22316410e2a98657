//! Divides the process's limit of open files: half for attempts, a quarter for idle connections, and the rest for the
//! host.

#[cfg(not(unix))]
fn limit() -> usize {
    usize::MAX
}

#[cfg(unix)]
fn limit() -> usize {
    use rustix::process::{Resource, getrlimit};

    getrlimit(Resource::Nofile).current.and_then(|files| usize::try_from(files).ok()).unwrap_or(usize::MAX)
}

/// The most slots of all channels. An attempt has two sockets while it looks a name up or tries two addresses.
pub(crate) fn max_sender_slots() -> usize {
    limit() / 4
}

/// The most idle connections of all HTTPS clients, including those whose body is read after the attempt.
pub(crate) fn max_idle_connections() -> usize {
    limit() / 4
}
