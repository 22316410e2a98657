//! Tests that every flag and variable of `serve` in `tests/data/releases` has the effect that its release documented.
//!
//! A setting is given to a child process, once as a flag and once as a variable, because a test cannot change its own
//! environment. The child prints the facts of its [`StartupPlan`]. A new setting needs a row before it is released.
#![allow(clippy::unwrap_used, clippy::print_stdout)]

use std::collections::BTreeSet;
use std::fmt::Debug;

use clap::{Args, Command, FromArgMatches};
use support::program::secret;
use support::releases::{Part, promised};
use support::{TempDirExt, temp_dir};
use tempfile::TempDir;

use super::{HostComponents, Settings, StartupPlan};
use crate::host::channel::ChannelPolicy;

/// A flag, its variable without `POSTRIDER_`, its value, and all the facts that it changes. `|` separates values that
/// mean the same. A comma repeats the flag.
#[rustfmt::skip]
const EXPECTED_PLAN_EFFECTS: &[(&str, &str, &str, &[&str])] = &[
    ("actors-pool-size", "ACTORS_POOL_SIZE", "40", &["pool Some(40)"]),
    ("allow-network-for-tests-and-demos", "", "127.0.0.1/32", &["admits 127.0.0.1"]),
    ("allow-plain-smtp-to-any-host", "", "", &["plain relay true"]),
    ("backoff", "BACKOFF", "email=30s..2h,scim=1s..1m", &["own backoff: email=30s..7200s scim=1s..60s"]),
    ("backoff-cap", "BACKOFF_CAP", "30m", &["backoff 10s..1800s"]),
    ("backoff-first", "BACKOFF_FIRST", "2s", &["backoff 2s..3600s"]),
    ("batch", "BATCH", "7", &["batch 7"]),
    // A bare number leaves `email` alone, because urgent mail would expire under the limit.
    ("channel-per-second", "CHANNEL_PER_SECOND", "5", &["channel rate: logout=5 announcement=5 ssf_push=5 scim=5 webhook=5"]),
    ("channel-per-second", "CHANNEL_PER_SECOND", "email=1,email=2", &["channel rate: email=2"]),
    ("channel-per-second", "CHANNEL_PER_SECOND", "9,announcement=5", &["channel rate: logout=9 announcement=5 ssf_push=9 scim=9 webhook=9"]),
    ("hold-after", "HOLD_AFTER", "9", &["hold after: logout=9 ssf_push=9 scim=9 webhook=9"]),
    ("hold-after", "HOLD_AFTER", "email=9", &["hold after: email=9"]),
    ("issuer", "ISSUER", "https://other.example", &["e-mail from no-reply@other.example through smtps://relay.example:465"]),
    ("keep-failed", "KEEP_FAILED", "90d", &["keep failed 7776000s"]),
    ("keep-succeeded", "KEEP_SUCCEEDED", "3m", &["keep succeeded 180s"]),
    ("lease", "LEASE", "2m", &["lease 120s"]),
    ("mail-from", "MAIL_FROM", "a@shop.example|Shop <a@shop.example>", &["e-mail from a@shop.example through smtps://relay.example:465"]),
    ("max-age", "MAX_AGE", "email=12h,scim=2d", &["hours: logout=1 email=12 announcement=72 ssf_push=24 scim=48 webhook=24"]),
    ("owner-in-flight", "OWNER_IN_FLIGHT", "3", &["in flight: logout=3 ssf_push=3 scim=3 webhook=3"]),
    ("owner-in-flight", "OWNER_IN_FLIGHT", "webhook=3", &["in flight: webhook=3"]),
    ("owner-per-second", "OWNER_PER_SECOND", "4", &["owner rate: logout=4 ssf_push=4 scim=4 webhook=4"]),
    ("owner-per-second", "OWNER_PER_SECOND", "email=4", &["owner rate: email=4"]),
    ("poll-interval", "POLL_INTERVAL", "250ms", &["poll 250ms"]),
    ("private-network", "PRIVATE_NETWORKS", "10.20.0.0/16,192.168.0.0/24", &["admits 10.20.0.1 192.168.0.1"]),
    ("queue-timeout", "QUEUE_TIMEOUT", "3s", &["queue timeout 3s"]),
    ("recording-margin", "RECORDING_MARGIN", "20s", &["margin 20s"]),
    ("scim", "SCIM", "", &["channels: backchannel_logout, email, announcement, ssf_push, ssf_poll, scim, webhook"]),
    ("send", "SEND", "off|false|no|0", &["sends:"]),
    ("send", "SEND", "on|true|yes|1", &[]),
    ("send-timeout", "SEND_TIMEOUT", "4s", &["send timeout 4s"]),
    ("shutdown-deadline", "SHUTDOWN_DEADLINE", "40s", &["shutdown 40s"]),
    ("signing-key", "SIGNING_KEYS", "second.pem#b,first.pem#a", &["key b signs (ES256)", "key a is only published (ES256)"]),
    ("slots-per-sender", "SLOTS_PER_SENDER", "8", &[
        "slots: logout=8 email=8 announcement=8 ssf_push=8 scim=16 webhook=8", "in flight: logout=8 ssf_push=8 scim=16 webhook=8"]),
    ("slots-per-sender", "SLOTS_PER_SENDER", "1", &[
        "slots: logout=1 email=1 announcement=1 ssf_push=1 scim=16 webhook=1", "in flight: logout=1 ssf_push=1 scim=16 webhook=1"]),
    ("slots-per-sender", "SLOTS_PER_SENDER", "email=32", &["slots: logout=256 email=32 announcement=2 ssf_push=64 scim=32 webhook=384"]),
    ("smtp-url", "SMTP_URLS", "smtp://b.example:587,smtps://a.example:465", &[
        "e-mail from no-reply@id.example through smtp://b.example:587, else smtps://a.example:465"]),
    ("ssf", "SSF", "", &["channels: backchannel_logout, email, announcement, ssf_push, ssf_poll, scim, webhook"]),
    ("wake-ups", "WAKE_UPS", "off|false|no|0", &["wake-ups false"]),
    ("wake-ups", "WAKE_UPS", "on|true|yes|1", &[]),
    ("webhook-key", "WEBHOOK_KEY", "secret", &["channels: backchannel_logout, email, announcement, ssf_push, ssf_poll, scim, webhook"]),
];

