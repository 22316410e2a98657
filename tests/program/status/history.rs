//! The history of acts, on the page and on the command line, and `postrider erase`.

use std::process::Command;

use postrider::local::postgres::Binaries;
use serde_json::{Value, json};

use crate::web::api::{ApiServer, Client};
use support::TempDirExt;
use support::program::Serve;

const ZOE: &str = "zoe.quill@rcpt.example";

impl ApiServer {
    async fn history(&self, flags: &[&str]) -> Vec<Value> {
        self.run(&[&["history", "--json"], flags].concat()).await.json().as_array().unwrap().clone()
    }

    async fn words(&self, flags: &[&str]) -> Vec<String> {
        self.history(flags).await.iter().map(|act| act["words"].as_str().unwrap().to_owned()).collect()
    }

    /// All rows of the database, in lower case.
    fn dump(&self) -> String {
        let mut pg_dump = Command::new(Binaries::find(None).unwrap().folder().join("pg_dump"));
        // The service's role may not read sequences.
        let dump = pg_dump
            .args(["--data-only", "--exclude-table-data=*.*_seq", "--dbname", &self.database.url()])
            .output()
            .unwrap();
        assert!(dump.status.success(), "{}", String::from_utf8_lossy(&dump.stderr));
        String::from_utf8(dump.stdout).unwrap().to_lowercase()
    }
}

async fn page(serve: &Serve, path: &str) -> String {
    let (status, _, page) = serve.get(path).await;
    assert_eq!(status, 200, "{path}: {page}");
    page.replace("&#x3D;", "=").replace("&amp;", "&")
}

/// The pages that "Older" leads through.
async fn pages(serve: &Serve, query: &str) -> Vec<String> {
    let (mut pages, mut next) = (Vec::new(), Some(format!("/admin/history{query}")));
    while let Some(path) = next {
        let page = page(serve, &path).await;
        next = page.split_once("rel=\"next\" href=\"").map(|(_, rest)| rest.split('"').next().unwrap().to_owned());
        pages.push(page);
    }
    pages
}

#[tokio::test]
async fn history_lists_each_action_once_and_portal_sign_ins_separately() {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&[]).await;
    let portal = site.token(&["portal", "--allow", "tokens", "--by", "nightshift"]).await;
    // Release 0.1.0 did not mark its acts. All of them have one time, so only the id can end a page.
    site.sql(
        "insert into postrider.events (id, kind, payload, recorded_at)
         select gen_random_uuid(), 'owner_held', jsonb_build_object('channel', 'crm', 'owner', 'shop-' || n, 'by', 'olga'), now()
           from generate_series(1, 120) n",
    )
    .await;
    let session = Client { serve: &serve, token: &portal }.add("/tokens", json!({ "customer": "bolt" })).await;
    Client { serve: &serve, token: &portal }.ask(&format!("DELETE /tokens/{session}")).await.is(204);

    let all = pages(&serve, "").await;
    assert!(all.len() == 3 && all[2].contains("nightshift") && !all.concat().contains("bolt"), "{all:?}");
    assert!((1..=120).all(|n| all.concat().matches(&format!("held shop-{n} in crm")).count() == 1));
    assert_eq!(site.words(&["--topic", "tokens"]).await, ["added token portal"]);
    let sign_ins = site.words(&["--topic", "sign-ins"]).await;
    assert!(sign_ins.len() == 2 && sign_ins[0].starts_with("revoked token bolt-"), "{sign_ins:?}");
    assert_eq!(site.words(&["--about", "SHOP-77", "--author", "olg", "--since", "1h"]).await, ["held shop-77 in crm"]);
    assert_eq!(site.words(&["--until", "1h"]).await, [""; 0]);
    for (limit, says_more) in [("120", true), ("121", false)] {
        let listed = site.run(&["history", "--limit", limit]).await;
        assert_eq!(listed.stderr.contains("more than"), says_more, "{listed:?}");
    }

    // A filter reads a limited number of acts for each page, and says so.
    site.sql(
        "insert into postrider.events (id, kind, payload, is_act)
         select gen_random_uuid(), 'receiver_tested', '{\"by\": \"token robot\"}', true from generate_series(1, 10000)",
    )
    .await;
    let found = pages(&serve, "?author=nightshift").await;
    assert!(found.len() == 2 && found[0].contains("Older actions may match too"), "{found:?}");
    assert!(found[1].contains("added token portal") && !found[1].contains("may match"), "{found:?}");
    assert_eq!(site.words(&["--author", "nightshift"]).await, ["added token portal"]);
    for query in ["by=olga", "topic=all", "after=1", "since=2020-01-02&until=2020-01-01"] {
        assert_eq!(serve.get(&format!("/admin/history?{query}")).await.0, 400, "{query}");
    }
}

