//! A host's own channel. The destination of a delivery decides its outcome.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use postrider::queue::{Effect, Reads};
use postrider::{Channel, ChannelPolicy, Event, NewDelivery, Occurred, RecordError};
use postrider_actors::{Attempted, ChannelName, Lease, Outcome, Reason, Transport};
use serde::Serialize;
use serde_json::{Value, json};
use sqlx::PgConnection;

use crate::upgrade::receivers::Mood;

/// An event that causes these deliveries.
#[derive(Serialize)]
pub struct Written {
    #[serde(skip)]
    pub letters: Vec<NewDelivery>,
}

impl Event for Written {
    const KIND: &'static str = "letters_written";
}

/// A letter that says `text`.
pub fn letter(owner: &str, destination: &str, text: &str) -> NewDelivery {
    NewDelivery::new(owner, destination, &json!({ "text": text })).unwrap()
}

pub fn channel_name() -> ChannelName {
    "letters".parse().unwrap()
}

/// The channel, and the texts that arrived, in their order.
#[derive(Clone)]
pub struct Letters {
    pub mood: Mood,
    pub arrived: Arc<Mutex<Vec<String>>>,
}

#[async_trait]
impl Channel for Letters {
    fn policy(&self) -> ChannelPolicy {
        ChannelPolicy::new(channel_name()).with_max_age(Duration::from_secs(24 * 3600))
    }

    async fn deliveries(&self, _: &mut PgConnection, event: &Occurred<'_>) -> Result<Vec<NewDelivery>, RecordError> {
        Ok(event.of::<Written>().map(|written| written.letters.clone()).unwrap_or_default())
    }

    fn transport(&self, _: &Reads) -> Arc<dyn Transport<Effect>> {
        Arc::new(self.clone())
    }
}

#[async_trait]
impl Transport<Effect> for Letters {
    async fn attempt(&self, lease: &Lease) -> Attempted<Effect> {
        let outcome = match lease.delivery.destination.as_str() {
            "refusing" if self.mood == Mood::Ill => Outcome::failed(Reason::InvalidRequest),
            "busy" if self.mood == Mood::Ill => Outcome::retry(Reason::Connection),
            _ => {
                let payload: Value = serde_json::from_str(&lease.delivery.payload).unwrap();
                self.arrived.lock().unwrap().push(payload["text"].as_str().unwrap().to_owned());
                Outcome::Succeeded
            }
        };
        outcome.into()
    }
}
