//! The folder of `postrider dev`: keys, the private PostgreSQL, and the settings for other commands.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use postrider::keys::link_key::LinkKey;
use postrider::keys::signing::{SigningAlgorithm, SigningKey};

use crate::arguments::GlobalArguments;
use crate::failure::{Exit, Failure};
use crate::or_fail::OrFail;
use crate::shell::shell_quote;

pub(super) const SETTINGS_FILE: &str = "settings";
/// The variables for the application, for a shell to read.
pub(super) const ENV_FILE: &str = "env";
pub(super) const LINK_KEY_FILE: &str = "link.key";
pub(super) const WEBHOOK_KEY_FILE: &str = "webhook.key";
pub(super) const SEAL_KEY_FILE: &str = "seal.key";
pub(super) const SECRETS_FOLDER: &str = "secrets";
/// One of each algorithm, so that any client or stream can be served.
pub(super) const SIGNING_KEY_FILES: [(&str, SigningAlgorithm); 3] = [
    ("signing-es256.pem", SigningAlgorithm::Es256),
    ("signing-rs256.pem", SigningAlgorithm::Rs256),
    ("signing-eddsa.pem", SigningAlgorithm::EdDsa),
];
const POSTGRES_FOLDER: &str = "postgres";
/// The URL of the private PostgreSQL in its last run.
const LAST_DATABASE_URL_FILE: &str = "database-url";
const GENERATED_FILE_HEADER: &str = "# `postrider dev` writes this file at each start.\n";
const GITIGNORE_FILE: &str = ".gitignore";
const GITIGNORE_CONTENTS: &str = "# Made by `postrider dev`. The keys in this folder are for development only.\n*\n";

/// The absolute path of a folder that has all keys.
pub(super) struct DevFolder(PathBuf);

impl DevFolder {
    /// Creates the folder and the keys that it lacks. Refuses a folder with other files, because git would ignore them
    /// too.
    pub(super) fn open(path: &Path) -> Result<Self, Failure> {
        let unusable = |error: io::Error| write_failure(path, &error);
        fs::create_dir_all(path).map_err(unusable)?;
        let folder = Self(fs::canonicalize(path).map_err(unusable)?);
        let is_own = fs::read_to_string(folder.path(GITIGNORE_FILE)).is_ok_and(|text| text.contains("`postrider dev`"));
        if !is_own {
            if fs::read_dir(path).map_err(unusable)?.next().is_some() {
                let what = format!("{} has files that `postrider dev` did not make", folder.0.display());
                return Err(Failure::new(Exit::Usage, what).advise("name a new or empty folder with --folder"));
            }
            folder.write(GITIGNORE_FILE, GITIGNORE_CONTENTS)?;
        }
        fs::create_dir_all(folder.path(SECRETS_FOLDER)).map_err(unusable)?;
        for file in [LINK_KEY_FILE, WEBHOOK_KEY_FILE, SEAL_KEY_FILE]
            .map(|name| folder.path(name))
            .iter()
            .filter(|file| !file.exists())
        {
            let key = LinkKey::generate().or_exit(Exit::Failed)?;
            key.write_file(file).or_exit(Exit::Failed)?;
        }
        for (name, algorithm) in SIGNING_KEY_FILES.into_iter().filter(|(name, _)| !folder.path(name).exists()) {
            let key = SigningKey::generate(algorithm).or_exit(Exit::Failed)?;
            key.write_pem_file(&folder.path(name)).or_exit(Exit::Failed)?;
        }
        Ok(folder)
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// Puts the private PostgreSQL into this folder. A database URL that an earlier run printed means that server too,
    /// because people export it for their application.
    pub(super) fn apply_database_defaults(&self, global: &GlobalArguments) -> GlobalArguments {
        let printed = fs::read_to_string(self.path(LAST_DATABASE_URL_FILE)).unwrap_or_default();
        let mut global = global.clone();
        global.database_url.take_if(|url| url.is_empty() || url.as_str() == printed.trim());
        global.data.get_or_insert_with(|| self.path(POSTGRES_FOLDER));
        global
    }

    /// Writes the file that leads other commands to this database and these keys.
    pub(super) fn write_settings(
        &self,
        global: &GlobalArguments,
        private_url: Option<&str>,
        listen: SocketAddr,
    ) -> Result<(), Failure> {
        let text = |path: &Path| std::path::absolute(path).unwrap_or_else(|_| path.to_owned()).display().to_string();
        let database = match &global.database_url {
            Some(url) => ("DATABASE_URL", url.clone()),
            None => ("POSTRIDER_DATA", global.data.as_deref().map(text).unwrap_or_default()),
        };
        let settings = [
            database,
            ("POSTRIDER_LISTEN", listen.to_string()),
            ("POSTRIDER_WEBHOOK_KEY", text(&self.path(WEBHOOK_KEY_FILE))),
            ("POSTRIDER_SECRETS", text(&self.path(SECRETS_FOLDER))),
        ];
        let lines = settings.map(|(name, value)| match value.contains('\'') {
            true => format!("{name}=\"{value}\"\n"),
            false => format!("{name}='{value}'\n"),
        });
        self.write(SETTINGS_FILE, &format!("{GENERATED_FILE_HEADER}{}", lines.concat()))?;
        private_url.map_or(Ok(()), |url| self.write(LAST_DATABASE_URL_FILE, &format!("{url}\n")))
    }

    /// Writes the variables of the application, and returns the text of the folder's seal key.
    pub(super) fn write_env_file(&self, database_url: &str) -> Result<String, Failure> {
        let key = LinkKey::from_file(&self.path(SEAL_KEY_FILE)).or_exit(Exit::Failed)?;
        let url = shell_quote(database_url);
        let key = key.to_text().trim().to_owned();
        self.write(
            ENV_FILE,
            &format!("{GENERATED_FILE_HEADER}export DATABASE_URL={url}\nexport POSTRIDER_SEAL_KEY={key}\n"),
        )?;
        Ok(key)
    }

    /// Only the owner can read the file, because a database URL may have a password.
    fn write(&self, name: &str, text: &str) -> Result<(), Failure> {
        let path = self.path(name);
        let file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&path);
        file.and_then(|mut file| file.write_all(text.as_bytes())).map_err(|error| write_failure(&path, &error))
    }
}

fn write_failure(path: &Path, error: &io::Error) -> Failure {
    Failure::new(Exit::Failed, format!("cannot write to {}", path.display()))
        .because(error)
        .advise("name another folder with --folder")
}
