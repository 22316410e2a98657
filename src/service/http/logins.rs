//! The logins of the admin page while `serve` runs. A change of their file takes effect at once.
//!
//! Only the file as it is now admits anyone. If a fault in it kept the earlier accounts, a removal could fail
//! unnoticed.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard};
use std::time::{Instant, SystemTime};

use crate::model::mutex::IgnorePoison;
use crate::service::failure::Failure;
use crate::service::http::credentials::{AdminCredentials, CredentialsFile};
use crate::service::settings::naming::SettingNameStyle;
use crate::web::admin::Visitor;

/// When a file was changed, and its size. `None` if it cannot be looked at.
type ModifiedTimeAndSize = Option<(SystemTime, u64)>;

/// A file of logins, which is read again after each change.
pub(crate) struct ReloadingCredentials {
    /// `None` if a setting holds the logins themselves.
    file: Option<PathBuf>,
    current: Mutex<LoadedCredentials>,
    naming: SettingNameStyle,
}

struct LoadedCredentials {
    stamp: ModifiedTimeAndSize,
    credentials: AdminCredentials,
    /// While the file cannot be read, `credentials` are not used. They only show afterwards whose sessions may go on.
    is_unreadable: bool,
    /// When the line of a name changed. Sessions that began before have ended.
    changed_at: HashMap<String, Instant>,
}

impl ReloadingCredentials {
    pub(crate) fn read(file: PathBuf) -> Result<Self, Failure> {
        let stamp = read_file_stamp(&file);
        let CredentialsFile { credentials, bad_line } = AdminCredentials::read(&file)?;
        bad_line.map_or(Ok(()), Err)?;
        let current = LoadedCredentials { stamp, credentials, is_unreadable: false, changed_at: HashMap::new() };
        Ok(Self { file: Some(file), current: Mutex::new(current), naming: SettingNameStyle::Flags })
    }

    pub(super) fn without_file(credentials: AdminCredentials) -> Self {
        let current = LoadedCredentials { stamp: None, credentials, is_unreadable: false, changed_at: HashMap::new() };
        Self { file: None, current: Mutex::new(current), naming: SettingNameStyle::Flags }
    }

    /// Sets how the log names the setting of a file that becomes damaged or unreadable.
    pub(super) fn with_naming(self, naming: SettingNameStyle) -> Self {
        Self { naming, ..self }
    }

    /// The visitor with this name and password.
    pub(crate) fn verify(&self, name: &str, password: &str) -> Option<Visitor> {
        let credentials = self.reload_if_changed()?.credentials.clone();
        credentials.verify(name, password)
    }

    pub(crate) fn password_hash(&self, name: &str) -> Option<String> {
        self.reload_if_changed()?.credentials.find(name).map(|login| login.hash.clone())
    }

    /// Whether the login of a session is still the one that it began with.
    pub(crate) fn is_session_valid(&self, visitor: &Visitor, session_began: Instant) -> bool {
        let Some(current) = self.reload_if_changed() else { return false };
        let name = visitor.operator.name();
        current.credentials.find(name).is_some()
            && current.changed_at.get(name).is_none_or(|changed| *changed <= session_began)
    }

    /// The logins as the file has them now. `None` if it cannot be read.
    fn reload_if_changed(&self) -> Option<MutexGuard<'_, LoadedCredentials>> {
        let mut current = self.current.locked();
        let Some(file) = &self.file else { return Some(current) };
        let stamp = read_file_stamp(file);
        // A change of the file's permissions leaves its stamp as it was.
        if stamp == current.stamp && !current.is_unreadable {
            return Some(current);
        }

        current.stamp = stamp;
        match AdminCredentials::read(file) {
            Ok(CredentialsFile { credentials, bad_line }) => {
                current.replace(credentials);
                if let Some(failure) = bad_line {
                    let (error, next) = self.naming.rewrite_failure(failure).told();
                    tracing::error!(
                        error,
                        next,
                        "a line of the admin accounts is damaged; only the others can sign in"
                    );
                }
                Some(current)
            }
            Err(failure) => {
                if !current.is_unreadable {
                    let (error, next) = self.naming.rewrite_failure(failure).told();
                    tracing::error!(
                        error,
                        next,
                        "the admin accounts cannot be read; nobody can use the page until they can"
                    );
                }
                current.is_unreadable = true;
                None
            }
        }
    }
}

impl LoadedCredentials {
    fn replace(&mut self, credentials: AdminCredentials) {
        let now = Instant::now();
        for name in self.credentials.names().filter(|name| credentials.find(name) != self.credentials.find(name)) {
            self.changed_at.insert(name.to_owned(), now);
        }
        self.credentials = credentials;
        self.is_unreadable = false;
        tracing::info!("the accounts of the admin page were read again, because their file changed");
    }
}

