//! The way of the manual's guide, with the commands and the answers that it prints.

use std::collections::HashMap;

use postrider::local::mailbox::Mailbox;
use serde_json::{Value, json};
use tokio::process::Command;

use super::{ApiServer, Client};
use crate::fixtures::Receiving;
use support::eventually;
use support::outbound::receiver::{Step, http};
use support::program::{TIMEOUT, run_command, secret};

/// The fields whose values differ from run to run.
const VARYING: [&str; 11] =
    ["id", "name", "token", "url", "secret", "delivery", "deliveries", "owner", "destination", "duration_ms", "next"];

/// Runs the manual's commands one after the other.
struct Shell {
    definition: &'static str,
    /// Each command, and the answer that follows it in the manual, if one does.
    steps: std::vec::IntoIter<(&'static str, Option<Value>)>,
    variables: HashMap<&'static str, String>,
}

impl Shell {
    fn new() -> Self {
        let manual = support::manual_page("docs/api.md");
        let blocks: Vec<&str> = manual.split("```").skip(1).step_by(2).collect();
        let answer = |nth: usize| Some(blocks.get(nth)?.strip_prefix("json\n")?.parse().unwrap());
        let step = |(nth, block): (usize, &&'static str)| {
            Some((block.strip_prefix("sh\n").filter(|command| command.starts_with("api "))?, answer(nth + 1)))
        };
        let steps: Vec<_> = blocks.iter().enumerate().filter_map(step).collect();
        let definition = manual.lines().find(|line| line.starts_with("api()")).unwrap();
        Self { definition, steps: steps.into_iter(), variables: HashMap::new() }
    }

    async fn next(&mut self) -> Value {
        let ((command, printed), mut shell) = (self.steps.next().unwrap(), Command::new("sh"));
        shell.args(["-c", &format!("{}\n{command}", self.definition)]);
        shell.envs(&self.variables).env("no_proxy", "*");
        let answer = run_command(shell).await.stdout.parse().unwrap_or_default();
        assert!(printed.is_none_or(|printed| fits(&printed, &answer)), "{command}{answer:#}");
        answer
    }

