//! Fuzzes what stands inside a seal and in place of one. A message has only whole lines, no hidden recipient and an allowed
//! sender, and no seal opens after a change.
#![no_main]

mod mailer;

use libfuzzer_sys::fuzz_target;
use mailer::{RECIPIENT, check, key, message};

fuzz_target!(|given: &[u8]| {
    assert!(message("sealed", given).is_none(), "a seal was forged");
    let mut sealed = key().seal(None, &[RECIPIENT.to_owned()], given).expect("randomness");
    if let Some(message) = message("sealed", &sealed) {
        check(&message);
    }
    let changed = given.iter().map(|byte| usize::from(*byte)).sum::<usize>() % sealed.len();
    sealed[changed] ^= 1;
    assert!(message("sealed", &sealed).is_none(), "byte {changed} is not covered");
});
