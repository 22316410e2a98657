//! Seals the Authorization header that a receiver gives for its own stream.

use std::fmt;

use aws_lc_rs::hkdf::Prk;
use sqlx::PgConnection;

use crate::identity::directory::ids::StreamId;
use crate::keys::link_key::LinkKey;
use crate::keys::sealing;
use crate::keys::secrets::SecretText;

/// Stands for the stream's secret if its header is sealed. No store resolves it, so it is never sent as a header.
pub(super) const SEALED_HEADER_SENTINEL: &str = "receiver:header";

const HKDF_INFO: &[u8] = b"postrider stream sealing key";

/// The key that seals the headers which receivers give for their pushes. `Debug` does not show it.
#[derive(Clone)]
pub struct StreamKey(Vec<Prk>);

impl StreamKey {
    /// Uses a key that was made like a [`LinkKey`].
    pub fn new(key: &LinkKey) -> Self {
        Self(vec![key.hkdf_extract()])
    }

    /// Adds an earlier key. The first key seals, and all of them open.
    #[must_use]
    pub fn and(mut self, other: Self) -> Self {
        self.0.extend(other.0);
        self
    }

    #[cfg(feature = "http")]
    pub(super) fn seal(&self, stream: StreamId, url: &str, header: &SecretText) -> Option<Vec<u8>> {
        sealing::seal(
            self.0.first()?,
            HKDF_INFO,
            &associated_data(stream, url),
            header.header_value().as_bytes().to_vec(),
        )
    }

    /// `None` unless one of the keys sealed it for this stream and URL.
    pub(super) fn open(&self, stream: StreamId, url: &str, sealed: &[u8]) -> Option<SecretText> {
        let header = self
            .0
            .iter()
            .find_map(|key| sealing::open(key, HKDF_INFO, &associated_data(stream, url), sealed.to_vec()))?;
        SecretText::new(std::str::from_utf8(&header).ok()?).ok()
    }
}

impl fmt::Debug for StreamKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("StreamKey")
    }
}

fn associated_data(stream: StreamId, url: &str) -> Vec<u8> {
    [stream.0.as_bytes().as_slice(), url.as_bytes()].concat()
}

/// The header that a stream's receiver gave for the pushes to `url`.
#[derive(sqlx::FromRow)]
pub(super) struct SealedHeader {
    pub(super) url: String,
    pub(super) sealed: Vec<u8>,
}

pub(super) async fn read_sealed_header(
    connection: &mut PgConnection,
    stream: StreamId,
) -> Result<Option<SealedHeader>, sqlx::Error> {
    sqlx::query_as(
        "select s.endpoint as url, s.sealed_authorization as sealed from postrider_identity.event_streams s
          where s.id = $1 and s.endpoint is not null and s.sealed_authorization is not null",
    )
    .bind(stream)
    .fetch_optional(connection)
    .await
}
