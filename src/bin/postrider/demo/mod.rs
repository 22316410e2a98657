//! The demo: an identity provider sends logout tokens, mail and webhooks to local receivers. Some of them misbehave.
//!
//! The database, the actors, TLS and the signatures are real. Each part compares its results with the expected ones.

mod database;
mod live;
mod logout;
mod mail;
mod results;
mod webhooks;

use std::fmt::Display;
use std::io::{Write, stdout};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use postrider::internal::settings::{admin_page, set_admin_notice};
use postrider::local::ca::Ca;
use postrider::local::https::Receiver;
use postrider::outbound::AddressPolicy;
use postrider::primary::Primary;
use postrider::service::Builder;
use postrider::{Postrider, Settings};
use postrider_actors::{Backoff, ChildId};
use sqlx::PgConnection;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

pub(crate) use self::live::LiveDemo;
use self::logout::LogoutDemo;
use self::mail::MailDemo;
use self::webhooks::WebhookDemo;
use crate::database_guard::{DEMO_NAME_PREFIX, DatabaseGuard};
use crate::failure::{Exit, Failure};

/// Any error ends the demo.
type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

const FINISHED_DEMO_NOTICE: &str =
    "This page only shows a finished demo. For a running one, use `postrider demo --live`.";

/// A demo must not clean up, in case another program has left its history here.
const RETENTION: Duration = Duration::from_secs(3650 * 86_400);

const LOOPBACK: &str = "127.0.0.1";
/// Every destination is an address, so the demo also works on a machine without a name server.
const NO_NAME_SERVER: ([u8; 4], u16) = ([127, 0, 0, 1], 9);

const SEND_TIMEOUT: Duration = Duration::from_secs(5);
const BACKOFF: Backoff = Backoff { first: Duration::from_millis(500), cap: Duration::from_secs(2) };
/// How long the demo waits for one step. It then goes on, and the results show what is missing.
const STEP_TIMEOUT: Duration = Duration::from_secs(40);

/// Runs the demo in a migrated database, and describes on stdout what happens. Returns whether all results are the
/// expected ones.
pub(crate) async fn run(
    primary: &Primary,
    mut connection: PgConnection,
    mut guard: DatabaseGuard,
    stop: &CancellationToken,
) -> Result<bool> {
    let narrator = Narrator { started_at: Instant::now() };
    print(format_args!(
        "Postrider demo: an identity provider sends logout tokens, e-mail and webhooks.\n\
         Only for the demo, never in production:\n\
         \x20 - receivers may be on {LOOPBACK}, and keys and certificates are temporary;\n\
         \x20 - times are short: send timeout {SEND_TIMEOUT:?} (default 10s), backoff up to {:?} (1h).",
        BACKOFF.cap
    ));

    let ca = create_ca()?;
    let mut settings = base_settings(&ca);
    let logouts = LogoutDemo::new(&mut settings)?;
    let mail = MailDemo::new(&mut settings, &ca).await?;
    let webhooks = WebhookDemo::new(&mut settings)?;

    let post = start_afresh(Postrider::builder(settings).following(primary), &mut connection, &mut guard).await?;
    let run_id = Uuid::new_v4().simple().to_string()[..8].to_owned();
    let mut demo = DemoContext { connection, post, ca, narrator, receivers: Vec::new(), run_id };

    let scenarios = async {
        Result::Ok([logouts.run(&mut demo).await?, mail.run(&mut demo).await?, webhooks.run(&mut demo).await?])
    };
    let as_expected = tokio::select! {
        as_expected = scenarios => as_expected,
        failure = guard.wait_for_real_service() => Err(failure.into()),
        () = stop.cancelled() => Err(Failure::interrupted().into()),
    };

    demo.post.shut_down().await;
    let finished = database::finish(&mut demo.connection).await;
    let as_expected = as_expected?;
    finished?;
    Ok(!as_expected.contains(&false))
}

fn create_ca() -> Result<Ca> {
    Ok(Ca::try_new().map_err(|error| format!("cannot write a temporary file: {error}; check TMPDIR"))?)
}

