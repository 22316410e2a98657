//! Builds the links in e-mails from the addresses of the host's pages and from tokens, which are derived from keys.
//!
//! A host needs [`LinkKeys`] if its own tables hold verifications or recoveries, and gets them from
//! [`Postrider::link_keys`]. [`Postrider::builder`] builds the rest from the settings.
//!
//! The database stores only the SHA-256 digest of a token, so a reader of the database cannot follow a link. The sender
//! derives the token from a key each time it sends the link. After a change of keys, the sender tries each configured
//! key until the derived token matches the digest.
//!
#![doc = embed_link!("Postrider::link_keys")]
#![doc = embed_link!("Postrider::builder")]

mod pages;

pub use self::pages::{Page, Pages, PagesError};
pub use crate::identity::link_keys::{LinkKeys, LinkToken, NoLinkKeys};

/// The pages and keys that links are built from. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Links {
    /// The addresses of the host's pages.
    pub pages: Pages,
    /// The keys that tokens are derived from.
    pub keys: LinkKeys,
}
