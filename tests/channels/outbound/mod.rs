//! Outbound HTTPS against real TLS receivers and a real DNS server, all on loopback.

mod addresses;
mod cases_addresses;
mod cases_http;
mod certificates;
mod https;
mod kept;
mod logs;
mod name_servers;
mod outcomes;
mod resolution;
mod retry_after;
mod urls;