/// Deletes what earlier demos left, and starts the actors. The guard marks the database first, because nothing but
/// those rows identifies an unmarked one as the demo's.
async fn start_afresh(builder: Builder, connection: &mut PgConnection, guard: &mut DatabaseGuard) -> Result<Postrider> {
    let is_in_own_folder = guard.is_in_own_folder();
    let start = async {
        let deleted = database::clean_up(connection, is_in_own_folder).await;
        let deleted = deleted
            .map_err(|error| Failure::new(Exit::Failed, "cannot delete an earlier demo's data").because(&*error))?;
        if deleted > 0 {
            print(format_args!("Deleted the deliveries of an earlier demo: {deleted}."));
        }
        builder.start().await
    };
    Ok(guard.start(start).await?)
}

/// The settings of a process that only shows the demo's deliveries.
pub(crate) fn admin_page_settings() -> Result<Settings> {
    let mut settings = Settings::default();
    settings.send = false;
    settings.migrate = false;
    admin_page::open(&mut settings);
    set_admin_notice(&mut settings, FINISHED_DEMO_NOTICE);
    settings.keep_succeeded = RETENTION;
    settings.keep_failed = RETENTION;
    settings.name_server = Some(NO_NAME_SERVER.into());
    LogoutDemo::new(&mut settings)?;
    WebhookDemo::new(&mut settings)?;
    Ok(settings)
}

/// The state that all parts share.
struct DemoContext {
    connection: PgConnection,
    post: Postrider,
    ca: Ca,
    narrator: Narrator,
    /// Those of finished parts. A pending delivery keeps its error only while its receiver runs.
    receivers: Vec<Receiver>,
    /// Keeps this run's names apart from those of earlier runs.
    run_id: String,
}

impl DemoContext {
    /// The name of a client, an account or a customer in the database.
    fn unique_name(&self, short: &str) -> String {
        format!("{DEMO_NAME_PREFIX}{}-{short}", self.run_id)
    }
}

impl Drop for DemoContext {
    /// After an error or a signal, the actors must end before the private PostgreSQL does.
    fn drop(&mut self) {
        self.post.subsystem().kill(&ChildId::Supervisor);
    }
}

/// Each part adds the settings of its channel.
fn base_settings(ca: &Ca) -> Settings {
    let mut settings = Settings::default();
    // The command has migrated, because the mark and the cleanup need the schema.
    settings.migrate = false;
    settings.keep_succeeded = RETENTION;
    settings.keep_failed = RETENTION;
    settings.send_timeout = SEND_TIMEOUT;
    (settings.backoff_first, settings.backoff_cap) = (BACKOFF.first, BACKOFF.cap);
    settings.networks.allow_network_for_tests_and_demos = vec![IpAddr::from([127, 0, 0, 1]).into()];
    settings.extra_roots = Some(ca.path().to_owned());
    settings.name_server = Some(NO_NAME_SERVER.into());
    settings
}

/// Allows this address, and no other that is not public.
fn policy_allowing(address: [u8; 4]) -> AddressPolicy {
    AddressPolicy::allowing_networks_for_tests_and_demos(vec![IpAddr::from(address).into()])
}

/// Polls until `find` returns a value, for at most [`STEP_TIMEOUT`].
async fn wait_for<T>(mut find: impl FnMut() -> Option<T>) -> Option<T> {
    let started_at = Instant::now();
    loop {
        let found = find();
        if found.is_some() || started_at.elapsed() > STEP_TIMEOUT {
            return found;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Prints events with the time since the start.
#[derive(Clone, Copy)]
struct Narrator {
    started_at: Instant,
}

impl Narrator {
    fn say(self, event: impl Display) {
        print(format_args!("{:5.1} s  {event}", self.started_at.elapsed().as_secs_f64()));
    }
}

pub(crate) fn print(line: impl Display) {
    let _ = writeln!(stdout(), "{line}"); // `head` may have stopped reading
}
