//! Fuzzes database URLs: a demand for TLS is obeyed for every host or refused, and no refusal repeats the password.
#![no_main]
// The parser belongs to the program, so its files are compiled here again, with parts that this target does not call.
#![allow(dead_code)]

#[path = "../../src/bin/postrider/database_url/mod.rs"]
mod database_url;
#[path = "../../src/bin/postrider/failure.rs"]
mod failure;
#[path = "../../src/bin/postrider/secrecy.rs"]
mod secrecy;
#[path = "../../src/bin/postrider/shell.rs"]
mod shell;
#[path = "../../src/bin/postrider/suggestions.rs"]
mod suggestions;
#[path = "../../src/bin/postrider/tell.rs"]
mod tell;

use libfuzzer_sys::fuzz_target;
use sqlx::postgres::PgSslMode;

const PASSWORD: &str = "hunter2";

fuzz_target!(|raw: &str| {
    let parse = |text: &str| database_url::parse(text, |_| None);
    if let Ok(hosts) = parse(raw) {
        assert!(!hosts.is_empty());
    }
    let separator = if raw.contains('?') { '&' } else { '?' };
    for host in parse(&format!("{raw}{separator}sslmode=verify-full")).unwrap_or_default() {
        assert!(matches!(host.get_ssl_mode(), PgSslMode::VerifyFull));
    }
    if let Err(failure) = parse(&format!("postgresql://app:{PASSWORD}@{raw}")) {
        assert!(raw.contains(PASSWORD) || !format!("{:?}", failure.told()).contains(PASSWORD));
    }
});
