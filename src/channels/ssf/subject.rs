//! The subject of an event: `sub_id` (RFC 9493; OpenID SSF 1.0, Subject Members).

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::identity::directory::ids::StreamId;

/// An account, by an identifier that the receiver knows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum User {
    /// The `sub` of the receiver's ID tokens. The issuer is that of the security event token.
    IssSub(String),
    /// An e-mail address.
    Email(String),
}

/// The subject of an event. It is stored in rows, so never rename anything here.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Subject {
    /// An account.
    User(User),
    /// One session of an account.
    Session {
        /// The account that the session belongs to.
        user: User,
        /// The `sid` of the ID tokens.
        session: String,
    },
    /// The stream itself.
    Stream(StreamId),
}

impl User {
    fn to_json(&self, issuer: &str) -> Value {
        match self {
            Self::IssSub(sub) => json!({ "format": "iss_sub", "iss": issuer, "sub": sub }),
            Self::Email(email) => json!({ "format": "email", "email": email }),
        }
    }
}

impl Subject {
    /// The value of `sub_id`.
    pub fn to_json(&self, issuer: &str) -> Value {
        match self {
            Self::User(user) => user.to_json(issuer),
            Self::Session { user, session } => json!({
                "format": "complex",
                "user": user.to_json(issuer),
                "session": { "format": "opaque", "id": session },
            }),
            Self::Stream(stream) => json!({ "format": "opaque", "id": stream.to_string() }),
        }
    }

    /// The subject as the first drafts of Shared Signals had it: an object without `format`, and a member for each
    /// part.
    pub(crate) fn to_legacy_json(&self, issuer: &str) -> Value {
        match self {
            Self::User(user) => json!({ "user": user.to_json(issuer) }),
            Self::Session { .. } | Self::Stream(_) => {
                let mut subject = self.to_json(issuer);
                if let Some(members) = subject.as_object_mut() {
                    members.remove("format");
                }
                subject
            }
        }
    }
}
