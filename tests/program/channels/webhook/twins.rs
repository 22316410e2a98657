//! Two endpoints of one customer with the same URL and event types.

use postrider::channels::webhook::{EndpointSettings, Endpoints};
use postrider::outbound::AddressPolicy;
use postrider::queue::Operator;
use postrider::receivers::{self, Change, ReceiverError};
use sqlx::{Connection, PgConnection};

use support::eventually;
use support::program::TIMEOUT;

const URL: &str = "https://acme.example/in";

fn settings(customer: &str, event_types: &[&str]) -> EndpointSettings {
    let mut settings = EndpointSettings::default();
    settings.customer = Some(customer.to_owned());
    settings.event_types = Some(event_types.iter().map(|name| (*name).to_owned()).collect());
    settings
}

async fn add(connection: &mut PgConnection, url: &str, settings: EndpointSettings) -> Result<String, ReceiverError> {
    let by = Operator::new("kim").unwrap();
    receivers::add(&Endpoints, connection, Some(url), &settings, &AddressPolicy::default(), &by).await
}

/// Names the URL and all settings, as a script does that keeps an endpoint in a wanted state.
async fn change(connection: &mut PgConnection, id: &str, settings: EndpointSettings) -> Result<(), ReceiverError> {
    let endpoint = receivers::get(&Endpoints, connection, id).await?.unwrap();
    let mut change = Change::default();
    change.url = Some(URL.to_owned());
    change.settings = settings;
    let by = Operator::new("kim").unwrap();
    receivers::change(&Endpoints, connection, &endpoint, &change, &AddressPolicy::default(), &by).await.map(drop)
}

#[track_caller]
fn assert_twin<T: std::fmt::Debug>(result: Result<T, ReceiverError>) {
    assert!(result.as_ref().is_err_and(|error| error.to_string().contains("arrive twice")), "{result:?}");
}

#[tokio::test]
async fn neither_an_addition_nor_a_change_makes_a_twin_and_the_transaction_goes_on() {
    let database = support::granted_database().await;
    let mut transaction = database.pool().begin().await.unwrap();
    add(&mut transaction, URL, settings("acme", &["a", "b"])).await.unwrap();
    assert_twin(add(&mut transaction, "https://ACME.example:443/in", settings("acme", &["b", "a", "b"])).await);

    for (url, differing) in [
        ("https://acme.example/other", settings("acme", &["a", "b"])),
        (URL, settings("globex", &["a", "b"])),
        (URL, settings("acme", &["a"])),
    ] {
        let id = add(&mut transaction, url, differing).await.unwrap();
        assert_twin(change(&mut transaction, &id, settings("acme", &["b", "a"])).await);
    }
    transaction.commit().await.unwrap();
    assert_eq!(database.scalar::<i64>("select count(*) from postrider.webhook_endpoints").await, 4);
}

#[tokio::test]
async fn a_twin_that_another_transaction_is_adding_is_refused_at_every_isolation_level() {
    for (level, is_change) in [("read committed", false), ("read committed", true), ("repeatable read", false)] {
        let database = support::granted_database().await;
        let mut connection = database.connect().await;
        let other = add(&mut connection, URL, settings("acme", &["c"])).await.unwrap();
        let mut first = database.pool().begin().await.unwrap();
        add(&mut first, URL, settings("acme", &["a", "b"])).await.unwrap();

        let mut second = connection.begin().await.unwrap();
        support::sql::execute(&mut second, &format!("set transaction isolation level {level}")).await;
        let write = async {
            let twin = settings("acme", &["b", "a"]);
            if is_change {
                change(&mut second, &other, twin).await
            } else {
                add(&mut second, URL, twin).await.map(drop)
            }
        };
        let commit = async {
            let waits = "select exists (select from pg_stat_activity
                                         where datname = current_database() and wait_event_type = 'Lock')";
            eventually(TIMEOUT, "the second waits", async || database.scalar::<bool>(waits).await).await;
            first.commit().await.unwrap();
        };

        let (written, ()) = tokio::join!(write, commit);
        assert_twin(written);
    }
}

#[tokio::test]
async fn endpoints_that_an_earlier_release_has_written_are_judged_as_they_are_now() {
    let database = support::granted_database().await;
    let mut connection = database.connect().await;
    let id = add(&mut connection, URL, settings("acme", &["a"])).await.unwrap();
    let earlier_release = format!(
        "update postrider.webhook_endpoints set event_types = '{{b}}';
         insert into postrider.webhook_endpoints (id, owner, url, event_types) values (gen_random_uuid(), 'acme', '{URL}', '{{b}}')"
    );
    database.execute(&earlier_release).await;

    add(&mut connection, URL, settings("acme", &["a"])).await.unwrap();
    assert_twin(add(&mut connection, URL, settings("acme", &["b"])).await);
    change(&mut connection, &id, settings("acme", &["b"])).await.unwrap();
}
