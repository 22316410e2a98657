//! The work that SCIM gives the database. PostgreSQL's auto_explain reports the plan of each statement as it ran.

use std::sync::Arc;

use postrider::channels::scim::Subject;
use postrider::{Channel, Channels, Subsystem, SubsystemConfig};
use postrider_actors::Outcome;
use serde_json::Value;

use crate::clock::patient_engine;
use crate::scim::fixture::Imitated;
use crate::scim::mock::PLAIN;
use crate::scim::played::attempt;
use support::outbound::{Captured, capture_with};

/// Sends all that is pending, and returns the plans of the statements that the actors have run.
async fn deliver_explained(site: &Imitated) -> Vec<Value> {
    let explained = site.world.database.options().options([
        ("session_preload_libraries", "auto_explain"),
        ("auto_explain.log_min_duration", "0"),
        ("auto_explain.log_analyze", "on"),
        ("auto_explain.log_timing", "off"),
        ("auto_explain.log_format", "json"),
        ("auto_explain.log_level", "notice"),
    ]);
    let log = Captured::default();
    let notices = tracing_subscriber::fmt().with_env_filter("sqlx::postgres::notice=info").with_ansi(false);
    let _capturing = capture_with(notices.with_writer(log.clone()).finish());

    let channels = Channels::new(vec![Arc::new(site.world.channel()) as Arc<dyn Channel>]).unwrap();
    let config = SubsystemConfig { engine: patient_engine(), ..SubsystemConfig::default() };
    let subsystem = Subsystem::spawn(explained, channels, config).await.unwrap();
    site.world.settled().await;
    subsystem.shut_down().await;

    let first_value = |text| serde_json::Deserializer::from_str(text).into_iter().next().unwrap().unwrap();
    log.text().split("ms  plan:").skip(1).map(first_value).collect()
}

/// The statements of attempts. The number of claims and outcomes depends on timing, and none of those names SCIM. The
/// bare `select` is the test of a connection for an open transaction.
fn statements_of_attempts(plans: &[Value]) -> Vec<&str> {
    let signs = ["postrider_identity.", "'scim'", "row_security_active", "relrowsecurity"];
    let texts = plans.iter().filter_map(|plan| plan["Query Text"].as_str());
    texts.filter(|text| *text == "select" || signs.iter().any(|sign| text.contains(sign))).collect()
}

/// The rows of `scim_links` that a plan has read.
fn links_read(node: &Value) -> f64 {
    let number = |name: &str| node[name].as_f64().unwrap_or_default();
    let rows = (number("Actual Rows") + number("Rows Removed by Filter")) * number("Actual Loops");
    let below: f64 = node["Plans"].as_array().into_iter().flatten().map(links_read).sum();
    if node["Relation Name"] == "scim_links" { rows + below } else { below }
}

