//! The table refuses each update that would break a rule of the deliveries, whichever column it changes.

use postrider_actors::laws::{Harness, wishes};
use sqlx::AssertSqlSafe;

use crate::queue::harness::postgres;

const CLAIMED: &str = "claim_token = gen_random_uuid()";
const ORDERED: &str = "ordering_key = 'key', ordinal = 1";

/// The rule, an update that is allowed, and one after it that is not.
const CASES: [(&str, &[&str], &str); 14] = [
    ("status", &["status = 'failed'"], "status = 'lost'"),
    ("claimed_are_claimable", &["status = 'failed'"], CLAIMED),
    ("claimed_are_claimable", &[CLAIMED], "status = 'succeeded'"),
    ("claimed_are_claimable", &[CLAIMED, "parked = true"], "claimable = false"),
    ("claimed_are_claimable", &[CLAIMED, ORDERED, "claimable = false"], "parked = true"),
    ("unordered_are_claimable", &["parked = false"], "claimable = false"),
    ("unordered_are_claimable", &["parked = true", "claimable = false"], "parked = false"),
    ("unordered_are_claimable", &[ORDERED, "claimable = false"], "ordering_key = null, ordinal = null"),
    ("ordered_have_ordinals", &[ORDERED], "ordinal = null"),
    ("ordered_have_ordinals", &[ORDERED], "ordering_key = null"),
    ("attempts", &["attempt = 2", "attempts_at_retry = 2"], "attempt = 1"),
    ("attempts", &["attempt = 2"], "attempts_at_retry = 3"),
    ("attempts", &["attempt = 2"], "attempts_at_retry = -1"),
    ("error_is_a_kind", &["last_error = '503'"], "last_error = 'no mailbox ada@example.com'"),
];

#[tokio::test]
async fn an_update_that_breaks_a_rule_is_refused_by_its_name() {
    let postgres = postgres().await;
    postgres.record(wishes(1, None)).await;
    let update = |change: &str| sqlx::query(AssertSqlSafe(format!("update postrider.deliveries set {change}")));
    for (rule, allowed, refused) in CASES {
        let mut transaction = postgres.database.pool().begin().await.unwrap();
        update(&allowed.join(", ")).execute(&mut *transaction).await.expect(rule);
        let error = update(refused).execute(&mut *transaction).await.expect_err(refused);
        let error = error.as_database_error().unwrap();
        assert!(error.is_check_violation(), "{refused}: {error}");
        assert_eq!(error.constraint(), Some(format!("deliveries_{rule}").as_str()), "{refused}");
        transaction.rollback().await.unwrap();
    }
}
