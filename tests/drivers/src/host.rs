//! The host's database and keys, and the actors that deliver.

use std::net::UdpSocket;
use std::sync::Arc;
use std::{env, fs};

use postrider::Subsystem;
use postrider::channels::mail::content::{Letterhead, Renderer};
use postrider::channels::mail::links::LinkKey;
use postrider::channels::mail::smtp::{Relay, Smtp, SmtpConfig};
use postrider::channels::mail::{EmailAddress, Mailbox, Mailer, SealKey};
use postrider::channels::webhook::WebhookKey;
use postrider::channels::{BackchannelLogout, Email, Webhook};
use postrider::identity::ReferenceDirectory;
use postrider::keys::signing::{SigningAlgorithm, SigningKey, SigningKeys};
use postrider::outbound::{AddressPolicy, HttpsClient, HttpsConfig};
use postrider::send::Outbox;
use sqlx::{AssertSqlSafe, PgPool};

use crate::Any;
use crate::receivers::Receivers;

const ISSUER: &str = "https://idp.example";

pub struct Host {
    pub outbox: Outbox,
    pub subsystem: Subsystem,
    pub receivers: Receivers,
    pub jwk: serde_json::Value,
    url: String,
    pool: PgPool,
    /// It never answers. All receivers have addresses, so no question should leave this process.
    _name_server: UdpSocket,
}

impl Host {
    pub async fn start() -> Any<Self> {
        let url = env::var("POSTRIDER_TEST_DATABASE_URL").map_err(|_| "no database: run `make test-drivers`")?;
        let (pool, receivers) = (PgPool::connect(&url).await?, Receivers::start()?);
        let name_server = UdpSocket::bind("127.0.0.1:0")?;
        let (webhooks, logouts, smtp) = clients(&receivers, &name_server)?;
        let (seal_key, key) = (SealKey::new(&LinkKey::generate()?)?, SigningKey::generate(SigningAlgorithm::Rs256)?);
        let (jwk, keys) = (key.jwk(), SigningKeys::new(vec![key])?);
        let outbox = Outbox::new().with_seal_key(seal_key.clone()).with_signing_keys(&keys);

        let from = Mailbox { name: None, address: EmailAddress::parse("no-reply@idp.example")? };
        let renderer = Renderer::new(&Letterhead { service: "Example".into(), home: ISSUER.into() })?;
        let subsystem = Subsystem::builder(&pool)
            .channel(Email::without_links(Mailer::new(from, renderer, Some(smtp)).with_seal_keys(vec![seal_key])))
            .channel(Webhook::new(webhooks, WebhookKey::new(&LinkKey::generate()?)))
            .channel(BackchannelLogout::new(Arc::new(ReferenceDirectory), logouts, ISSUER.into(), keys))
            .start()
            .await?;

        sqlx::query("create table users (id bigint primary key)").execute(&pool).await?;
        let endpoint = "insert into postrider.webhook_endpoints (id, owner, url, event_types)
                        values (gen_random_uuid(), 'acme', $1, '{*}')";
        sqlx::query(endpoint).bind(receivers.url("webhook")).execute(&pool).await?;
        Ok(Self { outbox, subsystem, receivers, jwk, url, pool, _name_server: name_server })
    }

    /// Makes a role that may only record, and to which the server refuses a third connection.
    pub async fn url_for_two_connections(&self, driver: &str) -> Any<String> {
        let role = driver.to_lowercase().replace([' ', '.', '-'], "_");
        let create = format!(
            "create role {role} login connection limit 2;
             grant insert on users to {role};
             grant usage on schema postrider to {role};
             grant execute on function postrider.send_mail, postrider.send_webhook, postrider.log_out_client to {role}"
        );
        sqlx::raw_sql(AssertSqlSafe(create)).execute(&self.pool).await?;
        assert!(self.url.contains("user=postgres"), "the URL must name its user as with-postgres.sh does");
        Ok(self.url.replace("user=postgres", &format!("user={role}")))
    }

    pub async fn users_and_deliveries(&self) -> Any<(i64, i64)> {
        let counts = "select (select count(*) from users), (select count(*) from postrider.deliveries)";
        Ok(sqlx::query_as(counts).fetch_one(&self.pool).await?)
    }
}

fn clients(receivers: &Receivers, name_server: &UdpSocket) -> Any<(HttpsClient, HttpsClient, Smtp)> {
    let roots = env::temp_dir().join(format!("postrider-drivers-{}.pem", std::process::id()));
    fs::write(&roots, &receivers.certificate)?;
    let (extra_roots, name_server) = (Some(roots.clone()), Some(name_server.local_addr()?));
    let mut smtp = SmtpConfig::new(vec![Relay::parse(&format!("smtps://{}", receivers.smtp))?], "idp.example");
    (smtp.extra_roots, smtp.name_server) = (extra_roots.clone(), name_server);
    let policy = AddressPolicy::allowing_networks_for_tests_and_demos(vec!["127.0.0.1/32".parse()?]);
    let https = HttpsConfig { policy, extra_roots, name_server, ..Default::default() };
    let (webhooks, logouts, smtp) = (HttpsClient::new(https.clone()), HttpsClient::new(https), Smtp::new(smtp));
    fs::remove_file(roots)?;
    Ok((webhooks?, logouts?, smtp?))
}
