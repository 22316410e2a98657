//! The service on a private PostgreSQL, with a relay and an HTTPS receiver. Nothing leaves this machine.

use std::path::PathBuf;

use axum::http::StatusCode;
use postrider::keys::link_key::LinkKey;
use postrider::keys::signing::{SigningAlgorithm, SigningKey};
use postrider::local::ca::Ca;
use postrider::local::https::{Answer, Receiver};
use postrider::local::mailbox::Mailbox;
use postrider::local::postgres::{Binaries, Options, PrivatePostgres};
use postrider::{Key, Settings};

use super::accounts::{Accounts, Fallible};
use super::sms::Twilio;
use super::start::start;

pub struct Local {
    pub accounts: Accounts,
    pub relay: Mailbox,
    /// Plays the provider of text messages, and an application that gets logout tokens.
    pub receiver: Receiver,
    postgres: PrivatePostgres,
    folder: PathBuf,
    /// Keeps the file of the root certificate, which a reload reads again.
    _ca: Ca,
}

impl Local {
    pub async fn start() -> Fallible<Self> {
        let folder = std::env::temp_dir().join(format!("auth-service-{}", uuid::Uuid::new_v4().simple()));
        let postgres = PrivatePostgres::start(Options::new(Binaries::find(None)?, &folder).throw_away()).await?;
        let relay = Mailbox::start(None).await?;
        let ca = Ca::try_new()?;
        let receiver = Receiver::start(ca.certify(&["127.0.0.1"]), |_, _| Answer::with(StatusCode::OK)).await?;

        let mut settings = Settings::default();
        settings.database_url = Some(postgres.url("postgres"));
        settings.without_identity = true;
        settings.issuer = "https://id.example".into();
        settings.signing_keys = vec![Key::text(SigningKey::generate(SigningAlgorithm::Es256)?.to_pkcs8_pem()?)];
        settings.link_keys = vec![Key::text(LinkKey::generate()?.to_text())];
        settings.seal_keys = vec![Key::text(LinkKey::generate()?.to_text())];
        settings.smtp_urls = vec![format!("smtp+plain://{}", relay.address())];
        // The HTTPS client refuses this machine and an unknown authority, unless it is told of them.
        settings.networks.allow_network_for_tests_and_demos = vec!["127.0.0.1/32".parse()?];
        settings.extra_roots = Some(ca.path().into());
        // No receiver has a host name, so the machine needs no name server.
        settings.name_server = Some(relay.address());

        let twilio = Twilio { url: receiver.url("/sms"), authorization: "test".into(), from: "+15555550100".into() };
        let accounts = start(settings, twilio).await?;
        sqlx::raw_sql(include_str!("tables.sql")).execute(&accounts.pool).await?;
        Ok(Self { accounts, relay, receiver, postgres, folder, _ca: ca })
    }

    pub async fn stop(self) -> Fallible {
        self.accounts.post.shut_down().await;
        self.postgres.stop().await?;
        let _ = std::fs::remove_dir_all(&self.folder);
        Ok(())
    }
}
