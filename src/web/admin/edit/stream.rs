//! The form of a stream of security events.

use super::EditableReceiver;
use super::form::{Input, SubmittedForm, ValidationError};
use crate::channels::ssf::{StreamDetails, StreamSettings, Streams, SubjectClaim, SubjectFormat};
use crate::identity::directory::signals::event_types;
use crate::keys::signing::SigningAlgorithm;
use crate::web::admin::Admin;

impl EditableReceiver for Streams {
    fn form_inputs(url: Option<&str>, details: Option<&StreamDetails>) -> Vec<Input> {
        let stream = details.map(|details| &details.stream);
        let mut inputs = match (stream, url) {
            (None, _) => vec![
                Input::text("url", "URL", None).hint("Tokens are pushed to it."),
                Input::checkbox("poll", "The receiver has no URL, and fetches its tokens", false),
            ],
            (Some(_), Some(_)) => vec![Input::text("url", "URL", url).required()],
            (Some(_), None) => Vec::new(),
        };

        let events: Vec<String> = event_types().map(|(word, _)| word.to_owned()).collect();
        let format = stream.map_or(SubjectFormat::Complex.as_str(), |stream| &stream.subject_format);
        let claim = details.map(|details| details.subject_claim).unwrap_or_default();
        let algorithm = stream.map_or(SigningAlgorithm::Rs256.as_str(), |stream| &stream.algorithm);

        inputs.extend([
            Input::text("name", "Name", stream.map(|stream| stream.receiver.as_str())).required(),
            Input::text("audience", "Audience", stream.map(|stream| stream.audience.as_str()))
                .required()
                .hint("The `aud` of its tokens."),
            Input::text("authorization", "Authorization", stream.and_then(|stream| stream.secret.as_deref())).hint(
                "The name of a secret, as `file:NAME` or `env:NAME`. A receiver that fetches its tokens needs one.",
            ),
            Input::multi_select("events", "Events", &events, stream.map_or(&events, |stream| &stream.events))
                .required()
                .advanced(),
            Input::select("subject_format", "Subject format", SubjectFormat::ALL, format)
                .hint("How events name the account.")
                .advanced(),
            Input::select("subject_claim", "Subject claim", SubjectClaim::ALL, claim.as_str())
                .hint("Where tokens name the account.")
                .advanced(),
            Input::select("algorithm", "Algorithm", &SigningAlgorithm::ALL.map(SigningAlgorithm::as_str), algorithm)
                .advanced(),
        ]);
        inputs
    }

    fn parse_settings(submitted: &SubmittedForm<'_>, _: &Admin) -> Result<StreamSettings, ValidationError> {
        if submitted.changed_text("authorization").is_some_and(|name| name.is_empty()) {
            return Err(ValidationError::for_input(
                "authorization",
                "a stream cannot lose its authorization; name another secret",
            ));
        }
        Ok(StreamSettings {
            name: submitted.changed_text("name"),
            audience: submitted.changed_text("audience"),
            poll: submitted.changed_checkbox("poll").unwrap_or_default(),
            authorization: submitted.parse_changed("authorization")?,
            events: submitted.changed_list("events"),
            subject_format: submitted.parse_changed("subject_format")?,
            subject_claim: submitted.parse_changed("subject_claim")?,
            algorithm: submitted.parse_changed("algorithm")?,
        })
    }
}
