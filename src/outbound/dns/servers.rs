//! Asks several name servers in turn until one answers.

use std::net::{IpAddr, SocketAddr};
use std::sync::Mutex;
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use hickory_resolver::proto::rr::{Name, RecordType};
use tokio::time::{Instant, timeout};

use super::cache::Cache;
use super::query::{AddressRecords, DnsQueryError, NameServer};
use crate::model::mutex::IgnorePoison;

/// The limit for one question, over all servers. It leaves some of the 5 s that a connect has.
const TOTAL_TIMEOUT: Duration = Duration::from_millis(4500);
/// The next server is asked too after this time without an answer; a single server is asked again. An earlier one may
/// still answer.
const NEXT_SERVER_DELAY: Duration = Duration::from_millis(500);
const MAX_QUERIES_PER_SERVER: usize = 3;
/// How long another server is asked first after the first one was silent. It is short because on a machine with two
/// networks the first server may be the only one that knows the internal names.
const FALLBACK_PREFERENCE_WINDOW: Duration = Duration::from_secs(30);

/// The limit for a server that is asked alone, to find out whether it works.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The name servers, the most important one first.
pub(crate) struct NameServers {
    servers: Vec<NameServer>,
    /// The server to begin with if an earlier one was silent, and the time when it was chosen.
    fallback: Mutex<Option<(usize, Instant)>>,
    cache: Cache,
}

impl NameServers {
    pub(super) fn new(addresses: Vec<SocketAddr>) -> Self {
        Self {
            servers: addresses.into_iter().map(NameServer::new).collect(),
            fallback: Mutex::new(None),
            cache: Cache::default(),
        }
    }

    /// The first answer that counts. "This name does not exist" counts. After SERVFAIL, REFUSED or silence, the next
    /// server is asked. A kept answer counts if it is younger than `max_age`.
    pub(super) async fn query(
        &self,
        name: &Name,
        kind: RecordType,
        max_age: Duration,
    ) -> Result<Vec<IpAddr>, DnsQueryError> {
        let question = (name.clone(), kind);
        if let Some(addresses) = self.cache.get(&question, max_age) {
            return Ok(addresses);
        }
        let asked_at = Instant::now();
        let records = timeout(TOTAL_TIMEOUT, Box::pin(self.query_staggered(name, kind)))
            .await
            .unwrap_or(Err(DnsQueryError::Timeout))?;
        self.cache.insert(question, &records, asked_at);
        Ok(records.addresses)
    }

    pub(super) fn expire_early(&self, name: &Name) {
        for kind in [RecordType::A, RecordType::AAAA] {
            self.cache.expire_early(&(name.clone(), kind));
        }
    }

    async fn query_staggered(&self, name: &Name, kind: RecordType) -> Result<AddressRecords, DnsQueryError> {
        let first = self.preferred_index();
        let count = self.servers.len();
        let mut turns = (0..count * MAX_QUERIES_PER_SERVER).map(|turn| (first + turn) % count);
        let mut running = FuturesUnordered::new();
        let mut error = DnsQueryError::Timeout;
        let mut was_silent = false;

        loop {
            let turn = turns.next();
            if let Some(server) = turn {
                running.push(async move { (server, self.servers[server].query(name, kind).await) });
            }

            let wait = if turn.is_some() { NEXT_SERVER_DELAY } else { TOTAL_TIMEOUT };
            match timeout(wait, running.next()).await {
                Ok(Some((server, Ok(records)))) => {
                    if was_silent && server != first {
                        self.set_preferred(server);
                    }
                    return Ok(records);
                }
                Ok(Some((_, Err(new)))) => error = new,
                Ok(None) => return Err(error),
                Err(_) => was_silent = true,
            }
        }
    }

    /// The servers that give no answer that counts, each asked alone.
    pub(super) async fn find_failing(&self, name: &Name) -> Vec<(SocketAddr, DnsQueryError)> {
        let mut failing = Vec::new();
        for server in &self.servers {
            let result = timeout(PROBE_TIMEOUT, server.query(name, RecordType::A)).await;
            if let Err(error) = result.unwrap_or(Err(DnsQueryError::Timeout)) {
                failing.push((server.address, error));
            }
        }
        failing
    }

    fn preferred_index(&self) -> usize {
        let fallback = *self.fallback.locked();
        fallback.filter(|(_, since)| since.elapsed() < FALLBACK_PREFERENCE_WINDOW).map_or(0, |(server, _)| server)
    }

    fn set_preferred(&self, server: usize) {
        *self.fallback.locked() = Some((server, Instant::now()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_first_name_server_is_asked_first_again_after_thirty_seconds() {
        let servers = NameServers::new(Vec::new());
        servers.set_preferred(1);
        assert_eq!(servers.preferred_index(), 1);

        tokio::time::advance(Duration::from_secs(30)).await;
        assert_eq!(servers.preferred_index(), 0);
    }
}
