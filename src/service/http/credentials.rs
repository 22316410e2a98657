//! The logins of the admin page: a file or a variable of `name:role:hash` lines, hashed with Argon2id.

use std::path::Path;

use argon2::{Argon2, PasswordHash, PasswordHasher, PasswordVerifier};
use clap::ValueEnum;
use icu_normalizer::ComposingNormalizerBorrowed;
use uuid::Uuid;

use crate::keys::text_file::reading::{self, SMALL};
use crate::queue::Operator;
use crate::service::failure::{Exit, Failure};
use crate::web::admin::{Role, Visitor};

const CREATE_ACCOUNT_HINT: &str = "create a line for it with `postrider keys hash-password --name NAME`";

/// A [`Role`] as the file spells it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum CredentialRole {
    Viewer,
    Operator,
}

impl CredentialRole {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Viewer => "viewer",
            Self::Operator => "operator",
        }
    }

    const fn to_role(self) -> Role {
        match self {
            Self::Viewer => Role::Viewer,
            Self::Operator => Role::Operator,
        }
    }
}

/// A line of the file.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct AdminCredential {
    pub(super) visitor: Visitor,
    pub(super) hash: String,
}

/// All logins of a file, one for each name.
#[derive(Debug, Clone)]
pub(super) struct AdminCredentials(Vec<AdminCredential>);

/// A line that is no account.
struct BadLine<'a> {
    number: usize,
    line: &'a str,
}

/// The accounts of a file, which may be none.
pub(super) struct CredentialsFile {
    pub(super) credentials: AdminCredentials,
    /// The error for the first line that is no account.
    pub(super) bad_line: Option<Failure>,
}

impl AdminCredentials {
    /// Reads the file. If several lines have the same name, the last one counts, so a new password can be appended.
    pub(super) fn read(file: &Path) -> Result<CredentialsFile, Failure> {
        let refused = || Failure::new(Exit::Usage, "cannot use --admin-credentials (POSTRIDER_ADMIN_CREDENTIALS)");
        let text = reading::read(file, SMALL).map_err(|error| refused().because(&error))?;
        let (credentials, bad_line) = Self::from_lines(&text, parse_line);
        let bad_line = bad_line.map(|BadLine { number, .. }| {
            refused()
                .advise(format!("line {number} of {} is not `name:role:hash`; {CREATE_ACCOUNT_HINT}", file.display()))
        });
        if credentials.0.is_empty() && bad_line.is_none() {
            tracing::warn!(
                file = %file.display(),
                next = CREATE_ACCOUNT_HINT,
                "the file has no admin accounts, so nobody can sign in to the admin page"
            );
        }
        Ok(CredentialsFile { credentials, bad_line })
    }

    /// Reads the lines from the value of `setting`. No error repeats a part of the value.
    pub(super) fn from_value(setting: &str, value: &str) -> Result<Self, Failure> {
        let text = value.replace("\\r\\n", "\n").replace("\\n", "\n");
        // A hash that was cut off can still be well-formed, but fits no password.
        let is_whole = |account: &AdminCredential| {
            PasswordHash::new(&account.hash)
                .is_ok_and(|it| it.hash.is_some_and(|hash| hash.len() >= argon2::Params::DEFAULT_OUTPUT_LEN))
        };
        let refused = |why: &str| Failure::new(Exit::Usage, format!("cannot use {setting}: {why}"));
        let (credentials, bad_line) = Self::from_lines(&text, |line| parse_line(line).filter(is_whole));
        if let Some(BadLine { number, line }) = bad_line {
            let (why, next) = explain_bad_line(line);
            return Err(refused(&format!("line {number} {why}")).advise(next));
        }
        if credentials.0.is_empty() {
            return Err(refused("it has no admin accounts").advise(CREATE_ACCOUNT_HINT));
        }
        Ok(credentials)
    }

    /// Also returns the first bad line. A bad line replaces the earlier ones of its name too, whose passwords may have
    /// leaked.
    fn from_lines(text: &str, parse: impl Fn(&str) -> Option<AdminCredential>) -> (Self, Option<BadLine<'_>>) {
        let mut credentials: Vec<AdminCredential> = Vec::new();
        let mut bad_line = None;
        for (number, line) in reading::lines(text).filter(|(_, line)| !line.starts_with('#')) {
            let name = line.split(':').next().unwrap_or_default().trim();
            credentials.retain(|known| known.name() != name);
            match parse(line) {
                Some(credential) => credentials.push(credential),
                None => bad_line = bad_line.or(Some(BadLine { number, line })),
            }
        }
        (Self(credentials), bad_line)
    }

