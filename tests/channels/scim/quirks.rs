//! Servers with habits: small departures from the RFCs, or rare uses of them. Each has a line of its own in the table.
//!
//! With each of them, a full synchronisation, a change, a removal and a second synchronisation must end right. An account
//! whose creation was never noted and that is then deleted must be gone there, or its delivery must say that it may not.

use std::collections::HashSet;
use std::sync::{Arc, Mutex};

use postrider::channels::scim::Subject;
use postrider::identity::{delete_group, disable_account, rename_group};
use postrider::queue;
use postrider_actors::{DeliveryId, Outcome};
use serde_json::{Map, Value, json};
use tokio::time::timeout;

use crate::scim::fixture::{Imitated, SOON, ScimFixture};
use crate::scim::front::{Behind, Lost, Request};
use crate::scim::mock::{Answer, Mock, PLAIN, Profile};
use crate::scim::played::{NOTHING_FOUND, Played, attempt};
use crate::scim::site::{Site, reply};
use support::eventually;

/// With this habit, a resource cannot be found again if its id is not known.
pub const NO_EXTERNAL_IDS: &str = "external ids are not shown";

#[rustfmt::skip] // one line each
pub const HABITS: &[(&str, Profile)] = &[
    ("none at all", PLAIN),
    ("ids are numbers", Profile { rewrites: ids_as_numbers, ..PLAIN }),
    ("ids are numbers with a fraction", Profile { rewrites: |_, answer| each_id(&mut answer.1, &|id| json!(id as f64)), ..PLAIN }),
    ("a created resource has only a location", Profile { rewrites: only_location, ..PLAIN }),
    ("a created resource has neither id nor location", Profile { rewrites: |request, answer| if request.method == "POST" { answer.1 = json!({}) }, ..PLAIN }),
    ("answers are compressed unless refused", Profile { rewrites: compressed_unless_refused, ..PLAIN }),
    ("put is unknown", Profile { methods: &["PATCH"], declares_patch: None, ..PLAIN }),
    ("put is not found", Profile { methods: &["PATCH"], declares_patch: None, rewrites: |_, answer| swap_head(answer, "405", "404 Not Found"), ..PLAIN }),
    ("put is not implemented", Profile { methods: &["PATCH"], declares_patch: None, rewrites: |_, answer| swap_head(answer, "405", "501 Not Implemented"), ..PLAIN }),
    ("patch is declared and unknown", Profile { methods: &["PUT"], ..PLAIN }),
    ("patch is declared and not found", Profile { methods: &["PUT"], rewrites: |_, answer| swap_head(answer, "405", "404 Not Found"), ..PLAIN }),
    ("patch is declared and not implemented", Profile { methods: &["PUT"], rewrites: |_, answer| swap_head(answer, "405", "501 Not Implemented"), ..PLAIN }),
    ("nothing is declared", Profile { declares_patch: None, ..PLAIN }),
    ("members cannot be left out", Profile { excludes_attributes: false, ..PLAIN }),
    ("only names can be searched", Profile { user_filters: &["userName"], group_filters: &["displayName"], ..PLAIN }),
    ("only user names can be searched", Profile { user_filters: &["userName"], group_filters: &[], page: 2, ..PLAIN }),
    ("filters are ignored", Profile { ignores_filters: true, page: 2, ..PLAIN }),
    ("a disabled user leaves her groups", Profile { strips_disabled: true, ..PLAIN }),
    ("a member is not added twice", Profile { adds_again: false, sets_members: false, ..PLAIN }),
    ("a user who is no member is not found", Profile { no_member: "404 Not Found", no_user: "404 Not Found", sets_members: false, ..PLAIN }),
    ("a user who is no member is not removed", Profile { no_member: "400 Bad Request", ..PLAIN }),
    ("a restored user gets her old id", Profile { repeats_ids: true, ..PLAIN }),
    ("cursors are refused", Profile { page: 2, rewrites: |request, answer| if request.target.contains("cursor") { *answer = ("400 Bad Request".into(), Value::Null) }, ..PLAIN }),
    ("names are in lower case", Profile { rewrites: |_, answer| rename(&mut answer.1, &str::to_lowercase), ..PLAIN }),
    ("names are in upper case", Profile { rewrites: |_, answer| rename(&mut answer.1, &str::to_uppercase), ..PLAIN }),
    ("schemas are in lower case", Profile { rewrites: |_, answer| lower_schemas(&mut answer.1), ..PLAIN }),
    ("the content type has a charset", Profile { rewrites: |_, answer| answer.0 += "\r\nContent-Type: application/json; charset=UTF-8", ..PLAIN }),
    ("a creation is answered with 200", Profile { rewrites: |_, answer| swap_head(answer, "201", "200 OK"), ..PLAIN }),
    ("a change is answered with 200 and no body", Profile { rewrites: |request, answer| if request.method != "GET" { swap_head(answer, "204", "200 OK") }, ..PLAIN }),
    ("an empty result has no list", Profile { rewrites: |_, answer| if answer.1["totalResults"] == 0 { answer.1 = json!({ "totalResults": 0 }) }, ..PLAIN }),
    ("an empty result is not found", Profile { nothing_found: "404 Not Found", ..PLAIN }),
    ("an empty result has no body", Profile { rewrites: |_, answer| if answer.1["totalResults"] == 0 { *answer = ("204 No Content".into(), Value::Null) }, ..PLAIN }),
    ("totals are texts", Profile { rewrites: |_, answer| total_as_text(&mut answer.1), ..PLAIN }),
    ("a result has no total", Profile { rewrites: |_, answer| drop(answer.1.as_object_mut().map(|body| body.remove("totalResults"))), ..PLAIN }),
    ("a result is a bare list", Profile { rewrites: |_, answer| if answer.1.get("Resources").is_some() { answer.1 = answer.1["Resources"].take() }, ..PLAIN }),
    (NO_EXTERNAL_IDS, Profile { rewrites: |_, answer| remove_all(&mut answer.1, "externalId"), ..PLAIN }),
    ("unset attributes are null", Profile { rewrites: |_, answer| if let Some(body) = answer.1.as_object_mut() { body.extend(nulls()) }, ..PLAIN }),
];

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn provisioning_converges_under_every_server_quirk() {
    let world = ScimFixture::new().await;
    let (ada, ben, eve) = (world.account("ada").await, world.account("ben").await, world.account("eve").await);
    let (staff, temps) = (world.group("Staff").await, world.group("Temps").await);
    for (group, account) in [(staff, ada), (staff, ben), (staff, eve), (temps, eve)] {
        assert!(world.join(group, account).await);
    }
    let mut servers = Vec::new();
    for (habit, profile) in HABITS {
        let mock = Mock::new(*profile);
        let front = world.front(mock.behind()).await;
        servers.push((*habit, mock, world.destination(habit, &front.url()).await, front));
    }
    let are_up_to_date = async |step: &str| {
        // If one of them fails, name it below.
        let _ = timeout(SOON * 9 / 10, world.settled()).await;
        let expected = world.everything().await;
        let wrong = servers.iter().filter(|(_, mock, ..)| mock.everything() != expected);
        let wrong: Vec<_> = wrong.map(|(habit, mock, ..)| (habit, mock.everything())).collect();
        assert!(wrong.is_empty(), "{step}: {wrong:#?} {:#?}", world.ends().await);
    };
    for (habit, _, destination, _) in &servers {
        assert_eq!(world.sync(*destination).await.recorded, 5, "{habit}");
    }
    let subsystem = world.start().await;
    are_up_to_date("the first synchronisation").await;

    world.change(ada, "update postrider_identity.accounts set handle = 'ada2' where id = $1").await;
    world.act(async |connection, recorder| disable_account(connection, recorder, ben, None).await).await;
    world.act(async |connection, recorder| rename_group(connection, recorder, staff, "Crew").await).await;
    assert!(world.leave(staff, ben).await);
    are_up_to_date("a change").await;

    world.purge(eve).await;
    world.act(async |connection, recorder| delete_group(connection, recorder, temps).await).await;
    are_up_to_date("a removal").await;

    for (habit, _, destination, _) in &servers {
        assert_eq!(world.sync(*destination).await.recorded, 0, "{habit}");
    }
    let ends = world.ends().await;
    assert!(ends.iter().all(|end| end == "succeeded" || end == "cancelled superseded"), "{ends:#?}");
    subsystem.shut_down().await;

    // An account whose creation was not noted is found and deleted all the same.
    let (zoe, channel) = (world.account("zoe").await, world.channel());
    for (habit, mock, destination, _) in &servers {
        let created = attempt(&world, &channel, *destination, Subject::User(zoe)).await;
        assert_eq!((created, mock.named("zoe").is_null()), (Outcome::Succeeded, false), "{habit}");
    }
    world.purge(zoe).await;
    for (habit, mock, destination, _) in &servers {
        let deleted = attempt(&world, &channel, *destination, Subject::User(zoe)).await;
        if *habit == NO_EXTERNAL_IDS {
            assert_eq!(failure(deleted), "unconfirmed_deletion");
        } else {
            assert_eq!((deleted, mock.named("zoe")), (Outcome::Succeeded, Value::Null), "{habit}");
        }
    }
}

