//! The terminal: one line for each event, and below them a line of counts that updates in place.

use std::io::{Write, stdout};
use std::net::SocketAddr;
use std::time::Instant;

use clap::builder::styling::{AnsiColor, Style};
use uuid::Uuid;

use super::peer::Peer;
use super::tally::{Counts, Tally};
use crate::colour;
use crate::commands::deliveries::table::{terminal_width, truncate, wrap};
use crate::demo::{BACKOFF, print};

/// With the time, the label and the page, a line then has 80 columns.
const TEXT_WIDTH: usize = 55;
/// From this width on, a line has room for the page's URL.
const MIN_WIDTH_FOR_URLS: usize = 120;
const ERASE_LINE: &str = "\r\x1b[K";

/// The kind of an event.
#[derive(Clone, Copy)]
pub(super) enum Label {
    Ok,
    Broke,
    Waits,
    Back,
    Healed,
    Failed,
    You,
    Note,
}

impl Label {
    const fn word_and_colour(self) -> (&'static str, AnsiColor) {
        match self {
            Self::Ok => ("OK", AnsiColor::Green),
            Self::Broke => ("BROKE", AnsiColor::Red),
            Self::Waits => ("WAITS", AnsiColor::Yellow),
            Self::Back => ("BACK", AnsiColor::Yellow),
            Self::Healed => ("HEALED", AnsiColor::Green),
            Self::Failed => ("FAILED", AnsiColor::Yellow),
            Self::You => ("YOU", AnsiColor::Cyan),
            Self::Note => ("NOTE", AnsiColor::Yellow),
        }
    }
}

/// The part of the admin page that shows an event.
#[derive(Clone, Copy)]
pub(super) enum Page {
    Overview,
    Replicas,
    Holds,
    History,
    Delivery(Uuid),
}

impl Page {
    fn name_and_path(self) -> (String, String) {
        match self {
            Self::Overview => ("Overview".into(), String::new()),
            Self::Replicas => ("Replicas".into(), "/replicas".into()),
            Self::Holds => ("Holds".into(), "/holds".into()),
            Self::History => ("History".into(), "/history".into()),
            Self::Delivery(id) => {
                // The page's search finds a delivery by the end of its id.
                let ending = id.simple().to_string().split_off(24);
                (format!("id {ending}"), format!("/deliveries?q={ending}"))
            }
        }
    }
}

pub(super) struct Screen {
    url: String,
    started_at: Instant,
    /// Whether the output may have colours, and a line that is rewritten.
    is_styled: bool,
}

impl Screen {
    pub(super) fn new(address: SocketAddr) -> Self {
        let url = format!("http://{address}/admin");
        Self { url, started_at: Instant::now(), is_styled: colour::is_enabled(&stdout()) }
    }

    fn style(&self, style: Style) -> Style {
        if self.is_styled { style } else { Style::new() }
    }

    fn elapsed(&self) -> String {
        let seconds = self.started_at.elapsed().as_secs();
        format!("{}:{:02}", seconds / 60, seconds % 60)
    }

    pub(super) fn print_introduction(&self) {
        let bold = self.style(Style::new().bold());
        print(format_args!(
            "Postrider live demo. Open {bold}{url}{bold:#} and watch. Ctrl-C stops.\n\n\
             A login service records messages in PostgreSQL. Postrider's actors send them to\n\
             four receivers on this machine: e-mails to a mail relay, logouts to the app\n\
             shop, and webhooks to the customers acme and globex. The demo breaks one thing\n\
             at a time, and cuts the longest backoff from 1h to {cap:?}. The page's buttons work.\n\
             After a kill, a message arrives twice rather than never, with the same id.\n\
             Type an id into the page's search box to see its attempts.\n\n\
             {bold} time        {:TEXT_WIDTH$} on the page{bold:#}",
            "what happened",
            url = self.url,
            cap = BACKOFF.cap,
        ));
    }

    pub(super) fn say(&self, label: Label, text: &str, page: Page) {
        let (word, colour) = label.word_and_colour();
        let (name, path) = page.name_and_path();
        let is_wide = terminal_width().is_some_and(|width| width >= MIN_WIDTH_FOR_URLS);
        let place = if is_wide { format!("{}{path}", self.url) } else { name };
        let strong = self.style(colour.on_default().bold());
        self.clear_progress();
        let mut lines = wrap(text, TEXT_WIDTH).into_iter();
        let first = lines.next().unwrap_or_default();
        print(format_args!("{:>5} {strong}{word:6}{strong:#} {first:TEXT_WIDTH$} {place}", self.elapsed()));
        lines.for_each(|line| print(format_args!("{:13}{line}", "")));
    }

    pub(super) fn begin_paragraph(&self) {
        self.clear_progress();
        print("");
    }

    pub(super) fn show_progress(&self, counts: Counts) {
        // The introduction scrolls away, so this line repeats its URL.
        let line = format!("{:>5} {counts} | {}", self.elapsed(), self.url);
        // A line that wraps could not be erased. The terminal's echo of Ctrl-C needs room too.
        let width = terminal_width().unwrap_or(80).saturating_sub(3);
        let dim = Style::new().dimmed();
        self.replace_last_line(&format!("{dim}{}{dim:#}", truncate(&line, width)));
    }

    pub(super) fn clear_progress(&self) {
        self.replace_last_line("");
    }

    fn replace_last_line(&self, line: &str) {
        if self.is_styled {
            let _ = write!(stdout(), "{ERASE_LINE}{line}").and_then(|()| stdout().flush());
        }
    }

    pub(super) fn print_totals(&self, tally: &Tally) {
        print(format_args!("\nStopped after {}. The receivers have counted the arrivals.\n", self.elapsed()));
        print(format_args!("{:16}recorded  arrived  repeated  waiting  failed  cancelled  lost", ""));
        let rows = Peer::ALL.map(|peer| (peer.name(), tally.count(peer)));
        for (name, counts) in rows.into_iter().chain([("total", tally.total())]) {
            let Counts { recorded, arrived, repeated, waiting, failed, cancelled, lost } = counts;
            print(format_args!(
                "{name:16}{recorded:8}{arrived:9}{repeated:10}{waiting:9}{failed:8}{cancelled:11}{lost:6}"
            ));
        }
        if tally.total().repeated > 0 {
            print("\nA repeated message keeps its id, so that its receiver can ignore the repeat.");
        }
        if tally.other_arrivals() > 0 {
            print(format_args!("Other arrivals, such as your tests and copies: {}.", tally.other_arrivals()));
        }
    }
}
