//! A SCIM server can answer 200 to a request that it ignores. So this test takes a person through her life at five real
//! servers with their stock settings, and asks each server's own store for the result.

use serde_json::json;

use crate::scim::fixture::ScimServerFixture;
use crate::scim::front::Behind;
use crate::scim::server::{ScimServer, Store};

/// Bob is there before Ada, and no step may change him.
const COLLEAGUE: &str = "
    select postrider.put_account('bob', 'bob', 'bob@a.example', 'Bob', 'Stone');
    select postrider.put_group('crew', 'Crew'), postrider.put_member('crew', 'bob');
    select postrider.put_group('staff', 'Staff'), postrider.put_member('staff', 'bob')";

/// The user name of Eve, whom the server's administrator has created. No step may change her either.
const TAKEN_NAME: &str = "countess";

struct Step {
    name: &'static str,
    /// The host's transaction.
    change: &'static str,
    obstacle: Obstacle,
    /// Reads only the facts that this step changes, so that an earlier failure does not count again.
    read: fn(&Store) -> String,
    expected: &'static str,
}

#[derive(PartialEq, Eq)]
enum Obstacle {
    None,
    /// The first write request gets 503.
    Outage,
    /// Ada asks for [`TAKEN_NAME`], so a delivery must fail.
    Refusal,
}

const LIFE: [Step; 12] = [
    Step {
        name: "joins",
        change: "select postrider.put_account('ada', 'ada', 'ada@a.example', 'Ada', 'Byron');
                 select postrider.put_member('crew', 'ada'), postrider.put_member('staff', 'ada')",
        obstacle: Obstacle::None,
        read: access,
        expected: "Ada active, Bob active, Eve active; Crew has Ada, Bob; Staff has Ada, Bob",
    },
    Step {
        name: "changes her name",
        change: "select postrider.put_account('ada', 'ada', 'ada@a.example', 'Ada', 'King')",
        obstacle: Obstacle::None,
        read: names,
        expected: "Ada King (ada), Bob Stone (bob), Eve Marsh (countess)",
    },
    Step {
        name: "changes it during a 503",
        change: "select postrider.put_account('ada', 'ada', 'ada@a.example', 'Ada', 'Lovelace')",
        obstacle: Obstacle::Outage,
        read: names,
        expected: "Ada Lovelace (ada), Bob Stone (bob), Eve Marsh (countess)",
    },
    Step {
        name: "leaves a group during a 503",
        change: "select postrider.remove_member('crew', 'ada')",
        obstacle: Obstacle::Outage,
        read: |store| members(store, "Crew"),
        expected: "Crew has Bob",
    },
    Step {
        name: "leaves a group",
        change: "select postrider.remove_member('staff', 'ada')",
        obstacle: Obstacle::None,
        read: |store| members(store, "Staff"),
        expected: "Staff has Bob",
    },
    Step {
        name: "rejoins it",
        change: "select postrider.put_member('staff', 'ada')",
        obstacle: Obstacle::None,
        read: |store| members(store, "Staff"),
        expected: "Staff has Ada, Bob",
    },
    Step {
        name: "is refused a user name",
        change: "select postrider.put_account('ada', 'countess', 'ada@a.example')",
        obstacle: Obstacle::Refusal,
        read: names,
        expected: "Ada Lovelace (ada), Bob Stone (bob), Eve Marsh (countess)",
    },
    Step {
        name: "is disabled after the refusal",
        change: "select postrider.put_account('ada', 'countess', 'ada@a.example', active => false)",
        obstacle: Obstacle::Refusal,
        read: states,
        expected: "Ada disabled, Bob active, Eve active",
    },
    Step {
        name: "returns with a free user name",
        change: "select postrider.put_account('ada', 'lovelace', 'ada@a.example', active => true)",
        obstacle: Obstacle::None,
        read: |store| [names(store), states(store), members(store, "Staff")].join("; "),
        expected: "Ada Lovelace (lovelace), Bob Stone (bob), Eve Marsh (countess); \
                   Ada active, Bob active, Eve active; Staff has Ada, Bob",
    },
    Step {
        name: "is disabled during a 503",
        change: "select postrider.put_account('ada', 'lovelace', 'ada@a.example', active => false)",
        obstacle: Obstacle::Outage,
        read: states,
        expected: "Ada disabled, Bob active, Eve active",
    },
    Step {
        name: "is deleted",
        change: "select postrider.remove_account('ada')",
        obstacle: Obstacle::None,
        read: |store| [states(store), members(store, "Staff")].join("; "),
        expected: "Bob active, Eve active; Staff has Bob",
    },
    Step {
        name: "returns after the deletion",
        change: "select postrider.put_account('ada', 'lovelace', 'ada@a.example', 'Ada', 'Lovelace');
                 select postrider.put_member('crew', 'ada')",
        obstacle: Obstacle::None,
        read: access,
        expected: "Ada active, Bob active, Eve active; Crew has Ada, Bob; Staff has Bob",
    },
];

/// Sorts the items, and keeps repeated ones.
fn list(items: impl Iterator<Item = String>) -> String {
    let mut items: Vec<String> = items.collect();
    items.sort();
    if items.is_empty() { "nobody".to_owned() } else { items.join(", ") }
}

