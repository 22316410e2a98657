//! Pages of lists, and the cursors between them.

use axum::http::StatusCode;
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use utoipa::IntoParams;

use super::problem::ApiError;
use crate::customer::MAX_PAGE_SIZE;

const DEFAULT_PAGE_SIZE: u32 = 50;

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Paging {
    /// The most items in the page. Default: 50.
    #[param(minimum = 1, maximum = 100)]
    limit: Option<u32>,
    /// The `next` of the previous page.
    cursor: Option<String>,
}

impl Paging {
    pub(super) fn limit(&self) -> Result<u32, ApiError> {
        let limit = Some(self.limit.unwrap_or(DEFAULT_PAGE_SIZE)).filter(|limit| (1..=MAX_PAGE_SIZE).contains(limit));
        limit.ok_or_else(|| ApiError::new(StatusCode::BAD_REQUEST, format!("limit must be from 1 to {MAX_PAGE_SIZE}")))
    }

    /// The position that the previous page ended at.
    pub(super) fn decode_cursor<P: DeserializeOwned>(&self) -> Result<Option<P>, ApiError> {
        let read = |cursor: &String| serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(cursor).ok()?).ok();
        let wrong = || ApiError::new(StatusCode::BAD_REQUEST, "the cursor is not valid; pass the `next` of a page");
        self.cursor.as_ref().map(|cursor| read(cursor).ok_or_else(wrong)).transpose()
    }
}

#[derive(Serialize)]
pub(super) struct Page<T> {
    items: Vec<T>,
    next: Option<String>,
}

impl<T> Page<T> {
    /// `found` has more than `limit` items if another page follows. That one begins behind the `position` of this one's
    /// last.
    pub(super) fn new<F, P: Serialize>(
        mut found: Vec<F>,
        limit: u32,
        position: fn(&F) -> P,
        to_item: impl Fn(F) -> T,
    ) -> Self {
        let has_more = found.len() > limit as usize;
        found.truncate(limit as usize);
        let next = found.last().filter(|_| has_more).map(position).and_then(encode_cursor);
        Self { items: found.into_iter().map(to_item).collect(), next }
    }
}

/// The cursor of the page that begins behind `position`.
pub(super) fn encode_cursor(position: impl Serialize) -> Option<String> {
    serde_json::to_vec(&position).ok().map(|position| BASE64_URL_SAFE_NO_PAD.encode(position))
}
