//! Tests of `postrider serve`: how it starts, delivers, reports metrics and stops.

mod causes;
mod dev;
pub mod either;
mod ends;
mod monitor;
mod parts;
mod public_port;
mod refusals;
mod relay_faults;
mod reload;
mod running;
mod surroundings;
mod tls_faults;
mod waiting;
pub mod without_files;
