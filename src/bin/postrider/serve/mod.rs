//! `postrider serve`: a host that only delivers. It adds signals and a private PostgreSQL to the library's service.

mod dev;
mod reload;
mod start;

use std::cell::Cell;
use std::net::SocketAddr;
use std::process::exit;

use postrider::internal::database::migrate;
use postrider::internal::settings::{admin_notice, admin_page};
use postrider::queue::Operator;
use postrider::service::Builder;
use postrider::{Postrider, Settings};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::signal::unix::SignalKind;

pub(super) use self::dev::{DevArguments, run as dev};
use self::reload::reload;
use self::start::{StartResult, start_unless_interrupted};
use crate::arguments::GlobalArguments;
use crate::database::CommandDatabase;
use crate::database_guard::{DatabaseGuard, GuardedCommand};
use crate::failure::{Exit, Failure};
use crate::login::login_name;
use crate::public_listen::{PublicListenArguments, describe_public_routes};
use crate::serve_client::connectable_address;
use crate::signals::{ShutdownSignals, listen};
use crate::stderr::print_stderr;

struct RunningService {
    post: Postrider,
    database: CommandDatabase,
    public_address: Option<SocketAddr>,
}

/// Serves until a signal comes, and then shuts down in order. `guarded` is `None` for a real service.
pub(super) async fn run(
    global: &GlobalArguments,
    settings: &Settings,
    public: &PublicListenArguments,
    guarded: Option<GuardedCommand>,
    signals: &mut ShutdownSignals,
) -> Result<(), Failure> {
    // From here on, SIGHUP no longer ends the process.
    let mut hangups = listen(SignalKind::hangup())?;

    // Set once this process may be registered as a replica. From then on, a signal lets the start finish and drains.
    let is_joining = Cell::new(false);
    let start = async {
        let public_address = public.address(settings)?;
        let mut prepared = standalone_builder(settings.clone()).prepare().await?;
        let public_address = match public_address {
            Some(address) => Some(prepared.listen_in_public(address).await?),
            None => None,
        };

        let database = CommandDatabase::open_or_create(global).await?;
        let starting = prepared.start_on(&database, || is_joining.set(true));
        let post = match guarded {
            Some(command) => {
                let mut guard = DatabaseGuard::acquire(&database, command).await?;
                let without_identity = false;
                migrate(&database, without_identity).await?;
                guard.start(starting).await?
            }
            None => starting.await?,
        };
        Ok(RunningService { post, database, public_address })
    };

    let running = match start_unless_interrupted(signals, &is_joining, Box::pin(start)).await? {
        StartResult::Done(running) => running,
        StartResult::MustDrain(running) => return running.drain(signals).await,
        StartResult::Aborted => return Ok(()),
    };
    running.print_banner(settings);

    let reloading = async {
        loop {
            hangups.recv().await;
            reload(&running.post, global, public).await;
        }
    };
    tokio::select! {
        () = signals.next() => {}
        failure = running.wait_for_failure() => return Err(failure),
        () = reloading => {}
    }
    running.drain(signals).await
}

/// Asks for everything that suits only a process of Postrider's own.
fn standalone_builder(settings: Settings) -> Builder {
    // The usual soft limit of 1,024 is for programs that use `select`. If it stays, the channels take fewer slots and
    // say so.
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
    Postrider::builder(settings).install_metrics().local_operator(local_operator())
}

/// The author of actions on an open admin page.
fn local_operator() -> Option<Operator> {
    login_name().and_then(Operator::new).or_else(|| Operator::new("local operator"))
}

impl RunningService {
    /// Prints the database, the channels, the keys and the address.
    fn print_banner(&self, settings: &Settings) {
        print_stderr(format!("postrider {}", env!("CARGO_PKG_VERSION")));
        print_stderr(format!("  {}", self.database.describe()));
        if let Some(command) = self.database.psql_command() {
            print_stderr(format!("  private PostgreSQL; open it with: {command}"));
        }
        // A command with a notice has chosen the settings itself, so their description would name flags that it lacks.
        let description = admin_notice(settings).map_or_else(|| self.post.description(), |notice| vec![notice]);
        description.iter().for_each(|line| print_stderr(format!("  {line}")));
        if let Some(address) = self.public_address {
            print_stderr(format!("  public port on http://{address}: {}", describe_public_routes(settings)));
        }
        let Some(address) = self.post.address() else { return };
        let admin = if settings.admin_page { "/admin, " } else { "" };
        print_stderr(format!(
            "  listening on http://{address}: {admin}/jwks.json, /metrics, /health/ready, /health/actors"
        ));
        // No link is printed, because even a terminal may be a container's log.
        if admin_page::needs_link(settings) {
            let address = connectable_address(address);
            print_stderr(format!("  for a link to the admin page, run `postrider admin-link --listen {address}`"));
        }
    }

    /// Waits until a part ends by itself.
    async fn wait_for_failure(&self) -> Failure {
        let Some(server) = &self.database.server else { return self.post.failed().await };
        tokio::select! {
            failure = self.post.failed() => failure,
            error = server.ended() => Failure::stopped(&error),
        }
    }

    /// A second signal ends everything at once.
    async fn drain(self, signals: &mut ShutdownSignals) -> Result<(), Failure> {
        tracing::info!("stopping in order; a second signal stops at once");
        let mut graceful_shutdown = std::pin::pin!(async {
            self.post.shut_down().await;
            self.database.close().await
        });
        tokio::select! {
            done = &mut graceful_shutdown => done,
            () = signals.next() => {
                print_stderr("interrupted: attempts in progress are repeated when their leases expire");
                // Exit without running destructors, because they wait. The kernel tells a private PostgreSQL to end.
                exit(Exit::Interrupted as i32)
            }
        }
    }
}
