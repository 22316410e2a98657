//! Reads a list page by page: by index (RFC 7644 3.4.2.4), or by cursor (RFC 9865) if the destination answers with one.
//!
//! A list may change while it is read, so that a resource comes twice or not at all. That is accepted only if the total
//! changes too.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use postrider_actors::Outcome;
use serde::{Deserialize, Serialize};

use super::body::{BodySelection, ParsedBody, Resource};
use super::peer::{ScimPeer, is_unsupported};
use super::response::ScimResponse;
use super::subject::Subject;

/// The number of resources to ask for. AWS IAM Identity Center allows no more.
const PAGE_SIZE: u32 = 100;
/// A list with more resources is taken for endless.
const MAX_RESOURCES: u64 = 5_000_000;
/// A page with a cursor may be empty, but not so many in a row.
const MAX_IDLE_PAGES: u32 = 100;

/// How far a list has been read. Links store it between attempts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct PagingState {
    /// The resources on all pages so far, and how many of them were different ones.
    listed: u64,
    distinct: u64,
    /// The cursor of the next page, percent-encoded.
    cursor: Option<String>,
    /// The total on the last page.
    total: Option<u64>,
    /// The last pages that had no new resource.
    idle_pages: u32,
    pub(super) is_complete: bool,
    /// Whether the total has changed, so that resources may have been skipped.
    pub(super) has_changed: bool,
    /// How often the reading of this list has failed before.
    pub(super) failures: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ListError {
    /// A request failed, or its response could not be read.
    Request(Outcome),
    /// The response is no list, or has a resource without an id.
    Malformed,
    /// The list ended before its total.
    Short { read: u64, total: u64 },
    /// A page had only resources of earlier pages, or the list does not end.
    Repeats { read: u64 },
}

impl PagingState {
    pub(super) fn with_failures(failures: u32) -> Self {
        Self { failures, ..Self::default() }
    }

    pub(super) const fn is_at_start(&self) -> bool {
        self.listed == 0 && self.cursor.is_none()
    }

    /// Reads the next page of the resources of `kind` that match `filter`. Returns those that are not `known` from
    /// earlier pages, each with its id.
    pub(super) async fn next_page(
        &mut self,
        peer: &ScimPeer<'_>,
        kind: Subject,
        filter: Option<&str>,
        known: impl Fn(&str) -> bool,
    ) -> Result<Vec<(String, Resource)>, ListError> {
        let response = self.request_page(peer, kind, filter).await.map_err(ListError::Request)?;
        let body = match response.status() {
            204 => ParsedBody { has_list: true, ..ParsedBody::default() },
            404 if response.is_empty_list() => ParsedBody { has_list: true, ..ParsedBody::default() },
            _ => response.into_body().map_err(ListError::Request)?,
        };
        self.process_page(body, known)
    }

    async fn request_page(
        &self,
        peer: &ScimPeer<'_>,
        kind: Subject,
        filter: Option<&str>,
    ) -> Result<ScimResponse, Outcome> {
        let filter = filter.map(|filter| format!("{filter}&")).unwrap_or_default();
        let query = |position: String| format!("{filter}{position}&count={PAGE_SIZE}");
        if let Some(cursor) = &self.cursor {
            return peer.query(kind, &query(format!("cursor={cursor}")), BodySelection::Resources).await;
        }
        // A destination that knows only cursors may cut its list short without a word unless it is asked for one. Most
        // others ignore the parameter.
        let offers_cursor = self.is_at_start() && !peer.quirks().refuses_cursors;
        if offers_cursor {
            let response = peer.query(kind, &query("cursor".to_owned()), BodySelection::Resources).await?;
            if !is_unsupported(&response) {
                return Ok(response);
            }
        }
        let response =
            peer.query(kind, &query(format!("startIndex={}", self.listed + 1)), BodySelection::Resources).await?;
        if offers_cursor && response.outcome() == Outcome::Succeeded {
            peer.update_quirks(|quirks| quirks.refuses_cursors = true);
        }
        Ok(response)
    }

