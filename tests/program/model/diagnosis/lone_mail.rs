//! The night's only mail meets a fault. A short fault must raise no critical alarm, and a lasting one must raise it
//! within six minutes.
//!
//! The attempts are simulated, with the default backoff. The verdict on a waiting mail is read from a staged queue.

use std::time::Duration;

use postrider::internal::diagnosis::{Severity, max_backoff_before_stall};
use postrider_actors::Backoff;

use super::{HOUR, LAST_VERDICT_IN_SIX_MINUTES, MINUTE, Message, Stage};
use support::SeededRng;
use support::scorecard::check_table;

const MAILS: u32 = 1_000;
const SECONDS_BETWEEN_VERDICTS: usize = 30;
/// A due retry waits for the claimer's next poll.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const LASTING_FAULT_MINUTES: u64 = 60;

struct Fault {
    name: &'static str,
    error: &'static str,
    /// The time until an attempt fails.
    attempt_takes: Duration,
}

const FAULTS: [Fault; 2] = [
    Fault { name: "503", error: "api_unavailable", attempt_takes: Duration::from_millis(100) },
    Fault { name: "dropped packets", error: "timeout smtp_connect", attempt_takes: Duration::from_secs(10) },
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Rule {
    Postrider,
    Plain,
}

struct Journey {
    delivered_after: Duration,
    tries: u32,
}

impl Fault {
    /// Follows a mail that is recorded just when the fault begins.
    fn journey(&self, minutes: u64, rule: Rule, seed: u32) -> Journey {
        let backoff = Backoff::default();
        let mut rng = SeededRng::new(seed.into(), 0);
        let mut now = Duration::ZERO;
        let mut tries = 1;

        while now < Duration::from_secs(minutes * MINUTE) {
            now += self.attempt_takes;
            let drawn = backoff.wait(tries, rng.below(1_000_000) as f64 / 1e6);
            let longest = max_backoff_before_stall(backoff, now).filter(|_| rule == Rule::Postrider);
            now += drawn.min(longest.unwrap_or(Duration::MAX)) + POLL_INTERVAL;
            tries += 1;
        }
        Journey { delivered_after: now, tries }
    }

    fn journeys(&self, minutes: u64, rule: Rule) -> Vec<Journey> {
        (0..MAILS).map(|seed| self.journey(minutes, rule, seed)).collect()
    }

    /// The age of a waiting mail at the first critical verdict, if there is one in its first six minutes.
    async fn first_alarm(&self, stage: &Stage) -> Option<Duration> {
        for age in (0..=LAST_VERDICT_IN_SIX_MINUTES).step_by(SECONDS_BETWEEN_VERDICTS) {
            let messages =
                [Message::new("ben", 2 * HOUR, "succeeded", ""), Message::new("ada", age, "pending", self.error)];
            stage.set("email", false, &messages).await;
            if stage.headline().await.severity == Severity::Critical {
                return Some(Duration::from_secs(age));
            }
        }
        None
    }
}

fn count_alarms(journeys: &[Journey], first_alarm: Option<Duration>) -> usize {
    journeys.iter().filter(|journey| first_alarm.is_some_and(|age| journey.delivered_after > age)).count()
}

/// The figures of one rule, in the order of the table's columns.
fn score(journeys: &[Journey], first_alarm: Option<Duration>) -> [String; 4] {
    let times = journeys.iter().map(|journey| journey.delivered_after);
    let mean = times.clone().sum::<Duration>() / MAILS;
    let worst = times.max().unwrap();
    let tries: u32 = journeys.iter().map(|journey| journey.tries).sum();
    [
        count_alarms(journeys, first_alarm).to_string(),
        mean.as_secs().to_string(),
        worst.as_secs().to_string(),
        tries.to_string(),
    ]
}

#[tokio::test]
async fn a_lone_mail_raises_the_alarm_for_a_lasting_fault_but_not_for_one_of_four_minutes() {
    let stage = Stage::new().await;
    for fault in FAULTS {
        let first_alarm = fault.first_alarm(&stage).await;
        let alarms = |minutes| count_alarms(&fault.journeys(minutes, Rule::Postrider), first_alarm);
        assert_eq!([1, 2, 3, 4, LASTING_FAULT_MINUTES].map(alarms), [0, 0, 0, 0, MAILS as usize], "{}", fault.name);
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn the_scorecard_is_up_to_date() {
    let stage = Stage::new().await;
    let mut rows = Vec::new();
    for fault in FAULTS {
        let first_alarm = fault.first_alarm(&stage).await;
        for minutes in [1, 2, 3, 4, 5, 10, LASTING_FAULT_MINUTES] {
            let ours = score(&fault.journeys(minutes, Rule::Postrider), first_alarm);
            let plain = score(&fault.journeys(minutes, Rule::Plain), first_alarm);
            let mut row = vec![format!("{minutes} min of {}", fault.name)];
            row.extend(ours.iter().zip(&plain).map(|(ours, plain)| format!("{ours} ({plain})")));
            rows.push(row);
        }
    }
    check_table("A lone mail", &["world", "critical", "urgent, mean", "urgent, worst", "tries"], &rows);
}
