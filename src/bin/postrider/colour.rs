//! Decides whether output gets colour.

use std::env;
use std::io::IsTerminal;

/// True at a terminal, unless NO_COLOR is set or TERM is `dumb`.
pub(crate) fn is_enabled(stream: &impl IsTerminal) -> bool {
    let is_unwanted = env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    let is_dumb = env::var_os("TERM").is_some_and(|term| term == "dumb");
    stream.is_terminal() && !is_unwanted && !is_dumb
}
