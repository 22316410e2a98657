//! `postrider dev`: `serve` with keys of its own, a mailbox as its relay and an inbox in the browser. It sends nothing
//! off this machine.

mod address;
mod entry;
mod failures;
mod folder;
mod inbox;
mod pages;
mod settings;

use std::cell::Cell;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use clap::Args;
use clap::builder::BoolishValueParser;
use postrider::internal::bind;
use postrider::internal::database::migrate;
use postrider::local::mailbox::Mailbox;
use postrider::queue;
use tokio::task::JoinSet;

use self::failures::FailureObserver;
use self::folder::DevFolder;
use self::inbox::Inbox;
use super::start::{StartResult, start_unless_interrupted};
use super::{RunningService, standalone_builder};
use crate::arguments::{GlobalArguments, addresses};
use crate::database::CommandDatabase;
use crate::database_guard::{DatabaseGuard, GuardedCommand};
use crate::failure::Failure;
use crate::or_fail::OrFail;
use crate::serve_client::connectable_address;
use crate::shell::shell_quote;
use crate::signals::ShutdownSignals;
use crate::stderr::print_stderr;

/// The longest wait for the recipient and the type of a delivery that failed.
const TOPIC_QUERY_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Args)]
pub(crate) struct DevArguments {
    /// The folder for keys, settings and the private PostgreSQL. It is kept across runs, and git ignores it.
    #[arg(long, value_name = "DIR", default_value = ".postrider")]
    folder: PathBuf,

    /// The address of the inbox and the admin page, on this machine.
    #[arg(long, env = "POSTRIDER_LISTEN", value_name = "ADDR:PORT", default_value = "127.0.0.1:8642",
          value_parser = addresses::parse_listen_address)]
    listen: SocketAddr,

    /// Let --listen be 0.0.0.0, and let other containers read the inbox. There is no authentication, so publish the
    /// port only on 127.0.0.1.
    #[arg(long, env = "POSTRIDER_IN_CONTAINER", value_parser = BoolishValueParser::new())]
    in_container: bool,

    /// The file with a seal key of your application, besides the one in the folder. POSTRIDER_SEAL_KEY may hold the key
    /// itself.
    #[arg(long = "seal-key", value_name = "FILE")]
    seal_keys: Vec<PathBuf>,

    /// The issuer of your ID tokens, which may be http://localhost. Default: the address of the inbox.
    #[arg(long, env = "POSTRIDER_ISSUER", value_name = "URL")]
    issuer: Option<String>,

    /// A private key of your issuer, as for `serve`. Default: keys in the folder, published at /jwks.json.
    #[arg(long = "signing-key", value_name = "FILE")]
    issuer_keys: Vec<PathBuf>,

    /// The sender of e-mail that names none. E-mail may be from any domain.
    #[arg(long, env = "POSTRIDER_MAIL_FROM", value_name = "ADDRESS", default_value = "no-reply@example.com")]
    mail_from: String,

    /// The name of your service in e-mails from templates.
    #[arg(long, env = "POSTRIDER_SERVICE_NAME", value_name = "NAME", default_value = "Example")]
    service_name: String,

    /// The base URL of the pages that e-mails link to. Default: the issuer.
    #[arg(long, env = "POSTRIDER_PAGES", value_name = "URL")]
    pages: Option<String>,

    /// A folder with your own templates, as for `serve`. It is read at the start.
    #[arg(long, env = "POSTRIDER_MAIL_TEMPLATES", value_name = "DIR")]
    mail_templates: Option<PathBuf>,

    /// The maximum age of a channel's deliveries, such as email=8d, as for `serve`.
    #[arg(long, env = "POSTRIDER_MAX_AGE", value_name = "CHANNEL=TIME", value_delimiter = ',')]
    max_age: Vec<String>,

    /// Use the database although a real service has delivered from it, as in a copy of production.
    #[arg(long)]
    take_over: bool,
}

/// The parts of a running `dev` besides those of `serve`.
struct DevResources {
    guard: DatabaseGuard,
    _mail_catcher: JoinSet<()>,
}

/// Serves until a signal comes, or until a real service starts on the same database.
pub(crate) async fn run(
    global: &GlobalArguments,
    arguments: &DevArguments,
    signals: &mut ShutdownSignals,
) -> Result<(), Failure> {
    let is_joining = Cell::new(false);
    let starting = Box::pin(start(global, arguments, &is_joining));
    let (running, mut resources) = match start_unless_interrupted(signals, &is_joining, starting).await? {
        StartResult::Done(started) => started,
        StartResult::MustDrain((running, _resources)) => return running.drain(signals).await,
        StartResult::Aborted => return Ok(()),
    };
    let end = tokio::select! {
        () = signals.next() => Ok(()),
        failure = running.wait_for_failure() => return Err(failure),
        failure = resources.guard.wait_for_real_service() => Err(failure),
    };
    running.drain(signals).await.and(end)
}

