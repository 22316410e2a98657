//! Sets up the database, the receivers and the replicas of one seed, and runs its plan.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use postrider::Subsystem;
use postrider::channels::logout::{ClientSettings, Clients};
use postrider::channels::ssf::{StreamSettings, Streams};
use postrider::channels::webhook::{EndpointSettings, Endpoints};
use postrider::identity::{AccountId, create_account};
use postrider::keys::signing::{SigningAlgorithm, SigningKey, SigningKeys};
use postrider::local::ca::Ca;
use postrider::local::https::Server;
use postrider::local::mailbox::Mailbox;
use postrider::receivers::add;
use sqlx::postgres::{PgConnectOptions, PgPoolOptions};
use sqlx::{AssertSqlSafe, Connection, PgConnection, PgPool};
use tokio::net::UdpSocket;
use tokio::task::{JoinSet, LocalSet};
use uuid::Uuid;

use super::history::{History, Row, Service};
use super::plan::{Kind, Plan, Receiver};
use super::receivers::{self, Log};
use super::replicas::{BACKOFF, Shared, Timing, loopback};
use super::{hosts, logins, operator, stalls};
use support::limited::Limited;
use support::{SeededRng, TestDatabase};

/// How often replicas learn of each other.
const HEARTBEAT: Duration = Duration::from_secs(3);
/// Urgent mail may take this much longer at a relay that is at its limit (guarantee 10).
const AT_A_LIMIT: Duration = Duration::from_secs(5);

pub type Fallible<T> = Result<T, Box<dyn std::error::Error>>;

pub struct ProgressFixture {
    pub plan: Plan,
    pub timing: Timing,
    /// Connects as the role with the manual's grants.
    pub pool: PgPool,
    pub superuser: PgConnectOptions,
    pub receivers: Vec<Registered>,
    /// The accounts that log out.
    pub people: [AccountId; 2],
    pub replicas: Vec<Subsystem>,
    pub log: Arc<Log>,
    pub history: RefCell<History>,
}

pub struct Registered {
    /// The owner of its deliveries.
    pub owner: String,
    /// The generation of an endpoint's secret.
    pub generation: Cell<i32>,
    _server: Option<Server>,
}

pub fn run(plan: Plan, timing: Timing) -> History {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    LocalSet::new().block_on(&runtime, async {
        let database = support::database().await;
        let role = format!("{}_role", database.name());
        let history = run_as(create_role(&database, &role).await, database.options(), plan, timing).await;
        let drop_role = format!("drop owned by {role}; drop role {role}");
        sqlx::raw_sql(AssertSqlSafe(drop_role)).execute(&mut database.connect().await).await.unwrap();
        database.close().await;
        history
    })
}

async fn create_role(database: &TestDatabase, role: &str) -> PgPool {
    let statements = format!("create role {role} login; {}", support::role::grants_of_the_manual(role));
    sqlx::raw_sql(AssertSqlSafe(statements)).execute(&mut database.connect().await).await.unwrap();
    PgPoolOptions::new().max_connections(8).connect_lazy_with(database.options().username(role))
}

async fn run_as(pool: PgPool, superuser: PgConnectOptions, plan: Plan, timing: Timing) -> History {
    let (ca, log, mailbox) = (Ca::new(), Arc::<Log>::default(), Mailbox::start(None).await.unwrap());
    mailbox.answer_after(plan.receivers[plan.of_kind(Kind::Mailbox)[0]].answers_after);
    let mut connection = pool.acquire().await.unwrap();
    let mut receivers = Vec::new();
    for (index, planned) in plan.receivers.iter().enumerate() {
        receivers.push(register(&mut connection, &ca, &log, index, planned).await);
    }
    let ada = create_account(&mut connection, "ada").await.unwrap();
    let people = [ada, create_account(&mut connection, "bob").await.unwrap()];
    drop(connection);

    // No URL has a host name, so nothing asks this server.
    let names = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let keys = SigningKeys::new(vec![SigningKey::generate(SigningAlgorithm::Es256).unwrap()]).unwrap();
    let limited = Limited::start(&mailbox, plan.relay).await;
    let (name_server, relay) = (names.local_addr().unwrap(), limited.address());
    let shared = Shared { pool: &pool, roots: ca.path(), name_server, relay, keys, timing };
    let mut replicas = Vec::new();
    for unlike in &plan.replicas {
        replicas.push(shared.start(*unlike).await);
    }

    let mut services: Vec<_> = plan.receivers.iter().map(|planned| service(&plan, planned, timing)).collect();
    // The newsletter gives way to the other mail, which takes less than half of what the relay allows.
    let mail = services[plan.of_kind(Kind::Mailbox)[0]].clone();
    services.extend(plan.readers().map(|_| Service { each: mail.each * 2, allowance: Duration::ZERO, ..mail }));
    let history = RefCell::new(History { receivers: services, ..History::default() });
    let for_probes = PgConnection::connect_with(&superuser).await.unwrap();
    let world = Rc::new(ProgressFixture { plan, timing, pool, superuser, receivers, people, replicas, log, history });
    tokio::select! {
        history = play(&world) => history,
        () = receivers::watch(&mailbox, &world.log) => unreachable!(),
        () = stalls::watch(&world, for_probes) => unreachable!(),
    }
}

