//! A send in two phases: the preparation is committed first, then the send holds no database connection.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use postrider::outbound::{Bytes, Destination, HeaderMap, HttpsClient, judge};
use postrider::queue::{Effect, Reads};
use postrider::{
    Channel, ChannelPolicy, Channels, Event, NewDelivery, Occurred, RecordError, Recorder, Subsystem, SubsystemConfig,
};
use postrider_actors::{Attempted, EngineConfig, Lease, Outcome, QueueError, Reason, Transport};
use sqlx::PgConnection;
use tokio_util::sync::CancellationToken;

use crate::clock::patient_engine;
use crate::logout::fixture::{LogoutFixture, SOON};
use support::eventually;
use support::outbound::{Step, config, http, loopback};

/// An event whose deliveries are numbered in a table of the host.
#[derive(serde::Serialize)]
struct Numbered(Vec<String>);

impl Event for Numbered {
    const KIND: &'static str = "numbered";
}

struct Numbering(Arc<HttpsClient>);

#[async_trait]
impl Channel for Numbering {
    fn policy(&self) -> ChannelPolicy {
        ChannelPolicy::named("numbering").with_max_age(Duration::from_secs(3600))
    }

    async fn deliveries(&self, _: &mut PgConnection, event: &Occurred<'_>) -> Result<Vec<NewDelivery>, RecordError> {
        let destinations = event.of::<Numbered>().map(|numbered| numbered.0.as_slice()).unwrap_or_default();
        Ok(destinations.iter().map(|to| NewDelivery::new("owner", to, &())).collect::<Result<_, _>>()?)
    }

    fn transport(&self, reads: &Reads) -> Arc<dyn Transport<Effect>> {
        Arc::new(NumberingTransport { client: Arc::clone(&self.0), reads: reads.clone() })
    }
}

struct NumberingTransport {
    client: Arc<HttpsClient>,
    reads: Reads,
}

impl NumberingTransport {
    /// Numbers the delivery, with the same number in each attempt. Returns `None` if the lease is lost.
    async fn number(&self, lease: &Lease) -> Result<Option<i32>, QueueError> {
        let Some(mut preparing) = self.reads.prepare(lease).await? else { return Ok(None) };
        let number = "insert into numbers (delivery) values ($1)
                          on conflict (delivery) do update set attempts = numbers.attempts + 1
                   returning number";
        let number = sqlx::query_scalar(number).bind(lease.delivery.id.as_uuid()).fetch_one(preparing.get()?).await;
        preparing.end(number).await.map(Some)
    }
}

#[async_trait]
impl Transport<Effect> for NumberingTransport {
    async fn attempt(&self, lease: &Lease) -> Attempted<Effect> {
        let Ok(Some(number)) = self.number(lease).await else { return Outcome::retry(Reason::Database).into() };
        let to = Destination::parse_with(&lease.delivery.destination, &loopback()).unwrap();
        judge(&self.client.post(&to, HeaderMap::new(), Bytes::from(format!("number={number}"))).await).into()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_send_prepares_is_committed_before_it_and_no_connection_is_held_meanwhile() {
    let world = LogoutFixture::new().await;
    world.database.execute("create table numbers (delivery uuid primary key, number int generated always as identity, attempts int default 1)")
        .await;
    // More sends hang at once than there are connections to prepare with.
    let ok = vec![Step::Send(http("200 OK", &["Content-Length: 0"], ""))];
    let hold = CancellationToken::new();
    let receiver = world.receiver([vec![vec![Step::Await(hold.clone())]; 4], vec![ok]].concat()).await;
    let engine = EngineConfig { slots_per_sender: 2.try_into().unwrap(), ..patient_engine() };
    let channel = Arc::new(Numbering(Arc::new(HttpsClient::new(config(&world.ca)).unwrap()))) as Arc<dyn Channel>;
    let channels = Channels::new(vec![channel]).unwrap();
    let urls = (0..4).map(|nth| format!("https://127.0.0.1:{}/{nth}", receiver.port())).collect();
    let mut host = world.database.connect().await;
    Recorder::new(channels.clone()).record(&mut host, &Numbered(urls)).await.unwrap();
    let config = SubsystemConfig { engine, ..SubsystemConfig::default() };
    let subsystem = Subsystem::spawn(world.database.options(), channels, config).await.unwrap();

    eventually(SOON, "all are being sent", async || receiver.seen().len() >= 4).await;
    let numbers: Vec<i32> =
        sqlx::query_scalar("select number from numbers order by number").fetch_all(&mut host).await.unwrap();
    assert_eq!(numbers.len(), 4, "committed before the send");
    let open = "select count(*) from pg_stat_activity
                 where datname = current_database() and application_name = 'postrider' and state like 'idle in transaction%'";
    // The claimer may be in a transaction for a moment, but the sends hang until the test ends them.
    let none_is_open = async || sqlx::query_scalar::<_, i64>(open).fetch_one(&mut host).await.unwrap() == 0;
    eventually(SOON, "no transaction is open", none_is_open).await;

    hold.cancel();
    eventually(SOON, "they arrive", async || world.rows().await.iter().all(|row| row.status == "succeeded")).await;
    subsystem.shut_down().await;
    let mut told: Vec<String> =
        receiver.seen().iter().map(|seen| seen.request.split_once("\r\n\r\n").unwrap().1.to_owned()).collect();
    told.sort();
    let expected: Vec<String> = numbers.iter().flat_map(|number| vec![format!("number={number}"); 2]).collect();
    assert_eq!(told, expected, "both attempts of a delivery send the same number");
}
