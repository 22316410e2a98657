//! Fuzzes database URLs: a demand for TLS is obeyed for every TCP host or refused, and no refusal repeats the password.
#![no_main]

use libfuzzer_sys::fuzz_target;
use postrider::primary::DatabaseUrl;
use sqlx::postgres::PgSslMode;

const PASSWORD: &str = "hunter2";

fuzz_target!(|raw: &str| {
    let parse = |text: &str| DatabaseUrl::parse_with(text, |_| None).map(|url| url.hosts().to_vec());
    if let Ok(hosts) = parse(raw) {
        assert!(!hosts.is_empty());
    }
    // This ending is a parameter of its own, whether or not `raw` has begun the query.
    for host in parse(&format!("{raw}?&sslmode=verify-full")).unwrap_or_default() {
        assert!(host.get_socket().is_some() || matches!(host.get_ssl_mode(), PgSslMode::VerifyFull));
    }
    if let Err(error) = parse(&format!("postgresql://app:{PASSWORD}@{raw}")) {
        assert!(raw.contains(PASSWORD) || !format!("{error:?}").contains(PASSWORD));
    }
});