/// The settings whose effect no plan shows, by the test in `tests/program` that sees it. Each is a flag and its
/// variable.
#[rustfmt::skip]
const SETTINGS_BY_PROGRAM_TEST: &[(&str, &str)] = &[
    ("with_accounts_nobody_is_let_in_without_a_password", "admin-credentials=ADMIN_CREDENTIALS listen=LISTEN"),
    ("doctor_names_accounts_that_are_damaged_or_have_no_page", "admin-page=ADMIN_PAGE"),
    ("the_public_port_answers_strangers_only_at_the_listed_routes", "public-listen=PUBLIC_LISTEN"),
    ("a_monitor_is_pinged_at_the_start_and_its_silence_delays_nothing", "monitor-url=MONITOR_URL"),
    ("an_alert_links_to_the_pages_of_the_settings", "alerts-page=ALERTS_PAGE pages=PAGES link-key=LINK_KEYS service-name=SERVICE_NAME"),
    ("a_relay_is_greeted_by_the_name_of_the_settings", "smtp-helo=SMTP_HELO"),
    ("a_relay_gets_mail_within_the_stated_rate_and_quota", "bulk-per-day=BULK_PER_DAY smtp-per-second=SMTP_PER_SECOND"),
    ("a_rate_by_the_minute_spaces_the_turns_at_a_relay", "smtp-per-minute=SMTP_PER_MINUTE"),
    ("a_named_status_is_retried_for_logouts_security_events_and_scim", "retry-statuses=RETRY_STATUSES"),
    ("the_log_has_the_level_and_form_of_the_settings", "log=LOG log-format=LOG_FORMAT"),
    ("a_hold_after_zero_seconds_holds_no_endpoint_that_is_gone", "webhook-hold-after=WEBHOOK_HOLD_AFTER extra-roots=EXTRA_ROOTS"),
    ("a_name_links_an_account_only_at_the_named_destination", "scim-link-by-name=SCIM_LINK_BY_NAME secrets=SECRETS"),
    ("an_access_token_needs_the_named_audience_and_keys", "ssf-management=SSF_MANAGEMENT ssf-token-audience=SSF_TOKEN_AUDIENCE ssf-token-keys=SSF_TOKEN_KEYS"),
    ("pushes_have_the_receivers_header_which_is_sealed_and_goes_to_no_other_url", "ssf-key=SSF_KEYS ssf-streams-per-receiver=SSF_STREAMS_PER_RECEIVER"),
    ("refusals_are_problem_details_and_api_connections_are_capped", "api-per-second=API_PER_SECOND"),
    ("a_customer_chooses_neither_order_nor_long_texts_but_may_send_back_what_an_operator_chose", "api-endpoints-per-customer=API_ENDPOINTS_PER_CUSTOMER"),
    ("bounces_go_to_the_address_of_the_senders_domain_or_else_to_the_first", "bounce-address=BOUNCE_ADDRESSES"),
    ("mail_is_signed_with_the_dkim_key_that_the_flag_names", "dkim-key=DKIM_KEY dkim-selector=DKIM_SELECTOR"),
    ("serve_sends_an_announcement_whose_unsubscribe_link_works", "dkim-without-date-and-id=DKIM_WITHOUT_DATE_AND_ID"),
    ("a_relay_and_a_sender_are_enough_to_send_any_mail_for_each_tenant", "mail-domain=MAIL_DOMAINS"),
    ("a_folder_adds_mails_and_languages_and_a_bad_one_keeps_the_old_templates", "mail-templates=MAIL_TEMPLATES"),
    ("sealed_mail_opens_only_as_it_was_sealed_and_waits_for_its_key", "seal-key=SEAL_KEYS"),
    ("an_announced_change_of_the_issuer_rolls_and_then_ends", "take-over=TAKE_OVER"),
    ("a_replica_without_a_relay_leaves_all_mail_to_one_with_a_relay", "drop-mail=DROP_MAIL"),
    ("events_are_deleted_at_their_age_only_if_the_operator_asks", "keep-events=KEEP_EVENTS"),
    ("webhooks_need_no_identity_schema_and_it_can_be_added_later", "migrate=MIGRATE without-identity=WITHOUT_IDENTITY"),
    ("doctor_names_each_failed_check_with_a_fix_and_exits_with_8", "name-server=NAME_SERVER"),
    ("exit_7_is_an_unreachable_database_and_hides_the_password", "database-url=DATABASE_URL database-timeout=DATABASE_TIMEOUT"),
    ("only_serve_creates_a_database_and_never_in_a_foreign_folder", "data=DATA pg-bin=PG_BIN"),
    ("after_a_hangup_new_keys_and_settings_count_and_nothing_is_dropped", "settings=SETTINGS"),
];

