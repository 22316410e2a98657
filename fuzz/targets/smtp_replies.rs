//! Fuzzes the bytes of a relay. A NUL separates the replies to one command and the next. The session ends within the
//! limits, and its outcome does not depend on how the replies are split.
#![no_main]

use std::sync::LazyLock;

use libfuzzer_sys::fuzz_target;
use postrider::actors::{DeliveryId, Outcome};
use postrider::channels::mail::smtp::fuzzing::Session;
use postrider::channels::mail::{Draft, EmailAddress, Mailbox, Message, compose};
use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex, split};

static SESSION: LazyLock<Session> = LazyLock::new(|| Session::new().expect("nothing can be missing"));

static MESSAGE: LazyLock<Message> = LazyLock::new(|| {
    let address = |text| EmailAddress::parse(text).expect("an address");
    compose(&Draft {
        delivery: DeliveryId::generate(),
        date: chrono::DateTime::UNIX_EPOCH,
        from: &Mailbox { name: None, address: address("noreply@sender.example") },
        to: &address("user@rcpt.example"),
        reply_to: None,
        subject: "Hello",
        text: "Hello.",
        html: "<p>Hello.</p>",
        unsubscribe: None,
    })
    .expect("a message")
});

/// Runs a session. Returns its outcome and the last reply that the relay sent.
async fn meet(said: &[u8], piece: usize) -> (Outcome, Vec<u8>) {
    let (ours, theirs) = duplex(piece);
    let (mut reading, mut writing) = split(theirs);
    let speak = async {
        let mut last = Vec::new();
        let mut after_data = false;
        for answer in said.split(|byte| *byte == 0) {
            last = answer.to_vec();
            if writing.write_all(answer).await.is_err() {
                break;
            }
            // Wait for a command before the next reply.
            let mut heard = Vec::new();
            let end: &[u8] = if after_data { b"\r\n.\r\n" } else { b"\r\n" };
            while !heard.ends_with(end) {
                if !reading.read_buf(&mut heard).await.is_ok_and(|read| read > 0) {
                    return last;
                }
            }
            after_data = heard == b"DATA\r\n";
        }
        last
    };
    let (last, outcome) = tokio::join!(speak, SESSION.run(ours, &MESSAGE));
    (outcome, last)
}

/// Whether nothing follows the first line that can end a reply.
fn is_at_most_one_reply(said: &[u8]) -> bool {
    let mut lines = said.split_inclusive(|byte| *byte == b'\n');
    lines.find(|line| line.get(3) != Some(&b'-'));
    lines.next().is_none()
}

fuzz_target!(|said: &[u8]| {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    let runtime = runtime.expect("a runtime");
    let (outcome, last) = runtime.block_on(meet(said, 256 * 1024));
    match outcome {
        Outcome::Succeeded => assert_eq!(last.first(), Some(&b'2'), "only a 2xx after the dot"),
        Outcome::Failed { .. } => {
            let of_the_message = last.first().is_some_and(|digit| *digit == b'5');
            let too_large = last.starts_with(b"235"); // the login succeeded, and the message is over the offered SIZE
            assert!(of_the_message || too_large);
        }
        Outcome::Retry { not_before, .. } => assert_eq!(not_before, None),
        Outcome::Deferred { .. } | Outcome::Cancelled { .. } => panic!("never of a relay"),
    }
    // The client notices extra bytes only if they arrive before its next command. That depends on timing, so skip such
    // input.
    if !said.split(|byte| *byte == 0).all(is_at_most_one_reply) {
        return;
    }
    let (in_pieces, _) = runtime.block_on(meet(said, 1 + said.len() % 7));
    assert_eq!(in_pieces, outcome);
});
