//! Outbound HTTPS against real TLS receivers and a real DNS server, all on loopback.

mod address;
mod address_cases;
mod destination;
mod dns;
mod https;
mod https_cases;
mod idle_connections;
mod judge;
mod logs;
mod named_certificates;
mod resolver;
mod retry_after;
mod trace;
mod unread_bodies;
