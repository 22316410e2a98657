//! Turns a seed into receivers, replicas and a script. Times count from the start of the traffic.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use support::SeededRng;
use support::limited::Limits;

/// Hosts record for this long. Every fault has ended by then.
pub const TRAFFIC: Duration = Duration::from_secs(8);
/// In the small size, this many requests of hosts stand for [`TRAFFIC`].
pub const REQUESTS: u32 = 40;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Endpoint,
    Client,
    Stream,
    Mailbox,
}

impl Kind {
    pub const ALL: [Self; 4] = [Self::Endpoint, Self::Client, Self::Stream, Self::Mailbox];

    pub const fn channel(self) -> &'static str {
        match self {
            Self::Endpoint => "webhook",
            Self::Client => "backchannel_logout",
            Self::Stream => "ssf_push",
            Self::Mailbox => "email",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trouble {
    Silent,
    Refusing,
}

#[derive(Debug, Clone)]
pub struct Receiver {
    pub kind: Kind,
    pub is_ordered: bool,
    pub per_second: Option<u32>,
    pub answers_after: Duration,
    pub trouble: Option<(Trouble, Range<Duration>)>,
    /// The connections that record for it without a pause, in overlapping transactions.
    pub busy_hosts: u64,
}

/// An act of an operator, or a crash. Numbers are those of receivers.
#[derive(Debug, Clone, Copy)]
pub enum Act {
    /// The deliveries that wait become older than their maximum age before the release.
    Hold(usize, Duration),
    Replay(usize),
    Rotate(usize),
    Remove(usize),
    KillSenders(Kind),
    KillClaimers(Kind),
}

/// The difference between one replica and the others.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Unlike {
    pub no_relay: bool,
    pub other_issuer: bool,
    pub other_webhook_key: bool,
}

#[derive(Debug, Clone)]
pub struct Plan {
    pub seed: u64,
    pub receivers: Vec<Receiver>,
    /// In the order of their start. The oldest one that can send in a channel has the right settings.
    pub replicas: Vec<Unlike>,
    pub acts: Vec<(Duration, Act)>,
    pub relay: Limits,
}

impl Plan {
    pub fn new(seed: u64) -> Self {
        let rng = &mut SeededRng::new(seed, 0);
        let kinds = [Kind::Endpoint, Kind::Endpoint].into_iter().chain(Kind::ALL).chain(Kind::ALL);
        let mut receivers: Vec<Receiver> = kinds.map(|kind| receiver(kind, rng)).collect();
        receivers[1].is_ordered = false;
        receivers[0].is_ordered = true;
        if rng.percent_chance(40) {
            let busy_hosts = 2 + rng.below(2);
            receivers[0] =
                Receiver { busy_hosts, per_second: None, answers_after: Duration::ZERO, ..receivers[0].clone() };
        }
        // All mail goes through one relay.
        let relay = if rng.percent_chance(50) { rng.millis_between(50, 200) } else { Duration::ZERO };
        receivers.iter_mut().filter(|one| one.kind == Kind::Mailbox).for_each(|one| one.answers_after = relay);
        let acts = acts(&receivers, rng);
        Self { seed, receivers, replicas: replicas(rng), acts, relay: limits(&mut SeededRng::new(seed, 8)) }
    }

    /// A newsletter competes with the other mail if the relay has limits. Its readers count as one more receiver, and
    /// this is its number.
    pub fn readers(&self) -> Option<usize> {
        (self.relay != Limits::default()).then_some(self.receivers.len())
    }

    pub fn of_kind(&self, kind: Kind) -> Vec<usize> {
        (0..self.receivers.len()).filter(|&index| self.receivers[index].kind == kind).collect()
    }

