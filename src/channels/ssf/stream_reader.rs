//! Reads the stream of a push, and the push's position in it.
//!
//! The attempts of one stream share their reads, and nothing is kept, so a pause or a removal counts at once. Streams
//! share nothing, because a host's directory may fail or be slow for one of them.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, Weak};

use postrider_actors::internal::{LocalWaitError, wait_locally};
use postrider_actors::{DeliveryId, QueueError};
use sqlx::PgConnection;
use uuid::Uuid;

use super::stream_events::find_behind_stream_event;
use super::stream_key::{SEALED_HEADER_SENTINEL, SealedHeader, read_sealed_header};
use crate::channels::shared_read::{Batch, Joined, SharedRead};
use crate::channels::start_queue::StartQueue;
use crate::identity::directory::ids::StreamId;
use crate::identity::directory::{EventStream, StreamDirectory};
use crate::identity::reference_lookups::{has_lookup, track};
use crate::model::mutex::IgnorePoison;
use crate::queue::{Reads, read_timeout_error};

#[derive(Clone)]
pub(super) enum StreamLookup {
    Found(Arc<StreamState>),
    Missing {
        /// The directory has looked into the reference tables.
        has_lookup: bool,
    },
}

pub(super) struct StreamState {
    pub(super) stream: EventStream,
    /// The header that the stream's receiver gave.
    pub(super) sealed_header: Option<SealedHeader>,
    /// Those of the read's deliveries that must wait for an earlier event about the stream.
    pub(super) behind_stream_event: HashSet<Uuid>,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum PushReadError {
    /// The turn to read did not come in time.
    #[error(transparent)]
    Overloaded(#[from] LocalWaitError),
    #[error(transparent)]
    Failed(#[from] QueueError),
}

type StreamRead = SharedRead<DeliveryId, StreamLookup>;

pub(super) struct StreamReader {
    directory: Arc<dyn StreamDirectory>,
    reads: Reads,
    /// An entry lives while attempts wait for its stream.
    by_stream: Mutex<HashMap<Uuid, Weak<StreamRead>>>,
    /// All reads of pushes queue here, so that a reset does not wait behind all of them for a connection.
    readers: StartQueue,
}

impl StreamReader {
    pub(super) fn new(directory: Arc<dyn StreamDirectory>, reads: Reads) -> Self {
        Self { directory, reads, by_stream: Mutex::default(), readers: StartQueue::default() }
    }

    pub(super) async fn read(&self, stream: StreamId, delivery: DeliveryId) -> Result<StreamLookup, PushReadError> {
        let shared = self.shared_read_of(stream);
        let joined = shared.join(delivery).await?;
        match joined {
            Joined::Answered(lookup) => Ok(lookup),
            Joined::Reader(batch) => self.in_turn(self.read_for_all(stream, batch)).await,
        }
    }

    /// Runs a read that one attempt needs for itself.
    pub(super) async fn read_alone<T>(
        &self,
        read: impl AsyncFnOnce(&mut PgConnection) -> Result<T, sqlx::Error>,
    ) -> Result<T, PushReadError> {
        self.in_turn(self.reads.with_own_statements(read)).await
    }

    /// Boxes `read`, because its state is large, and most attempts do not read.
    pub(super) fn in_turn<T>(
        &self,
        read: impl Future<Output = Result<T, QueueError>>,
    ) -> impl Future<Output = Result<T, PushReadError>> {
        let read = Box::pin(read);
        async move { Ok(self.readers.read_in_turn(read).await??) }
    }

    fn shared_read_of(&self, stream: StreamId) -> Arc<StreamRead> {
        let mut by_stream = self.by_stream.locked();
        if let Some(shared) = by_stream.get(&stream.0).and_then(Weak::upgrade) {
            return shared;
        }

        by_stream.retain(|_, shared| shared.strong_count() > 0);
        let shared = Arc::default();
        by_stream.insert(stream.0, Arc::downgrade(&shared));
        shared
    }

    async fn read_for_all(
        &self,
        stream: StreamId,
        mut batch: Batch<'_, DeliveryId, StreamLookup>,
    ) -> Result<StreamLookup, QueueError> {
        let (mut reading, deliveries) = batch.begin(self.reads.connection()).await?;
        let lookup = wait_locally(track(self.look_up(reading.get()?, stream, &deliveries))).await;
        let lookup = reading.end(lookup.map_err(read_timeout_error)?)?;
        Ok(batch.answer(|_| lookup.clone()))
    }

    async fn look_up(
        &self,
        connection: &mut PgConnection,
        id: StreamId,
        deliveries: &[DeliveryId],
    ) -> Result<StreamLookup, sqlx::Error> {
        let Some(mut stream) = self.directory.stream(&mut *connection, id).await? else {
            return Ok(StreamLookup::Missing { has_lookup: has_lookup() });
        };
        let behind_stream_event = find_behind_stream_event(connection, id, deliveries).await?;

        // The sentinel is no real secret. It says that the receiver gave its own header, which is stored sealed.
        let sealed_header = match stream.authorization.take_if(|secret| secret.as_str() == SEALED_HEADER_SENTINEL) {
            Some(_) => read_sealed_header(connection, stream.id).await?,
            None => None,
        };
        Ok(StreamLookup::Found(Arc::new(StreamState { stream, sealed_header, behind_stream_event })))
    }
}
