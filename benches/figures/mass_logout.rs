//! Measures the latency of a host's route while the embedded Postrider signs and sends logout tokens with RSA-2048. The
//! host, the receivers and the route's client are three processes.

use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use crate::embedding_host::{Orders, ROUTE};
use crate::latency::Latency;
use crate::process::{Part, Process};
use crate::receiver::{self, ENDPOINTS, Kind};
use crate::report::Report;
use crate::rows;
use crate::settings::Settings;
use support::program::{self, Serve};
use support::{TempDirExt, eventually, temp_dir};

const BETWEEN_REQUESTS: Duration = Duration::from_millis(10);
/// The greatest p99, in milliseconds.
const GOAL: f64 = 20.0;
const LOG_OUT: &str = "
    select count(postrider.log_out_client('app-' || client, $1[client], 'user-' || n, n::text, 'RS256'))
      from generate_series(1, $2) n, lateral (select 1 + n % cardinality($1) as client) chosen";

struct Run {
    route: Latency,
    /// Logouts a second, from the first arrival to the last.
    rate: f64,
    retried: f64,
}

pub async fn run(settings: &Settings, report: &mut Report) {
    let count = settings.rows(20_000);
    let scratch = temp_dir();
    let key = scratch.arg("signing.pem");
    program::run(&["keys", "generate", "--algorithm", "RS256", &key]).await.ok();
    let mut one_thread = Vec::new();
    let mut default_threads = Vec::new();
    for _ in 0..settings.rounds {
        one_thread.push(measure(&key, count, true).await);
        default_threads.push(measure(&key, count, false).await);
    }
    for (runtime, runs) in [("one thread", one_thread), ("default threads", default_threads)] {
        let quantile = |part| runs.iter().map(|run| run.route.quantile(part)).collect::<Vec<_>>();
        let rates: Vec<f64> = runs.iter().map(|run| run.rate).collect();
        report.add("mass_logout", format!("{runtime}: the route's p50"), "ms", &quantile(0.5));
        report.add("mass_logout", format!("{runtime}: the route's p99"), "ms", &quantile(0.99)).at_most(GOAL);
        report.add("mass_logout", format!("{runtime}: the route's worst"), "ms", &quantile(1.0));
        report.add("mass_logout", format!("{runtime}: logouts"), "/s", &rates);
        let retried: f64 = runs.iter().map(|run| run.retried).sum();
        report.add("mass_logout", format!("{runtime}: logouts that needed a retry"), "", &[retried]).at_most(0.0);
    }
}

async fn measure(key: &str, count: i64, has_one_thread: bool) -> Run {
    let database = support::database().await;
    let (mut receiver, listening) = receiver::start().await;
    let urls: Vec<String> = (0..ENDPOINTS).map(|number| listening.endpoint(Kind::Fast, number)).collect();
    // Recording comes before the host's start, so that no idle time improves the percentiles.
    sqlx::query(LOG_OUT).bind(urls).bind(count).execute(database.pool()).await.unwrap();
    rows::settle(&mut database.connect().await).await;

    let orders = Orders { database: database.url(), signing_key: key.into(), receiver: listening, has_one_thread };
    let mut host = Part::EmbeddingHost(orders).start();
    let address: String = host.hear().await;
    let route = request_until_all_arrive(&address, &mut receiver, count).await;
    host.end().await;
    let retried = rows::retried(&database).await;

    let arrivals = receiver::accepted_at_once(&mut receiver).await;
    let microseconds = arrivals.values().max().unwrap() - arrivals.values().min().unwrap();
    receiver.end().await;
    database.close().await;
    Run { route, rate: count as f64 * 1e6 / microseconds as f64, retried }
}

/// No request waits for an earlier one. Otherwise a long stall would count as only one slow request.
async fn request_until_all_arrive(address: &str, receiver: &mut Process, count: i64) -> Latency {
    let have_arrived = async || receiver::count_accepted(receiver).await == count;
    let mut all_arrive = std::pin::pin!(eventually(Duration::from_secs(120), "all logouts arrive", have_arrived));
    let mut pace = tokio::time::interval(BETWEEN_REQUESTS);
    let mut requests = JoinSet::new();
    loop {
        tokio::select! {
            () = &mut all_arrive => return Latency::of(requests.join_all().await),
            _ = pace.tick() => requests.spawn(request(address.to_owned())),
        };
    }
}

/// The time of one request, on a new connection.
async fn request(address: String) -> Duration {
    let began = Instant::now();
    let (status, ..) = Serve::get_from(&address, ROUTE).await.expect("the host answers");
    assert_eq!(status, 200);
    began.elapsed()
}
