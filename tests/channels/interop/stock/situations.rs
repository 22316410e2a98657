//! The situations that the servers are tested in.

use std::ops::Range;
use std::time::{Duration, Instant};

use super::fixture::{MailServerFixture, Setup};
use super::server::{Kind, Limit};
use super::table::is_long;
use support::eventually;
use support::program::TIMEOUT;

/// The mails that fail at an unknown permanent refusal, before Postrider suspects the relay.
const FAIL_AT_ONCE: usize = 2;
/// The rate limit, in mails.
const ALLOWED: usize = 8;
const OVER_THE_LIMIT: usize = 6;

/// Exim delivers only the first ten mails of a connection at once.
pub async fn a_trickle_of_thirty_resets_reaches_the_mailbox(kind: Kind) {
    let mut site = MailServerFixture::start(kind, "a trickle of resets", Setup::default()).await;
    site.trickle(&customers(0..30)).await;
    site.await_arrivals(0).await;
    assert_eq!(site.counts().await.retried, 0, "resets that needed a retry");
    site.assert_server_was_spared();
}

/// The resets find connections that have already carried many mails.
pub async fn a_newsletter_and_the_resets_after_it_reach_the_mailbox(kind: Kind) {
    let readers = if is_long() { 1000 } else { 100 };
    let mut site = MailServerFixture::start(kind, "resets after a newsletter", Setup::default()).await;
    site.send_newsletter(&customers(0..readers)).await;
    site.await_attempts().await;
    site.trickle(&customers(readers..readers + 5)).await;
    site.await_arrivals(0).await;
    site.assert_server_was_spared();
}

/// Postrider is a stranger here, because Exim accepts any address from a client that it trusts.
pub async fn dead_addresses_fail_and_hold_up_no_reset(kind: Kind) {
    // Postfix drops a connection at the tenth, and Exim at the twelfth.
    const DEAD: usize = 13;
    // OpenSMTPD's refusals could be an outage, so a spare would rightly get some mails.
    let names_the_mailbox = matches!(kind, Kind::Postfix | Kind::Exim);
    let setup = Setup { is_stranger: true, has_spare: names_the_mailbox, ..Setup::default() };
    let mut site = MailServerFixture::start(kind, "dead addresses", setup).await;
    site.trickle(&colleagues(0..1)).await;
    site.trickle(&addresses("dead", 0..DEAD, "company.test")).await;
    site.trickle(&colleagues(1..2)).await;
    let counts = site.counts().await;
    assert_eq!(counts.succeeded, 2, "the reset after the dead addresses is accepted at once");
    assert!(counts.failed >= if names_the_mailbox { DEAD } else { FAIL_AT_ONCE }, "{counts:?}");

    // The remaining ones fail at a retry, after other mail has shown that the server works.
    for colleague in colleagues(2..100).chunks(1) {
        if site.counts().await.failed == DEAD {
            break;
        }
        site.trickle(colleague).await;
        site.make_due().await;
    }
    site.await_arrivals(DEAD).await;
    assert_eq!(site.spare.arrivals().len(), 0, "mails at the spare");
    site.assert_server_was_spared();
}

/// The server still accepts mail for its own domain, which is the sender's too.
pub async fn resets_go_to_the_spare_if_relaying_is_denied(kind: Kind) {
    const RESETS: usize = 8;
    // OpenSMTPD answers "550 Invalid recipient", exactly as it does for a dead address.
    let failures = if kind == Kind::OpenSmtpd { FAIL_AT_ONCE } else { 0 };
    let setup = Setup { is_stranger: true, has_spare: true, ..Setup::default() };
    let mut site = MailServerFixture::start(kind, "relaying denied", setup).await;
    site.trickle(&colleagues(0..1)).await;
    site.trickle(&customers(0..RESETS)).await;
    site.await_arrivals(failures).await;
    assert_eq!(site.spare.arrivals().len(), RESETS - failures, "resets at the spare");
    assert_eq!(site.counts().await.retried, 0, "resets that needed a retry");
    site.assert_server_was_spared();
}

pub async fn a_limit_costs_the_server_few_tries_and_all_mail_arrives(kind: Kind) {
    match kind {
        Kind::Postfix | Kind::Exim => meet_a_rate_limit(kind).await,
        Kind::OpenSmtpd => meet_a_session_limit(kind).await,
    }
}

