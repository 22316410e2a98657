//! A webhook customer's rights, in a host that embeds Postrider.

mod calls;
mod handle;
mod rights;
mod suspension;

use postrider::queue::Operator;
use postrider::{Customer, Key, Postrider, Settings};
use tempfile::TempDir;

use support::outbound::dns::{Dns, Found};
use support::program::secret;
use support::{TestDatabase, temp_dir};

/// Settings with a webhook key. The host sends nothing unless a test says so, so addresses are only judged.
struct Host {
    settings: Settings,
    database: TestDatabase,
    _scratch: TempDir,
    _names: Dns,
}

impl Host {
    async fn new() -> Self {
        let database = support::granted_database().await;
        let scratch = temp_dir();
        let names = Dns::saying(Found::at(&[])).await;
        let mut settings = Settings::default();
        settings.database_url = Some(database.url());
        settings.name_server = Some(names.address());
        settings.webhook_key = vec![Key::file(secret(&scratch, "webhook.key"))];
        settings.send = false;
        Self { settings, database, _scratch: scratch, _names: names }
    }

    async fn start(&self) -> Postrider {
        Postrider::builder(self.settings.clone()).start().await.unwrap()
    }
}

fn acme(post: &Postrider) -> Customer {
    post.customer("acme", &Operator::new("ada").unwrap()).unwrap()
}
