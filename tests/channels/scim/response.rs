//! The rows of tests/data/http_outcomes.csv about provisioning.

use std::time::Duration;

use postrider_actors::Outcome;

use crate::scim::played::{NOTHING_FOUND, Played};
use support::outbound::{Row, header_lines, rows};

/// The outcome of a row's attempt. The row's status answers every request except look-ups.
async fn outcome(played: &Played, row: &Row) -> Outcome {
    let lines = header_lines(row).into_iter().map(|line| format!("\r\n{line}")).collect::<String>();
    let answer: &'static str = format!("{} Whatever{lines}", row["status"]).leak();
    let answers = [("GET /v2/Users?", "200 OK", NOTHING_FOUND), ("", answer, r#"{"id":"u7"}"#)];
    played.answer(&answers);
    played.attempt().await
}

#[tokio::test]
async fn every_scim_http_vector_has_its_expected_outcome() {
    let rows: Vec<Row> =
        rows("http_outcomes.csv").into_iter().filter(|row| row["channel"].starts_with("scim")).collect();
    assert!(rows.len() >= 15, "{}", rows.len());
    let new = Played::new(&[]).await;
    let linked = Played::new(&[]).await.linked("u7", None, true).await;
    let purged = Played::new(&[]).await.linked("u7", None, true).await;
    purged.world.purge(purged.ada).await;
    let mut wrong = Vec::new();
    for row in rows {
        let played = match &*row["channel"] {
            "scim_create" => &new,
            "scim_update" => &linked,
            "scim_delete" => &purged,
            other => panic!("no such request: {other}"),
        };
        let outcome = outcome(played, &row).await;
        let is_right = match outcome {
            Outcome::Succeeded => row["outcome"] == "succeeded",
            Outcome::Failed { .. } => row["outcome"] == "failed",
            Outcome::Retry { not_before, .. } => {
                let least = Duration::from_secs(row["delay_min_s"].parse().unwrap_or_default());
                row["outcome"] == "retry" && not_before.unwrap_or_default() == least
            }
            Outcome::Deferred { .. } | Outcome::Cancelled { .. } => false,
        };
        if !is_right {
            wrong.push(format!("{}: {outcome:?}, expected {} ({})", row["id"], row["outcome"], row["rule"]));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}
