//! `src/service`: Postrider inside the test's own process. `program/serve` has its health, failover and shutdown.

mod routes;
mod sending;
mod starting;

use postrider::keys::link_key::LinkKey;
use postrider::keys::signing::{SigningAlgorithm, SigningKey};
use postrider::service::Builder;
use postrider::{Key, Postrider, Settings};
use postrider_actors::laws::channel;

use crate::queue::harness::Wishing;
use support::TestDatabase;
use support::outbound::{Dns, Found};

/// Settings that switch no channel on, and their name server.
async fn no_channel() -> (Settings, Dns) {
    let (mut settings, dns) = (Settings::default(), Dns::saying(Found::at(&[])).await);
    settings.name_server = Some(dns.address());
    (settings, dns)
}

/// Switches logout on with a new key, and returns the key's id.
fn sign(settings: &mut Settings) -> String {
    let key = SigningKey::generate(SigningAlgorithm::EdDsa).unwrap();
    settings.issuer = "https://idp.example".into();
    settings.signing_keys = vec![Key::text(key.to_pkcs8_pem().unwrap())];
    key.kid().to_owned()
}

fn secret() -> String {
    LinkKey::generate().unwrap().to_text()
}

fn with_own_channel(settings: &Settings, database: &TestDatabase) -> Builder {
    Postrider::builder(settings.clone()).database_of(database.pool()).channel(Wishing(channel().name))
}
