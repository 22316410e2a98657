//! Draws on the terminal and reads keys from it. The terminal's settings are restored when [`Terminal`] is dropped.

use std::io::{self, Write};
use std::thread::{self, JoinHandle};

use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcsetattr};
use tokio::sync::mpsc::{Receiver, Sender, channel};

use super::frame::{ScreenLine, ScreenSize};
use crate::failure::Failure;
use crate::or_fail::OrFail;

/// Switch to the alternate screen and hide the cursor; undo both.
const ENTER_ALTERNATE_SCREEN: &str = "\x1b[?1049h\x1b[?25l";
const LEAVE_ALTERNATE_SCREEN: &str = "\x1b[?25h\x1b[?1049l";

pub(super) struct Terminal {
    keys: Receiver<u8>,
    reader: Option<JoinHandle<()>>,
    original_modes: Termios,
    colour: bool,
}

impl Terminal {
    /// Takes over stdin and stdout, which must be a terminal.
    pub(super) fn enter_fullscreen(colour: bool) -> Result<Self, Failure> {
        const SETUP_FAILED_MESSAGE: &str = "cannot draw on this terminal";
        let original_modes = tcgetattr(io::stdin()).or_fail(SETUP_FAILED_MESSAGE)?;
        let mut modes = original_modes.clone();
        // Keys arrive one by one and are not shown. A read waits for a tenth of a second at most. Ctrl-C still sends a
        // signal. Ctrl-Z does not, because it would leave the terminal with these settings.
        modes.local_modes.remove(LocalModes::ICANON | LocalModes::ECHO);
        for (code, value) in [(SpecialCodeIndex::VMIN, 0), (SpecialCodeIndex::VTIME, 1), (SpecialCodeIndex::VSUSP, 0)] {
            modes.special_codes[code] = value;
        }
        tcsetattr(io::stdin(), OptionalActions::Now, &modes).or_fail(SETUP_FAILED_MESSAGE)?;
        let (pressed, keys) = channel(16);
        let terminal =
            Self { keys, reader: Some(thread::spawn(move || forward_keys(&pressed))), original_modes, colour };
        write(ENTER_ALTERNATE_SCREEN).or_fail(SETUP_FAILED_MESSAGE)?;
        Ok(terminal)
    }

    /// The next key, or `None` if the terminal is gone.
    pub(super) async fn next_key(&mut self) -> Option<u8> {
        self.keys.recv().await
    }

    pub(super) fn draw(&self, lines: &[ScreenLine]) -> Result<(), Failure> {
        let mut text = "\x1b[H".to_owned();
        for (nth, line) in lines.iter().enumerate() {
            if nth > 0 {
                text.push('\n');
            }
            match line.is_problem && self.colour {
                true => text.push_str(&format!("\x1b[1;31m{}\x1b[0m", line.text)),
                false => text.push_str(&line.text),
            }
            text.push_str("\x1b[K");
        }
        text.push_str("\x1b[J");
        write(&text).or_fail("cannot write to stdout")
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ = write(LEAVE_ALTERNATE_SCREEN);
        // Stop the reader before the shell returns, so that it takes no keys meant for the shell.
        self.keys.close();
        let _ = self.reader.take().map(JoinHandle::join);
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &self.original_modes);
    }
}

/// Passes on keys until the receiver is closed or the terminal is gone.
fn forward_keys(pressed: &Sender<u8>) {
    let mut key = [0];
    while !pressed.is_closed() {
        match rustix::io::read(io::stdin(), &mut key) {
            Ok(0) => {}
            Ok(_) => drop(pressed.try_send(key[0])),
            Err(_) => return,
        }
    }
}

/// The terminal's present size, or 80 by 24 if it is not known.
pub(super) fn size() -> ScreenSize {
    let size = terminal_size::terminal_size();
    size.map_or(ScreenSize { columns: 80, rows: 24 }, |(columns, rows)| ScreenSize {
        columns: columns.0.into(),
        rows: rows.0.into(),
    })
}

fn write(text: &str) -> io::Result<()> {
    let mut stdout = io::stdout().lock();
    stdout.write_all(text.as_bytes())?;
    stdout.flush()
}
