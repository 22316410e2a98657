//! Measures how soon the webhooks of a killed actor are sent again, and how long other webhooks wait. The
//! subsystem has its default settings, and runs in this process because `serve` has no way to kill an actor.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use postrider::channels::Webhook;
use postrider::channels::webhook::WebhookKey;
use postrider::keys::link_key::LinkKey;
use postrider::{Channel, Channels, Subsystem, SubsystemConfig};
use postrider_actors::{ChildId, SenderIndex};
use tokio::task::JoinSet;
use tokio::time::{Instant, interval, sleep};
use uuid::Uuid;

use crate::latency::Latency;
use crate::process::now;
use crate::receiver::{self, Kind, Listening, Order};
use crate::report::Report;
use crate::rows::{self, PAYLOAD};
use crate::settings::Settings;
use support::TestDatabase;

/// Every fifth endpoint is ordered.
const ENDPOINTS: i32 = 100;
/// The kills of one tree: 0 and 1 are the senders, 2 is the claimer. They use up the limit of five restarts, with its
/// longest wait. Then a new tree takes over, so that the run need not wait a minute.
const KILLS: [&[usize]; 10] = [&[0], &[1], &[2], &[0, 2], &[1], &[2], &[0, 1], &[1, 2], &[0], &[0, 1, 2]];
/// No multiple of the host's cycle, so that the kills hit different endpoints.
const BETWEEN_KILLS: Duration = Duration::from_millis(1370);
/// The time that an endpoint takes, in microseconds.
const ANSWER: i64 = 100_000;
/// A claim that was under way at a kill can reach its rows this many microseconds later.
const LATE_CLAIM: i64 = 200_000;

pub async fn run(settings: &Settings, report: &mut Report) {
    let (mut receiver, listening) = receiver::start().await;
    let database = prepare(&listening).await;
    let trees = (10.0 * settings.scale()).ceil() as usize;
    let (kills, last) = tokio::select! {
        killed = kill(&database, &listening, trees) => killed,
        () = record(&database) => unreachable!(),
    };
    let (began, done) = (Instant::now(), "select bool_and(status = 'succeeded') from postrider.deliveries");
    while !sqlx::query_scalar::<_, bool>(done).fetch_one(database.pool()).await.unwrap() {
        assert!(began.elapsed() < Duration::from_secs(900), "some webhooks never arrived");
        sleep(Duration::from_secs(1)).await;
    }
    last.shut_down().await;
    let Delays { unordered, ordered, others } =
        delays(&database, &kills, receiver.ask(&Order::TellSlowRequests).await).await;
    report.add("healing", "kills", "", &[kills.len() as f64]);
    for (what, all, (name, part), goal) in [
        ("from the kill to the next request, unordered", unordered, ("p99", 0.99), 1_000.0),
        ("from the kill to the next request, ordered", ordered, ("p99", 0.99), 12_000.0),
        ("wait of all other webhooks", others, ("longest", 1.0), 1_000.0),
    ] {
        report.add("healing", format!("{what}: count"), "", &[all.len() as f64]);
        let latency = Latency::of(all);
        report.add("healing", format!("{what}: p50"), "ms", &[latency.quantile(0.5)]);
        report.add("healing", format!("{what}: {name}"), "ms", &[latency.quantile(part)]).at_most(goal);
    }
    receiver.end().await;
    database.close().await;
}

/// A database with the endpoints. It logs all claims, because a kill can hit a webhook before its receiver sees it.
async fn prepare(listening: &Listening) -> TestDatabase {
    let database = rows::database(&[]).await;
    let mut connection = database.connect().await;
    for number in 0..ENDPOINTS {
        let (owner, url) = (&number.to_string(), &listening.endpoint(Kind::Slow, number.into()));
        let is_ordered = number % 5 == 0;
        support::receivers::add_endpoint(&mut connection, owner, url, is_ordered).await;
    }
    let log = "create unlogged table public.claims (id uuid, at bigint);
               create function public.note_claim() returns trigger language plpgsql as $$ begin
                   insert into public.claims values (new.id, extract(epoch from statement_timestamp()) * 1e6);
                   return null;
               end $$;
               create trigger note_claim after update on postrider.deliveries
                   for each row when (new.attempt > old.attempt) execute function public.note_claim()";
    sqlx::raw_sql(log).execute(&mut connection).await.unwrap();
    database
}

