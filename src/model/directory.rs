//! The queue's view of directories: whose tables a process reads, and why a delivery waits for another process.

/// The error of a directory's method that the host has left out.
#[derive(thiserror::Error)]
#[error("the host's Directory does not implement {0}")]
pub(crate) struct NotImplemented(pub(crate) &'static str);

/// Shows the sentence, because `unwrap` and `main` print this form.
impl std::fmt::Debug for NotImplemented {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        std::fmt::Display::fmt(self, f)
    }
}