/// The most links that one statement with this text has read.
fn links_read_for(text: &str, plans: &[Value]) -> f64 {
    let with_text = plans.iter().filter(|plan| plan["Query Text"].as_str().unwrap().contains(text));
    with_text.map(|plan| links_read(&plan["Plan"])).reduce(f64::max).unwrap()
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn an_attempt_takes_four_statements_for_a_changed_user_and_five_for_a_new_one() {
    const USERS: usize = 60;
    let site = Imitated::new(PLAIN).await;
    for (given_name, most) in [("New", 5), ("Changed", 4)] {
        let put = format!(
            "select postrider.put_account('u' || n, 'user' || n, n || '@a.example', '{given_name}')
               from generate_series(1, {USERS}) n"
        );
        site.world.database.execute(&put).await;

        let plans = deliver_explained(&site).await;
        let statements = statements_of_attempts(&plans);
        // The remainder is the actors' start and upkeep.
        assert!((2..=most).contains(&(statements.len() / USERS)), "{given_name}: {statements:#?}");
        assert_eq!(site.mock.named("user1")["name"]["givenName"], given_name);
    }
}

/// Adds 2,000 linked users who are in no group and whom no delivery names.
const ADD_LINKED_USERS: &str = "
    with created as (
        insert into postrider_identity.accounts (id, handle)
        select gen_random_uuid(), 'm' || n from generate_series(1, 2000) n returning id, handle)
    insert into postrider_identity.scim_links (destination_id, subject, kind, remote_id, content)
    select d.id, created.id, 'user', created.handle, '{}' from created, postrider_identity.scim_destinations d";

#[tokio::test]
async fn a_small_change_reads_few_links_of_a_destination_that_the_statistics_lack() {
    let site = Imitated::new(PLAIN).await;
    let ([_, _, eve], staff) = site.staff().await;
    site.world.database.execute(ADD_LINKED_USERS).await;
    let analyze_as_another = "
        alter table postrider_identity.scim_links set (autovacuum_enabled = off);
        set local session_replication_role = replica;
        update postrider_identity.scim_links set destination_id = '00000000-0000-0000-0000-000000000001';
        analyze postrider_identity.scim_links;
        update postrider_identity.scim_links set destination_id = (select id from postrider_identity.scim_destinations)";
    site.world.database.execute(analyze_as_another).await;
    site.world.join(staff, eve).await;

    let plans = deliver_explained(&site).await;
    for column in ["as has_host_mark", "as remote_ids"] {
        let links = links_read_for(column, &plans);
        assert!(links <= 10.0, "{links} links for {column}");
    }
    assert_eq!(site.mock.members("Staff"), ["ada", "ben", "eve"]);
}

#[tokio::test]
async fn a_group_of_most_users_reads_each_link_once() {
    let site = Imitated::new(PLAIN).await;
    let ([_, _, eve], staff) = site.staff().await;
    site.world.database.execute(ADD_LINKED_USERS).await;
    // The group is known to have m1 to m1500, and m1501 is yet to join. The links of m1 and m1501 are in doubt.
    // Another 1,200 members have no link.
    let add_members = "
        insert into postrider_identity.accounts (id, handle)
        select gen_random_uuid(), 'unlinked' || n from generate_series(1, 1200) n;
        insert into postrider_identity.group_members (group_id, account_id)
        select g.id, a.id from postrider_identity.groups g, postrider_identity.accounts a
         where a.handle like 'unlinked%' or a.handle in (select 'm' || generate_series(1, 1501));
        update postrider_identity.scim_links set members = members || array(select 'm' || generate_series(1, 1500))
         where kind = 'group';
        update postrider_identity.scim_links set doubted_attributes = '{id}' where remote_id in ('m1', 'm1501')";
    site.world.database.execute(add_members).await;
    site.world.join(staff, eve).await;

    let links = links_read_for("as remote_ids", &deliver_explained(&site).await);
    assert!(links <= 2004.0, "{links} links");
    assert_eq!(site.mock.members("Staff"), ["ada", "ben", "eve"]);
    let sizes = "select array[cardinality(members), cardinality(missing)] from postrider_identity.scim_links
                  where kind = 'group'";
    assert_eq!(site.world.database.scalar::<Vec<i32>>(sizes).await, [1503, 1201]);
}

#[tokio::test]
async fn a_group_that_lacks_very_many_members_waits_only_for_those_with_a_delivery() {
    let site = Imitated::new(PLAIN).await;
    let (_, staff) = site.staff().await;
    let add_unlinked_members = "
        with created as (
            insert into postrider_identity.accounts (id, handle)
            select gen_random_uuid(), 'm' || n from generate_series(1, 1200) n returning id)
        insert into postrider_identity.group_members (group_id, account_id)
        select g.id, created.id from created, postrider_identity.groups g";
    site.world.database.execute(add_unlinked_members).await;
    let channel = site.world.channel();
    let attempt_staff = async || attempt(&site.world, &channel, site.destination, Subject::Group(staff)).await;

    let zoe = site.world.account("zoe").await;
    assert_eq!(attempt_staff().await, Outcome::Succeeded);

    site.world.join(staff, zoe).await;
    assert!(matches!(attempt_staff().await, Outcome::Deferred { .. }));
}