/// Records 200 webhooks a second, to the endpoints in turns.
async fn record(database: &TestDatabase) {
    let mut pace = interval(Duration::from_millis(20));
    let four = "select postrider.send_webhook(n::text, 'invoice.paid', $2::jsonb) from generate_series($1, $1 + 3) n";
    for first in (0..ENDPOINTS).step_by(4).cycle() {
        pace.tick().await;
        sqlx::query(four).bind(first).bind(PAYLOAD).execute(database.pool()).await.unwrap();
    }
}

/// Returns the times of the kills, and the tree that still runs.
async fn kill(database: &TestDatabase, listening: &Listening, trees: usize) -> (Vec<i64>, Subsystem) {
    let key = WebhookKey::new(&LinkKey::generate().unwrap());
    let webhook: Arc<dyn Channel> = Arc::new(Webhook::new(listening.client(), key));
    let channels = Channels::new(vec![webhook]).unwrap();
    let start =
        async || Subsystem::spawn(database.options(), channels.clone(), SubsystemConfig::default()).await.unwrap();
    let [one, other] = SenderIndex::BOTH.map(|index| ChildId::Sender(Webhook::channel_name(), index));
    let actors = [one, other, ChildId::Claimer(Webhook::channel_name())];
    let (mut kills, mut tree, mut retiring) = (Vec::new(), start().await, JoinSet::new());
    for _ in 0..trees {
        sleep(BETWEEN_KILLS).await;
        for victims in KILLS {
            kills.push(now());
            victims.iter().for_each(|victim| tree.kill(&actors[*victim]));
            sleep(BETWEEN_KILLS).await;
        }
        assert!(tree.health().tree.is_well(), "the kills stay within the restart limit");
        let old = std::mem::replace(&mut tree, start().await);
        retiring.spawn(async move { old.shut_down().await });
    }
    retiring.join_all().await;
    (kills, tree)
}

#[derive(Default)]
struct Delays {
    unordered: Vec<Duration>,
    ordered: Vec<Duration>,
    /// From the host's call, or from the answer to the key's previous webhook if that came later.
    others: Vec<Duration>,
}

async fn delays(database: &TestDatabase, kills: &[i64], requests: Vec<(Uuid, i64)>) -> Delays {
    let mut arrivals: HashMap<Uuid, Vec<i64>> = HashMap::new();
    requests.into_iter().for_each(|(id, at)| arrivals.entry(id).or_default().push(at));
    let all =
        "select d.id, d.ordering_key, (extract(epoch from d.created_at) * 1e6)::bigint, array_agg(c.at order by c.at)
                 from postrider.deliveries d join public.claims c using (id)
                group by d.id order by d.ordinal";
    let all: Vec<(Uuid, Option<String>, i64, Vec<i64>)> = sqlx::query_as(all).fetch_all(database.pool()).await.unwrap();
    let between = |from: i64, to: i64| Duration::from_micros((to - from).max(0).unsigned_abs());
    let (mut delays, mut answered) = (Delays::default(), HashMap::new());
    for (id, key, created, claims) in all {
        let arrived = &arrivals[&id];
        let last = arrived[arrived.len() - 1];
        let healed = claims.windows(2).filter_map(|pair| {
            let kill = kills.iter().find(|kill| (pair[0] - LATE_CLAIM..pair[1]).contains(kill))?;
            Some(between(*kill, *arrived.iter().find(|at| **at > pair[1]).unwrap()))
        });
        let healed: Vec<_> = healed.collect();
        let its_turn = key.clone().and_then(|key| answered.insert(key, last + ANSWER)).unwrap_or(0);
        match key {
            _ if healed.is_empty() => delays.others.push(between(created.max(its_turn), last)),
            Some(_) => delays.ordered.extend(healed),
            None => delays.unordered.extend(healed),
        }
    }
    delays
}
