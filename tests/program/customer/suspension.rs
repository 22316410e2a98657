//! An operator's hold of a whole customer.

use postrider::channels::Webhook;
use postrider::channels::webhook::{EndpointId, EndpointSettings};
use postrider::queue::{self, Operator};
use postrider::{Customer, CustomerError, Postrider};
use serde_json::{Value, json};
use sqlx::{Connection, PgConnection};

use super::{Host, acme};
use support::program::{ProgramOutput, run};
use support::sql::execute;

const URL: &str = "https://acme.example/in";
const INSERT: &str = "insert into postrider.webhook_endpoints (id, owner, url, event_types)
                      values (gen_random_uuid(), 'acme', 'https://acme.example/in', '{*}')";

struct Shop {
    acme: Customer,
    post: Postrider,
    host: Host,
}

impl Shop {
    async fn new() -> Self {
        let host = Host::new().await;
        let post = host.start().await;
        Self { acme: acme(&post), post, host }
    }

    async fn add(&self) -> EndpointId {
        self.acme.add(&format!("{URL}/{}", uuid::Uuid::new_v4()), EndpointSettings::default()).await.unwrap()
    }

    async fn connect(&self) -> PgConnection {
        self.host.database.connect().await
    }

    async fn hold(&self, owner: impl ToString) -> bool {
        hold(&mut self.connect().await, &owner.to_string()).await
    }

    async fn release(&self, owner: impl ToString) -> bool {
        release(&mut self.connect().await, &owner.to_string()).await
    }

    async fn run(&self, words: &[&str]) -> ProgramOutput {
        run(&[words, &["--database-url", &self.host.database.url()]].concat()).await
    }

    async fn run_on(&self, verb: &str, owner: &str) -> ProgramOutput {
        let output = self.run(&["deliveries", verb, "--channel", "webhook", "--owner", owner, "--by", "billing"]).await;
        assert_eq!(output.code, Some(0), "{output:?}");
        output
    }

    /// The kind of each endpoint's hold, the oldest endpoint first.
    async fn kinds(&self) -> String {
        let kinds = "select coalesce(string_agg(coalesce(h.kind, 'none'), ' ' order by e.created_at), '')
                       from postrider.webhook_endpoints e
                       left join postrider.delivery_holds h on h.owner = e.id::text";
        self.host.database.scalar(kinds).await
    }

    async fn stored_holds(&self) -> i64 {
        self.host.database.scalar("select count(*) from postrider.delivery_holds").await
    }

    /// One field of each row that a command of `deliveries` lists.
    async fn listed(&self, command: &str, field: &str) -> Value {
        let rows = self.run(&["deliveries", command, "--json"]).await.json();
        rows.as_array().unwrap().iter().map(|row| row[field].clone()).collect()
    }
}

async fn hold(connection: &mut PgConnection, owner: &str) -> bool {
    queue::hold(connection, &Webhook::channel_name(), owner, &Operator::new("billing").unwrap()).await.unwrap()
}

async fn release(connection: &mut PgConnection, owner: &str) -> bool {
    queue::release(connection, &Webhook::channel_name(), owner, &Operator::new("billing").unwrap()).await.unwrap()
}

