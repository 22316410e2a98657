//! Shows on stderr how far a long command is.

use std::io::{self, IsTerminal, Write};

use super::stderr::print_stderr;

const BAR_WIDTH: u64 = 30;

/// A bar on a terminal, otherwise a line for each tenth.
pub(super) struct ProgressBar {
    unit: &'static str,
    total: u64,
    printed_tenths: u64,
    is_terminal: bool,
}

impl ProgressBar {
    /// On a terminal, shows `beginning` until the first `draw`. `unit` names the things that are counted.
    pub(super) fn new(beginning: &str, unit: &'static str, total: u64) -> Self {
        let progress = Self { unit, total, printed_tenths: 0, is_terminal: io::stderr().is_terminal() };
        if progress.is_terminal {
            let _ = write!(io::stderr(), "{beginning}");
        }
        progress
    }

    pub(super) fn draw(&mut self, done: u64) {
        let total = self.total.max(done).max(1);
        let unit = self.unit;
        if self.is_terminal {
            let full = (done * BAR_WIDTH / total) as usize;
            let bar = format!("{}{}", "#".repeat(full), ".".repeat(BAR_WIDTH as usize - full));
            // ECMA-48: go to the first column and erase the line.
            let _ = write!(io::stderr(), "\r\x1b[2K[{bar}] {done} of {total} {unit}");
        } else if done * 10 / total > self.printed_tenths {
            self.printed_tenths = done * 10 / total;
            print_stderr(format!("{done} of {total} {unit}"));
        }
    }

    pub(super) fn finish(&self) {
        if self.is_terminal {
            let _ = write!(io::stderr(), "\r\x1b[2K");
        }
    }
}
