//! A host with rustls on ring, jsonwebtoken on `rust_crypto`, `bigint` users and an RSA key. It signs users up through each
//! driver, delivers their messages to servers of its own, and prints the table of drivers and rules.

mod drivers;
mod examples;
mod frameworks;
mod host;
mod receivers;
mod rules;

use std::time::Duration;

use self::drivers::{
    Driver, with_diesel, with_diesel_async, with_sea_orm, with_sqlx08, with_sqlx09, with_tokio_postgres,
};
use self::host::Host;

type Any<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

const DEADLINE: Duration = Duration::from_secs(60);

#[tokio::main]
async fn main() -> Any<()> {
    #[expect(deprecated, reason = "hosts still use ring")]
    rustls::crypto::ring::default_provider().install_default().expect("no provider is installed yet");
    let host = Host::start().await?;
    the_host_keeps_its_own_cryptography()?;
    println!(
        "| driver | a commit sends | a rollback sends nothing | a refusal records nothing | no pool | 50 on 2 connections |"
    );
    println!("| --- | --- | --- | --- | --- | --- |");
    let failures = [
        row::<with_sqlx09::Connections>(&host).await?,
        row::<with_sqlx08::Connections>(&host).await?,
        row::<with_tokio_postgres::Connections>(&host).await?,
        row::<with_diesel::Connections>(&host).await?,
        row::<with_diesel_async::Connections>(&host).await?,
        row::<with_sea_orm::Connections>(&host).await?,
    ];
    frameworks::serve_health(&host.post).await?;
    frameworks::send_with_lettre(&host).await?;
    println!("actix and Rocket serve the health answers, and a message from lettre arrives");
    host.post.shut_down().await;
    match failures.iter().sum() {
        0_usize => Ok(()),
        count => Err(format!("{count} checks failed").into()),
    }
}

/// Both libraries panic here if they cannot tell which backend to use.
fn the_host_keeps_its_own_cryptography() -> Any<()> {
    #[expect(deprecated, reason = "hosts still ask for the default provider")]
    drop(rustls::ClientConfig::builder().with_root_certificates(rustls::RootCertStore::empty()).with_no_client_auth());
    let key = jsonwebtoken::EncodingKey::from_secret(&[7; 32])?;
    jsonwebtoken::encode(&Default::default(), &serde_json::json!({ "sub": "7" }), &key)?;
    Ok(())
}

/// Prints a driver's row, and returns the number of its failures.
async fn row<D: Driver>(host: &Host) -> Any<usize> {
    let driver = D::connect(&host.url_for_two_connections(D::NAME).await?).await?;
    let cells = [
        cell(rules::a_commit_sends(host, &driver)).await,
        cell(rules::a_rollback_sends_nothing(host, &driver)).await,
        cell(rules::a_refusal_records_nothing_and_keeps_the_rest(host, &driver)).await,
        // Each function in the manual takes a transaction or a connection, so there is nothing to run.
        "by type".to_owned(),
        cell(rules::fifty_transactions_finish_on_two_connections(host, &driver)).await,
    ];
    println!("| {} | {} |", D::NAME, cells.join(" | "));
    Ok(cells.iter().filter(|cell| cell.starts_with("FAILED")).count())
}

async fn cell(rule: impl Future<Output = Any<()>>) -> String {
    match tokio::time::timeout(DEADLINE, rule).await {
        Ok(Ok(())) => "ok".to_owned(),
        Ok(Err(error)) => format!("FAILED: {error}"),
        Err(_) => format!("FAILED: not done after {DEADLINE:?}"),
    }
}