/// The released variables that `serve` has no flag for.
const OTHER_COMMAND_VARIABLES: [&str; 4] = ["IN_CONTAINER", "JWKS_URI", "KEY_ALGORITHM", "OPERATOR"];

type FlagVariableValue<'a> = (&'a str, &'a str, &'a str);

/// These switch on every channel.
const BASE_SETTINGS: [FlagVariableValue; 9] = [
    ("issuer", "ISSUER", "https://id.example"),
    ("signing-key", "SIGNING_KEYS", "first.pem#a"),
    ("smtp-url", "SMTP_URLS", "smtps://relay.example:465"),
    ("seal-key", "SEAL_KEYS", "none"),
    ("link-key", "LINK_KEYS", "secret"),
    ("webhook-key", "WEBHOOK_KEY", "secret"),
    ("ssf", "SSF", ""),
    ("scim", "SCIM", ""),
    ("name-server", "NAME_SERVER", "127.0.0.1:9"),
];

/// The child's flags, or nothing if it reads variables.
const CHILD_FLAGS_VARIABLE: &str = "FLAGS_OF_THE_PLAN";

fn serve_command() -> Command {
    Settings::augment_args(Command::new("serve")).no_binary_name(true)
}

fn describe_plan(settings: &Settings) -> Vec<String> {
    let plan = StartupPlan::new(settings, &HostComponents::default()).unwrap();
    let config = &plan.config;
    let engine = &plan.config.engine;
    let per_channel = |label: &str, value_of: &dyn Fn(&ChannelPolicy) -> Option<String>| {
        let sending = plan
            .channels
            .iter_with_policies()
            .map(|(_, policy)| policy)
            .filter(|policy| policy.name().as_str() != "ssf_poll");
        let values = sending.filter_map(|policy| Some(format!(" {}={}", policy.name(), value_of(policy)?)));
        format!("{label}:{}", values.collect::<String>().replace("backchannel_", ""))
    };
    let debug_text = |value: &dyn Debug| Some(format!("{value:?}"));
    let slots = |policy: &ChannelPolicy| policy.least_slots_per_sender().max(Some(policy.default_slots_per_sender()));
    let admits = |ip: &&str| settings.networks.policy().admit(format!("{ip}:443").parse().unwrap()).is_ok();
    let admitted: Vec<_> = ["127.0.0.1", "10.20.0.1", "10.21.0.1", "192.168.0.1"].into_iter().filter(admits).collect();
    let with_plain_relay = Settings { smtp_urls: vec!["smtp+plain://relay.example:25".into()], ..settings.clone() };
    let mut facts = plan.describe(settings);
    facts.retain(|line| ["channels: ", "key ", "e-mail from "].iter().any(|start| line.starts_with(start)));
    facts.extend([
        per_channel("slots", &|policy| debug_text(&slots(policy)?.max(engine.slots_per_sender))),
        per_channel("hours", &|policy| debug_text(&(policy.max_age().as_secs() / 3600))),
        per_channel("sends", &|policy| policy.sends().then(|| "yes".into())),
        per_channel("in flight", &|policy| debug_text(&policy.limits().owner_in_flight?)),
        per_channel("owner rate", &|policy| debug_text(&policy.limits().owner_per_second?)),
        per_channel("channel rate", &|policy| debug_text(&policy.limits().channel_per_second?)),
        per_channel("hold after", &|policy| debug_text(&policy.limits().hold_after?)),
        per_channel("own backoff", &|policy| {
            policy.backoff().map(|backoff| format!("{:?}..{:?}", backoff.first, backoff.cap))
        }),
        format!("backoff {:?}..{:?}", engine.backoff.first, engine.backoff.cap),
        format!("batch {}", engine.batch),
        format!("lease {:?}", engine.lease),
        format!("send timeout {:?}", engine.send_timeout),
        format!("margin {:?}", engine.recording_margin),
        format!("queue timeout {:?}", engine.queue_timeout),
        format!("poll {:?}", engine.poll_interval),
        format!("shutdown {:?}", engine.shutdown_deadline),
        format!("keep succeeded {:?}", engine.retention.succeeded),
        format!("keep failed {:?}", engine.retention.failed),
        format!("pool {:?}", config.pool_size),
        format!("wake-ups {}", config.wake_ups),
        format!("admits {}", admitted.join(" ")),
        format!("plain relay {}", with_plain_relay.build_relay_check_client().is_ok()),
    ]);
    facts
}

