//! Each fault stops the monitor's pings within its promised time, and docs/monitoring.md promises the same. The pings
//! stop when the headline is critical; `serve::monitor` shows that with a running process. Their only other reason to
//! stop is a restore, which `queue::restore` tests.

use postrider::internal::diagnosis::Severity;

use super::{HOUR, LAST_VERDICT_IN_SIX_MINUTES, LOGOUT, MINUTE, Message, SILENCE_REPLICAS, Stage, each};
use crate::telemetry::metrics::file;

/// When the pings stop.
#[derive(Clone, Copy)]
enum Promise {
    OneMinute,
    SixMinutes,
    SixMinutesWithThree,
    SixMinutesWithThreeLogouts,
    SixMinutesWithTen,
    Never,
}

impl Promise {
    /// Each trial has the affected people, the seconds since their messages, and whether the pings have stopped.
    fn trials(self) -> Vec<(u64, u64, bool)> {
        match self {
            Self::OneMinute => vec![(1, 30, true)],
            Self::SixMinutes => vec![(1, MINUTE, false), (1, LAST_VERDICT_IN_SIX_MINUTES, true)],
            Self::SixMinutesWithThree | Self::SixMinutesWithThreeLogouts => {
                vec![(2, HOUR, false), (3, LAST_VERDICT_IN_SIX_MINUTES, true)]
            }
            Self::SixMinutesWithTen => vec![(9, HOUR, false), (10, LAST_VERDICT_IN_SIX_MINUTES, true)],
            Self::Never => vec![(12, HOUR, false)],
        }
    }

    fn words(self) -> &'static str {
        match self {
            Self::OneMinute => "within a minute",
            Self::SixMinutes => "within six minutes",
            Self::SixMinutesWithThree => "within six minutes, once three people are affected",
            Self::SixMinutesWithThreeLogouts => "within six minutes, once three logouts wait",
            Self::SixMinutesWithTen => "within six minutes, once ten people are affected",
            Self::Never => "no",
        }
    }
}

/// A row of the manual's table, with the faults that it stands for.
struct Row {
    first_words: &'static str,
    promise: Promise,
    faults: &'static [Fault],
}

struct Fault {
    name: &'static str,
    channels: &'static [&'static str],
    /// The status of the affected messages. Without one, there are none.
    status: Option<&'static str>,
    /// Each is staged by itself.
    errors: &'static [&'static str],
    statement: Option<&'static str>,
}

