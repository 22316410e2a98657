//! Commands name customers, and their tables fit a terminal of 80 columns.

use std::process::Stdio;

use tokio::process::Command;

use support::TestDatabase;
use support::program::{ProgramOutput, run, run_command};
use support::relay::Relay;

const URL: &str = "https://hooks.acme.example/integrations/postrider/events/incoming/from/production?token=s3cret";

struct Desk(TestDatabase);

impl Desk {
    async fn new() -> Self {
        Self(support::granted_database().await)
    }

    async fn piped(&self, words: &[&str]) -> ProgramOutput {
        run(&[words, &["--database-url", &self.0.url()]].concat()).await
    }

    /// The output on a terminal of 80 columns. No line of it may wrap.
    async fn on_a_terminal(&self, line: &str) -> String {
        let line = format!("stty cols 80 rows 24; '{}' {line}", env!("CARGO_BIN_EXE_postrider"));
        let mut terminal = Command::new("script");
        terminal.args(["--quiet", "--return", "--command", &line, "/dev/null"]).stdin(Stdio::null());
        terminal.env_clear().envs([("PATH", "/usr/bin:/bin"), ("DATABASE_URL", &self.0.url())]);
        let shown = run_command(terminal).await.ok();
        assert!(shown.lines().all(|line| line.chars().count() <= 80), "{shown}");
        shown
    }

    async fn add(&self, customer: &str, description: &str) -> String {
        // An event type of its own keeps it from being a twin.
        let own_type = self.0.scalar::<String>("select 'type' || count(*) from postrider.webhook_endpoints").await;
        let words = ["webhooks", "add", "--customer", customer, "--description", description, "--url", URL];
        self.piped(&[&words[..], &["--event", "*", "--event", &own_type]].concat()).await.ok().trim().to_owned()
    }

    /// Records one webhook for the customer `acme`, and returns its id.
    async fn record(&self) -> String {
        self.0.scalar::<String>("select postrider.send_webhook('acme', 'invoice.paid', '{}')::text").await;
        self.0.scalar::<String>("select id::text from postrider.deliveries").await
    }
}

#[tokio::test]
async fn a_terminal_gets_the_customers_name_and_a_pipe_keeps_the_id_in_its_place() {
    let desk = Desk::new().await;
    let (endpoint, id) = (desk.add("acme", "").await, desk.record().await);
    desk.piped(&["webhooks", "hold", "acme", "--by", "the-operator-of-the-night-shift"]).await.ok();
    for line in ["list", "held", "owners --channel webhook"] {
        let line = format!("deliveries {line}");
        let shown = desk.on_a_terminal(&line).await;
        assert!(shown.split_whitespace().any(|word| word == "acme") && !shown.contains(&endpoint), "{shown}");
        let piped = desk.piped(&Vec::from_iter(line.split(' '))).await.ok();
        let (headings, row) = piped.split_once('\n').unwrap();
        let cell = |heading| row[headings.find(heading).unwrap()..].split_whitespace().next().unwrap();
        assert_eq!([cell("OWNER"), cell("NAME")], [&endpoint, "acme"], "{piped}");
    }
    assert!(desk.on_a_terminal("deliveries list").await.contains(&format!("{id}  held")));
    assert!(desk.piped(&["deliveries", "list"]).await.ok().contains(URL));
    let shown = desk.on_a_terminal("webhooks list").await;
    assert!(shown.contains(&format!("{endpoint}  acme")) && shown.contains("https://hooks.acme.example/"), "{shown}");

    // `--owner acme` would now mean both endpoints.
    let other = desk.add("acme", "shop").await;
    for line in ["deliveries list", "deliveries held"] {
        assert!(desk.on_a_terminal(line).await.contains(&endpoint), "{line}");
    }
    for id in [&endpoint, &other] {
        desk.piped(&["webhooks", "remove", id]).await.ok();
    }
    assert!(desk.on_a_terminal("deliveries list").await.contains(" acme (removed)"));
}

