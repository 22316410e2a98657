//! Runs scim2-server, a SCIM server of another project, and reads what it holds.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::process::{Child, ChildStdin, Command, Stdio};

use serde_json::{Value, json};

use support::http::Request;
use support::peer::{python, script};
use support::{TempDirExt, temp_dir};

pub const TOKEN: &str = "a-secret-that-nobody-stores";

/// Runs until it is dropped or the test's process ends.
pub struct ScimServer {
    process: Child,
    input: Option<ChildStdin>,
    pub port: u16,
}

/// All users and groups that the server holds.
#[derive(Debug, PartialEq, Eq)]
pub struct Everything {
    /// By `externalId`: name, whether active, addresses with the primary one first.
    pub users: BTreeMap<String, (String, bool, Vec<String>)>,
    /// By `externalId`: name, and the members' names in order.
    pub groups: BTreeMap<String, (String, Vec<String>)>,
}

impl ScimServer {
    /// `config` replaces the description that the server gives of itself, which claims every feature.
    pub fn start(config: Option<&Value>) -> Self {
        let mut command = Command::new(python());
        command.arg(script("scim/run_scim2_server.py")).args(["--bearer-token", TOKEN, "--reverse-proxy"]);
        let scratch = temp_dir();
        let file = scratch.join("config.json");
        if let Some(config) = config {
            std::fs::write(&file, config.to_string()).unwrap();
            command.arg("--service-provider-config").arg(&file);
        }
        let mut process =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().expect("Python starts");
        let mut line = String::new();
        BufReader::new(process.stdout.take().unwrap()).read_line(&mut line).unwrap();
        let port = line.trim().parse().expect("scim2-server starts: run scripts/install-test-peers.sh?");
        Self { input: process.stdin.take(), process, port }
    }

    /// A server that does not take PATCH.
    pub fn without_patch() -> Self {
        let (on, off) = (json!({ "supported": true }), json!({ "supported": false }));
        let schemas = ["urn:ietf:params:scim:schemas:core:2.0:ServiceProviderConfig"];
        Self::start(Some(&json!({
            "schemas": schemas, "patch": off, "changePassword": off, "sort": on, "etag": on,
            "bulk": { "supported": false, "maxOperations": 1, "maxPayloadSize": 1 },
            "filter": { "supported": true, "maxResults": 1000 }, "authenticationSchemes": [],
        })))
    }

    /// Sends a request directly, as another client of the server would. Returns the status and the answer.
    pub async fn ask(&self, method: &str, path: &str, body: &Value) -> (u16, Value) {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let request = Request::new(format!("127.0.0.1:{}", self.port), &format!("{method} /v2{path}"));
        let response =
            request.bearer_auth(TOKEN).header("Content-Type", "application/scim+json").body(&body).send().await;
        (response.status, response.json())
    }

    pub async fn resources(&self, endpoint: &str) -> Vec<Value> {
        let (status, list) = self.ask("GET", &format!("/{endpoint}?count=1000"), &Value::Null).await;
        assert_eq!(status, 200, "{list}");
        list["Resources"].as_array().cloned().unwrap_or_default()
    }

    /// The only resource with this name, or null.
    pub async fn named(&self, endpoint: &str, name: &str) -> Value {
        let resources = self.resources(endpoint).await;
        let mut named = resources.into_iter().filter(|one| one["userName"] == name || one["displayName"] == name);
        let found = named.next().unwrap_or_default();
        assert!(named.next().is_none(), "{name} is there twice");
        found
    }

    pub async fn everything(&self) -> Everything {
        Everything::of(&self.resources("Users").await, &self.resources("Groups").await)
    }
}

impl Everything {
    /// Reads the lists of all users and groups.
    pub fn of(users: &[Value], groups: &[Value]) -> Self {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let (user_count, group_count) = (users.len(), groups.len());
        let names: BTreeMap<String, String> =
            users.iter().map(|user| (text(&user["id"]), text(&user["userName"]))).collect();
        let users: BTreeMap<_, _> = users
            .iter()
            .map(|user| {
                let mut emails = user["emails"].as_array().cloned().unwrap_or_default();
                emails.sort_by_key(|email| email["primary"] != true);
                let emails = emails.iter().map(|email| text(&email["value"])).collect();
                (text(&user["externalId"]), (text(&user["userName"]), user["active"] == true, emails))
            })
            .collect();
        let groups: BTreeMap<_, _> = groups
            .iter()
            .map(|group| {
                let members = group["members"].as_array().cloned().unwrap_or_default();
                let name = |member: &Value| names.get(&text(&member["value"])).cloned();
                let mut members: Vec<String> =
                    members.iter().map(|member| name(member).unwrap_or_else(|| format!("unknown {member}"))).collect();
                members.sort();
                (text(&group["externalId"]), (text(&group["displayName"]), members))
            })
            .collect();
        assert_eq!((users.len(), groups.len()), (user_count, group_count), "something is there twice");
        Self { users, groups }
    }
}

impl Drop for ScimServer {
    fn drop(&mut self) {
        self.input.take(); // ends the server
        let _ = self.process.wait();
    }
}
