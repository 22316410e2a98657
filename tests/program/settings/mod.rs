//! `src/bin/postrider/settings`: flags, variables and files, and how bad ones are refused.

mod bad_settings;
mod database_url;
mod key_variables;
mod libpq;
mod private_database;
mod secrecy;
mod settings_file;
mod variants;
