//! Checks that plans which were made for a small table still read few rows when the table is large.

use std::num::NonZeroU32;

use postrider::Limits;
use postrider::queue::PgQueue;
use postrider_actors::laws::channel;
use postrider_actors::{Queue, Search, Verdict};

use crate::queue::by_hand::{HANDOVER, LEASE, delivery, ordered};
use crate::queue::harness::{Postgres, postgres};
use crate::queue::query_plans::{explained, fill, nodes};
use support::sized;

/// Runs every statement whose plan is kept: claims with and without lanes, and recordings with and without order.
async fn work(postgres: &Postgres, queue: &PgQueue, key: &str) {
    postgres.ask("laws", vec![ordered(key); 3]).await;
    postgres.ask("laws", vec![delivery("owner", "subject"); 301]).await;
    for search in [Search::All, Search::Ahead, Search::Ahead, Search::Ahead] {
        for lease in queue.claim(&channel().name, 10.try_into().unwrap(), LEASE, search).await.unwrap() {
            let mut ended = lease.ended(Verdict::Succeeded);
            ended.ordered = search == Search::All;
            queue.record(&channel(), &[ended], HANDOVER).await.unwrap();
        }
    }
}

#[tokio::test]
async fn plans_of_a_small_table_read_few_rows_of_a_large_one() {
    for statistics in ["select", "vacuum analyze"] {
        let postgres = postgres().await;
        // New statistics would replace the plans.
        for statement in ["alter table postrider.deliveries set (autovacuum_enabled = off)", statistics] {
            sqlx::raw_sql(statement).execute(postgres.database.pool()).await.unwrap();
        }
        let large = explained(postgres);
        let limits = Limits { owner_in_flight: NonZeroU32::new(4), ..Limits::default() };
        let queue = large.queue.clone().with_limits(vec![(channel(), limits)]);
        work(&large.postgres, &queue, "early").await;
        fill(&large.postgres).await;
        large.plans.take();
        work(&large.postgres, &queue, "late").await;

        let mut judged = 0;
        for plan in large.plans.take() {
            for node in nodes(&plan["Plan"]).into_iter().filter(|node| node["Relation Name"] == "deliveries") {
                // Only a node with a filter has this count.
                let removed = node["Rows Removed by Filter"].as_f64().unwrap_or_default();
                let read = (node["Actual Rows"].as_f64().unwrap() + removed) * node["Actual Loops"].as_f64().unwrap();
                judged += usize::from(read > 0.0);
                assert!(read == 0.0 || node["Index Name"] != "deliveries_by_status", "it has the id last: {plan:#}");
                // The due index has 1,500 leased deliveries of the channel. Any wrong way leads over 15,000 or more.
                // The small size has a fifth of each.
                assert!(read <= sized(1_300.0, 2_500.0), "after {statistics}: {node:#} in {}", plan["Query Text"]);
            }
        }
        assert!(judged > 0, "no plan has read a delivery");
    }
}
