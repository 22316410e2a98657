//! The table of faults in docs/monitoring.md is true. The pings stop exactly when the headline is critical; `serve::monitor` shows
//! that with a running process.

use postrider::internal::diagnosis::Severity;

use super::{HOUR, LAST_VERDICT_IN_SIX_MINUTES, LOGOUT, MINUTE, Message, SILENCE_REPLICAS, Stage, each};
use crate::telemetry::metrics::file;

/// A row of the table.
struct StagedRow {
    first_words: &'static str,
    channels: &'static [&'static str],
    /// The status of the affected messages. Without one, there are none.
    status: Option<&'static str>,
    /// Each is staged by itself.
    errors: &'static [&'static str],
    statement: Option<&'static str>,
}

impl StagedRow {
    const fn mail(first_words: &'static str, status: &'static str, errors: &'static [&'static str]) -> Self {
        Self { first_words, channels: &["email"], status: Some(status), errors, statement: None }
    }

    const fn without_mail(first_words: &'static str, statement: Option<&'static str>) -> Self {
        Self { status: None, statement, ..Self::mail(first_words, "", &[""]) }
    }

    /// A message for each of `people`, after a success two hours ago. All logouts go to one client.
    fn messages(&self, channel: &str, error: &'static str, people: u64, age: u64) -> Vec<Message> {
        let affected = (0..people).filter_map(|person| {
            let owner = if channel == LOGOUT { "main".to_owned() } else { format!("person {person}") };
            Some(Message::new(&owner, age + person, self.status?, error))
        });
        affected.chain(each("main", 120, "succeeded", "")).collect()
    }
}

const ROWS: &[StagedRow] = &[
    StagedRow::without_mail("No replica runs", Some(SILENCE_REPLICAS)),
    StagedRow::without_mail("The database refuses", Some(SILENCE_REPLICAS)),
    StagedRow::without_mail(
        "The database refuses",
        Some(r#"update postrider.replicas set channels = '{"email": {"fault": "the disk is full"}}'"#),
    ),
    StagedRow::without_mail(
        "An operator holds",
        Some("update postrider.channels set held_since = now(), held_by = 'kim'"),
    ),
    StagedRow {
        statement: Some(r#"update postrider.replicas set channels = '{"email": {"lacks": "--smtp-url"}}'"#),
        ..StagedRow::mail("Mail waits, and no replica", "late", &[""])
    },
    StagedRow::mail(
        "The relay refuses the connection",
        "pending",
        &["connection", "api_key_refused", "535 smtp_login", "535 smtp_permission", "token_refused"],
    ),
    StagedRow::mail("The relay's port", "pending", &["timeout smtp_connect", "timeout", "timeout smtp_slow_login"]),
    StagedRow::mail(
        "The provider's API",
        "pending",
        &["api_unavailable 502", "api_unavailable 503", "token_unavailable"],
    ),
    StagedRow::mail(
        "The relay refuses your sender",
        "pending",
        &["sender_refused 430", "550 smtp_mail", "sender_unverified", "account_suspended", "sending_limit"],
    ),
    StagedRow::mail("Your replicas lack", "pending", &["missing_seal_key", "secret", "replica_overloaded", "database"]),
    StagedRow::mail("A fault that may be", "failed", &["554 smtp_content", "too_large", "template_fields"]),
    StagedRow::mail("A fault that may be", "pending", &["timeout smtp_slow_answer", "missing_template", "relay_busy"]),
    StagedRow::mail("A fault that may be", "pending", &["api_unavailable 500", "api_unavailable 200"]),
    StagedRow::mail("A fault that may be", "under_way", &[""]),
    StagedRow::mail("The relay defers", "pending", &["450", "451"]),
    StagedRow { channels: &[LOGOUT], ..StagedRow::mail("The only client", "pending", &["502", "connection"]) },
    StagedRow::mail("Mail bounces", "failed", &["550", "api_recipient_refused"]),
    StagedRow::mail("Mail bounces", "pending", &["mailbox_full"]),
    StagedRow::mail("A spare relay", "succeeded", &["timeout smtp_connect", "535 smtp_login"]),
    StagedRow::without_mail("The relay is broken", None),
    StagedRow {
        statement: Some(
            r#"update postrider.replicas set channels = '{"email": {"lacks": "--smtp-url", "drops": true}}'"#,
        ),
        ..StagedRow::mail("Mail is [dropped]", "failed", &["no_relay"])
    },
    StagedRow {
        channels: &["webhook", "announcement", "ssf_push", "scim", "sms"],
        ..StagedRow::mail("Webhooks", "pending", &["dns"])
    },
];

/// The trials of a promise: the affected people, the seconds since their messages, and whether the pings have stopped.
fn trials_of(promise: &str) -> Vec<(u64, u64, bool)> {
    match promise {
        "within a minute" => vec![(1, 30, true)],
        "within six minutes" => vec![(1, MINUTE, false), (1, LAST_VERDICT_IN_SIX_MINUTES, true)],
        "within six minutes, once three people are affected" | "within six minutes, once three logouts wait" => {
            vec![(2, HOUR, false), (3, LAST_VERDICT_IN_SIX_MINUTES, true)]
        }
        "within six minutes, once ten people are affected" => {
            vec![(9, HOUR, false), (10, LAST_VERDICT_IN_SIX_MINUTES, true)]
        }
        "no" => vec![(12, HOUR, false)],
        _ => panic!("no trial for: {promise}"),
    }
}

async fn is_critical(stage: &Stage) -> bool {
    stage.headline().await.severity == Severity::Critical
}

async fn stage_row(stage: &Stage, row: &StagedRow, promise: &str, channel: &str, error: &'static str) -> Vec<String> {
    let mut wrong = Vec::new();
    for (people, age, stops) in trials_of(promise) {
        let messages = row.messages(channel, error, people, age);
        let case = format!("{}: {channel}, {error}, {people} for {age} s", row.first_words);
        stage.set(channel, false, &messages).await;
        if let Some(statement) = row.statement {
            stage.database.execute(statement).await;
        }
        if is_critical(stage).await != stops {
            wrong.push(format!("{case}: expected the pings to stop: {stops}"));
        }
        // A fault that a statement stages has an alert of its own, and no success ends it.
        if stops && row.statement.is_none() {
            if !stage.gauges().await.contains(&format!("postrider_channel_down{{channel=\"{channel}\"}} 1")) {
                wrong.push(format!("{case}: no alert"));
            }
            stage.set(channel, false, &[messages, each("main", 0, "succeeded", "")].concat()).await;
            if is_critical(stage).await {
                wrong.push(format!("{case}: no ping after a success"));
            }
        }
    }
    wrong
}

#[tokio::test]
async fn the_manuals_table_of_faults_says_when_the_pings_stop() {
    let manual = std::fs::read_to_string(file("docs/monitoring.md")).unwrap();
    let lines = manual.lines().skip_while(|line| *line != "| fault | do the pings stop? |").skip(2);
    let table = Vec::from_iter(lines.map_while(|line| line.strip_prefix("| ")?.strip_suffix(" |")?.split_once(" | ")));
    for (fault, _) in &table {
        assert!(ROWS.iter().any(|row| fault.starts_with(row.first_words)), "not staged: {fault}");
    }
    let stage = Stage::new().await;
    let mut wrong = Vec::new();
    for row in ROWS {
        let (_, promise) = table.iter().find(|(fault, _)| fault.starts_with(row.first_words)).expect(row.first_words);
        for channel in row.channels {
            for error in row.errors {
                wrong.extend(stage_row(&stage, row, promise, channel, error).await);
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}
