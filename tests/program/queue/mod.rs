//! Tests of `src/queue`.

mod connection;
mod replicas;
mod restore;
