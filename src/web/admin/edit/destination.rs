//! The form of a SCIM destination.

use super::Editable;
use super::form::{Input, Mistake, Typed};
use crate::channels::scim::{DestinationDetails, DestinationSettings, Destinations};
use crate::web::admin::Admin;

impl Editable for Destinations {
    fn inputs(url: Option<&str>, details: Option<&DestinationDetails>) -> Vec<Input> {
        let url_hint =
            details.map_or("", |_| "A new URL must lead to the same service, because the accounts' ids are kept.");
        vec![
            Input::line("url", "Base URL of the SCIM API", url).required().hint(url_hint),
            Input::line("name", "Name", details.map(|details| details.name.as_str())).required(),
            Input::line("authorization", "Authorization", details.map(|details| details.authorization.as_str()))
                .required()
                .hint("The name of a secret, as `file:NAME` or `env:NAME`."),
            Input::one_of("method", "Method", &["auto", "patch", "put"], details.map_or("auto", |one| one.method))
                .hint("How accounts and groups are changed. `auto` asks the destination.")
                .folded(),
        ]
    }

    fn settings(typed: &Typed<'_>, _: &Admin) -> Result<DestinationSettings, Mistake> {
        Ok(DestinationSettings {
            name: typed.text("name"),
            authorization: typed.parsed("authorization")?,
            method: typed.parsed("method")?,
        })
    }
}