fn describe_plan_in_subprocess(scratch: &TempDir, settings: Vec<FlagVariableValue>, as_variables: bool) -> Vec<String> {
    let mut child = std::process::Command::new(std::env::current_exe().unwrap());
    child.args(["--nocapture", "a_released_setting_changes_the_plan_as_documented"]).current_dir(scratch.join(""));
    child.env_clear().env("SSL_CERT_FILE", support::repository("tests/data/keys/refused_certificate.pem"));
    let mut flags = Vec::new();
    for (flag, variable, value) in settings {
        match (as_variables, value) {
            (true, _) => _ = child.env(full_variable_name(variable), if value.is_empty() { "true" } else { value }),
            (false, "") => flags.push(format!("--{flag}")),
            (false, _) => flags.extend(value.split(',').map(|item| format!("--{flag}={item}"))),
        }
    }
    let printed =
        support::program::ProgramOutput::of(child.env(CHILD_FLAGS_VARIABLE, flags.join("\n")).output().unwrap()).ok();
    printed.lines().filter_map(|line| Some(line.split_once("fact: ")?.1.to_owned())).collect()
}

fn full_variable_name(variable: &str) -> String {
    if variable == "DATABASE_URL" { variable.to_owned() } else { format!("POSTRIDER_{variable}") }
}

