//! The summary, the admin page and the API say who may still have access. Most tests write the failures themselves.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::Router;
use postrider::queue::Operator;
use postrider::web::admin::{self, Admin, Role, Visitor};
use postrider::web::api::{self, Api};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::scim::fixture::{Imitated, SOON, ScimFixture};
use crate::scim::front::{Behind, Request};
use crate::scim::mock::{Mock, PLAIN};
use support::eventually;
use support::http::{Response, request};
use support::program::{ProgramOutput, run};

/// Ends the first delivery of each key, long ago.
const EXPIRE: &str = "update postrider.deliveries
                         set status = 'failed', last_error = 'expired', status_since = now() - interval '9 days'
                       where status = 'pending' and claimable";
const WAIT_THREE_MINUTES: &str =
    "update postrider.deliveries set created_at = created_at - interval '3 min' where status = 'pending'";
const USE_HOST_DIRECTORY: &str = "update postrider.channels set served_from = '{host}'";
const DISABLE_USER_1: &str = "select postrider.put_account('1', 'user1', null, active => false)";
const HEADLINE: &str = "Users may still have access at a SCIM destination";
const SUSPICION: &str = "and may be ones that take access away";
const NOBODY: [&str; 0] = [];

async fn postrider(world: &ScimFixture, arguments: &[&str]) -> ProgramOutput {
    run(&[arguments, &["--database-url", &world.database.url()]].concat()).await
}

pub async fn summary(world: &ScimFixture, flags: &[&str]) -> ProgramOutput {
    postrider(world, &[&["deliveries", "summary"], flags].concat()).await
}

/// The elements of all lists `may_have_access` in `--json`, sorted.
async fn entries(world: &ScimFixture) -> Vec<Value> {
    let problems = summary(world, &["--json"]).await.json();
    let lists = problems.as_array().unwrap().iter().filter_map(|problem| problem["may_have_access"].as_array());
    let mut entries: Vec<Value> = lists.flatten().cloned().collect();
    entries.sort_by_key(|entry| entry["who"].to_string());
    entries
}

/// The words for each holder in `--json`, sorted. Those of a change that only might take access away begin with `?`.
pub async fn holders(world: &ScimFixture) -> Vec<String> {
    let words = |entry: &Value| {
        let mark = if entry["certain"] == true { "" } else { "?" };
        format!("{mark}{}", entry["who"].as_str().unwrap())
    };
    let mut holders: Vec<String> = entries(world).await.iter().map(words).collect();
    holders.sort();
    holders
}

async fn get(router: Router, path: &str, headers: &str) -> Response {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let server = tokio::spawn(axum::serve(listener, router).into_future());

    let response = request(&address, &format!("GET /{path}"), headers, "").await;
    server.abort();
    response
}

async fn overview(world: &ScimFixture, query: &str) -> String {
    let visitor = |_: &_| Some(Visitor { operator: Operator::new("olga")?, role: Role::Operator });
    get(admin::router(Admin::new(world.database.options(), visitor).unwrap()), query, "").await.body
}

/// Reads the API's summary with a new token. `token` has its name and its flags.
async fn api_summary(world: &ScimFixture, token: &[&str]) -> Response {
    let token = postrider(world, &[&["tokens", "add", "--by", "olga"], token].concat()).await.ok();
    let authorization = format!("Authorization: Bearer {}\r\n", token.trim());
    get(api::router(Api::new(world.database.options())), "summary", &authorization).await
}

/// Sends the accounts 1 to `count` with the user names `name1` and so on, and the group Staff with all of them.
async fn site_with(count: u32, name: &str) -> Imitated {
    let site = Imitated::new(PLAIN).await;
    let each = |call: &str| format!("select postrider.{call} from generate_series(1, {count}) n;");
    site.world.database.execute(&each(&format!("put_account(n::text, '{name}' || n, null)"))).await;
    site.world.deliver().await;

    let join = each("put_member('g', n::text)");
    site.world.database.execute(&format!("select postrider.put_group('g', 'Staff'); {join}")).await;
    site.world.deliver().await;
    site
}

