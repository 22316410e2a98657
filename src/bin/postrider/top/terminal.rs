//! Draws on the terminal and reads keys from it. The terminal's settings are restored when [`Terminal`] is dropped.

use std::io::{self, Write};
use std::thread::{self, JoinHandle};

use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcsetattr};
use tokio::sync::mpsc::{Receiver, Sender, channel};

use super::frame::{Line, Size};
use crate::failure::Failure;
use crate::or_fail::OrFail;

/// Switch to the alternate screen and hide the cursor; undo both.
const ENTER: &str = "\x1b[?1049h\x1b[?25l";
const LEAVE: &str = "\x1b[?25h\x1b[?1049l";

pub(super) struct Terminal {
    keys: Receiver<u8>,
    reader: Option<JoinHandle<()>>,
    before: Termios,
    colour: bool,
}

impl Terminal {
    /// Takes over stdin and stdout, which must be a terminal.
    pub(super) fn take(colour: bool) -> Result<Self, Failure> {
        const REFUSED: &str = "cannot draw on this terminal";
        let before = tcgetattr(io::stdin()).or_fail(REFUSED)?;
        let mut modes = before.clone();
        // Keys arrive one by one and are not shown. A read waits for a tenth of a second at most. Ctrl-C still sends a
        // signal. Ctrl-Z does not, because it would leave the terminal with these settings.
        modes.local_modes.remove(LocalModes::ICANON | LocalModes::ECHO);
        for (code, value) in [(SpecialCodeIndex::VMIN, 0), (SpecialCodeIndex::VTIME, 1), (SpecialCodeIndex::VSUSP, 0)] {
            modes.special_codes[code] = value;
        }
        tcsetattr(io::stdin(), OptionalActions::Now, &modes).or_fail(REFUSED)?;
        let (pressed, keys) = channel(16);
        let terminal = Self { keys, reader: Some(thread::spawn(move || read(&pressed))), before, colour };
        write(ENTER).or_fail(REFUSED)?;
        Ok(terminal)
    }

    /// The next key, or `None` if the terminal is gone.
    pub(super) async fn key(&mut self) -> Option<u8> {
        self.keys.recv().await
    }

    pub(super) fn draw(&self, lines: &[Line]) -> Result<(), Failure> {
        let mut text = "\x1b[H".to_owned();
        for (nth, line) in lines.iter().enumerate() {
            if nth > 0 {
                text.push('\n');
            }
            match line.bad && self.colour {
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
        let _ = write(LEAVE);
        // Stop the reader before the shell returns, so that it takes no keys meant for the shell.
        self.keys.close();
        let _ = self.reader.take().map(JoinHandle::join);
        let _ = tcsetattr(io::stdin(), OptionalActions::Now, &self.before);
    }
}

/// Passes on keys until the receiver is closed or the terminal is gone.
fn read(pressed: &Sender<u8>) {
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
pub(super) fn size() -> Size {
    let size = terminal_size::terminal_size();
    size.map_or(Size { columns: 80, rows: 24 }, |(columns, rows)| Size {
        columns: columns.0.into(),
        rows: rows.0.into(),
    })
}

fn write(text: &str) -> io::Result<()> {
    let mut stdout = io::stdout().lock();
    stdout.write_all(text.as_bytes())?;
    stdout.flush()
}
