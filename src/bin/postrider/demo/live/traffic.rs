//! Plays the login service: records messages, and reads what has become of them.

use std::collections::{BTreeMap, BTreeSet};

use postrider::identity::{AccountId, create_account};
use postrider::{Logout, Mail, Postrider, WebhookEvent};
use postrider_actors::{DeliveryId, Status};
use serde_json::json;
use sqlx::{Connection, PgConnection};
use uuid::Uuid;

use super::peer::Peer;
use super::receivers::Receivers;
use super::screen::{Label, Page, Screen};
use super::tally::Tally;
use crate::database_guard::DEMO_NAME_PREFIX;
use crate::demo::Result;

const PEOPLE: [&str; 5] = ["ada", "bob", "carol", "dan", "erin"];
/// A receiver with so many waiting and failed messages gets no new ones, so a forgotten hold cannot fill the memory.
const MAX_BACKLOG: usize = 1_000;

pub(super) struct Traffic<'a> {
    post: &'a Postrider,
    receivers: &'a Receivers,
    tally: &'a Tally,
    screen: &'a Screen,
    people: Vec<(&'static str, AccountId)>,
    at_backlog_limit: BTreeSet<Peer>,
}

impl<'a> Traffic<'a> {
    pub(super) async fn new(
        connection: &mut PgConnection,
        post: &'a Postrider,
        receivers: &'a Receivers,
        tally: &'a Tally,
        screen: &'a Screen,
    ) -> Result<Self> {
        let mut people = Vec::new();
        for name in PEOPLE {
            people.push((name, create_account(connection, &format!("{DEMO_NAME_PREFIX}{name}")).await?));
        }
        Ok(Self { post, receivers, tally, screen, people, at_backlog_limit: BTreeSet::new() })
    }

    /// The next person changes a password. One transaction records a message about that for each receiver.
    pub(super) async fn record(&mut self, connection: &mut PgConnection) -> Result<()> {
        let mut transaction = connection.begin().await?;
        for peer in Peer::ALL {
            if self.has_room(peer) {
                // A message can arrive before the commit returns, so the tally must know it by then.
                for id in self.record_for(&mut transaction, peer).await? {
                    self.tally.note_recorded(id.as_uuid(), peer);
                }
            }
        }
        self.people.rotate_left(1);
        Ok(transaction.commit().await?)
    }

    fn has_room(&mut self, peer: Peer) -> bool {
        let counts = self.tally.count(peer);
        let backlog = counts.waiting + counts.failed;
        if backlog < MAX_BACKLOG {
            self.at_backlog_limit.remove(&peer);
            return true;
        }
        if self.at_backlog_limit.insert(peer) {
            let text = format!("{} is {} behind, so the demo records no more", peer.name(), peer.messages(backlog));
            self.screen.say(Label::Note, &text, Page::Holds);
        }
        false
    }

    /// Records nothing for a receiver that the viewer has removed.
    async fn record_for(&self, transaction: &mut PgConnection, peer: Peer) -> Result<Vec<DeliveryId>> {
        let (name, account) = self.people[0];
        let recorded = match peer {
            Peer::Relay => {
                let mail = Mail::new("Your password was changed", "If that was not you, reset it now.")
                    .to(format!("{name}@example.com"))
                    .with_reference("password changed")
                    // The guard recognises the demo's mail by its account.
                    .about(account.to_string());
                self.post.send(transaction, mail).await
            }
            Peer::Shop => {
                let logout = Logout::registered_client(peer.id()).subject(name).session(Uuid::new_v4());
                self.post.send(transaction, logout).await
            }
            Peer::Acme | Peer::Globex => {
                let data = json!({ "user": name });
                self.post.send(transaction, WebhookEvent::new(&peer.id(), "password.changed", &data)).await
            }
        };
        Ok(recorded?)
    }

    /// Brings the tally up to date.
    pub(super) async fn observe(&self, connection: &mut PgConnection) -> Result<()> {
        let query = sqlx::query_as(
            "select d.id, d.status, d.last_error is not null from postrider.deliveries d where d.id = any ($1)",
        );
        // A plan that was kept while the table was small would read all of it.
        let rows: Vec<(Uuid, String, bool)> =
            query.bind(self.tally.open_ids()).persistent(false).fetch_all(connection).await?;
        let mut statuses = BTreeMap::new();
        for (id, status, has_error) in rows {
            if has_error {
                self.tally.note_failed_attempt(id);
            }
            statuses.insert(id, status.parse::<Status>()?);
        }
        // In this order, an e-mail that has just succeeded never looks lost.
        self.receivers.collect_mail();
        self.tally.note_statuses(&statuses);
        for (peer, count) in self.tally.take_revived() {
            let text = format!("your retry worked: {} got {} that had failed", peer.name(), peer.messages(count));
            self.screen.say(Label::Healed, &text, Page::Overview);
        }
        Ok(())
    }
}
