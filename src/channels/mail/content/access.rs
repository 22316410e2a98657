//! E-mails about access to an account.

use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};

use super::variables::{TemplateData, TemplateVariables, impl_template_data, sample_page_url, sample_time};
use crate::identity::directory::SecuringStep;

/// An account was secured. Goes to every verified address.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountSecured {
    /// The account's handle.
    pub handle: String,
    /// When the account was secured.
    pub at: DateTime<Utc>,
    /// The completed steps, in the order of the e-mail's list.
    pub done: Vec<SecuringStep>,
    /// The URL of the notification's page.
    pub page: String,
}

/// Access to an account was recovered. Goes to every verified address.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountRecovered {
    /// The account's handle.
    pub handle: String,
    /// The time of the recovery.
    pub at: DateTime<Utc>,
    /// The URL of the notification's page.
    pub page: String,
    /// The page on which a passkey can undo the recovery, for as long as that is possible.
    pub undo: Option<String>,
}

/// A device that was not seen before signed in to an account.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewSignIn {
    /// The account's handle.
    pub handle: String,
    /// The time of the sign-in.
    pub at: DateTime<Utc>,
    /// The device, such as "Firefox on Linux".
    pub device: String,
    /// The URL of the notification's page.
    pub page: String,
}

fn describe_step(step: SecuringStep) -> &'static str {
    match step {
        SecuringStep::SessionsEnded => "You were signed out on all devices.",
        SecuringStep::RecoveriesCancelled => "Pending account recoveries were cancelled.",
        SecuringStep::PasskeysRemoved => "Passkeys were removed.",
        SecuringStep::AddressesRemoved => "E-mail addresses were removed.",
    }
}

impl TemplateData for AccountSecured {
    fn variables(&self) -> TemplateVariables {
        let Self { handle, at, done, page } = self;
        let sentences = done.iter().map(|step| describe_step(*step));
        TemplateVariables::default()
            .with_name("handle", handle)
            .with_time("at", *at)
            .with_lines("done", sentences)
            .with_link("page", page)
            .with_language_neutral("sessions_ended", done.contains(&SecuringStep::SessionsEnded))
            .with_language_neutral("recoveries_cancelled", done.contains(&SecuringStep::RecoveriesCancelled))
            .with_language_neutral("passkeys_removed", done.contains(&SecuringStep::PasskeysRemoved))
            .with_language_neutral("addresses_removed", done.contains(&SecuringStep::AddressesRemoved))
    }

    fn samples() -> Vec<Self> {
        use SecuringStep::{AddressesRemoved, PasskeysRemoved, RecoveriesCancelled, SessionsEnded};
        let done = vec![SessionsEnded, RecoveriesCancelled, PasskeysRemoved, AddressesRemoved];
        let all = Self { handle: "ada".into(), at: sample_time(), done, page: sample_page_url() };
        let nothing = Self { done: Vec::new(), ..all.clone() };
        vec![all, nothing]
    }
}

impl TemplateData for AccountRecovered {
    fn variables(&self) -> TemplateVariables {
        let Self { handle, at, page, undo } = self;
        let variables = TemplateVariables::default().with_name("handle", handle).with_time("at", *at);
        variables.with_link("page", page).with_optional_link("undo", undo.as_deref())
    }

    fn samples() -> Vec<Self> {
        let undo = Some("https://id.example.com/recoveries/17/undo".into());
        let undoable = Self { handle: "ada".into(), at: sample_time(), page: sample_page_url(), undo };
        let settled = Self { undo: None, ..undoable.clone() };
        vec![undoable, settled]
    }
}

impl_template_data!(NewSignIn, device = "Firefox on Linux");
