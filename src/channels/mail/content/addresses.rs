//! E-mails about the addresses of an account. These e-mails name no address. The linked page shows the address to those
//! who may see it.

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use super::variables::{TemplateData, TemplateVariables, impl_template_data, sample_page_url, sample_time};

/// An address was replaced by another. Goes to the old address.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddressReplaced {
    /// The account's handle.
    pub handle: String,
    /// The time of the change.
    pub at: DateTime<Utc>,
    /// The URL of the notification's page.
    pub page: String,
}

/// An address was removed. Goes to that address.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddressRemoved {
    /// The account's handle.
    pub handle: String,
    /// The time of the change.
    pub at: DateTime<Utc>,
    /// The URL of the notification's page.
    pub page: String,
}

/// An address was added. Goes to the primary address.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddressAdded {
    /// The account's handle.
    pub handle: String,
    /// The time of the change.
    pub at: DateTime<Utc>,
    /// The URL of the notification's page.
    pub page: String,
}

impl_template_data!(AddressReplaced);
impl_template_data!(AddressRemoved);
impl_template_data!(AddressAdded);
