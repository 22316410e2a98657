//! The form of a SCIM destination.

use super::EditableReceiver;
use super::form::{Input, SubmittedForm, ValidationError};
use crate::channels::scim::{DestinationDetails, DestinationSettings, Destinations};
use crate::web::admin::Admin;

impl EditableReceiver for Destinations {
    fn form_inputs(url: Option<&str>, details: Option<&DestinationDetails>) -> Vec<Input> {
        let url_hint =
            details.map_or("", |_| "A new URL must lead to the same service, because the accounts' ids are kept.");
        vec![
            Input::text("url", "Base URL of the SCIM API", url).required().hint(url_hint),
            Input::text("name", "Name", details.map(|details| details.name.as_str())).required(),
            Input::text("authorization", "Authorization", details.map(|details| details.authorization.as_str()))
                .required()
                .hint("The name of a secret, as `file:NAME`, `env:NAME` or `oauth:NAME`."),
            Input::select(
                "method",
                "Method",
                &["auto", "patch", "put"],
                details.map_or("auto", |stored| stored.method),
            )
            .hint("How accounts and groups are changed. `auto` asks the destination.")
            .advanced(),
        ]
    }

    fn parse_settings(submitted: &SubmittedForm<'_>, _: &Admin) -> Result<DestinationSettings, ValidationError> {
        Ok(DestinationSettings {
            name: submitted.changed_text("name"),
            authorization: submitted.parse_changed("authorization")?,
            method: submitted.parse_changed("method")?,
        })
    }
}
