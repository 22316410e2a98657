//! The life of a receiver: every verb, on a client, an endpoint, a stream and a SCIM destination.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use postrider::channels::Scim;
use postrider::identity::{ReferenceDirectory, account_changed, create_account};
use postrider::keys::signing::{SigningAlgorithm, SigningKey};
use postrider::{Channels, Recorder};
use serde_json::{Value, json};
use tempfile::TempDir;
use uuid::Uuid;

use crate::fixtures::{NO_RETRIES, Receiving, wake};
use support::outbound::receiver::{Step, http};
use support::program::{ProgramOutput, Serve, TIMEOUT, run, secret};
use support::{TempDirExt, TestDatabase, eventually, is_full, temp_dir};

const LOOPBACK: [&str; 2] = ["--allow-network-for-tests-and-demos", "127.0.0.0/8"];

struct Kind {
    command: &'static str,
    channel: &'static str,
    /// The flag that gives it its name, and the field that shows it.
    name: (&'static str, &'static str),
    /// The field that shows its URL.
    url: &'static str,
    /// Flags that set everything else to values that are not the defaults.
    settings: &'static str,
    /// A statement that records an event for all receivers. SCIM has none.
    event: Option<&'static str>,
}

const CLIENT: Kind = Kind {
    command: "clients",
    channel: "backchannel_logout",
    name: ("--name", "name"),
    url: "backchannel_logout_uri",
    settings: "--algorithm EdDSA --jti attempt --typ none --on-400 retry",
    event: Some("select postrider.log_out('ada')"),
};
const ENDPOINT: Kind = Kind {
    command: "webhooks",
    channel: "webhook",
    name: ("--customer", "owner"),
    url: "url",
    settings: "--event invoice.* --description billing --ordered --per-second 500",
    event: Some("select postrider.send_webhook(name, 'invoice.paid', '{}') from unnest('{acme,globex}'::text[]) name"),
};
const STREAM: Kind = Kind {
    command: "streams",
    channel: "ssf_push",
    name: ("--name", "receiver"),
    url: "endpoint",
    settings: "--audience rp --authorization file:token --event session-revoked --subject-format iss_sub \
               --subject-claim both --algorithm EdDSA",
    event: Some("select postrider.tell_streams('session-revoked', 'ada')"),
};
const DESTINATION: Kind = Kind {
    command: "scim",
    channel: "scim",
    name: ("--name", "name"),
    url: "url",
    settings: "--authorization file:token --method put",
    event: None,
};

/// A database, and a server that plays every receiver. The first part of a request's path tells them apart.
struct ReceiverFixture {
    kind: Kind,
    scratch: TempDir,
    database: TestDatabase,
    receiving: Receiving,
    is_down: Arc<AtomicBool>,
}

impl ReceiverFixture {
    async fn new(kind: Kind) -> Self {
        let (scratch, database, is_down) =
            (temp_dir(), support::granted_database().await, Arc::new(AtomicBool::new(false)));
        let down = Arc::clone(&is_down);
        let answer = move |request: &str| {
            let status = if down.load(Ordering::SeqCst) { "503 Unavailable" } else { "200 OK" };
            let body =
                if request.starts_with("GET") { json!({ "totalResults": 0 }) } else { json!({ "id": Uuid::new_v4() }) };
            let body = body.to_string();
            Some(http(status, &[&format!("content-length: {}", body.len()), "connection: close"], &body))
        };
        let receiving = Receiving::answering(&scratch, vec![Step::Answer(Arc::new(answer))]).await;
        Self { kind, scratch, database, receiving, is_down }
    }

    async fn serve(&self, further: &[&str]) -> Serve {
        let webhook_key = secret(&self.scratch, "webhook.key");
        let [edwards_key, secrets] = ["ed.pem", ""].map(|name| self.scratch.arg(name));
        SigningKey::generate(SigningAlgorithm::EdDsa).unwrap().write_pem_file(edwards_key.as_ref()).unwrap();
        std::fs::write(self.scratch.join("token"), "Bearer of-the-receiver\n").unwrap();
        let url = self.database.url();
        let usual = [&["--secrets", &secrets, "--database-url", &url], further].concat();
        // Each channel costs connections, so the small size runs only those that this kind needs.
        let channels: &[&str] = match self.kind.command {
            _ if is_full() => &["--signing-key", &edwards_key, "--ssf", "--scim", "--webhook-key", &webhook_key],
            "clients" => &["--signing-key", &edwards_key],
            "streams" => &["--signing-key", &edwards_key, "--ssf"],
            "scim" => &["--scim"],
            _ => &["--webhook-key", &webhook_key],
        };
        if channels.contains(&"--signing-key") {
            return self.receiving.serve(&self.scratch, &[channels, &usual].concat()).await;
        }
        let reach = ["--extra-roots", self.receiving.roots(), "--name-server", "127.0.0.1:9"];
        Serve::start(&self.scratch, &[channels, &usual, &reach, &LOOPBACK].concat()).await
    }

