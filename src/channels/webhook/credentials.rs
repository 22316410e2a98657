//! An endpoint's secrets and headers as its row has them.
//!
//! The column `sealed` maps labels to encrypted values. The label is part of the encryption, so a value that is copied
//! to another endpoint, origin or generation does not open.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use super::headers::Headers;
use super::{EndpointId, EndpointSecret, WebhookKey};
use crate::outbound::origin_of;
use crate::receivers::ReceiverError;

/// Selects the columns of [`Credentials`] from the endpoints `e`.
macro_rules! credential_columns {
    () => {
        "e.id, e.url, e.generation, e.former_generations, e.header_names, e.sealed,
         (select pg_catalog.count(*) from pg_catalog.unnest(e.rotated_at || e.earlier_rotations) r (at)
           where r.at > pg_catalog.statement_timestamp() - interval '1 day')::integer as rotations"
    };
}
pub(super) use credential_columns;

#[derive(Debug, Clone, sqlx::FromRow)]
pub(super) struct Credentials {
    pub(super) id: EndpointId,
    pub(super) url: String,
    pub(super) generation: i32,
    /// The rotations of the last day. Each keeps one earlier generation in use.
    pub(super) rotations: i32,
    /// The last generation of each former customer.
    #[sqlx(json)]
    pub(super) former_generations: BTreeMap<String, i32>,
    pub(super) header_names: Vec<String>,
    #[sqlx(json)]
    pub(super) sealed: BTreeMap<String, String>,
}

/// None of the keys opens a sealed value.
#[derive(Debug)]
pub(super) struct UnsealError;

impl From<UnsealError> for ReceiverError {
    fn from(_: UnsealError) -> Self {
        Self::refused_with_hint(
            "no webhook key opens the endpoint's sealed secret or headers",
            "add the --webhook-key that sealed them (in Rust, the WebhookKey); if it is lost, rotate the secret and set all headers again",
        )
    }
}

impl Credentials {
    /// The generations that sign messages now.
    pub(super) fn active_generations(&self) -> RangeInclusive<i32> {
        (self.generation - self.rotations).max(1)..=self.generation
    }

    /// The generations whose secrets must be kept: the active ones, and those of former customers.
    pub(super) fn needed_generations(&self) -> Vec<i32> {
        self.active_generations().chain(self.former_generations.values().copied()).collect()
    }

    /// The secrets of a generation: the stored ones, or else one for each key. Receivers are shown the first.
    pub(super) fn secrets(&self, key: &WebhookKey, generation: i32) -> Result<Vec<EndpointSecret>, UnsealError> {
        let Some(texts) = self.unseal::<Vec<String>>(key, &secrets_label(generation))? else {
            return Ok(key.derive_secrets(self.id, generation));
        };
        texts.iter().map(|text| text.parse().map_err(|_| UnsealError)).collect()
    }

    /// The secret that the receiver is shown.
    pub(super) fn current_secret(&self, key: &WebhookKey) -> Result<EndpointSecret, UnsealError> {
        self.secrets(key, self.generation)?.into_iter().next().ok_or(UnsealError)
    }

    /// The secrets that sign a message, the newest first. An earlier one that does not open is left out, so that a
    /// rotation repairs an endpoint whose key is lost.
    pub(super) fn signing_secrets(&self, key: &WebhookKey) -> Result<Vec<EndpointSecret>, UnsealError> {
        let mut signers = self.secrets(key, self.generation)?;
        let earlier =
            self.active_generations().rev().skip(1).filter_map(|generation| self.secrets(key, generation).ok());
        signers.extend(earlier.flatten());
        Ok(signers)
    }

    /// The headers that were registered with the origin of `url`. Any other origin gets none.
    pub(super) fn headers(&self, key: &WebhookKey, url: &str) -> Result<Headers, UnsealError> {
        if self.sealed.is_empty() {
            return Ok(Headers::new());
        }
        Ok(self.unseal(key, &headers_label(url))?.unwrap_or_default())
    }

    /// The number of origins that have headers.
    pub(super) fn origin_count(&self) -> usize {
        self.sealed.keys().filter(|label| label.starts_with("headers ")).count()
    }

    pub(super) fn store_secrets(
        &mut self,
        key: &WebhookKey,
        generation: i32,
        secrets: &[EndpointSecret],
    ) -> Result<(), ReceiverError> {
        let texts: Vec<String> = secrets.iter().map(EndpointSecret::to_text).collect();
        self.store_sealed(key, secrets_label(generation), &texts)
    }

    pub(super) fn unseal<T: serde::de::DeserializeOwned>(
        &self,
        key: &WebhookKey,
        label: &str,
    ) -> Result<Option<T>, UnsealError> {
        let Some(sealed) = self.sealed.get(label) else { return Ok(None) };
        let content = key.open(self.id, label, sealed).ok_or(UnsealError)?;
        serde_json::from_slice(&content).map(Some).map_err(|_| UnsealError)
    }

    pub(super) fn store_sealed(
        &mut self,
        key: &WebhookKey,
        label: String,
        content: &impl serde::Serialize,
    ) -> Result<(), ReceiverError> {
        let sealed = serde_json::to_vec(content).ok().and_then(|content| key.seal(self.id, &label, content));
        let sealed = sealed.ok_or_else(|| ReceiverError::refused("the operating system provides no randomness"))?;
        self.sealed.insert(label, sealed);
        Ok(())
    }
}

pub(super) fn secrets_label(generation: i32) -> String {
    format!("secrets {generation}")
}

pub(super) fn headers_label(url: &str) -> String {
    format!("headers {}", origin_of(url).unwrap_or_default())
}
