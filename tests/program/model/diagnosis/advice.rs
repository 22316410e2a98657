//! For each cause, the command that `explain` and `summary` print is accepted, and does what they said.

use std::collections::BTreeSet;

use sqlx::AssertSqlSafe;

use super::{LOGOUT, MINUTE, Message, Stage};
use support::program::{ProgramOutput, command, run_command};

const HOLD: &str = "insert into postrider.delivery_holds (channel, owner, held_by)
                    select channel, owner, 'kim' from postrider.deliveries";
const AUTOMATIC_HOLD: &str = "insert into postrider.delivery_holds (channel, owner, kind)
                              select channel, owner, 'automatic' from postrider.deliveries";
const CHANNEL_HOLD: &str = "update postrider.channels set held_since = now(), held_by = 'kim'";
const SEAL: &str = r#"update postrider.deliveries set payload = '{"message": {"sealed": "AA=="}}'"#;
const ERASURE: &str = "select postrider.erase_secret(id) from postrider.deliveries";
const OWN_MAX_AGE: &str = "update postrider.deliveries set expires_at = now()";
const OLD: &str = "update postrider.deliveries set status_since = now() - interval '3 days'";

/// The status of a delivery, a statement that changes its surroundings, and the command that must be advised, if any is.
type State = (&'static str, &'static str, &'static str);

const PENDING: State = ("pending", "", "make-due");
const FAILED: State = ("failed", "", "retry");
const STATES: &[State] = &[
    PENDING,
    FAILED,
    ("pending", HOLD, "release"),
    ("pending", AUTOMATIC_HOLD, "release"),
    ("pending", CHANNEL_HOLD, "release"),
    ("failed", HOLD, "retry"),
    ("failed", OLD, "retry"),
    ("failed", SEAL, "retry"),
    ("failed", ERASURE, "cancel"),
    ("failed", OWN_MAX_AGE, "cancel"),
    ("expired", "", "retry"),
    ("expired", ERASURE, "cancel"),
];

impl Stage {
    async fn deliveries(&self, arguments: &str) -> ProgramOutput {
        let mut program = command(&["deliveries"]);
        program.args(arguments.split(' ')).env("DATABASE_URL", self.database.url()).env("USER", "kim");
        run_command(program).await
    }

    async fn value(&self, expression: &str) -> String {
        let query = format!("select ({expression})::text from postrider.deliveries");
        sqlx::query_scalar(AssertSqlSafe(query)).fetch_one(self.database.pool()).await.unwrap()
    }

    /// Stages one delivery, and returns what the view says.
    async fn advice(&self, view: &str, channel: &str, error: &'static str, (status, change, _): State) -> String {
        self.set(channel, false, &[Message::new("acme", MINUTE, status, error)]).await;
        self.database.execute(change).await;
        let id = if view == "explain" { format!(" {}", self.value("id").await) } else { String::new() };
        self.deliveries(&format!("{view}{id}")).await.ok()
    }

    /// Follows the advice of both views. Returns the advice that did not work.
    async fn follow(&self, channel: &str, error: &'static str, state: State) -> Vec<String> {
        let mut wrong = Vec::new();
        for view in ["explain", "summary"] {
            let advice = self.advice(view, channel, error, state).await;
            if let Err(why) = self.check(&advice, state).await {
                wrong.push(format!("{view}, {channel}, {error}, {state:?}: {why}\n{advice}"));
            }
        }
        wrong
    }

    async fn check(&self, advice: &str, (status, change, verb): State) -> Result<(), String> {
        if !advice.contains("next: ") {
            return Err("there is no next step".into());
        }
        if change == HOLD && (advice.contains("next attempt is") || !advice.contains("elease")) {
            return Err("it ignores the hold".into());
        }
        if verb == "cancel" && advice.contains("then: ") && advice.contains("retries it") {
            return Err("it speaks of a retry".into());
        }
        let printed =
            Vec::from_iter(advice.lines().filter_map(|line| line.trim().strip_prefix("then: postrider deliveries ")));
        // A bounce needs no command, and some waits end by themselves.
        if printed.is_empty() && verb != "release" {
            let is_ordinary = self.deliveries("summary").await.ok().contains("(ordinary or on purpose)");
            let keeps_lease = status == "pending" && self.value("last_error").await == "effect_failed";
            return if is_ordinary || keeps_lease { Ok(()) } else { Err("there is no command".into()) };
        }
        if printed.len() == 1 && advice.contains("No action is needed,") {
            return Err("it needs no action, but has a command".into());
        }
        let printed = printed.iter().find(|line| line.starts_with(verb)).ok_or(format!("it does not advise {verb}"))?;
        // This flag stands for a person who confirms at a terminal.
        let confirmation = match verb {
            "retry" if printed.contains("--") => " --yes",
            "cancel" => " --yes",
            _ => "",
        };
        let done = self.deliveries(&format!("{printed}{confirmation}")).await;
        let effect = match verb {
            "cancel" => "status = 'cancelled'",
            "release" => {
                "not exists (select from postrider.delivery_holds union select from postrider.channels where held_by <> '')"
            }
            _ => "status = 'pending' and due_at <= now()",
        };
        if done.code == Some(0) && self.value(effect).await == "true" { Ok(()) } else { Err(format!("{done:?}")) }
    }
}

/// The words in a file that stand between the two marks.
fn words_in(path: &str, before: &str, after: char) -> BTreeSet<&'static str> {
    let text = std::fs::read_to_string(support::repository(path)).unwrap().leak();
    let words = text.split(before).skip(1).filter_map(|rest| rest.split(after).next());
    words.filter(|word| word.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')).collect()
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn the_advice_works_under_a_hold_and_with_sealed_content() {
    let stage = Stage::new().await;
    let mut wrong = Vec::new();
    for (channel, error) in [("email", "535 smtp_login"), ("sms", "401")] {
        for state in STATES {
            wrong.extend(stage.follow(channel, error, *state).await);
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn the_advice_for_a_pending_delivery_works_for_each_error_and_cause() {
    follow_for_each_error_and_cause(PENDING).await;
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn the_advice_for_a_failed_delivery_works_for_each_error_and_cause() {
    follow_for_each_error_and_cause(FAILED).await;
}

async fn follow_for_each_error_and_cause(state: State) {
    let mut errors = words_in("src/model/error_kinds/table.rs", " = \"", '"');
    // The table has these kinds too, but no attempt fails with one.
    errors.retain(|kind| !["bulk_limit", "no_starttls", "unfetched"].contains(kind));
    errors.extend(["302", "400", "403", "404", "408", "413", "530", "550"]);
    let mut cases = Vec::from_iter(errors.into_iter().map(|error| ("email", error)));
    for (prefix, error) in [("smtp_", "554"), ("tls_", "tls")] {
        for cause in words_in("src/model/cause.rs", &format!(" \"{prefix}"), '"') {
            cases.push(("email", format!("{error} {prefix}{cause}").leak()));
        }
    }
    for channel in [LOGOUT, "webhook", "ssf_push", "scim", "announcement"] {
        cases.extend(["400", "404", "503"].map(|error| (channel, error)));
    }
    assert!(cases.len() > 90, "{cases:?}");

    let stage = Stage::new().await;
    let mut wrong = Vec::new();
    for (channel, error) in cases {
        wrong.extend(stage.follow(channel, error, state).await);
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[tokio::test]
async fn the_advice_points_to_the_operators_own_setting() {
    let stage = Stage::new().await;
    for (channel, status, error, wanted, unwanted) in [
        (LOGOUT, "failed", "400", "`postrider doctor`", "next: Tell"),
        ("scim", "pending", "404", "base URL", "next: Tell"),
        ("scim", "pending", "protocol", "base URL", "proxy"),
        ("email", "pending", "connection", "may block SMTP", "receiver"),
        ("webhook", "pending", "connection", "fix the endpoint", "SMTP"),
        ("webhook", "pending", "connection no_ipv6_route", "Enable IPv6", "ell the customer"),
        ("webhook", "pending", "413", "too large", "fix the endpoint"),
        (LOGOUT, "failed", "308", "final slash", "keeps trying"),
        ("email", "pending", "secret", "password-file", "receiver"),
        ("email", "pending", "dns", "POSTRIDER_SMTP_URLS", "receiver"),
        ("sms", "pending", "401", "credentials", "next: Tell"),
        ("email", "pending", "relay_busy smtp_rate", "--smtp-per-minute", "reply"),
    ] {
        for view in ["explain", "summary"] {
            let advice = stage.advice(view, channel, error, (status, "", "")).await;
            assert!(advice.contains(wanted) && !advice.contains(unwanted), "{advice}");
        }
    }
}

#[tokio::test]
async fn an_automatic_hold_for_our_missing_ipv6_route_is_not_blamed_on_the_customer() {
    let stage = Stage::new().await;
    let advice = stage.advice("explain", "webhook", "connection no_ipv6_route", ("pending", AUTOMATIC_HOLD, "")).await;
    assert!(advice.contains("Enable IPv6") && !advice.contains("ell the customer"), "{advice}");
}

#[tokio::test]
async fn the_summary_advises_no_cancel_that_would_take_mail_which_can_be_retried() {
    let stage = Stage::new().await;
    stage.set("email", false, &super::each("a b c", 5, "failed", "535 smtp_login")).await;
    stage.database.execute(&format!("{ERASURE} where owner <> 'c'")).await;
    let summary = stage.deliveries("summary").await.ok();
    assert!(summary.contains("deliveries retry") && !summary.contains("deliveries cancel"), "{summary}");
}

#[tokio::test]
async fn the_summary_advises_no_cancel_if_it_has_not_read_all_failures() {
    let stage = Stage::new().await;
    let summary = stage.advice("summary", "email", "535 smtp_login", ("failed", OWN_MAX_AGE, "")).await;
    assert!(summary.contains("deliveries cancel"), "{summary}");

    let multiply = "insert into postrider.deliveries
                        (id, event_id, channel, owner, destination, payload, status, last_error, history, status_since, expires_at)
                    select postrider.new_id(), event_id, channel, owner, destination, payload, status, last_error, history,
                           status_since, expires_at
                      from postrider.deliveries, generate_series(1, 10100)";
    stage.database.execute(multiply).await;
    let summary = stage.deliveries("summary").await.ok();
    assert!(summary.contains("Not all failures were read"), "{summary}");
    assert!(summary.contains("deliveries retry") && !summary.contains("deliveries cancel"), "{summary}");
}

#[tokio::test]
async fn the_fault_before_an_expiry_is_given_in_its_channels_words() {
    let stage = Stage::new().await;
    let declare = r#"update postrider.channels set errors = '{"api_key_refused": "the provider refuses the key"}'"#;
    let summary = stage.advice("summary", "email", "api_key_refused", ("expired", declare, "")).await;
    assert!(summary.contains("The fault before that: the provider refuses the key."), "{summary}");
}

/// The deliveries of `own1` and `own2` are one row. The others have the same error for another cause.
#[tokio::test]
async fn a_printed_command_changes_only_the_deliveries_of_its_row() {
    let stage = Stage::new().await;
    for (status, own, other, change, verb) in [
        ("failed", "550 smtp_all", "550", OWN_MAX_AGE, "cancel"),
        ("failed", "550 smtp_all", "550", ERASURE, "cancel"),
        ("failed", "550 smtp_all", "550", SEAL, "retry"),
        ("pending", "451 smtp_mail", "451", SEAL, "make-due"),
    ] {
        let messages = [super::each("own1 own2", 5, status, own), super::each("ida kim", 5, status, other)].concat();
        stage.set("email", false, &messages).await;
        stage.database.execute(&format!("{change} where owner like 'own%'")).await;
        let summary = stage.deliveries("summary").await.ok();
        let printed = summary.lines().find_map(|line| line.trim().strip_prefix("then: postrider deliveries ")).unwrap();
        assert!(printed.starts_with(verb), "{summary}");
        let json = stage.deliveries("summary --json").await.ok();
        assert!(json.contains(&format!("--error {}", own.replace(' ', " --cause "))), "{json}");

        stage.deliveries(&format!("{printed}{}", if status == "failed" { " --yes" } else { "" })).await.ok();
        let changed =
            format!("string_agg(owner, ' ' order by owner) filter (where status <> '{status}' or due_at <= now())");
        assert_eq!(stage.value(&changed).await, "own1 own2", "{summary}");
    }
}

#[tokio::test]
async fn a_printed_cancel_spares_a_delivery_that_fails_a_moment_later() {
    let stage = Stage::new().await;
    let messages = [Message::new("ada", 0, "failed", "401"), Message::new("ada", 0, "succeeded", "")];
    stage.set("sms", false, &messages).await;
    // The test cannot fail a delivery in the same second as the summary, so it dates the failure in the future.
    let just_now = "status_since = date_trunc('second', now()) + interval '1 hour 0.1 s'";
    stage.database.execute(&format!("{OWN_MAX_AGE}, {just_now} where status = 'failed'")).await;
    let summary = stage.deliveries("summary").await.ok();
    let filters =
        summary.lines().find_map(|line| line.trim().strip_prefix("then: postrider deliveries cancel ")).unwrap();
    let fail = "update postrider.deliveries
                   set status = 'failed', last_error = '401',
                       status_since = (select max(status_since) + interval '0.1 s' from postrider.deliveries)
                 where status = 'succeeded'";
    stage.database.execute(fail).await;
    let listed = stage.deliveries(&format!("list {filters} --json")).await.ok();
    assert_eq!(serde_json::from_str::<Vec<serde_json::Value>>(&listed).unwrap().len(), 1, "{summary}");
}

#[tokio::test]
async fn the_summary_advises_no_cancel_if_no_filter_tells_two_rows_apart() {
    let stage = Stage::new().await;
    // Only the failures since the last success belong to the outage, so the earlier one has a row of its own.
    let mut messages = super::each("a b c", 10, "failed", "signing_key");
    messages.push(Message::new("main", 30 * MINUTE, "succeeded", ""));
    messages.push(Message::new("early", 600 * MINUTE, "failed", "signing_key"));
    stage.set(LOGOUT, false, &messages).await;
    stage.database.execute(&format!("{OWN_MAX_AGE} where owner <> 'early'")).await;
    let summary = stage.deliveries("summary").await.ok();
    assert!(summary.contains("cancel these by their ids") && !summary.contains("deliveries cancel"), "{summary}");
}
