//! `src/service`: Postrider inside the test's own process. `program/serve` has its health, failover and shutdown.

mod builder;
mod guest;
mod http;
mod keyless;
mod linked;
mod own_mistakes;
mod running;
mod seal_keys;
mod sending;

use postrider::keys::link_key::LinkKey;
use postrider::keys::signing::{SigningAlgorithm, SigningKey};
use postrider::local::mailbox::Mailbox;
use postrider::service::Builder;
use postrider::{Key, Postrider, Settings};
use postrider_actors::laws::channel;

use crate::queue::harness::Wishing;
use support::outbound::{Dns, Found};
use support::program::TIMEOUT;
use support::{TestDatabase, eventually};

/// Settings that switch no channel on, and their name server.
pub async fn no_channel() -> (Settings, Dns) {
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

pub fn secret() -> String {
    LinkKey::generate().unwrap().to_text()
}

fn with_own_channel(settings: &Settings, database: &TestDatabase) -> Builder {
    Postrider::builder(settings.clone()).database_of(database.pool()).channel(Wishing(channel().name))
}

/// Settings for mail alone, with their relay and their name server.
pub async fn with_relay(database: &TestDatabase) -> (Settings, Mailbox, Dns) {
    let ((mut settings, dns), relay) = (no_channel().await, Mailbox::start(None).await.unwrap());
    settings.database_url = Some(database.url());
    settings.smtp_urls = vec![format!("smtp+plain://{}", relay.address())];
    settings.mail_from = Some("no-reply@idp.example".into());
    (settings, relay, dns)
}

async fn connections_close(database: &TestDatabase) {
    let none = "select not exists (select from pg_stat_activity
                                    where datname = current_database() and application_name = 'postrider'
                                      and pid <> pg_backend_pid())";
    let mut connection = database.connect().await;
    eventually(TIMEOUT, "Postrider has no connection", async || {
        sqlx::query_scalar(none).fetch_one(&mut connection).await.unwrap()
    })
    .await;
}
