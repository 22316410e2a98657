//! The configured signing keys: the one that signs for each algorithm, and the published set.

use std::path::PathBuf;
use std::sync::Arc;

use serde_json::{Value, json};

use super::{KeyFile, SigningAlgorithm, SigningKey, SigningKeyError};

/// All published keys in order. **The first key of an algorithm signs.**
///
/// Rotate keys in three steps, so that a receiver can always find the key of a token:
///
/// 1. Add the new key *after* the old one. Wait until every replica has it and the receivers' caches of the set have
///    expired.
/// 2. Move the new key before the old one. It signs from now on.
/// 3. Remove the old key once the last token that it signed has expired, two minutes later.
///
/// Cheap to clone, because clones share the keys.
#[derive(Debug, Clone)]
pub struct SigningKeys {
    keys: Arc<[SigningKey]>,
}

/// The reason that keys cannot form a set.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SigningKeysError {
    /// The list of keys is empty.
    #[error("no signing key is configured: add at least one")]
    Empty,
    /// A key is in the list twice, or two keys have the same id.
    #[error("the signing key {kid} is configured twice")]
    Duplicate {
        /// The key's id, which is public.
        kid: String,
    },
    /// Two files hold the same key, one file is named twice, or two keys have the same id.
    #[error("{} and {} contain the same signing key {kid}, or two keys with this id: remove one", first.display(), second.display())]
    DuplicateFiles {
        /// The key's id, which is public.
        kid: String,
        /// The earlier file.
        first: PathBuf,
        /// The later file.
        second: PathBuf,
    },
    /// A file holds no usable signing key.
    #[error(transparent)]
    File(#[from] SigningKeyError),
}

impl SigningKeys {
    /// Takes the keys. The first one of each algorithm signs.
    ///
    /// # Errors
    /// The list is empty or contains a key twice.
    pub fn new(keys: Vec<SigningKey>) -> Result<Self, SigningKeysError> {
        if keys.is_empty() {
            return Err(SigningKeysError::Empty);
        }
        match first_duplicate(&keys) {
            Some((_, later)) => Err(SigningKeysError::Duplicate { kid: keys[later].kid().to_owned() }),
            None => Ok(Self { keys: keys.into() }),
        }
    }

    /// Reads one key from each file. The first one of each algorithm signs. Blocks while it reads.
    ///
    /// # Errors
    /// No file was named, a file holds no usable key, or two files hold the same one.
    pub fn from_pem_files(paths: &[PathBuf]) -> Result<Self, SigningKeysError> {
        let files: Vec<KeyFile> = paths.iter().map(|path| KeyFile::without_kid(path.clone())).collect();
        Self::from_key_files(&files)
    }

    /// Reads one key from each file, and gives it the id that is named with the file. The first one of each algorithm
    /// signs. Blocks while it reads.
    ///
    /// # Errors
    /// No file was named, a file holds no usable key, or two files hold the same one or keys with the same id.
    pub fn from_key_files(files: &[KeyFile]) -> Result<Self, SigningKeysError> {
        let keys = files.iter().map(KeyFile::read).collect::<Result<Vec<_>, _>>()?;
        match first_duplicate(&keys) {
            Some((first, second)) => Err(SigningKeysError::DuplicateFiles {
                kid: keys[second].kid().to_owned(),
                first: files[first].path().to_owned(),
                second: files[second].path().to_owned(),
            }),
            None => Self::new(keys),
        }
    }

    /// Returns the key that signs with `algorithm`, which is the first one that can. Returns `None` if there is none.
    pub fn signer(&self, algorithm: SigningAlgorithm) -> Option<&SigningKey> {
        self.keys.iter().find(|key| key.algorithm() == algorithm)
    }

    /// Iterates over the published keys in order.
    pub fn iter(&self) -> impl Iterator<Item = &SigningKey> {
        self.keys.iter()
    }

    /// Returns the JSON Web Key Set (RFC 7517 5) with the public parts of all keys. The host serves it at its
    /// `jwks_uri`.
    pub fn jwks(&self) -> Value {
        json!({ "keys": self.keys.iter().map(SigningKey::jwk).collect::<Vec<_>>() })
    }
}

/// Returns the positions of the first key that occurs twice, the earlier one first.
fn first_duplicate(keys: &[SigningKey]) -> Option<(usize, usize)> {
    keys.iter().enumerate().find_map(|(later, key)| {
        let earlier = keys[..later].iter().position(|other| other.kid() == key.kid())?;
        Some((earlier, later))
    })
}
