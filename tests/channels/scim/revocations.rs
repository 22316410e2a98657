//! A change that takes access away succeeds only on evidence.

use std::num::NonZeroU32;
use std::time::Duration;

use postrider::channels::scim::{ChangeMethod, Subject};
use postrider::identity::{GroupId, delete_group};
use postrider::{Channel, Limits};
use postrider_actors::Outcome;
use serde_json::{Value, json};
use uuid::Uuid;

use crate::scim::fixture::SOON;
use crate::scim::front::{Lost, Request};
use crate::scim::mock::{PLAIN, Profile};
use crate::scim::played::{NOTHING_FOUND, Played, attempt, lease_about};
use crate::scim::site::{
    DISABLE, ENABLE, HIDDEN_ACTIVE, HIDDEN_MEMBERS, NO_CONTENT, RENAME_AND_DISABLE, Site, is_change, is_patch,
    operation, reply, sends_whole_list,
};
use support::eventually;

#[tokio::test]
async fn a_revocation_costs_one_read_at_most_and_other_changes_none() {
    let patching = ["PATCH GET", "PATCH", "PATCH", "PATCH GET", "DELETE GET", "DELETE GET"];
    // A read comes before each PUT, whose response is the resource. Each start asks once for the declaration.
    let putting = ["GET GET PUT", "GET GET PUT", "GET GET PUT", "GET GET PUT", "DELETE GET", "DELETE GET"];
    let without_patch = Profile { declares_patch: Some(false), methods: &["PUT"], ..PLAIN };

    for (profile, expected) in [(PLAIN, patching), (without_patch, putting)] {
        let site = Site::new(profile).await;
        let ([ada, _, eve], staff) = site.staff().await;
        let world = &site.world;

        world.change(eve, DISABLE).await;
        let disabling = site.deliver().await;
        world.change(eve, ENABLE).await;
        let enabling = site.deliver().await;
        world.join(staff, eve).await;
        let joining = site.deliver().await;
        world.leave(staff, ada).await;
        let leaving = site.deliver().await;
        world.purge(ada).await;
        let deletion = site.deliver().await;
        world.act(async |connection, recorder| delete_group(connection, recorder, staff).await).await;
        let group_deletion = site.deliver().await;

        assert_eq!([disabling, enabling, joining, leaving, deletion, group_deletion], expected);
        assert_eq!((site.mock.everything(), site.in_doubt().await), (world.everything().await, vec![]));
    }
}

#[tokio::test]
async fn members_join_and_leave_by_name_whatever_the_method_of_users() {
    for profile in [PLAIN, Profile { declares_patch: None, ..HIDDEN_MEMBERS }] {
        let site = Site::new(profile).await;
        site.answer(sends_whole_list, NO_CONTENT);
        let ([ada, _, eve], staff) = site.staff().await;
        site.world.database.execute("update postrider_identity.scim_destinations set patches = false").await;
        assert_eq!(site.mock.members("Staff"), ["ada", "ben"]);

        site.world.leave(staff, ada).await;
        site.world.join(staff, eve).await;
        site.front.fault(1, Lost::Request);
        site.deliver().await;

        assert_eq!(
            (site.mock.members("Staff"), site.last_end().await),
            (vec!["ben".into(), "eve".into()], "succeeded".into())
        );
    }
}

#[tokio::test]
async fn a_lost_response_neither_adds_a_joiner_twice_nor_rewrites_the_group() {
    let site = Site::new(PLAIN).await;
    let ([.., eve], staff) = site.staff().await;

    site.world.join(staff, eve).await;
    site.front.fault(0, Lost::Answer);

    assert_eq!(site.deliver().await, "PATCH GET");
    assert_eq!((site.mock.members("Staff").len(), site.last_end().await), (3, "succeeded".into()));
}

