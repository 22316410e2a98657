//! Follows each piece of advice that names a setting of `serve`, and runs the checks of its start on the result.
//!
//! One setting can need another, so advice to change only the first would lead to a refusal.
#![allow(clippy::unwrap_used, clippy::expect_used)]

use std::collections::BTreeSet;
use std::time::Duration;

use clap::builder::Resettable;
use clap::{Args, Command, FromArgMatches};
use support::program::secret;
use support::{TempDirExt, repository, temp_dir};

use super::{HostComponents, Settings, StartupPlan};
use crate::service::failure::Failure;
use crate::service::http::credentials::{CredentialRole, hash_password};

const RELAY: &str = "--smtp-url smtps://relay.example --mail-from post@mill.example";
const MAIL: &str = "--smtp-url smtps://relay.example --mail-from post@mill.example --seal-key none";
const WEBHOOKS: &str = "--webhook-key {secret}";
const LOGOUT: &str = "--issuer https://id.example --signing-key {keys}/p256_pkcs8.pem";
const LINKS: &str = "--issuer https://id.example --signing-key {keys}/p256_pkcs8.pem --link-key {secret}";
const STREAMS: &str = "--signing-key {rsa} --ssf --ssf-management https://id.example --ssf-key {secret}";

/// The settings of a user who gets the advice, and the flags that the advice adds.
const ADVICE: &[(&str, &str)] = &[
    ("", MAIL),
    ("", WEBHOOKS),
    ("", LOGOUT),
    ("", "--scim"),
    (MAIL, "--send-timeout 30s"),
    (MAIL, "--send-timeout 49s"),
    (MAIL, "--send-timeout 1m --lease 2m"),
    (MAIL, "--send-timeout 30s --shutdown-deadline 1m"),
    (MAIL, "--queue-timeout 20s --recording-margin 20s"),
    (MAIL, "--backoff email=10s..2h"),
    (MAIL, "--backoff-first 1m"),
    (MAIL, "--backoff-cap 2h"),
    (MAIL, "--max-age email=30m"),
    (MAIL, "--actors-pool-size 4"),
    (MAIL, "--smtp-url smtps://user:password@spare.example"),
    (MAIL, "--smtp-url smtp+plain://spare.example:25 --allow-plain-smtp-to-any-host"),
    (MAIL, "--smtp-helo mail.example.com"),
    (MAIL, "--smtp-per-minute 600"),
    (MAIL, "--smtp-per-second 50"),
    (MAIL, "--bulk-per-day 1000"),
    (MAIL, "--mail-domain shop.example"),
    (MAIL, "--mail-templates {folder}"),
    (MAIL, "--bounce-address bounces@mill.example"),
    (MAIL, "--dkim-key {rsa} --dkim-selector mail"),
    (MAIL, "--dkim-key {rsa} --dkim-selector mail --dkim-without-date-and-id"),
    (RELAY, "--seal-key {secret}"),
    (MAIL, "--link-key {secret} --pages https://mill.example"),
    (MAIL, "--extra-roots {keys}/refused_certificate.pem"),
    (MAIL, "--monitor-url https://monitor.example/ping"),
    (MAIL, "--listen 127.0.0.1:8643"),
    (MAIL, "--admin-page off"),
    (MAIL, "--admin-credentials {accounts}"),
    (MAIL, "--migrate"),
    (WEBHOOKS, "--without-identity"),
    (MAIL, "--keep-events 90d"),
    (LINKS, "--smtp-url smtps://relay.example --seal-key none --alerts-page /alerts"),
    (LOGOUT, "--take-over https://old.example"),
    (LOGOUT, "--drop-mail"),
    (LOGOUT, "--signing-key {rsa}"),
    (LOGOUT, "--retry-statuses 403,404"),
    (LOGOUT, "--secrets {folder}"),
    ("--scim", "--scim-link-by-name 01a2b418-9aa7-7ee1-9ecf-fc7b008850f5"),
    (LOGOUT, "--signing-key {rsa} --ssf"),
    (LOGOUT, "--signing-key {rsa} --ssf --ssf-key {secret}"),
    (LOGOUT, STREAMS),
    (STREAMS, "--issuer https://id.example --ssf-token-audience streams --ssf-token-keys https://id.example/keys"),
    (WEBHOOKS, "--private-network 10.0.0.0/8"),
    (WEBHOOKS, "--allow-network-for-tests-and-demos 127.0.0.1/32"),
    (WEBHOOKS, "--owner-in-flight webhook=2"),
    (WEBHOOKS, "--owner-per-second webhook=10"),
    (WEBHOOKS, "--channel-per-second webhook=50"),
    (WEBHOOKS, "--slots-per-sender webhook=512"),
    (WEBHOOKS, "--webhook-hold-after 0s"),
];

/// A flag that follows one of these within a few words counts as advice.
const VERBS: [&str; 10] = ["add", "change", "give", "lower", "name", "pass", "raise", "set", "start", "use"];
const MAX_WORDS_AFTER_VERB: usize = 8;

/// Every start has this flag, so that the machine's name servers play no part.
const NAME_SERVER: &str = "--name-server 127.0.0.1:9";

fn serve_command() -> Command {
    Settings::augment_args(Command::new("serve")).no_binary_name(true).mut_args(|flag| flag.env(Resettable::Reset))
}

