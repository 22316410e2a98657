//! People who get no code ask again, and each new message cancels the one that has met the fault.

use postrider::internal::diagnosis::read_status;

use super::{MINUTE, Message, Stage, each};

/// Each of `people` asked 8, 6, 4 and 2 minutes ago. Each message met `error`, and got `status` two minutes later.
fn earlier_requests(people: &str, status: &'static str, error: &'static str) -> Vec<Message> {
    let all = [8, 6, 4, 2].into_iter().flat_map(|minutes| each(people, minutes, status, error));
    all.map(|one| Message { ended: one.recorded - 2 * MINUTE, ..one }).collect()
}

/// Four replaced messages for each of `people`, and a new one that has met the same `error`.
pub(super) fn ask_repeatedly(people: &str, error: &'static str) -> Vec<Message> {
    [earlier_requests(people, "superseded", error), each(people, 0, "pending", error)].concat()
}

async fn is_down_after_a_good_day(stage: &Stage, channel: &str, messages: Vec<Message>) -> bool {
    stage.set(channel, false, &[each("z", 120, "succeeded", ""), messages].concat()).await;
    stage.database.execute("update postrider.deliveries set owner = 'provider' where channel = 'sms'").await;
    is_down_now(stage, channel).await
}

async fn is_down_now(stage: &Stage, channel: &str) -> bool {
    stage.gauges().await.contains(&format!("postrider_channel_down{{channel=\"{channel}\"}} 1"))
}

#[tokio::test]
async fn replacing_hides_no_outage() {
    let stage = Stage::new().await;
    let mut missed = Vec::new();
    for (channel, people, earlier, error) in [
        ("sms", "a b c", "superseded", "401"),
        ("sms", "a", "superseded", "timeout"),
        ("email", "a", "superseded", "535 smtp_login"),
        ("email", "a b c", "superseded", "missing_seal_key"),
        ("email", "a b c", "recovery_ended", "database"),
    ] {
        // A gap before the new message's first outcome would restart the alert's three minutes.
        for (newest, its_error) in [("pending", error), ("under_way", ""), ("late", "")] {
            let messages = [earlier_requests(people, earlier, error), each(people, 0, newest, its_error)].concat();
            if !is_down_after_a_good_day(&stage, channel, messages).await {
                missed.push(format!("{channel}, {error}, {newest}"));
            }
        }
    }
    assert!(missed.is_empty(), "{missed:#?}");
}

#[tokio::test]
async fn replacing_hides_no_relay_that_never_answers() {
    let stage = Stage::new().await;
    let messages = [earlier_requests("a b c", "superseded", ""), each("a b c", 0, "under_way", "")].concat();
    for change in ["attempt = 0", "status_since = ready_at + '1 s'"] {
        assert!(is_down_after_a_good_day(&stage, "email", messages.clone()).await);
        stage.database.execute(&format!("update postrider.deliveries set {change} where status = 'cancelled'")).await;
        assert!(!is_down_now(&stage, "email").await, "{change}");
    }
}

#[tokio::test]
async fn replaced_messages_show_no_outage_that_is_over_or_personal() {
    let stage = Stage::new().await;
    for (what, channel, error, newest) in [
        ("a code has arrived", "sms", "401", [each("a", 0, "pending", "401"), each("b", 1, "succeeded", "")].concat()),
        ("the last code is cancelled", "sms", "401", each("a", 0, "cancelled", "401")),
        ("the provider is back, and the number is wrong", "sms", "503", each("a", 0, "failed", "invalid_address")),
        ("one person is throttled", "sms", "429", each("a", 0, "pending", "429")),
        ("the relay is back, and greylists", "email", "535 smtp_login", each("a", 0, "pending", "450")),
        ("a full sync has replaced the changes", "scim", "secret", each("a", 0, "under_way", "")),
    ] {
        let messages = [earlier_requests("a", "superseded", error), newest].concat();
        assert!(!is_down_after_a_good_day(&stage, channel, messages).await, "{what}");
    }
}

#[tokio::test]
async fn replaced_messages_show_no_outage_during_a_hold_or_after_an_ordinary_deferral() {
    let stage = Stage::new().await;
    for statement in [
        "insert into postrider.delivery_holds (channel, owner, held_by) values ('sms', 'provider', 'kim')",
        "update postrider.deliveries set attempt = 0, history = array[replace(history[1], 'retried', 'deferred')]
          where status = 'cancelled'",
    ] {
        assert!(is_down_after_a_good_day(&stage, "sms", ask_repeatedly("a b c", "401")).await);
        stage.database.execute(statement).await;
        assert!(!is_down_now(&stage, "sms").await, "{statement}");
    }
}

#[tokio::test]
async fn the_trouble_began_with_the_first_replaced_message_but_only_waiting_ones_are_counted() {
    let stage = Stage::new().await;
    assert!(is_down_after_a_good_day(&stage, "sms", ask_repeatedly("a b c", "401")).await);
    let status = read_status(&mut stage.database.connect().await, None, None).await.unwrap();
    let reason = &status.incidents[0].reasons[0];
    let (_, began) = reason.labelled_time();
    assert_eq!((reason.problem.since - began).num_minutes(), 8);
    assert_eq!(reason.problem.deliveries, 3);
}