#[tokio::test]
async fn a_bulk_action_is_one_entry_with_filter_result_and_receivers() {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&[]).await;
    let token = site.token(&["backend"]).await;
    let api = Client { serve: &serve, token: &token };
    for customer in ["acme", "bolt"] {
        api.add("/endpoints", json!({ "customer": customer, "url": "https://a.example.com/in" })).await;
    }
    site.sql("select count(postrider.send_webhook('acme', 'invoice.paid', '{}')) from generate_series(1, 1100)").await;
    let last = site.send("bolt").await;
    site.run(&["deliveries", "cancel", "--channel", "webhook", "--yes", "--by", "nightshift"]).await.ok();

    // Only the last of the three batches has Bolt's delivery.
    for flags in [&[][..], &["--about", "acme"], &["--about", "bolt"], &["--about", &last], &["--topic", "deliveries"]]
    {
        let acts = site.history(&[flags, &["--author", "nightshift"]].concat()).await;
        assert_eq!(acts.len(), 1, "{flags:?}");
        assert_eq!(acts[0]["words"], "cancelled 1101 deliveries");
        assert_eq!(acts[0]["changes"], json!(["filter: channel webhook", "receivers: acme, bolt"]));
        assert_eq!(acts[0]["payload"]["deliveries"].as_array().unwrap().len(), 1101);
    }
    assert_eq!(page(&serve, "/admin/history").await.matches(">cancelled ").count(), 1);

    // A stored plan keeps its filter between two requests. One delivery changes meanwhile.
    let plan = api.send("POST /plans?customer=acme&status=cancelled", json!({ "action": "retry" })).await.is(201);
    let first = site.sql("select min(id::text) from postrider.deliveries").await;
    site.run(&["deliveries", "retry", &first]).await.ok();
    api.ask(&format!("POST /plans/{}/run", plan["id"].as_str().unwrap())).await.is(200);
    let acts = site.history(&["--topic", "deliveries", "--about", "acme"]).await;
    let words: Vec<&Value> = acts.iter().map(|act| &act["words"]).collect();
    let single = format!("retried delivery {first}");
    assert_eq!(words, ["retried 1099 of 1100 planned deliveries", &single, "cancelled 1101 deliveries"]);
    assert_eq!(acts[0]["payload"]["filter"], json!({ "customer": "acme", "status": "cancelled" }));

    site.sql("update postrider.deliveries set last_error = '503', due_at = now() + '1h', ready_at = now() + '1h' where status = 'pending'")
        .await;
    site.run(&["deliveries", "make-due", "--channel", "webhook", "--owner", "acme", "--by", "kim"]).await.ok();
    site.run(&["deliveries", "move", "webhook", "email", "--yes", "--by", "kim"]).await.ok();
    assert_eq!(
        site.words(&["--author", "kim", "--topic", "deliveries", "--limit", "2"]).await,
        ["moved 1100 deliveries from webhook to email", "made 1100 deliveries of acme in webhook due"]
    );
}

#[tokio::test]
async fn history_keeps_former_names_and_reads_entries_of_old_releases() {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&[]).await;
    let token = site.token(&["backend"]).await;
    let api = Client { serve: &serve, token: &token };
    let id = api.add("/endpoints", json!({ "customer": "acme", "url": "https://a.example.com/in" })).await;
    site.run(&["deliveries", "hold", "--channel", "webhook", "--owner", "acme"]).await.ok();
    site.sql("update postrider.webhook_endpoints set owner = 'bolt'").await;
    assert_eq!(site.words(&["--about", "acme"]).await, ["held acme in webhook", "added endpoint acme"]);

    site.sql(&format!(
        r#"insert into postrider.events (id, kind, payload, recorded_at)
           values (gen_random_uuid(), 'deliveries_cancelled', '{{"by": "olga", "deliveries": ["{id}", "{id}"]}}', now()),
                  (gen_random_uuid(), 'owner_released', '{{"by": "olga", "channel": "webhook", "owner": "{id}"}}', now() - interval '1s')"#
    ))
    .await;
    assert_eq!(site.words(&["--author", "olga"]).await, ["cancelled 2 deliveries", "released bolt in webhook"]);
}

