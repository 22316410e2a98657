//! Pages of lists, and the cursors between them.

use axum::http::StatusCode;
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use utoipa::IntoParams;

use super::problem::Refusal;

const USUAL: u32 = 50;
const MOST: u32 = 100;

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
    pub(super) fn limit(&self) -> Result<u32, Refusal> {
        let limit = Some(self.limit.unwrap_or(USUAL)).filter(|limit| (1..=MOST).contains(limit));
        limit.ok_or_else(|| Refusal::new(StatusCode::BAD_REQUEST, format!("limit must be from 1 to {MOST}")))
    }

    /// The place that the previous page ended at.
    pub(super) fn after<P: DeserializeOwned>(&self) -> Result<Option<P>, Refusal> {
        let read = |cursor: &String| serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(cursor).ok()?).ok();
        let wrong = || Refusal::new(StatusCode::BAD_REQUEST, "the cursor is not valid; pass the `next` of a page");
        self.cursor.as_ref().map(|cursor| read(cursor).ok_or_else(wrong)).transpose()
    }
}

#[derive(Serialize)]
pub(super) struct Page<T> {
    items: Vec<T>,
    next: Option<String>,
}

impl<T> Page<T> {
    /// `found` has more than `limit` items if another page follows. That one begins behind the `place` of this one's last.
    pub(super) fn new<F, P: Serialize>(
        mut found: Vec<F>,
        limit: u32,
        place: fn(&F) -> P,
        show: impl Fn(F) -> T,
    ) -> Self {
        let has_more = found.len() > limit as usize;
        found.truncate(limit as usize);
        let next = found.last().filter(|_| has_more).map(place).and_then(cursor);
        Self { items: found.into_iter().map(show).collect(), next }
    }
}

/// The cursor of the page that begins behind `place`.
pub(super) fn cursor(place: impl Serialize) -> Option<String> {
    serde_json::to_vec(&place).ok().map(|place| BASE64_URL_SAFE_NO_PAD.encode(place))
}
