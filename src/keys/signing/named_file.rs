//! The file of a signing key, and the key id that a setting names with it.

use std::fmt;
use std::path::{Path, PathBuf};

use super::keys::check_key_id;
use super::{InvalidKeyId, SigningKey, SigningKeyError};
use crate::keys::text_file::shown;

/// A file with a private key, and the `kid` under which the key is published if the file does not say it.
#[derive(Clone, PartialEq, Eq)]
pub struct KeyFile {
    path: PathBuf,
    kid: Option<String>,
}

impl fmt::Debug for KeyFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KeyFile").field("path", &shown(&self.path)).field("kid", &self.kid).finish()
    }
}

impl KeyFile {
    /// Reads a setting: `FILE`, or `FILE#KID` to give the key the id KID. A file whose own name has a `#` is found too.
    ///
    /// # Errors
    /// The part after the `#` cannot be a key id.
    pub fn parse(setting: impl Into<PathBuf>) -> Result<Self, InvalidKeyId> {
        let whole = setting.into();
        let parts = whole.to_str().and_then(|text| text.split_once('#')).filter(|_| !whole.exists());
        match parts {
            Some((path, kid)) => Ok(Self { path: path.into(), kid: Some(check_key_id(kid.to_owned())?) }),
            None => Ok(Self::without_kid(whole)),
        }
    }

    pub(super) const fn without_kid(path: PathBuf) -> Self {
        Self { path, kid: None }
    }

    /// The file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Reads the key, and gives it the id. Blocks while it reads.
    ///
    /// # Errors
    /// The file holds no usable key.
    pub fn read(&self) -> Result<SigningKey, SigningKeyError> {
        let key = SigningKey::from_pem_file(&self.path)?;
        Ok(match &self.kid {
            Some(kid) => key.with_validated_kid(kid.clone()),
            None => key,
        })
    }
}