#[tokio::test]
async fn a_customers_hold_covers_each_later_endpoint_and_one_release_ends_all_of_it() {
    let shop = Shop::new().await;
    let first = shop.add().await;
    shop.run_on("hold", "acme").await;
    assert!(!shop.hold("acme").await);

    // The customer cannot get around the hold, so it may replace its endpoint.
    shop.acme.remove(first).await.unwrap();
    assert_eq!(shop.listed("held", "owner").await, json!(["acme"]));
    let second = shop.add().await;
    assert!(matches!(shop.acme.release(second).await, Err(CustomerError::Forbidden(_))));

    shop.host.database.execute("select postrider.send_webhook('acme', 'invoice.paid', '{}')").await;
    assert_eq!(shop.listed("held", "owner").await, json!([second]));
    assert_eq!(shop.listed("summary", "owner").await, json!([second]));
    assert_eq!(shop.listed("list", "reason").await[0]["sentence"], "Deliveries are held by billing.");
    assert!(shop.run(&["deliveries", "held"]).await.ok().contains("customer held by billing"));

    shop.add().await;
    shop.host.database.execute(INSERT).await;
    shop.run(&["webhooks", "add", "--customer", "acme", "--url", "https://acme.example/other"]).await.ok();
    for customer in ["globex", "Acme"] {
        shop.run(&["webhooks", "add", "--customer", customer, "--url", URL]).await.ok();
    }
    shop.host.database.execute("update postrider.webhook_endpoints set owner = 'acme' where owner = 'globex'").await;
    assert_eq!(shop.kinds().await, "operator operator operator operator operator none");

    assert!(shop.release("acme").await);
    shop.add().await;
    assert_eq!(shop.stored_holds().await, 0);
    assert!(!shop.release("acme").await);
}

#[tokio::test]
async fn an_endpoint_that_is_added_during_a_hold_or_a_release_follows_it_in_either_order_of_commits() {
    let shop = Shop::new().await;
    let mut billing = shop.connect().await;
    let mut portal = shop.connect().await;

    // Neither waits for the other: the test would not go on.
    for (is_hold, is_billing_first) in [(true, true), (false, true), (true, false), (false, false)] {
        let mut holding = billing.begin().await.unwrap();
        assert!(if is_hold { hold(&mut holding, "acme").await } else { release(&mut holding, "acme").await });
        let mut adding = portal.begin().await.unwrap();
        execute(&mut adding, INSERT).await;

        for transaction in if is_billing_first { [holding, adding] } else { [adding, holding] } {
            transaction.commit().await.unwrap();
        }
        let kinds = shop.kinds().await;
        let expected = if is_hold { "operator" } else { "none" };
        assert!(kinds.split(' ').all(|kind| kind == expected), "{is_hold}, {is_billing_first}: {kinds}");
    }
}

#[tokio::test]
async fn a_hold_that_commits_while_an_endpoint_does_waits_for_it_but_not_for_ever() {
    let shop = Shop::new().await;
    let mut billing = shop.connect().await;
    let mut portal = shop.connect().await;

    // The endpoint's last check is over, and the server commits it as soon as the hold waits.
    execute(&mut portal, &format!("begin; {INSERT}; set constraints all immediate")).await;
    let commit = "do $$ begin
                      while clock_timestamp() < statement_timestamp() + '20 s' and not exists (
                          select from pg_stat_activity where datname = current_database() and wait_event = 'PgSleep'
                                                         and pid <> pg_backend_pid())
                      loop perform pg_stat_clear_snapshot(), pg_sleep(0.001); end loop;
                  end $$;
                  commit";
    tokio::join!(execute(&mut portal, commit), hold(&mut billing, "acme"));
    assert_eq!(shop.kinds().await, "operator");

    execute(&mut portal, &format!("begin; {INSERT}; set constraints all immediate")).await;
    assert!(hold(&mut billing, "globex").await);
}

#[tokio::test]
async fn a_customers_pause_outlives_an_operators_hold_whichever_began_first() {
    let shop = Shop::new().await;
    let before = shop.add().await;
    let during = shop.add().await;
    shop.add().await;

    shop.acme.hold(before).await.unwrap();
    shop.hold("acme").await;
    shop.acme.hold(during).await.unwrap();
    assert_eq!(shop.kinds().await, "operator operator operator");
    assert!(shop.release("acme").await);
    assert!(!shop.release("acme").await);
    assert_eq!(shop.kinds().await, "customer customer none");
    assert_eq!(shop.listed("held", "held_by").await, json!(["ada", "ada"]));

    shop.run_on("hold", "acme").await;
    let released = shop.run_on("release", "acme").await;
    assert!(released.stderr.contains("because its customer has paused it"), "{released:?}");
    shop.hold(before).await;
    shop.run_on("release", &before.to_string()).await;
    assert_eq!(shop.kinds().await, "customer customer none");

    // Each of them can still end the pause itself.
    shop.acme.release(before).await.unwrap();
    shop.run_on("release", "acme").await;
    assert_eq!(shop.stored_holds().await, 0);
}

