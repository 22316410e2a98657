//! Judges whether each channel gets its deliveries out, and says so for resets and logouts.

use chrono::{DateTime, Utc};
use serde::Serialize;
use sqlx::PgConnection;

use super::is_current;
use crate::channels::holds::is_mail;
use crate::model::diagnosis::{Party, Severity};
use crate::model::names;
use crate::queue::{self, ChannelActors, Problem, ProblemState, ReplicaReport};

/// How well a channel gets its deliveries out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Flow {
    Sending,
    /// Some deliveries wait or have just failed, and an operator should look.
    Troubled,
    /// An operator holds the whole channel.
    Held,
    /// No replica sends in it, but that is on purpose or nothing is late yet.
    Idle,
    /// It has a fault that concerns all of its deliveries.
    Down,
}

#[derive(Debug)]
pub(crate) struct ChannelState {
    pub(crate) name: String,
    pub(crate) flow: Flow,
    #[cfg_attr(not(feature = "http"), expect(dead_code))]
    pub(crate) actors: ChannelActors,
}

impl ChannelState {
    /// Reads the channels that have deliveries, a sender or a hold.
    pub(crate) async fn read(
        connection: &mut PgConnection,
        problems: &[Problem],
        replicas: &[ReplicaReport],
        now: DateTime<Utc>,
    ) -> Result<Vec<Self>, sqlx::Error> {
        let mut channels = queue::channels_with_rows(connection).await?;
        let registered = replicas.iter().flat_map(|replica| replica.channels.keys());
        channels.extend(registered.filter(|name| ChannelActors::of(replicas, name) != ChannelActors::Absent).cloned());
        channels.extend(problems.iter().map(|problem| problem.channel.clone()));
        channels.sort_unstable();
        channels.dedup();
        // Both channels of mail use the same relays.
        let is_relay_down = problems
            .iter()
            .any(|one| (one.diagnosis.party, one.diagnosis.severity) == (Party::Relay, Severity::Critical));
        let state = |name: String| {
            let actors = ChannelActors::of(replicas, &name);
            let own = || problems.iter().filter(|problem| problem.channel == name && is_current(problem, now));
            let worst = own().map(|problem| problem.diagnosis.severity).min();
            let flow = match (actors, worst) {
                _ if own().any(|problem| problem.state == ProblemState::Held && problem.owner.is_none()) => Flow::Held,
                (ChannelActors::Stopped, _) | (_, Some(Severity::Critical)) => Flow::Down,
                (ChannelActors::Absent, _) => Flow::Idle,
                _ if is_relay_down && is_mail(&name) => Flow::Down,
                (_, Some(Severity::Warning)) => Flow::Troubled,
                _ => Flow::Sending,
            };
            Self { name, flow, actors }
        };
        Ok(channels.into_iter().map(state).collect())
    }
}

/// Says whether resets and logouts are getting out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "http", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Headline {
    /// One or two sentences. The words may change.
    pub text: String,
    /// `critical` if resets or logouts are stopped, and `notice` if all get out.
    pub severity: Severity,
}

impl Headline {
    pub(crate) fn of(channels: &[ChannelState]) -> Self {
        let flow = |name| channels.iter().find(|channel| channel.name == name).map(|channel| channel.flow);
        let flows = (flow(names::EMAIL), flow(names::BACKCHANNEL_LOGOUT));
        let mail = flows.0.map(|flow| match flow {
            Flow::Sending => (Severity::Notice, "Resets and other e-mails are getting out."),
            Flow::Troubled => (Severity::Warning, "Some resets or other e-mails are not getting out."),
            Flow::Held => (Severity::Critical, "Resets are not getting out, because e-mail is held."),
            Flow::Idle => (Severity::Warning, "No replica sends resets or other e-mails."),
            Flow::Down => (Severity::Critical, "Resets and other e-mails are not getting out."),
        });
        let logouts = flows.1.map(|flow| match flow {
            Flow::Sending => (Severity::Notice, "Logouts are getting out."),
            Flow::Troubled => (Severity::Warning, "Some logouts are not getting out."),
            Flow::Held => (Severity::Critical, "Logouts are not getting out, because they are held."),
            Flow::Idle => (Severity::Warning, "No replica sends logouts."),
            Flow::Down => (Severity::Critical, "Logouts are not getting out."),
        });
        let mut sentences: Vec<_> = match flows {
            (Some(Flow::Sending), Some(Flow::Sending)) => {
                vec![(Severity::Notice, "Resets and logouts are getting out.")]
            }
            (Some(Flow::Down), Some(Flow::Down)) => {
                vec![(Severity::Critical, "Resets and logouts are not getting out.")]
            }
            (None, None) => vec![(Severity::Notice, "No resets or logouts are sent from here.")],
            _ => mail.into_iter().chain(logouts).collect(),
        };
        sentences.sort_by_key(|(severity, _)| *severity);
        let severity = sentences.first().map_or(Severity::Notice, |(severity, _)| *severity);
        Self { text: sentences.iter().map(|(_, sentence)| *sentence).collect::<Vec<_>>().join(" "), severity }
    }
}