    async fn run(&self, words: &[&str]) -> ProgramOutput {
        run(&[words, &["--database-url", &self.database.url()]].concat()).await
    }

    async fn verb(&self, words: &[&str]) -> ProgramOutput {
        self.run(&[&[self.kind.command], words].concat()).await
    }

    fn url(&self, path: &str) -> String {
        format!("https://127.0.0.1:{}/{path}", self.receiving.receiver.port())
    }

    async fn try_add(&self, name: &str, url: &str) -> ProgramOutput {
        let id = format!("id-of-{name}");
        let mut words = vec!["add", self.kind.name.0, name, "--url", url, "--by", "kim"];
        words.extend((self.kind.command == "clients").then_some(id.as_str()));
        words.extend(self.kind.settings.split_whitespace().chain(LOOPBACK));
        self.verb(&words).await
    }

    /// Adds a receiver whose path is its name.
    async fn add(&self, name: &str) -> String {
        self.try_add(name, &self.url(name)).await.ok().trim().to_owned()
    }

    async fn set(&self, id: &str, words: &[&str]) -> ProgramOutput {
        self.verb(&[&["set", id, "--by", "kim"], words, &LOOPBACK].concat()).await
    }

    async fn listed(&self, id: &str) -> Value {
        let all = self.verb(&["list", "--json"]).await.json();
        all.as_array().unwrap().iter().find(|one| one["id"] == id).cloned().unwrap_or_default()
    }

    /// Records one delivery for each receiver.
    async fn record(&self) {
        let mut connection = self.database.pool().acquire().await.unwrap();
        if let Some(event) = self.kind.event {
            sqlx::query(event).execute(&mut *connection).await.unwrap();
        } else {
            let channels = Channels::new(vec![Arc::new(Scim::recording(Arc::new(ReferenceDirectory)))]).unwrap();
            let account = create_account(&mut connection, &Uuid::new_v4().to_string()).await.unwrap();
            account_changed(&mut connection, &Recorder::new(channels), account).await.unwrap().committed();
            wake(&mut connection, self.kind.channel).await;
        }
    }

    async fn statuses(&self, id: &str) -> Vec<String> {
        let statuses = sqlx::query_scalar("select status from postrider.deliveries where owner = $1 order by id");
        statuses.bind(id).fetch_all(self.database.pool()).await.unwrap()
    }

    async fn delivered(&self, id: &str, count: usize) {
        eventually(TIMEOUT, "all are delivered", async || self.statuses(id).await == vec!["succeeded"; count]).await;
    }

    /// A stream's test message waits for earlier events until it is five seconds old. The small size records it that old.
    async fn skip_the_wait_for_earlier_events(&self) {
        let age = "create function public.age() returns trigger language plpgsql as
                       $$ begin new.status_since := new.status_since - interval '5 s'; return new; end $$;
                   create trigger age before insert on postrider.deliveries
                       for each row when (new.channel = 'ssf_push') execute function public.age()";
        if !is_full() {
            sqlx::raw_sql(age).execute(self.database.pool()).await.unwrap();
        }
    }

    async fn until_held(&self, id: &str) {
        let is_held = "select exists (select from postrider.delivery_holds where owner = $1)";
        eventually(TIMEOUT, "it is held", async || {
            sqlx::query_scalar(is_held).bind(id).fetch_one(self.database.pool()).await.unwrap()
        })
        .await;
        assert!(self.listed(id).await["held_since"].is_string());
    }

    fn posts_to(&self, path: &str) -> usize {
        let seen = self.receiving.receiver.seen();
        seen.iter().filter(|seen| seen.request.starts_with(&format!("POST /{path}"))).count()
    }

