//! A SCIM server can answer 200 to a request that it ignores. So this test takes a person through her life at five real
//! servers with their stock settings, and asks each server's own store for the result.

use crate::scim::fixture::ScimServerFixture;
use crate::scim::server::{ScimServer, Store};

/// Bob is there before Ada, and no step may change him.
const COLLEAGUE: &str = "
    select postrider.put_account('bob', 'bob', 'bob@a.example', 'Bob', 'Stone');
    select postrider.put_group('crew', 'Crew'), postrider.put_member('crew', 'bob');
    select postrider.put_group('staff', 'Staff'), postrider.put_member('staff', 'bob')";

struct Step {
    name: &'static str,
    /// The host's transaction.
    change: &'static str,
    meets_503: bool,
    /// Reads only the facts that this step changes, so that an earlier failure does not count again.
    read: fn(&Store) -> String,
    expected: &'static str,
}

const LIFE: [Step; 6] = [
    Step {
        name: "joins",
        change: "select postrider.put_account('ada', 'ada', 'ada@a.example', 'Ada', 'Byron');
                 select postrider.put_member('crew', 'ada'), postrider.put_member('staff', 'ada')",
        meets_503: false,
        read: |store| [states(store), members(store, "Crew"), members(store, "Staff")].join("; "),
        expected: "Ada active, Bob active; Crew has Ada, Bob; Staff has Ada, Bob",
    },
    Step {
        name: "changes her name",
        change: "select postrider.put_account('ada', 'ada', 'ada@a.example', 'Ada', 'Lovelace')",
        meets_503: false,
        read: names,
        expected: "Ada Lovelace, Bob Stone",
    },
    Step {
        name: "meets a 503",
        change: "select postrider.remove_member('crew', 'ada')",
        meets_503: true,
        read: |store| members(store, "Crew"),
        expected: "Crew has Bob",
    },
    Step {
        name: "leaves a group",
        change: "select postrider.remove_member('staff', 'ada')",
        meets_503: false,
        read: |store| members(store, "Staff"),
        expected: "Staff has Bob",
    },
    Step {
        name: "is disabled",
        change: "select postrider.put_account('ada', 'ada', 'ada@a.example', 'Ada', 'Lovelace', active => false)",
        meets_503: false,
        read: states,
        expected: "Ada disabled, Bob active",
    },
    Step {
        name: "is deleted",
        change: "select postrider.remove_account('ada')",
        meets_503: false,
        read: states,
        expected: "Bob active",
    },
];

/// Sorts the items, and keeps repeated ones.
fn list(items: impl Iterator<Item = String>) -> String {
    let mut items: Vec<String> = items.collect();
    items.sort();
    if items.is_empty() { "nobody".to_owned() } else { items.join(", ") }
}

fn names(store: &Store) -> String {
    list(store.users.iter().map(|user| format!("{} {}", user.given_name, user.family_name)))
}

fn states(store: &Store) -> String {
    let state = |is_active| if is_active { "active" } else { "disabled" };
    list(store.users.iter().map(|user| format!("{} {}", user.given_name, state(user.active))))
}

fn members(store: &Store, name: &str) -> String {
    let given_name = |id: &String| match store.users.iter().find(|user| user.id == *id) {
        Some(user) => user.given_name.clone(),
        None => format!("the unknown id {id}"),
    };
    let groups = store.groups.iter().filter(|group| group.name == name);
    list(groups.map(|group| format!("{name} has {}", list(group.members.iter().map(given_name)))))
}

/// The results at one server.
struct Row {
    name: &'static str,
    cells: Vec<Cell>,
}

/// The result of one step at one server.
struct Cell {
    faults: Vec<String>,
    transcript: String,
}

impl Cell {
    fn verdict(&self) -> String {
        if self.faults.is_empty() { "right".to_owned() } else { format!("WRONG: {}", self.faults.join("; ")) }
    }
}

async fn take(step: &Step, site: &ScimServerFixture) -> Cell {
    let world = &site.world;
    let earlier = world.rows().await.len();
    if step.meets_503 {
        site.front.refuse_next_write();
    }

    world.database.execute(step.change).await;
    // A delivery that is still pending becomes a fault below.
    let _ = world.try_settled_or_blocked().await;

    let mut faults = Vec::new();
    let found = (step.read)(&site.server.store().await);
    if found != step.expected {
        faults.push(found);
    }
    if site.front.faults_left() > 0 {
        faults.push("no request met the 503".to_owned());
    }
    let ends = world.ends().await.into_iter().skip(earlier);
    let unfinished = ends.filter(|end| !end.starts_with("succeeded") && end != "cancelled superseded");
    faults.extend(unfinished.map(|end| format!("delivery {end}")));
    Cell { faults, transcript: site.front.transcript() }
}

/// Takes every step, also after a wrong one.
async fn live_at(name: &'static str, server: ScimServer) -> Row {
    let site = ScimServerFixture::with(server).await;
    site.front.transcript();
    site.world.database.execute(COLLEAGUE).await;
    let subsystem = site.world.start().await;
    let _ = site.world.try_settled_or_blocked().await;

    let mut cells = Vec::new();
    for step in &LIFE {
        cells.push(take(step, &site).await);
    }
    subsystem.shut_down().await;
    Row { name, cells }
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn each_step_of_a_persons_life_reaches_the_stores_of_five_real_servers() {
    let djangos_database = support::empty_database().await;
    // A start blocks this thread, so all servers start before the first life does.
    let django = ScimServer::django_scim2(&djangos_database);
    let polis = ScimServer::polis();
    let scimmy = ScimServer::scimmy();
    let scim2_server = ScimServer::start(None);
    let better_auth = ScimServer::better_auth();

    let rows: [Row; 5] = tokio::join!(
        live_at("django-scim2", django),
        live_at("Ory Polis", polis),
        live_at("scimmy", scimmy),
        live_at("scim2-server", scim2_server),
        live_at("better-auth", better_auth),
    )
    .into();

    for Row { name, cells } in &rows {
        for (step, cell) in LIFE.iter().zip(cells) {
            println!("{name}, {}: {}\n{}", step.name, cell.verdict(), cell.transcript);
        }
    }
    println!("| server | {} |\n|{}", LIFE.map(|step| step.name).join(" | "), " --- |".repeat(1 + LIFE.len()));
    for Row { name, cells } in &rows {
        println!("| {name} | {} |", cells.iter().map(Cell::verdict).collect::<Vec<_>>().join(" | "));
    }

    let wrong = rows.iter().flat_map(|row| &row.cells).filter(|cell| !cell.faults.is_empty()).count();
    assert_eq!(wrong, 0, "the table above names the wrong steps");
}
