//! The search for the owners that have due deliveries.

use std::num::NonZeroU32;

use postrider::Limits;
use postrider_actors::laws::channel;
use postrider_actors::{Queue, Search};

use crate::queue::by_hand::LEASE;
use crate::queue::harness::postgres;
use crate::queue::query_plans::{explained, nodes};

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

#[tokio::test]
async fn a_sweep_finds_a_hidden_owner_without_visiting_each_owner_of_a_reminder() {
    let explained = explained(postgres().await);
    let record = "
        insert into postrider.channels (name, max_age, errors, declared_at) values ('laws', '1 day', '{}', now());
        select postrider.enqueue('laws', 'owner ' || n, 'home', '1', delay => '30 days') from generate_series(1, 400) n;
        select postrider.enqueue('laws', 'the hidden one', 'home', '1');
        select postrider.enqueue('laws', 'a held one', 'home', '1') from generate_series(1, 300);
        insert into postrider.delivery_holds (channel, owner, kind, held_by) values ('laws', 'a held one', 'automatic', 'postrider')";
    sqlx::raw_sql(record).execute(explained.postgres.database.pool()).await.unwrap();

    let leases = explained.queue.claim(&channel().name, 8.try_into().unwrap(), LEASE, Search::All).await.unwrap();
    assert!(leases.iter().any(|lease| lease.delivery.owner == "the hidden one"), "{leases:?}");

    let plans = explained.plans.take();
    let sweep = plans.iter().find(|plan| plan["Query Text"].as_str().unwrap().contains("with recursive step")).unwrap();
    let mut scans = nodes(&sweep["Plan"]);
    scans.retain(|node| node["Relation Name"] == "deliveries");
    assert_eq!(scans.len(), 2, "{sweep:#}");
    for scan in scans {
        assert_eq!(scan["Index Name"], "deliveries_ready");
        assert!(scan["Actual Loops"].as_u64().unwrap() < 60, "{scan:#}");
        assert_eq!(scan["Rows Removed by Filter"].as_u64().unwrap_or(0), 0, "the index skips reminders: {scan:#}");
    }
}
