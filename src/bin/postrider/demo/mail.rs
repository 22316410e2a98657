//! Part 2: people add addresses, and verification links go to a mail server that misbehaves.

use std::sync::Arc;

use postrider::channels::mail::links::{LinkKey, LinkKeys};
use postrider::identity::{add_address, create_account, request_verification, verify_address};
use postrider::local::ca::Ca;
use postrider::local::mailbox::{Mailbox, Received};
use postrider::{Key, Settings};
use sqlx::Connection;
use tokio_rustls::TlsAcceptor;

use super::results::{ExpectedResult, ResultsTable, wait_until_settled};
use super::{DemoContext, LOOPBACK, Result, print};
use crate::commands::deliveries::table::{terminal_width, truncate};

const DOMAIN: &str = "id.example.com";
const SERVICE_NAME: &str = "Example ID";

/// Makes the mail server misbehave for an address.
type InjectFault = fn(&Mailbox, &str);

const SCENARIOS: [(&str, &str, InjectFault, ExpectedResult); 4] = [
    ("ada", "accepts the message", |_, _| (), ExpectedResult::succeeds(1)),
    ("bob", "greylists once (450)", |server, to| server.refuse_once(to, 450), ExpectedResult::succeeds(1)),
    ("carol", "has no such mailbox (550)", |server, to| server.refuse(to, 550), ExpectedResult::new("failed: 550", 0)),
    ("dan", "does not confirm, once", |server, _| server.lose_answers(1), ExpectedResult::succeeds(2)),
];

pub(super) struct MailDemo {
    server: Mailbox,
    keys: LinkKeys,
}

impl MailDemo {
    pub(super) async fn new(settings: &mut Settings, ca: &Ca) -> Result<Self> {
        let server = Mailbox::start(Some(TlsAcceptor::from(Arc::new(ca.certify(&[LOOPBACK]).server_config())))).await?;
        server.require_login("postrider", "demo");
        let key = LinkKey::generate()?;
        settings.smtp_urls = vec![format!("smtps://postrider:demo@{}", server.address())];
        settings.service_name = Some(SERVICE_NAME.into());
        settings.pages = Some(format!("https://{DOMAIN}/"));
        settings.link_keys = vec![Key::text(key.to_text())];
        Ok(Self { server, keys: LinkKeys::new(&[key])? })
    }

    pub(super) async fn run(&self, demo: &mut DemoContext) -> Result<bool> {
        print("\n2. E-mail: verification links go to a local relay, with TLS and authentication.\n");
        let mut results = ResultsTable::default();
        for (name, behaviour, fault, expected) in SCENARIOS {
            let address = format!("{name}@example.com");
            fault(&self.server, &address);
            demo.narrator.say(format_args!("{name} adds an address; the server {behaviour}"));
            let account = self.sign_up(demo, name, &address).await?;
            let found = wait_until_settled(&mut demo.connection, &account, expected.result).await?;
            let messages = self.server.received_by(&address);
            let ids: Vec<String> = messages.iter().filter_map(|message| message.field("Message-ID")).collect();
            let arrivals = |delivery: &str| ids.iter().filter(|id| **id == format!("<{delivery}@{DOMAIN}>")).count();
            results.check_delivery((name, behaviour), expected, &found, arrivals);
        }
        let mut is_verified = false;
        if let Some(message) = self.server.received_by("ada@example.com").first() {
            demo.narrator.say("ada opens the link in her message:");
            let text = print_message(message);
            let token = text.split_once("/email/verify/").and_then(|(_, rest)| rest.split_whitespace().next());
            let mut transaction = demo.connection.begin().await?;
            is_verified = verify_address(&mut transaction, token.unwrap_or_default()).await.is_ok();
            transaction.commit().await?;
        }
        results.check("ada's link verifies her address", is_verified);
        Ok(results.print())
    }

    /// Creates an account with an address and requests its link, in one transaction. Returns the account's id.
    async fn sign_up(&self, demo: &mut DemoContext, name: &str, address: &str) -> Result<String> {
        let (handle, recorder) = (demo.unique_name(name), demo.subsystem.recorder());
        let mut transaction = demo.connection.begin().await?;
        let account = create_account(&mut transaction, &handle).await?;
        let added = add_address(&mut transaction, &recorder, account, address).await?;
        let requested = request_verification(&mut transaction, &recorder, &self.keys, added.value).await?;
        transaction.commit().await?;
        added.committed();
        requested.committed();
        Ok(account.to_string())
    }
}

/// Prints the message, and returns its plain text.
fn print_message(message: &Received) -> String {
    let text = message.plain_text().unwrap_or_default();
    let fields = ["From", "To", "Subject", "Message-ID"];
    let fields = fields.map(|name| format!("{name}: {}", message.field(name).unwrap_or_default()));
    for line in fields.iter().map(String::as_str).chain([""]).chain(text.trim_end().lines()) {
        print(truncate(format!("   | {line}").trim_end(), terminal_width().unwrap_or(usize::MAX)));
    }
    text
}