/// Starts the mailbox, the inbox and the service. Sets `is_joining` once this process may be registered as a replica.
async fn start(
    global: &GlobalArguments,
    dev: &DevArguments,
    is_joining: &Cell<bool>,
) -> Result<(RunningService, DevResources), Failure> {
    address::check_listen_address(dev.listen, dev.in_container)?;
    let (listener, bound) = bind(dev.listen).await?;
    let listen = connectable_address(bound);

    let folder = DevFolder::open(&dev.folder)?;
    let tls = None;
    let mailbox = Mailbox::start(tls).await;
    let mailbox = mailbox.or_fail("cannot start the mailbox")?;
    let settings = settings::build_serve_settings(dev, &folder, listen, mailbox.address());
    let issuer = settings.issuer.clone();

    let inbox = Arc::new(Inbox::default());
    let commands = example_commands(&folder, listen);
    let pages = pages::router(Arc::clone(&inbox), &commands, dev.in_container);
    let pool = Arc::new(OnceLock::new());
    let failures = FailureObserver { inbox: Arc::clone(&inbox), pool: Arc::clone(&pool) };
    let prepared = standalone_builder(settings).listener(listener).pages(pages).observer(failures).prepare().await?;
    let mut mail_catcher = JoinSet::new();
    mail_catcher.spawn(inbox.catch_mail(mailbox));

    let global = folder.apply_database_defaults(global);
    let database = CommandDatabase::open_or_create(&global).await?;
    let mut guard = DatabaseGuard::acquire(&database, GuardedCommand::Dev { take_over: dev.take_over }).await?;
    let without_identity = false;
    migrate(&database, without_identity).await?;

    folder.write_settings(&global, database.private_url().as_deref(), listen)?;
    let url = database.private_url().or_else(|| global.database_url.clone()).unwrap_or_default();
    let seal_key = folder.write_env_file(&url)?;

    let pool_size = 1;
    pool.get_or_init(|| queue::pool(&database.primary, TOPIC_QUERY_TIMEOUT, pool_size));
    let post = guard.start(prepared.start_on(&database, || is_joining.set(true))).await?;
    let running = RunningService { post, database, public_address: None };

    let seal_key = dev.seal_keys.is_empty().then_some(seal_key.as_str());
    print_banner(&running.database, &folder, &issuer, bound, seal_key, &commands);
    Ok((running, DevResources { guard, _mail_catcher: mail_catcher }))
}

/// Commands that put an e-mail and a webhook into the inbox.
fn example_commands(folder: &DevFolder, listen: SocketAddr) -> [String; 3] {
    let url = shell_quote(&format!("http://{listen}/hooks/acme"));
    [
        format!("export POSTRIDER_SETTINGS={}", shell_quote(&folder.path(folder::SETTINGS_FILE).to_string_lossy())),
        "postrider test email --to ada@example.com".to_owned(),
        format!("postrider webhooks test $(postrider webhooks add --customer acme --url {url})"),
    ]
}

/// `seal_key` is `None` if the application has its own, which may be a real secret.
fn print_banner(
    database: &CommandDatabase,
    folder: &DevFolder,
    issuer: &str,
    bound: SocketAddr,
    seal_key: Option<&str>,
    commands: &[String],
) {
    let listen = connectable_address(bound);
    let seal_key = seal_key.map_or_else(|| " stays as it is".to_owned(), |key| format!("={key}"));
    let path = |name| shell_quote(&folder.path(name).to_string_lossy());
    let database = match database.private_url() {
        Some(url) => format!("DATABASE_URL={}", shell_quote(&url)),
        None => format!("DATABASE_URL stays as it is: {}", database.describe()),
    };

    print_stderr(format!(
        "postrider dev {version} catches all e-mail, and sends nothing off this machine.

  Inbox       http://{listen}/
  Admin page  http://{listen}/admin
  Webhooks    http://{listen}/hooks/NAME catches requests; your own http://localhost URLs work too
  Issuer      {issuer}
  Keys        {root} (kept across runs, ignored by git)

For your application (a shell reads both with `. {variables}`):
  {database}
  POSTRIDER_SEAL_KEY{seal_key}

Try it in another terminal:
  {commands}

listening on http://{bound}: Ctrl-C stops",
        version = env!("CARGO_PKG_VERSION"),
        root = path(""),
        variables = path(folder::ENV_FILE),
        commands = commands.join("\n  "),
    ));
}