#[tokio::test]
async fn the_members_that_a_link_notes_are_named_however_old_the_failure_is_until_it_is_cancelled() {
    let site = site_with(12, "<i>ada@a.example").await;
    let world = &site.world;
    world.database.execute(&format!("select postrider.put_group('g', 'Crew'); {EXPIRE}")).await;
    assert!(!summary(world, &[]).await.ok().contains("may still"), "a failed renaming gives nobody access");

    let note =
        "update postrider_identity.scim_links set keeps_access = members || E'x\\x1b[2J'::text where kind = 'group'";
    world.database.execute(note).await;
    let text = summary(world, &[]).await.ok();
    let member = "- the user “<i>ada@a.example1”, in the group “Crew”";
    for words in [HEADLINE, "may still have access at app", member, "failed with expired", "and 3 more", "next: Retry"]
    {
        assert!(text.contains(words), "{words}: {text}");
    }

    let problems = summary(world, &["--json"]).await.json();
    let listed = problems[0]["may_have_access"].as_array().unwrap();
    let shown = |holder: &Value| json!([holder["user"], holder["group"], holder["destination"], holder["capped"]]);
    assert_eq!((listed.len(), shown(&listed[0])), (13, json!(["x\u{1b}[2J", "Crew", "app", false])));
    assert!(text.contains("with the id “x\\u{1b}[2J” at the destination"), "{text}");

    let page = overview(world, "").await;
    for words in [HEADLINE, "Wrong now", "…@a.example1”, in the group “Crew”", "and 3 more", "Show addresses"] {
        assert!(page.contains(words), "{words}: {page}");
    }
    let page = overview(world, &format!("channels/scim?owner={}&addresses=shown", site.destination)).await;
    assert!(page.contains("“&lt;i&gt;ada@a.example1”"), "{page}");

    let id = listed[0]["delivery"].as_str().unwrap();
    let plan = postrider(world, &["deliveries", "cancel", "--channel", "scim", "--dry-run"]).await.stderr;
    assert!(plan.contains("warning: SCIM changes: 1. If one of them takes access away"), "{plan}");
    postrider(world, &["deliveries", "cancel", id, "--by", "olga"]).await.ok();
    let after = summary(world, &[]).await;
    assert!(!(after.stdout + &after.stderr).contains("may still"));
}

#[tokio::test]
async fn revocations_that_no_attempt_has_read_are_named_if_the_own_tables_decide() {
    let site = site_with(4, "user").await;
    let world = &site.world;
    world.database.execute("select postrider.put_group('old', 'Old')").await;
    world.deliver().await;
    let changes = "select postrider.put_account('1', 'ada', null), postrider.put_account('4', 'dan', null);
                   select postrider.remove_account('1'), postrider.remove_member('g', '2');
                   select postrider.put_account('3', 'user3', null, active => false), postrider.remove_group('old')";
    world.database.execute(&format!("{changes}; {EXPIRE}; {WAIT_THREE_MINUTES}")).await;

    let expected = [
        "former members of the group “old”",
        "the user “1”",
        "the user “1”, in the group “Staff”",
        "the user “user2”, in the group “Staff”",
        "the user “user3”",
    ];
    assert_eq!(holders(world).await, expected);

    // An account that a policy hides would look deleted.
    world.database.execute("alter table postrider_identity.accounts enable row level security").await;
    let holders = holders(world).await;
    assert!(holders.len() == 5 && holders.iter().all(|holder| holder.starts_with('?')), "{holders:?}");
}

#[tokio::test]
async fn a_revocation_on_its_way_is_not_named_until_it_is_overdue() {
    let site = site_with(1, "user").await;
    let world = &site.world;
    let refused_name = format!("select postrider.put_account('1', 'ada', null); {EXPIRE}");
    let awaits_evidence =
        "update postrider_identity.scim_links set keeps_access = array[remote_id] where kind = 'user';
                           update postrider.deliveries
                              set last_error = 'waiting_for_evidence', due_at = now() + interval '1 min'
                            where status = 'pending'";
    for step in [format!("{refused_name}; {DISABLE_USER_1}").as_str(), awaits_evidence] {
        world.database.execute(step).await;
        assert_eq!(holders(world).await, NOBODY, "{step}");
        assert!(!summary(world, &[]).await.ok().contains(HEADLINE), "{step}");
    }

    for target in [&["scim", "hold", "app"][..], &["deliveries", "hold", "--channel", "scim", "--all"]] {
        postrider(world, &[target, &["--by", "olga"]].concat()).await.ok();
        assert_eq!(holders(world).await, ["the user “user1”"], "{target:?}");

        let release = Vec::from_iter(target.iter().map(|word| if *word == "hold" { "release" } else { *word }));
        postrider(world, &[&release[..], &["--by", "olga"]].concat()).await.ok();
        assert_eq!(holders(world).await, NOBODY, "{target:?}");
    }

    // No problem counts a delivery that is deferred as usual.
    world.database.execute(WAIT_THREE_MINUTES).await;
    let problems = summary(world, &["--json"]).await.json();
    let late = problems.as_array().unwrap().iter().find(|problem| problem["state"] == "late").unwrap();
    assert_eq!((&late["deliveries"], &late["may_have_access"][0]["user"]), (&json!(0), &json!("user1")));
    let text = summary(world, &[]).await.ok();
    assert!(text.contains(HEADLINE) && text.contains("still waits after waiting_for_evidence"), "{text}");
}

