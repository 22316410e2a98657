//! Security events and their vocabulary, named as in the CAEP, RISC and SSF specifications.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Defines an enum with a fixed word for each variant. Rows, the command line and tokens all use that word.
macro_rules! string_enum {
    ($(#[$doc:meta])* $name:ident, $unknown:ident, $what:literal, { $($(#[$of:meta])* $variant:ident = $word:literal,)+ }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum $name {
            $($(#[$of])* #[serde(rename = $word)] $variant,)+
        }

        impl $name {
            /// Every variant.
            pub const ALL: &'static [Self] = &[$(Self::$variant),+];

            /// Returns the variant's word.
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$variant => $word),+ }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.as_str())
            }
        }

        #[doc = concat!("A word that is no ", $what, ".")]
        #[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
        #[error("{0:?} is not a valid {what}: expected one of {all}", what = $what, all = [$($word),+].join(", "))]
        pub struct $unknown(
            /// The text as given, cut to 40 characters.
            pub String,
        );

        impl FromStr for $name {
            type Err = $unknown;

            fn from_str(text: &str) -> Result<Self, $unknown> {
                let mut all = Self::ALL.iter().copied();
                all.find(|one| one.as_str() == text).ok_or_else(|| $unknown(text.chars().take(40).collect()))
            }
        }
    };
}

string_enum!(
    /// An event type that a receiver can ask for, named by the last part of its URI.
    EventType, UnknownEventType, "event type", {
        /// CAEP session-revoked.
        SessionRevoked = "session-revoked",
        /// CAEP credential-change.
        CredentialChange = "credential-change",
        /// RISC account-disabled.
        AccountDisabled = "account-disabled",
    }
);

string_enum!(
    /// The status of a stream (OpenID SSF 1.0, Reading a Stream's Status).
    StreamStatus, UnknownStatus, "stream status", {
        /// Events are delivered.
        Enabled = "enabled",
        /// Events are kept and delivered later.
        Paused = "paused",
        /// Events are neither sent nor kept.
        Disabled = "disabled",
    }
);

string_enum!(
    /// How events name the account that they are about.
    SubjectFormat, UnknownFormat, "subject format", {
        /// Issuer and subject of the ID tokens. If a session ended, the session is named too (`complex`).
        Complex = "complex",
        /// Issuer and subject only, for receivers that do not support complex subjects. The end of one session then
        /// means the end of all of the person's sessions at the receiver.
        IssSub = "iss_sub",
        /// The primary e-mail address only, which the row copies. An account without one is named by `iss_sub`.
        Email = "email",
    }
);

string_enum!(
    /// A RISC event without attributes: it only says what happened to an account. A receiver asks for it by this name.
    #[non_exhaustive]
    RiscEvent, UnknownRiscEvent, "RISC event", {
        /// The account was enabled again.
        AccountEnabled = "account-enabled",
        /// The account was deleted for good.
        AccountPurged = "account-purged",
        /// The account's user must change a credential, for example a password that became known.
        AccountCredentialChangeRequired = "account-credential-change-required",
        /// A recovery of the account has begun.
        RecoveryActivated = "recovery-activated",
        /// An address, telephone or another means to recover the account has changed.
        RecoveryInformationChanged = "recovery-information-changed",
    }
);

string_enum!(
    /// Where a token names the account that its event is about. Events about the stream itself always use `sub_id`.
    #[derive(Default)]
    #[non_exhaustive]
    SubjectClaim, UnknownSubjectClaim, "subject claim", {
        /// In `sub_id` of the token, as OpenID SSF 1.0 requires.
        #[default]
        SubId = "sub_id",
        /// In `subject` of the event, as the drafts of RISC and CAEP had it.
        Subject = "subject",
        /// In both.
        Both = "both",
        /// In the member `user` of `subject` of the event, as Okta expects it.
        SubjectUser = "subject_user",
    }
);

/// The party that caused an event: `initiating_entity` of CAEP 1.0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Initiator {
    /// An administrator.
    Admin,
    /// The account's user.
    User,
    /// The evaluation of a policy.
    Policy,
    /// The system itself.
    System,
}

/// A kind of credential: `credential_type` of CAEP 1.0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Credential {
    /// A password.
    Password,
    /// A PIN.
    Pin,
    /// An X.509 certificate.
    X509,
    /// A passkey that is stored on a device or in its user's cloud account.
    #[serde(rename = "fido2-platform")]
    Fido2Platform,
    /// A security key.
    #[serde(rename = "fido2-roaming")]
    Fido2Roaming,
    /// A FIDO U2F security key.
    #[serde(rename = "fido-u2f")]
    FidoU2f,
    /// A verifiable credential.
    VerifiableCredential,
    /// A telephone that receives calls.
    PhoneVoice,
    /// A telephone that receives text messages.
    PhoneSms,
    /// An authenticator app.
    App,
}

/// A kind of change to a credential: `change_type` of CAEP 1.0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CredentialChange {
    /// The credential was created.
    Create,
    /// The credential is no longer valid.
    Revoke,
    /// The credential was changed.
    Update,
    /// The credential was deleted.
    Delete,
}

