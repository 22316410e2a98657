//! The worker's process: the subsystem as a host embeds it, with the channel to measure.

use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use postrider::telemetry::observers::Observers;
use postrider::{Channel, Channels, Subsystem, SubsystemConfig};
use postrider_actors::{ChannelPolicy, EngineConfig};
use serde::{Deserialize, Serialize};
use sqlx::ConnectOptions;
use sqlx::postgres::PgConnectOptions;
use tokio::io::{AsyncBufReadExt, BufReader};

use crate::channels::{IdleObserver, Measured};
use crate::hosting::{self, Hosting};
use crate::process::{Part, Process, tell};

/// The prefix of the channels' names. A number follows.
pub const CHANNEL: &str = "bench_";

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Orders {
    pub database: String,
    /// The number of channels.
    pub channels: usize,
    pub slots_per_sender: usize,
    pub sending: Sending,
    pub owner_in_flight: Option<NonZeroU32>,
    /// The channels have the default limits of the built-in ones.
    pub adaptive: bool,
    /// An observer hears of each outcome.
    pub observed: bool,
    /// Each recorded delivery has a dedup key.
    pub dedup: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Sending {
    Nothing,
    /// No attempt ever ends, so every slot stays taken. Cases use it to measure without claims and sends.
    Never,
}

/// An order to the running worker.
#[derive(Debug, Serialize, Deserialize)]
pub enum Order {
    /// Records events. The answer is the result of [`hosting::host`].
    Host(Hosting),
    /// The answer is the number of attempts started.
    CountStarts,
}

impl Orders {
    /// One channel with a transport that does nothing, set up for throughput.
    pub fn draining(database: String) -> Self {
        Self {
            database,
            channels: 1,
            slots_per_sender: 1000,
            sending: Sending::Nothing,
            owner_in_flight: None,
            adaptive: false,
            observed: false,
            dedup: false,
        }
    }

    /// Takes the slots and limits that `serve` has for webhooks.
    pub fn as_serve(&mut self) {
        (self.slots_per_sender, self.adaptive) = (384, true);
    }

    pub fn policies(&self) -> Vec<ChannelPolicy> {
        let names = (0..self.channels).map(|number| format!("{CHANNEL}{number}"));
        let policy = |name: String| ChannelPolicy::new(name.parse().unwrap(), Measured::MAX_AGE);
        names.map(policy).collect()
    }

    /// Starts the worker and returns once it is ready.
    pub async fn start(self) -> Process {
        let mut process = Part::Worker(self).start();
        let (): () = process.hear().await;
        process
    }

    fn channels(&self, starts: &Arc<AtomicU64>) -> Channels {
        let channel = |policy: ChannelPolicy| -> Arc<dyn Channel> {
            Arc::new(Measured { name: policy.name, orders: self.clone(), starts: Arc::clone(starts) })
        };
        Channels::new(self.policies().into_iter().map(channel).collect()).unwrap()
    }

    fn config(&self) -> SubsystemConfig {
        // A number that is set here would lift the default limits, so the channel brings its own.
        let slots_per_sender = if self.adaptive { 1 } else { self.slots_per_sender }.try_into().unwrap();
        let mut engine = EngineConfig { slots_per_sender, ..EngineConfig::default() };
        if let Sending::Never = self.sending {
            let long = Duration::from_secs(3600);
            (engine.lease, engine.send_timeout, engine.shutdown_deadline) = (2 * long, long, long);
        }
        let observers = Observers::new(if self.observed { vec![Arc::new(IdleObserver)] } else { Vec::new() });
        SubsystemConfig { engine, observers, wake_ups: true, ..SubsystemConfig::default() }
    }
}

pub async fn run(orders: Orders) {
    let starts = Arc::default();
    let options: PgConnectOptions = orders.database.parse().unwrap();
    let options = options.disable_statement_logging();
    let subsystem = Subsystem::spawn(options.clone(), orders.channels(&starts), orders.config()).await.unwrap();
    let never = matches!(orders.sending, Sending::Never);
    if never {
        let slots = 2 * orders.slots_per_sender as u64;
        hosting::host(&subsystem, &options, &Hosting::Plugs { count: slots }).await;
        while starts.load(Ordering::Relaxed) < slots {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
    tell(&());
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    while let Some(line) = lines.next_line().await.unwrap() {
        match serde_json::from_str(&line).unwrap() {
            Order::Host(hosting) => tell(&hosting::host(&subsystem, &options, &hosting).await),
            Order::CountStarts => tell(&starts.load(Ordering::Relaxed)),
        }
    }
    if !never {
        subsystem.shut_down().await;
    }
    std::process::exit(0);
}