/// A destination behind a proxy that replaces the first answer to each creation by a 502.
async fn losing_first_answers(profile: Profile) -> Imitated {
    let (mock, seen) = (Mock::new(profile), Mutex::new(HashSet::new()));
    let Behind::Script(script) = mock.behind() else { panic!("a script") };
    let answer = move |request: &Request| {
        let answer = script(request);
        let is_lost = request.method == "POST" && seen.lock().unwrap().insert(request.body.to_string());
        if is_lost { ("502 Bad Gateway".into(), String::new()) } else { answer }
    };
    Imitated::behind(Behind::Script(Arc::new(answer)), mock).await
}

#[tokio::test]
async fn a_creation_without_an_answer_is_found_in_the_list_if_names_cannot_be_searched() {
    for profile in [Profile { group_filters: &[], ..PLAIN }, Profile { ignores_filters: true, page: 1, ..PLAIN }] {
        let site = losing_first_answers(profile).await;
        site.staff().await;

        let ends = site.world.ends().await;
        assert!(!ends.iter().any(|end| end.starts_with("failed")), "{ends:?}");
        assert_eq!(site.mock.everything(), site.world.everything().await);
    }
}

#[tokio::test]
async fn a_group_of_someone_else_in_the_list_is_not_taken_for_a_creation_without_an_answer() {
    for theirs in [json!({ "displayName": "Staff" }), json!({ "displayName": "Staff", "externalId": "theirs" })] {
        let site = losing_first_answers(Profile { group_filters: &[], ..PLAIN }).await;
        site.mock.put("Groups", &theirs);
        site.world.group("Staff").await;
        site.world.deliver().await;

        assert_eq!(site.world.ends().await, ["failed 409"]);
        assert_eq!(site.mock.named("Staff")["externalId"], theirs["externalId"]);
    }
}