#[test]
fn a_released_setting_changes_the_plan_as_documented() {
    // The test runs itself as the child process, which only prints the facts of its plan.
    if let Ok(flags) = std::env::var(CHILD_FLAGS_VARIABLE) {
        let of_flags = || Settings::from_arg_matches(&serve_command().get_matches_from(flags.lines())).unwrap();
        let settings = if flags.is_empty() { Settings::from_env().unwrap() } else { of_flags() };
        return describe_plan(&settings).iter().for_each(|fact| println!("fact: {fact}"));
    }
    let scratch = temp_dir();
    let mut mismatches = Vec::new();
    secret(&scratch, "secret");
    for (name, key) in [("first.pem", "p256_pkcs8.pem"), ("second.pem", "p256_second_pkcs8.pem")] {
        std::fs::copy(support::repository("tests/data/keys").join(key), scratch.join(name)).unwrap();
    }
    let as_variables = false;
    let base_facts = describe_plan_in_subprocess(&scratch, BASE_SETTINGS.to_vec(), as_variables);
    let defaults = "backoff 10s..3600s, batch 500, lease 60s, send timeout 10s, margin 10s, queue timeout 5s, poll 1s, \
                    shutdown 15s, keep succeeded 604800s, keep failed 2592000s, pool None, wake-ups true, admits , \
                    plain relay false";
    assert!(base_facts.join(", ").ends_with(defaults), "a documented default has changed: {base_facts:#?}");
    for &(flag, variable, values, expected) in EXPECTED_PLAN_EFFECTS {
        let other_settings = || BASE_SETTINGS.into_iter().filter(|(other, ..)| *other != flag);
        // The row of a channel's switch is compared with a plan that lacks the channel.
        let is_switch = BASE_SETTINGS.contains(&(flag, variable, values));
        let before = if is_switch {
            describe_plan_in_subprocess(&scratch, other_settings().collect(), as_variables)
        } else {
            base_facts.clone()
        };
        for (value, as_variables) in values.split('|').flat_map(|value| [(value, false), (value, true)]) {
            if as_variables && variable.is_empty() {
                continue;
            }
            let settings = other_settings().chain([(flag, variable, value)]).collect();
            let mut changed = describe_plan_in_subprocess(&scratch, settings, as_variables);
            changed.retain(|fact| !before.contains(fact) && (!is_switch || fact.starts_with("channels: ")));
            if changed != expected {
                mismatches.push(format!("{} {value} gives {changed:?}", if as_variables { variable } else { flag }));
            }
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}

#[test]
fn every_released_setting_of_serve_has_a_row() {
    let in_program_tests = SETTINGS_BY_PROGRAM_TEST
        .iter()
        .flat_map(|(_, settings)| settings.split(' ').map(|pair| pair.split_once('=').unwrap()));
    let mut rows = BTreeSet::from(["postrider serve --help".to_owned(), "postrider serve -h".to_owned()]);
    rows.extend(OTHER_COMMAND_VARIABLES.map(full_variable_name));
    let serve = serve_command();
    for (flag, variable) in EXPECTED_PLAN_EFFECTS.iter().map(|row| (row.0, row.1)).chain(in_program_tests) {
        // The flags that all commands share are not among the settings.
        if let Some(argument) = serve.get_arguments().find(|argument| argument.get_long() == Some(flag)) {
            let expected = (!variable.is_empty()).then(|| full_variable_name(variable));
            assert_eq!(argument.get_env().and_then(|name| name.to_str()), expected.as_deref(), "--{flag}");
        }
        rows.extend([format!("postrider serve --{flag}"), full_variable_name(variable)]);
    }
    let mut missing = promised(Part::CommandLine);
    missing.retain(|name| name.starts_with("postrider serve -") || !name.starts_with("postrider"));
    missing.retain(|name| !name.contains('=') && !rows.contains(name));
    assert!(missing.is_empty(), "add a row with the documented effect of {missing:?}");

    let mut program_test_sources = String::new();
    let mut paths = vec![support::repository("tests/program")];
    while let Some(path) = paths.pop() {
        paths.extend(std::fs::read_dir(&path).into_iter().flatten().map(|entry| entry.unwrap().path()));
        program_test_sources.extend(std::fs::read_to_string(path));
    }
    for (test, settings) in SETTINGS_BY_PROGRAM_TEST {
        assert!(program_test_sources.contains(&format!("fn {test}(")), "name the test that now checks {settings}");
    }
}
