//! Tests of `src/queue`.

mod connection;
mod moves;
mod replicas;
mod restore;
