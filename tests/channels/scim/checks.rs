//! The checks of tests/data/scim.md that a request or its answer can show, by number. `provisioning`, `interruptions`
//! and `statuses` have 10, 11, 19, 20, 29 and 33. Ordering keys take care of 28.

use postrider::channels::scim::Subject;
use postrider::identity::{create_group, join_group};
use postrider_actors::{Outcome, Reason, ReplyCode};
use serde_json::{Value, json};

use crate::scim::fixture::ScimFixture;
use crate::scim::played::{Played, found};
use crate::scim::server::TOKEN;

const CREATED: &str = r#"{"id":"7"}"#;

#[tokio::test]
async fn checks_01_to_07_how_a_user_is_created() {
    let played = Played::new(&[("POST", "201 Created\r\nContent-Type: application/json", CREATED)]).await;
    assert_eq!(played.attempt().await, Outcome::Succeeded);
    let post = played.request("POST");
    assert_eq!((post.header("content-type"), post.header("accept")), {
        let scim = Some("application/scim+json");
        (scim, scim)
    });
    assert_eq!(post.header("authorization"), Some(&*format!("Bearer {TOKEN}")));
    assert_eq!(post.target, "/v2/Users");
    let expected = json!({
        "schemas": ["urn:ietf:params:scim:schemas:core:2.0:User"],
        "externalId": played.ada.to_string(),
        "userName": "ada",
        "name": { "givenName": "ada", "familyName": "ada" },
        "displayName": "ada",
        "active": true,
        "emails": [{ "value": "ada@a.example", "type": "work", "primary": true }],
    });
    assert_eq!(post.body, expected, "neither id nor meta");
    // The next attempt sends the same, because nothing was recorded of this one.
    assert_eq!(played.attempt().await, Outcome::Succeeded);
    assert_eq!(played.request("POST").body, expected);
}

