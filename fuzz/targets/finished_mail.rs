//! Fuzzes a finished MIME message. What is sent has only whole lines, no hidden recipient and an allowed sender. A second
//! pass changes nothing.
#![no_main]

mod mailer;

use libfuzzer_sys::fuzz_target;
use mailer::{check, message};

fuzz_target!(|given: &[u8]| {
    let Some(first) = message("mime", given) else { return };
    check(&first);
    assert_eq!(message("mime", first.bytes()).expect("it was accepted before").bytes(), first.bytes());
});
