//! Assigns the relays of the settings to the channels `email` and `announcement`, by their option `bulk=`, and
//! tells real relays from mail catchers.

use super::relay_url::invalid_url_failure;
use crate::channels::mail::relays::{BulkOption, Relay, Smtp};
use crate::service::failure::{Exit, Failure};
use crate::service::settings::Settings;
use crate::telemetry::metrics::RelayList;

/// Mail servers and providers' APIs listen below this port, and mocks and mail catchers at or above it.
const MIN_UNPRIVILEGED_PORT: u16 = 1024;

#[derive(Default)]
pub(super) struct RelayLists {
    pub(super) all: Vec<Relay>,
    /// The positions of the relays for `email`.
    main: Vec<usize>,
    /// Those for `announcement`. If there are none, it shares the main list.
    bulk: Vec<usize>,
}

impl RelayLists {
    pub(super) fn parse(urls: &[String]) -> Result<Self, Failure> {
        let mut lists = Self::default();
        for (position, url) in urls.iter().enumerate() {
            let parsed = Relay::parse_with_bulk_option(url);
            let (relay, bulk) = parsed.map_err(|error| invalid_url_failure(position, url, error))?;
            lists.all.push(relay);
            if bulk != Some(BulkOption::Only) {
                lists.main.push(position);
            }
            if bulk.is_some() {
                lists.bulk.push(position);
            }
        }
        if lists.main.is_empty() && !urls.is_empty() {
            let what = "password resets would have no relay: each --smtp-url (POSTRIDER_SMTP_URLS) has bulk=only";
            return Err(Failure::new(Exit::Usage, what).advise("add a relay without that option, or write bulk=also"));
        }
        Ok(lists)
    }

    /// The client for one list. `smtp` has all relays.
    pub(super) fn select(&self, smtp: &Smtp, list: RelayList) -> Smtp {
        match list {
            // Clones share their connections, and the learned limits of each relay.
            _ if self.bulk.is_empty() => smtp.clone(),
            RelayList::Main => smtp.select_relays(&self.main, list),
            RelayList::Bulk => smtp.select_relays(&self.bulk, list),
        }
    }

    pub(super) fn describe(&self) -> String {
        let join = |positions: &[usize]| {
            Vec::from_iter(positions.iter().map(|position| self.all[*position].to_string())).join(", else ")
        };
        if self.bulk.is_empty() {
            format!("through {}", join(&self.main))
        } else {
            format!("through {}; bulk mail through {}", join(&self.main), join(&self.bulk))
        }
    }
}

impl Settings {
    /// The URLs, without their logins, of the relays that are no mocks or mail catchers.
    pub(in crate::service) fn real_relay_names(&self) -> Result<Vec<String>, Failure> {
        Ok(RelayLists::parse(&self.smtp_urls)?
            .all
            .iter()
            .filter(|relay| is_real(relay))
            .map(Relay::to_string)
            .collect())
    }
}

fn is_real(relay: &Relay) -> bool {
    relay.loopback_addresses().is_none() || relay.port() < MIN_UNPRIVILEGED_PORT
}

/// Judges a relay by the name that a delivery stores. An API's URL would need a login, so the name is read as SMTP.
pub(in crate::service) fn is_name_of_real_relay(name: &str) -> bool {
    let relay = name.split_once("://").and_then(|(_, address)| Relay::parse(&format!("smtp://{address}")).ok());
    relay.is_some_and(|relay| is_real(&relay))
}
