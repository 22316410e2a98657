//! Sending to scripted relays, in clear and under TLS, all on loopback.

mod borrowing;
mod budget;
mod cases;
mod judge;
mod limit;
mod login;
mod mail;
mod pipelining;
mod pool;
mod relay_order;
mod resolver;
mod script;
mod secrecy;
mod session;
mod tls;
