//! The long form of the tests, `make mail-servers`, in which each test adds its figures to a table.

use std::env;
use std::fs::File;
use std::io::Write;

use super::fixture::MailServerFixture;

/// The variable that names the table's file.
const TABLE: &str = "POSTRIDER_MAIL_SERVERS_TABLE";

/// Whether the tests wait for backoffs and rate limits to end by themselves.
pub fn is_long() -> bool {
    env::var_os(TABLE).is_some()
}

/// Adds the row of a test that is ending, also if it has failed.
pub fn add_row(site: &MailServerFixture) {
    let Some(path) = env::var_os(TABLE) else { return };
    let mut delays = site.delays_of_resets();
    delays.sort();
    let [median, longest] = [delays.get(delays.len() / 2), delays.last()]
        .map(|delay| delay.map_or_else(|| "-".to_owned(), |delay| format!("{:.2} s", delay.as_secs_f64())));
    let columns = [
        ("server", site.server.kind.name().to_owned()),
        ("situation", site.situation.to_owned()),
        ("mails", site.mails_sent().to_string()),
        ("in the mailbox", site.mailbox.arrivals().len().to_string()),
        ("at the spare", site.spare.arrivals().len().to_string()),
        ("parked", site.server.parked_mails().to_string()),
        ("median reset", median),
        ("slowest reset", longest),
        ("connections", site.transcript.by_connection().len().to_string()),
        ("refused tries", site.transcript.refused_tries().to_string()),
        ("test", if std::thread::panicking() { "failed" } else { "passed" }.to_owned()),
    ];
    let (heads, cells): (Vec<_>, Vec<_>) = columns.into_iter().unzip();
    let mut file = File::options().create(true).append(true).open(path).unwrap();
    if file.metadata().unwrap().len() == 0 {
        writeln!(file, "| {} |\n|{}", heads.join(" | "), " --- |".repeat(heads.len())).unwrap();
    }
    writeln!(file, "| {} |", cells.join(" | ")).unwrap();
}