    /// Advances the state by one page, and returns the page's resources that are not `known` yet, with their ids. Fails
    /// if the list repeats itself or ends short of its total.
    fn process_page(
        &mut self,
        body: ParsedBody,
        known: impl Fn(&str) -> bool,
    ) -> Result<Vec<(String, Resource)>, ListError> {
        let ParsedBody { resources, total, next_cursor, has_list, has_start, has_size, .. } = body;
        if !has_list && total.is_none() && !has_size {
            return Err(ListError::Malformed);
        }

        let page_size = resources.len() as u64;
        let with_id = |mut resource: Resource| Some((resource.id.take()?, resource));
        let mut new_resources: Vec<_> =
            resources.into_iter().map(with_id).collect::<Option<_>>().ok_or(ListError::Malformed)?;
        new_resources.retain(|(id, _)| !known(id));
        new_resources.sort_by(|(id, _), (other, _)| id.cmp(other));
        new_resources.dedup_by(|(id, _), (other, _)| id == other);

        // Some destinations say 0 on a page that they fail to fill.
        let total = total.filter(|total| self.is_at_start() || *total > 0).or(self.total);
        let has_grown = !self.is_at_start() && total > self.total;
        self.has_changed |= !self.is_at_start() && total != self.total;

        let by_cursor = next_cursor.is_some() || self.cursor.is_some() || (has_size && !has_start && total.is_none());
        let cursor = next_cursor.map(|cursor| utf8_percent_encode(&cursor, NON_ALPHANUMERIC).to_string());
        self.idle_pages = if new_resources.is_empty() { self.idle_pages + 1 } else { 0 };
        self.listed += page_size;
        self.distinct += new_resources.len() as u64;
        self.total = total;

        let is_repeating =
            (page_size > 0 && new_resources.is_empty() && !has_grown) || (cursor.is_some() && cursor == self.cursor);
        if is_repeating || self.idle_pages > MAX_IDLE_PAGES || self.listed > MAX_RESOURCES {
            return Err(ListError::Repeats { read: self.distinct });
        }

        let is_total_reached = total.is_some_and(|total| self.listed >= total);
        self.is_complete = if by_cursor { cursor.is_none() } else { page_size == 0 || is_total_reached };
        self.cursor = cursor;

        let may_have_skipped_by_change = self.has_changed && (is_total_reached || by_cursor);
        match total {
            Some(total) if self.is_complete && self.distinct < total && !may_have_skipped_by_change => {
                Err(ListError::Short { read: self.distinct, total })
            }
            _ => Ok(new_resources),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    /// Reads pages that are written as `ids/total/cursor`. Returns the end that they come to.
    fn read_pages(pages: &[&str]) -> String {
        let (mut paging, mut known) = (PagingState::default(), HashSet::new());
        for page in pages {
            assert!(!paging.is_complete, "{pages:?}");
            let mut parts = page.split('/');
            let resource = |id: char| Resource { id: Some(id.to_string()), ..Resource::default() };
            let body = ParsedBody {
                resources: parts.next().unwrap_or_default().chars().map(resource).collect(),
                total: parts.next().and_then(|total| total.parse().ok()),
                next_cursor: parts.next().map(str::to_owned),
                has_list: true,
                ..ParsedBody::default()
            };
            match paging.process_page(body, |id| known.contains(id)) {
                Ok(new) => known.extend(new.into_iter().map(|(id, _)| id)),
                Err(error) => return format!("{error:?}"),
            }
        }
        let end = if paging.is_complete { "complete" } else { "open" };
        format!("{end} {}{}", known.len(), if paging.has_changed { " changed" } else { "" })
    }

    #[test]
    fn a_list_is_complete_only_if_its_pages_add_up_or_its_total_has_changed() {
        let cases: &[(&[&str], &str)] = &[
            (&["/0"], "complete 0"),
            (&["ab/3", "c/3"], "complete 3"),
            (&["ab", "c"], "open 3"),
            (&["ab", "c", ""], "complete 3"),
            (&["ab//x", "//y", "c"], "complete 3"),
            (&["ab/3", "b/4", "c/4"], "complete 3 changed"),
            (&["ab/4", "d/3"], "complete 3 changed"),
            (&["/3"], "Short { read: 0, total: 3 }"),
            (&["ab/3", "/3"], "Short { read: 2, total: 3 }"),
            (&["ab/3", "/0"], "Short { read: 2, total: 3 }"),
            (&["ab/4", "/5"], "Short { read: 2, total: 5 }"),
            (&["ab/4", "bc/4"], "Short { read: 3, total: 4 }"),
            (&["ab/4/x", "c/4"], "Short { read: 3, total: 4 }"),
            (&["ab/4", "ab/4"], "Repeats { read: 2 }"),
            (&["ab", "ab"], "Repeats { read: 2 }"),
            (&["ab//x", "cd//x"], "Repeats { read: 4 }"),
        ];
        for (pages, end) in cases {
            assert_eq!(read_pages(pages), *end, "{pages:?}");
        }
    }
}