impl Fault {
    const fn mail(name: &'static str, status: &'static str, errors: &'static [&'static str]) -> Self {
        Self { name, channels: &["email"], status: Some(status), errors, statement: None }
    }

    const fn without_mail(name: &'static str, statement: Option<&'static str>) -> Self {
        Self { status: None, statement, ..Self::mail(name, "", &[""]) }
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

const ROWS: &[Row] = &[
    Row {
        first_words: "No replica is running",
        promise: Promise::OneMinute,
        faults: &[
            Fault::without_mail("no replica runs, or none can write to the database", Some(SILENCE_REPLICAS)),
            Fault::without_mail(
                "the database refuses the claims",
                Some(r#"update postrider.replicas set channels = '{"email": {"fault": "the disk is full"}}'"#),
            ),
        ],
    },
    Row {
        first_words: "An operator holds",
        promise: Promise::OneMinute,
        faults: &[
            Fault::without_mail(
                "an operator holds all mail",
                Some("update postrider.channels set held_since = now(), held_by = 'kim'"),
            ),
            Fault {
                statement: Some(r#"update postrider.replicas set channels = '{"email": {"lacks": "--smtp-url"}}'"#),
                ..Fault::mail("mail waits, and no replica has a relay", "late", &[""])
            },
        ],
    },
    Row {
        first_words: "The relay refuses",
        promise: Promise::OneMinute,
        faults: &[Fault::mail(
            "the connection, the key, the login or the secret is refused",
            "pending",
            &["connection", "api_key_refused", "535 smtp_login", "535 smtp_permission", "token_refused"],
        )],
    },
    Row {
        first_words: "No mail can be sent",
        promise: Promise::SixMinutes,
        faults: &[
            Fault::mail(
                "the port drops packets, or the login gets no answer",
                "pending",
                &["timeout smtp_connect", "timeout", "timeout smtp_slow_login"],
            ),
            Fault::mail(
                "the provider's API or the token issuer is down",
                "pending",
                &["api_unavailable 502", "api_unavailable 503", "token_unavailable"],
            ),
            Fault::mail(
                "the sender or the account is refused, or the quota is used up",
                "pending",
                &["sender_refused 430", "550 smtp_mail", "sender_unverified", "account_suspended", "sending_limit"],
            ),
            Fault::mail(
                "the replicas lack a key or a file, or stay overloaded",
                "pending",
                &["missing_seal_key", "secret", "replica_overloaded", "database"],
            ),
        ],
    },
    Row {
        first_words: "A fault could be",
        promise: Promise::SixMinutesWithThree,
        faults: &[
            Fault::mail("the content is refused", "failed", &["554 smtp_content", "too_large", "template_fields"]),
            Fault::mail(
                "the mail gets no answer, cannot be built, or meets a rate limit",
                "pending",
                &["timeout smtp_slow_answer", "missing_template", "relay_busy"],
            ),
            Fault::mail("the API fails for the mail", "pending", &["api_unavailable 500", "api_unavailable 200"]),
            Fault::mail("the attempt hangs", "under_way", &[""]),
        ],
    },
    Row {
        first_words: "The relay defers",
        promise: Promise::SixMinutesWithTen,
        faults: &[Fault::mail("a recipient or a message is deferred", "pending", &["450", "451"])],
    },
    Row {
        first_words: "Your only logout client",
        promise: Promise::SixMinutesWithThreeLogouts,
        faults: &[Fault {
            channels: &[LOGOUT],
            ..Fault::mail("the client is down", "pending", &["502", "connection"])
        }],
    },
    Row {
        first_words: "Mail bounces",
        promise: Promise::Never,
        faults: &[
            Fault::mail("mail bounces", "failed", &["550", "api_recipient_refused"]),
            Fault::mail("mailboxes are full", "pending", &["mailbox_full"]),
            Fault::mail("a spare relay takes the mail", "succeeded", &["timeout smtp_connect", "535 smtp_login"]),
            Fault::without_mail("the relay is broken, but no mail is due", None),
            Fault {
                statement: Some(
                    r#"update postrider.replicas set channels = '{"email": {"lacks": "--smtp-url", "drops": true}}'"#,
                ),
                ..Fault::mail("no relay was ever set", "failed", &["no_relay"])
            },
        ],
    },
    Row {
        first_words: "Another channel fails",
        promise: Promise::Never,
        faults: &[Fault {
            channels: &["webhook", "announcement", "ssf_push", "scim", "sms"],
            ..Fault::mail("no name resolves", "pending", &["dns"])
        }],
    },
];

async fn is_critical(stage: &Stage) -> bool {
    stage.headline().await.severity == Severity::Critical
}

async fn stage_fault(
    stage: &Stage,
    fault: &Fault,
    promise: Promise,
    channel: &str,
    error: &'static str,
) -> Vec<String> {
    let mut wrong = Vec::new();
    for (people, age, stops) in promise.trials() {
        let messages = fault.messages(channel, error, people, age);
        let case = format!("{}: {channel}, {error}, {people} for {age} s", fault.name);
        stage.set(channel, false, &messages).await;
        if let Some(statement) = fault.statement {
            stage.database.execute(statement).await;
        }
        if is_critical(stage).await != stops {
            wrong.push(format!("{case}: expected the pings to stop: {stops}"));
        }
        // A fault that a statement stages has an alert of its own, and no success ends it.
        if stops && fault.statement.is_none() {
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
#[ignore = "slow: make test-long"]
async fn each_fault_stops_the_pings_as_promised() {
    let stage = Stage::new().await;
    let mut wrong = Vec::new();
    for row in ROWS {
        for fault in row.faults {
            for channel in fault.channels {
                for error in fault.errors {
                    wrong.extend(stage_fault(&stage, fault, row.promise, channel, error).await);
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn the_manuals_table_of_faults_has_the_same_promises() {
    let manual = std::fs::read_to_string(file("docs/monitoring.md")).unwrap();
    let lines = manual.lines().skip_while(|line| *line != "| fault | do the pings stop? |").skip(2);
    let table = Vec::from_iter(lines.map_while(|line| line.strip_prefix("| ")?.strip_suffix(" |")?.split_once(" | ")));

    assert_eq!(table.len(), ROWS.len(), "{table:#?}");
    for ((fault, promise), row) in table.into_iter().zip(ROWS) {
        assert!(fault.starts_with(row.first_words), "not staged: {fault}");
        assert_eq!(promise, row.promise.words(), "{fault}");
    }
}
