//! E-mails about the passkeys of an account.

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use super::variables::{TemplateData, TemplateVariables, impl_template_data, sample_page_url, sample_time};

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

impl_template_data!(PasskeyAdded, passkey = "Ada’s phone");
impl_template_data!(PasskeyRemoved, passkey = "Ada’s phone");
