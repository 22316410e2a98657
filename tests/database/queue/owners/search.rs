//! The search for the owners that have due deliveries.

use std::num::NonZeroU32;

use postrider::Limits;
use postrider_actors::laws::channel;
use postrider_actors::{Queue, Search};

use crate::queue::by_hand::LEASE;
use crate::queue::harness::postgres;
use crate::queue::query_plans::explained;

#[tokio::test]
async fn a_search_leaves_out_the_owners_lanes_until_it_discovers_one_and_is_then_repeated() {
    let explained = explained(postgres().await);
    // With a limit, the owners take turns.
    let limits = Limits { owner_in_flight: NonZeroU32::new(4), ..Limits::default() };
    let queue = explained.queue.clone().with_limits(vec![(channel(), limits)]);
    // For each search of one claim, whether its plan has subqueries for each owner.
    let searches = async || -> Vec<bool> {
        queue.claim(&channel().name, 1.try_into().unwrap(), LEASE, Search::All).await.unwrap();
        let mut plans = explained.plans.take();
        plans.retain(|plan| plan["Query Text"].as_str().unwrap().starts_with("-- Finds the owners"));
        plans.iter().map(|plan| plan["Plan"].to_string().contains("SubPlan")).collect()
    };
    assert_eq!(searches().await, [false]);

    let rate = "insert into postrider.owner_rates (channel, owner, per_second) values ('laws', 'paced', 100)";
    sqlx::raw_sql(rate).execute(explained.postgres.database.pool()).await.unwrap();
    assert_eq!(searches().await, [false, true]);
    assert_eq!(searches().await, [true]);
}
