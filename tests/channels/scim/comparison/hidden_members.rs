//! A link says that a member has left, but the destination has ignored the request, and does not show its members.

use postrider::channels::scim::Gap;
use serde_json::json;

use crate::scim::comparison::found;
use crate::scim::fixture::Imitated;
use crate::scim::mock::{PLAIN, Profile};
use crate::scim::reused_ids::repair;

/// It shows each group as empty, finds no user by group, and changes members only by name.
const HIDING: Profile = Profile {
    shows_members: false,
    sets_members: false,
    rewrites: |request, answer| {
        if request.target.contains("groups%2Evalue") {
            *answer = ("200 OK".to_owned(), json!({ "totalResults": 0 }));
        }
    },
    ..PLAIN
};

async fn groups_to_check(site: &Imitated) -> Vec<String> {
    let gaps = site.world.compare(site.destination).await.gaps;
    let groups = gaps.into_iter().filter_map(|gap| match gap {
        Gap::FormerMembers { groups } => Some(groups),
        _ => None,
    });
    groups.flatten().collect()
}

#[tokio::test]
async fn a_repair_removes_each_linked_non_member_by_name_also_from_a_group_without_members() {
    for profile in [HIDING, Profile { no_member: "404 Not Found", ..HIDING }] {
        let site = Imitated::new(profile).await;
        site.world.group("Former").await;
        site.staff().await;
        site.mock.set("Staff", "members", site.users(&["ben", "eve"]));
        site.mock.set("Former", "members", site.users(&["ada"]));

        assert_eq!(repair(&site).await, ["Update Former members", "Update Staff members"]);
        assert_eq!(site.mock.everything(), site.world.everything().await);
        assert_eq!(groups_to_check(&site).await, [""; 0]);

        let ends = site.world.ends().await;
        let lines = site.front.lines();
        assert!(ends.iter().all(|end| !end.starts_with("failed")), "{ends:?}");
        assert!(lines.iter().all(|line| !line.starts_with("PUT")), "{lines:?}");
    }
}

#[tokio::test]
async fn a_repair_reaches_a_leaver_behind_many_non_members_whom_the_destination_refuses() {
    let site = Imitated::new(Profile { no_member: "400 Bad Request", ..HIDING }).await;
    site.staff().await;
    site.world
        .database
        .execute("select postrider.put_account(n::text, 'u' || n, null) from generate_series(1, 12) n")
        .await;
    site.world.deliver().await;
    let mut members = site.users(&["ada", "ben"]);
    // The mock lists its users in the order in which a repair removes them.
    members.as_array_mut().unwrap().push(json!({ "value": site.mock.resources("Users").pop().unwrap()["id"] }));
    site.mock.set("Staff", "members", members);

    repair(&site).await;

    assert_eq!(site.mock.members("Staff"), ["ada", "ben"]);
}

#[tokio::test]
async fn a_group_with_too_many_non_members_must_be_checked_by_hand() {
    let site = Imitated::new(HIDING).await;
    site.staff().await;
    // Eve is the first of the non-members. The comparison alone would link the others, so none needs a delivery.
    let add = "select postrider.put_account(n::text, 'u' || n, null) from generate_series($1::int, $2) n";
    for (first, last, expected) in [(1, 299, &[][..]), (300, 300, &["Staff"])] {
        sqlx::query(add).bind(first).bind(last).execute(site.world.pool()).await.unwrap();
        for nth in first..=last {
            site.mock.put("Users", &json!({ "userName": format!("u{nth}"), "externalId": nth.to_string() }));
        }
        assert_eq!(groups_to_check(&site).await, expected);
    }
}

/// Nothing tells the two destinations apart.
#[tokio::test]
async fn if_all_groups_should_be_empty_a_sync_sends_nothing_and_asks_for_a_check() {
    for profile in [HIDING, PLAIN] {
        let site = Imitated::new(profile).await;
        site.world.account("ada").await;
        site.world.group("Former").await;
        site.world.deliver().await;

        let comparison = site.world.compare(site.destination).await;
        let check = "former members of Former: they may remain, so check by hand at the destination";
        assert_eq!(found(&comparison), [check, "the members of Former: the destination does not show them"]);
        assert_eq!(site.world.repair(&comparison).await.recorded, 0);
    }
}
