//! The form of a webhook endpoint. It never shows a stored header's value or a secret.

use async_trait::async_trait;
use sqlx::PgConnection;

use super::EditableReceiver;
use super::form::{Input, SubmittedForm, ValidationError};
use super::secret::NewSecret;
use crate::channels::webhook::{
    EndpointDetails, EndpointSettings, Endpoints, HeaderChanges, check_endpoint, endpoint_page,
};
use crate::receivers::{Receiver, ReceiverError};
use crate::web::admin::Admin;
use crate::web::admin::once::FormResult;
use crate::web::admin::problem::describe_receiver_error;

#[async_trait]
impl EditableReceiver for Endpoints {
    fn form_inputs(url: Option<&str>, details: Option<&EndpointDetails>) -> Vec<Input> {
        let endpoint = details.map(|details| &details.endpoint);
        let event_types = endpoint.map_or_else(|| "*".to_owned(), |endpoint| endpoint.event_types.join(", "));
        let rate = endpoint.and_then(|endpoint| endpoint.per_second).map(|rate| rate.to_string());
        let headers = details.map_or(&[][..], |details| &details.header_names);
        let url_hint = if headers.is_empty() { "" } else { "The endpoint's stored headers go to a new URL too." };

        let mut inputs = vec![
            Input::text("url", "URL", url).required().hint(url_hint),
            Input::text("customer", "Customer", endpoint.map(|endpoint| endpoint.owner.as_str()))
                .required()
                .hint("The name that your service sends events with. Letter case matters. A change gives the endpoint a new secret."),
            Input::text("description", "Description", endpoint.map(|endpoint| endpoint.description.as_str())),
            Input::text("event_types", "Event types", Some(&event_types))
                .required()
                .hint("`invoice.paid`, `invoice.*` for all that begin so, or `*` for all. Separate them by commas."),
            Input::checkbox(
                "is_ordered",
                "One message at a time, in commit order",
                endpoint.is_some_and(|stored| stored.is_ordered),
            )
            .hint("A message that fails for good then holds back all later ones.")
            .advanced(),
            Input::text("per_second", "Rate limit, in messages a second", rate.as_deref())
                .hint("If it is empty, only the channel's limits apply.")
                .advanced(),
            Input::text("bearer", "Set a Bearer token", None).advanced(),
            Input::text("basic", "Set Basic credentials", None).hint("Write `user:password`.").advanced(),
            Input::textarea("headers", "Set headers")
                .hint("One on each line, as `X-Api-Key: value`. Values are sealed, and never shown again.")
                .advanced(),
        ];

        if !headers.is_empty() {
            let remove = Input::multi_select("remove_headers", "Remove headers", headers, &[]);
            inputs.push(remove.hint("Basic and Bearer credentials are in the header `authorization`.").advanced());
        }

        let secret = Input::text("secret", "Use the receiver's own secret", None);
        inputs.push(secret.hint("A `whsec_` secret that it has from another sender.").advanced());
        inputs
    }

    fn parse_settings(submitted: &SubmittedForm<'_>, admin: &Admin) -> Result<EndpointSettings, ValidationError> {
        let customer = submitted.changed_text("customer");
        let event_types = submitted.changed_list("event_types");
        check_endpoint(customer.as_deref(), None).map_err(|error| ValidationError::for_input("customer", error))?;
        check_endpoint(None, event_types.as_deref())
            .map_err(|error| ValidationError::for_input("event_types", error))?;
        let rate = submitted.changed_text("per_second").map(|rate| if rate.is_empty() { Ok(0) } else { rate.parse() });
        let secret = submitted.changed_text("secret").map(|secret| secret.parse());
        Ok(EndpointSettings {
            customer,
            event_types,
            description: submitted.changed_text("description"),
            is_ordered: submitted.changed_checkbox("is_ordered"),
            per_second: rate
                .transpose()
                .map_err(|_| ValidationError::for_input("per_second", "type a whole number, such as 10"))?,
            headers: parse_header_changes(submitted)?,
            secret: secret.transpose().map_err(to_input_error("secret"))?,
            key: admin.0.webhook_key.clone(),
            ..EndpointSettings::default()
        })
    }

    async fn read_details(
        connection: &mut PgConnection,
        receiver: &Receiver,
    ) -> Result<Option<EndpointDetails>, sqlx::Error> {
        Ok(endpoint_page(connection, None, Some(&receiver.id), None, 1).await?.pop())
    }

    fn added_result(receiver: &Receiver) -> FormResult {
        FormResult::Secret(NewSecret::of_new_endpoint(receiver))
    }
}

fn to_input_error(input: &'static str) -> impl Fn(ReceiverError) -> ValidationError {
    move |error| ValidationError::for_input(input, describe_receiver_error(&error))
}

fn parse_header_changes(submitted: &SubmittedForm<'_>) -> Result<HeaderChanges, ValidationError> {
    let mut changes = HeaderChanges::default();
    match (submitted.changed_text("basic"), submitted.changed_text("bearer")) {
        (Some(_), Some(_)) => {
            return Err(ValidationError::for_input(
                "basic",
                "an endpoint has one kind of authentication; clear this or the Bearer token",
            ));
        }
        (Some(login), None) => {
            let (user, password) =
                login.split_once(':').ok_or_else(|| ValidationError::for_input("basic", "write `user:password`"))?;
            changes.set_basic(user, password).map_err(to_input_error("basic"))?;
        }
        (None, Some(token)) => changes.set_bearer(&token).map_err(to_input_error("bearer"))?,
        (None, None) => {}
    }

    for line in submitted.changed_text("headers").unwrap_or_default().lines().filter(|line| !line.trim().is_empty()) {
        changes.add_line(line).map_err(to_input_error("headers"))?;
    }

    // A header that is removed and set is replaced.
    for name in submitted.changed_list("remove_headers").unwrap_or_default() {
        if !changes.names(&name) {
            changes.remove(&name).map_err(to_input_error("remove_headers"))?;
        }
    }
    Ok(changes)
}
