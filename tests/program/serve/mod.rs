//! `src/bin/postrider/serve`: its start, its work, its metrics and its end.

mod causes;
mod dev;
pub mod either;
mod ends;
mod parts;
mod refusals;
mod relay_faults;
mod reload;
mod running;
mod surroundings;
mod tls_faults;
