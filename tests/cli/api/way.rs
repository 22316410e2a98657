//! A customer's way through the API, with the commands that the manual prints.

use std::collections::HashMap;

use serde_json::{Value, json};
use tokio::process::Command;

use super::{Client, Site};
use crate::cli::world::Receiving;
use support::eventually;
use support::outbound::receiver::{Step, http};
use support::program::{PATIENCE, run_command};

/// Runs the manual's commands one after the other.
struct Shell {
    definition: &'static str,
    commands: std::vec::IntoIter<&'static str>,
    variables: HashMap<&'static str, String>,
}

impl Shell {
    fn new() -> Self {
        let lines = || include_str!("../../../docs/api.md").lines();
        let commands: Vec<_> = lines().filter(|line| line.starts_with("api ")).collect();
        let definition = lines().find(|line| line.starts_with("api()")).unwrap();
        Self { definition, commands: commands.into_iter(), variables: HashMap::new() }
    }

    async fn next(&mut self) -> Value {
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("{}\n{}", self.definition, self.commands.next().unwrap())]);
        shell.envs(&self.variables).env("no_proxy", "*");
        run_command(shell).await.json()
    }

    fn set(&mut self, name: &'static str, value: &Value) {
        self.variables.insert(name, value.as_str().unwrap().to_owned());
    }
}

#[tokio::test]
async fn a_customer_adds_tests_reads_the_log_changes_the_url_and_replays_with_curl() {
    support::peer::needed(); // curl
    let site = Site::new().await;
    let answer = |status: &str| vec![Step::Send(http(status, &["content-length: 0", "connection: close"], ""))];
    let old = Receiving::scripted(&site.scratch, vec![answer("200 OK"), answer("410 Gone")]).await;
    let new = old.beside(vec![answer("202 Accepted")]).await;
    let serve = site.serve(&["--extra-roots", old.roots(), "--allow-network-for-tests-and-demos", "127.0.0.0/8"]).await;
    let token = site.token(&["acme-portal", "--customer", "acme"]).await;
    let acme = Client { serve: &serve, token: &token };
    let mut shell = Shell::new();
    shell.variables.extend([
        ("API", format!("http://{}/api/v1", serve.address())),
        ("TOKEN", token.clone()),
        ("URL", old.uri()),
        ("NEW_URL", format!("https://127.0.0.1:{}/new", new.port())),
    ]);

    let added = shell.next().await;
    assert_eq!((&added["customer"], &added["event_types"]), (&json!("acme"), &json!(["invoice.*"])));
    shell.set("ID", &added["id"]);
    let endpoint = format!("/endpoints/{}", added["id"].as_str().unwrap());
    let secret = shell.next().await["secret"].as_str().unwrap().to_owned();
    assert_eq!(shell.next().await["accepted"], true);

    let delivery = site.send("acme").await;
    let is_held = async || acme.ask(&format!("GET {endpoint}")).await.is(200)["held_since"].is_string();
    eventually(PATIENCE, "the message fails, and the endpoint is held", is_held).await;
    let log = shell.next().await;
    let [failed] = &log["items"].as_array().unwrap()[..] else { panic!("{log}") };
    assert_eq!((&failed["id"], &failed["event_type"]), (&json!(delivery), &json!("invoice.paid")));
    assert!(failed["attempts"][0]["code"] == 410 && failed["attempts"][0]["duration_ms"].is_u64(), "{failed}");
    shell.set("DELIVERY", &failed["id"]);
    assert_eq!(shell.next().await["payload"]["data"], json!({ "for": "acme" }));

    assert_eq!(shell.next().await["url"], shell.variables["NEW_URL"]);
    assert_eq!(shell.next().await["held_since"], Value::Null);
    assert_eq!(shell.next().await["messages"], 1);
    assert_eq!(shell.commands.len(), 0, "the manual has more commands");
    let read = async || acme.ask(&format!("GET /deliveries/{delivery}")).await.is(200);
    eventually(PATIENCE, "the message arrives", async || read().await["status"] == "succeeded").await;
    let success = &read().await["attempts"][1];
    assert!(success["code"] == 202 && success["duration_ms"].is_u64(), "{success}");

    // The secret outlives the change of the URL.
    let request = new.seen().remove(0).request;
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
    eventually(PATIENCE, "the copy arrives", async || new.seen().len() == 2).await;
    assert!(new.seen()[1].request.contains("Bearer open-sesame"));

    let acts =
        "select string_agg(kind, ' ' order by id) from postrider.events where payload ->> 'by' = 'token acme-portal'";
    assert_eq!(
        site.sql(acts).await,
        "receiver_added receiver_tested deliveries_moved receiver_changed owner_released deliveries_retried \
         receiver_changed delivery_sent_again"
    );
    let log = serve.terminate().await;
    assert!(![token.as_str(), &secret, "open-sesame"].iter().any(|secret| log.contains(secret)), "{log}");
}
