//! The form of a client that is notified of logouts.

use super::EditableReceiver;
use super::form::{Input, SubmittedForm, ValidationError};
use crate::channels::logout::{ClientSettings, Clients};
use crate::identity::ListedClient;
use crate::keys::signing::SigningAlgorithm;
use crate::web::admin::Admin;

impl EditableReceiver for Clients {
    fn form_inputs(url: Option<&str>, client: Option<&ListedClient>) -> Vec<Input> {
        let is = |set: fn(&ListedClient) -> bool| client.is_some_and(set);
        let algorithm = client.map_or(SigningAlgorithm::Es256.as_str(), |client| &client.algorithm);
        let mut inputs = vec![
            Input::text("url", "Back-channel logout URL", url).hint("Without one, the client is not told of logouts."),
        ];
        let name = Input::text("name", "Name", client.map(|client| client.name.as_str()));
        match client {
            Some(_) => inputs.push(name.required()),
            None => inputs.extend([Input::text("id", "Client id", None).required(), name.hint("Default: the id.")]),
        }
        inputs.extend([
            Input::select("algorithm", "Algorithm", &SigningAlgorithm::ALL.map(SigningAlgorithm::as_str), algorithm)
                .hint("The one that signs its ID tokens."),
            Input::checkbox(
                "jti_per_attempt",
                "Give each attempt a jti of its own",
                is(|client| client.jti_per_attempt),
            )
            .advanced(),
            Input::checkbox("omit_typ", "Leave out the header typ", is(|client| client.omit_typ)).advanced(),
            Input::checkbox("retry_400", "Retry the answer 400", is(|client| client.retry_400)).advanced(),
        ]);
        inputs
    }

    fn parse_settings(submitted: &SubmittedForm<'_>, _: &Admin) -> Result<ClientSettings, ValidationError> {
        Ok(ClientSettings {
            id: submitted.changed_text("id"),
            name: submitted.changed_text("name"),
            algorithm: submitted.parse_changed("algorithm")?,
            remove_url: submitted.changed_text("url").is_some_and(|url| url.is_empty()),
            jti_per_attempt: submitted.changed_checkbox("jti_per_attempt"),
            omit_typ: submitted.changed_checkbox("omit_typ"),
            retry_400: submitted.changed_checkbox("retry_400"),
        })
    }
}
