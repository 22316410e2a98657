//! Supervision needs panics to unwind. A test compiles this file alone, so it must import nothing.

/// Returns a warning if this program aborts on a panic.
pub(crate) fn warning() -> Option<&'static str> {
    cfg!(panic = "abort").then_some(
        "this program is built with panic = \"abort\", so a panic in a channel, an observer or an actor ends the whole \
         process; remove that setting from the Cargo profile to get a retry or a restart instead",
    )
}
