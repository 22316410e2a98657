//! Sends the bytes of a message after the 354, and waits for the relay's answer.

use std::sync::atomic::{AtomicBool, Ordering};

use postrider_actors::{Reason, ReplyCode};
use tokio::io::AsyncWriteExt;
use tokio::time::{Instant, sleep_until};

use super::connection::Connection;
use super::judge::{reason_of, reason_of_io, unexpected};
use super::patience::Wait;
use super::term::Term;
use crate::outbound::note_code;

/// The fraction of the time left that passes before the client asks for more time: one in so many.
const ASK_AFTER: u32 = 3;
/// The bytes that are copied for one write.
const BLOCK: usize = 64 * 1024;

impl Connection {
    /// Sends the message with its final dot. Asks for more time as long as the relay takes further blocks. Returns the
    /// deadline as it is afterwards.
    pub(super) async fn write_data(&mut self, bytes: &[u8], term: &Term<'_>) -> Result<Instant, Reason> {
        let (has_moved, mut deadline) = (AtomicBool::new(true), term.ends());
        let out_of_time = async {
            while Instant::now() < deadline {
                sleep_until(time_to_ask(deadline)).await;
                if has_moved.swap(false, Ordering::Relaxed) {
                    let Some(later) = term.more_time(Wait::Blocks).await else { break };
                    deadline = later;
                }
            }
            sleep_until(deadline).await;
        };
        let written = tokio::select! {
            biased;
            written = self.write_blocks(bytes, &has_moved) => written.map_err(|error| reason_of_io(&error)),
            () = out_of_time => Err(Reason::Timeout),
        };
        written.map(|()| deadline)
    }

    /// Doubles each dot at the start of a line (RFC 5321 4.5.2). A message that fits one block goes out in one write.
    async fn write_blocks(&mut self, bytes: &[u8], has_moved: &AtomicBool) -> std::io::Result<()> {
        let stream = &mut self.client.stream;
        let mut block = Vec::new();
        for line in without_last_line_end(bytes).split_inclusive(|byte| *byte == b'\n') {
            if block.len() >= BLOCK {
                stream.write_all(&block).await?;
                has_moved.store(true, Ordering::Relaxed);
                block.clear();
            }
            if line.starts_with(b".") {
                block.push(b'.');
            }
            block.extend_from_slice(line);
        }
        block.extend_from_slice(b"\r\n.\r\n");
        stream.write_all(&block).await?;
        stream.flush().await
    }

    /// Waits for the answer to the final dot. Any 2xx accepts the message (RFC 5321 4.2.1). If the answer does not come
    /// soon, asks for more time while there is enough left to get it.
    pub(super) async fn answer(&mut self, deadline: Instant, term: &Term<'_>) -> Result<(), Reason> {
        let out_of_time = async {
            sleep_until(time_to_ask(deadline)).await;
            sleep_until(term.more_time(Wait::Answer).await.unwrap_or(deadline)).await;
        };
        tokio::select! {
            biased;
            reply = self.client.read() => {
                let reply = reply.map_err(|error| reason_of(&error))?;
                note_code(ReplyCode::new(reply.code));
                if reply.is_positive_completion() { Ok(()) } else { Err(unexpected(reply.code)) }
            }
            () = out_of_time => Err(Reason::Timeout),
        }
    }
}

fn time_to_ask(deadline: Instant) -> Instant {
    let now = Instant::now();
    now + deadline.saturating_duration_since(now) / ASK_AFTER
}

/// The size of a message as SIZE counts it (RFC 1870 5).
pub(super) fn size(bytes: &[u8]) -> usize {
    without_last_line_end(bytes).len() + "\r\n".len()
}

fn without_last_line_end(bytes: &[u8]) -> &[u8] {
    bytes.strip_suffix(b"\r\n").unwrap_or(bytes)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::time::Duration;

    use async_trait::async_trait;
    use tokio::io::{AsyncReadExt, duplex};

    use super::*;
    use crate::channels::mail::smtp::connection::over;
    use crate::channels::mail::smtp::patience::{FixedTime, Patience};

    const FIRST_LIMIT: Duration = Duration::from_secs(9);
    const MORE: Duration = Duration::from_secs(180);

    struct Patient;

    #[async_trait]
    impl Patience for Patient {
        async fn more_time(&self, _: Wait) -> Option<Instant> {
            Some(Instant::now() + MORE)
        }
    }

    /// Sends to a relay that reads a block in each `pause`, and falls silent after `most` bytes. Returns what it heard.
    async fn send(bytes: &[u8], pause: Duration, most: usize, patience: &dyn Patience) -> Result<Vec<u8>, Reason> {
        let (ours, mut theirs) = duplex(BLOCK);
        let (mut connection, mut heard) = (over(ours, 0), Vec::new());
        let relay = async {
            while !heard.ends_with(b"\r\n.\r\n") && heard.len() < most {
                tokio::time::sleep(pause).await;
                heard.reserve(BLOCK);
                theirs.read_buf(&mut heard).await.unwrap();
            }
            if heard.len() < most {
                theirs.write_all(b"250 ok\r\n").await.unwrap();
            }
            std::future::pending().await
        };
        let client = async {
            let term = Term::begin(patience, FIRST_LIMIT);
            let deadline = connection.write_data(bytes, &term).await?;
            connection.answer(deadline, &term).await
        };
        let end = tokio::select! { end = client => end, end = relay => end };
        end.map(|()| heard)
    }

    #[tokio::test(start_paused = true)]
    async fn smtp_message_34_each_line_that_begins_with_a_dot_gets_one_more() {
        let (dots, doubled) = (".\r\n".repeat(BLOCK), "..\r\n".repeat(BLOCK));
        for (body, wire) in [
            ("x\r\n", "x\r\n"),
            ("x", "x\r\n"),
            (".\r\n", "..\r\n"),
            (".a\r\n..\r\na.\r\n", "..a\r\n...\r\na.\r\n"),
            ("\r\n", "\r\n"),
            (&dots, &doubled),
        ] {
            let heard = send(format!("A: b\r\n\r\n{body}").as_bytes(), Duration::ZERO, usize::MAX, &FixedTime).await;
            assert!(heard.unwrap() == format!("A: b\r\n\r\n{wire}.\r\n").as_bytes(), "{body:.20}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_message_gets_more_time_only_while_it_moves() {
        let (bytes, pause) = (format!("{}\r\n", "x".repeat(998)).repeat(2000).into_bytes(), MORE / 9);
        let began = Instant::now();
        assert_eq!(send(&bytes, pause, usize::MAX, &Patient).await.unwrap().len(), bytes.len() + ".\r\n".len());
        assert!(began.elapsed() > 3 * MORE, "the time was renewed more than once");

        let began = Instant::now();
        assert_eq!(send(&bytes, Duration::ZERO, 5 * BLOCK, &Patient).await, Err(Reason::Timeout));
        assert!(began.elapsed() < FIRST_LIMIT + MORE);

        let began = Instant::now();
        assert_eq!(send(&bytes, pause, usize::MAX, &FixedTime).await, Err(Reason::Timeout));
        assert_eq!(began.elapsed(), FIRST_LIMIT);
    }
}