/// Hides `externalId`, and shows when the result of a search was created.
fn created(answer: &mut Answer, at: &str) {
    remove_all(&mut answer.1, "externalId");
    if let Some(found) = answer.1.pointer_mut("/Resources/0") {
        found["meta"] = json!({ "created": at });
    }
}

/// The account has no address, so only the time of the creation shows whose it is.
#[tokio::test]
async fn an_account_whose_creation_got_no_answer_is_linked_without_an_external_id_only_if_it_is_new() {
    let new = Profile { rewrites: |_, answer| created(answer, &chrono::Utc::now().to_rfc3339()), ..PLAIN };
    let old = Profile { rewrites: |_, answer| created(answer, "2020-01-01T00:00:00Z"), ..PLAIN };
    for (profile, end) in [(new, "succeeded"), (old, "failed 409")] {
        let (world, mock) = (ScimFixture::new().await, Mock::new(profile));
        let front = world.front(mock.behind()).await;
        let destination = world.destination("app", &front.url()).await;
        postrider::identity::create_account(&mut world.database.connect().await, "ada").await.unwrap();
        world.sync(destination).await;
        front.fault(1, Lost::Answer);
        let subsystem = world.start().await;
        world.settled().await;
        assert_eq!((world.ends().await, front.faults_left()), (vec![end.to_owned()], 0));
        subsystem.shut_down().await;
    }
}

