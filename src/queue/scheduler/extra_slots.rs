//! Counts the load that a channel's extra slots must not raise.
//!
//! Extra slots keep the processor busy while many servers take their time. One server could drown in them, and large
//! payloads would need too much memory. So the requests at each address, and all payloads together, must still fit
//! into the channel's *base slots*.
//!
//! Only an attempt learns its receiver's addresses. Until then, the receiver's requests count at every server.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use crate::model::delivery::MAX_PAYLOAD_BYTES;

/// Each server leaves so many base slots to the receivers with unknown addresses, which may be elsewhere.
const SLOTS_FOR_UNKNOWN: u32 = 16;

/// All addresses of a receiver's name. `None` if they are unknown.
pub(super) type Addresses = Option<Arc<[SocketAddr]>>;

/// A request in flight, as it was counted.
#[derive(Debug)]
pub(super) struct CountedRequest {
    pub(super) addresses: Addresses,
    pub(super) payload_bytes: usize,
}

#[derive(Debug, Clone, Default)]
pub(super) struct BaseLoad {
    /// A request counts at each address of its name, because it may have gone to any of them.
    by_address: BTreeMap<SocketAddr, u32>,
    at_unknown_addresses: u32,
    payload_bytes: usize,
}

impl BaseLoad {
    pub(super) fn add(&mut self, request: &CountedRequest) {
        self.payload_bytes += request.payload_bytes;
        match &request.addresses {
            Some(addresses) => addresses.iter().for_each(|address| *self.by_address.entry(*address).or_default() += 1),
            None => self.at_unknown_addresses += 1,
        }
    }

    pub(super) fn remove(&mut self, request: &CountedRequest) {
        self.payload_bytes -= request.payload_bytes;
        match &request.addresses {
            Some(addresses) => {
                for address in addresses.iter() {
                    self.by_address.entry(*address).and_modify(|count| *count -= 1);
                }
            }
            None => self.at_unknown_addresses -= 1,
        }
    }

    pub(super) fn forget_idle_servers(&mut self) {
        self.by_address.retain(|_, count| *count > 0);
    }

    pub(super) fn plan(&self) -> PlannedBaseLoad<'_> {
        PlannedBaseLoad { load: Cow::Borrowed(self), at_busiest_server: OnceCell::new() }
    }
}

/// The load with the requests that a claim has allocated so far.
#[derive(Debug)]
pub(super) struct PlannedBaseLoad<'a> {
    load: Cow<'a, BaseLoad>,
    /// Only a receiver with unknown addresses needs this.
    at_busiest_server: OnceCell<u32>,
}

impl PlannedBaseLoad<'_> {
    /// The base slots that count as busy for a receiver at these addresses.
    pub(super) fn busy_slots(&self, addresses: &Addresses) -> u32 {
        let BaseLoad { by_address, at_unknown_addresses, payload_bytes } = &*self.load;
        let at_busiest_server = || by_address.values().copied().max().unwrap_or(0);
        let for_requests = match addresses {
            Some(addresses) => self.at_busiest_of(addresses) + SLOTS_FOR_UNKNOWN.max(*at_unknown_addresses),
            None => self.at_busiest_server.get_or_init(at_busiest_server) + at_unknown_addresses,
        };
        let for_payloads = payload_bytes.div_ceil(MAX_PAYLOAD_BYTES).try_into().unwrap_or(u32::MAX);
        for_requests.max(for_payloads)
    }

    /// Adds a request with the largest payload, because only the claim shows its size.
    pub(super) fn add(&mut self, addresses: &Addresses) {
        self.load.to_mut().add(&CountedRequest { addresses: addresses.clone(), payload_bytes: MAX_PAYLOAD_BYTES });
        if let Some(addresses) = addresses
            && let Some(before) = self.at_busiest_server.take()
        {
            self.at_busiest_server = before.max(self.at_busiest_of(addresses)).into();
        }
    }

    fn at_busiest_of(&self, addresses: &[SocketAddr]) -> u32 {
        addresses.iter().filter_map(|address| self.load.by_address.get(address).copied()).max().unwrap_or(0)
    }
}