#[tokio::test]
async fn every_view_names_a_leaver_of_a_host_directory_while_her_removal_is_retried() {
    let mock = Mock::new(PLAIN);
    let Behind::Script(script) = mock.behind() else { panic!("a script") };
    let is_down = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&is_down);
    let behind = Behind::Script(Arc::new(move |request: &Request| {
        if flag.load(Ordering::Relaxed) { ("503 Service Unavailable".into(), String::new()) } else { script(request) }
    }));
    let site = Imitated::behind(behind, mock).await;
    let world = &site.world;
    let ([_, ben, eve], _) = site.staff().await;
    let remote_id = site.mock.named("eve")["id"].as_str().unwrap().to_owned();

    is_down.store(true, Ordering::Relaxed);
    world.purge(eve).await;
    world.change(ben, "update postrider_identity.accounts set handle = 'benno' where id = $1").await;
    let subsystem = world.start().await;
    let retried = "select count(*) from postrider.deliveries where status = 'pending' and last_error = '503'";
    eventually(SOON, "both changes are retried", async || world.database.scalar::<i64>(retried).await == 2).await;
    subsystem.shut_down().await;
    world.database.execute(USE_HOST_DIRECTORY).await;

    let who = format!("the user “{eve}” with the id “{remote_id}” at the destination");
    assert_eq!(holders(world).await, [who.as_str()]);
    for view in [summary(world, &[]).await.ok(), overview(world, "").await] {
        assert!([HEADLINE, &who, "still waits after 503"].iter().all(|words| view.contains(words)), "{view}");
    }

    let mut entry = entries(world).await.remove(0);
    let capped = entry.as_object_mut().unwrap().remove("capped").unwrap();
    assert_eq!((&entry["user"], &entry["failed"]), (&json!(eve), &json!(false)));
    let api = api_summary(world, &["monitor", "--read-only"]).await.is(200);
    assert_eq!((&api["may_have_access"], &api["may_have_access_capped"]), (&json!([entry]), &capped));

    for token in [["customer", "--customer", "acme"], ["sender", "--allow", "mail"]] {
        let refusal = api_summary(world, &token).await.is(403).to_string();
        assert!(!refusal.contains(&eve.to_string()), "{refusal}");
    }
}

#[tokio::test]
async fn an_unread_change_of_a_host_directory_is_only_said_to_have_not_arrived() {
    let site = site_with(1, "user").await;
    let world = &site.world;
    let newcomer = "select postrider.put_account('2', 'user2', null)";
    world.database.execute(&format!("{USE_HOST_DIRECTORY}; {DISABLE_USER_1}; {newcomer}; {WAIT_THREE_MINUTES}")).await;

    assert_eq!(holders(world).await, ["?the user “user1”"]);
    for view in [summary(world, &[]).await.ok(), overview(world, "").await] {
        assert!(view.contains(SUSPICION) && !view.contains("may still have access"), "{view}");
    }

    // This attempt has ended before it could read the user.
    let defer = "update postrider.deliveries set history = '{1 1800000000000 2 deferred ab12cd34 missing_directory}'
                  where status = 'pending'";
    world.database.execute(&format!("{defer}; {EXPIRE}")).await;
    assert_eq!(holders(world).await, ["?the user “user1”"]);
    assert!(summary(world, &[]).await.ok().contains(HEADLINE));
}

