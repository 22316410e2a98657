//! The views of a large queue share one report, but none is older than an action.

use support::eventually;
use support::program::TIMEOUT;

use super::Page;
use super::served::send;

const VIEWS: [&str; 3] = ["/admin", "/admin/channels/webhook", "/api/v1/summary"];

struct LargeQueue {
    page: Page,
    bearer: String,
}

impl LargeQueue {
    async fn start() -> Self {
        let page = Page::start().await;
        page.sql(&format!(
            "insert into postrider.deliveries (id, event_id, channel, owner, destination, payload, status)
             select postrider.new_id(), gen_random_uuid(), 'webhook', 'healthy', repeat('d', 1500), '{{}}', 'succeeded'
               from generate_series(1, 2000);
             insert into postrider.webhook_endpoints (id, owner, url, event_types)
             values (gen_random_uuid(), 'shop', '{}', '{{*}}')",
            page.receiving.uri()
        ))
        .await;
        let bearer = format!("Bearer {}", page.run(&["tokens", "add", "monitor"]).await.ok().trim());
        Self { page, bearer }
    }

    /// Whether the view reports exactly `count` failures of the shop.
    async fn reports(&self, view: &str, count: u32) -> bool {
        let headers = [("Cookie", self.page.cookie.as_str()), ("Authorization", &self.bearer)];
        let (status, _, text) = send(&self.page.serve, &format!("GET {view}"), &headers, "").await;
        assert_eq!(status, 200, "{view}: {text}");
        text.contains(&format!("\"{count} failed")) || text.contains(&format!("\"deliveries\":{count},"))
    }

    /// Adds failures, which are no actions, until the view misses one. Returns the count that it still reports.
    async fn outdate(&self, view: &str) -> u32 {
        let mut count = 17;
        self.page.trouble("shop", count, "410", Some("1 minute")).await;
        eventually(TIMEOUT, "two requests share a report", async || {
            if !self.reports(view, count).await {
                return false;
            }
            self.page.trouble("shop", 1, "410", Some("1 minute")).await;
            count += 1;
            self.reports(view, count - 1).await
        })
        .await;
        count - 1
    }
}

#[tokio::test]
async fn a_shared_report_ends_at_once_with_an_action_of_another_process() {
    let queue = LargeQueue::start().await;
    for view in VIEWS {
        let count = queue.outdate(view).await;
        queue.page.run(&["deliveries", "cancel", "--status", "failed", "--yes"]).await.ok();
        assert!(!queue.reports(view, count).await, "{view}");
    }
}

#[tokio::test]
async fn a_shared_report_ends_with_an_action_that_commits_after_a_later_one() {
    let queue = LargeQueue::start().await;
    let count = queue.outdate("/admin").await;
    queue
        .page
        .sql(
            "insert into postrider.events (id, kind, payload, is_act, recorded_at)
             values (postrider.new_id(), 'owner_held', '{\"by\": \"olga\"}', true, now() - interval '1 hour')",
        )
        .await;
    assert!(queue.reports("/admin", count + 1).await);
}

#[tokio::test]
async fn a_shared_report_ends_by_its_age() {
    let queue = LargeQueue::start().await;
    let count = queue.outdate("/admin").await;
    eventually(TIMEOUT, "the report is new", async || queue.reports("/admin", count + 1).await).await;
}