fn names(store: &Store) -> String {
    list(store.users.iter().map(|user| format!("{} {} ({})", user.given_name, user.family_name, user.user_name)))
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

fn access(store: &Store) -> String {
    [states(store), members(store, "Crew"), members(store, "Staff")].join("; ")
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

/// Judges the store, and all deliveries but the first `earlier` ones.
async fn take(step: &Step, site: &ScimServerFixture, earlier: usize) -> Cell {
    let world = &site.world;
    if step.obstacle == Obstacle::Outage {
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

    let mut ends = world.ends().await.split_off(earlier);
    if step.obstacle == Obstacle::Refusal {
        if !ends.iter().any(|end| end.starts_with("failed")) {
            faults.push("no failure shows the refusal".to_owned());
        }
        ends.retain(|end| !end.starts_with("failed"));
    }
    let unfinished = ends.iter().filter(|end| !end.starts_with("succeeded") && *end != "cancelled superseded");
    faults.extend(unfinished.map(|end| format!("delivery {end}")));
    Cell { faults, transcript: site.front.transcript() }
}

async fn create_eve(server: &ScimServer) {
    let eve = json!({
        "schemas": ["urn:ietf:params:scim:schemas:core:2.0:User"],
        "userName": TAKEN_NAME,
        "name": { "givenName": "Eve", "familyName": "Marsh" },
        "emails": [{ "value": "eve@a.example", "primary": true }],
        "active": true,
    });
    let (status, answer) = server.ask("POST", "/Users", &eve).await;
    assert_eq!(status, 201, "{answer}");
}

/// Takes every step, also after a wrong one.
async fn live_at(name: &'static str, site: ScimServerFixture) -> Row {
    create_eve(&site.server).await;
    site.front.transcript();
    site.world.database.execute(COLLEAGUE).await;
    let subsystem = site.world.start().await;
    let _ = site.world.try_settled_or_blocked().await;

    let mut cells = Vec::new();
    let mut earlier = site.world.rows().await.len();
    for step in &LIFE {
        cells.push(take(step, &site, earlier).await);
        // The next step judges a refusal's deliveries again, because its success must replace their failure.
        if step.obstacle != Obstacle::Refusal {
            earlier = site.world.rows().await.len();
        }
    }
    subsystem.shut_down().await;
    Row { name, cells }
}

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn each_step_of_a_persons_life_reaches_the_stores_of_five_real_servers() {
    let djangos_database = support::empty_database().await;
    // A start blocks this thread, so all servers start before the first life does.
    let django = ScimServerFixture::with(ScimServer::django_scim2(&djangos_database)).await;
    let polis = ScimServerFixture::with(ScimServer::polis()).await;
    let scimmy = ScimServerFixture::with(ScimServer::scimmy()).await;
    let scim2_server = ScimServerFixture::with(ScimServer::start(None)).await;
    let better_auth = ScimServerFixture::with(ScimServer::better_auth()).await;
    // Polis lets two users have one name, so its front refuses the name instead.
    polis.front.refuse_bodies_with(TAKEN_NAME);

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
    println!("| step | {} |\n|{}", rows.each_ref().map(|row| row.name).join(" | "), " --- |".repeat(1 + rows.len()));
    for (index, step) in LIFE.iter().enumerate() {
        println!("| {} | {} |", step.name, rows.each_ref().map(|row| row.cells[index].verdict()).join(" | "));
    }

    let wrong = rows.iter().flat_map(|row| &row.cells).filter(|cell| !cell.faults.is_empty()).count();
    assert_eq!(wrong, 0, "the table above names the wrong steps");
}

/// The host's transaction, and then the stores of Crew's destination and of Staff's.
const TWO_TENANTS: [(&str, [&str; 2]); 5] = [
    (
        "select postrider.put_account('ada', 'ada', 'ada@a.example', 'Ada', 'Byron'), postrider.put_member('crew', 'ada');
         select postrider.put_account('bob', 'bob', 'bob@a.example', 'Bob', 'Stone'), postrider.put_member('staff', 'bob')",
        ["Ada active; Crew has Ada; nobody", "Bob active; nobody; Staff has Bob"],
    ),
    (
        "select postrider.remove_member('crew', 'ada'), postrider.put_member('staff', 'ada')",
        ["Ada disabled; Crew has nobody; nobody", "Ada active, Bob active; nobody; Staff has Ada, Bob"],
    ),
    (
        "select postrider.put_account('ada', 'ada', 'ada@a.example', 'Augusta', 'King')",
        ["Ada disabled; Crew has nobody; nobody", "Augusta active, Bob active; nobody; Staff has Augusta, Bob"],
    ),
    (
        "select postrider.put_member('crew', 'ada'), postrider.remove_member('staff', 'ada')",
        ["Augusta active; Crew has Augusta; nobody", "Augusta disabled, Bob active; nobody; Staff has Bob"],
    ),
    ("select postrider.remove_account('ada')", ["nobody; Crew has nobody; nobody", "Bob active; nobody; Staff has Bob"]),
];

#[tokio::test]
#[ignore = "needs third-party programs: make test-peers"]
async fn two_tenants_at_real_servers_each_get_only_their_own_people() {
    let crew = ScimServerFixture::with(ScimServer::scimmy()).await;
    let world = &crew.world;
    let staff_server = ScimServer::start(None);
    let staff_front = world.front(Behind::Server(staff_server.port)).await;
    let staff = world.destination("staff", &staff_front.url()).await;

    world.database.execute("select postrider.put_group('crew', 'Crew'), postrider.put_group('staff', 'Staff')").await;
    world.assign(crew.destination, &["crew"]).await;
    world.assign(staff, &["staff"]).await;
    for (change, expected) in TWO_TENANTS {
        world.database.execute(change).await;
        world.deliver().await;
        assert_eq!([access(&crew.server.store().await), access(&staff_server.store().await)], expected, "{change}");
    }
    assert!(!crew.front.transcript().to_lowercase().contains("bob"));
}
