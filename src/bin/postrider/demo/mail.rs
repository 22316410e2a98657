//! Part 2: people add addresses, and verification links go to a mail server that misbehaves. An announcement follows.

use std::sync::Arc;

use postrider::channels::mail::links::LinkKeys;
use postrider::identity::{
    AccountId, AnnouncementDraft, add_address, create_account, draft_announcement, request_verification,
    send_announcement, set_announcements, verify_address,
};
use postrider::keys::link_key::LinkKey;
use postrider::local::ca::Ca;
use postrider::local::mailbox::{Mailbox, Received};
use postrider::{Key, Settings};
use sqlx::Connection;
use tokio_rustls::TlsAcceptor;

use super::results::{ExpectedResult, ResultsTable, wait_until_settled};
use super::{DemoContext, LOOPBACK, Result, print};
use crate::commands::deliveries::table::{terminal_width, truncate, wrap};

const DOMAIN: &str = "id.example.com";
const VERIFY_PATH: &str = "/email/verify/";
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
    pub(super) server: Mailbox,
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
        print("\n2. E-mail: verification links and an announcement go to a local relay, over TLS.\n");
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
        if let Some(message) = self.server.received_by("ada@example.com").first() {
            demo.narrator.say("ada and bob open the links in their messages:");
            print_message(message);
        }
        let ada = self.open_link(demo, "ada@example.com").await?;
        let bob = self.open_link(demo, "bob@example.com").await?;
        results.check("the links verify the addresses of ada and bob", ada.is_some() && bob.is_some());
        if let Some((ada, bob)) = ada.zip(bob) {
            let is_as_expected = self.announce(demo, ada, bob).await?;
            results.check("the announcement reaches ada, but not bob, who has opted out", is_as_expected);
        }
        Ok(results.print())
    }

    /// Returns the account, if the first message to `address` has a link that verifies it.
    async fn open_link(&self, demo: &mut DemoContext, address: &str) -> Result<Option<AccountId>> {
        let text = self.server.received_by(address).first().and_then(Received::plain_text).unwrap_or_default();
        let token = text.split_once(VERIFY_PATH).and_then(|(_, rest)| rest.split_whitespace().next());
        let mut transaction = demo.connection.begin().await?;
        let verified = verify_address(&mut transaction, token.unwrap_or_default()).await.ok();
        transaction.commit().await?;
        Ok(verified.map(|verified| verified.account))
    }

    /// Returns whether only ada gets the announcement.
    async fn announce(&self, demo: &mut DemoContext, ada: AccountId, bob: AccountId) -> Result<bool> {
        const SUBJECT: &str = "Passkeys are here";
        demo.narrator.say("bob opts out of announcements");
        set_announcements(&mut demo.connection, bob, false).await?;

        demo.narrator.say(format_args!("an operator announces {SUBJECT:?} to every account"));
        let draft = AnnouncementDraft {
            subject: SUBJECT,
            text: "Add one today.",
            essential: false,
            created_by: "postrider-demo-script",
        };
        let mut transaction = demo.connection.begin().await?;
        let announcement = draft_announcement(&mut transaction, &draft).await?;
        let sent = send_announcement(&mut transaction, &demo.post.recorder(), announcement, &mut |_| ()).await?;
        transaction.commit().await?;
        sent.committed();

        for account in [ada, bob] {
            wait_until_settled(&mut demo.connection, &account.to_string(), "succeeded").await?;
        }
        let is_announcement =
            |message: &Received| message.field("Subject").is_some_and(|subject| subject.contains(SUBJECT));
        let has_received = |address| self.server.received_by(address).iter().any(is_announcement);
        Ok(has_received("ada@example.com") && !has_received("bob@example.com"))
    }

    /// Creates an account with an address and requests its link, in one transaction. Returns the account's id.
    async fn sign_up(&self, demo: &mut DemoContext, name: &str, address: &str) -> Result<String> {
        let handle = demo.unique_name(name);
        let recorder = demo.post.recorder();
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

/// Prints the message up to its link.
fn print_message(message: &Received) {
    const QUOTED_WIDTH: usize = 72;
    let text = message.plain_text().unwrap_or_default();
    let fields = ["From", "To", "Subject", "Message-ID"];
    let fields = fields.map(|name| format!("{name}: {}", message.field(name).unwrap_or_default()));
    let body = text.trim_end().lines().flat_map(|line| wrap(line, QUOTED_WIDTH));
    for line in fields.into_iter().chain([String::new()]).chain(body) {
        print(truncate(format!("   | {line}").trim_end(), terminal_width().unwrap_or(usize::MAX)));
        if line.contains(VERIFY_PATH) {
            break;
        }
    }
}
