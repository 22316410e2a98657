//! `src/bin/postrider/serve`: its start, its work, its metrics and its end.

mod causes;
mod copy;
mod dev;
mod either;
mod ends;
mod failover;
mod failures;
mod monitoring;
mod parts;
mod refusals;
mod relay_faults;
mod reload;
mod replicas;
pub mod running;
mod surroundings;
mod tls_faults;
mod verdicts;