    /// The login with this name.
    pub(super) fn find(&self, name: &str) -> Option<&AdminCredential> {
        self.0.iter().find(|credential| credential.name() == name)
    }

    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(AdminCredential::name)
    }

    /// Checks a password. An unknown name takes about as long as a known one, so the time does not reveal names. This
    /// takes tens of milliseconds: do not call it on a thread that other tasks need.
    pub(super) fn verify(&self, name: &str, password: &str) -> Option<Visitor> {
        let known = self.find(name);
        let hash = known.or(self.0.first())?.hash.as_str();
        let hash = PasswordHash::new(hash).ok()?;
        let is_hashed = |password: &str| Argon2::default().verify_password(password.as_bytes(), &hash).is_ok();
        let normalized = normalize_password(password);
        // Earlier releases hashed a password as it was typed.
        let fits = is_hashed(&normalized) || (normalized != password && is_hashed(password));
        known.filter(|_| fits).map(|credential| credential.visitor.clone())
    }
}

impl AdminCredential {
    fn name(&self) -> &str {
        self.visitor.operator.name()
    }
}

fn parse_line(line: &str) -> Option<AdminCredential> {
    let mut parts = line.splitn(3, ':').map(str::trim);
    let operator = Operator::new(parts.next()?)?;
    let role = CredentialRole::from_str(parts.next()?, true).ok()?.to_role();
    let hash = parts.next()?;
    PasswordHash::new(hash).ok().filter(|hash| hash.algorithm.as_str().starts_with("argon2"))?;
    Some(AdminCredential { visitor: Visitor { operator, role }, hash: hash.to_owned() })
}

/// The fault of a line from a variable, and the next step.
fn explain_bad_line(line: &str) -> (&'static str, &'static str) {
    let hash = line.splitn(3, ':').nth(2).unwrap_or_default();
    if hash.matches("$argon2").count() > 1 {
        ("has several accounts", "separate them by line ends or \\n, and put the value in single quotes")
    } else if hash.contains("$$") || hash.contains("\\$") {
        ("has a hash whose $ signs are still escaped", "write each as a plain $, and put the value in single quotes")
    } else if hash.contains(",t=") && !hash.contains("$argon2") {
        (
            "has a damaged hash, because a shell or Compose took its $ signs for variables",
            "put the value in single quotes; in compose.yaml itself, write each $ as $$",
        )
    } else {
        (
            "is not `name:role:hash`, or is cut off",
            "put the whole line from `postrider keys hash-password --name NAME` in single quotes",
        )
    }
}

/// Maps each kind of space to U+0020 and composes the letters (RFC 8265 4.2.2). No character is refused, because a
/// password of an earlier release may have any.
fn normalize_password(password: &str) -> String {
    let is_space = |character| {
        matches!(character, '\u{a0}' | '\u{1680}' | '\u{2000}'..='\u{200a}' | '\u{202f}' | '\u{205f}' | '\u{3000}')
    };
    ComposingNormalizerBorrowed::new_nfc().normalize(&password.replace(is_space, " ")).into_owned()
}

/// The line of the file for a login.
pub fn hash_password(name: &str, role: CredentialRole, password: &str) -> Result<String, Failure> {
    let failed =
        |error: argon2::password_hash::Error| Failure::new(Exit::Failed, format!("cannot hash the password: {error}"));
    let salt = Uuid::new_v4().into_bytes();
    let hash =
        Argon2::default().hash_password_with_salt(normalize_password(password).as_bytes(), &salt).map_err(failed)?;
    Ok(format!("{name}:{}:{hash}\n", role.as_str()))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    const TYPED: &str = "grüne Mühle am Bach";
    const PASTED: &str = "gru\u{308}ne\u{a0}Mu\u{308}hle\u{3000}am Bach";

    fn admits(line: &str, password: &str) -> bool {
        AdminCredentials::from_lines(line, parse_line).0.verify("ada", password).is_some()
    }

    #[test]
    fn a_password_fits_however_its_letters_and_spaces_are_encoded() {
        let line = hash_password("ada", CredentialRole::Viewer, PASTED).unwrap();
        assert!(admits(&line, TYPED) && admits(&line, PASTED));
        assert!(!admits(&line, "grune Muhle am Bach"));
    }

    #[test]
    fn the_hash_of_a_password_that_was_not_normalized_still_fits() {
        let hash = Argon2::default().hash_password_with_salt(PASTED.as_bytes(), &[7; 16]).unwrap();
        assert!(admits(&format!("ada:viewer:{hash}"), PASTED));
    }
}
