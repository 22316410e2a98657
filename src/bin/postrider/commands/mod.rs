//! The commands that end by themselves: one file or folder for each.

pub(crate) mod admin_link;
pub(crate) mod announce;
pub(crate) mod audit;
pub(crate) mod clients;
pub(crate) mod deliveries;
pub(crate) mod demo;
pub(crate) mod erase;
pub(crate) mod health;
pub(crate) mod history;
pub(crate) mod keys;
pub(crate) mod mail;
pub(crate) mod manuals;
pub(crate) mod migrate;
pub(crate) mod receivers;
pub(crate) mod scim;
pub(crate) mod streams;
pub(crate) mod test;
pub(crate) mod tokens;
pub(crate) mod webhooks;

use std::path::Path;
use std::sync::Arc;

use postrider::internal::text_file;
use postrider::keys::text_file::TextProblem;
use postrider::{Channel, Channels, Recorder};

use crate::failure::{Exit, Failure};
use crate::or_fail::OrFail;

/// The name of a file that stands for standard input.
const STDIN_PATH: &str = "-";

/// Reads a file or standard input.
fn read_text(file: &Path, max_bytes: u64) -> Result<String, TextProblem> {
    match file.as_os_str() == STDIN_PATH {
        true => text_file::read_from(std::io::stdin(), max_bytes).and_then(text_file::decode),
        false => text_file::read(file, max_bytes).map_err(|error| error.problem),
    }
}

fn build_recorder(channel: impl Channel) -> Result<Recorder, Failure> {
    Channels::new(vec![Arc::new(channel)]).map(Recorder::new).or_exit(Exit::Failed)
}
