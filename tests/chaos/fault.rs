//! Kinds of fault, with the cause and the reach of each.

use std::time::Duration;

use serde::Serialize;

/// The part of the system that a fault can have reached.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum Scope {
    /// The senders of a channel in a replica. From outside, an attempt does not show which of the two made it.
    Senders {
        replica: u32,
        channel: usize,
    },
    Claimer {
        replica: u32,
    },
    Replica {
        replica: u32,
    },
    Database,
    Receiver,
    /// Every commit.
    Commits,
    /// The fault explains no repeated send.
    Harmless,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize)]
pub enum FaultKind {
    SenderKilled,
    ClaimerKilled,
    CleanupOrGaugeKilled,
    SupervisorKilled,
    ReplicaKilled,
    ReplicaFrozen,
    PostmasterKilled,
    DatabaseRestarted,
    SessionsTerminated,
    ConnectionsCut,
    CommitCutBefore,
    CommitCutAfter,
    Stalled,
    /// Calls stalled until their replica had asked the server to end a session.
    LongStallAsSuperuser,
    LongStallAsPlainRole,
    /// All open connections of a replica heard nothing more, until it had asked the same.
    SilentServerAsSuperuser,
    SilentServerAsPlainRole,
    OperatorSilent,
    ReceiverOut,
    DeliveriesLocked,
    KeysLocked,
    LanesLocked,
    StandbyAway,
    NamesServFail,
    NamesSilent,
    NamesSilentOnAaaa,
}

impl FaultKind {
    pub const fn needs_superuser(self) -> bool {
        matches!(self, Self::LongStallAsSuperuser | Self::SilentServerAsSuperuser)
    }

    pub const fn name(self) -> &'static str {
        match self {
            Self::SenderKilled => "sender killed",
            Self::ClaimerKilled => "claimer killed",
            Self::CleanupOrGaugeKilled => "cleanup or gauge killed",
            Self::SupervisorKilled => "supervisor killed",
            Self::ReplicaKilled => "replica killed",
            Self::ReplicaFrozen => "replica frozen",
            Self::PostmasterKilled => "postmaster killed",
            Self::DatabaseRestarted => "database restarted",
            Self::SessionsTerminated => "sessions terminated",
            Self::ConnectionsCut => "connections cut",
            Self::CommitCutBefore => "cut before a commit",
            Self::CommitCutAfter => "cut after a commit",
            Self::Stalled => "connections stalled",
            Self::LongStallAsSuperuser | Self::LongStallAsPlainRole => "calls stalled past their timeout",
            Self::SilentServerAsSuperuser | Self::SilentServerAsPlainRole => "server silent",
            Self::OperatorSilent => "operator silent",
            Self::ReceiverOut => "receiver out",
            Self::DeliveriesLocked => "deliveries locked by a host",
            Self::KeysLocked => "keys locked by a host",
            Self::LanesLocked => "lanes locked by a host",
            Self::StandbyAway => "standby away",
            Self::NamesServFail => "name server answers SERVFAIL",
            Self::NamesSilent => "name server silent",
            Self::NamesSilentOnAaaa => "name server silent on AAAA",
        }
    }
}

#[derive(Debug, Clone, Serialize)]
pub struct Fault {
    pub kind: FaultKind,
    pub scope: Scope,
    pub from: Duration,
    pub until: Duration,
}

/// A cause of faults. `POSTRIDER_CHAOS_ONLY` lists those that a run keeps, separated by commas.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Nemesis {
    Actors,
    Replicas,
    Freezes,
    Database,
    Connections,
    Silence,
    Receiver,
    Locks,
    Standby,
    Names,
    Operators,
}

impl Nemesis {
    pub const ALL: [Self; 11] = [
        Self::Actors,
        Self::Replicas,
        Self::Freezes,
        Self::Database,
        Self::Connections,
        Self::Silence,
        Self::Receiver,
        Self::Locks,
        Self::Standby,
        Self::Names,
        Self::Operators,
    ];

    /// Finds a nemesis by its name in lower case.
    pub fn named(name: &str) -> Self {
        let found = Self::ALL.into_iter().find(|one| format!("{one:?}").to_lowercase() == name);
        found.unwrap_or_else(|| panic!("no nemesis is named {name}; there are {:?}, in lower case", Self::ALL))
    }

    /// The kinds of fault that it must have caused by the end of a run.
    pub const fn kinds(self) -> &'static [FaultKind] {
        match self {
            Self::Actors => &[
                FaultKind::SenderKilled,
                FaultKind::ClaimerKilled,
                FaultKind::CleanupOrGaugeKilled,
                FaultKind::SupervisorKilled,
            ],
            Self::Replicas => &[FaultKind::ReplicaKilled],
            Self::Freezes => &[FaultKind::ReplicaFrozen],
            Self::Database => {
                &[FaultKind::PostmasterKilled, FaultKind::DatabaseRestarted, FaultKind::SessionsTerminated]
            }
            Self::Connections => {
                &[FaultKind::ConnectionsCut, FaultKind::CommitCutBefore, FaultKind::CommitCutAfter, FaultKind::Stalled]
            }
            Self::Silence => &crate::silence::KINDS,
            Self::Receiver => &[FaultKind::ReceiverOut],
            Self::Locks => &[FaultKind::DeliveriesLocked, FaultKind::KeysLocked, FaultKind::LanesLocked],
            Self::Operators => &[FaultKind::OperatorSilent],
            Self::Standby => &[FaultKind::StandbyAway],
            Self::Names => &[FaultKind::NamesServFail, FaultKind::NamesSilent, FaultKind::NamesSilentOnAaaa],
        }
    }
}
