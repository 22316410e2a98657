//! The memory of `postrider serve` with a very large group, at a destination that always answers with all members.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::{Value, json};

use crate::scim::fixture::{SOON, ScimFixture};
use crate::scim::front::{Behind, Request};
use crate::scim::server::TOKEN;
use support::program::{Serve, key};
use support::{TempDirExt, temp_dir};

const MIB: u64 = 1024 * 1024;

/// The highest resident memory of a process that sends a group with so many members.
async fn peak_memory(members: i32, patches: bool) -> u64 {
    let (world, scratch) = (ScimFixture::new().await, temp_dir());
    let value = |id: usize| json!({ "value": format!("{id:036}"), "display": "Somebody", "type": "User" });
    // Half of them do not belong.
    let there = (members as usize / 2..members as usize * 3 / 2).map(value).collect::<Value>();
    let group = json!({ "id": 7, "displayName": "Staff", "members": there }).to_string();
    let found = format!("{{\"totalResults\":1,\"Resources\":[{group}]}}");
    let staying = (members as usize / 2..members as usize).map(value).collect::<Value>();
    let group_after_removals = json!({ "id": 7, "displayName": "Staff", "members": staying }).to_string();
    let was_patched = AtomicBool::new(false);
    let config = json!({ "patch": { "supported": patches } }).to_string();
    let answer = move |request: &Request| match &*request.method {
        "GET" if request.target.ends_with("ServiceProviderConfig") => ("200 OK".to_owned(), config.clone()),
        "GET" if request.target.contains("filter") => {
            ("200 OK".to_owned(), found.replacen("\"id\"", &external_id(request), 1))
        }
        "PATCH" => {
            was_patched.store(true, Ordering::Relaxed);
            ("204 No Content".to_owned(), String::new())
        }
        _ if was_patched.load(Ordering::Relaxed) => ("200 OK".to_owned(), group_after_removals.clone()),
        _ => ("200 OK".to_owned(), group.clone()),
    };
    let front = world.front(Behind::Script(Arc::new(answer))).await;
    let destination = world.destination("app", &front.url()).await;
    let staff = world.group("Staff").await;
    let populate = "with created as (
            insert into postrider_identity.accounts (id, handle)
            select gen_random_uuid(), 'm' || n from generate_series(0, $3 - 1) n returning id, substr(handle, 2) as n),
        linked as (
            insert into postrider_identity.scim_links (destination_id, subject, kind, remote_id, content)
            select $1, id, 'user', lpad(n, 36, '0'), '{}' from created)
        insert into postrider_identity.group_members (group_id, account_id) select $2, id from created";
    let mut populating = world.pool().begin().await.unwrap();
    let unchecked = "set local session_replication_role = replica"; // four times as fast
    sqlx::raw_sql(unchecked).execute(&mut *populating).await.unwrap();
    sqlx::query(populate).bind(destination).bind(staff).bind(members).execute(&mut *populating).await.unwrap();
    populating.commit().await.unwrap();

    std::fs::write(scratch.join("app"), format!("Bearer {TOKEN}")).unwrap();
    world.database.execute("update postrider_identity.scim_destinations set secret = 'file:app'").await;
    let (url, key, folder) = (world.database.url(), key(&scratch).await, scratch.arg(""));
    let name_server = support::outbound::dns::without_names().to_string();
    let mut arguments = vec!["--database-url", &url, "--issuer", "https://id.example.com", "--signing-key", &key];
    arguments.extend(["--scim", "--secrets", &folder, "--extra-roots", world.ca.path().to_str().unwrap()]);
    arguments.extend(["--name-server", &name_server, "--allow-network-for-tests-and-demos", "127.0.0.0/8"]);
    arguments.extend(["--lease", "30m", "--send-timeout", "10m", "--shutdown-deadline", "10m"]);
    arguments.extend(["--queue-timeout", "10m", "--recording-margin", "10m"]);
    let serve = Serve::start(&scratch, &arguments).await;
    world.settled_within(4 * SOON).await;
    assert_eq!(world.ends().await, ["succeeded"], "{}", serve.stderr());
    let sent: i32 =
        sqlx::query_scalar("select cardinality(members) from postrider_identity.scim_links where kind = 'group'")
            .fetch_one(world.pool())
            .await
            .unwrap();
    assert_eq!(sent, members);
    let status = std::fs::read_to_string(format!("/proc/{}/status", serve.id())).unwrap();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB")).unwrap();
    peak.trim().parse::<u64>().unwrap() * 1024
}

/// The id that a search asks for, before the resource's own.
fn external_id(request: &Request) -> String {
    let id = request.target.split("%22").nth(1).unwrap();
    format!("\"externalId\":\"{}\",\"id\"", id.replace("%2D", "-"))
}

/// So many members by default. `POSTRIDER_LARGE_GROUP=100000` measures more, which keeps the machine busy for a while.
const MEMBERS: i32 = 10_000;

#[tokio::test]
#[ignore = "slow: make test-long"]
async fn a_very_large_group_takes_less_than_20_mib() {
    let members = std::env::var("POSTRIDER_LARGE_GROUP").map_or(MEMBERS, |members| members.parse().unwrap());
    let mut empty = peak_memory(0, false).await;
    for patches in [false, true] {
        if patches && support::is_full() {
            empty = peak_memory(0, true).await;
        }
        let large = peak_memory(members, patches).await;
        let more = large.saturating_sub(empty) as f64 / MIB as f64;
        println!("PATCH: {patches}; an empty group {} MiB, {members} members {more:.1} MiB more", empty / MIB);
        assert!(more < 20.0, "{more:.1} MiB");
    }
}
