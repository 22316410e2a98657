//! The summary and the admin page say who may still have access. The tests write the failures themselves.

use postrider::queue::Operator;
use postrider::web::admin::{Admin, Role, Visitor, router};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::scim::fixture::{Imitated, ScimFixture};
use crate::scim::mock::PLAIN;
use support::http::request;
use support::program::{ProgramOutput, run};

/// Ends the first delivery of each key, long ago.
const EXPIRE: &str = "update postrider.deliveries
                         set status = 'failed', last_error = 'expired', status_since = now() - interval '9 days'
                       where status = 'pending' and claimable";
const HEADLINE: &str = "Users may still have access at a SCIM destination";

pub async fn summary(world: &ScimFixture, flags: &[&str]) -> ProgramOutput {
    run(&[&["deliveries", "summary", "--database-url", &world.database.url()], flags].concat()).await
}

/// The words for each holder in `--json`, sorted.
pub async fn holders(world: &ScimFixture) -> Vec<String> {
    let problems = summary(world, &["--json"]).await.json();
    let holders = problems.as_array().unwrap().iter().filter_map(|problem| problem["may_have_access"].as_array());
    let mut holders: Vec<String> = holders.flatten().map(|holder| holder["who"].as_str().unwrap().into()).collect();
    holders.sort();
    holders
}

async fn overview(world: &ScimFixture, query: &str) -> String {
    let visitor = |_: &_| Some(Visitor { operator: Operator::new("olga")?, role: Role::Operator });
    let admin = Admin::new(world.database.options(), visitor).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let server = tokio::spawn(axum::serve(listener, router(admin)).into_future());

    let page = request(&address, &format!("GET /{query}"), "", "").await.body;
    server.abort();
    page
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
    for words in [HEADLINE, "may still have access at app", member, "failed with expired", "and 3 more", "next: Fix"] {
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
    run(&["deliveries", "cancel", id, "--by", "olga", "--database-url", &world.database.url()]).await.ok();
    let after = summary(world, &[]).await;
    assert!(!(after.stdout + &after.stderr).contains("may still"));
}

#[tokio::test]
async fn revocations_that_expired_or_wait_behind_a_failure_are_named_if_the_own_tables_decide() {
    let site = site_with(4, "user").await;
    let world = &site.world;
    world.database.execute("select postrider.put_group('old', 'Old')").await;
    world.deliver().await;
    let changes = "select postrider.put_account('1', 'ada', null), postrider.put_account('4', 'dan', null);
                   select postrider.remove_account('1'), postrider.remove_member('g', '2');
                   select postrider.put_account('3', 'user3', null, active => false), postrider.remove_group('old')";
    world.database.execute(&format!("{changes}; {EXPIRE}")).await;

    let expected = [
        "former members of the group “old”",
        "the user “1”",
        "the user “1”, in the group “Staff”",
        "the user “user2”, in the group “Staff”",
        "the user “user3”",
    ];
    assert_eq!(holders(world).await, expected);

    // An account of the host's own directory would look deleted.
    world.database.execute("update postrider.channels set served_from = '{host}'").await;
    assert_eq!(holders(world).await, [""; 0]);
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