    /// The names of the features and faults that it has.
    pub fn features(&self) -> BTreeSet<&'static str> {
        let of_receivers = self.receivers.iter().flat_map(|one| {
            [
                one.per_second.map(|_| "rate"),
                (!one.answers_after.is_zero()).then_some("slow receiver"),
                (one.busy_hosts > 0).then_some("busy key"),
                one.trouble.as_ref().map(|(trouble, _)| match trouble {
                    Trouble::Silent => "silent receiver",
                    Trouble::Refusing => "refusing receiver",
                }),
            ]
        });
        let of_replicas = self.replicas.iter().flat_map(|one| {
            [
                one.no_relay.then_some("replica without a relay"),
                one.other_issuer.then_some("replica with another issuer"),
                one.other_webhook_key.then_some("replica with another webhook key"),
            ]
        });
        let of_acts = self.acts.iter().map(|(_, act)| match *act {
            Act::Hold(receiver, _) if self.receivers[receiver].is_ordered => "long hold, ordered",
            Act::Hold(..) => "long hold, unordered",
            Act::Replay(receiver) if self.receivers[receiver].is_ordered => "replay, ordered",
            Act::Replay(_) => "replay, unordered",
            Act::Rotate(_) => "rotation",
            Act::Remove(_) => "removal",
            Act::KillSenders(_) => "killed senders",
            Act::KillClaimers(_) => "killed claimers",
        });
        let of_relay = [
            self.relay.per_second.map(|_| "relay with a rate"),
            self.relay.connections.map(|_| "relay with few connections"),
        ];
        of_receivers.chain(of_replicas).chain(of_relay).flatten().chain(of_acts).collect()
    }
}

fn receiver(kind: Kind, rng: &mut SeededRng) -> Receiver {
    let is_endpoint = kind == Kind::Endpoint;
    let trouble = if rng.percent_chance(60) { Trouble::Silent } else { Trouble::Refusing };
    let from = rng.millis_between(0, 5000);
    let period = from..from + rng.millis_between(500, 3000);
    Receiver {
        kind,
        is_ordered: kind == Kind::Stream || (is_endpoint && rng.percent_chance(50)),
        per_second: (is_endpoint && rng.percent_chance(30)).then(|| 5 + rng.below(15) as u32),
        answers_after: if rng.percent_chance(40) { rng.millis_between(50, 200) } else { Duration::ZERO },
        trouble: (kind != Kind::Mailbox && rng.percent_chance(25)).then_some((trouble, period)),
        busy_hosts: 0,
    }
}

fn limits(rng: &mut SeededRng) -> Limits {
    let which = rng.below(4);
    Limits {
        per_second: matches!(which, 1 | 3).then(|| 10 + rng.below(10) as u32),
        connections: matches!(which, 2 | 3).then(|| 3 + rng.index(3)),
        ..Limits::default()
    }
}

fn acts(receivers: &[Receiver], rng: &mut SeededRng) -> Vec<(Duration, Act)> {
    let mut acts = Vec::new();
    for (index, Receiver { kind, .. }) in receivers.iter().enumerate() {
        if rng.percent_chance(25) {
            acts.push((rng.millis_between(0, 2500), Act::Hold(index, rng.millis_between(2000, 3500))));
        }
        if *kind == Kind::Endpoint && rng.percent_chance(25) {
            acts.push((rng.millis_between(1000, 5000), Act::Replay(index)));
        }
        if *kind == Kind::Endpoint && rng.percent_chance(25) {
            acts.push((rng.millis_between(500, 7000), Act::Rotate(index)));
        }
        if *kind != Kind::Mailbox && rng.percent_chance(8) {
            acts.push((rng.millis_between(3000, 7000), Act::Remove(index)));
        }
    }
    for kind in Kind::ALL {
        if rng.percent_chance(35) {
            let act = if rng.percent_chance(70) { Act::KillSenders(kind) } else { Act::KillClaimers(kind) };
            acts.push((rng.millis_between(500, 4000), act));
        }
    }
    acts
}

fn replicas(rng: &mut SeededRng) -> Vec<Unlike> {
    let usual = Unlike::default();
    match rng.below(5) {
        0 => vec![usual],
        1 => vec![usual, usual],
        2 => vec![Unlike { no_relay: true, ..usual }, usual],
        _ => {
            let (no_relay, other_issuer) = (rng.percent_chance(60), rng.percent_chance(60));
            vec![usual, Unlike { no_relay, other_issuer, other_webhook_key: rng.percent_chance(60) }]
        }
    }
}