fn service(plan: &Plan, planned: &Receiver, timing: Timing) -> Service {
    let rate = if planned.kind == Kind::Mailbox { plan.relay.per_second } else { planned.per_second };
    let spacing = rate.map_or(Duration::ZERO, |rate| Duration::from_secs(1) / rate);
    // The last attempt that meets the trouble must time out and back off.
    let trouble = planned.trouble.iter().map(|(_, period)| period.start..period.end + timing.timeout + BACKOFF.cap);
    // A replica that starts first and has no relay claims mail until it learns of the other one, and defers it.
    let deferred = (planned.kind == Kind::Mailbox && plan.replicas[0].no_relay).then_some(Duration::ZERO..HEARTBEAT);
    let excused = trouble.chain(deferred).collect();
    let allowance = if planned.kind == Kind::Mailbox && plan.readers().is_some() { AT_A_LIMIT } else { Duration::ZERO };
    Service { each: spacing.max(planned.answers_after) + timing.each, allowance, excused, ..Service::default() }
}

async fn register(connection: &mut PgConnection, ca: &Ca, log: &Arc<Log>, index: usize, plan: &Receiver) -> Registered {
    let (name, generation) = (index.to_string(), Cell::new(1));
    if plan.kind == Kind::Mailbox {
        let account = create_account(connection, &format!("reader{index}")).await.unwrap();
        let verified = sqlx::query(
            "insert into postrider_identity.email_addresses (id, account_id, address, is_primary, verified_at)
             values (gen_random_uuid(), $1, $2, true, now())",
        );
        verified.bind(account).bind(receivers::address(index)).execute(connection).await.unwrap();
        return Registered { owner: account.0.to_string(), generation, _server: None };
    }
    let owner = Arc::<OnceLock<String>>::default();
    let server = receivers::serve(ca, index, plan.clone(), Arc::clone(&owner), Arc::clone(log)).await;
    let (url, policy, by) = (format!("https://{}/", server.address()), loopback(), operator::operator());
    let added = match plan.kind {
        Kind::Endpoint => {
            let mut settings = EndpointSettings::default();
            settings.customer = Some(name);
            (settings.is_ordered, settings.per_second) = (Some(plan.is_ordered), plan.per_second);
            add(&Endpoints, connection, Some(&url), &settings, &policy, &by).await
        }
        Kind::Client => {
            let mut settings = ClientSettings::default();
            settings.id = Some(name);
            add(&Clients, connection, Some(&url), &settings, &policy, &by).await
        }
        _ => {
            let mut settings = StreamSettings::default();
            (settings.name, settings.audience) = (Some(name.clone()), Some(name));
            settings.algorithm = Some(SigningAlgorithm::Es256);
            add(&Streams, connection, Some(&url), &settings, &policy, &by).await
        }
    };
    Registered { owner: owner.get_or_init(|| added.unwrap()).clone(), generation, _server: Some(server) }
}

async fn play(world: &Rc<ProgressFixture>) -> History {
    if let Some(readers) = world.plan.readers() {
        hosts::send_newsletter(world, readers).await;
    }
    let (mut tasks, mut rng) = (JoinSet::new(), SeededRng::new(world.plan.seed, 1));
    let busy = world.plan.receivers.iter().enumerate().flat_map(|(index, one)| (0..one.busy_hosts).map(move |_| index));
    for busy_with in busy.map(Some).chain([None, None]) {
        let (world, rng) = (Rc::clone(world), SeededRng::new(rng.next_u64(), 0));
        tasks.spawn_local(async move {
            match busy_with {
                Some(receiver) => hosts::keep_busy(&world, receiver, rng).await,
                None => hosts::record_for_all(&world, rng).await,
            }
        });
    }
    for &(at, act) in &world.plan.acts {
        let world = Rc::clone(world);
        tasks.spawn_local(async move { operator::perform(&world, at, act).await });
    }
    tokio::join!(tasks.join_all(), logins::log_in(world));
    drain(world).await;
    let rows = rows(world).await;
    // The youngest first, because an unlike replica would take over from an older one.
    for replica in world.replicas.iter().rev() {
        replica.shut_down().await;
    }
    world.pool.close().await;
    let receipts = world.log.receipts.lock().unwrap().clone();
    History { rows, receipts, duration: world.log.now(), ..world.history.take() }
}

/// Waits until nothing is pending, or until the queue has stood still for longer than anything excuses. With the
/// strict bound, a message that a busy machine delays would count as lost.
async fn drain(world: &ProgressFixture) {
    let (mut least, mut since) = (i64::MAX, world.log.now());
    while least > 0 && world.log.now() < since + world.timing.lease + Timing::GENEROUS.bound {
        let count = sqlx::query_scalar("select count(*) from postrider.deliveries where status = 'pending'");
        let pending: i64 = count.fetch_one(&world.pool).await.unwrap();
        if pending < least {
            (least, since) = (pending, world.log.now());
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

async fn rows(world: &ProgressFixture) -> Vec<Row> {
    let all = sqlx::query_as("select id, owner, status, last_error from postrider.deliveries order by id");
    let all: Vec<(Uuid, String, String, Option<String>)> = all.fetch_all(&world.pool).await.unwrap();
    let row = |(delivery, owner, status, last_error): (_, String, _, _)| {
        let receiver = world.receivers.iter().position(|one| one.owner == owner).or(world.plan.readers()).unwrap();
        Row { receiver, delivery, status, last_error }
    };
    all.into_iter().map(row).collect()
}
