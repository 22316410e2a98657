//! The errors that stop the second act before it starts.

use postrider::channels::mail::AddressError;
use postrider::channels::mail::content::TemplateError;
use postrider::channels::mail::links::{NoLinkKeys, PagesError};
use postrider::channels::mail::smtp::{RelayError, SmtpSetupError};

/// The mail channels could not be made.
#[derive(Debug, thiserror::Error)]
pub enum MailSetupError {
    /// The sender's address is malformed.
    #[error("the sender's address is not valid")]
    Sender(#[from] AddressError),
    /// The URLs of the pages that e-mails link to are malformed.
    #[error("the URLs of the pages are not valid")]
    Pages(#[from] PagesError),
    /// The list of link keys is empty.
    #[error(transparent)]
    LinkKeys(#[from] NoLinkKeys),
    /// A message template is malformed.
    #[error(transparent)]
    Template(#[from] TemplateError),
    /// The mailbox's relay URL is malformed.
    #[error("the mailbox's address is not valid")]
    Relay(#[from] RelayError),
    /// The SMTP client could not be set up.
    #[error(transparent)]
    Smtp(#[from] SmtpSetupError),
}