#[tokio::test]
async fn check_08_nothing_but_the_id_is_taken_from_a_location() {
    let elsewhere = "201 Created\r\nLocation: https://elsewhere.example/Users/a%2Fb?x=y";
    let played = Played::new(&[("POST", elsewhere, ""), ("GET /v2/Users/a%2Fb", "200 OK", r#"{"id":"a/b"}"#)]).await;
    let subsystem = played.world.start().await;
    played.world.settled().await;
    played.front.requests();
    played.world.change(played.ada, "update postrider_identity.accounts set handle = 'eve' where id = $1").await;
    played.world.settled().await;
    assert_eq!(played.request("PUT").target, "/v2/Users/a%2Fb");
    subsystem.shut_down().await;
}

#[tokio::test]
async fn check_09_a_create_that_returns_no_id_searches_and_then_fails() {
    let played = Played::new(&[("POST", "200 OK", "{}")]).await;
    let subsystem = played.world.start().await;
    played.world.settled().await;
    assert_eq!(played.world.ends().await, ["failed protocol"]);
    let lines: Vec<String> = played.front.lines();
    assert_eq!(lines, ["GET /v2/Users", "POST /v2/Users", "GET /v2/Users"]);
    subsystem.shut_down().await;
}

#[tokio::test]
async fn check_12_a_filter_holds_a_name_as_a_json_string() {
    let played = Played::new(&[("POST", "409 Conflict", "")]).await;
    played.world.change(played.ada, r#"update postrider_identity.accounts set handle = 'a"\& b' where id = $1"#).await;
    assert_eq!(played.attempt().await, Outcome::failed(Reason::Code(ReplyCode::new(409).unwrap())));
    let asked: Vec<String> = played.front.requests().into_iter().map(|request| request.target).collect();
    assert_eq!(asked[2], "/v2/Users?filter=userName%20eq%20%22a%5C%22%5C%5C%26%20b%22");
}

#[tokio::test]
async fn checks_13_and_14_put_carries_the_whole_resource_and_creates_nothing() {
    let played = Played::new(&[("PUT", "404 Not Found", ""), ("POST", "201 Created", CREATED)]).await;
    let played = played.linked("a b/7", None, false).await;
    assert_eq!(played.attempt().await, Outcome::Succeeded);
    let mut writes = played.front.requests();
    writes.retain(|request| request.method != "GET");
    assert_eq!(writes[0].target, "/v2/Users/a%20b%2F7");
    let mut whole = writes[2].body.clone(); // the second is the proof of the 404
    whole["id"] = json!("a b/7");
    assert_eq!((&*writes[2].method, &writes[0].body), ("POST", &whole));
}

#[tokio::test]
async fn checks_15_to_18_a_patch_names_each_change_by_its_path() {
    let played = Played::new(&[("PATCH", "204 No Content", "")]).await.linked("7", None, true).await;
    assert_eq!(played.attempt().await, Outcome::Succeeded);
    let replace = |path: &str, value: Value| json!({ "op": "replace", "path": path, "value": value });
    let expected = json!({
        "schemas": ["urn:ietf:params:scim:api:messages:2.0:PatchOp"],
        "Operations": [
            replace("active", json!(true)),
            replace("displayName", json!("ada")),
            replace("emails", json!([{ "value": "ada@a.example", "type": "work", "primary": true }])),
            replace("externalId", json!(played.ada.to_string())),
            replace("name", json!({ "givenName": "ada", "familyName": "ada" })),
            replace("userName", json!("ada")),
            { "op": "remove", "path": "title" },
        ],
    });
    assert_eq!(played.request("PATCH").body, expected);
}

#[tokio::test]
async fn check_21_a_deletion_has_no_body_and_one_that_is_gone_is_deleted() {
    let played = Played::new(&[]).await.linked("u7", Some("W/\"1\""), true).await;
    played.world.purge(played.ada).await;
    for status in ["204 No Content", "404 Not Found", "410 Gone"] {
        played.answer(&[("DELETE", status, "")]);
        assert_eq!(played.attempt().await, Outcome::Succeeded, "{status}");
        let delete = played.front.requests().remove(0);
        assert_eq!((delete.line().as_str(), &delete.body), ("DELETE /v2/Users/u7", &Value::Null));
    }
}

#[tokio::test]
async fn checks_23_to_25_if_match_echoes_the_latest_version() {
    let version = r#"{"id":"u7","meta":{"version":"W/\"of the body\""}}"#;
    let played = Played::new(&[
        ("POST", "201 Created\r\nETag: W/\"a, b\"", version),
        ("GET /v2/ServiceProviderConfig", "200 OK", r#"{"patch":{"supported":true}}"#),
        ("PATCH", "412 Precondition Failed", ""),
        ("GET /v2/Users/u7", "200 OK", version),
    ])
    .await;
    let subsystem = played.world.start().await;
    played.world.settled().await;
    played.front.requests();
    played.world.change(played.ada, "update postrider_identity.accounts set handle = 'eve' where id = $1").await;
    let three_attempts = "select attempt >= 3 from postrider.deliveries order by ordinal desc limit 1";
    support::eventually(crate::scim::fixture::SOON, "three attempts", async || {
        sqlx::query_scalar(three_attempts).fetch_one(played.world.pool()).await.unwrap()
    })
    .await;
    subsystem.shut_down().await;
    let patches = played.front.requests().into_iter().filter(|request| request.method == "PATCH");
    let sent: Vec<Option<String>> = patches.map(|patch| patch.header("if-match").map(str::to_owned)).collect();
    let of_the_body = Some("W/\"of the body\"".to_owned());
    assert_eq!(sent[..2], [Some("W/\"a, b\"".to_owned()), of_the_body.clone()]);
    assert_eq!(sent[2..4], [None, of_the_body]);
}

#[tokio::test]
async fn checks_26_and_27_an_error_is_its_known_kind_or_its_status() {
    let schemas = "urn:ietf:params:scim:api:messages:2.0:Error";
    let played = Played::new(&[]).await;
    let mut wrong = Vec::new();
    for (status, kind, expected) in [
        ("400 Bad Request", "invalidFilter", "invalid_filter"),
        ("400 Bad Request", "tooMany", "too_many"),
        ("409 Conflict", "uniqueness", "uniqueness"),
        ("400 Bad Request", "mutability", "mutability"),
        ("400 Bad Request", "invalidSyntax", "invalid_syntax"),
        ("400 Bad Request", "invalidPath", "invalid_path"),
        ("400 Bad Request", "noTarget", "no_target"),
        ("400 Bad Request", "invalidValue", "invalid_value"),
        ("400 Bad Request", "invalidVers", "invalid_version"),
        ("403 Forbidden", "sensitive", "sensitive"),
        ("400 Bad Request", "no kind that is known", "400"),
    ] {
        let error = json!({ "schemas": [schemas], "status": "400", "SCIMTYPE": kind, "detail": "a text" }).to_string();
        played.answer(&[("POST", status, &error)]);
        match played.attempt().await {
            Outcome::Failed { reason } if reason.to_string() == expected => {}
            other => wrong.push((kind, other)),
        }
    }
    let long = format!("{{\"scimType\":\"uniqueness\",\"detail\":\"{}\"}}", "x".repeat(100_000));
    for (body, expected) in [("<html>", "400"), ("[1]", "400"), (&*long, "uniqueness")] {
        played.answer(&[("POST", "400 Bad Request", body)]);
        match played.attempt().await {
            Outcome::Failed { reason } if reason.to_string() == expected => {}
            other => wrong.push(("no error", other)),
        }
    }
    assert!(wrong.is_empty(), "{wrong:?}");
}

#[tokio::test]
async fn check_35_one_address_at_most_is_primary() {
    // The schema of the reference domain allows only one. Another host's schema may allow more.
    use async_trait::async_trait;
    use postrider::identity::directory::{ProvisionedEmail, ProvisionedGroup, ProvisionedUser, ProvisioningDirectory};
    use postrider::identity::{AccountId, DestinationId, GroupId};
    use sqlx::PgConnection;

    struct Careless;
    #[async_trait]
    impl ProvisioningDirectory for Careless {
        async fn user(
            &self,
            _: &mut PgConnection,
            _: DestinationId,
            _: AccountId,
        ) -> Result<Option<ProvisionedUser>, sqlx::Error> {
            let email = |address: &str| ProvisionedEmail { address: address.into(), is_primary: true };
            let emails = vec![email("a@a.example"), email("b@a.example")];
            let display_name = Some("Ada King Lovelace".into());
            Ok(Some(ProvisionedUser { user_name: "ada".into(), is_active: true, display_name, emails }))
        }
        async fn group(
            &self,
            _: &mut PgConnection,
            _: DestinationId,
            _: GroupId,
        ) -> Result<Option<ProvisionedGroup>, sqlx::Error> {
            Ok(None)
        }
        async fn accounts(
            &self,
            _: &mut PgConnection,
            _: Option<AccountId>,
            _: u32,
        ) -> Result<Vec<AccountId>, sqlx::Error> {
            Ok(Vec::new())
        }
        async fn groups(&self, _: &mut PgConnection, _: Option<GroupId>, _: u32) -> Result<Vec<GroupId>, sqlx::Error> {
            Ok(Vec::new())
        }
    }
    let played = Played::new(&[("POST", "201 Created", CREATED)]).await;
    let channel = played.world.channel_over(std::sync::Arc::new(Careless));
    assert_eq!(played.attempt_of(&channel, Subject::User(played.ada)).await, Outcome::Succeeded);
    let body = played.request("POST").body;
    let email = |address, kind, primary| json!({ "value": address, "type": kind, "primary": primary });
    assert_eq!(body["emails"], json!([email("a@a.example", "work", true), email("b@a.example", "other", false)]));
    assert_eq!(body["displayName"], "Ada King Lovelace");
    assert_eq!(body["name"], json!({ "givenName": "Ada King", "familyName": "Lovelace" }));
}

#[tokio::test]
async fn check_36_names_of_attributes_have_no_case_when_they_are_read() {
    let world = ScimFixture::new().await;
    let ada = world.account("ada").await;
    let there = found(&json!({ "ID": "7", "EXTERNALID": ada.to_string() }));
    let shouting = there.replace("Resources", "RESOURCES");
    let answers = [
        ("GET /v2/Users?", "200 OK", &*shouting),
        ("GET /v2/Users/7", "200 OK", r#"{"ID":"7"}"#),
        ("PUT /v2/Users/7", "204 No Content", ""),
    ];
    let played = Played::over(world, ada, &answers).await;
    assert_eq!(played.attempt().await, Outcome::Succeeded);
    assert_eq!(played.request("PUT").target, "/v2/Users/7");
}

#[tokio::test]
async fn a_group_is_changed_by_who_joined_and_who_left() {
    let played = Played::new(&[("PATCH", "204 No Content", "")]).await.linked("u7", None, true).await;
    let (world, ada) = (&played.world, played.ada);
    let staff = world.act(async |connection, recorder| create_group(connection, recorder, "Staff").await).await;
    world.act(async |connection, recorder| join_group(connection, recorder, staff, ada).await).await;
    let link = "insert into postrider_identity.scim_links (destination_id, subject, kind, remote_id, content, members)
                values ($1, $2, 'group', 'g8', '{\"displayName\": \"another\"}', array['a\"b'])";
    sqlx::query(link).bind(played.destination).bind(staff).execute(world.pool()).await.unwrap();
    assert_eq!(played.attempt_about(Subject::Group(staff)).await, Outcome::Succeeded);
    let patches: Vec<_> = played.front.requests();
    let lines: Vec<String> = patches.iter().map(|request| request.line()).collect();
    assert_eq!(lines, ["PATCH", "GET", "PATCH", "PATCH"].map(|method| format!("{method} /v2/Groups/g8")));
    let operations = [0, 2].into_iter().map(|nth| patches[nth].body["Operations"].clone());
    let members = [
        json!([{ "op": "remove", "path": "members[value eq \"a\\\"b\"]" }]),
        json!([{ "op": "add", "path": "members", "value": [{ "value": "u7" }] }]),
    ];
    assert_eq!(operations.collect::<Vec<_>>(), members);
}