#[tokio::test]
async fn a_leaver_whom_an_unanswered_post_may_have_created_is_named() {
    let site = Imitated::new(PLAIN).await;
    let world = &site.world;
    world.database.execute(&format!("{DISABLE_USER_1}; {WAIT_THREE_MINUTES}")).await;
    assert_eq!(holders(world).await, NOBODY);

    let post = "insert into postrider_identity.scim_creations
                select id, postrider.account_id('1'), now() from postrider_identity.scim_destinations";
    world.database.execute(post).await;
    assert_eq!(holders(world).await, ["the user “user1”"]);

    let note = "update postrider_identity.scim_creations set keeps_access = true";
    world.database.execute(&format!("{USE_HOST_DIRECTORY}; {note}")).await;
    assert_eq!(holders(world).await, ["the user “user1”"]);
}

#[tokio::test]
async fn a_group_that_is_too_large_to_compare_is_said_to_have_a_change_that_has_not_arrived() {
    let site = site_with(2, "user").await;
    let world = &site.world;
    world.database.execute(&format!("select postrider.remove_member('g', '2'); {EXPIRE}")).await;
    assert_eq!(holders(world).await, ["the user “user2”, in the group “Staff”"]);

    let enlarge = "update postrider_identity.scim_links
                      set members = members || array(select 'x' || generate_series(1, 50000)) where kind = 'group'";
    world.database.execute(enlarge).await;
    assert_eq!(holders(world).await, ["?the group “Staff”"]);
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn every_view_says_that_a_backlog_was_not_checked_whole_and_names_a_leaver_behind_it() {
    let site = site_with(1, "user").await;
    let world = &site.world;
    let backlog = "insert into postrider.deliveries (id, event_id, channel, owner, subject, destination, payload, due_at)
                   select postrider.new_id(), s.id, 'scim', s.id, gen_random_uuid(), s.base_url, '{}', now() - interval '3 min'
                     from postrider_identity.scim_destinations s, generate_series(1, 10001)";
    world.database.execute(&format!("{backlog}; {WAIT_THREE_MINUTES}")).await;

    let json = summary(world, &["--json"]).await.stderr;
    for view in [summary(world, &[]).await.ok(), json, overview(world, "").await] {
        assert!(view.contains("Too many SCIM changes are overdue to check them all"), "{view}");
    }
    let api = api_summary(world, &["monitor"]).await.is(200);
    assert_eq!((&api["may_have_access"], &api["may_have_access_capped"]), (&json!([]), &json!(true)));

    world.database.execute(&format!("{DISABLE_USER_1}; {WAIT_THREE_MINUTES}")).await;
    let text = summary(world, &[]).await.ok();
    assert!(text.contains("the user “user1”") && text.contains("and maybe more"), "{text}");
}

#[tokio::test]
async fn the_advice_for_a_refused_change_does_not_wait_for_the_destination_to_be_fixed() {
    let site = site_with(1, "user").await;
    let refuse = EXPIRE.replace("expired", "mutability");
    site.world.database.execute(&format!("select postrider.put_account('1', 'ada', null); {refuse}")).await;

    let text = summary(&site.world, &[]).await.ok();
    assert!(text.contains("Its next change or a retry sends its current state"), "{text}");
}

#[tokio::test]
async fn a_role_or_database_without_the_identity_tables_gets_the_ids_that_it_can_read() {
    let site = site_with(1, "user").await;
    let world = &site.world;
    let fail = "select postrider.remove_group('g');
                update postrider_identity.scim_links
                   set keeps_access = array[remote_id], revocation = '{\"is_deletion\": true}' where kind = 'group';
                update postrider.deliveries
                   set status = 'failed', last_error = 'access_remains', ordering_key = null, ordinal = null
                 where status = 'pending'";
    world.database.execute(fail).await;

    let hide_accounts = format!("revoke all on postrider_identity.accounts from {}", support::role::NAME);
    for loss in [hide_accounts.as_str(), "drop table postrider_identity.scim_links"] {
        world.database.execute(loss).await;
        assert_eq!(holders(world).await, ["former members of the group “g”"], "{loss}");
    }
    world.database.execute("drop table postrider_identity.scim_destinations cascade").await;
    let text = summary(world, &[]).await.ok();
    assert!(text.contains(&format!("may still have access at {}", site.destination)), "{text}");
}
