//! E-mails with secret links: anyone who has such a link can act for the account.

use chrono::{DateTime, Utc};

use super::variables::{TemplateData, TemplateVariables, sample_time};

/// Asks the recipient to confirm that an address belongs to an account.
#[derive(Clone, PartialEq, Eq)]
pub struct VerificationLink {
    /// The account's handle.
    pub handle: String,
    /// The page that confirms the address.
    pub link: String,
}

/// Lets the recipient recover an account.
#[derive(Clone, PartialEq, Eq)]
pub struct RecoveryLink {
    /// The account's handle.
    pub handle: String,
    /// The page that continues the recovery.
    pub link: String,
    /// The time when the link expires. It is not a duration, so that every attempt sends the same text.
    pub expires_at: DateTime<Utc>,
}

impl TemplateData for VerificationLink {
    fn variables(&self) -> TemplateVariables {
        let Self { handle, link } = self;
        TemplateVariables::default().with_name("handle", handle).with_link("link", link)
    }

    fn samples() -> Vec<Self> {
        vec![Self { handle: "ada".into(), link: "https://id.example.com/email/verify/9sYpJ0Q2xk7mTzVbLr4WfA".into() }]
    }
}

impl TemplateData for RecoveryLink {
    fn variables(&self) -> TemplateVariables {
        let Self { handle, link, expires_at } = self;
        TemplateVariables::default()
            .with_name("handle", handle)
            .with_link("link", link)
            .with_time("expires_at", *expires_at)
    }

    fn samples() -> Vec<Self> {
        vec![Self {
            handle: "ada".into(),
            link: "https://id.example.com/recover/Qk3nW8uYc5dHs1ZtGx6PvB".into(),
            expires_at: sample_time(),
        }]
    }
}
