//! The form of a stream of security events.

use super::Editable;
use super::form::{Input, Mistake, Typed};
use crate::channels::ssf::{StreamDetails, StreamSettings, Streams, SubjectClaim, SubjectFormat};
use crate::identity::directory::signals::event_types;
use crate::keys::signing::SigningAlgorithm;
use crate::web::admin::Admin;

impl Editable for Streams {
    fn inputs(url: Option<&str>, details: Option<&StreamDetails>) -> Vec<Input> {
        let stream = details.map(|details| &details.stream);
        let mut inputs = match (stream, url) {
            (None, _) => vec![
                Input::line("url", "URL", None).hint("Tokens are pushed to it."),
                Input::check("poll", "The receiver has no URL, and fetches its tokens", false),
            ],
            (Some(_), Some(_)) => vec![Input::line("url", "URL", url).required()],
            (Some(_), None) => Vec::new(),
        };
        let events: Vec<String> = event_types().map(|(word, _)| word.to_owned()).collect();
        let format = stream.map_or(SubjectFormat::Complex.as_str(), |stream| &stream.subject_format);
        let claim = details.map(|details| details.subject_claim).unwrap_or_default();
        let algorithm = stream.map_or(SigningAlgorithm::Rs256.as_str(), |stream| &stream.algorithm);
        inputs.extend([
            Input::line("name", "Name", stream.map(|stream| stream.receiver.as_str())).required(),
            Input::line("audience", "Audience", stream.map(|stream| stream.audience.as_str()))
                .required()
                .hint("The `aud` of its tokens."),
            Input::line("authorization", "Authorization", stream.and_then(|stream| stream.secret.as_deref())).hint(
                "The name of a secret, as `file:NAME` or `env:NAME`. A receiver that fetches its tokens needs one.",
            ),
            Input::any_of("events", "Events", &events, stream.map_or(&events, |stream| &stream.events))
                .required()
                .folded(),
            Input::one_of("subject_format", "Subject format", SubjectFormat::ALL, format)
                .hint("How events name the account.")
                .folded(),
            Input::one_of("subject_claim", "Subject claim", SubjectClaim::ALL, claim.as_str())
                .hint("Where tokens name the account.")
                .folded(),
            Input::one_of("algorithm", "Algorithm", &SigningAlgorithm::ALL.map(SigningAlgorithm::as_str), algorithm)
                .folded(),
        ]);
        inputs
    }

    fn settings(typed: &Typed<'_>, _: &Admin) -> Result<StreamSettings, Mistake> {
        if typed.text("authorization").is_some_and(|name| name.is_empty()) {
            return Err(Mistake::at("authorization", "a stream cannot lose its authorization; name another secret"));
        }
        Ok(StreamSettings {
            name: typed.text("name"),
            audience: typed.text("audience"),
            poll: typed.check("poll").unwrap_or_default(),
            authorization: typed.parsed("authorization")?,
            events: typed.words("events"),
            subject_format: typed.parsed("subject_format")?,
            subject_claim: typed.parsed("subject_claim")?,
            algorithm: typed.parsed("algorithm")?,
        })
    }
}
