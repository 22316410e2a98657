//! The payload of a logout delivery.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::identity::directory::LogoutOptions;
use crate::keys::signing::SigningAlgorithm;

/// Everything that the token needs, so that later changes to session, account and client do not affect it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LogoutPayload {
    /// `aud` of the token.
    pub client_id: String,
    /// `sub` as the client's ID tokens carry it.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub sub: Option<String>,
    /// `sid` as the client's ID tokens carry it.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub sid: Option<String>,
    /// The algorithm that signs the client's ID tokens.
    pub algorithm: SigningAlgorithm,
}

/// The member of the payload that holds the client's options.
const OPTIONS_FIELD: &str = "options";

/// A [`LogoutPayload`] as it is stored, with the client's options.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct RecordedPayload {
    #[serde(flatten)]
    pub(super) payload: LogoutPayload,
    #[serde(skip_serializing_if = "is_default")]
    pub(super) options: LogoutOptions,
}

fn is_default(options: &LogoutOptions) -> bool {
    *options == LogoutOptions::default()
}

impl RecordedPayload {
    /// Returns `None` if a newer release wrote the payload.
    pub(super) fn parse(json: &str) -> Option<Self> {
        let mut members: Map<String, Value> = serde_json::from_str(json).ok()?;
        // serde cannot refuse unknown members of a flattened structure, so the options are taken out first.
        let options = members.remove(OPTIONS_FIELD).map(serde_json::from_value).transpose().ok()?.unwrap_or_default();
        let payload = serde_json::from_value(Value::Object(members)).ok()?;
        Some(Self { payload, options })
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn options_are_stored_only_if_there_are_any_and_unknown_members_are_refused() {
        let payload = LogoutPayload {
            client_id: "shop".to_owned(),
            sub: Some("alice".to_owned()),
            sid: None,
            algorithm: SigningAlgorithm::Es256,
        };
        let usual = RecordedPayload { payload, options: LogoutOptions::default() };
        let with_options =
            RecordedPayload { options: LogoutOptions { omit_typ: true, ..LogoutOptions::default() }, ..usual.clone() };
        let text = serde_json::to_string(&usual).unwrap();
        assert_eq!(text, r#"{"client_id":"shop","sub":"alice","algorithm":"ES256"}"#);
        assert_eq!(RecordedPayload::parse(&text), Some(usual));
        let text = serde_json::to_string(&with_options).unwrap();
        assert!(text.ends_with(r#","options":{"omit_typ":true}}"#), "{text}");
        assert_eq!(RecordedPayload::parse(&text), Some(with_options));
        for newer in [text.replace("omit_typ", "sign_twice"), text.replace("options", "wishes")] {
            assert_eq!(RecordedPayload::parse(&newer), None, "{newer}");
        }
    }
}