/// The reason for disabling an account: `reason` of RISC 1.0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AccountDisabledReason {
    /// An attacker had taken over the account.
    Hijacking,
    /// The account was one of many that were created for abuse.
    BulkAccount,
}

/// One event of a security event token, with its claims. Rows store this type, so never rename a variant or a field.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum SecurityEvent {
    /// CAEP session-revoked.
    SessionRevoked {
        /// The party that ended the session.
        by: Initiator,
        /// The reason, in English, for the receiver's administrators.
        reason: String,
    },
    /// CAEP credential-change.
    CredentialChange {
        /// The kind of credential.
        credential: Credential,
        /// The kind of change.
        change: CredentialChange,
        /// The party that changed the credential.
        by: Initiator,
        /// The reason, in English, for the receiver's administrators.
        reason: String,
    },
    /// RISC account-disabled.
    AccountDisabled {
        /// The reason, if the receiver should learn it.
        #[serde(skip_serializing_if = "Option::is_none", default)]
        reason: Option<AccountDisabledReason>,
    },
    /// SSF verification, which shows that the stream works.
    Verification {
        /// The `state` that the receiver sent with its request.
        #[serde(skip_serializing_if = "Option::is_none", default)]
        state: Option<String>,
    },
    /// SSF stream-updated.
    StreamUpdated {
        /// The stream's new status.
        status: StreamStatus,
        /// The reason, in a few words.
        #[serde(skip_serializing_if = "Option::is_none", default)]
        reason: Option<String>,
    },
}

impl SecurityEvent {
    /// Returns the URI of the event type, which is the event's key in the token's `events` claim.
    pub const fn uri(&self) -> &'static str {
        match self {
            Self::SessionRevoked { .. } => EventType::SessionRevoked.uri(),
            Self::CredentialChange { .. } => EventType::CredentialChange.uri(),
            Self::AccountDisabled { .. } => EventType::AccountDisabled.uri(),
            Self::Verification { .. } => "https://schemas.openid.net/secevent/ssf/event-type/verification",
            Self::StreamUpdated { .. } => "https://schemas.openid.net/secevent/ssf/event-type/stream-updated",
        }
    }

    /// Returns the event's value in the `events` claim, a JSON object. `at` is the time of the event in seconds since
    /// the epoch.
    pub fn claims(&self, at: i64) -> Value {
        match self {
            Self::SessionRevoked { by, reason } => {
                json!({ "event_timestamp": at, "initiating_entity": by, "reason_admin": { "en": reason } })
            }
            Self::CredentialChange { credential, change, by, reason } => json!({
                "credential_type": credential,
                "change_type": change,
                "event_timestamp": at,
                "initiating_entity": by,
                "reason_admin": { "en": reason },
            }),
            Self::AccountDisabled { reason } => with_optional_claim("reason", reason, json!({})),
            Self::Verification { state } => with_optional_claim("state", state, json!({})),
            Self::StreamUpdated { status, reason } => {
                with_optional_claim("reason", reason, json!({ "status": status }))
            }
        }
    }

    /// Returns true for the event that reports the stream's status. It is sent in every status (OpenID SSF 1.0, Stream
    /// Updated Event).
    pub const fn tells_of_status(&self) -> bool {
        matches!(self, Self::StreamUpdated { .. })
    }
}

impl EventType {
    pub(crate) const fn uri(self) -> &'static str {
        match self {
            Self::SessionRevoked => "https://schemas.openid.net/secevent/caep/event-type/session-revoked",
            Self::CredentialChange => "https://schemas.openid.net/secevent/caep/event-type/credential-change",
            Self::AccountDisabled => "https://schemas.openid.net/secevent/risc/event-type/account-disabled",
        }
    }
}

/// The word and the URI of each event that a stream can ask for.
pub(crate) fn event_types() -> impl Iterator<Item = (&'static str, &'static str)> {
    let risc = RiscEvent::ALL.iter().map(|event| (event.as_str(), event.uri()));
    EventType::ALL.iter().map(|event| (event.as_str(), event.uri())).chain(risc)
}

impl RiscEvent {
    /// Returns the URI of the event type, which is the event's key in the token's `events` claim.
    pub const fn uri(self) -> &'static str {
        match self {
            Self::AccountEnabled => "https://schemas.openid.net/secevent/risc/event-type/account-enabled",
            Self::AccountPurged => "https://schemas.openid.net/secevent/risc/event-type/account-purged",
            Self::AccountCredentialChangeRequired => {
                "https://schemas.openid.net/secevent/risc/event-type/account-credential-change-required"
            }
            Self::RecoveryActivated => "https://schemas.openid.net/secevent/risc/event-type/recovery-activated",
            Self::RecoveryInformationChanged => {
                "https://schemas.openid.net/secevent/risc/event-type/recovery-information-changed"
            }
        }
    }
}

/// Adds the member `name` if `value` is present.
fn with_optional_claim(name: &str, value: &Option<impl Serialize>, mut claims: Value) -> Value {
    if let Some(value) = value {
        claims[name] = json!(value);
    }
    claims
}
