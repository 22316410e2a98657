//! The parts that a request names are unknown until a credible answer or a read. The simulation has the crashes.

use serde_json::{Value, json};

use crate::scim::front::Lost;
use crate::scim::mock::{PLAIN, Profile};
use crate::scim::site::{DISABLE, ENABLE, Site, is_change, is_patch, reply};

const NEW_ADDRESS: &str =
    "update postrider_identity.email_addresses set address = 'ida@a.example' where account_id = $1";

#[tokio::test]
async fn a_retry_sends_only_what_is_unknown_or_different() {
    let site = Site::new(PLAIN).await;
    let ([ada, ..], _) = site.staff().await;
    site.world.change(ada, NEW_ADDRESS).await;
    site.front.fault(0, Lost::Answer);

    site.world.deliver().await;

    let patches = site.front.requests().into_iter().filter(is_patch);
    let paths: Vec<Value> = patches
        .flat_map(|patch| patch.body["Operations"].as_array().unwrap().clone())
        .map(|one| one["path"].clone())
        .collect();
    assert_eq!(paths, ["emails", "emails"]);
}

/// Release 0.11.0 keeps a leaver in `members`, and a deleted user's digests, until it has evidence.
#[tokio::test]
async fn access_that_a_link_of_the_last_release_doubts_is_given_again() {
    let site = Site::new(PLAIN).await;
    let ([ada, _, eve], staff) = site.staff().await;
    let doubt = sqlx::query(
        r#"update postrider_identity.scim_links
              set keeps_access = array[case kind when 'group' then $3 else remote_id end],
                  revocation = case kind when 'group' then '{"last": ["member_filter", "accepted"], "may_lag": false}'
                                         else '{"last": ["delete", "accepted"], "is_deletion": true}' end::jsonb
            where subject in ($1, $2)"#,
    );
    let adas_id = site.mock.named("ada")["id"].as_str().unwrap().to_owned();
    doubt.bind(staff).bind(eve).bind(adas_id).execute(site.world.pool()).await.unwrap();
    site.mock.set("Staff", "members", site.users(&["ben"]));
    site.mock.delete("Users", site.mock.named("eve")["id"].as_str().unwrap());

    site.world.change(ada, "select $1::uuid").await;
    site.world.sync(site.destination).await;
    site.deliver().await;

    assert_eq!((site.mock.everything(), site.in_doubt().await), (site.world.everything().await, vec![]));
}

#[tokio::test]
async fn an_old_read_does_not_keep_a_user_out_of_the_groups_that_her_disabling_took() {
    let site = Site::new(Profile { strips_disabled: true, ..PLAIN }).await;
    let ([ada, ..], _) = site.staff().await;
    let (user, group) = (site.mock.named("ada"), site.mock.named("Staff"));
    site.take_up(move |request, mock| match (is_change(request), request.target.contains("Groups")) {
        (false, is_group) => Some(reply("200 OK", &if is_group { &group } else { &user }.to_string())),
        // The response is the only evidence.
        (true, false) => {
            mock.set("ada", "active", request.body["Operations"][0]["value"].clone());
            Some(reply("200 OK", &mock.named("ada").to_string()))
        }
        (true, true) => None,
    });

    for change in [DISABLE, ENABLE] {
        site.world.change(ada, change).await;
        site.deliver().await;
    }

    assert_eq!(
        (&site.mock.named("ada")["active"], site.mock.members("Staff")),
        (&json!(true), vec!["ada".into(), "ben".into()])
    );
}

#[tokio::test]
async fn a_read_from_before_her_joining_does_not_count_for_a_leaver_who_was_refused() {
    let site = Site::new(PLAIN).await;
    let ([.., eve], staff) = site.staff().await;
    let mut old_group = Some(site.mock.named("Staff").to_string());
    site.world.join(staff, eve).await;
    site.deliver().await;
    site.take_up(move |request, _| match is_change(request) {
        true => Some(reply("403 Forbidden", "")),
        false => old_group.take().map(|group| reply("200 OK", &group)),
    });

    site.world.leave(staff, eve).await;
    site.deliver().await;

    assert_eq!((site.last_end().await, site.in_doubt().await), ("failed access_remains".into(), vec!["eve".into()]));
}

#[tokio::test]
async fn a_link_stays_in_doubt_if_the_read_for_its_proof_fails() {
    let site = Site::new(PLAIN).await;
    let ([ada, ..], _) = site.staff().await;
    site.answer(|_| true, "400 Bad Request");

    site.world
        .change(ada, "update postrider_identity.scim_links set doubted_attributes = '{id}' where subject = $1")
        .await;
    site.deliver().await;

    let doubted = "select count(*) from postrider_identity.scim_links where doubted_attributes = '{id}'";
    assert_eq!((site.world.database.scalar::<i64>(doubted).await, site.last_end().await), (1, "failed 400".into()));
}
