//! A refusal leads to the one other request that may help, and holds up no other attribute or member.

use std::time::{Duration, Instant};

use postrider::channels::scim::ChangeMethod;
use postrider::queue::{self, Operator};
use postrider_actors::DeliveryId;
use serde_json::{Value, json};

use crate::scim::fixture::SOON;
use crate::scim::front::Request;
use crate::scim::mock::{PLAIN, Profile};
use crate::scim::site::{
    DISABLE, ENABLE, HIDDEN_MEMBERS, RENAME, Site, is_change, is_patch, operation, reply, sends_whole_list,
};
use support::eventually;

const SCIM_404: &str = r#"{"schemas":["urn:ietf:params:scim:api:messages:2.0:Error"],"status":"404"}"#;

fn is_probe(request: &Request) -> bool {
    request.target.contains("count=")
}

fn confirm_with_empty_200(request: &Request, answer: &mut (String, Value)) {
    if is_patch(request) {
        *answer = ("200 OK".into(), Value::Null);
    }
}

/// A destination with the accounts user1, user2 and so on, and the empty group Staff. The host's id of the group is g.
async fn site_with_empty_group(profile: Profile, accounts: i32) -> Site {
    let site = Site::new(profile).await;
    let put_accounts = "select postrider.put_account(n::text, 'user' || n, null) from generate_series(1, $1) n";
    sqlx::query(put_accounts).bind(accounts).execute(site.world.pool()).await.unwrap();
    site.world.database.execute("select postrider.put_group('g', 'Staff')").await;

    site.deliver().await;
    site
}

fn sets_new_user_name(request: &Request) -> bool {
    let mut operations = request.body["Operations"].as_array().into_iter().flatten();
    request.body["userName"] == "ida" || operations.any(|operation| operation["path"] == "userName")
}

#[tokio::test]
async fn a_400_to_a_users_patch_leads_to_one_put_unless_patch_is_pinned() {
    for (method, puts, end) in [(ChangeMethod::Automatic, 1, "succeeded"), (ChangeMethod::Patch, 0, "failed 400")] {
        let site = Site::new(PLAIN).await;
        let ([ada, ..], _) = site.staff().await;
        site.pin(method).await;
        site.mock.set("ada", "title", json!("Countess"));
        site.answer(is_patch, "400 Bad Request");

        site.world.change(ada, RENAME).await;

        assert_eq!((site.deliver().await.matches("PUT").count(), site.last_end().await), (puts, end.into()));
        assert_eq!(site.mock.named(if puts == 1 { "ida" } else { "ada" })["title"], "Countess");
    }
}

