//! The `postrider` program, run as operators run it.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod admin;
mod announce;
mod any_mail;
mod api;
mod attempts;
mod audit;
mod bad_settings;
mod causes;
mod clients;
mod database_url;
mod deliveries;
mod demo;
mod dev;
#[path = "../outbound/support/dns.rs"]
#[allow(dead_code)]
mod dns;
mod docs;
mod doctor;
mod doctor_privileges;
mod email;
mod endpoints;
mod examples;
mod exit_codes;
mod guides;
mod health;
mod hosts;
mod http;
mod issuer;
mod keys;
mod mail;
mod mail_templates;
mod many;
mod migrate;
mod monitoring;
mod night;
mod packages;
mod parts;
#[path = "../support/peer.rs"]
mod peer;
mod private_database;
mod program;
mod quick_starts;
#[path = "../outbound/support/receiver.rs"]
#[allow(dead_code)]
mod receiver;
mod receivers;
mod reload;
mod replicas;
mod scim;
mod secrecy;
mod serve;
mod serve_ends;
mod settings_file;
mod stream_management;
mod streams;
mod suggestions;
#[path = "../support/mod.rs"]
mod support;
mod test_messages;
mod tls_faults;
mod variants;
mod webhooks;
mod world;
