//! Reads a new password of the admin page.

pub(super) use postrider::internal::CredentialRole;
use postrider::internal::hash_password;
use postrider::queue::Operator;

use super::failure::{Exit, Failure};
use super::secret_input::{EndKey, read_secret};

const MIN_PASSWORD_CHARS: usize = 12;
const MAX_INPUT_BYTES: u64 = 4096;

/// `postrider keys hash-password`: reads a password from standard input and returns its line for the file.
pub(super) fn hash_password_from_stdin(name: &str, role: CredentialRole) -> Result<String, Failure> {
    if Operator::new(name).is_none() || name.contains(':') || name.starts_with('#') {
        return Err(Failure::new(Exit::Usage, "--name is not valid")
            .advise("use up to 200 characters, no colon, and no # at the beginning"));
    }

    let password = read_secret("password", EndKey::Enter, MAX_INPUT_BYTES, |problem| {
        Failure::new(Exit::Usage, "cannot read the password from standard input").because(&problem)
    })?;
    let password = password.trim_matches('\n');
    if password.contains('\n') || password.trim() != password {
        return Err(Failure::new(Exit::Usage, "the password has white space at an end, or several lines")
            .advise("remove the white space and line breaks, because they are invisible in the sign-in form"));
    }
    if password.chars().count() < MIN_PASSWORD_CHARS {
        return Err(Failure::new(
            Exit::Usage,
            format!("the password is too short: use {MIN_PASSWORD_CHARS} characters or more"),
        ));
    }
    hash_password(name, role, password)
}
