//! `postrider serve`: a host that only delivers. It adds signals and a private PostgreSQL to the library's service.

mod dev;
mod reload;
mod start;

use std::cell::Cell;
use std::process::exit;

use postrider::queue::Operator;
use postrider::service::Builder;
use postrider::{Postrider, Settings};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::signal::unix::SignalKind;

pub(super) use self::dev::{DevArguments, run as dev};
use self::reload::reload;
use self::start::{Start, unless_stopped};
use crate::arguments::Global;
use crate::database::Database;
use crate::failure::{Exit, Failure};
use crate::login::login_name;
use crate::signals::{Signals, listen};
use crate::tell::tell;

struct Running {
    post: Postrider,
    database: Database,
}

/// Serves until a signal comes, and then shuts down in order.
pub(super) async fn run(global: &Global, settings: &Settings, signals: &mut Signals) -> Result<(), Failure> {
    // From here on, SIGHUP no longer ends the process.
    let mut hangups = listen(SignalKind::hangup())?;
    let is_joining = Cell::new(false);
    let start = async {
        let prepared = builder(settings.clone()).prepare().await?;
        let database = Database::existing_or_new(global).await?;
        Ok(Running { post: prepared.start_on(&database, || is_joining.set(true)).await?, database })
    };
    let running = match unless_stopped(signals, &is_joining, Box::pin(start)).await? {
        Start::Done(running) => running,
        Start::MustDrain(running) => return running.drain(signals).await,
        Start::GivenUp => return Ok(()),
    };
    running.announce(settings);
    let reloading = async {
        loop {
            hangups.recv().await;
            reload(&running.post, global).await;
        }
    };
    tokio::select! {
        () = signals.next() => {}
        failure = running.failed() => return Err(failure),
        () = reloading => {}
    }
    running.drain(signals).await
}

/// Asks for everything that suits only a process of Postrider's own.
fn builder(settings: Settings) -> Builder {
    // The usual soft limit of 1,024 is for programs that use `select`. If it stays, the channels take fewer slots and say so.
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
    let operator = login_name().and_then(Operator::new).or_else(|| Operator::new("local operator"));
    Postrider::builder(settings).install_metrics().local_operator(operator)
}

impl Running {
    /// Prints the database, the channels, the keys and the address.
    fn announce(&self, settings: &Settings) {
        tell(format!("postrider {}", env!("CARGO_PKG_VERSION")));
        tell(format!("  {}", self.database.describe()));
        if let Some(command) = self.database.psql_command() {
            tell(format!("  private PostgreSQL; open it with: {command}"));
        }
        self.post.description().iter().for_each(|line| tell(format!("  {line}")));
        let Some(address) = self.post.address() else { return };
        let admin = if settings.admin_page { "/admin, " } else { "" };
        tell(format!("  listening on http://{address}: {admin}/jwks.json, /metrics, /health/ready, /health/actors"));
    }

    /// Waits until a part ends by itself.
    async fn failed(&self) -> Failure {
        let Some(server) = &self.database.server else { return self.post.failed().await };
        tokio::select! {
            failure = self.post.failed() => failure,
            error = server.ended() => Failure::stopped(&error),
        }
    }

    /// A second signal ends everything at once.
    async fn drain(self, signals: &mut Signals) -> Result<(), Failure> {
        tracing::info!("stopping in order; a second signal stops at once");
        let mut in_order = std::pin::pin!(async {
            self.post.shut_down().await;
            self.database.close().await
        });
        tokio::select! {
            done = &mut in_order => done,
            () = signals.next() => {
                tell("interrupted: attempts in progress are repeated when their leases expire");
                // Exit without running destructors, because they wait. The kernel tells a private PostgreSQL to end.
                exit(Exit::Interrupted as i32)
            }
        }
    }
}