#[tokio::test]
async fn the_list_of_tokens_fits_a_terminal() {
    let desk = Desk::new().await;
    desk.piped(&["tokens", "add", "the-backend-in-production", "--allow", "events,mail,tokens"]).await.ok();
    desk.piped(&["tokens", "add", "portal", "--customer", "acme-incorporated", "--expires-in", "9d"]).await.ok();
    let shown = desk.on_a_terminal("tokens list").await;
    for whole in ["the-backend-in-production", "acme-incorporated", "read, write, events, mail, tokens"] {
        assert!(shown.contains(whole), "{shown}");
    }
}

#[tokio::test]
async fn show_gives_the_reason_and_the_next_step_that_the_json_has() {
    let desk = Desk::new().await;
    let (_, id) = (desk.add("acme", "").await, desk.record().await);
    desk.0.scalar::<String>(
        "update postrider.deliveries
            set status = 'failed', attempt = 1, last_error = 'refused_destination', destination = 'https://acme.example/'
         returning status",
    )
    .await;
    let reason = &desk.piped(&["deliveries", "list", "--json"]).await.json()[0]["reason"];
    let shown = desk.on_a_terminal(&format!("deliveries show {id}")).await;
    let shown = Vec::from_iter(shown.split_whitespace()).join(" ");
    for (label, field) in [("reason", "sentence"), ("next", "next_step")] {
        assert!(shown.contains(&format!("{label} {}", reason[field].as_str().unwrap())), "{shown}");
    }
    assert!(shown.contains("customer acme"), "{shown}");
    assert!(desk.on_a_terminal("deliveries list").await.contains("failed  refused_destination"));
}

#[tokio::test]
async fn a_name_that_means_several_endpoints_lists_them_and_changes_nothing() {
    let desk = Desk::new().await;
    let (billing, shop) = (desk.add("acme", "billing").await, desk.add("acme", "shop").await);
    let list = async || desk.piped(&["webhooks", "list", "--json"]).await.json();
    let before = list().await;
    for verb in [&["hold"][..], &["remove"], &["test"], &["set", "--ordered"], &["replay", "--since=1h"]] {
        let words = ["acme means 2 endpoints", &billing, &shop, "acme (shop)", "pass the id of one of them"];
        let refused = desk.piped(&[&["webhooks"], verb, &["acme"]].concat()).await.failed(2, &words);
        assert!(!refused.stderr.contains("s3cret"), "{refused:?}");
    }
    assert_eq!(list().await, before);

    let held = desk.piped(&["webhooks", "hold", "acme (shop)"]).await;
    assert!(held.stderr.contains("webhooks release 'acme (shop)'"), "{held:?}");
    let holds = desk.piped(&["deliveries", "held", "--json"]).await.json();
    assert!(matches!(&holds.as_array().unwrap()[..], [only] if only["owner"] == shop), "{holds}");
}

#[tokio::test]
async fn endpoints_with_the_same_name_keep_their_ids_on_a_terminal() {
    let desk = Desk::new().await;
    let ids = [desk.add("acme", "").await, desk.add("acme", "").await];
    for id in &ids {
        let held = desk.piped(&["webhooks", "hold", id]).await;
        assert!(held.stderr.contains(&format!("webhooks release {id}")), "{held:?}");
    }
    let shown = desk.on_a_terminal("deliveries held").await;
    assert!(ids.iter().all(|id| shown.contains(id)) && shown.contains("acme"), "{shown}");
    desk.piped(&["webhooks", "set", &ids[1], "--description", "shop"]).await.ok();
    let shown = desk.on_a_terminal("deliveries held").await;
    assert!(shown.contains(&ids[0]) && shown.contains("acme (shop)") && !shown.contains(&ids[1]), "{shown}");
}

/// Adds `count` endpoints with names of their own, of the customer that the SQL `customer` gives for the number `n`.
/// Each has one waiting webhook.
async fn add_endpoints(database: &TestDatabase, customer: &str, count: usize) {
    let add = format!(
        "insert into postrider.webhook_endpoints (id, owner, description, url, event_types)
         select gen_random_uuid(), {customer}, 'shop ' || n, '{URL}', '{{*}}' from generate_series(1, {count}) n;
         select postrider.send_webhook(owner, 'invoice.paid', '{{}}') from postrider.webhook_endpoints group by owner"
    );
    database.execute(&add).await;
}

