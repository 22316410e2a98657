//! The live demo: messages flow until Ctrl-C, while a script kills senders and takes receivers down.
//!
//! The viewer can hold, retry and cancel at any time, so the script cannot know what follows from a fault. Each line
//! reports what the receivers, the queue or the actors' health have shown.

mod actions;
mod faults;
mod peer;
mod receivers;
mod screen;
mod tally;
mod traffic;

use std::time::Duration;

use chrono::{DateTime, Utc};
use postrider::Postrider;
use postrider::internal::settings::{admin_page, set_admin_notice};
use postrider::primary::Primary;
use postrider_actors::ChildId;
use sqlx::PgConnection;
use tokio::net::TcpListener;
use tokio::time::{MissedTickBehavior, interval, timeout};
use tokio_util::sync::CancellationToken;

use self::actions::ActionWatcher;
use self::faults::FaultScript;
use self::receivers::Receivers;
use self::screen::Screen;
use self::tally::Tally;
use self::traffic::Traffic;
use super::{Result, STEP_TIMEOUT, base_settings, create_ca, database, start_afresh};
use crate::database_guard::DatabaseGuard;

/// In each tick, every receiver gets one message.
const TICK: Duration = Duration::from_millis(500);
/// Keeps a forgotten demo from filling the disk.
const KEEP_SUCCEEDED: Duration = Duration::from_secs(2 * 3600);
const PAGE_NOTICE: &str =
    "This is the live demo. It kills actors and takes receivers down on purpose, and its terminal says when.";

pub(crate) struct LiveDemo {
    post: Postrider,
    connection: PgConnection,
    receivers: Receivers,
    tally: Tally,
    screen: Screen,
    started_at: DateTime<Utc>,
}

impl LiveDemo {
    /// Starts the receivers, the actors and the page on a migrated database.
    pub(crate) async fn start(
        primary: &Primary,
        mut connection: PgConnection,
        guard: &mut DatabaseGuard,
        listener: TcpListener,
    ) -> Result<Self> {
        let address = listener.local_addr()?;
        let ca = create_ca()?;
        let mut settings = base_settings(&ca);
        settings.listen = Some(address);
        admin_page::open(&mut settings);
        set_admin_notice(&mut settings, PAGE_NOTICE);
        // The viewer can type any URL into the page.
        settings.networks.is_confined = true;
        // Change the retention only in the demo's own database: any other may hold another program's history.
        if guard.is_in_own_folder() {
            settings.keep_succeeded = KEEP_SUCCEEDED;
        }

        let tally = Tally::default();
        let receivers = Receivers::start(&mut settings, ca, &tally).await?;
        let builder = Postrider::builder(settings)
            .following(primary)
            .listener(listener)
            .install_metrics()
            .local_operator(Some(database::operator("viewer")?));

        let started_at = sqlx::query_scalar("select now()").fetch_one(&mut connection).await?;
        let post = start_afresh(builder, &mut connection, guard).await?;
        let mut demo = Self { post, connection, receivers, tally, screen: Screen::new(address), started_at };
        demo.receivers.register(&mut demo.connection).await?;
        Ok(demo)
    }

    /// Runs until `stop` is cancelled, and prints the totals.
    pub(crate) async fn run(mut self, mut guard: DatabaseGuard, stop: &CancellationToken) -> Result<()> {
        let Self { post, connection, receivers, tally, screen, started_at } = &mut self;
        let is_shared_database = !guard.is_in_own_folder();
        let mut traffic = Traffic::new(connection, post, receivers, tally, screen).await?;
        let mut actions = ActionWatcher::new(connection).await?;
        screen.print_introduction();

        // A stop waits for the end of a tick, because an interrupted commit would leave the count in doubt.
        let ticks = async {
            let mut clock = interval(TICK);
            clock.set_missed_tick_behavior(MissedTickBehavior::Delay);
            while stop.run_until_cancelled(clock.tick()).await.is_some() {
                if is_shared_database {
                    stop_for_foreign_delivery(connection, *started_at).await?;
                }
                with_deadline(actions.report_new(connection, screen)).await?;
                with_deadline(traffic.observe(connection)).await?;
                screen.show_progress(tally.total());
                with_deadline(traffic.record(connection)).await?;
            }
            Ok(())
        };

        let script = FaultScript { post, receivers, tally, screen };
        let ended: Result<()> = tokio::select! {
            ended = ticks => ended,
            never = script.run() => match never {},
            failure = post.failed() => Err(failure.into()),
            failure = guard.wait_for_real_service() => Err(failure.into()),
        };

        screen.clear_progress();
        post.shut_down().await;
        if ended.is_err() {
            // A real service must not send the demo's messages. If this fails too, the first error says why.
            let _ = with_deadline(database::finish(connection)).await;
            return ended;
        }

        with_deadline(traffic.observe(connection)).await?;
        screen.print_totals(tally);
        with_deadline(database::finish(connection)).await?;
        if tally.total().lost > 0 {
            return Err("some messages did not reach the demo's receivers, and no longer wait; \
                        unless you have edited a receiver or deleted deliveries, please report this"
                .into());
        }
        Ok(())
    }
}

impl Drop for LiveDemo {
    /// After an error or a second signal, the actors must end before the private PostgreSQL does.
    fn drop(&mut self) {
        self.post.subsystem().kill(&ChildId::Supervisor);
    }
}

/// An application that only records is no service to the guard, but the demo would discard its messages.
async fn stop_for_foreign_delivery(connection: &mut PgConnection, since: DateTime<Utc>) -> Result<()> {
    let Some(id) = with_deadline(database::find_foreign_delivery(connection, since)).await? else { return Ok(()) };
    let message = format!(
        "stopped, because another program has recorded the message {id} in this database. The demo may have marked it \
         as sent, so check it with `postrider deliveries show ID`. Without DATABASE_URL, --database-url and --data, \
         the demo has a PostgreSQL of its own"
    );
    Err(message.into())
}

async fn with_deadline<T>(step: impl Future<Output = Result<T>>) -> Result<T> {
    let done =
        timeout(STEP_TIMEOUT, step).await.unwrap_or_else(|_| Err(format!("no answer in {STEP_TIMEOUT:?}").into()));
    done.map_err(|error| format!("the demo cannot use its database: {error}; check that, and start it again").into())
}