/// In the short form, the limit lasts until the test ends it, however slow the machine is.
async fn meet_a_rate_limit(kind: Kind) {
    let limit = Limit { mails: ALLOWED, seconds: if is_long() { 30 } else { 86_400 } };
    let mut site = MailServerFixture::start(kind, "rate limit", Setup { limit: Some(limit), ..Setup::default() }).await;
    let uninvolved = customers(0..ALLOWED);
    site.trickle(&uninvolved).await;
    site.await_arrivals(0).await;

    let began = Instant::now();
    site.send_resets(&customers(ALLOWED..ALLOWED + OVER_THE_LIMIT)).await;
    site.await_attempts().await;
    if !is_long() {
        assert_few_tries(&site, began);
        site.server.forget_rate().await;
        site.make_due().await;
    }
    site.await_arrivals(0).await;
    assert_few_tries(&site, began);
    for address in uninvolved {
        assert_eq!(site.transcript.times_named(&address), 1, "times that {address} was named");
    }
    site.assert_server_was_spared();
}

/// The newsletter could spend the second share too. In the short form, Postfix's minute has 3 s, and only the arrivals are judged.
pub async fn resets_get_the_next_share_before_a_newsletter(kind: Kind) {
    let limit = if is_long() { Limit { mails: 30, seconds: 60 } } else { Limit { mails: ALLOWED, seconds: 3 } };
    let readers = 2 * limit.mails;
    let resets = if is_long() { 12 } else { 3 };
    let mut site = MailServerFixture::start(
        kind,
        "resets beside a newsletter at a limit",
        Setup { limit: Some(limit), ..Setup::default() },
    )
    .await;
    site.send_newsletter(&customers(0..readers)).await;
    eventually(TIMEOUT, "the share is spent", async || site.mailbox.arrivals().len() >= limit.mails).await;
    site.send_resets(&customers(readers..readers + resets)).await;
    site.await_arrivals(0).await;
    if is_long() {
        let delays = site.delays_of_resets();
        assert!(delays.iter().all(|delay| *delay <= Duration::from_secs(90)), "{delays:.0?}");
    }
    site.assert_server_was_spared();
}

fn assert_few_tries(site: &MailServerFixture, began: Instant) {
    const PROBES: usize = 6;
    let (refused, time) = (site.transcript.refused_tries(), began.elapsed());
    let most = 2 * OVER_THE_LIMIT * tries_of_the_plain_rule(time) + PROBES;
    assert!((1..=most).contains(&refused), "{refused} refused tries in {time:.1?}, instead of 1 to {most}");
}

/// The tries of one mail in `time`, rounded up. The first backoff takes 5 s on average, and each later one twice as long.
fn tries_of_the_plain_rule(time: Duration) -> usize {
    let (mut tries, mut waited, mut backoff) = (1, Duration::ZERO, Duration::from_secs(5));
    while waited < time {
        tries += 1;
        waited += backoff;
        backoff *= 2;
    }
    tries
}

/// The server refuses further mails and stays connected. A new connection would be served.
async fn meet_a_session_limit(kind: Kind) {
    const REFUSALS: usize = 2;
    let limit = Limit { mails: ALLOWED, seconds: 0 };
    let mut site =
        MailServerFixture::start(kind, "session limit", Setup { limit: Some(limit), ..Setup::default() }).await;
    for customer in customers(0..REFUSALS * ALLOWED + 1).chunks(1) {
        site.trickle(customer).await;
        assert_eq!(site.counts().await.put_back, 0, "the reset for {customer:?} waits for a retry");
    }
    site.await_arrivals(0).await;
    let refused = site.transcript.refused_tries();
    assert!((1..=REFUSALS).contains(&refused), "{refused} refused tries, instead of 1 to {REFUSALS}");
    site.assert_server_was_spared();
}

pub async fn a_restart_neither_loses_nor_repeats_a_reset(kind: Kind) {
    let mut site = MailServerFixture::start(kind, "a restart", Setup::default()).await;
    site.trickle(&customers(0..3)).await;
    site.await_arrivals(0).await;

    site.server.stop();
    site.server.start().await;
    site.trickle(&customers(3..6)).await;
    site.await_arrivals(0).await;
    assert_eq!(site.counts().await.retried, 0, "the broken connection costs no attempt");

    site.server.stop();
    site.trickle(&customers(6..9)).await;
    site.server.start().await;
    if !is_long() {
        site.make_due().await;
    }
    site.await_arrivals(0).await;
    site.assert_server_was_spared();
}

/// Addresses that the server must relay to.
fn customers(numbers: Range<usize>) -> Vec<String> {
    addresses("customer", numbers, "customer.test")
}

/// Addresses of the server's own domain. machine.sh creates a hundred.
fn colleagues(numbers: Range<usize>) -> Vec<String> {
    addresses("colleague", numbers, "company.test")
}

fn addresses(name: &str, numbers: Range<usize>, domain: &str) -> Vec<String> {
    numbers.map(|number| format!("{name}{number}@{domain}")).collect()
}
