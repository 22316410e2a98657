//! Counts the verdict's false alarms and missed outages for `tests/scorecard.md`. A rule that lowers one count tends to raise the other.
//!
//! Each world deserves a verdict by what has happened in it, even if its queue cannot show that.

use std::collections::BTreeMap;
use std::ops::Range;

use postrider::internal::diagnosis::Severity;

use super::replaced::ask_repeatedly;
use super::{
    LAST_VERDICT_IN_SIX_MINUTES, LOGOUT, MINUTE, Message, SILENCE_REPLICAS, Stage, alert_test, run_alert_tests,
};
use support::SeededRng;
use support::scorecard::check_table;

const SEEDS: Range<u64> = 0..5;

// Periods, in minutes before now.
const WHOLE_DAY: Range<u64> = 30..1_440;
const DAY: Range<u64> = 240..720;
const HOURS_AGO: Range<u64> = 120..180;
const LAST_HOUR: Range<u64> = 10..60;

// Receivers take turns, so a name that is repeated gets a larger share.
const CLIENTS: &[&str] = &["shop", "shop", "wiki", "shop", "shop", "forum", "shop", "staging"];
const CUSTOMERS: &[&str] = &["acme", "bolt", "cork", "dune", "elm"];
/// Each message goes to another person.
const PEOPLE: &[&str] = &[];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    Green,
    Warning,
    Critical,
}

