//! Reads a secret from standard input. A terminal does not show it.

use std::io::{self, IsTerminal, Write};

use postrider::internal::text_file;
use postrider::keys::text_file::TextProblem;
use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, Termios, tcgetattr, tcsetattr};

use super::failure::{Exit, Failure};
use super::or_fail::OrFail;

/// The key that ends the input on a terminal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum EndKey {
    Enter,
    /// For a secret of several lines.
    CtrlD,
}

/// Reads a pipe to its end, or asks for `what` on a terminal. `explain` words the failure of an unusable text.
pub(super) fn read_secret(
    what: &str,
    end: EndKey,
    max_bytes: u64,
    explain: impl Fn(TextProblem) -> Failure,
) -> Result<String, Failure> {
    if !io::stdin().is_terminal() {
        return text_file::read_from(io::stdin(), max_bytes).and_then(text_file::decode).map_err(explain);
    }

    let terminal = HiddenTerminal::new().or_fail("cannot turn off the terminal's echo")?;
    let hint = if end == EndKey::CtrlD { "; end with Enter and Ctrl-D" } else { "" };
    let _ = write!(io::stderr(), "{what} (not shown{hint}): ");
    let typed = terminal.read(end, max_bytes);
    drop(terminal);
    let _ = writeln!(io::stderr());

    let text = text_file::read_from(typed?.as_slice(), max_bytes).and_then(text_file::decode).map_err(explain)?;
    if text.contains(|character: char| character.is_control() && !character.is_whitespace()) {
        return Err(Failure::new(Exit::Usage, "the input has a control character, such as that of an arrow key")
            .advise("type it again, and correct mistakes only with Backspace"));
    }
    Ok(text)
}

/// The terminal with its echo off. Dropping this value restores the terminal's settings.
struct HiddenTerminal {
    original_modes: Termios,
}

impl HiddenTerminal {
    fn new() -> io::Result<Self> {
        let original_modes = tcgetattr(io::stdin())?;

        // A signal would end or stop the process with the echo off. So no key sends one, and Ctrl-C ends the line.
        let mut modes = original_modes.clone();
        modes.local_modes.remove(LocalModes::ECHO | LocalModes::ECHONL | LocalModes::ISIG);
        modes.local_modes.insert(LocalModes::ICANON);
        modes.special_codes[SpecialCodeIndex::VEOL] = original_modes.special_codes[SpecialCodeIndex::VINTR];
        tcsetattr(io::stdin(), OptionalActions::Now, &modes)?;
        Ok(Self { original_modes })
    }

    /// Stops early after more than `max_bytes`.
    fn read(&self, end: EndKey, max_bytes: u64) -> Result<Vec<u8>, Failure> {
        let interrupt_key = self.original_modes.special_codes[SpecialCodeIndex::VINTR];
        let mut typed = Vec::new();
        let mut buffer = [0; 1024];

        while typed.len() as u64 <= max_bytes {
            let count = rustix::io::retry_on_intr(|| rustix::io::read(io::stdin(), &mut buffer));
            let count = count.or_fail("cannot read from the terminal")?;
            typed.extend(buffer.iter().take(count));

            if typed.last() == Some(&interrupt_key) {
                return Err(Failure::interrupted());
            }
            if count == 0 || end == EndKey::Enter && typed.ends_with(b"\n") {
                break;
            }
        }
        Ok(typed)
    }
}

impl Drop for HiddenTerminal {
    fn drop(&mut self) {
        // Discard unread input, or the shell would show and run the further lines of a pasted secret.
        let _ = tcsetattr(io::stdin(), OptionalActions::Flush, &self.original_modes);
    }
}
