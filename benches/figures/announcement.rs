//! Measures how long `postrider announce` takes, and the steady rate of its mails with the defaults of `serve`.

use std::time::{Duration, Instant};

use crate::fixture::{Message, ServeFixture};
use crate::program;
use crate::report::Report;
use crate::rows;
use crate::settings::Settings;
use crate::steady::{self, LONG_WARM_UP, Meter, SHORT_WARM_UP, Steady};
use support::{TempDirExt, temp_dir};

const ADD_ACCOUNTS: &str = "
    with accounts as (
        insert into postrider_identity.accounts (id, handle)
        select postrider.new_id(), 'user' || n from generate_series(1, $1) n
        returning id, handle)
    insert into postrider_identity.email_addresses (id, account_id, address, is_primary, verified_at)
    select postrider.new_id(), id, handle || '@rcpt.example', true, now() from accounts";

pub async fn run(settings: &Settings, report: &mut Report) {
    let accounts = settings.rows(20_000);
    let mut seconds = Vec::new();
    let mut slow = Vec::new();
    let mut fast = Vec::new();
    let mut retried = Vec::new();
    for _ in 0..settings.rounds {
        let mut site = ServeFixture::start(Message::Mail).await;
        site.stop().await;
        sqlx::query(ADD_ACCOUNTS).bind(accounts).execute(site.database.pool()).await.unwrap();
        rows::settle(&mut site.database.connect().await).await;
        seconds.push(announce(&site).await.as_secs_f64());
        rows::settle(&mut site.database.connect().await).await;
        let mut sent = 0;
        slow.push(send(&mut site, Duration::from_millis(100), accounts, &mut sent).await);
        fast.push(send(&mut site, Duration::ZERO, accounts, &mut sent).await);
        retried.push(rows::retried(&site.database).await);
        site.end().await;
    }
    report.add("announcement", format!("the command, for {accounts} accounts"), "s", &seconds);
    steady::add(report, "announcement", "the relay takes 100 ms", &slow);
    steady::add(report, "announcement", "the relay answers at once", &fast);
    report.add("announcement", "mails that needed a retry", "", &[retried.iter().sum()]).at_most(0.0);
}

/// Returns the time of the whole command.
async fn announce(site: &ServeFixture) -> Duration {
    let scratch = temp_dir();
    let text = scratch.arg("text");
    std::fs::write(&text, "word ".repeat(400)).unwrap();
    let url = site.database.url();
    let began = Instant::now();
    program::run(&["announce", "--database-url", &url, "--subject", "News", "--text-file", &text, "--yes"]).await.ok();
    began.elapsed()
}

/// Sends a part of the announcement, and adds the number of its mails to `sent`.
async fn send(site: &mut ServeFixture, answer_after: Duration, accounts: i64, sent: &mut i64) -> Steady {
    site.relay.answer_after(answer_after);
    site.resume().await;
    let backlog = Some(accounts - *sent);
    // At a slow relay, the mails before the first borrowed connection take seconds.
    let warm_up = if answer_after.is_zero() { SHORT_WARM_UP } else { LONG_WARM_UP };
    let meter = Meter { database: &site.database, sender: site.serve().id(), warm_up, backlog };
    let mut arrived = 0;
    let count = async || {
        arrived += site.relay.take().len() as i64;
        arrived
    };
    let steady = meter.measure(count).await;
    site.stop().await;
    *sent += arrived + site.relay.take().len() as i64;
    steady
}
