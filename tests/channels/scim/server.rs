//! Runs the SCIM servers of other projects, and reads what they hold.
//!
//! Each has a script in `tests/peers/scim`, which prints a port of 127.0.0.1 and ends with its input. It serves SCIM
//! below `/v2`, and the server's own [`Store`] at `/store`.

use std::collections::BTreeMap;
use std::env;
use std::io::{BufRead, BufReader};
use std::process::{Child, ChildStdin, Command, Stdio};

use serde::Deserialize;
use serde_json::{Value, json};

use support::http::Request;
use support::peer::{command, installed, python, script};
use support::{TempDirExt, TestDatabase, repository, temp_dir};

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

/// The users and groups in a server's own tables. The server's SCIM answers may show something else.
#[derive(Deserialize)]
pub struct Store {
    pub users: Vec<StoredUser>,
    pub groups: Vec<StoredGroup>,
}

#[derive(Deserialize)]
pub struct StoredUser {
    pub id: String,
    pub user_name: String,
    pub given_name: String,
    pub family_name: String,
    pub active: bool,
}

#[derive(Deserialize)]
pub struct StoredGroup {
    pub name: String,
    /// The ids of users.
    pub members: Vec<String>,
}

impl ScimServer {
    /// Starts scim2-server. `config` replaces the description that it gives of itself, which claims every feature.
    pub fn start(config: Option<&Value>) -> Self {
        let mut command = Command::new(python());
        command.arg("-B").arg(script("scim/run_scim2_server.py")).args(["--bearer-token", TOKEN, "--reverse-proxy"]);
        let scratch = temp_dir();
        let file = scratch.join("config.json");
        if let Some(config) = config {
            std::fs::write(&file, config.to_string()).unwrap();
            command.arg("--service-provider-config").arg(&file);
        }
        Self::spawn(command.stderr(Stdio::null()))
    }

    /// `database` must be empty.
    pub fn django_scim2(database: &TestDatabase) -> Self {
        let mut python = command(repository("target/scim-servers/python/bin/python").to_str().unwrap());
        Self::spawn(python.arg("-B").arg(script("scim/run_django_scim2.py")).arg(TOKEN).arg(database.url()))
    }

    pub fn polis() -> Self {
        Self::in_node("scim/run_polis.cjs")
    }

    pub fn scimmy() -> Self {
        Self::in_node("scim/run_scimmy.cjs")
    }

    pub fn better_auth() -> Self {
        Self::in_node("scim/run_better_auth.cjs")
    }

    fn in_node(name: &str) -> Self {
        let folders = [repository("target/scim-servers/node_modules"), installed().join("node_modules")];
        let mut node = command("node");
        // Variables can switch on telemetry that the script has switched off.
        node.env_clear().env("PATH", env::var_os("PATH").unwrap()).env("NODE_PATH", env::join_paths(folders).unwrap());
        Self::spawn(node.arg(script(name)).arg(TOKEN))
    }

    fn spawn(command: &mut Command) -> Self {
        const STARTS: &str = "the SCIM server starts: run make peers?";
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect(STARTS);
        let mut line = String::new();
        BufReader::new(process.stdout.take().unwrap()).read_line(&mut line).unwrap();
        let port = line.trim().parse().expect(STARTS);
        Self { input: process.stdin.take(), process, port }
    }

    /// A scim2-server that does not take PATCH.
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

    pub async fn store(&self) -> Store {
        let response = Request::new(format!("127.0.0.1:{}", self.port), "GET /store").send().await;
        serde_json::from_value(response.is(200)).unwrap()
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
