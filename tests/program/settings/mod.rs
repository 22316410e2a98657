//! `src/bin/postrider/settings`: flags, variables and files, and how bad ones are refused.

mod file;
mod from_windows;
