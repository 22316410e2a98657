//! Sends the bytes of a message after the 354, and waits for the relay's answer.

use std::time::Duration;

use postrider_actors::{Reason, ReplyCode};
use tokio::io::AsyncWriteExt;

use super::connection::Connection;
use super::judge::{reason_of, reason_of_io, unexpected};
use super::term::Term;
use crate::outbound::note_code;

/// The bytes that are copied for one write, and the time that the relay has to take them (RFC 5321 4.5.3.2.5).
const BLOCK: usize = 64 * 1024;
const FOR_A_BLOCK: Duration = Duration::from_secs(180);

impl Connection {
    /// Sends the message with its final dot, and doubles each dot at the start of a line (RFC 5321 4.5.2). A message that
    /// fits one block goes out in one write.
    pub(super) async fn write_data(&mut self, bytes: &[u8], term: &Term<'_>) -> Result<(), Reason> {
        let mut block = Vec::new();
        for line in without_last_line_end(bytes).split_inclusive(|byte| *byte == b'\n') {
            if block.len() >= BLOCK {
                self.write_block(&block, term).await?;
                block.clear();
                // A quick relay takes megabytes without a pause, and the host's tasks would wait for their encryption.
                tokio::task::yield_now().await;
            }
            if line.starts_with(b".") {
                block.push(b'.');
            }
            block.extend_from_slice(line);
        }
        block.extend_from_slice(b"\r\n.\r\n");
        self.write_block(&block, term).await
    }

    async fn write_block(&mut self, block: &[u8], term: &Term<'_>) -> Result<(), Reason> {
        let stream = &mut self.client.stream;
        let writing = async {
            stream.write_all(block).await?;
            stream.flush().await
        };
        term.allow(FOR_A_BLOCK, writing).await?.map_err(|error| reason_of_io(&error))
    }

    /// Waits for the answer to the final dot. Any 2xx accepts the message (RFC 5321 4.2.1).
    pub(super) async fn answer(&mut self, term: &Term<'_>) -> Result<(), Reason> {
        let reply = term.allow(term.context.facts().time_for_answer(), self.client.read()).await?;
        let reply = reply.map_err(|error| reason_of(&error))?;
        note_code(ReplyCode::new(reply.code));
        if reply.is_positive_completion() { Ok(()) } else { Err(unexpected(reply.code)) }
    }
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

    use async_trait::async_trait;
    use tokio::io::{AsyncReadExt, duplex};
    use tokio::time::Instant;

    use super::*;
    use crate::channels::mail::relays::attempt::{AttemptContext, FixedTime};
    use crate::channels::mail::relays::connection::over;

    const FIRST_LIMIT: Duration = Duration::from_secs(9);
    const MORE: Duration = Duration::from_secs(180);

    struct Patient;

    #[async_trait]
    impl AttemptContext for Patient {
        async fn more_time(&self, time: Duration) -> Option<Instant> {
            Some(Instant::now() + time)
        }
    }

    /// Sends to a relay that reads a block in each `pause`, and falls silent after `most` bytes. Returns what it heard.
    async fn send(bytes: &[u8], pause: Duration, most: usize, context: &dyn AttemptContext) -> Result<Vec<u8>, Reason> {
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
        let term = Term::begin(context, FIRST_LIMIT);
        let client = async {
            connection.write_data(bytes, &term).await?;
            connection.answer(&term).await
        };
        let end = tokio::select! { end = client => end, end = relay => end, never = term.keep_up() => never };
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