    /// The acts of the operator `kim`, in their order.
    async fn acts(&self) -> Vec<String> {
        let acts = "select kind from postrider.events where payload ->> 'by' = 'kim' order by recorded_at, id";
        sqlx::query_scalar(acts).fetch_all(self.database.pool()).await.unwrap()
    }
}

/// Makes a test of each function for each kind.
macro_rules! for_each_kind {
    ($($(#[$attribute:meta])* $test:ident),+ $(,)?) => {
        // Endpoints get no attribute, so that `make test` runs each test for one kind.
        for_each_kind!(@ endpoint, ENDPOINT, $($test),+);
        for_each_kind!(@ client, CLIENT, $($(#[$attribute])* $test),+);
        for_each_kind!(@ stream, STREAM, $($(#[$attribute])* $test),+);
        for_each_kind!(@ destination, DESTINATION, $($(#[$attribute])* $test),+);
    };
    (@ $module:ident, $kind:ident, $($(#[$attribute:meta])* $test:ident),+) => {
        mod $module {
            $(#[tokio::test]
            $(#[$attribute])*
            async fn $test() {
                super::$test(super::ReceiverFixture::new(super::$kind).await).await;
            })+
        }
    };
}

for_each_kind!(
    an_added_receiver_is_listed_and_bad_input_changes_nothing,
    a_change_keeps_what_it_does_not_name,
    each_verb_takes_the_name_that_the_list_shows,
    #[ignore = "slow: make test-long"]
    waiting_deliveries_keep_the_old_url_or_get_the_new_one_as_asked,
    a_retry_goes_to_the_corrected_url,
    a_test_message_tells_whether_the_receiver_works,
    a_test_that_succeeds_ends_a_hold_with_probes,
    #[ignore = "slow: make test-long"]
    a_held_receiver_gets_nothing_until_it_is_released,
    #[ignore = "slow: make test-long"]
    a_receiver_that_does_not_answer_is_held_automatically,
    a_removed_receiver_leaves_no_hold_and_no_waiting_delivery,
);

async fn an_added_receiver_is_listed_and_bad_input_changes_nothing(site: ReceiverFixture) {
    assert_eq!(site.verb(&["list", "--json"]).await.json(), json!([]));
    site.try_add("acme", "http://acme.example/").await.failed(2, &["must begin with https://"]);
    let (id, _) = (site.add("acme").await, site.add("globex").await);
    let listed = site.listed(&id).await;
    assert_eq!([&listed[site.kind.name.1], &listed[site.kind.url]], ["acme", &site.url("acme")]);
    assert_eq!(site.verb(&["list", "--name", "acme", "--json"]).await.json(), json!([listed]));
    let table = site.verb(&["list"]).await.ok();
    assert!(table.contains(&id) && table.contains(&site.url("globex")), "{table}");

    site.set(&id, &[site.kind.name.0, "initech", "--url", "https://me:pw@acme.example/"])
        .await
        .failed(2, &["password"]);
    site.set(&id, &[]).await.failed(2, &["nothing to change", "--help"]);
    let (nobody, list) = (Uuid::nil().to_string(), format!("postrider {} list", site.kind.command));
    for verb in [&["set", "--redirect-waiting"][..], &["test"], &["hold"], &["release"], &["remove"]] {
        site.verb(&[verb, &[&nobody]].concat()).await.failed(3, &["there is no", &list]);
    }
    assert_eq!(site.listed(&id).await, listed);
    assert_eq!(site.acts().await, ["receiver_added"; 2]);
}

async fn a_change_keeps_what_it_does_not_name(site: ReceiverFixture) {
    let (id, other) = (site.add("acme").await, site.add("globex").await);
    let (mut expected, untouched) = (site.listed(&id).await, site.listed(&other).await);
    for (flag, field, value) in
        [("--url", site.kind.url, site.url("new")), (site.kind.name.0, site.kind.name.1, "initech".into())]
    {
        site.set(&id, &[flag, &value]).await.ok();
        expected[field] = json!(value);
        // Another customer gets a new secret.
        if flag == "--customer" {
            expected["generation"] = json!(2);
        }
        assert_eq!(site.listed(&id).await, expected);
    }
    let (flags, changed) = match site.kind.command {
        "clients" => ("--no-url --algorithm RS256", json!({ "backchannel_logout_uri": null, "algorithm": "RS256" })),
        "webhooks" => (
            "--unordered --per-second 0 --event user.* --description shop",
            json!({ "is_ordered": false, "per_second": null, "event_types": ["user.*"], "description": "shop" }),
        ),
        "streams" => (
            "--audience a --authorization env:A --event account-purged --subject-format email --algorithm ES256",
            json!({ "audience": "a", "secret": "env:A", "events": ["account-purged"], "subject_format": "email", "algorithm": "ES256" }),
        ),
        _ => (
            "--authorization env:A --method auto",
            json!({ "authorization": "env:A", "method": "auto", "patches": null }),
        ),
    };
    site.set(&id, &flags.split(' ').collect::<Vec<_>>()).await.ok();
    expected.as_object_mut().unwrap().extend(changed.as_object().unwrap().clone());
    assert_eq!([site.listed(&id).await, site.listed(&other).await], [expected, untouched]);
    assert_eq!(site.acts().await[2..], ["receiver_changed"; 3]);
}

async fn each_verb_takes_the_name_that_the_list_shows(site: ReceiverFixture) {
    let (id, other) = (site.add("acme").await, site.add("globex").await);
    let untouched = site.listed(&other).await;
    if site.kind.command == "clients" {
        site.verb(&["remove", "acme"]).await.failed(3, &["there is no client"]);
        return;
    }
    site.verb(&["hold", "Acme"]).await.failed(3, &["there is no", "did you mean", "acme"]);
    site.set("acme", &["--url", &site.url("new")]).await.ok();
    let held = site.verb(&["hold", "acme"]).await;
    assert!(held.stderr.contains("acme") && !held.stderr.contains(&id), "{held:?}");
    let listed = site.listed(&id).await;
    assert_eq!([&listed[site.kind.url], &listed["hold_kind"]], [&site.url("new"), "operator"]);
    let key = secret(&site.scratch, "webhook.key");
    let own: &[&[&str]] = match site.kind.command {
        "webhooks" => {
            &[&["secret", "--webhook-key", &key], &["rotate", "--webhook-key", &key], &["replay", "--since=1h"]]
        }
        "streams" => &[&["pause"], &["resume"], &["verify"], &["disable"]],
        _ => &[&["sync"]],
    };
    for verb in [own, &[&["release"], &["remove"]]].concat() {
        site.verb(&[verb, &["acme"]].concat()).await.ok();
    }
    assert_eq!([site.listed(&id).await, site.listed(&other).await], [Value::Null, untouched]);
}

async fn waiting_deliveries_keep_the_old_url_or_get_the_new_one_as_asked(site: ReceiverFixture) {
    let _serve = site.serve(&[]).await;
    let id = site.add("acme").await;
    site.verb(&["hold", &id]).await.ok();
    site.record().await;
    // Only webhooks follow by default.
    let keep = (site.kind.command == "webhooks").then_some("--keep-waiting");
    let second = site.set(&id, &Vec::from_iter(["--url", &site.url("second")].into_iter().chain(keep))).await;
    assert!(second.stderr.contains("--redirect-waiting"), "{second:?}");
    // A SCIM destination has one URL for all its deliveries, so it refuses the change.
    assert_eq!(second.code, Some(if site.kind.command == "scim" { 2 } else { 0 }));
    site.verb(&["release", &id]).await.ok();
    site.delivered(&id, 1).await;

    site.verb(&["hold", &id]).await.ok();
    site.record().await;
    site.set(&id, &["--url", &site.url("third"), "--redirect-waiting"]).await.ok();
    site.record().await;
    site.verb(&["release", &id]).await.ok();
    site.delivered(&id, 3).await;
    assert_eq!(["acme", "second", "third"].map(|path| site.posts_to(path)), [1, 0, 2]);
    let acts = support::operator_actions(&mut site.database.connect().await).await;
    let ending = format!(" in {} to its new URL", site.kind.channel);
    let is_redirection = |act: &String| act.starts_with("kim redirected 1 delivery of ") && act.ends_with(&ending);
    assert!(acts.iter().any(is_redirection), "{acts:?}");
}

async fn a_retry_goes_to_the_corrected_url(site: ReceiverFixture) {
    let id = site.add("acme").await;
    for _ in 0..3 {
        site.record().await;
    }
    let ids = sqlx::query_scalar("select id::text from postrider.deliveries order by id");
    let ids: Vec<String> = ids.fetch_all(site.database.pool()).await.unwrap();
    // The others have failed too, unless they wait behind the first. No security event waits behind a failure.
    let fail =
        "update postrider.deliveries set status = 'failed', last_error = '404' where claimable or channel = 'ssf_push'";
    sqlx::query(fail).execute(site.database.pool()).await.unwrap();
    let choice = if site.kind.command == "scim" { "--redirect-waiting" } else { "--keep-waiting" };
    site.set(&id, &["--url", &site.url("new"), choice]).await.ok();

    site.run(&["deliveries", "retry", &ids[0], "--by", "kim"]).await.ok();
    site.run(&["deliveries", "retry", "--channel", site.kind.channel, "--status", "failed", "--yes"]).await.ok();
    let _serve = site.serve(&[]).await;
    site.delivered(&id, 3).await;
    assert_eq!(["acme", "new"].map(|path| site.posts_to(path)), [0, 3]);
    assert!(site.acts().await.contains(&"deliveries_moved".to_owned()));
}

async fn a_test_that_succeeds_ends_a_hold_with_probes(site: ReceiverFixture) {
    site.skip_the_wait_for_earlier_events().await;
    let backoff = format!("{}=100ms..1s", site.kind.channel);
    let _serve = site.serve(&["--hold-after", "2", "--backoff", &backoff]).await;
    let id = site.add("acme").await;
    site.is_down.store(true, Ordering::SeqCst);
    site.record().await;
    site.until_held(&id).await;
    let no_probe = "update postrider.delivery_lanes set turn_at = now() + interval '1 hour'";
    sqlx::query(no_probe).execute(site.database.pool()).await.unwrap();
    site.is_down.store(false, Ordering::SeqCst);
    site.verb(&["test", &id]).await.ok();
    site.delivered(&id, 2).await;
}

async fn a_test_message_tells_whether_the_receiver_works(site: ReceiverFixture) {
    site.skip_the_wait_for_earlier_events().await;
    let _serve = site.serve(&NO_RETRIES).await;
    let id = site.add("acme").await;
    let said = site.verb(&["test", &id]).await.ok();
    assert!(said.contains("accepted the message"), "{said}");
    assert_eq!(site.receiving.receiver.seen().len(), 1);
    site.is_down.store(true, Ordering::SeqCst);
    site.verb(&["test", &id]).await.failed(1, &["did not accept the message", "503"]);

    // Only the test passes a hold.
    site.verb(&["hold", &id]).await.ok();
    site.record().await;
    site.verb(&["test", &id]).await.failed(1, &["did not accept the message", "503"]);
    site.is_down.store(false, Ordering::SeqCst);
    site.verb(&["test", &id]).await.ok();
    assert_eq!(site.statuses(&id).await, ["succeeded", "cancelled", "pending", "cancelled", "succeeded"]);
    assert_eq!((site.receiving.receiver.seen().len(), &site.listed(&id).await["hold_kind"]), (4, &json!("operator")));
    let hold_channels = "update postrider.channels set held_since = now(), held_by = 'kim'";
    sqlx::query(hold_channels).execute(site.database.pool()).await.unwrap();
    site.verb(&["test", &id]).await.failed(2, &["the channel is held", "release it first"]);
}

async fn a_held_receiver_gets_nothing_until_it_is_released(site: ReceiverFixture) {
    let _serve = site.serve(&[]).await;
    let (id, other) = (site.add("acme").await, site.add("globex").await);
    let (by_id, by_name) =
        ([site.kind.command, &id], ["deliveries", "--channel", site.kind.channel, "--owner", "acme"]);
    for (round, words) in [(1, &by_id[..]), (2, &by_name[..])] {
        let act = async |verb: &str| site.run(&[&[words[0], verb], &words[1..], &["--by", "kim"]].concat()).await.ok();
        act("hold").await;
        assert_eq!(site.listed(&id).await["held_by"], "kim");
        site.record().await;
        site.delivered(&other, round).await;
        let waiting =
            site.run(&["deliveries", "list", "--owner", "acme", "--status", "pending", "--json"]).await.json();
        assert_eq!((&waiting[0]["owner"], site.posts_to("acme")), (&json!(id), round - 1));
        act("release").await;
        site.delivered(&id, round).await;
        assert_eq!(site.listed(&id).await["held_since"], Value::Null);
    }
    assert_eq!(site.acts().await[2..], ["owner_held", "owner_released", "owner_held", "owner_released"]);
}

async fn a_receiver_that_does_not_answer_is_held_automatically(site: ReceiverFixture) {
    let backoff = format!("{}=100ms..1s", site.kind.channel);
    let _serve = site.serve(&["--hold-after", "2", "--backoff", &backoff]).await;
    let id = site.add("acme").await;
    site.is_down.store(true, Ordering::SeqCst);
    site.record().await;
    site.until_held(&id).await;
    assert!(site.verb(&["list"]).await.ok().contains("held automatically"));
    site.is_down.store(false, Ordering::SeqCst);
    site.verb(&["release", &id]).await.ok();
    let paused = "select count(*) from postrider.delivery_lanes where turn_at > now() + interval '5 s'";
    let paused: i64 = sqlx::query_scalar(paused).fetch_one(site.database.pool()).await.unwrap();
    assert_eq!(paused, 0, "a release does not wait for the next probe");
    site.delivered(&id, 1).await;
}

async fn a_removed_receiver_leaves_no_hold_and_no_waiting_delivery(site: ReceiverFixture) {
    let _serve = site.serve(&[]).await;
    let (id, other) = (site.add("acme").await, site.add("globex").await);
    site.verb(&["hold", &id]).await.ok();
    site.record().await;
    site.verb(&["remove", &id, "--by", "kim"]).await.ok();
    site.record().await;
    site.delivered(&other, 2).await;
    assert_eq!((site.statuses(&id).await, site.posts_to("acme")), (vec!["cancelled".to_owned()], 0));
    assert_eq!(site.listed(&id).await, Value::Null);
    for wrong in ["held", "summary"] {
        assert_eq!(site.run(&["deliveries", wrong, "--json"]).await.json(), json!([]));
    }
    assert_eq!(site.acts().await.last().unwrap(), "receiver_removed");
}

#[tokio::test]
async fn a_customers_name_stands_for_all_its_endpoints() {
    let site = ReceiverFixture::new(ENDPOINT).await;
    let ids = [site.add("acme").await, site.try_add("acme", &site.url("other")).await.ok().trim().to_owned()];
    site.add("globex").await;
    site.record().await;
    let deliveries = async |words: &[&str]| {
        site.run(&[&["deliveries"], words, &["--channel", "webhook", "--owner", "acme"]].concat()).await
    };
    let owners = |rows: Value| {
        let mut owners: Vec<_> = rows.as_array().unwrap().iter().map(|row| row["owner"].to_string()).collect();
        owners.sort();
        owners
    };
    let held = deliveries(&["hold"]).await;
    assert!(held.stderr.contains("acme means all of these 2") && held.stderr.contains("pass its id"), "{held:?}");
    let expected = ids.each_ref().map(|id| json!(id).to_string());
    assert_eq!(owners(site.run(&["deliveries", "held", "--json"]).await.json()), expected);
    assert_eq!(owners(deliveries(&["list", "--json"]).await.json()), expected);
    deliveries(&["cancel", "--yes"]).await.failed(2, &["2 receivers have this name", &ids[0], &ids[1]]);
    site.verb(&["remove", &ids[0]]).await.ok();
    deliveries(&["cancel", "--yes"]).await.ok();
    assert_eq!(site.statuses(&ids[1]).await, ["cancelled"]);
}

#[tokio::test]
async fn names_are_found_without_the_identity_schema() {
    let site = ReceiverFixture::new(ENDPOINT).await;
    let id = site.add("acme").await;
    let mut connection = site.database.connect().await;
    sqlx::query("drop schema postrider_identity cascade").execute(&mut connection).await.unwrap();
    let owners = [("webhook", id.as_str()), ("backchannel_logout", "shop"), ("scim", &id), ("email", &id)];
    let names = postrider::internal::receiver_names(&mut connection, &owners).await.unwrap();
    assert_eq!(Vec::from_iter(names), [(("webhook".to_owned(), id.clone()), "acme (billing)".to_owned())]);
}