#[derive(Clone, Copy)]
enum Fate {
    Delivered,
    Retrying(&'static str),
    Failed(&'static str),
    Late,
    UnderWay,
}

struct TrafficScenario {
    rng: SeededRng,
    channels: BTreeMap<&'static str, Vec<Message>>,
    /// A statement that sets a hold, a rate or the state of an actor.
    statement: Option<&'static str>,
}

impl TrafficScenario {
    /// A tiny or a larger site that delivered everything until four hours ago.
    fn after_a_good_day(seed: u64) -> Self {
        let mut site = Self { rng: SeededRng::new(seed, 0), channels: BTreeMap::new(), statement: None };
        let count = if seed.is_multiple_of(2) { 5..10 } else { 40..80 };
        site.add("email", PEOPLE, count.clone(), DAY, Fate::Delivered);
        site.add(LOGOUT, CLIENTS, count.clone(), DAY, Fate::Delivered);
        site.add("webhook", CUSTOMERS, count, DAY, Fate::Delivered);
        site
    }

    fn between(&mut self, range: &Range<u64>) -> u64 {
        range.start + self.rng.below(range.end - range.start)
    }

    fn add(&mut self, channel: &'static str, owners: &[&str], count: Range<u64>, period: Range<u64>, fate: Fate) {
        let (status, error) = match fate {
            Fate::Delivered => ("succeeded", ""),
            Fate::Retrying(error) => ("pending", error),
            Fate::Failed(error) => ("failed", error),
            Fate::Late => ("late", ""),
            Fate::UnderWay => ("under_way", ""),
        };
        let mut owners = owners.iter().cycle();
        for _ in 0..self.between(&count) {
            let event = self.rng.next_serial();
            let owner = owners.next().map_or_else(|| format!("person {event}"), ToString::to_string);
            // The database's clock runs. An age just above a multiple of ten minutes passes no threshold for nine minutes.
            let age = self.between(&period) / 10 * 10 * MINUTE + 1 + self.rng.below(MINUTE);
            let message = Message { event, ..Message::new(&owner, age, status, error) };
            self.channels.entry(channel).or_default().push(message);
        }
    }

    /// Adds codes in a simple channel, whose messages have one owner.
    fn codes(&mut self, accounts: &[&str], count: Range<u64>, fate: Fate) {
        self.add("sms", PEOPLE, 5..10, DAY, Fate::Delivered);
        self.lately("sms", accounts, count, fate);
        self.statement = Some("update postrider.deliveries set owner = 'provider' where channel = 'sms'");
    }

    /// Adds the messages of `people` who have replaced theirs every two minutes, and have always met `error`.
    fn replace(&mut self, channel: &'static str, people: &str, error: &'static str) {
        self.channels.entry(channel).or_default().extend(ask_repeatedly(people, error));
        self.statement = Some("update postrider.deliveries set owner = 'provider' where channel = 'sms'");
    }

    /// Makes this a site that has delivered four mails in the last day.
    fn four_mails(&mut self) {
        self.channels.remove("email");
        self.add("email", PEOPLE, 4..5, WHOLE_DAY, Fate::Delivered);
    }

    /// Like [`four_mails`](Self::four_mails). The fifth mail was recorded `age` seconds ago, and has met `error`.
    fn fifth_mail(&mut self, age: u64, status: &'static str, error: &'static str) {
        self.four_mails();
        self.channels.entry("email").or_default().push(Message::new("ada", age, status, error));
    }

    /// The fifth mail still waits at the last verdict of its first six minutes.
    fn fifth_mail_waits(&mut self, error: &'static str) {
        self.fifth_mail(LAST_VERDICT_IN_SIX_MINUTES, "pending", error);
    }

    fn lately(&mut self, channel: &'static str, owners: &[&str], count: Range<u64>, fate: Fate) {
        self.add(channel, owners, count, LAST_HOUR, fate);
    }
}

struct Kind {
    name: &'static str,
    /// Adds what has happened since the good day.
    events: fn(&mut TrafficScenario),
}

impl Kind {
    const fn new(name: &'static str, events: fn(&mut TrafficScenario)) -> Self {
        Self { name, events }
    }

    async fn put_on(&self, stage: &Stage, seed: u64) {
        let mut site = TrafficScenario::after_a_good_day(seed);
        (self.events)(&mut site);
        stage.clear().await;
        for (channel, messages) in &site.channels {
            stage.add(channel, false, messages).await;
        }
        if let Some(statement) = site.statement {
            stage.database.execute(statement).await;
        }
    }
}

/// An operator has nothing to do.
const HEALTHY: &[Kind] = &[
    Kind::new("a busy hour with bounces and full mailboxes", |site| {
        site.lately("email", PEOPLE, 150..200, Fate::Delivered);
        site.lately("email", PEOPLE, 5..15, Fate::Failed("550"));
        site.lately("email", PEOPLE, 1..4, Fate::Retrying("mailbox_full"));
        site.lately(LOGOUT, CLIENTS, 20..40, Fate::Delivered);
    }),
    Kind::new("the night's only mails bounce", |site| site.lately("email", PEOPLE, 1..6, Fate::Failed("550"))),
    Kind::new("the night's only mail was spam, hours ago", |site| {
        site.add("email", PEOPLE, 1..2, HOURS_AGO, Fate::Failed("554 smtp_content"));
    }),
    Kind::new("a newsletter is late at its stated rate", |site| {
        site.lately("announcement", PEOPLE, 20..40, Fate::Delivered);
        site.lately("announcement", PEOPLE, 50..100, Fate::Late);
    }),
    Kind::new("webhooks are late at a customer's rate", |site| {
        site.lately("webhook", &["acme"], 20..40, Fate::Late);
        site.statement =
            Some("insert into postrider.owner_rates (channel, owner, per_second) values ('webhook', 'acme', 1)");
    }),
    Kind::new("a stream is paused, and a client is held", |site| {
        site.lately("ssf_push", &["siem"], 3..20, Fate::Retrying("receiver_paused"));
        site.lately(LOGOUT, &["shop"], 3..20, Fate::Late);
        site.statement = Some(
            "insert into postrider.delivery_holds (channel, owner, held_by) values ('backchannel_logout', 'shop', 'kim')",
        );
    }),
    Kind::new("one customer's endpoint is dead", |site| {
        site.lately("webhook", &["acme"], 3..30, Fate::Retrying("dns"))
    }),
    Kind::new("two of five customers break their endpoints", |site| {
        site.lately("webhook", &["dune"], 2..6, Fate::Retrying("404"));
        site.lately("webhook", &["elm"], 1..6, Fate::Retrying("500"));
    }),
    Kind::new("codes to a mistyped number bounce", |site| site.codes(&["ada"], 3..6, Fate::Failed("invalid_address"))),
    Kind::new("one person keeps trying a mistyped number", |site| {
        site.codes(&["ada"], 30..41, Fate::Failed("invalid_address"))
    }),
    Kind::new("five people mistype their numbers", |site| site.codes(PEOPLE, 5..6, Fate::Failed("invalid_address"))),
    Kind::new("people with full mailboxes replace their resets", |site| {
        site.replace("email", "ada ben eve", "mailbox_full")
    }),
    Kind::new("a claimer restarts once", |site| {
        site.statement = Some(
            r#"update postrider.replicas set actors = '[{"name": "email/claimer", "state": "restarting", "restarts": 1}]'
                where id = 'email'"#,
        );
    }),
    Kind::new("five mails a day: a mistyped address bounces", |site| site.fifth_mail(10 * MINUTE, "failed", "550")),
    Kind::new("five mails a day: a mistyped domain is deferred", |site| site.fifth_mail(20 * MINUTE, "pending", "450")),
    Kind::new("five mails a day: greylisting", |site| site.fifth_mail_waits("451")),
    Kind::new("five mails a day: a minute of 503 is over", |site| {
        site.fifth_mail(10 * MINUTE, "succeeded", "api_unavailable")
    }),
    Kind::new("five mails a day: the spare has taken the mail", |site| site.fifth_mail(10 * MINUTE, "succeeded", "")),
];

const ALL_CODES_BOUNCE: Kind =
    Kind::new("all codes bounce", |site| site.codes(PEOPLE, 10..41, Fate::Failed("invalid_address")));

/// An operator should look, but need not get up for it.
const TROUBLED: &[Kind] = &[
    Kind::new("a staging client is off at night", |site| {
        site.lately(LOGOUT, &["staging"], 3..9, Fate::Retrying("connection"))
    }),
    Kind::new("the same, and it took the last logout", |site| {
        site.add(LOGOUT, &["staging"], 1..3, HOURS_AGO, Fate::Delivered);
        site.lately(LOGOUT, &["staging"], 3..9, Fate::Retrying("connection"));
    }),
    Kind::new("three small clients are off at night", |site| {
        site.lately(LOGOUT, &["staging", "wiki", "forum"], 3..9, Fate::Retrying("connection"));
    }),
    Kind::new("a policy refuses a third of the mail", |site| {
        site.lately("email", PEOPLE, 24..36, Fate::Delivered);
        site.lately("email", PEOPLE, 12..18, Fate::Failed("550"));
    }),
    Kind::new("the same at a tiny site", |site| {
        site.lately("email", PEOPLE, 4..8, Fate::Delivered);
        site.lately("email", PEOPLE, 2..4, Fate::Failed("550"));
    }),
    Kind::new("a provider refuses one person's codes", |site| site.codes(&["ada"], 3..6, Fate::Failed("400"))),
    Kind::new("a provider throttles one person, who replaces codes", |site| site.replace("sms", "ada", "429")),
    ALL_CODES_BOUNCE,
    Kind::new("two people's mails were all refused, hours ago", |site| {
        site.add("email", &["ada", "ben"], 3..7, HOURS_AGO, Fate::Failed("554 smtp_content"));
    }),
    Kind::new("a provider blocks one person's number", |site| site.codes(&["ada"], 3..6, Fate::Failed("403"))),
    Kind::new("five mails a day: one mail is refused", |site| {
        site.fifth_mail(10 * MINUTE, "failed", "554 smtp_content")
    }),
    Kind::new("five mails a day: one mail is too large", |site| site.fifth_mail(10 * MINUTE, "failed", "too_large")),
    Kind::new("five mails a day: 503 for a minute so far", |site| {
        site.fifth_mail(MINUTE, "pending", "api_unavailable")
    }),
    Kind::new("five mails a day: a mail waits at the operator's rate", |site| {
        site.fifth_mail_waits("relay_busy smtp_rate")
    }),
];

/// A channel delivers nothing, or nothing to the receiver that matters most.
const OUTAGES: &[Kind] = &[
    Kind::new("the relay refuses the login", |site| {
        site.lately("email", PEOPLE, 1..9, Fate::Retrying("535 smtp_login"))
    }),
    Kind::new("the relay reads mail and never answers", |site| site.add("email", PEOPLE, 3..9, 10..20, Fate::UnderWay)),
    Kind::new("logouts are late, and none is attempted", |site| site.lately(LOGOUT, &["wiki"], 3..20, Fate::Late)),
    Kind::new("the signing key is missing", |site| site.lately(LOGOUT, &["wiki"], 3..9, Fate::Retrying("signing_key"))),
    Kind::new("the main client is down", |site| site.lately(LOGOUT, &["shop"], 3..20, Fate::Retrying("502"))),
    Kind::new("no network, with webhooks for all customers", |site| {
        site.lately("webhook", CUSTOMERS, 5..30, Fate::Retrying("dns"))
    }),
    Kind::new("no network, with webhooks for two of five", |site| {
        site.lately("webhook", &["dune", "elm"], 3..9, Fate::Retrying("dns"))
    }),
    Kind::new("no network, with logouts for two small clients", |site| {
        site.lately(LOGOUT, &["wiki", "forum"], 3..9, Fate::Retrying("dns"))
    }),
    Kind::new("a firewall rejects the logouts for three small clients", |site| {
        site.lately(LOGOUT, &["staging", "wiki", "forum"], 3..9, Fate::Retrying("connection"))
    }),
    Kind::new("a provider refuses all codes", |site| site.codes(PEOPLE, 3..9, Fate::Failed("400"))),
    Kind::new("a provider refuses the key, and one person asks", |site| {
        site.codes(&["ada"], 3..6, Fate::Retrying("401"))
    }),
    Kind::new("a provider refuses the key, and people replace codes", |site| site.replace("sms", "ada ben eve", "401")),
    Kind::new("the seal key is missing, and people replace resets", |site| {
        site.replace("email", "ada ben eve", "missing_seal_key")
    }),
    Kind::new("a claimer stays down", |site| {
        site.statement = Some(
            r#"update postrider.replicas set actors = '[{"name": "email/claimer", "state": "down", "restarts": 6}]'
                where id = 'email'"#,
        );
    }),
    Kind::new("five mails a day: the SMTP port drops packets", |site| site.fifth_mail_waits("timeout smtp_connect")),
    Kind::new("five mails a day: the API's port drops packets", |site| site.fifth_mail_waits("timeout")),
    Kind::new("five mails a day: the token issuer is down", |site| site.fifth_mail_waits("token_unavailable")),
    Kind::new("five mails a day: the provider answers 503", |site| site.fifth_mail_waits("api_unavailable")),
    Kind::new("five mails a day: the quota is used up", |site| site.fifth_mail_waits("sending_limit")),
    Kind::new("five mails a day: the database refuses writes", |site| {
        site.four_mails();
        site.statement = Some(SILENCE_REPLICAS);
    }),
    Kind::new("five mails a day: a login is refused too late to be heard", |site| {
        site.fifth_mail_waits("timeout smtp_slow_login")
    }),
    Kind::new("five mails a day: the mailbox permission is missing", |site| site.fifth_mail_waits("sender_refused")),
    Kind::new("five mails a day: the replica stays overloaded", |site| site.fifth_mail_waits("replica_overloaded")),
];

async fn verdict(stage: &Stage) -> Level {
    let headline = stage.headline().await;
    match headline.severity {
        Severity::Notice => Level::Green,
        // The headline is critical only for resets and logouts, but the alert is critical in every channel.
        Severity::Warning if !headline.text.contains("Nothing is being delivered in the channel") => Level::Warning,
        _ => Level::Critical,
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn the_scorecard_is_up_to_date() {
    let stage = Stage::new().await;
    let mut rows = Vec::new();
    for (deserved, kinds) in [(Level::Green, HEALTHY), (Level::Warning, TROUBLED), (Level::Critical, OUTAGES)] {
        for kind in kinds {
            let mut verdicts = Vec::new();
            for seed in SEEDS {
                kind.put_on(&stage, seed).await;
                verdicts.push(verdict(&stage).await);
            }
            let mut row = vec![kind.name.to_owned(), format!("{deserved:?}").to_lowercase()];
            for level in [Level::Green, Level::Warning, Level::Critical] {
                row.push(verdicts.iter().filter(|verdict| **verdict == level).count().to_string());
            }
            row.push(verdicts.iter().filter(|verdict| **verdict > deserved).count().to_string());
            row.push(verdicts.iter().filter(|verdict| **verdict < deserved).count().to_string());
            rows.push(row);
        }
    }
    check_table("The verdict", &["world", "deserves", "green", "warning", "critical", "false alarms", "missed"], &rows);
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn no_healthy_scenario_raises_an_alert() {
    let stage = Stage::new().await;
    let mut tests = Vec::new();
    for kind in HEALTHY {
        // One tiny and one larger site, because promtool is slow.
        for seed in SEEDS.take(2) {
            kind.put_on(&stage, seed).await;
            let gauges = stage.gauges().await + "postrider_build_info 1";
            tests.push(alert_test(&format!("{}, seed {seed}", kind.name), &gauges, "warning|critical", false));
        }
    }
    run_alert_tests(&tests);
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn codes_that_all_bounce_raise_a_warning() {
    let stage = Stage::new().await;
    ALL_CODES_BOUNCE.put_on(&stage, 0).await;
    let gauges = stage.gauges().await + "postrider_build_info 1";
    run_alert_tests(&[
        alert_test("warns", &gauges, "warning", true),
        alert_test("wakes nobody", &gauges, "critical", false),
    ]);
}