#[tokio::test]
async fn the_holds_of_a_customer_and_of_one_endpoint_outlive_each_other() {
    let shop = Shop::new().await;
    let endpoint = shop.add().await;
    shop.hold(endpoint).await;

    shop.hold("acme").await;
    shop.release("acme").await;
    assert_eq!(shop.kinds().await, "operator");

    shop.hold("acme").await;
    let released = shop.run(&["webhooks", "release", "acme"]).await;
    assert!(released.stderr.contains("because an operator holds its customer"), "{released:?}");
    assert_eq!(shop.kinds().await, "operator");

    assert!(shop.hold(endpoint).await, "the hold of the endpoint is new, although its customer is held");
    shop.release("acme").await;
    assert_eq!(shop.kinds().await, "operator");

    shop.hold("acme").await;
    shop.host.database.execute(INSERT).await;
    let newest = "select id::text from postrider.webhook_endpoints order by created_at desc limit 1";
    shop.release(shop.host.database.scalar::<String>(newest).await).await;
    shop.host.database.execute(INSERT).await;
    assert_eq!(shop.kinds().await, "operator none operator", "the first endpoint keeps the customer's hold alive");

    // Scripts of earlier releases end all holds by the customer's name.
    shop.release("acme").await;
    shop.hold(endpoint).await;
    shop.hold("acme").await;
    shop.run_on("release", "acme").await;
    assert_eq!(shop.stored_holds().await, 0);
}

#[tokio::test]
async fn a_customers_hold_ends_with_the_release_of_its_last_endpoint() {
    let shop = Shop::new().await;
    let first = shop.add().await;
    let second = shop.add().await;

    let mut connection = shop.connect().await;
    let mut transaction = connection.begin().await.unwrap();
    hold(&mut transaction, "acme").await;
    release(&mut transaction, &first.to_string()).await;
    transaction.commit().await.unwrap();
    let third = shop.add().await;
    assert_eq!(shop.kinds().await, "none operator operator");

    shop.release(second).await;
    shop.release(third).await;
    assert_eq!(shop.stored_holds().await, 0);
}

#[tokio::test]
async fn an_endpoint_that_leaves_a_held_customer_stays_held_on_its_own() {
    let shop = Shop::new().await;
    let endpoint = shop.add().await;
    shop.hold("acme").await;

    shop.host.database.execute("update postrider.webhook_endpoints set owner = 'globex'").await;
    shop.release("acme").await;
    assert_eq!(shop.listed("held", "owner").await, json!([endpoint]));
}

#[tokio::test]
async fn a_customer_whose_name_has_brackets_is_not_taken_for_another_customers_endpoint() {
    let shop = Shop::new().await;
    for country in ["UK", "US", "FR", "DE"] {
        let url = format!("{URL}/{country}");
        shop.run(&["webhooks", "add", "--customer", "Acme", "--description", country, "--url", &url]).await.ok();
    }

    let former = shop.post.customer("Acme (UK)", &Operator::new("ada").unwrap()).unwrap();
    former.remove(former.add(URL, EndpointSettings::default()).await.unwrap()).await.unwrap();
    shop.run_on("hold", "Acme (UK)").await;
    shop.run(&["tokens", "add", "portal", "--customer", "Acme (US)"]).await.ok();
    shop.run_on("hold", "Acme (US)").await;
    shop.hold("Acme (FR)").await;
    shop.run_on("hold", "Acme (FR)").await;
    assert_eq!(shop.listed("held", "owner").await, json!(["Acme (FR)", "Acme (UK)", "Acme (US)"]));

    let guessed = shop.run_on("hold", "Acme (DE)").await;
    assert!(guessed.stderr.contains("no customer 'Acme (DE)' is known"), "{guessed:?}");
    assert_eq!(shop.kinds().await, "none none none operator");
}
