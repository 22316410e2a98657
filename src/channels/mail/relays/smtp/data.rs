//! Sends the bytes of a message after the 354, and waits for the relay's reply.

use std::time::Duration;

use postrider_actors::{Reason, ReplyCode};
use tokio::io::AsyncWriteExt;

use super::connection::SmtpConnection;
use crate::channels::mail::relays::deadline::AttemptDeadline;
use crate::channels::mail::relays::judge::{classify_io_error, classify_smtp_error, classify_unexpected_reply};
use crate::model::receipt::ProviderMessageId;
use crate::outbound::set_last_code;

/// The bytes that are copied for one write, and the time that the relay has to take them (RFC 5321 4.5.3.2.5).
const WRITE_BLOCK_BYTES: usize = 64 * 1024;
const BLOCK_WRITE_TIMEOUT: Duration = Duration::from_secs(180);

impl SmtpConnection {
    /// Sends the message with its final dot, and doubles each dot at the start of a line (RFC 5321 4.5.2). A message
    /// that fits one block goes out in one write. The commands in `next` travel behind the dot.
    pub(crate) async fn write_data(
        &mut self,
        bytes: &[u8],
        next: &str,
        deadline: &AttemptDeadline<'_>,
    ) -> Result<(), Reason> {
        let mut block = Vec::new();
        for line in without_last_line_end(bytes).split_inclusive(|byte| *byte == b'\n') {
            if block.len() >= WRITE_BLOCK_BYTES {
                self.write_block(&block, deadline).await?;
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
        block.extend_from_slice(next.as_bytes());
        self.write_block(&block, deadline).await
    }

    async fn write_block(&mut self, block: &[u8], deadline: &AttemptDeadline<'_>) -> Result<(), Reason> {
        let stream = &mut self.client.stream;
        let writing = async {
            stream.write_all(block).await?;
            stream.flush().await
        };
        deadline.run_with_timeout(BLOCK_WRITE_TIMEOUT, writing).await?.map_err(|error| classify_io_error(&error))
    }

    /// Waits for the reply to the final dot. Any 2xx accepts the message (RFC 5321 4.2.1).
    /// Providers end that reply with their id.
    pub(crate) async fn read_final_reply(
        &mut self,
        deadline: &AttemptDeadline<'_>,
    ) -> Result<Option<ProviderMessageId>, Reason> {
        let reply =
            deadline.run_with_timeout(deadline.context.info().effective_reply_timeout(), self.client.read()).await?;
        let reply = reply.map_err(|error| classify_smtp_error(&error))?;
        set_last_code(ReplyCode::new(reply.code));
        if !reply.is_positive_completion() {
            return Err(classify_unexpected_reply(reply.code));
        }
        Ok(reply.message.split_ascii_whitespace().next_back().and_then(ProviderMessageId::parse))
    }
}

/// The size of a message as SIZE counts it (RFC 1870 5).
pub(crate) fn message_size(bytes: &[u8]) -> usize {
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
    use crate::channels::mail::relays::smtp::connection::connection_from_stream;
    use crate::channels::mail::relays::timing::{AttemptContext, FixedDeadlineContext};

    const INITIAL_TIMEOUT: Duration = Duration::from_secs(9);
    const DEADLINE_EXTENSION: Duration = Duration::from_secs(180);

    struct AlwaysExtendingContext;

    #[async_trait]
    impl AttemptContext for AlwaysExtendingContext {
        async fn extend_deadline(&self, time: Duration) -> Option<Instant> {
            Some(Instant::now() + time)
        }
    }

    /// Sends to a relay that reads a block in each `pause`, and falls silent after `max_bytes`. Returns what it received.
    async fn send(
        bytes: &[u8],
        pause: Duration,
        max_bytes: usize,
        context: &dyn AttemptContext,
    ) -> Result<Vec<u8>, Reason> {
        let (ours, mut theirs) = duplex(WRITE_BLOCK_BYTES);
        let (mut connection, mut received) = (connection_from_stream(ours, 0), Vec::new());
        let relay = async {
            while !received.ends_with(b"\r\n.\r\n") && received.len() < max_bytes {
                tokio::time::sleep(pause).await;
                received.reserve(WRITE_BLOCK_BYTES);
                theirs.read_buf(&mut received).await.unwrap();
            }
            if received.len() < max_bytes {
                theirs.write_all(b"250 ok\r\n").await.unwrap();
            }
            std::future::pending().await
        };
        let deadline = AttemptDeadline::start(context, INITIAL_TIMEOUT);
        let client = async {
            connection.write_data(bytes, "", &deadline).await?;
            connection.read_final_reply(&deadline).await
        };
        let end =
            tokio::select! { end = client => end, end = relay => end, never = deadline.keep_extending() => never };
        end.map(|_| received)
    }

    #[tokio::test(start_paused = true)]
    async fn smtp_message_34_each_line_that_begins_with_a_dot_gets_one_more() {
        let (dots, doubled) = (".\r\n".repeat(WRITE_BLOCK_BYTES), "..\r\n".repeat(WRITE_BLOCK_BYTES));
        for (body, wire) in [
            ("x\r\n", "x\r\n"),
            ("x", "x\r\n"),
            (".\r\n", "..\r\n"),
            (".a\r\n..\r\na.\r\n", "..a\r\n...\r\na.\r\n"),
            ("\r\n", "\r\n"),
            (&dots, &doubled),
        ] {
            let received =
                send(format!("A: b\r\n\r\n{body}").as_bytes(), Duration::ZERO, usize::MAX, &FixedDeadlineContext).await;
            assert!(received.unwrap() == format!("A: b\r\n\r\n{wire}.\r\n").as_bytes(), "{body:.20}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_message_gets_more_time_only_while_it_moves() {
        let (bytes, pause) = (format!("{}\r\n", "x".repeat(998)).repeat(2000).into_bytes(), DEADLINE_EXTENSION / 9);
        let began = Instant::now();
        assert_eq!(
            send(&bytes, pause, usize::MAX, &AlwaysExtendingContext).await.unwrap().len(),
            bytes.len() + ".\r\n".len()
        );
        assert!(began.elapsed() > 3 * DEADLINE_EXTENSION, "the time was renewed more than once");

        let began = Instant::now();
        assert_eq!(
            send(&bytes, Duration::ZERO, 5 * WRITE_BLOCK_BYTES, &AlwaysExtendingContext).await,
            Err(Reason::Timeout)
        );
        assert!(began.elapsed() < INITIAL_TIMEOUT + DEADLINE_EXTENSION);

        let began = Instant::now();
        assert_eq!(send(&bytes, pause, usize::MAX, &FixedDeadlineContext).await, Err(Reason::Timeout));
        assert_eq!(began.elapsed(), INITIAL_TIMEOUT);
    }
}