#[tokio::test]
async fn several_leavers_go_by_value_where_the_filter_is_unknown() {
    let site = Site::new(PLAIN).await;
    let ([ada, ben, eve], staff) = site.staff().await;
    site.world.join(staff, eve).await;
    site.deliver().await;
    site.take_up(|request, mock| match operation(request) {
        ("remove", "members") => {
            let mut members = mock.named("Staff")["members"].as_array().unwrap().clone();
            members.retain(|member| !request.body["Operations"][0]["value"].as_array().unwrap().contains(member));
            mock.set("Staff", "members", members.into());
            Some(reply("200 OK", &mock.named("Staff").to_string()))
        }
        _ => is_change(request).then(|| reply("501 Not Implemented", "")),
    });

    site.world.leave(staff, ada).await;
    site.world.leave(staff, ben).await;

    assert_eq!(site.deliver().await, "PATCH PATCH GET PATCH");
    assert_eq!((site.mock.members("Staff"), site.last_end().await), (vec!["eve".into()], "succeeded".into()));
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn members_come_back_if_a_removal_by_value_has_emptied_the_group() {
    for profile in [PLAIN, HIDDEN_MEMBERS] {
        let site = Site::new(profile).await;
        let ([ada, ..], staff) = site.staff().await;
        site.take_up(|request, mock| match operation(request) {
            ("remove", "members") => {
                mock.set("Staff", "members", json!([]));
                Some(reply(NO_CONTENT, ""))
            }
            ("remove", _) => Some(reply("400 Bad Request", "")),
            _ => None,
        });

        site.world.leave(staff, ada).await;
        site.deliver().await;

        assert_eq!(site.mock.members("Staff"), ["ben"]);
    }
}

#[tokio::test]
async fn access_that_every_form_leaves_is_a_failure_that_names_the_user() {
    for head in [NO_CONTENT, "200 OK", "403 Forbidden", "501 Not Implemented"] {
        let site = Site::new(PLAIN).await;
        let ([ada, ben, eve], staff) = site.staff().await;
        let crew = site.world.group("Crew").await;
        site.deliver().await;
        site.answer(is_change, head);

        site.world.leave(staff, ada).await;
        site.world.change(ben, DISABLE).await;
        site.world.purge(eve).await;
        site.world.act(async |connection, recorder| delete_group(connection, recorder, crew).await).await;
        site.deliver().await;

        let ends = site.world.ends().await;
        assert_eq!(ends[ends.len() - 4..], ["failed access_remains"; 4], "{head}");
        let mut in_doubt = site.in_doubt().await;
        in_doubt.sort();
        assert_eq!(in_doubt, ["Crew", "ada", "ben", "eve"], "{head}");

        site.take_up(|_, _| None);
        site.world.sync(site.destination).await;
        site.deliver().await;
        assert_eq!((site.mock.everything(), site.in_doubt().await), (site.world.everything().await, vec![]), "{head}");
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn put_is_the_last_form_unless_patch_is_pinned() {
    for (method, end) in [(ChangeMethod::Automatic, "succeeded"), (ChangeMethod::Patch, "failed access_remains")] {
        let site = Site::new(PLAIN).await;
        let ([ada, ben, _], staff) = site.staff().await;
        site.pin(method).await;
        site.answer(is_patch, NO_CONTENT);
        let last = if method == ChangeMethod::Patch { "" } else { " PUT" };

        site.world.change(ben, DISABLE).await;
        assert_eq!(site.deliver().await, format!("PATCH GET GET PATCH GET GET{last}"));
        assert_eq!(site.last_end().await, end);

        site.world.leave(staff, ada).await;
        assert_eq!(site.deliver().await.contains("PUT"), !last.is_empty());
        assert_eq!(site.last_end().await, end);
    }
}

#[tokio::test]
async fn a_read_that_lags_is_repeated_after_a_wait_and_causes_no_other_form() {
    let site = Site::new(PLAIN).await;
    let ([ada, ..], staff) = site.staff().await;
    let mut stale = Some(site.mock.named("Staff").to_string());
    site.take_up(move |request, _| stale.take_if(|_| !is_change(request)).map(|group| reply("200 OK", &group)));
    site.world.leave(staff, ada).await;

    assert_eq!(site.deliver().await, "PATCH GET GET");
    assert_eq!(site.last_end().await, "succeeded");

    site.answer(is_patch, NO_CONTENT);
    site.world.change(ada, DISABLE).await;
    let outcome = attempt(&site.world, &site.world.channel(), site.destination, Subject::User(ada)).await;
    assert!(matches!(outcome, Outcome::Deferred { wait, .. } if wait >= Duration::from_secs(10)), "{outcome:?}");
}

#[tokio::test]
async fn the_read_gets_an_attempt_of_its_own_if_the_operator_limits_the_rate() {
    let site = Site::new(PLAIN).await;
    let ([ada, ..], _) = site.staff().await;
    let limits = Limits { owner_per_second: NonZeroU32::new(5), ..Limits::default() };

    site.world.change(ada, DISABLE).await;
    let channel = site.world.channel().with_limits(limits);
    let outcome = attempt(&site.world, &channel, site.destination, Subject::User(ada)).await;

    assert!(matches!(outcome, Outcome::Deferred { wait: Duration::ZERO, .. }), "{outcome:?}");
    assert_eq!(site.front.lines(), [format!("PATCH /v2/Users/{}", site.mock.named("ada")["id"].as_str().unwrap())]);
}

#[tokio::test]
async fn a_read_that_meets_a_rate_limit_is_repeated_without_the_change() {
    let site = Site::new(PLAIN).await;
    let ([ada, ..], staff) = site.staff().await;
    let mut is_first = true;
    site.take_up(move |request, _| {
        (!is_change(request) && std::mem::take(&mut is_first)).then(|| reply("429 Too Many Requests", ""))
    });

    site.world.leave(staff, ada).await;

    assert_eq!(site.deliver().await, "PATCH GET GET");
}

#[tokio::test]
async fn a_refused_attribute_does_not_keep_a_user_enabled() {
    for (head, end) in [("400 Bad Request", "failed 400"), ("501 Not Implemented", "pending 501")] {
        let site = Site::new(PLAIN).await;
        let ([ada, ..], _) = site.staff().await;
        site.pin(ChangeMethod::Patch).await;
        site.answer(|request| request.body.to_string().contains("userName"), head);

        site.world.change(ada, RENAME_AND_DISABLE).await;
        let subsystem = site.world.start().await;
        eventually(SOON, end, async || site.last_end().await == end).await;
        subsystem.shut_down().await;

        assert_eq!(site.mock.named("ada")["active"], json!(false));
        assert_eq!(site.in_doubt().await, [""; 0]);
    }
}

#[tokio::test]
async fn a_refused_name_does_not_keep_a_leaver_in_the_group() {
    let site = Site::new(PLAIN).await;
    let ([ada, ..], staff) = site.staff().await;
    site.answer(|request| operation(request).1 == "displayName", "403 Forbidden");

    site.world.database.execute("update postrider_identity.groups set name = 'Crew'").await;
    site.world.leave(staff, ada).await;
    site.deliver().await;

    assert_eq!((site.mock.members("Staff"), site.last_end().await), (vec!["ben".into()], "failed 403".into()));
}

#[tokio::test]
async fn a_deleted_user_is_disabled_if_the_destination_does_not_delete() {
    for (head, end) in
        [(NO_CONTENT, "succeeded"), ("405 Method Not Allowed", "succeeded"), ("403 Forbidden", "failed 403")]
    {
        let site = Site::new(PLAIN).await;
        let ([.., eve], _) = site.staff().await;
        site.answer(|request| request.method == "DELETE", head);

        site.world.purge(eve).await;
        site.deliver().await;

        assert_eq!((&site.mock.named("eve")["active"], site.last_end().await), (&json!(false), end.into()), "{head}");
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_stranger_who_gets_a_deleted_users_id_at_once_is_left_alone() {
    for (external_id, end) in [(json!("other"), "succeeded"), (Value::Null, "failed access_remains")] {
        let site = Site::with_numbered_ids().await;
        let ([.., eve], _) = site.staff().await;
        let zoe =
            json!({ "id": site.mock.named("eve")["id"], "userName": "zoe", "active": true, "externalId": external_id });
        let newcomer = zoe.clone();
        site.take_up(move |request, mock| {
            (request.method == "DELETE").then(|| mock.put("Users", &newcomer)).map(|_| reply(NO_CONTENT, ""))
        });

        site.world.purge(eve).await;

        assert_eq!(site.deliver().await, "GET DELETE GET");
        assert_eq!((site.mock.named("zoe"), site.last_end().await), (zoe, end.into()));
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn an_owner_whom_the_destination_keeps_locks_no_other_leaver_in_and_no_joiner_out() {
    for profile in [PLAIN, HIDDEN_MEMBERS] {
        let site = Site::new(profile).await;
        let ([ada, ben, eve], staff) = site.staff().await;
        site.take_up(|request, mock| {
            let owner = mock.named("ada")["id"].as_str().unwrap().to_owned();
            let removes_owner =
                operation(request).0 == "remove" && request.body.to_string().contains(&format!("\"{owner}"));
            match sends_whole_list(request) {
                true => Some(reply(NO_CONTENT, "")),
                false => removes_owner.then(|| reply("403 Forbidden", "")),
            }
        });

        site.world.leave(staff, ada).await;
        site.world.leave(staff, ben).await;
        site.world.join(staff, eve).await;
        site.deliver().await;

        assert_eq!(
            (site.mock.members("Staff"), site.in_doubt().await),
            (vec!["ada".into(), "eve".into()], vec!["ada".into()])
        );
        assert_eq!(site.last_end().await, "failed access_remains");
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_destination_that_hides_the_result_or_refuses_reads_is_believed() {
    let reads_one = |request: &Request| !is_change(request) && !request.target.contains("count=");
    for (profile, refusal) in [
        (HIDDEN_ACTIVE, None),
        (HIDDEN_MEMBERS, None),
        (PLAIN, Some("403 Forbidden")),
        (PLAIN, Some("500 Internal Server Error")),
    ] {
        let site = Site::new(profile).await;
        let ([ada, ben, eve], staff) = site.staff().await;
        refusal.inspect(|head| site.answer(reads_one, head));

        site.world.leave(staff, ada).await;
        site.world.change(ben, DISABLE).await;
        site.world.purge(eve).await;

        assert!(!site.deliver().await.contains("PUT"));
        assert_eq!(site.mock.everything(), site.world.everything().await);
        assert!(site.world.ends().await.iter().all(|end| !end.starts_with("failed")), "{refusal:?}");
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_proxys_200_ends_no_access_whenever_the_route_comes_back() {
    let hidden = Profile { shows_members: false, ..HIDDEN_ACTIVE };
    for (profile, page, lost_requests) in [
        (PLAIN, "", 1),
        (hidden, "", 1),
        (hidden, "<h1>Welcome</h1>", 2),
        (hidden, r#"{"status":"ok"}"#, 3),
        (PLAIN, "", 6),
    ] {
        let site = Site::new(profile).await;
        let ([ada, ben, eve], staff) = site.staff().await;
        let lose_route = || {
            let mut left = 0..lost_requests;
            site.take_up(move |_, _| left.next().map(|_| reply("200 OK", page)));
        };

        lose_route();
        site.world.leave(staff, ada).await;
        let mut methods = site.deliver().await;
        lose_route();
        site.world.change(ben, DISABLE).await;
        methods += &site.deliver().await;
        lose_route();
        site.world.purge(eve).await;
        methods += &site.deliver().await;

        assert_eq!(site.mock.everything(), site.world.everything().await, "{page} for {lost_requests} requests");
        assert!(!methods.contains("PUT"), "{methods}");
    }
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn an_empty_list_is_no_evidence_where_only_a_search_shows_members() {
    for (head, end) in [("403 Forbidden", "failed access_remains"), ("400 Bad Request", "succeeded")] {
        let site = Site::new(Profile { user_filters: &["externalId", "groups.value"], ..HIDDEN_MEMBERS }).await;
        let ([ada, ..], staff) = site.staff().await;
        let ignores_lists = end != "succeeded";
        site.take_up(move |request, _| match operation(request).0 {
            "remove" => Some(reply(head, "")),
            _ => (ignores_lists && sends_whole_list(request)).then(|| reply(NO_CONTENT, "")),
        });

        site.world.leave(staff, ada).await;
        site.deliver().await;

        assert_eq!(
            (site.last_end().await, site.mock.members("Staff").len()),
            (end.into(), 1 + usize::from(ignores_lists))
        );
    }
}

#[tokio::test]
async fn a_deletion_outlasts_errors_that_pass() {
    let site = Site::new(PLAIN).await;
    let ([.., eve], _) = site.staff().await;
    let mut errors = 0..3;
    site.take_up(move |request, _| {
        (request.method == "DELETE" && errors.next().is_some()).then(|| reply("500 Internal Server Error", ""))
    });

    site.world.purge(eve).await;
    site.deliver().await;

    assert_eq!((site.mock.named("eve"), site.last_end().await), (Value::Null, "succeeded".into()));
}

#[tokio::test]
async fn a_refused_deletion_fails_although_the_external_id_was_changed_there() {
    let site = Site::with_numbered_ids().await;
    let ([.., eve], _) = site.staff().await;
    site.mock.set("eve", "externalId", json!("other"));
    site.answer(|request| request.method == "DELETE", "403 Forbidden");

    site.world.purge(eve).await;
    site.deliver().await;

    assert_eq!(site.last_end().await, "failed access_remains");
}

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn members_go_by_put_where_an_undeclared_patch_always_fails() {
    for (profile, head) in [(HIDDEN_MEMBERS, "400 Bad Request"), (PLAIN, "500 Internal Server Error")] {
        let site = Site::new(Profile { declares_patch: None, ..profile }).await;
        site.answer(is_patch, head);
        let ([ada, ..], staff) = site.staff().await;

        site.world.leave(staff, ada).await;
        site.deliver().await;

        assert_eq!(
            (site.mock.members("Staff"), site.last_end().await),
            (vec!["ben".into()], "succeeded".into()),
            "{head}"
        );
    }
}

#[tokio::test]
async fn a_slow_destination_gets_time_for_the_read() {
    let site = Site::new(PLAIN).await;
    let ([ada, ..], staff) = site.staff().await;
    site.world.leave(staff, ada).await;
    site.front.takes(Duration::from_millis(1300));

    let subsystem = site.world.start_within(Duration::from_secs(3)).await;
    site.world.settled().await;
    subsystem.shut_down().await;

    assert_eq!(site.last_end().await, "succeeded");
}

#[tokio::test]
async fn a_web_page_confirms_no_other_change_either() {
    let played = Played::new(&[("", "200 OK", "<h1>Welcome</h1>")]).await.linked("7", None, true).await;
    assert!(matches!(played.attempt().await, Outcome::Retry { reason, .. } if reason.to_string() == "not_scim"));

    played.answer(&[("PATCH", "200 OK", "")]);
    assert_eq!(played.attempt().await, Outcome::Succeeded);
}

#[tokio::test]
async fn a_test_message_passes_only_at_scim() {
    for (body, is_passed) in
        [("<h1>Welcome</h1>", false), ("", false), (r#"{"status":"ok"}"#, false), (NOTHING_FOUND, true)]
    {
        let site = Site::new(PLAIN).await;
        site.take_up(move |_, _| Some(reply("200 OK", body)));
        let mut lease = lease_about(site.destination, Subject::Group(GroupId(Uuid::nil())));
        lease.delivery.payload = json!({ "test": true }).to_string();

        let outcome = site.world.channel().transport(&site.world.reads()).attempt(&lease).await.outcome;

        assert_eq!(outcome == Outcome::Succeeded, is_passed, "{body}: {outcome:?}");
    }
}
