//! Starts `serve` in this order: address, database, metrics, actors, HTTP.

use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::sync::Arc;
use std::time::Duration;

use metrics_exporter_prometheus::PrometheusHandle;
use postrider::channels::mail::unsubscribe::Unsubscribe;
use postrider::host::subsystem::{SetupError, Subsystem};
use postrider::identity::ReferenceDirectory;
use postrider::keys::signing::SigningKeys;
use postrider::queue::{self, SchemaError, has_identity_schema};
use sqlx::Connection;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::arguments::ServeArguments;
use super::http::{Pages, Server};
use super::plan::Plan;
use super::starting::Starting;
use super::{engine, examine, health::Readiness};
use crate::arguments::Global;
use crate::commands::migrate::migrate;
use crate::connection::{
    ANSWER_TIMEOUT, NoAnswer, Patience, connect, no_identity_schema, pooler_failure, schema_failure,
};
use crate::database::{Database, check_table_privileges};
use crate::doctor;
use crate::failure::{Exit, Failure};
use crate::tell::tell;

/// The size of each of two pools: one for unsubscribing, one for fetching security events. Few connections suffice,
/// because each request is short.
const PAGES_CONNECTIONS: u32 = 2;

/// The parts of a running `serve`.
pub(super) struct Running {
    pub(super) service: Service,
    /// Services with earlier settings, which finish their attempts.
    pub(super) retired: JoinSet<()>,
    pub(super) ground: Ground,
}

/// The parts that stay as they are when settings are read again.
pub(super) struct Ground {
    pub(super) database: Database,
    listener: TcpListener,
    listen: SocketAddr,
    metrics: PrometheusHandle,
    timeout: Duration,
}

/// The parts that depend on keys, secrets and settings.
pub(super) struct Service {
    pub(super) subsystem: Subsystem,
    pub(super) server: Server,
    pub(super) readiness: Readiness,
    keys: Option<SigningKeys>,
    channels: Vec<String>,
    mail: String,
    has_admin_page: bool,
    sends: bool,
}

pub(super) async fn start(global: &Global, arguments: &ServeArguments, plan: Plan) -> Result<Running, Failure> {
    let (listener, listen) = bind(arguments.listen).await?;
    let starting = Starting::answer_on(&listener);
    let database = Database::existing_or_new(global).await?;
    if database.is_private() || arguments.migrate {
        migrate(&database, global, &arguments.schema).await?;
    }
    start_on(global, arguments, plan, (listener, listen), database, Some(starting)).await
}

/// The rest of the start, on a port that is bound and a database that is migrated.
pub(super) async fn start_on(
    global: &Global,
    arguments: &ServeArguments,
    plan: Plan,
    (listener, listen): (TcpListener, SocketAddr),
    database: Database,
    starting: Option<Starting>,
) -> Result<Running, Failure> {
    check(&database, global, arguments).await?;
    let metrics = super::http::install_metrics()?;
    let ground = Ground { database, listener, listen, metrics, timeout: global.database_timeout };
    let service = ground.launch(arguments, plan, starting).await?;
    Ok(Running { service, retired: JoinSet::new(), ground })
}

impl Ground {
    /// Starts the actors, and then an HTTP server beside the one that may still answer on the same port.
    pub(super) async fn launch(
        &self,
        arguments: &ServeArguments,
        plan: Plan,
        starting: Option<Starting>,
    ) -> Result<Service, Failure> {
        let Self { database, listener, metrics, timeout, .. } = self;
        let listener = shared(listener)?;
        let Plan { channels, config, keys, link_keys, ssf, admin, mail, inbox } = plan;
        let relays = arguments.mail.relays_alone(arguments)?;
        let api = super::api::router(arguments, &database.primary)?;
        let queue_timeout = config.engine.queue_timeout;
        let names = channels.policies().iter().map(|policy| policy.name.to_string()).collect();
        let spawn = Subsystem::spawn_following(&database.primary, channels, config, arguments.engine.keep_events);
        let spawned = tokio::time::timeout(*timeout, spawn).await;
        let subsystem =
            spawned.map_err(|_| no_answer(database, *timeout))?.map_err(|error| failure(database, &error))?;
        let readiness = Readiness::new(subsystem.clone());
        let pool = || queue::pool(&database.primary, queue_timeout, PAGES_CONNECTIONS);
        let unsubscribe = link_keys.map(|keys| Unsubscribe::new(Arc::new(ReferenceDirectory), keys, pool()));
        let ssf = ssf.map(|ssf| ssf.router(pool())).transpose()?;
        let admin = admin.map(|access| access.router(arguments, &database.primary, subsystem.clone())).transpose()?;
        let has_admin_page = admin.is_some();
        let jwks = keys.as_ref().map_or_else(|| "{\"keys\":[]}".to_owned(), |keys| keys.jwks().to_string());
        let pages = Pages { jwks, metrics: metrics.clone(), unsubscribe, ssf, inbox, admin, api };
        if let Some(starting) = starting {
            starting.end().await;
        }
        let server = Server::start(listener, pages, readiness.clone());
        tokio::spawn(examine::watch_relays(relays, arguments.extra_roots.is_some()));
        let sends = arguments.policies.sends();
        Ok(Service { subsystem, server, readiness, keys, channels: names, mail, has_admin_page, sends })
    }
}

