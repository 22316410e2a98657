//! Keeps a secret out of messages if it was given in place of the path of its file.
//!
//! The packages for Python and Node.js have the same rule. `tests/data/shown_paths.json` has the cases for all three.

use std::path::{Path, PathBuf};

const REDACTED_PATH_MESSAGE: &str = "[hidden: give the path of a file, not the secret itself]";
/// Longer than the words in names of files, and shorter than any key.
const MAX_FILE_NAME_WORD_LEN: usize = 24;
/// A random text of 43 characters has about 18 switches, and `ed25519_pkcs8.pem` has 2.
const MAX_CHAR_CLASS_SWITCHES: usize = 4;
/// 32 bytes in base64.
#[cfg(feature = "embed")]
const MIN_BASE64_KEY_LEN: usize = 43;

/// Returns the path as an error or a log line may show it.
///
/// The part of the path that exists is no secret, so it stays. The rest stays if it reads like the name of a file, as
/// `keys/seal.key` does. Otherwise a note replaces it. A single word such as `hunter2` is replaced too, because it may
/// be a password. Blocks while it looks for the file.
pub fn shown(path: &Path) -> PathBuf {
    let existing = path.ancestors().find(|part| part.symlink_metadata().is_ok()).unwrap_or(Path::new(""));
    let missing = path.strip_prefix(existing).unwrap_or(path).to_string_lossy();
    let is_one_word = !path.to_string_lossy().contains(['/', '\\', '.']);
    if missing.is_empty() || !is_one_word && is_plausible_file_name(&missing) {
        return path.to_owned();
    }
    existing.join(REDACTED_PATH_MESSAGE)
}

/// Tells a key in base64 without padding from the path of a missing file, which must not pass for a key that anyone can
/// guess. Blocks while it looks for the first folder. `tests/data/unpadded_keys.json` has the cases.
#[cfg(feature = "embed")]
pub(crate) fn is_random_base64(text: &str) -> bool {
    let folder = text.trim_start_matches('/').split_once('/').and_then(|(_, rest)| text.strip_suffix(rest));
    // In random text, each is about two fifths of the length.
    let counts = [
        text.matches(char::is_uppercase).count(),
        text.matches(char::is_lowercase).count(),
        count_char_class_switches(text),
    ];
    text.len() >= MIN_BASE64_KEY_LEN
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "+/_-".contains(c))
        && counts.iter().all(|count| 7 * count >= text.len())
        && !folder.is_some_and(|folder| Path::new(folder).exists())
}

fn is_plausible_file_name(text: &str) -> bool {
    text.chars().all(|c| c.is_alphanumeric() || "/\\._- ~$".contains(c))
        && text.split(|c: char| !c.is_ascii_alphanumeric()).all(|word| word.len() <= MAX_FILE_NAME_WORD_LEN)
        && count_char_class_switches(text) <= MAX_CHAR_CLASS_SWITCHES
}

fn count_char_class_switches(text: &str) -> usize {
    let is_switch = |(previous, next): &(char, char)| {
        previous.is_ascii_lowercase() && next.is_ascii_uppercase()
            || previous.is_ascii_alphabetic() && next.is_ascii_digit()
            || previous.is_ascii_digit() && next.is_ascii_alphabetic()
    };
    text.chars().zip(text.chars().skip(1)).filter(is_switch).count()
}
