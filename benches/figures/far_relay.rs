//! Measures mail to a relay that is far away, with the program's defaults. Round trips and connections set this rate.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use postrider::local::mailbox::Mailbox;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use crate::fixture::{Message, ServeFixture};
use crate::report::Report;
use crate::rows;
use crate::settings::Settings;

const ROUND_TRIP: Duration = Duration::from_millis(25);
/// Three quarters of the rate of 32 connections with two round trips for each message.
const GOAL: f64 = 480.0;

pub async fn run(settings: &Settings, report: &mut Report) {
    let mut rates = Vec::new();
    for _ in 0..settings.rounds {
        let (relay, far) = (Mailbox::start(None).await.unwrap(), TcpListener::bind("127.0.0.1:0").await.unwrap());
        let (address, near) = (far.local_addr().unwrap(), relay.address());
        let accepting = tokio::spawn(async move {
            while let Ok((client, _)) = far.accept().await {
                tokio::spawn(pass_on(client, near));
            }
        });
        let site = ServeFixture::start_with(Message::Mail, rows::database_after_a_week().await, address, relay).await;
        rates.push(site.rate(0..1, settings.rows(5_000)).await);
        site.end().await;
        accepting.abort();
    }
    report.add("far_relay", "mail to a relay that is 25 ms away", "/s", &rates).at_least(GOAL);
}

/// Passes commands on at once, and each reply a round trip later.
async fn pass_on(mut client: TcpStream, relay: SocketAddr) -> io::Result<()> {
    let mut relay = TcpStream::connect(relay).await?;
    client.set_nodelay(true)?;
    relay.set_nodelay(true)?;
    let ((mut from_client, mut to_client), (mut from_relay, mut to_relay)) = (client.split(), relay.split());
    let (said, mut on_the_way) = mpsc::unbounded_channel();
    let hear = async move {
        let mut bytes = Vec::new();
        while from_relay.read_buf(&mut bytes).await? > 0 {
            _ = said.send((Instant::now() + ROUND_TRIP, std::mem::take(&mut bytes)));
        }
        io::Result::Ok(())
    };
    let arrive = async {
        while let Some((due, bytes)) = on_the_way.recv().await {
            sleep_until(due).await;
            to_client.write_all(&bytes).await?;
        }
        Ok(())
    };
    tokio::select! {
        sent = tokio::io::copy(&mut from_client, &mut to_relay) => sent.map(drop),
        replied = async { tokio::try_join!(hear, arrive) } => replied.map(drop),
    }
}