/// Another handle on the same port.
fn shared(listener: &TcpListener) -> Result<TcpListener, Failure> {
    let shared = listener.as_fd().try_clone_to_owned().map(std::net::TcpListener::from);
    shared
        .and_then(TcpListener::from_std)
        .map_err(|error| Failure::new(Exit::Failed, "cannot share the port").because(&error))
}

pub(super) async fn bind(address: SocketAddr) -> Result<(TcpListener, SocketAddr), Failure> {
    let bound = async {
        let listener = TcpListener::bind(address).await?;
        let listen = listener.local_addr()?;
        Ok((listener, listen))
    };
    bound.await.map_err(|error: std::io::Error| {
        let failure = Failure::new(Exit::Failed, format!("cannot listen on --listen (POSTRIDER_LISTEN) {address}"));
        let failure = failure.because(&error);
        if error.kind() == std::io::ErrorKind::AddrInUse {
            return failure.advise("another process uses this port: stop it, or choose another port with --listen");
        }
        failure
    })
}

/// Checks that the database is reachable, new enough, migrated and open to this role, and that receivers' secrets can be
/// read. This happens before the subsystem starts, because these messages can name flags.
async fn check(database: &Database, global: &Global, arguments: &ServeArguments) -> Result<(), Failure> {
    let mut connection = connect(database, global, Patience::UntilTimeout).await?;
    let checked = async {
        check_table_privileges(&mut connection).await?;
        postrider::check_schema(&mut connection).await?;
        Ok::<_, SchemaError>(has_identity_schema(&mut connection).await?)
    };
    let checked =
        tokio::time::timeout(ANSWER_TIMEOUT, checked).await.map_err(|_| no_answer(database, ANSWER_TIMEOUT))?;
    let checked = match (checked, arguments.needs_identity()) {
        (Ok(false), Some(flag)) => Err(no_identity_schema(database, flag)),
        (Ok(_), _) => doctor::before_start(&mut connection, &arguments.secrets()).await,
        (Err(error), _) => Err(schema_failure(database, &error)),
    };
    // The checks are done, so an error while closing does not matter.
    let _ = connection.close().await;
    checked
}

fn no_answer(database: &Database, within: Duration) -> Failure {
    Failure::new(Exit::Unreachable, format!("the {} did not answer", database.shown())).because(&NoAnswer(within))
}

fn failure(database: &Database, error: &SetupError) -> Failure {
    match error {
        SetupError::Config(_) | SetupError::PoolTooSmall { .. } => engine::refused(error),
        SetupError::Schema(error) => schema_failure(database, error),
        SetupError::Unreachable(source) => {
            Failure::new(Exit::Unreachable, format!("cannot connect to the {}", database.shown())).because(source)
        }
        SetupError::Pooler(error) => pooler_failure(database, error),
        SetupError::NoSecondConnection(_) => Failure::of(Exit::Unreachable, error),
        SetupError::Start(_) => Failure::of(Exit::Failed, error),
    }
}

impl Running {
    /// Prints the database, the channels, the keys and the address.
    pub(super) fn announce(&self) {
        let Self { service, ground: Ground { database, listen, .. }, .. } = self;
        tell(format!("postrider {}", env!("CARGO_PKG_VERSION")));
        tell(format!("  {}", database.shown()));
        if let Some(command) = database.psql_command() {
            tell(format!("  private PostgreSQL; open it with: {command}"));
        }
        tell(format!("  channels: {}", service.channels.join(", ")));
        if !service.sends {
            tell("  nothing is sent, because --send is off: deliveries wait");
        }
        for (keys, key) in service.keys.iter().flat_map(|keys| keys.iter().map(move |key| (keys, key))) {
            let signs = keys.signer(key.algorithm()).is_some_and(|signer| signer.kid() == key.kid());
            let role = if signs { "signs" } else { "is only published" };
            tell(format!("  key {} {role} ({})", key.kid(), key.algorithm()));
        }
        if service.keys.is_some() {
            tell(
                "  clients find these keys only in the issuer's key set: `postrider doctor` checks that they are there",
            );
        }
        tell(format!("  {}", service.mail));
        tell(format!(
            "  listening on http://{}: {}/jwks.json, /metrics, /health/ready, /health/actors",
            listen,
            if service.has_admin_page { "/admin, " } else { "" }
        ));
        if !listen.ip().is_loopback() {
            tracing::warn!(
                address = %listen,
                "other machines can read metrics and health without a login; keep this port on a closed network"
            );
        }
    }
}
