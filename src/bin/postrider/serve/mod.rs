//! `postrider serve`: runs the subsystem and an HTTP server, until a signal comes or one of them ends.

mod admin;
mod api;
mod arguments;
mod connections;
mod custom_mail;
mod dev;
mod engine;
mod examine;
mod health;
mod http;
mod logins;
mod mail;
mod plan;
mod published_keys;
mod reload;
mod scim;
mod ssf;
mod ssf_management;
mod start;
mod starting;
mod stop;
mod webhooks;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

pub(super) use self::arguments::ServeArguments;
pub(super) use self::dev::{DevArguments, run as dev};
pub(super) use self::examine::examine;
use self::plan::Plan;
use self::reload::Hangups;
use self::start::{Running, start};
use super::arguments::Global;
use super::failure::{Exit, Failure};
use super::signals::Signals;

/// The reason why `serve` ends.
enum End {
    /// A signal came.
    Asked,
    /// The actors ended by themselves.
    Actors,
    /// The private PostgreSQL ended by itself.
    Database(postrider::local::postgres::Error),
    /// The HTTP server ended by itself.
    Http,
}

/// Serves until a signal comes, and then shuts down in order.
pub(super) async fn run(global: &Global, arguments: &ServeArguments, signals: &mut Signals) -> Result<(), Failure> {
    raise_limit_of_open_files();
    let plan = Plan::new(arguments)?;
    let mut hangups = Hangups::install()?;
    let mut running = tokio::select! {
        running = start(global, arguments, plan) => running?,
        () = signals.next() => return Err(Failure::interrupted()),
    };
    running.announce();
    let end = loop {
        tokio::select! {
            end = wait(&running, signals) => break end,
            () = hangups.next() => {}
        }
        running.reload(global, arguments).await;
    };
    finish(running, end, signals).await
}

async fn finish(running: Running, end: End, signals: &mut Signals) -> Result<(), Failure> {
    let ended = Failure::new(Exit::Failed, "postrider stopped unexpectedly");
    match end {
        End::Asked => running.drain(signals).await,
        End::Actors => Err(ended.because(&Unexpected("the actors stopped; the log says why"))),
        End::Http => Err(ended.because(&Unexpected("the HTTP server stopped"))),
        End::Database(error) => Err(ended.because(&error)),
    }
}

/// The usual soft limit of 1,024 is for programs that use `select`. If it stays, the channels take fewer slots and say so.
fn raise_limit_of_open_files() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
}

/// The cause of an end without a signal.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Unexpected(&'static str);

async fn wait(running: &Running, signals: &mut Signals) -> End {
    let database = async {
        match &running.ground.database.server {
            Some(server) => server.ended().await,
            None => std::future::pending().await,
        }
    };
    tokio::select! {
        () = signals.next() => End::Asked,
        () = running.service.subsystem.ended() => End::Actors,
        error = database => End::Database(error),
        () = running.service.server.ended() => End::Http,
    }
}
