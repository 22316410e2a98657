//! The host's database and keys, and its embedded Postrider.

use std::net::UdpSocket;
use std::{env, fs};

use postrider::keys::link_key::LinkKey;
use postrider::keys::signing::{SigningAlgorithm, SigningKey};
use postrider::{Key, Postrider, Settings};
use sqlx::{AssertSqlSafe, PgPool};

use crate::Any;
use crate::receivers::Receivers;

pub struct Host {
    pub post: Postrider,
    pub receivers: Receivers,
    pub jwk: serde_json::Value,
    url: String,
    pub pool: PgPool,
    /// It never answers. All receivers have addresses, so no question should leave this process.
    _name_server: UdpSocket,
}

impl Host {
    pub async fn start() -> Any<Self> {
        let url = env::var("POSTRIDER_TEST_DATABASE_URL").map_err(|_| "no database: run `make test-drivers`")?;
        let (pool, receivers) = (PgPool::connect(&url).await?, Receivers::start()?);
        let name_server = UdpSocket::bind("127.0.0.1:0")?;
        let key = SigningKey::generate(SigningAlgorithm::Rs256)?;
        let roots = env::temp_dir().join(format!("postrider-drivers-{}.pem", std::process::id()));

        let mut settings = Settings::default();
        settings.database_url = Some(url.clone());
        settings.issuer = "https://idp.example".into();
        settings.signing_keys = vec![Key::text(key.to_pkcs8_pem()?)];
        settings.smtp_urls = vec![format!("smtps://{}", receivers.smtp)];
        settings.mail_from = Some("no-reply@idp.example".into());
        settings.seal_keys = vec![Key::text(LinkKey::generate()?.to_text())];
        settings.webhook_key = vec![Key::text(LinkKey::generate()?.to_text())];
        settings.networks.allow_network_for_tests_and_demos = vec!["127.0.0.1/32".parse()?];
        settings.name_server = Some(name_server.local_addr()?);
        settings.extra_roots = Some(roots.clone());
        fs::write(&roots, &receivers.certificate)?;
        let started = Postrider::builder(settings).start().await;
        fs::remove_file(roots)?;
        let post = started?;

        sqlx::query("create table users (id bigint primary key)").execute(&pool).await?;
        let endpoint = "insert into postrider.webhook_endpoints (id, owner, url, event_types)
                        values (gen_random_uuid(), 'acme', $1, '{*}')";
        sqlx::query(endpoint).bind(receivers.url("webhook")).execute(&pool).await?;
        Ok(Self { post, receivers, jwk: key.jwk(), url, pool, _name_server: name_server })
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
