//! The folder of `postrider dev`: keys, the private PostgreSQL, and the settings for other commands.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use postrider::channels::mail::links::LinkKey;
use postrider::keys::signing::{SigningAlgorithm, SigningKey};

use crate::arguments::Global;
use crate::failure::{Exit, Failure};
use crate::or_fail::OrFail;
use crate::shell::quoted;

pub(super) const SETTINGS: &str = "settings";
/// The variables for the application, for a shell to read.
pub(super) const VARIABLES: &str = "env";
pub(super) const LINK_KEY: &str = "link.key";
pub(super) const WEBHOOK_KEY: &str = "webhook.key";
pub(super) const SEAL_KEY: &str = "seal.key";
pub(super) const SECRETS: &str = "secrets";
/// One of each algorithm, so that any client or stream can be served.
pub(super) const SIGNING_KEYS: [(&str, SigningAlgorithm); 3] = [
    ("signing-es256.pem", SigningAlgorithm::Es256),
    ("signing-rs256.pem", SigningAlgorithm::Rs256),
    ("signing-eddsa.pem", SigningAlgorithm::EdDsa),
];
const POSTGRES: &str = "postgres";
/// The URL of the private PostgreSQL in its last run.
const DATABASE_URL: &str = "database-url";
const REWRITTEN: &str = "# `postrider dev` writes this file at each start.\n";
const GITIGNORE: &str = ".gitignore";
const IGNORE_ALL: &str = "# Made by `postrider dev`. The keys in this folder are for development only.\n*\n";

/// The absolute path of a folder that has all keys.
pub(super) struct Folder(PathBuf);

impl Folder {
    /// Creates the folder and the keys that it lacks. Refuses a folder with other files, because git would ignore them too.
    pub(super) fn open(path: &Path) -> Result<Self, Failure> {
        let unusable = |error: io::Error| cannot_write(path, &error);
        fs::create_dir_all(path).map_err(unusable)?;
        let folder = Self(fs::canonicalize(path).map_err(unusable)?);
        let is_own = fs::read_to_string(folder.path(GITIGNORE)).is_ok_and(|text| text.contains("`postrider dev`"));
        if !is_own {
            if fs::read_dir(path).map_err(unusable)?.next().is_some() {
                let what = format!("{} has files that `postrider dev` did not make", folder.0.display());
                return Err(Failure::new(Exit::Usage, what).advise("name a new or empty folder with --folder"));
            }
            folder.write(GITIGNORE, IGNORE_ALL)?;
        }
        fs::create_dir_all(folder.path(SECRETS)).map_err(unusable)?;
        for file in [LINK_KEY, WEBHOOK_KEY, SEAL_KEY].map(|name| folder.path(name)).iter().filter(|file| !file.exists())
        {
            let key = LinkKey::generate().or_exit(Exit::Failed)?;
            key.write_file(file).or_exit(Exit::Failed)?;
        }
        for (name, algorithm) in SIGNING_KEYS.into_iter().filter(|(name, _)| !folder.path(name).exists()) {
            let key = SigningKey::generate(algorithm).or_exit(Exit::Failed)?;
            key.write_pem_file(&folder.path(name)).or_exit(Exit::Failed)?;
        }
        Ok(folder)
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// Puts the private PostgreSQL into this folder. A `DATABASE_URL` that an earlier run printed means that server too,
    /// because people export it for their application.
    pub(super) fn with_database(&self, global: &Global) -> Global {
        let printed = fs::read_to_string(self.path(DATABASE_URL)).unwrap_or_default();
        let mut global = global.clone();
        global.database_url.take_if(|url| url.is_empty() || url.as_str() == printed.trim());
        global.data.get_or_insert_with(|| self.path(POSTGRES));
        global
    }

    /// Writes the file that leads other commands to this database and these keys.
    pub(super) fn write_settings(
        &self,
        global: &Global,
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
            ("POSTRIDER_WEBHOOK_KEY", text(&self.path(WEBHOOK_KEY))),
            ("POSTRIDER_SECRETS", text(&self.path(SECRETS))),
        ];
        let lines = settings.map(|(name, value)| match value.contains('\'') {
            true => format!("{name}=\"{value}\"\n"),
            false => format!("{name}='{value}'\n"),
        });
        self.write(SETTINGS, &format!("{REWRITTEN}{}", lines.concat()))?;
        private_url.map_or(Ok(()), |url| self.write(DATABASE_URL, &format!("{url}\n")))
    }

    /// Writes the variables of the application, and returns the text of the folder's seal key.
    pub(super) fn write_variables(&self, database_url: &str) -> Result<String, Failure> {
        let key = LinkKey::from_file(&self.path(SEAL_KEY)).or_exit(Exit::Failed)?;
        let (url, key) = (quoted(database_url), key.to_text().trim().to_owned());
        self.write(VARIABLES, &format!("{REWRITTEN}export DATABASE_URL={url}\nexport POSTRIDER_SEAL_KEY={key}\n"))?;
        Ok(key)
    }

    /// Only the owner can read the file, because a database URL may have a password.
    fn write(&self, name: &str, text: &str) -> Result<(), Failure> {
        let path = self.path(name);
        let file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&path);
        file.and_then(|mut file| file.write_all(text.as_bytes())).map_err(|error| cannot_write(&path, &error))
    }
}

fn cannot_write(path: &Path, error: &io::Error) -> Failure {
    Failure::new(Exit::Failed, format!("cannot write to {}", path.display()))
        .because(error)
        .advise("name another folder with --folder")
}
