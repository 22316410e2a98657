//! The form of a SCIM destination.

use super::EditableReceiver;
use super::form::{Input, SubmittedForm, ValidationError};
use crate::channels::scim::{DestinationDetails, DestinationSettings, Destinations};
use crate::web::admin::Admin;

impl EditableReceiver for Destinations {
    fn form_inputs(url: Option<&str>, details: Option<&DestinationDetails>) -> Vec<Input> {
        let url_hint =
            details.map_or("", |_| "A new URL must lead to the same service, because the accounts' ids are kept.");
        let groups = details.and_then(|details| details.groups.as_deref());
        let groups_hint = match groups {
            None => {
                "One id on each line. The destination gets only these groups and their members. Without any, it gets everyone."
            }
            Some([]) => "One id on each line. All its groups have been removed, so the destination gets nobody.",
            Some(_) => "One id on each line. The destination gets only these groups and their members.",
        };

        let mut inputs = vec![
            Input::text("url", "Base URL of the SCIM API", url).required().hint(url_hint),
            Input::text("name", "Name", details.map(|details| details.name.as_str())).required(),
            Input::text("authorization", "Authorization", details.map(|details| details.authorization.as_str()))
                .required()
                .hint("The name of a secret, as `file:NAME`, `env:NAME` or `oauth:NAME`."),
            Input::lines("groups", "Groups", groups.unwrap_or_default()).hint(groups_hint),
            Input::select(
                "method",
                "Method",
                &["auto", "patch", "put"],
                details.map_or("auto", |stored| stored.method),
            )
            .hint("How accounts and groups are changed. `auto` asks the destination.")
            .advanced(),
        ];
        if groups.is_some() {
            inputs.push(Input::checkbox("everyone", "Send every account and group instead", false).advanced());
        }
        inputs
    }

    fn parse_settings(submitted: &SubmittedForm<'_>, _: &Admin) -> Result<DestinationSettings, ValidationError> {
        let to_ids =
            |text: String| text.lines().map(str::trim).filter(|id| !id.is_empty()).map(str::to_owned).collect();
        Ok(DestinationSettings {
            name: submitted.changed_text("name"),
            authorization: submitted.parse_changed("authorization")?,
            method: submitted.parse_changed("method")?,
            groups: submitted.changed_text("groups").map(to_ids),
            everyone: submitted.changed_checkbox("everyone").unwrap_or_default(),
            confirmed: submitted.confirmed_change(),
        })
    }
}
