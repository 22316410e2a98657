//! Messages and addresses as sent, read back by parsers that share no code with the composer.

mod addresses;
mod body_checks;
mod cases;
mod corpus;
mod dkim;
mod header_checks;
mod numbers;
mod properties;
pub mod reader;
mod recipient_checks;
pub mod sample;
mod text_checks;
mod unsubscribe_checks;
mod wire;
