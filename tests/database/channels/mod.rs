//! Tests of `src/channels`.

mod built_in;
mod erase;
mod mail;
mod replay;
mod short_ways;
mod simple;
