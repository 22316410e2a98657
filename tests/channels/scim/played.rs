//! Single attempts at a destination that answers from a script.

use std::sync::{Arc, Mutex};

use postrider::Channel;
use postrider::channels::Scim;
use postrider::channels::scim::{ScimPayload, Subject};
use postrider::identity::{AccountId, DestinationId};
use postrider_actors::{ClaimToken, Delivery, DeliveryId, Lease, Outcome};
use serde_json::{Value, json};

use crate::scim::fixture::ScimFixture;
use crate::scim::front::{Behind, Front, Request};

/// The beginning of a request line, and its answer: a status line with header lines, and a body.
pub type Answer = (&'static str, &'static str, String);

pub const NOTHING_FOUND: &str = r#"{"totalResults":0,"Resources":[]}"#;

fn owned(answers: &[(&'static str, &'static str, &str)]) -> Vec<Answer> {
    answers.iter().map(|(line, head, body)| (*line, *head, (*body).to_owned())).collect()
}

pub struct Played {
    pub world: ScimFixture,
    pub front: Front,
    pub destination: DestinationId,
    pub ada: AccountId,
    answers: Arc<Mutex<Vec<Answer>>>,
}

impl Played {
    /// Answers a request with the first answer that fits it, or else with an empty search result. Creates the account
    /// ada and records a change of it.
    pub async fn new(answers: &[(&'static str, &'static str, &str)]) -> Self {
        let world = ScimFixture::new().await;
        let ada = world.account("ada").await;
        let played = Self::over(world, ada, answers).await;
        played.world.change(ada, "select $1::uuid").await;
        played
    }

    /// Does the same for an existing account, and records nothing.
    pub async fn over(world: ScimFixture, ada: AccountId, answers: &[(&'static str, &'static str, &str)]) -> Self {
        let answers = Arc::new(Mutex::new(owned(answers)));
        let current = Arc::clone(&answers);
        let script = move |request: &Request| {
            let fits = |answer: &&Answer| request.line().starts_with(answer.0);
            match current.lock().unwrap().iter().find(fits) {
                Some((_, head, body)) => ((*head).to_owned(), body.clone()),
                None => ("200 OK".to_owned(), NOTHING_FOUND.to_owned()),
            }
        };
        let front = world.front(Behind::Script(Arc::new(script))).await;
        let destination = world.destination("app", &front.url()).await;
        Self { world, front, destination, ada, answers }
    }

    /// Replaces the answers. An attempt records nothing, so the cases of a table can share one database.
    pub fn answer(&self, answers: &[(&'static str, &'static str, &str)]) {
        *self.answers.lock().unwrap() = owned(answers);
    }

    /// Links ada to the resource `id` of the destination, as if it had received other content long ago. `patches` says
    /// whether the destination takes PATCH.
    pub async fn linked(self, id: &str, etag: Option<&str>, patches: bool) -> Self {
        sqlx::query(
            "insert into postrider_identity.scim_links (destination_id, subject, kind, remote_id, etag, content, revocation)
             values ($1, $2, 'user', $3, $4, '{\"userName\": \"another\", \"title\": \"gone\"}', '{\"accepted_at\": 1}')",
        )
        .bind(self.destination)
        .bind(self.ada)
        .bind(id)
        .bind(etag)
        .execute(self.world.pool())
        .await
        .unwrap();
        let patch = "update postrider_identity.scim_destinations set patches = $1";
        sqlx::query(patch).bind(patches).execute(self.world.pool()).await.unwrap();
        self
    }

    pub async fn attempt(&self) -> Outcome {
        self.attempt_about(Subject::User(self.ada)).await
    }

    pub async fn attempt_about(&self, subject: Subject) -> Outcome {
        self.attempt_of(&self.world.channel(), subject).await
    }

    /// Makes one attempt and records nothing of it.
    pub async fn attempt_of(&self, channel: &Scim, subject: Subject) -> Outcome {
        attempt(&self.world, channel, self.destination, subject).await
    }

    /// The only request of this method since the last call.
    pub fn request(&self, method: &str) -> Request {
        let mut requests = self.front.requests();
        requests.retain(|request| request.method == method);
        assert_eq!(requests.len(), 1, "{requests:?}");
        requests.remove(0)
    }
}

/// Makes one attempt and records nothing of it.
pub async fn attempt(world: &ScimFixture, channel: &Scim, destination: DestinationId, subject: Subject) -> Outcome {
    channel.transport(&world.reads()).attempt(&lease_about(destination, subject)).await.outcome
}

/// The lease of a first attempt, for a delivery that the database does not have.
pub fn lease_about(destination: DestinationId, subject: Subject) -> Lease {
    let delivery = Delivery {
        id: DeliveryId::generate(),
        channel: Scim::channel_name(),
        owner: destination.to_string(),
        subject: Some(subject.id().to_string()),
        ordering_key: Some(destination.to_string()),
        destination: "https://app.example/v2".to_owned(),
        payload: serde_json::to_string(&ScimPayload { subject }).unwrap(),
        traceparent: None,
    };
    Lease::new(delivery, ClaimToken::generate())
}

/// A search result with one resource.
pub fn found(resource: &Value) -> String {
    json!({ "totalResults": 1, "Resources": [resource] }).to_string()
}