fn parse_flags(flags: &str) -> Settings {
    let words = flags.split_whitespace().chain(NAME_SERVER.split(' '));
    Settings::from_arg_matches(&serve_command().try_get_matches_from(words).unwrap()).unwrap()
}

fn start(flags: &str) -> Result<StartupPlan, Failure> {
    StartupPlan::new(&parse_flags(flags), &HostComponents::default())
}

fn advice_for(flags: &str) -> String {
    start(&format!("{MAIL} {flags}")).err().expect("the start is refused").told().1.unwrap()
}

/// The words after a verb of advice, outside comments and unit tests.
fn advised_words(text: &str) -> Vec<String> {
    let product = text.split("\nmod tests {").next().unwrap();
    let lines = product.lines().filter(|line| !line.trim_start().starts_with("//"));
    let words = lines.flat_map(|line| line.split(|letter: char| !letter.is_alphanumeric() && letter != '-'));
    let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();

    let is_verb = |word: &&str| VERBS.iter().any(|verb| verb.eq_ignore_ascii_case(word));
    let follows_verb = |index: usize| words[index.saturating_sub(MAX_WORDS_AFTER_VERB)..index].iter().any(is_verb);
    let flags = words.iter().enumerate().filter(|(index, word)| word.starts_with("--") && follows_verb(*index));
    flags.map(|(_, flag)| (*flag).to_owned()).collect()
}

#[test]
fn serve_starts_with_each_piece_of_advice() {
    let scratch = temp_dir();
    secret(&scratch, "secret");
    std::fs::create_dir(scratch.join("folder")).unwrap();
    let account = hash_password("ada", CredentialRole::Operator, "a long enough password").unwrap();
    std::fs::write(scratch.join("accounts"), account).unwrap();
    let keys = repository("tests/data/keys");
    let fill = |flags: String| {
        let flags = flags.replace("{rsa}", "{keys}/rsa2048_pkcs8.pem").replace("{keys}", keys.to_str().unwrap());
        let names = ["secret", "folder", "accounts"];
        names.iter().fold(flags, |flags, name| flags.replace(&format!("{{{name}}}"), &scratch.arg(name)))
    };

    let refusal = |(before, advice): &(&str, &str)| {
        start(&fill(format!("{before} {advice}"))).err().map(|failure| format!("{advice}: {failure}"))
    };
    let refusals: Vec<String> = ADVICE.iter().filter_map(refusal).collect();
    assert!(refusals.is_empty(), "{}", refusals.join("\n"));
}

#[test]
fn each_setting_that_a_message_or_the_manual_advises_has_a_row() {
    let mut advised = BTreeSet::new();
    let mut paths = vec![repository("src"), repository("docs")];
    while let Some(path) = paths.pop() {
        paths.extend(std::fs::read_dir(&path).into_iter().flatten().map(|entry| entry.unwrap().path()));
        if path.extension().is_some_and(|extension| extension == "rs" || extension == "md") {
            advised.extend(advised_words(&std::fs::read_to_string(path).unwrap()));
        }
    }
    assert!(advised.contains("--send-timeout"), "the search finds no advice");

    let rows = ADVICE.iter().map(|(_, advice)| *advice).chain([NAME_SERVER]);
    let followed: BTreeSet<&str> = rows.flat_map(str::split_whitespace).collect();
    let serve = serve_command();
    let flags = serve.get_arguments().filter_map(|flag| Some(format!("--{}", flag.get_long()?)));
    let missing: Vec<_> = flags.filter(|flag| advised.contains(flag) && !followed.contains(flag.as_str())).collect();
    assert!(missing.is_empty(), "add a row to ADVICE that follows the advice about {missing:?}");
}

#[test]
fn the_shutdown_deadline_follows_the_send_timeout_unless_it_is_set() {
    for (flags, seconds) in [
        ("", 15),
        ("--send-timeout 1s", 15),
        ("--send-timeout 30s", 35),
        ("--send-timeout 30s --shutdown-deadline 31s", 31),
        ("--send-timeout 14s --shutdown-deadline 15s", 15),
    ] {
        let plan = start(&format!("{MAIL} {flags}")).unwrap();
        assert_eq!(plan.config.engine.shutdown_deadline, Duration::from_secs(seconds), "{flags}");
    }
    assert!(advice_for("--send-timeout 30s --shutdown-deadline 15s").starts_with("remove --shutdown-deadline"));
}

#[test]
fn the_shutdown_deadline_follows_a_send_timeout_from_a_hosts_code() {
    let mut settings = Settings { send_timeout: Duration::from_secs(30), ..Settings::default() };
    assert_eq!(settings.shutdown_deadline, Duration::from_secs(15));
    assert_eq!(settings.subsystem_config().engine.shutdown_deadline, Duration::from_secs(35));

    settings.shutdown_deadline = Duration::from_secs(31);
    assert_eq!(settings.subsystem_config().engine.shutdown_deadline, Duration::from_secs(31));
}

#[test]
fn serve_starts_with_the_lease_that_its_refusal_names() {
    for flags in ["--send-timeout 50s", "--send-timeout 10m", "--queue-timeout 1m --recording-margin 1m"] {
        let advice = advice_for(flags);
        let (lease, _) = advice.strip_prefix("raise --lease to ").and_then(|rest| rest.split_once(',')).expect(&advice);
        start(&format!("{MAIL} {flags} --lease {lease}")).unwrap();
    }
}