#[tokio::test]
async fn a_refused_name_is_reported_by_its_first_refusal_and_holds_up_no_other_attribute() {
    let site = Site::new(PLAIN).await;
    let ([ada, ..], _) = site.staff().await;
    site.take_up(|request, _| {
        let kind = if is_patch(request) { "mutability" } else { "invalidValue" };
        sets_new_user_name(request).then(|| reply("400 Bad Request", &json!({ "scimType": kind }).to_string()))
    });

    for (change, is_active) in [(RENAME, true), (DISABLE, false), (ENABLE, true)] {
        site.world.change(ada, change).await;
        assert_eq!(site.deliver().await.matches("PUT").count(), 1);
        let failures: Vec<String> =
            site.world.ends().await.into_iter().filter(|end| end.starts_with("failed")).collect();
        assert_eq!(failures, ["failed mutability"]);

        let user = site.mock.named("ada");
        assert_eq!((&user["displayName"], &user["active"]), (&json!("ida"), &json!(is_active)));
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_joiner_who_gets_500_or_403_holds_up_no_other() {
    for head in ["500 Internal Server Error", "403 Forbidden"] {
        let site = Site::new(PLAIN).await;
        let ([.., eve], staff) = site.staff().await;
        let zoe = site.world.account("zoe").await;
        site.deliver().await;
        site.take_up(move |request, mock| {
            let names_eve = request.body.to_string().contains(mock.named("eve")["id"].as_str().unwrap());
            names_eve.then(|| reply(head, ""))
        });

        site.world.join(staff, eve).await;
        site.world.join(staff, zoe).await;
        let subsystem = site.world.start().await;
        eventually(SOON, "Zoe has joined", async || site.mock.members("Staff") == ["ada", "ben", "zoe"]).await;
        eventually(SOON, "the refusal shows", async || {
            site.world.ends().await.iter().any(|end| end.ends_with(&head[..3]))
        })
        .await;
        subsystem.shut_down().await;
    }
}

#[tokio::test]
async fn a_404_with_a_scim_error_is_not_asked_for_again() {
    let site = Site::new(PLAIN).await;
    let ([.., eve], _) = site.staff().await;
    site.take_up(|request, _| (!is_probe(request)).then(|| reply("404 Not Found", SCIM_404)));

    site.world.purge(eve).await;

    assert_eq!((site.deliver().await, site.last_end().await), ("DELETE GET GET".into(), "succeeded".into()));
}

#[tokio::test]
async fn the_deletion_of_a_missing_user_ends_at_one_request_a_second() {
    let site = Site::new(PLAIN).await;
    let ([.., eve], _) = site.staff().await;

    // Limiters differ in how they refuse, and some round the wait down.
    let heads = ["429 Too Many Requests\r\nRetry-After: 0", "503 Service Unavailable"];
    let mut refusals = heads.into_iter().cycle();
    let mut next_answer = Some(Instant::now());
    site.take_up(move |request, _| {
        // The request after an answer is always refused, so that a slow machine meets the limit too.
        if Instant::now() < *next_answer.get_or_insert_with(|| Instant::now() + Duration::from_secs(1)) {
            return refusals.next().map(|head| reply(head, ""));
        }
        next_answer = None;
        (!is_probe(request)).then(|| reply("404 Not Found", SCIM_404))
    });
    site.world.purge(eve).await;
    site.deliver().await;

    assert_eq!(site.last_end().await, "succeeded");
}

#[tokio::test]
async fn a_user_is_deleted_if_an_outage_ends_while_the_probe_waits() {
    let site = Site::new(PLAIN).await;
    let ([.., eve], _) = site.staff().await;
    let mut replies = [reply("404 Not Found", SCIM_404), reply("429 Too Many Requests", "")].into_iter();
    site.take_up(move |_, _| replies.next());

    site.world.purge(eve).await;
    site.deliver().await;

    assert_eq!((site.mock.named("eve"), site.last_end().await), (Value::Null, "succeeded".into()));
}

#[tokio::test]
async fn an_empty_200_is_not_believed_if_its_probe_gets_503() {
    let site = Site::new(PLAIN).await;
    let ([ada, _, eve], staff) = site.staff().await;
    let subsystem = site.world.start().await;

    // This teaches that the destination confirms with an empty 200.
    site.answer(is_patch, "200 OK");
    site.world.change(ada, RENAME).await;
    site.world.settled().await;

    let mut replies = [reply("200 OK", ""), reply("503 Service Unavailable", "")].into_iter();
    site.take_up(move |request, _| (is_patch(request) || is_probe(request)).then(|| replies.next()).flatten());
    site.world.join(staff, eve).await;
    site.world.settled().await;
    subsystem.shut_down().await;

    assert_eq!(site.mock.members("Staff"), ["ada", "ben", "eve"]);
}

#[tokio::test]
async fn a_joiner_can_leave_if_the_repeat_of_an_empty_200_is_refused() {
    for (profile, head) in [(PLAIN, "429 Too Many Requests"), (HIDDEN_MEMBERS, "400 Bad Request")] {
        let site = Site::new(Profile { rewrites: confirm_with_empty_200, ..profile }).await;
        let ([.., eve], staff) = site.staff().await;
        site.take_up(move |request, mock| {
            let is_repeat = is_change(request) && operation(request).0 != "remove" && mock.members("Staff").len() == 3;
            is_repeat.then(|| reply(head, ""))
        });

        site.world.join(staff, eve).await;
        let subsystem = site.world.start().await;
        eventually(SOON, "an attempt has ended", async || site.last_end().await != "pending").await;
        subsystem.shut_down().await;
        assert!(site.front.requests().into_iter().filter(is_patch).count() > 1, "the join was repeated");
        assert_eq!(site.mock.members("Staff"), ["ada", "ben", "eve"]);

        site.world.leave(staff, eve).await;
        site.deliver().await;

        assert_eq!(site.mock.members("Staff"), ["ada", "ben"], "after {head}");
    }
}

#[tokio::test]
async fn two_hidden_joiners_count_as_members_if_their_repeat_is_refused_as_a_duplicate() {
    // Without a reason, only a search can show that they are members.
    let searchable = Profile { user_filters: &["externalId", "groups.value"], ..HIDDEN_MEMBERS };
    for (profile, refusal) in [(HIDDEN_MEMBERS, r#"{"scimType":"uniqueness"}"#), (searchable, "")] {
        let site = Site::new(Profile { rewrites: confirm_with_empty_200, ..profile }).await;
        let ([.., eve], staff) = site.staff().await;
        let zoe = site.world.account("zoe").await;
        site.deliver().await;
        site.take_up(move |request, mock| {
            let is_repeat = is_change(request) && mock.members("Staff").len() == 4;
            is_repeat.then(|| reply("409 Conflict", refusal))
        });

        site.world.join(staff, eve).await;
        site.world.join(staff, zoe).await;
        site.deliver().await;

        assert_eq!(site.mock.members("Staff"), ["ada", "ben", "eve", "zoe"]);
        assert_eq!(site.last_end().await, "succeeded", "after the refusal `{refusal}`");
    }
}

#[tokio::test]
async fn a_joiner_whose_repeat_is_refused_counts_as_a_member_although_the_group_was_read_before() {
    let site = Site::new(Profile { rewrites: confirm_with_empty_200, ..PLAIN }).await;
    let ([_, ben, eve], staff) = site.staff().await;
    site.take_up(|request, mock| {
        let is_repeat = is_change(request) && mock.members("Staff") == ["ada", "eve"];
        is_repeat.then(|| reply("409 Conflict", ""))
    });

    // The read that follows Ben's removal comes before Eve's addition.
    site.world.leave(staff, ben).await;
    site.world.join(staff, eve).await;
    site.deliver().await;

    assert_eq!(site.mock.members("Staff"), ["ada", "eve"]);
    assert_eq!(site.last_end().await, "succeeded");
}

#[tokio::test]
async fn a_first_attempt_reports_a_conflict_in_an_empty_group_if_another_user_joins() {
    let site = site_with_empty_group(PLAIN, 2).await;
    let database = &site.world.database;

    // The joiner with the lower id is sent first.
    let ids = ["user1", "user2"].map(|name| site.mock.named(name)["id"].to_string());
    let first = ids.into_iter().min().unwrap();
    site.take_up(move |request, _| {
        request.body.to_string().contains(&first).then(|| reply("409 Conflict", r#"{"scimType":"uniqueness"}"#))
    });
    database.execute("select postrider.put_member('g', n::text) from generate_series(1, 2) n").await;
    site.deliver().await;

    assert_eq!(site.mock.members("Staff").len(), 1);
    let ends = site.world.ends().await;
    assert!(ends.contains(&"failed uniqueness".to_owned()), "{ends:?}");
}

#[tokio::test]
async fn a_returning_member_who_is_shown_and_refused_as_a_duplicate_needs_no_other_request() {
    let site = Site::new(PLAIN).await;
    let ([ada, ben, _], staff) = site.staff().await;
    site.world.leave(staff, ben).await;
    site.deliver().await;

    // A read that shows Ben may be older than his removal, so it does not confirm him by itself.
    site.mock.set("Staff", "members", site.users(&["ada", "ben"]));
    site.take_up(|request, _| {
        let is_addition = is_change(request) && operation(request).0 != "remove";
        is_addition.then(|| reply("409 Conflict", r#"{"scimType":"uniqueness"}"#))
    });
    site.world.leave(staff, ada).await;
    site.world.join(staff, ben).await;

    assert_eq!((site.deliver().await, site.last_end().await), ("PATCH GET PATCH".into(), "succeeded".into()));
    assert_eq!(site.mock.members("Staff"), ["ben"]);
}

#[tokio::test]
async fn joiners_who_were_forbidden_raise_no_alarm_when_they_leave() {
    let site = site_with_empty_group(PLAIN, 2).await;
    let database = &site.world.database;

    site.answer(is_change, "403 Forbidden");
    database.execute("select postrider.put_member('g', n::text) from generate_series(1, 2) n").await;
    site.deliver().await;
    assert_eq!(site.last_end().await, "failed 403");

    database.execute("select postrider.remove_member('g', n::text) from generate_series(1, 2) n").await;

    assert_eq!((site.deliver().await, site.last_end().await), (String::new(), "succeeded".into()));
}

#[tokio::test]
async fn many_hidden_duplicates_cost_few_reads_and_one_backoff_under_a_rate_limit() {
    let site = site_with_empty_group(Profile { rewrites: confirm_with_empty_200, ..HIDDEN_MEMBERS }, 30).await;
    let database = &site.world.database;

    // The first request adds them all. The limit ends each attempt after a few refusals.
    let mut changes = 0_usize;
    site.take_up(move |request, _| {
        changes += usize::from(is_change(request));
        match changes {
            _ if !is_change(request) => None,
            1 => None,
            _ if changes.is_multiple_of(8) => Some(reply("429 Too Many Requests\r\nRetry-After: 0", "")),
            _ => Some(reply("409 Conflict", r#"{"scimType":"uniqueness"}"#)),
        }
    });
    database.execute("select postrider.put_member('g', n::text) from generate_series(1, 30) n").await;
    let methods = site.deliver().await;

    assert_eq!(site.mock.members("Staff").len(), 30);
    let ends = site.world.ends().await;
    assert!(!ends.iter().any(|end| end.starts_with("failed")), "{ends:?} after {methods}");

    let attempts: i32 = database.scalar("select max(attempt) from postrider.deliveries").await;
    assert_eq!(attempts, 2, "a retry that has settled some duplicates does not count");
    assert!(methods.matches("GET").count() < 30, "fewer reads than duplicates: {methods}");
}

#[tokio::test]
async fn a_scim_error_is_no_deletion_while_its_probe_is_refused() {
    for head in ["429 Too Many Requests", "429 Too Many Requests\r\nRetry-After: 600", "503 Service Unavailable"] {
        let site = Site::new(PLAIN).await;
        let ([.., eve], _) = site.staff().await;
        site.take_up(move |request, _| {
            Some(if is_probe(request) { reply(head, "") } else { reply("404 Not Found", SCIM_404) })
        });

        site.world.purge(eve).await;
        let subsystem = site.world.start().await;
        eventually(SOON, "an attempt has ended", async || site.last_end().await != "pending").await;
        subsystem.shut_down().await;

        assert_eq!(site.last_end().await, format!("pending {}", &head[..3]));
        assert_eq!(site.in_doubt().await, ["eve"]);
    }
}

#[tokio::test]
async fn a_user_is_deleted_after_a_scim_error_for_every_path() {
    let site = Site::new(PLAIN).await;
    let ([.., eve], _) = site.staff().await;

    // The outage ends at the worst moment: between the second attempt's DELETE and its probe.
    let mut deletions = 0;
    site.take_up(move |request, _| {
        let is_down = deletions < 2;
        deletions += usize::from(request.method == "DELETE");
        is_down.then(|| reply("404 Not Found", SCIM_404))
    });
    site.world.purge(eve).await;
    site.deliver().await;

    assert_eq!((site.mock.named("eve"), site.last_end().await), (Value::Null, "succeeded".into()));
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn access_that_an_operator_lets_stay_fails_no_later_change_of_the_group() {
    for (is_cancelled, end) in [(true, "succeeded"), (false, "failed access_remains")] {
        let site = Site::new(PLAIN).await;
        let ([ada, _, eve], staff) = site.staff().await;
        site.answer(
            |request| is_change(request) && (operation(request).0 == "remove" || sends_whole_list(request)),
            "403 Forbidden",
        );
        site.world.leave(staff, ada).await;
        site.deliver().await;

        if is_cancelled {
            let failure = DeliveryId::from_uuid(site.world.rows().await.pop().unwrap().id);
            queue::cancel(&mut site.world.database.connect().await, failure, &Operator::new("olga").unwrap())
                .await
                .unwrap();
        }
        site.world.join(staff, eve).await;
        site.deliver().await;

        assert_eq!(site.mock.members("Staff"), ["ada", "ben", "eve"]);
        assert_eq!((site.last_end().await, site.in_doubt().await.is_empty()), (end.into(), is_cancelled));
    }
}
