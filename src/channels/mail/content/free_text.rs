//! E-mails with text that administrators or other services wrote: alerts and announcements.

use serde::{Deserialize, Serialize};

use super::variables::{TemplateData, TemplateVariables, sample_page_url};

/// A text that the account's owner should read.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alert {
    /// The account's handle.
    pub handle: String,
    /// The alert in one line.
    pub title: String,
    /// The text: plain, in paragraphs.
    pub text: String,
    /// The URL of the notification's page.
    pub page: String,
    /// The URL of the Alerts tab, if the host serves one.
    pub alerts: Option<String>,
}

/// An administrator's announcement.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Announcement {
    /// The account's handle.
    pub handle: String,
    /// The subject.
    pub subject: String,
    /// The text: plain, in paragraphs. Line breaks are kept, and http and https links become links in HTML.
    pub text: String,
    /// The URL of the notification's page. It is empty if the service has no inbox.
    pub page: String,
    /// The URL at which the recipient can opt out (RFC 8058). `None` if the announcement is essential.
    pub unsubscribe: Option<String>,
}

impl TemplateData for Alert {
    fn variables(&self) -> TemplateVariables {
        let Self { handle, title, text, page, alerts } = self;
        let variables =
            TemplateVariables::default().with_name("handle", handle).with_line("title", title).with_text("text", text);
        variables.with_link("page", page).with_optional_link("alerts", alerts.as_deref())
    }

    fn samples() -> Vec<Self> {
        let text = "Ten attempts to sign in to your account failed within an hour. None succeeded, and your passkeys \
                    were not used.\n\nIf this was you, you do not need to do anything. If it was not, remove all \
                    devices that you do not recognize.";
        let served = Self {
            handle: "ada".into(),
            title: "Attempts to sign in failed".into(),
            text: text.into(),
            page: sample_page_url(),
            alerts: Some("https://id.example.com/alerts".into()),
        };
        let not_served = Self { alerts: None, ..served.clone() };
        vec![served, not_served]
    }
}

impl TemplateData for Announcement {
    fn variables(&self) -> TemplateVariables {
        let Self { handle, subject, text, page, unsubscribe } = self;
        let variables = TemplateVariables::default().with_name("handle", handle);
        let variables = variables.with_line("subject", subject).with_text("text", text);
        variables.with_link_or_empty("page", page).with_optional_link("unsubscribe", unsubscribe.as_deref())
    }

    fn samples() -> Vec<Self> {
        let text = "On Saturday, 12 December, from 06:00 to 07:00 UTC, we move to new machines. For up to ten minutes \
                    of that hour you cannot sign in. If you are signed in, you stay signed in.\n\nYou may notice:\n- \
                    signing in takes longer,\n- a page asks you to try again.\n\nSee our progress at \
                    https://status.example.com/move. Prices & terms stay <exactly> as they are.";
        let optional = Self {
            handle: "ada".into(),
            subject: "We move to new machines on 12 December".into(),
            text: text.into(),
            page: sample_page_url(),
            unsubscribe: Some("https://id.example.com/unsubscribe/Zp4cR7bKq1".into()),
        };
        let essential = Self { unsubscribe: None, ..optional.clone() };
        vec![optional, essential]
    }
}
