//! Reports what the viewer does, on the page or with a command, from the history of actions.

use postrider::internal::history::{ActionFilter, HistoryEntry, read_page};
use sqlx::PgConnection;

use super::screen::{Label, Page, Screen};
use crate::database_guard::DEMO_NAME_PREFIX;
use crate::demo::Result;

/// More than a person can do between two reads.
const MAX_ACTIONS: u32 = 20;

pub(super) struct ActionWatcher {
    known: Vec<HistoryEntry>,
}

impl ActionWatcher {
    pub(super) async fn new(connection: &mut PgConnection) -> Result<Self> {
        Ok(Self { known: read_latest(connection).await? })
    }

    pub(super) async fn report_new(&mut self, connection: &mut PgConnection, screen: &Screen) -> Result<()> {
        let latest = read_latest(connection).await?;
        for action in latest.iter().rev() {
            // The words of a bulk action change with each batch.
            if !self.known.iter().any(|known| known.id == action.id && known.words == action.words) {
                let words = action.words.replace(DEMO_NAME_PREFIX, "").replace(char::is_control, " ");
                screen.say(Label::You, &words, Page::History);
            }
        }
        self.known = latest;
        Ok(())
    }
}

async fn read_latest(connection: &mut PgConnection) -> Result<Vec<HistoryEntry>> {
    Ok(read_page(connection, &ActionFilter::default(), None, MAX_ACTIONS).await?.actions)
}
