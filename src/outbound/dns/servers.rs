//! Asks several name servers in turn until one answers.

use std::net::{IpAddr, SocketAddr};
use std::sync::Mutex;
use std::task::Poll;
use std::time::Duration;

use hickory_resolver::proto::rr::{Name, RecordType};
use tokio::time::{Instant, timeout};

use super::cache::Cache;
use super::question::{Fault, Found, Server};
use crate::model::boxed::BoxFuture;
use crate::model::mutex::IgnorePoison;

/// The limit for one question, over all servers. It leaves some of the 5 s that a connect has.
const TOTAL_TIMEOUT: Duration = Duration::from_millis(4500);
/// The next server is asked too after this time without an answer; a single server is asked again. An earlier one may
/// still answer.
const NEXT_SERVER_AFTER: Duration = Duration::from_millis(500);
/// How often each server is asked at most for one question.
const ROUNDS: usize = 3;
/// How long another server is asked first after the first one was silent. It is short because on a machine with two
/// networks the first server may be the only one that knows the internal names.
const ASKED_LATER_FOR: Duration = Duration::from_secs(30);

/// The limit for a server that is asked alone, to find out whether it works.
const ALONE_TIMEOUT: Duration = Duration::from_secs(2);

/// The name servers, the most important one first.
pub(crate) struct Servers {
    servers: Vec<Server>,
    /// The server to begin with if an earlier one was silent, and the time when it was chosen.
    stand_in: Mutex<Option<(usize, Instant)>>,
    cache: Cache,
}

type Asked<'a> = BoxFuture<'a, (usize, Result<Found, Fault>)>;

impl Servers {
    pub(super) fn new(addresses: Vec<SocketAddr>) -> Self {
        Self {
            servers: addresses.into_iter().map(Server::new).collect(),
            stand_in: Mutex::new(None),
            cache: Cache::default(),
        }
    }

    /// The first answer that counts. "This name does not exist" counts. After SERVFAIL, REFUSED or silence, the next
    /// server is asked.
    pub(super) async fn ask(&self, name: &Name, kind: RecordType) -> Result<Vec<IpAddr>, Fault> {
        let question = (name.clone(), kind);
        if let Some(addresses) = self.cache.get(&question) {
            return Ok(addresses);
        }
        let asked_at = Instant::now();
        let found =
            timeout(TOTAL_TIMEOUT, Box::pin(self.ask_in_turn(name, kind))).await.unwrap_or(Err(Fault::Silent))?;
        self.cache.insert(question, &found, asked_at);
        Ok(found.addresses)
    }

    async fn ask_in_turn(&self, name: &Name, kind: RecordType) -> Result<Found, Fault> {
        let (first, count) = (self.first(), self.servers.len());
        let mut turns = (0..count * ROUNDS).map(|turn| (first + turn) % count);
        let mut running: Vec<Asked<'_>> = Vec::new();
        let (mut fault, mut was_silent) = (Fault::Silent, false);
        loop {
            let turn = turns.next();
            if let Some(server) = turn {
                running.push(Box::pin(async move { (server, self.servers[server].ask(name, kind).await) }));
            } else if running.is_empty() {
                return Err(fault);
            }
            let patience = if turn.is_some() { NEXT_SERVER_AFTER } else { TOTAL_TIMEOUT };
            match timeout(patience, first_to_end(&mut running)).await {
                Ok((server, Ok(found))) => {
                    if was_silent && server != first {
                        self.begin_with(server);
                    }
                    return Ok(found);
                }
                Ok((_, Err(new))) => fault = new,
                Err(_) => was_silent = true,
            }
        }
    }

    /// The servers that give no answer that counts, each asked alone.
    pub(super) async fn failing(&self, name: &Name) -> Vec<(SocketAddr, Fault)> {
        let mut failing = Vec::new();
        for server in &self.servers {
            let answer = timeout(ALONE_TIMEOUT, server.ask(name, RecordType::A)).await;
            if let Err(fault) = answer.unwrap_or(Err(Fault::Silent)) {
                failing.push((server.address, fault));
            }
        }
        failing
    }

    fn first(&self) -> usize {
        let stand_in = *self.stand_in.locked();
        stand_in.filter(|(_, since)| since.elapsed() < ASKED_LATER_FOR).map_or(0, |(server, _)| server)
    }

    fn begin_with(&self, server: usize) {
        *self.stand_in.locked() = Some((server, Instant::now()));
    }
}

/// Polls all futures and removes the first that ends.
async fn first_to_end<T>(running: &mut Vec<BoxFuture<'_, T>>) -> T {
    std::future::poll_fn(|context| {
        for index in 0..running.len() {
            if let Poll::Ready(ended) = running[index].as_mut().poll(context) {
                drop(running.swap_remove(index));
                return Poll::Ready(ended);
            }
        }
        Poll::Pending
    })
    .await
}
