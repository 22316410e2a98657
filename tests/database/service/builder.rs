//! The errors of a start, and its effects on the process.

use std::time::Duration;

use postrider::service::Builder;
use postrider::{Key, Postrider, Settings};
use postrider_actors::ChildId;
use tokio::net::TcpListener;
use tokio::process::Command;

use super::{no_channel, secret, with_own_channel};
use support::eventually;
use support::outbound::Captured;
use support::program::{Serve, TIMEOUT, run_command};
use support::relay::{Line, Relay};

/// Runs the calling test again in a process of its own, with `variables`. Returns true in that process.
pub(super) async fn is_alone_with(variables: &[(&str, &str)]) -> bool {
    if std::env::var_os("TEST_IS_ALONE").is_some() {
        return true;
    }
    let mut again = Command::new(std::env::current_exe().unwrap());
    again.args(["--exact", std::thread::current().name().unwrap()]).kill_on_drop(true);
    again.env("TEST_IS_ALONE", "1").envs(variables.iter().copied());
    assert!(run_command(again).await.ok().contains("1 passed"));
    false
}

#[tokio::test]
async fn errors_name_the_field_and_hide_secrets() {
    type Mistake = fn(&mut Settings, &str);
    let mistakes: [(&str, Mistake); 7] = [
        ("Settings.smtp_urls", |_, _| {}),
        ("Settings.smtp_urls", |settings, secret| {
            settings.mail_from = Some("no-reply@idp.example".into());
            settings.smtp_urls = vec![format!("imap://ada:{secret}@relay.example")];
        }),
        ("Settings.issuer", |settings, secret| settings.issuer = format!("https://ada:{secret}@idp.example")),
        ("Settings.webhook_key", |settings, secret| settings.webhook_key = vec![Key::text(format!("{secret}!"))]),
        ("Settings.webhook_key", |settings, secret| settings.webhook_key = vec![Key::file(secret)]),
        ("Settings.lease", |settings, _| (settings.scim, settings.lease) = (true, Duration::from_secs(1))),
        ("Settings.database_url", |settings, secret| {
            (settings.scim, settings.database_url) = (true, Some(format!("mysql://ada:{secret}@db.example")));
        }),
    ];
    for (field, mistake) in mistakes {
        let ((mut settings, _dns), secret) = (no_channel().await, secret());
        mistake(&mut settings, secret.trim());
        let failure = Postrider::builder(settings.clone()).start().await.unwrap_err();
        let told = format!("{failure} {failure:?} {settings:?}");
        assert!(told.contains(field), "{field}: {told}");
        assert!([secret.trim(), "--", "POSTRIDER_"].iter().all(|word| !told.contains(word)), "{told}");
    }
}

#[tokio::test]
async fn errors_name_the_variable_and_hide_secrets() {
    for variable in ["POSTRIDER_ISSUER", "POSTRIDER_LEASE"] {
        if is_alone_with(&[(variable, "https://ada:s3cret@idp.example"), ("WRONG", variable)]).await {
            let told = async { Postrider::from_env()?.start().await }.await.unwrap_err().to_string();
            assert!(told.contains(&std::env::var("WRONG").unwrap()), "{told}");
            assert!(["s3cret", "--", "Settings"].iter().all(|word| !told.contains(word)), "{told}");
        }
    }
}

#[tokio::test]
async fn errors_name_the_pool_that_stands_in_place_of_the_url() {
    let (database, (mut settings, _dns)) = (support::database().await, no_channel().await);
    settings.scim = true;
    let missing = sqlx::PgPool::connect_lazy_with(database.options().database("missing"));
    let told = Postrider::builder(settings).database_of(&missing).start().await.unwrap_err().to_string();
    assert!(told.contains("check the pool of `database_of`") && !told.contains("database_url"), "{told}");
}

/// Starts with a database `server` that hangs up, and returns the log once it says that the start waits.
async fn log_of_waiting_start(builder: Builder, server: &TcpListener) -> String {
    let log = Captured::default();
    let _capturing = log.everything_of_ours();
    let hanging_up = async {
        while !log.text().contains("waiting for the database") {
            drop(server.accept().await.unwrap());
        }
    };
    tokio::select! {
        started = builder.start() => panic!("the start did not wait: {:?}", started.err()),
        logged = tokio::time::timeout(TIMEOUT, hanging_up) => logged.unwrap(),
    }
    log.text()
}

#[tokio::test]
async fn the_wait_for_the_database_is_logged_with_the_names_that_the_host_can_set() {
    let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("postgresql://app@{}/app", server.local_addr().unwrap());
    let (mut settings, _dns) = no_channel().await;
    settings.scim = true;
    settings.database_timeout = Duration::from_secs(3600);

    let pool = sqlx::PgPool::connect_lazy(&url).unwrap();
    let log = log_of_waiting_start(Postrider::builder(settings.clone()).database_of(&pool), &server).await;
    assert!(log.contains("check the pool of `database_of`") && !log.contains("--database"), "{log}");

    settings.database_url = Some(url);
    let log = log_of_waiting_start(Postrider::builder(settings), &server).await;
    assert!(log.contains("check Settings.database_url") && !log.contains("--database"), "{log}");
}