/// The destination has a user `ada` without an address. A change of the host's own `ada` waits, who has none either.
async fn with_namesakes(profile: Profile) -> Site {
    let site = Site::new(profile).await;
    site.mock.put("Users", &json!({ "userName": "ada" }));
    site.world.database.execute("select postrider.put_account('7', 'ada', null)").await;
    site
}

#[tokio::test]
async fn a_retry_links_no_new_stranger_if_no_creation_was_sent() {
    let profile = Profile { rewrites: |_, answer| created(answer, &chrono::Utc::now().to_rfc3339()), ..PLAIN };
    let site = with_namesakes(profile).await;
    let mut failures = 0..1;
    site.take_up(move |_, _| failures.next().map(|_| reply("503 Service Unavailable", "")));

    site.deliver().await;

    assert_eq!(site.world.ends().await, ["failed 409"]);
    assert_eq!(site.world.database.scalar::<i64>("select count(*) from postrider_identity.scim_links").await, 0);
}

#[tokio::test]
async fn a_second_creation_without_an_answer_does_not_hide_the_result_of_the_first() {
    fn half_an_hour_ago() -> String {
        (chrono::Utc::now() - chrono::TimeDelta::minutes(30)).to_rfc3339()
    }
    let site = with_namesakes(Profile { rewrites: |_, answer| created(answer, &half_an_hour_ago()), ..PLAIN }).await;
    let first_post = "
        insert into postrider_identity.scim_creations (destination_id, subject, sent_at, first_sent_at)
        select d.id, postrider.account_id('7'), now() - interval '1 hour', now() - interval '1 hour'
          from postrider_identity.scim_destinations d";
    site.world.database.execute(first_post).await;

    // No search shows her until the second POST has lost its answer too.
    let mut was_posted = false;
    site.take_up(move |request, _| match request.method.as_str() {
        _ if was_posted => None,
        "POST" => {
            was_posted = true;
            Some(reply("502 Bad Gateway", ""))
        }
        _ => Some(reply("200 OK", NOTHING_FOUND)),
    });

    site.deliver().await;

    assert_eq!(site.world.ends().await, ["succeeded"]);
    assert_eq!(site.mock.resources("Users").len(), 1);
}

