//! The filters of a bulk action, as the history keeps them.
//!
//! The history lasts for years. `erase` finds a person there only by a plain address, so no other value that can name
//! her is kept. Neither is a URL, because it can hold a secret.

use serde_json::{Map, Value, json};
use sqlx::PgConnection;
use uuid::Uuid;

use super::{Criteria, Criterion, input};
use crate::identity::sent_announcements;
use crate::model::names::WEBHOOK;
use crate::queue::Filter;

const REDACTED_PLACEHOLDER: &str = "(not recorded)";

impl Criteria {
    /// The fields of the action: `filter`, and the id and the subject of an announcement that the filter names.
    pub(super) async fn to_audit_fields(&self, connection: &mut PgConnection) -> Result<Value, sqlx::Error> {
        let announcement = self.texts.get(&Criterion::Announcement).and_then(|id| id.parse().ok());
        let sent = match announcement {
            Some(id) => sent_announcements::find(connection, id).await?,
            None => None,
        };
        Ok(
            json!({ "filter": self.redacted_filters(), "announcement": announcement, "subject": sent.map(|sent| sent.subject) }),
        )
    }

    fn redacted_filters(&self) -> Map<String, Value> {
        let Filter { channel, status, owner, subject, ordering_key, error, older_than } = &self.filter;
        // The subjects and keys of webhooks are customers and endpoints. In other channels, they can be accounts.
        let is_of_webhooks = self.texts.contains_key(&Criterion::Customer)
            || channel.as_ref().is_some_and(|channel| channel.as_str() == WEBHOOK);
        let redact_key = |text: &str| redact_unless(is_of_webhooks || is_plain_address(text), text);
        let redact_receiver =
            |text: &str| if text.parse::<Uuid>().is_ok() { text.to_owned() } else { redact_key(text) };

        let columns = [
            ("channel", json!(channel.as_ref().map(ToString::to_string))),
            ("status", json!(status.map(|status| status.as_str()))),
            ("owner", json!(owner.as_deref().map(redact_receiver))),
            ("subject", json!(subject.as_deref().map(redact_key))),
            ("ordering_key", json!(ordering_key.as_deref().map(redact_key))),
            ("error", json!(error.map(|error| error.to_string()))),
            ("older_than_seconds", json!(older_than.map(|age| age.as_secs()))),
            ("since", json!(self.period.since)),
            ("until", json!(self.period.until)),
        ];

        let texts = self.texts.iter().map(|(criterion, text)| {
            let kept = match criterion {
                Criterion::To => {
                    let to = input::extract_address(text);
                    redact_unless(is_plain_address(&to), &to)
                }
                Criterion::Account => REDACTED_PLACEHOLDER.to_owned(),
                Criterion::Receiver => redact_receiver(text),
                Criterion::Text | Criterion::Reference | Criterion::MessageId => redact_key(text),
                _ => {
                    let may_be_shown = true;
                    redact_unless(may_be_shown, text)
                }
            };
            (criterion.name(), json!(kept))
        });

        columns.into_iter().chain(texts).map(|(name, value)| (name.to_owned(), value)).collect()
    }
}

fn redact_unless(may_stay: bool, text: &str) -> String {
    if may_stay && !text.contains("://") { text } else { REDACTED_PLACEHOLDER }.to_owned()
}

/// A stored plan is JSON text, so `erase` would miss an address that needs an escape.
fn is_plain_address(text: &str) -> bool {
    text.contains('@') && !text.contains(|c: char| c.is_whitespace() || c.is_control() || "\"\\".contains(c))
}

#[cfg(test)]
mod tests {
    use super::{Criteria, Criterion, REDACTED_PLACEHOLDER};

    #[test]
    fn a_filter_keeps_no_url_and_no_name_that_erase_cannot_find() {
        for (channel, criterion, value, kept) in [
            ("email", Criterion::To, "Ada King <ada@rcpt.example>", "ada@rcpt.example"),
            ("email", Criterion::To, "ada", REDACTED_PLACEHOLDER),
            ("email", Criterion::Account, "42", REDACTED_PLACEHOLDER),
            ("scim", Criterion::Text, "account-42", REDACTED_PLACEHOLDER),
            ("webhook", Criterion::Text, "invoice.paid", "invoice.paid"),
            ("webhook", Criterion::Text, "https://chat.example/in/k3y", REDACTED_PLACEHOLDER),
            ("webhook", Criterion::Receiver, "https://chat.example/in/k3y", REDACTED_PLACEHOLDER),
            ("webhook", Criterion::Reference, "invoice 7", "invoice 7"),
            ("email", Criterion::Reference, "reset-user-42", REDACTED_PLACEHOLDER),
            ("crm", Criterion::Receiver, "42", REDACTED_PLACEHOLDER),
        ] {
            let criteria = Criteria::default().with([(Criterion::Channel, Some(channel)), (criterion, Some(value))]);
            assert_eq!(criteria.redacted_filters()[criterion.name()], kept, "{value}");
        }
    }
}