fn read_file_stamp(file: &Path) -> ModifiedTimeAndSize {
    let found = std::fs::metadata(file).ok()?;
    Some((found.modified().ok()?, found.len()))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::service::http::credentials::{CredentialRole, hash_password};

    #[test]
    fn a_file_change_ends_only_the_sessions_of_changed_accounts() {
        let folder = support::temp_dir();
        let file = folder.path().join("logins");
        let line = |name, password| hash_password(name, CredentialRole::Viewer, password).unwrap();
        let ada = line("ada", "the first password");
        let bob = line("bob", "the password of bob");
        std::fs::write(&file, format!("\u{feff}{ada}{bob}")).unwrap();
        let logins = ReloadingCredentials::read(file.clone()).unwrap();
        let ada_visitor = logins.verify("ada", "the first password");
        let bob_visitor = logins.verify("bob", "the password of bob");
        let ada_visitor = ada_visitor.unwrap();
        let bob_visitor = bob_visitor.unwrap();
        let began = Instant::now();
        assert!(logins.is_session_valid(&ada_visitor, began) && logins.is_session_valid(&bob_visitor, began));

        // A new password is appended, as the manual says. The last line counts.
        let new = line("ada", "the second password");
        std::fs::write(&file, format!("{ada}{bob}{}", new.replace('\n', "\r\n"))).unwrap();
        assert!(!logins.is_session_valid(&ada_visitor, began) && logins.is_session_valid(&bob_visitor, began));
        assert!(logins.verify("ada", "the first password").is_none());
        assert_eq!(logins.verify("ada", "the second password"), Some(ada_visitor.clone()));
        assert!(logins.is_session_valid(&ada_visitor, Instant::now()), "a new session");

        std::fs::write(&file, &new).unwrap();
        assert!(!logins.is_session_valid(&bob_visitor, began) && logins.verify("bob", "the password of bob").is_none());
    }

    #[test]
    fn a_removal_works_whatever_is_left_of_the_file() {
        const PASSWORD: &str = "the password of both";
        let folder = support::temp_dir();
        let file = folder.path().join("logins");
        let [ada, bob] = ["ada", "bob"].map(|name| hash_password(name, CredentialRole::Viewer, PASSWORD).unwrap());
        let both_logins = format!("{ada}{bob}");
        for (remaining_text, is_bob_left) in [
            (String::new(), false),
            (format!("# {ada}"), false),
            (format!("{bob}carl:vie"), true),
            (format!("{both_logins}ada:viewer:locked\n"), true),
        ] {
            std::fs::write(&file, &both_logins).unwrap();
            let logins = ReloadingCredentials::read(file.clone()).unwrap();
            let visitor = logins.verify("ada", PASSWORD).unwrap();
            let began = Instant::now();
            std::fs::write(&file, &remaining_text).unwrap();
            assert!(
                logins.verify("ada", PASSWORD).is_none() && !logins.is_session_valid(&visitor, began),
                "{remaining_text}"
            );
            assert_eq!(logins.password_hash("bob").is_some(), is_bob_left, "{remaining_text}");
            std::fs::write(&file, &both_logins).unwrap();
            assert!(!logins.is_session_valid(&visitor, began), "the session has ended for good: {remaining_text}");
        }

        let logins = ReloadingCredentials::read(file.clone()).unwrap();
        let visitor = logins.verify("ada", PASSWORD).unwrap();
        let began = Instant::now();
        std::fs::remove_file(&file).unwrap();
        assert!(logins.verify("ada", PASSWORD).is_none() && !logins.is_session_valid(&visitor, began));
        std::fs::write(&file, &both_logins).unwrap();
        assert!(logins.is_session_valid(&visitor, began), "a file that was only away ends no session");

        std::fs::write(&file, format!("{both_logins}carl:vie")).unwrap();
        assert!(ReloadingCredentials::read(file).is_err(), "a start refuses a damaged line");
    }

    #[test]
    fn the_log_names_the_setting_of_a_faulty_file_as_the_host_wrote_it() {
        let folder = support::temp_dir();
        let file = folder.path().join("logins");
        std::fs::write(&file, "").unwrap();
        let logins = ReloadingCredentials::read(file.clone()).unwrap().with_naming(SettingNameStyle::Variables);
        let log = support::outbound::Captured::default();
        let _capturing = log.everything_of_ours();

        std::fs::write(&file, "carl:vie").unwrap();
        assert!(logins.password_hash("carl").is_none());
        std::fs::remove_file(&file).unwrap();
        assert!(logins.password_hash("carl").is_none());

        let log = log.text();
        assert_eq!(log.matches("cannot use POSTRIDER_ADMIN_CREDENTIALS").count(), 2, "{log}");
        assert!(!log.contains("--admin-credentials"), "{log}");
    }
}
