//! `postrider streams add`: registers a stream.

use std::str::FromStr;

use clap::Args;
use postrider::channels::ssf::{EventType, RiscEvent, SubjectClaim, SubjectFormat};
use postrider::identity::directory::StreamDelivery;
use postrider::identity::{NewStream, StreamError, StreamOptions, add_stream_with};
use postrider::keys::secrets::SecretRef;
use postrider::keys::signing::SigningAlgorithm;
use sqlx::PgConnection;

use crate::arguments::networks::NetworkArguments;
use crate::failure::{Exit, Failure, exit_of};

#[derive(Debug, Args)]
pub(crate) struct AddArguments {
    /// The receiver's name, for people.
    #[arg(long, value_name = "NAME")]
    receiver: String,
    /// The audience (aud) that the receiver expects in tokens.
    #[arg(long, value_name = "TEXT")]
    audience: String,
    /// Push events to this https URL.
    #[arg(long, value_name = "URL", required_unless_present = "poll", conflicts_with = "poll")]
    push: Option<String>,
    /// Let the receiver fetch its events.
    #[arg(long, requires = "authorization")]
    poll: bool,
    /// The secret for the Authorization header, named as file:NAME or env:NAME. It includes the scheme, such as Bearer.
    /// Postrider sends it with each push, and a receiver that fetches events must send it too.
    #[arg(long, value_name = "SECRET")]
    authorization: Option<SecretRef>,
    /// An event type to send, such as session-revoked; docs/ssf.md lists all. Repeat it for several. Default: all.
    #[arg(long = "event", value_name = "TYPE")]
    events: Vec<Asked>,
    /// How events identify the person: complex, iss_sub or email.
    #[arg(long, value_name = "FORMAT", default_value = "complex")]
    subject_format: SubjectFormat,
    /// Where events identify the person: sub_id (of the token), subject (inside the event), both, or subject_user (the
    /// member user of subject, for Okta).
    #[arg(long, value_name = "CLAIM", default_value = "sub_id")]
    subject_claim: SubjectClaim,
    /// The signature algorithm: RS256, ES256 or EdDSA.
    #[arg(long, default_value = "RS256")]
    algorithm: SigningAlgorithm,
    #[command(flatten)]
    networks: NetworkArguments,
}

/// An event type by its word.
#[derive(Debug, Clone, Copy)]
enum Asked {
    Type(EventType),
    Risc(RiscEvent),
}

impl Asked {
    fn all() -> impl Iterator<Item = Self> {
        EventType::ALL.iter().copied().map(Self::Type).chain(RiscEvent::ALL.iter().copied().map(Self::Risc))
    }

    const fn as_str(self) -> &'static str {
        match self {
            Self::Type(event) => event.as_str(),
            Self::Risc(event) => event.as_str(),
        }
    }
}

impl FromStr for Asked {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::all().find(|asked| asked.as_str() == text).ok_or_else(|| {
            let all: Vec<&str> = Self::all().map(Self::as_str).collect();
            format!("no such event: expected one of {}", all.join(", "))
        })
    }
}

pub(super) async fn add(connection: &mut PgConnection, arguments: &AddArguments) -> Result<String, Failure> {
    let delivery = match &arguments.push {
        Some(endpoint) => StreamDelivery::Push { endpoint: endpoint.clone() },
        None => StreamDelivery::Poll,
    };
    let asked = if arguments.events.is_empty() { Asked::all().collect() } else { arguments.events.clone() };
    let (mut events, mut risc_events) = (Vec::new(), Vec::new());
    for asked in asked {
        match asked {
            Asked::Type(event) => events.push(event),
            Asked::Risc(event) => risc_events.push(event),
        }
    }
    let stream = NewStream {
        receiver: &arguments.receiver,
        audience: &arguments.audience,
        delivery,
        authorization: arguments.authorization.clone(),
        events: &events,
        subject_format: arguments.subject_format,
        algorithm: arguments.algorithm,
    };
    let policy = arguments.networks.policy();
    let options = StreamOptions::default().with_risc_events(&risc_events).with_subject_claim(arguments.subject_claim);
    let added = add_stream_with(connection, &stream, &options, &policy).await;
    added.map(|id| format!("{id}\n")).map_err(|error| match &error {
        StreamError::Database(source) => Failure::new(exit_of(source), "cannot add the stream").because(source),
        _ => Failure::of(Exit::Usage, &error),
    })
}
