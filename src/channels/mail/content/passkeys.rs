//! E-mails about the passkeys of an account.

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use super::facts::{Facts, Stated, sample_page, sample_time, stated_change};

/// A passkey was added.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PasskeyAdded {
    /// The account's handle.
    pub handle: String,
    /// The time of the change.
    pub at: DateTime<Utc>,
    /// The passkey's name, which the user chose.
    pub passkey: String,
    /// The URL of the notification's page.
    pub page: String,
}

/// A passkey was removed.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PasskeyRemoved {
    /// The account's handle.
    pub handle: String,
    /// The time of the change.
    pub at: DateTime<Utc>,
    /// The passkey's name, which the user chose.
    pub passkey: String,
    /// The URL of the notification's page.
    pub page: String,
}

stated_change!(PasskeyAdded, passkey = "Ada’s phone");
stated_change!(PasskeyRemoved, passkey = "Ada’s phone");