#[tokio::test]
async fn a_refused_name_is_tried_once_more_if_its_holder_is_gone() {
    let played =
        Played::new(&[("GET /v2/Users?", "200 OK", r#"{"totalResults":0}"#), ("POST", "409 Conflict", "")]).await;
    assert_eq!(failure(played.attempt().await), "409");
    assert_eq!(played.front.lines().iter().filter(|line| line.starts_with("POST")).count(), 2);
}

/// A server that cannot delete, and one that can neither be searched nor read through.
#[tokio::test]
async fn a_deletion_that_is_not_certain_says_so() {
    let there = r#"{"id":7,"active":true}"#;
    let answers =
        [("DELETE", "404 Not Found", ""), ("PATCH", "404 Not Found", ""), ("GET /v2/Users/7", "200 OK", there)];
    let played = Played::new(&answers).await.linked("7", None, true).await;
    played.world.purge(played.ada).await;
    assert_eq!(failure(played.attempt().await), "access_remains");

    let played = Played::new(&[("GET /v2/Users?", "400 Bad Request", "")]).await;
    played.world.purge(played.ada).await;
    assert_eq!(failure(played.attempt().await), "unconfirmed_deletion");
}

fn failure(outcome: Outcome) -> String {
    match outcome {
        Outcome::Failed { reason } => reason.to_string(),
        other => panic!("{other:?}"),
    }
}

/// Neither fault may be taken for "not there".
#[tokio::test]
#[ignore = "slow: make test-long"]
async fn answers_that_cannot_be_read_are_explained_in_words() {
    let endless: &'static str = format!("{{\"Resources\":[{}", " ".repeat(70_000_000)).leak();
    for (head, body, words) in [
        ("200 OK\r\nContent-Encoding: br", "", "the destination compressed its answer although it was asked not to"),
        ("200 OK", endless, "the destination's answer is too large"),
    ] {
        let played = Played::new(&[("GET /v2/Users?", head, body)]).await;
        let subsystem = played.world.start().await;
        let explained = async || {
            let (mut connection, row) =
                (played.world.pool().acquire().await.unwrap(), played.world.rows().await.remove(0));
            let id = DeliveryId::from_uuid(row.id);
            let (now, why) = queue::explain(&mut connection, id, &[]).await.unwrap().unwrap();
            why.iter().map(|why| why.sentence(now)).collect::<String>()
        };
        eventually(SOON, words, async || explained().await.to_lowercase().contains(&words.to_lowercase())).await;
        assert!(played.front.lines().iter().all(|line| line.starts_with("GET ")), "nothing is created");
        subsystem.shut_down().await;
    }
}

/// Writes ids, and those of members, as numbers.
pub fn ids_as_numbers(_: &Request, answer: &mut Answer) {
    each_id(&mut answer.1, &|id| json!(id));
}

fn each_id(value: &mut Value, write: &dyn Fn(u64) -> Value) {
    match value {
        Value::Object(object) => {
            for (name, value) in object {
                match value.as_str().and_then(|text| text.parse().ok()) {
                    Some(id) if name == "id" || name == "value" => *value = write(id),
                    _ => each_id(value, write),
                }
            }
        }
        Value::Array(list) => list.iter_mut().for_each(|value| each_id(value, write)),
        _ => {}
    }
}

fn only_location(request: &Request, answer: &mut Answer) {
    if let ("POST", Some(id)) = (&*request.method, answer.1["id"].as_str()) {
        answer.0 += &format!("\r\nLocation: https://elsewhere.example{}/{id}", request.target);
        answer.1 = Value::Null;
    }
}

/// RFC 9110 12.5.3 lets a server choose any coding for a request that names none.
fn compressed_unless_refused(request: &Request, answer: &mut Answer) {
    if request.header("accept-encoding") != Some("identity") {
        answer.0 += "\r\nContent-Encoding: gzip";
        answer.1 = json!("stands for compressed bytes");
    }
}

fn swap_head(answer: &mut Answer, status: &str, head: &str) {
    if answer.0.starts_with(status) {
        answer.0 = head.to_owned();
    }
}

fn rename(value: &mut Value, change: &dyn Fn(&str) -> String) {
    match value {
        Value::Object(object) => {
            let renamed = std::mem::take(object).into_iter().map(|(name, mut value)| {
                rename(&mut value, change);
                (change(&name), value)
            });
            *object = renamed.collect();
        }
        Value::Array(list) => list.iter_mut().for_each(|value| rename(value, change)),
        _ => {}
    }
}

pub fn remove_all(value: &mut Value, name: &str) {
    match value {
        Value::Object(object) => {
            object.remove(name);
            object.values_mut().for_each(|value| remove_all(value, name));
        }
        Value::Array(list) => list.iter_mut().for_each(|value| remove_all(value, name)),
        _ => {}
    }
}

fn lower_schemas(value: &mut Value) {
    match value {
        Value::Object(object) => object.values_mut().for_each(lower_schemas),
        Value::Array(list) => list.iter_mut().for_each(lower_schemas),
        Value::String(text) if text.starts_with("urn:") => *text = text.to_lowercase(),
        _ => {}
    }
}

fn total_as_text(body: &mut Value) {
    if let Some(total) = body.get_mut("totalResults") {
        *total = total.to_string().into();
    }
}

fn nulls() -> Map<String, Value> {
    Map::from_iter(["nickName", "groups", "meta", "scimType"].map(|name| (name.to_owned(), Value::Null)))
}
