//! Postrider with the servers of other projects. Each server runs for one test, on loopback, in a folder of its own.

mod apache;
mod browser;
mod delivered;
mod exim;
mod express;
mod finished;
mod fixture;
mod harness;
mod host;
mod keep_alive;
mod mailing;
mod own_relay;
mod packages;
mod pipelining;
mod postfix;
mod provider;
mod relay;
mod relying_party;
mod stock;
