//! Signing keys, link keys and secrets, and the files that hold them.

pub mod link_key;
pub(crate) mod seal_key;
pub(crate) mod sealing;
pub mod secrets;
pub mod signing;
pub mod text_file;

/// Writes bytes as hex digits in lower case.
pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