#[tokio::test]
async fn after_erase_no_filter_names_the_person() {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&[]).await;
    let token = site.token(&["backend"]).await;
    let api = Client { serve: &serve, token: &token };
    site.sql(&format!("select postrider.put_account('u1', 'zoequill', '{ZOE}')")).await;
    site.run(&["deliveries", "hold", "--channel", "email", "--owner", "zoequill"]).await.ok();
    for to in [ZOE, "zoequill"] {
        site.sql(&format!("select postrider.send_mail('{{{ZOE}}}', 'Hello', 'Hello', account => 'u1')")).await;
        let plan = api.send(&format!("POST /plans?to={to}"), json!({ "action": "cancel" })).await.is(201);
        api.ask(&format!("POST /plans/{}/run", plan["id"].as_str().unwrap())).await.is(200);
    }
    let found = site.words(&["--about", ZOE]).await;
    assert!(found.len() == 2 && found[0] == "cancelled 1 delivery" && found[1].starts_with("held "), "{found:?}");
    site.run(&["deliveries", "hold", "--channel", "email", "--owner", ZOE]).await.ok();
    site.run(&["erase", "--account", "u1", "--address", ZOE, "--yes"]).await.ok();
    assert_eq!(Vec::from_iter(site.dump().lines().filter(|line| line.contains("quill"))), [""; 0]);
    let acts = site.history(&["--topic", "deliveries"]).await;
    let lines: Vec<&Value> = acts.iter().map(|act| &act["changes"][0]).collect();
    assert_eq!(lines, ["filter: to (not recorded)", "filter: to erased"]);
}

#[tokio::test]
async fn an_action_records_its_changes_but_no_secret() {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&[]).await;
    let token = site.token(&["acme-ci", "--customer", "acme"]).await;
    let api = Client { serve: &serve, token: &token };
    let url = "https://acme.example.com/in/K3yInPath?key=k3y-in-query";
    let endpoint =
        format!("/endpoints/{}", api.add("/endpoints", json!({ "url": url, "bearer": "k3y-in-header" })).await);
    let latest = async || site.history(&["--about", "acme", "--limit", "1"]).await[0]["changes"].clone();
    let added = latest().await.to_string();
    assert!(added.contains("url: https://acme.example.com/in/…?…") && added.contains("customer: acme"), "{added}");

    for (change, lines) in [
        (
            json!({ "url": "https://acme.example.com/in/K3yAnew?key=k3y" }),
            json!(["url: https://acme.example.com/in/…?… changed in a part that is not logged"]),
        ),
        (
            json!({ "url": "https://acme.example.com/v2", "description": "" }),
            json!(["url: https://acme.example.com/in/…?… → https://acme.example.com/v2"]),
        ),
        (json!({ "bearer": "k3y-anew" }), json!(["headers: a new value, which is not logged"])),
        (json!({ "event_types": ["a.*", "b"] }), json!(["event_types: * → a.*, b"])),
        (json!({ "per_second": 5 }), json!(["per_second: none → 5"])),
    ] {
        api.send(&format!("PATCH {endpoint}"), change).await.is(200);
        assert_eq!(latest().await, lines);
    }
    let secret = api.ask(&format!("POST {endpoint}/rotate")).await.is(200)["secret"].as_str().unwrap().to_owned();
    assert_eq!(latest().await, json!(["secret: a new value, which is not logged"]));
    let stored = site.sql("select jsonb_agg(payload) from postrider.events").await;
    assert!(!stored.to_lowercase().contains("k3y") && !stored.contains(&secret[6..]), "{stored}");
    let shown = page(&serve, "/admin/history?topic=receivers").await;
    assert!(shown.contains("changed endpoint acme") && shown.contains("event_types: * → a.*, b"), "{shown}");

    let acts = site.history(&["--about", "acme"]).await.len();
    api.raw(&format!("DELETE {endpoint}"), "", "").await;
    assert_eq!(site.history(&["--about", "acme"]).await.len(), acts + 1, "the acts outlast their endpoint");
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn the_other_receivers_a_streams_pause_and_an_announcement_are_in_the_history() {
    let site = ApiServer::new().await;
    let latest = async || site.history(&["--limit", "1"]).await.remove(0);
    for (kind, flags) in
        [("clients", &["shop"][..]), ("scim", &["--authorization", "file:crm"]), ("streams", &["--audience", "risk"])]
    {
        let added = site
            .run(&[&[kind, "add"], flags, &["--name", "old", "--url", "https://a.example.com/in"]].concat())
            .await
            .ok();
        let id = if kind == "clients" { "shop" } else { added.trim() };
        site.run(&[kind, "set", id, "--name", "new"]).await.ok();
        assert_eq!(latest().await["changes"], json!(["name: old → new"]), "{kind}");
        if kind == "streams" {
            site.run(&["streams", "pause", id, "--by", "kim"]).await.ok();
            let act = latest().await;
            assert_eq!((&act["by"], &act["changes"]), (&json!("kim"), &json!(["status: paused"])));
        }
    }

    site.sql("select postrider.put_account(n::text, n::text, n || '@rcpt.example') from generate_series(1, 2) n").await;
    std::fs::write(site.scratch.join("text"), "We move.").unwrap();
    let announce = ["announce", "--subject", "News", "--text-file", &site.scratch.arg("text"), "--by", "marketing"];
    site.run(&[&announce[..], &["--dry-run"]].concat()).await.ok();
    site.run(&announce).await.ok();
    assert_eq!(
        site.words(&["--topic", "announcements", "--author", "marketing"]).await,
        ["announced “News” to 2 accounts"]
    );
}

