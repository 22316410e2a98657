//! The receipt of a mail, as its row stores it.

use serde::Serialize;

/// The relay that has accepted a mail, and its id for the mail. Other deliveries have neither.
#[derive(Debug, Clone, Default, Serialize, sqlx::FromRow)]
pub struct StoredReceipt {
    /// The relay's URL without its login.
    pub relay: Option<String>,
    /// `None` if the relay gave no id of a known form.
    pub provider_message_id: Option<String>,
}
