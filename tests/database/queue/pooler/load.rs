//! Other clients of a database, as busy as they can be.

use std::time::Duration;

use sqlx::ConnectOptions;
use sqlx::postgres::PgConnectOptions;
use tokio::task::JoinSet;

use support::bouncer::Mode;
use support::sql::execute;

/// The clients run until this is dropped.
pub struct Load(#[expect(dead_code, reason = "dropped")] JoinSet<()>);

/// Runs statements, and transactions if `mode` allows them. Some clients pause in between.
pub fn load(options: &PgConnectOptions, mode: Mode, clients: u64) -> Load {
    let mut tasks = JoinSet::new();
    for client in 0..clients {
        let options = options.clone().extra_float_digits(None);
        tasks.spawn(async move {
            let mut connection = options.connect().await.unwrap();
            loop {
                execute(&mut connection, "select pg_sleep(random() * 0.002)").await;
                if mode != Mode::Statement {
                    execute(&mut connection, "begin").await;
                    execute(&mut connection, "select pg_sleep(random() * 0.002)").await;
                    execute(&mut connection, "commit").await;
                }
                tokio::time::sleep(Duration::from_millis(client % 3)).await;
            }
        });
    }
    Load(tasks)
}
