//! Starts the bench's processes, talks to them, and measures their CPU time and memory.

use std::collections::BTreeMap;
use std::fs;
use std::process::Stdio;
use std::time::{Duration, SystemTime};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use uuid::Uuid;

use crate::{embedding_host, receiver, worker};

const PART: &str = "POSTRIDER_BENCH_PART";

/// The role of this program when the bench starts it again as another process.
#[derive(Debug, Serialize, Deserialize)]
pub enum Part {
    Worker(worker::Orders),
    Receiver,
    EmbeddingHost(embedding_host::Orders),
}

/// The role of this process. `None` if it is the one that measures.
pub fn part() -> Option<Part> {
    Some(serde_json::from_str(&std::env::var(PART).ok()?).unwrap())
}

impl Part {
    pub fn play(self) {
        let mut builder = match &self {
            Self::EmbeddingHost(orders) if orders.has_one_thread => tokio::runtime::Builder::new_current_thread(),
            _ => tokio::runtime::Builder::new_multi_thread(),
        };
        let runtime = builder.enable_all().build().unwrap();
        runtime.block_on(async {
            match self {
                Self::Worker(orders) => worker::run(orders).await,
                Self::EmbeddingHost(orders) => embedding_host::run(orders).await,
                Self::Receiver => receiver::run().await,
            }
        });
    }

    pub fn start(&self) -> Process {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.env(PART, serde_json::to_string(self).unwrap());
        Process::start(command)
    }
}

/// A process that reads orders and writes answers, one JSON value a line. It is killed when this is dropped.
pub struct Process {
    child: Child,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
}

impl Process {
    pub fn start(mut command: Command) -> Self {
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn().expect("a process starts");
        let input = child.stdin.take().unwrap();
        let output = BufReader::new(child.stdout.take().unwrap()).lines();
        Self { child, input, output }
    }

    pub async fn say(&mut self, order: &impl Serialize) {
        let line = format!("{}\n", serde_json::to_string(order).unwrap());
        self.input.write_all(line.as_bytes()).await.expect("the process reads");
    }

    /// Reads the next answer.
    pub async fn hear<T: DeserializeOwned>(&mut self) -> T {
        let line = self.output.next_line().await.unwrap().expect("the process ended; see above");
        serde_json::from_str(&line).unwrap_or_else(|error| panic!("{error}: {line}"))
    }

    pub async fn ask<T: DeserializeOwned>(&mut self, order: &impl Serialize) -> T {
        self.say(order).await;
        self.hear().await
    }

    pub fn id(&self) -> u32 {
        self.child.id().expect("it runs")
    }

    /// Closes the process's input and waits up to 10 s for its end.
    pub async fn end(mut self) {
        drop(self.input);
        let _ = tokio::time::timeout(Duration::from_secs(10), self.child.wait()).await;
    }
}

/// All processes inherit the limit. They keep thousands of connections, and many systems allow only 1,024 at first.
pub fn raise_open_file_limit() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).unwrap();
}

/// Writes an answer for [`Process::hear`].
pub fn tell(answer: &impl Serialize) {
    println!("{}", serde_json::to_string(answer).unwrap());
}

/// The user and system time of a process, without its children.
pub fn cpu_time(process: u32) -> Duration {
    ticks(process, 14..=15)
}

/// The user and system time of a process's children that have ended.
pub fn cpu_time_of_ended_children(process: u32) -> Duration {
    ticks(process, 16..=17)
}

/// The sum of some fields of proc_pid_stat(5), with the numbers from there. Zero for a process that has ended.
fn ticks(process: u32, fields: std::ops::RangeInclusive<usize>) -> Duration {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
    // The second field is the name in parentheses. It may contain any character, so read on after the last parenthesis.
    let rest = stat.rsplit_once(')').map_or("", |(_, rest)| rest);
    let values = rest.split_whitespace().skip(fields.start() - 3).take(fields.count());
    // SAFETY: sysconf has no memory effects.
    let per_second = unsafe { libc::sysconf(libc::_SC_CLK_TCK) } as f64;
    Duration::from_secs_f64(values.map(|value| value.parse::<f64>().unwrap()).sum::<f64>() / per_second)
}

/// The highest resident memory of a process so far, in bytes.
pub fn peak_memory(process: u32) -> f64 {
    let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
    line.trim().trim_end_matches(" kB").parse::<f64>().unwrap() * 1024.0
}

/// Microseconds since 1970. All processes and PostgreSQL share this clock.
pub fn now() -> i64 {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap().as_micros() as i64
}

/// A moment of each delivery, by [`now`].
pub type Moments = BTreeMap<Uuid, i64>;