/// The round trips of a command on a terminal.
async fn count_exchanges(database: &TestDatabase, line: &str) -> usize {
    let relay = Relay::start(&database.options()).await;
    let line = format!("'{}' {line}", env!("CARGO_BIN_EXE_postrider"));
    let mut terminal = Command::new("script");
    terminal.args(["--quiet", "--return", "--command", &format!("stty cols 200; {line}"), "/dev/null"]);
    terminal.stdin(Stdio::null()).env_clear().envs([("PATH", "/usr/bin:/bin"), ("DATABASE_URL", &relay.url())]);
    run_command(terminal).await.ok();
    relay.exchanges()
}

#[tokio::test]
async fn no_command_asks_for_names_or_holds_endpoint_by_endpoint() {
    const AUTOMATIC_HOLDS: &str = "insert into postrider.delivery_holds (channel, owner, kind, held_by)
                                   select 'webhook', id::text, 'automatic', 'postrider' from postrider.webhook_endpoints";
    const LINES: [&str; 8] = [
        "summary",
        "list",
        "list --channel webhook --owner acme",
        "held",
        "owners --channel webhook",
        "release --channel webhook --owner acme --by ida",
        "hold --channel webhook --owner acme --by ida",
        "release --channel webhook --owner acme --by ida",
    ];

    let mut counts = Vec::new();
    for endpoints in [2, 30] {
        let database = support::database().await;
        add_endpoints(&database, "'acme'", endpoints).await;
        database.execute(AUTOMATIC_HOLDS).await;

        let mut of_size = Vec::new();
        for line in LINES {
            of_size.push((line, count_exchanges(&database, &format!("deliveries {line}")).await));
        }
        counts.push(of_size);
        assert_eq!(database.scalar::<i64>("select count(*) from postrider.delivery_holds").await, 0);
    }
    for ((line, few), (_, many)) in counts[0].iter().zip(&counts[1]) {
        assert!(*many < few + 10, "{line}: {few} and {many} exchanges");
    }
}

#[tokio::test]
async fn the_summary_has_one_block_for_a_held_customer_whose_endpoints_displace_no_other_hold() {
    let desk = Desk::new().await;
    add_endpoints(&desk.0, "case when n = 1 then 'bolt' else 'acme' end", 601).await;
    desk.piped(&["webhooks", "hold", "bolt"]).await.ok();
    desk.piped(&["deliveries", "hold", "--channel", "webhook", "--owner", "acme"]).await.ok();

    let summary = desk.piped(&["deliveries", "summary"]).await.ok();
    let blocks = Vec::from_iter(summary.split("\n\n").filter(|block| block.starts_with("webhook: customer ")));
    let [acme, bolt] = blocks[..] else { panic!("{summary}") };
    assert!(acme.contains("600 webhooks are waiting") && acme.contains("release --channel webhook --owner acme "));
    assert!(bolt.contains("--owner 'bolt (shop 1)'"), "{bolt}");

    let last = "insert into postrider.webhook_endpoints (id, owner, url, event_types)
                select 'ffffffff-ffff-4fff-bfff-ffffffffffff', 'cargo', url, event_types
                  from postrider.webhook_endpoints limit 1";
    desk.0.execute(last).await;
    desk.piped(&["deliveries", "hold", "--channel", "webhook", "--owner", "cargo"]).await.ok();
    let summary = desk.piped(&["deliveries", "summary"]).await.ok();
    assert!(summary.contains("release --channel webhook --owner cargo "), "{summary}");

    // Scripts still get the ids of endpoints.
    let problems = desk.piped(&["deliveries", "summary", "--json"]).await.json();
    assert!(problems.as_array().unwrap().iter().all(|problem| problem["owner"] != "acme"));
}