#[tokio::test]
async fn no_recorder_and_no_logger_is_installed_unasked() {
    if is_alone_with(&[]).await {
        let (database, (settings, _dns)) = (support::database().await, no_channel().await);
        with_own_channel(&settings, &database).start().await.unwrap().shut_down().await;
        assert!(!tracing::dispatcher::has_been_set());
        assert!(metrics::set_global_recorder(metrics::NoopRecorder).is_ok());
        let failure = with_own_channel(&settings, &database).install_metrics().start().await.unwrap_err();
        assert!(failure.to_string().contains("leave out `install_metrics`"), "{failure}");
    }
}

#[tokio::test]
async fn metrics_are_served_on_request() {
    if is_alone_with(&[]).await {
        let (database, (settings, _dns)) = (support::database().await, no_channel().await);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let post = with_own_channel(&settings, &database).listener(listener).install_metrics().start().await.unwrap();
        let (_, _, metrics) = Serve::get_from(&post.address().unwrap().to_string(), "/metrics").await.unwrap();
        assert!(metrics.contains("postrider_channel_max_age_seconds{channel=\"laws\"}"), "{metrics}");
        post.shut_down().await;
    }
}

#[tokio::test]
async fn a_failed_start_has_freed_its_port_when_it_returns() {
    let (database, (mut settings, _dns)) = (support::empty_database().await, no_channel().await);
    settings.migrate = false;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let failure = with_own_channel(&settings, &database).listener(listener).start().await.unwrap_err();
    std::net::TcpListener::bind(address).unwrap();
    assert!(failure.to_string().contains("Settings.migrate") && !failure.is_unreachable(), "{failure}");
}

#[tokio::test]
async fn a_spawned_task_can_start_reload_and_shut_down() {
    let (database, (settings, _dns)) = (support::database().await, no_channel().await);
    let builder = with_own_channel(&settings, &database);
    let task = tokio::spawn(async move {
        let post = builder.start().await.unwrap();
        post.reload(settings.clone()).await.unwrap();
        tokio::select! {
            biased;
            failure = post.failed() => panic!("{failure}"),
            _ = post.shut_down() => {}
        }
        post.shut_down().await;
        post.reload(settings).await.unwrap_err()
    });
    assert!(task.await.unwrap().to_string().contains("has been shut down"));
}

#[tokio::test]
async fn a_shutdown_ends_a_reload_that_waits_for_the_database() {
    let (database, (mut settings, _dns)) = (support::database().await, no_channel().await);
    (settings.scim, settings.database_url) = (true, Some(database.url()));
    let post = Postrider::builder(settings.clone()).start().await.unwrap();
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    settings.database_url = Some(format!("postgresql://app@{}/app", silent.local_addr().unwrap()));
    settings.database_timeout = Duration::from_secs(3600);
    let ending = async {
        let _unanswered = silent.accept().await.unwrap();
        post.shut_down().await;
    };
    let both = tokio::time::timeout(TIMEOUT, async { tokio::join!(post.reload(settings), ending) });
    assert!(both.await.unwrap().0.unwrap_err().to_string().contains("has been shut down"));
}

#[tokio::test]
async fn only_the_end_of_the_current_actors_is_a_failure() {
    let (database, (settings, _dns)) = (support::database().await, no_channel().await);
    let post = with_own_channel(&settings, &database).start().await.unwrap();
    let (mut failed, first) = (std::pin::pin!(post.failed()), post.subsystem());
    let replacing = async {
        post.reload(settings).await.unwrap();
        first.ended().await;
    };
    tokio::select! {
        biased;
        failure = &mut failed => panic!("{failure}"),
        replaced = tokio::time::timeout(TIMEOUT, replacing) => replaced.unwrap(),
    }
    post.subsystem().kill(&ChildId::Supervisor);
    assert!(tokio::time::timeout(TIMEOUT, failed).await.unwrap().to_string().contains("the actors stopped"));
    post.shut_down().await;
}

/// The start waits for the lock of migrations, and the network swallows the end of its session.
#[tokio::test]
async fn a_start_fails_if_its_migration_loses_its_session_in_silence() {
    let (database, (mut settings, _dns)) = (support::empty_database().await, no_channel().await);
    let (relay, mut other) = (Relay::start(&database.options()).await, database.connect().await);
    let lock = sqlx::query("select pg_advisory_lock($1)").bind(i64::from_be_bytes(*b"postride"));
    lock.execute(&mut other).await.unwrap();
    (settings.scim, settings.database_url) = (true, Some(relay.url()));
    let losing = async {
        let waiting = "select pid from pg_stat_activity
                        where datname = current_database() and query ~ '^select pg_catalog.pg_try_advisory_lock'";
        let mut backend: Option<i32> = None;
        eventually(TIMEOUT, "the migration waits", async || {
            backend = sqlx::query_scalar(waiting).fetch_optional(database.pool()).await.unwrap();
            backend.is_some()
        })
        .await;
        relay.set(Line::Swallows);
        sqlx::query("select pg_terminate_backend($1, 60000)").bind(backend).execute(&mut other).await.unwrap();
        relay.set(Line::Passes);
    };
    let both = tokio::time::timeout(TIMEOUT, async { tokio::join!(Postrider::builder(settings).start(), losing) });
    let failure = both.await.expect("the start still waits").0.unwrap_err();
    assert!(failure.is_unreachable(), "{failure}");
}