#[tokio::test]
async fn after_the_command_erase_no_dump_has_the_address_and_before_it_no_page_shows_it_unasked() {
    let site = ApiServer::new().await;
    let serve = site.serve_idle(&[]).await;
    site.sql(&format!(
        "select postrider.put_account('u1', 'zq', '{ZOE}'),
                postrider.send_mail('{{{ZOE}}}', 'Hello', 'Hello', delay => '1 hour')"
    ))
    .await;
    let portal = site.token(&["portal", "--allow", "tokens"]).await;
    let portal = Client { serve: &serve, token: &portal };
    let sign_in =
        async |label: &str| portal.send("POST /tokens", json!({ "customer": "acme", "label": label })).await.is(201);
    let (ended, open) = (sign_in(ZOE).await, sign_in("Zoe <Zoe.Quill@rcpt.example>").await);
    sign_in("bob@rcpt.example").await;
    portal.ask(&format!("DELETE /tokens/{}", ended["id"].as_str().unwrap())).await.is(204);
    let zoe = Client { serve: &serve, token: open["token"].as_str().unwrap() };
    let given = json!({ "url": "https://acme.example.com/in", "description": format!("Ask\n{ZOE}.") });
    let (removed, held) =
        (zoe.add("/endpoints", given).await, zoe.add("/endpoints", json!({ "url": "https://b.example.com/" })).await);
    zoe.ask(&format!("DELETE /endpoints/{removed}")).await.is(204);
    zoe.ask(&format!("POST /endpoints/{held}/hold")).await.is(200);
    let waiting = site.send("acme").await;

    // She is an operator too.
    std::fs::write(site.scratch.join("text"), "We move.").unwrap();
    site.run(&["announce", "--subject", "News", "--text-file", &site.scratch.arg("text"), "--by", ZOE]).await.ok();
    site.run(&["deliveries", "hold", "--channel", "webhook", "--all", "--by", ZOE]).await.ok();
    site.token(&[ZOE, "--by", ZOE]).await;
    let plan = "insert into postrider.operator_plans (id, action, planned_at, deliveries, planned, run_by)";
    site.sql(&format!("{plan} values (gen_random_uuid(), 'retry', now(), '', 0, '{ZOE}')")).await;

    let of_endpoint = format!("/channels/webhook?owner={held}");
    for path in [
        "",
        "/history",
        "/history?topic=sign-ins",
        "/holds",
        "/channels/announcement",
        &of_endpoint,
        &format!("/deliveries/{waiting}"),
    ] {
        let page = page(&serve, &format!("/admin{path}")).await;
        assert!(!page.to_lowercase().contains("zoe.quill"), "{path}: {page}");
    }
    assert!(page(&serve, "/admin/history?topic=sign-ins&addresses=shown").await.contains(ZOE));

    let erase = ["erase", "--account", "u1", "--address", ZOE, "--by", "kim"];
    site.run(&erase).await.failed(2, &["cannot be undone", "--yes"]);
    site.run(&["erase", "--address", "Zoe <zoe@rcpt.example>", "--yes"]).await.failed(2, &["without a name"]);
    // It has locked her account by then, so it must not wait.
    let mut other = site.database.pool().begin().await.unwrap();
    sqlx::query("select from postrider.deliveries where channel = 'email' for update")
        .execute(&mut *other)
        .await
        .unwrap();
    site.run(&[&erase[..], &["--yes"]].concat()).await.failed(1, &["nothing was erased", "run the command again"]);
    other.rollback().await.unwrap();
    let count = |dump: String| dump.matches("zoe.quill").count();
    let before = count(site.dump());
    assert!(site.run(&[&erase[..], &["--dry-run"]].concat()).await.ok().starts_with("would erase 2 deliveries"));
    assert!(before > 10 && count(site.dump()) == before, "{before}");
    assert_eq!(
        site.run(&[&erase[..], &["--yes", "--json"]].concat()).await.json(),
        json!({ "erased": 2, "remaining": 0, "found": true, "account": { "id": "u1", "handle": "", "address": ZOE } })
    );
    zoe.ask(&format!("POST /endpoints/{held}/release")).await.is(200);
    let dump = site.dump();
    assert_eq!(Vec::from_iter(dump.lines().filter(|line| line.contains("zoe.quill"))), [""; 0]);
    assert_eq!(dump.matches("bob@rcpt.example").count(), 2, "another person's token and its act stay");
    assert_eq!(site.words(&["--author", "kim", "--topic", "erasures"]).await, ["erased a person with 2 deliveries"]);

    let unknown = site.run(&["erase", "--account", "nobody", "--yes"]).await;
    assert!(unknown.stderr.contains("found by --address") && !unknown.stderr.contains("WARN"), "{unknown:?}");
}
