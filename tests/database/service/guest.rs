//! Postrider leaves no connections in a host's tests, and no statements in its log.

use log::LevelFilter;
use postrider::host::testing::all_mail_sent;
use postrider::{Mail, Postrider, Settings};
use postrider_actors::ChildId;
use sqlx::{ConnectOptions, PgPool};
use tracing::Level;

use super::{connections_close, with_relay};
use support::outbound::{Captured, capture_with};
use support::program::{Serve, TIMEOUT};
use support::{TestDatabase, eventually};

/// Starts Postrider, and has it open the connections of a channel, the listener and the API.
async fn in_use(mut settings: Settings) -> Postrider {
    let pool = PgPool::connect(settings.database_url.as_ref().unwrap()).await.unwrap();
    // With this parameter, a further connection watches the server.
    settings.database_url = settings.database_url.map(|url| url + "&target_session_attrs=read-write");
    settings.listen = Some("127.0.0.1:0".parse().unwrap());
    let post = Postrider::builder(settings).start().await.unwrap();
    post.send(&mut pool.acquire().await.unwrap(), Mail::new("Hello", "Hello.").to("ada@rcpt.example")).await.unwrap();
    all_mail_sent(&post.subsystem()).await.unwrap();
    Serve::get_from(&post.address().unwrap().to_string(), "/api/v1/deliveries").await.unwrap();
    eventually(TIMEOUT, "it listens", async || post.health().hears_other_processes).await;
    post
}

/// A server's worker threads keep the handle after the test, as those of actix do.
#[tokio::test]
async fn a_handle_that_outlives_its_runtime_keeps_no_connection() {
    let database = support::database().await;
    let (settings, _relay, _dns) = with_relay(&database).await;
    for mut runtime in [tokio::runtime::Builder::new_current_thread(), tokio::runtime::Builder::new_multi_thread()] {
        let settings = settings.clone();
        let test = move || runtime.enable_all().build().unwrap().block_on(in_use(settings));
        let post = tokio::task::spawn_blocking(test).await.unwrap();
        connections_close(&database).await;
        assert_eq!(post.health_answer("live", "").status, 503);
        post.shut_down().await;
    }
}

#[tokio::test]
async fn actors_that_end_without_a_shutdown_close_their_connections() {
    let database = support::database().await;
    let (settings, _relay, _dns) = with_relay(&database).await;
    let post = in_use(settings).await;
    post.subsystem().kill(&ChildId::Supervisor);
    connections_close(&database).await;
}

/// The log at `level` of a start, a mail and a shutdown, beside a pool that logs its own statements at INFO.
async fn log_at(level: Level, database: &TestDatabase) -> String {
    let (settings, _relay, _dns) = with_relay(database).await;
    let options = database.options().log_slow_statements(LevelFilter::Off, TIMEOUT);
    let pool = PgPool::connect_lazy_with(options.log_statements(LevelFilter::Info));
    let log = Captured::default();
    let _capturing = capture_with(tracing_subscriber::fmt().with_max_level(level).with_writer(log.clone()).finish());
    let post = Postrider::builder(settings).database_of(&pool).start().await.unwrap();
    let mut quiet = database.options().disable_statement_logging().connect().await.unwrap();
    post.send(&mut quiet, Mail::new("Hello", "Hello.").to("ada@rcpt.example")).await.unwrap();
    all_mail_sent(&post.subsystem()).await.unwrap();
    post.shut_down().await;
    log.text()
}

#[tokio::test]
async fn statements_reach_the_hosts_log_only_at_trace() {
    let database = support::database().await;
    let log = log_at(Level::DEBUG, &database).await;
    assert!(!log.contains("sqlx::query"), "{log}");
    assert!(log_at(Level::TRACE, &database).await.contains("postrider.deliveries"));
}
