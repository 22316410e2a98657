//! A name or an address moves between accounts, at a destination that lets only one user have it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::json;

use crate::scim::fixture::{SOON, ScimFixture};
use crate::scim::front::{Behind, Front, Request};
use crate::scim::mock::{Mock, PLAIN, Profile};
use support::eventually;

const UNIQUE: Profile = Profile {
    has_unique_emails: true,
    user_needs: &["/userName", "/emails"],
    user_filters: &["userName", "externalId", "emails.value"],
    ..PLAIN
};
const WITHOUT_SEARCH: Profile = Profile { user_filters: PLAIN.user_filters, ..UNIQUE };
const IGNORING_CASE: Profile = Profile { ignores_case: true, ..UNIQUE };

const OLD: &str = "select postrider.put_account('1', 'old', 'ida@rcpt.example')";
const NEW: &str = "select postrider.put_account('2', 'new', 'other@rcpt.example')";

fn address_of(mock: &Mock, name: &str) -> String {
    mock.named(name)["emails"][0]["value"].as_str().unwrap_or_default().to_owned()
}

/// The destination answers until the returned `Front` is dropped.
async fn provision_both_accounts(mock: &Mock) -> (ScimFixture, Front) {
    let world = ScimFixture::new().await;
    let front = world.front(mock.behind()).await;
    world.destination("app", &front.url()).await;

    world.database.execute(OLD).await;
    world.database.execute(NEW).await;
    world.deliver().await;
    (world, front)
}

/// The destination puts the old holder's change off until it has refused the new holder three times.
#[tokio::test]
async fn an_account_waits_until_the_previous_holder_has_given_its_address_up() {
    for is_known in [false, true] {
        let (world, mock, conflicts) = (ScimFixture::new().await, Mock::new(UNIQUE), AtomicUsize::new(0));
        let Behind::Script(script) = mock.behind() else { panic!("a script") };
        let slow = move |request: &Request| {
            if request.body.to_string().contains("left@") && conflicts.load(Ordering::Relaxed) < 3 {
                return ("503 Service Unavailable".into(), String::new());
            }
            let answer = script(request);
            conflicts.fetch_add(usize::from(answer.0.starts_with("409")), Ordering::Relaxed);
            answer
        };
        let front = world.front(Behind::Script(Arc::new(slow))).await;
        world.destination("app", &front.url()).await;
        world.database.execute(OLD).await;
        if is_known {
            world.database.execute(NEW).await;
        }
        let subsystem = world.start().await;
        world.settled().await;
        let both = "select postrider.put_account('2', 'new', 'ida@rcpt.example');
                    select postrider.put_account('1', 'old', 'left@rcpt.example')";
        world.database.execute(both).await;
        let moved =
            async || [address_of(&mock, "new"), address_of(&mock, "old")] == ["ida@rcpt.example", "left@rcpt.example"];
        eventually(SOON, "the address has moved", moved).await;
        subsystem.shut_down().await;
    }
}

#[tokio::test]
async fn two_accounts_swap_their_addresses_with_or_without_their_names() {
    let addresses = "select postrider.put_account('1', 'old', 'other@rcpt.example');
                     select postrider.put_account('2', 'new', 'ida@rcpt.example')";
    let with_names = "select postrider.put_account('1', 'for now', 'other@rcpt.example');
                      select postrider.put_account('2', 'old', 'ida@rcpt.example');
                      select postrider.put_account('1', 'new', 'other@rcpt.example')";
    for swap in [addresses, with_names] {
        let (world, mock) = (ScimFixture::new().await, Mock::new(UNIQUE));
        let front = world.front(mock.behind()).await;
        world.destination("app", &front.url()).await;
        world.database.execute(OLD).await;
        world.database.execute(NEW).await;
        let subsystem = world.start().await;
        world.settled().await;
        world.database.execute(swap).await;
        let swapped = async || {
            let users = mock.everything().users;
            let names = if swap == addresses { ["old", "new"] } else { ["new", "old"] };
            [&users["1"].0, &users["2"].0] == names
                && [&users["1"].2, &users["2"].2] == [&["other@rcpt.example"], &["ida@rcpt.example"]]
        };
        eventually(SOON, swap, swapped).await;
        subsystem.shut_down().await;
    }
}

/// The holder is a user that the destination has from elsewhere.
#[tokio::test]
async fn an_address_that_stays_taken_fails_at_once_or_after_three_retries_if_its_holder_cannot_be_found() {
    for (profile, attempts) in [(UNIQUE, 1), (WITHOUT_SEARCH, 4)] {
        let (world, mock) = (ScimFixture::new().await, Mock::new(profile));
        mock.add_user_with("stranger", "ida@rcpt.example");
        let front = world.front(mock.behind()).await;
        world.destination("app", &front.url()).await;
        world.database.execute(OLD).await;
        let subsystem = world.start().await;
        world.settled().await;
        subsystem.shut_down().await;
        assert_eq!((world.ends().await, world.rows().await[0].attempts), (vec!["failed 409".to_owned()], attempts));
        assert_eq!(address_of(&mock, "stranger"), "ida@rcpt.example");
    }
}

/// Without a search by `externalId`, an attempt meets the holder twice: before its creation is refused, and after.
#[tokio::test]
async fn a_user_keeps_her_name_if_a_new_account_needs_it() {
    for name_there in ["old", "renamed"] {
        let world = ScimFixture::new().await;
        let mock = Mock::new(Profile { user_filters: &["userName", "emails.value"], ..IGNORING_CASE });
        let front = world.front(mock.behind()).await;
        world.destination("app", &front.url()).await;
        world.database.execute(OLD).await;
        world.deliver().await;
        mock.set("old", "userName", json!(name_there));
        let before = mock.resources("Users");

        let add = sqlx::query("select postrider.put_account('2', upper($1), 'other@rcpt.example')");
        add.bind(name_there).execute(world.pool()).await.unwrap();
        world.deliver().await;

        assert_eq!(mock.resources("Users"), before);
        assert_eq!(world.ends().await, ["succeeded", "failed 409"]);
    }
}

/// The other account's change has failed, so it still has the address that she needs.
#[tokio::test]
async fn a_user_keeps_her_name_while_she_waits_for_the_address_of_an_account_that_needs_that_name() {
    let mock = Mock::new(IGNORING_CASE);
    let (world, _front) = provision_both_accounts(&mock).await;
    world.database.execute("select postrider.put_account('2', 'Old', 'third@rcpt.example')").await;
    world.deliver().await;

    world.database.execute("select postrider.put_account('1', 'old', 'other@rcpt.example')").await;
    world.deliver().await;

    assert_eq!(mock.everything().users["1"].0, "old");
}

#[tokio::test]
async fn an_account_that_has_waited_for_a_name_that_its_holder_keeps_fails_and_keeps_its_own() {
    let mock = Mock::new(IGNORING_CASE);
    let (world, _front) = provision_both_accounts(&mock).await;

    let both = "select postrider.put_account('1', 'old', 'third@rcpt.example');
                update postrider.deliveries set due_at = now() + interval '1 h' where status = 'pending';
                select postrider.put_account('2', 'Old', 'other@rcpt.example');
                update postrider.deliveries set status_since = now() - interval '1 min' where status = 'pending'";
    world.database.execute(both).await;
    let subsystem = world.start().await;
    let has_failed = async || world.ends().await.contains(&"failed 409".to_owned());
    eventually(SOON, "the change has failed", has_failed).await;
    subsystem.shut_down().await;

    assert_eq!(mock.everything().users["2"].0, "new");
}