    fn set(&mut self, name: &'static str, value: &Value) {
        self.variables.insert(name, value.as_str().unwrap().to_owned());
    }
}

/// Whether the answer has all that the manual prints.
fn fits(printed: &Value, answer: &Value) -> bool {
    match (printed, answer) {
        (Value::Object(printed), Value::Object(answer)) => printed.iter().all(|(name, printed)| {
            let varies = VARYING.contains(&name.as_str()) || name.ends_with("_at") || name.ends_with("_since");
            answer
                .get(name)
                .is_some_and(|found| fits(printed, found) || (varies && printed.is_null() == found.is_null()))
        }),
        (Value::Array(printed), Value::Array(answer)) => {
            printed.len() == answer.len() && printed.iter().zip(answer).all(|(printed, found)| fits(printed, found))
        }
        _ => printed == answer,
    }
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn the_guide_runs_with_curl_and_gets_the_answers_that_it_prints() {
    support::peer::needed(); // curl
    let (site, mailbox) = (ApiServer::new().await, Mailbox::start(None).await.unwrap());
    let answer = |status: &str| vec![Step::Send(http(status, &["content-length: 0", "connection: close"], ""))];
    let old = Receiving::scripted(&site.scratch, vec![answer("410 Gone")]).await;
    let new = old.beside(vec![answer("202 Accepted")]).await;
    let (relay, key) = (format!("smtp+plain://{}", mailbox.address()), secret(&site.scratch, "seal.key"));
    let flags = [
        ["--extra-roots", old.roots()],
        ["--allow-network-for-tests-and-demos", "127.0.0.0/8"],
        ["--smtp-url", &relay],
        ["--mail-from", "post@mill.example"],
        ["--seal-key", &key],
    ];
    let serve = site.serve(flags.as_flattened()).await;
    let mut shell = Shell::new();
    shell.variables.extend([
        ("API", format!("http://{}/api/v1", serve.address())),
        ("BACKEND", site.token(&["backend", "--allow", "events,mail,tokens"]).await),
        ("URL", old.uri()),
        ("NEW_URL", format!("https://127.0.0.1:{}/new", new.port())),
    ]);

    let session = shell.next().await;
    shell.set("ACME", &session["token"]);
    shell.set("TOKEN_ID", &session["id"]);
    let token = shell.variables["ACME"].clone();
    let acme = Client { serve: &serve, token: &token };
    let added = shell.next().await;
    shell.set("ID", &added["id"]);
    let endpoint = format!("/endpoints/{}", added["id"].as_str().unwrap());
    let secret = shell.next().await["secret"].as_str().unwrap().to_owned();

    let delivery = shell.next().await["deliveries"][0].as_str().unwrap().to_owned();
    let is_held = async || acme.ask(&format!("GET {endpoint}")).await.is(200)["held_since"].is_string();
    eventually(TIMEOUT, "the message fails, and the endpoint is held", is_held).await;
    assert_eq!(shell.next().await["items"][0]["id"], delivery);
    assert_eq!(shell.next().await["url"], shell.variables["NEW_URL"]);
    assert_eq!(shell.next().await["accepted"], true);
    assert_eq!(shell.next().await["held_since"], Value::Null);
    assert_eq!(shell.next().await["messages"], 1);
    let read = async || acme.ask(&format!("GET /deliveries/{delivery}")).await.is(200);
    eventually(TIMEOUT, "the message arrives", async || read().await["status"] == "succeeded").await;
    let read = read().await;
    assert!(read["attempts"][1]["code"] == 202 && read["payload"]["data"]["invoice"] == 7, "{read}");

    // The secret outlives the change of the URL.
    let request = new.seen().remove(1).request;
    let (head, body) = request.split_once("\r\n\r\n").unwrap();
    let headers = head.lines().filter_map(|line| line.split_once(": "));
    let headers: hyper::HeaderMap = headers
        .map(|(name, value)| (name.parse::<hyper::header::HeaderName>().unwrap(), value.parse().unwrap()))
        .collect();
    standardwebhooks::Webhook::new(&secret).unwrap().verify(body.as_bytes(), &headers).unwrap();

    // A login goes with later messages, such as a copy.
    acme.send(&format!("PATCH {endpoint}"), json!({ "bearer": "open-sesame" })).await.is(200);
    let again = format!("POST /deliveries/{delivery}/send-again");
    let copy = acme.send_once(&again, "copy", json!({})).await.is(201);
    assert_eq!(acme.send_once(&again, "copy", json!({})).await.is(201)["id"], copy["id"]);
    eventually(TIMEOUT, "the copy arrives", async || new.seen().len() == 3).await;
    assert!(new.seen()[2].request.contains("Bearer open-sesame"));

    let found = "select count(*) from postrider.deliveries where metadata ->> 'reference' = 'invoice 7'";
    assert_eq!(site.sql(found).await, "2", "the copy keeps the reference");

    for count in [1, 2] {
        shell.next().await;
        eventually(TIMEOUT, "the mail arrives", async || mailbox.received().len() == count).await;
    }
    assert_eq!(shell.next().await, Value::Null);
    assert_eq!(shell.next().await["status"], 401);
    assert_eq!(shell.steps.len(), 0, "the manual has more commands");

    let acts = "select string_agg(kind, ' ' order by recorded_at) from postrider.events where payload ->> 'by' like 'token ada-%'";
    assert_eq!(
        site.sql(acts).await,
        "receiver_added deliveries_moved receiver_changed receiver_tested owner_released deliveries_retried \
         receiver_changed delivery_sent_again"
    );
    let log = serve.terminate().await;
    assert!(![token.as_str(), &secret, "open-sesame"].iter().any(|secret| log.contains(secret)), "{log}");
}
