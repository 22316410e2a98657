//! The configured link keys. The first one makes new tokens, and every key is tried on existing ones.

mod derived;
mod token;
mod unsubscribe;

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::hmac;
use uuid::Uuid;

use self::derived::DerivedKeys;
pub use self::token::LinkToken;
use crate::identity::directory::TokenDigest;
use crate::identity::directory::ids::{AccountId, AddressId, RecoveryId};
use crate::keys::link_key::{LinkKey, LinkKeyError, LinkKeyProblem, fingerprint};

/// The list of keys is empty.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("no link key is configured: add at least one")]
pub struct NoLinkKeys;

/// Keys that link tokens are derived from. The first key makes new tokens. Every key is tried on a token that comes
/// back and on a link that is sent again.
///
/// To change the key while several processes run, finish each step in every process before you start the next:
///
/// 1. Add the new key *last*. It makes no tokens yet, but every process can now read the ones that it will make.
/// 2. Move it *first*. It makes the new links from now on, and the old key is still tried.
/// 3. Remove the old key once its links are no longer needed. Unsubscribe links must work for 30 days, so wait at least
///    30 days after step 2. Recovery links work for an hour, verification links for as long as their key is configured.
///
/// If you put the new key first at once, processes that do not have it yet can neither send nor follow the new links.
///
/// Cheap to clone. `Debug` shows only the number of keys.
#[derive(Clone)]
pub struct LinkKeys(Arc<[DerivedKeys]>);

impl LinkKeys {
    /// The tokens of links are derived from ids, never from a text.
    pub(crate) fn fingerprints(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|key| fingerprint(hmac::sign(&key.verification, b"fingerprint").as_ref()))
    }

    /// Reads files like [`LinkKey::from_file`]. The first file holds the key that makes new tokens. See [`LinkKeys`]
    /// for how to change it.
    ///
    /// # Errors
    /// A file holds no usable key, or no file was named.
    pub fn from_files(paths: &[PathBuf]) -> Result<Self, LinkKeyError> {
        let keys = paths.iter().map(|path| LinkKey::from_file(path)).collect::<Result<Vec<_>, _>>()?;
        Self::new(&keys).map_err(|_| LinkKeyError { path: PathBuf::new(), problem: LinkKeyProblem::NoFile })
    }

    /// Takes the keys. The first one makes new tokens.
    ///
    /// # Errors
    /// The list is empty.
    pub fn new(keys: &[LinkKey]) -> Result<Self, NoLinkKeys> {
        if keys.is_empty() {
            return Err(NoLinkKeys);
        }
        Ok(Self(keys.iter().map(DerivedKeys::from_link_key).collect()))
    }

    /// Returns the number of keys.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Returns the token for a new verification link: HMAC-SHA256 of the address's id.
    pub fn verification_token(&self, address: AddressId) -> LinkToken {
        derive_token(&self.active_keys().verification, address.0)
    }

    /// Returns the token for a new recovery link: HMAC-SHA256 of the recovery's id.
    pub fn recovery_token(&self, recovery: RecoveryId) -> LinkToken {
        derive_token(&self.active_keys().recovery, recovery.0)
    }

    /// Derives the verification token that `digest` belongs to, with the key that made it. Returns `None` if that key
    /// is not configured.
    pub fn verification_token_for(&self, address: AddressId, digest: &TokenDigest) -> Option<LinkToken> {
        find_by_digest(self.0.iter().map(|key| derive_token(&key.verification, address.0)), digest)
    }

    /// Derives the recovery token that `digest` belongs to, with the key that made it. Returns `None` if that key is
    /// not configured.
    pub fn recovery_token_for(&self, recovery: RecoveryId, digest: &TokenDigest) -> Option<LinkToken> {
        find_by_digest(self.0.iter().map(|key| derive_token(&key.recovery, recovery.0)), digest)
    }

    /// Returns the token for an account's one-click unsubscribe link (RFC 8058 3.1): 43 characters of base64url.
    ///
    /// The token contains the account's id, encrypted and authenticated. It therefore identifies the account and the
    /// list by itself, reveals neither, and cannot be forged. An account always gets the same token, which works as
    /// long as its key is configured.
    pub fn unsubscribe_token(&self, account: AccountId) -> String {
        unsubscribe::seal(&self.active_keys().unsubscribe, account)
    }

    /// Returns the account that an unsubscribe token belongs to. Returns `None` if none of these keys made the token,
    /// and for any other spelling of a valid token.
    pub fn read_unsubscribe_token(&self, token: &str) -> Option<AccountId> {
        self.0.iter().find_map(|key| unsubscribe::open(&key.unsubscribe, token))
    }

    #[allow(clippy::indexing_slicing)] // `new` takes no empty list
    fn active_keys(&self) -> &DerivedKeys {
        &self.0[0]
    }
}

impl fmt::Debug for LinkKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LinkKeys").field("count", &self.count()).finish_non_exhaustive()
    }
}

fn derive_token(key: &hmac::Key, id: Uuid) -> LinkToken {
    LinkToken::from_bytes(hmac::sign(key, id.as_bytes()).as_ref())
}

fn find_by_digest(mut tokens: impl Iterator<Item = LinkToken>, digest: &TokenDigest) -> Option<LinkToken> {
    tokens.find(|token| verify_slices_are_equal(&token.digest().0, &digest.0).is_ok())
}
