//! Compares Postrider's logout tokens with webhooksmith's webhooks, over TLS to the same receiver's process.
//!
//! Postrider signs with ES256 and looks up the receivers' names. webhooksmith signs with HMAC-SHA256 and posts to an
//! address, because it refuses names that resolve to 127.0.0.1.

use tokio::process::Command;

use crate::https;
use crate::peers::{GOAL, Peer, Runtime};
use crate::receiver::{self, Accepted, Kind, Listening, Order};
use crate::report::Report;
use crate::settings::Settings;

const PEER: Peer = Peer { name: "webhooksmith", version: "0.2", runtime: Runtime::Rust, rows: 5_000 };

pub async fn run(settings: &Settings, report: &mut Report) {
    let count = settings.rows(PEER.rows);
    let (mut postrider, mut peer) = (Vec::new(), Vec::new());
    for _ in 0..settings.rounds {
        let (mut receiver, listening) = receiver::start().await;
        postrider.push(https::deliver(&listening, count).await.rate);
        peer.push(PEER.drain(count, |command| set_receiver(command, &listening)).await);
        let accepted: Accepted = receiver.ask(&Order::TellAccepted).await;
        assert_eq!(accepted[&Kind::Fast].len() as i64, 2 * count, "the receiver has every delivery of both senders");
        receiver.end().await;
    }
    report.add("http_peer", "Postrider posts logout tokens", "/s", &postrider);
    report.add("http_peer", format!("{} posts webhooks", PEER.label()), "/s", &peer);
    report.ratio("http_peer", format!("Postrider to {}", PEER.label()), &postrider, &peer).at_least(GOAL);
}

fn set_receiver(command: &mut Command, listening: &Listening) {
    command.arg(listening.endpoint(Kind::Fast, 0));
    command.env("SSL_CERT_FILE", &listening.roots).env("NO_PROXY", "127.0.0.1");
}
