//! The remote ids of a group's members. A group can have 100,000 of them, so they are one text and not a list of texts.

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::content::quote_filter_value;

/// Remote ids, sorted and without duplicates. A clone shares them.
#[derive(Clone, PartialEq, Eq, Default)]
pub(super) struct RemoteIds(
    /// Each id is followed by a [`SEPARATOR`].
    Arc<String>,
);

/// No id has a control character.
const SEPARATOR: char = '\n';

impl RemoteIds {
    pub(super) fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.split_terminator(SEPARATOR)
    }

    pub(super) fn contains(&self, id: &str) -> bool {
        starts_with(&self.0[lower_bound(&self.0, id)..], id)
    }

    pub(super) fn has_more_than(&self, count: usize) -> bool {
        self.iter().nth(count).is_some()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn union(&self, others: &Self) -> Self {
        if self.is_empty() || others.is_empty() || self == others {
            return if self.is_empty() { others } else { self }.clone();
        }

        let mut text = String::with_capacity(self.0.len() + others.0.len());
        text.extend(runs(&self.0, &others.0).map(|(_, lines)| lines));
        Self(Arc::new(text))
    }

    pub(super) fn without(&self, others: &Self) -> Self {
        if others.is_empty() || self.is_empty() {
            return self.clone();
        }
        if self == others {
            return Self::default();
        }

        let kept = runs(&self.0, &others.0).filter(|(side, _)| *side == Side::First);
        Self(Arc::new(kept.map(|(_, lines)| lines).collect()))
    }

    /// The ids for which `keeps` is true.
    pub(super) fn filter(&self, keeps: impl Fn(&str) -> bool) -> Self {
        if self.iter().all(&keeps) {
            return self.clone();
        }
        Self(Arc::new(self.iter().filter(|id| keeps(id)).flat_map(|id| [id, "\n"]).collect()))
    }

    /// The ids as the database reads them, with a line feed between two of them.
    pub(super) fn lines(&self) -> &str {
        self.0.strip_suffix(SEPARATOR).unwrap_or_default()
    }

    /// Adds the ids to the text of a request, as the members of a group.
    pub(super) fn write_json(&self, text: &mut String) {
        const JSON_OVERHEAD_BYTES: usize = r#"{"value":""},"#.len();
        text.reserve_exact(self.0.len() + self.iter().count() * JSON_OVERHEAD_BYTES + 10);
        let mut separator = "[";
        for id in self.iter() {
            text.extend([separator, "{\"value\":", &quote_filter_value(id), "}"]);
            separator = ",";
        }
        text.push_str(if self.is_empty() { "[]" } else { "]" });
    }
}

/// The set that has a run of ids.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    First,
    Second,
    Both,
}

/// Merges two texts of sorted lines into runs of neighbours that the same side has.
///
/// The planner compares a group with its link before each request. They differ in few runs, so this takes a few steps
/// however large the group is. A step for each id would make the first copy of a group cost the square of its size.
fn runs<'a>(mut first: &'a str, mut second: &'a str) -> impl Iterator<Item = (Side, &'a str)> {
    std::iter::from_fn(move || {
        let (side, length) = match (first.split_once(SEPARATOR), second.split_once(SEPARATOR)) {
            (None, None) => return None,
            (Some(_), None) => (Side::First, first.len()),
            (None, Some(_)) => (Side::Second, second.len()),
            (Some((id, _)), Some((other, _))) => match id.cmp(other) {
                Ordering::Less => (Side::First, lower_bound_from_start(first, other)),
                Ordering::Greater => (Side::Second, lower_bound_from_start(second, id)),
                Ordering::Equal => (Side::Both, length_of_common_lines(first.as_bytes(), second.as_bytes())),
            },
        };

        let run = if side == Side::Second { &second[..length] } else { &first[..length] };
        if side != Side::Second {
            first = &first[length..];
        }
        if side != Side::First {
            second = &second[length..];
        }
        Some((side, run))
    })
}

fn length_of_common_lines(first: &[u8], second: &[u8]) -> usize {
    const BLOCK_BYTES: usize = 512;
    let (first_blocks, _) = first.as_chunks::<BLOCK_BYTES>();
    let (second_blocks, _) = second.as_chunks::<BLOCK_BYTES>();
    let blocks = first_blocks.iter().zip(second_blocks);
    let mut length = blocks.take_while(|(ours, theirs)| ours == theirs).count() * BLOCK_BYTES;
    length += first[length..].iter().zip(&second[length..]).take_while(|(ours, theirs)| ours == theirs).count();
    first[..length].iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1)
}

/// As [`lower_bound`], but in growing parts of the text, so that a short run is cheap.
fn lower_bound_from_start(lines: &str, id: &str) -> usize {
    let mut start = 0;
    loop {
        let line_end = lines.as_bytes().iter().skip(2 * start).position(|byte| *byte == b'\n');
        let end = line_end.map_or(lines.len(), |after| 2 * start + after + 1);
        start += lower_bound(&lines[start..end], id);
        if start < end || end == lines.len() {
            return start;
        }
    }
}

/// The offset of `id` in sorted lines: where it is, or where it would be.
fn lower_bound(lines: &str, id: &str) -> usize {
    let mut start = 0;
    let mut end = lines.len();
    while start < end {
        let middle = start + (end - start) / 2;
        let is_end = |byte: &u8| *byte == b'\n';
        let line = lines.as_bytes()[start..middle].iter().rposition(is_end).map_or(start, |before| start + before + 1);
        let next = lines.as_bytes()[middle..].iter().position(is_end).map_or(lines.len(), |after| middle + after + 1);
        if lines[line..next].trim_end_matches(SEPARATOR) < id {
            start = next;
        } else {
            end = line;
        }
    }
    start
}

fn starts_with(lines: &str, id: &str) -> bool {
    lines.strip_prefix(id).is_some_and(|rest| rest.starts_with(SEPARATOR))
}

/// Reads ids that are each followed by a line feed.
impl From<String> for RemoteIds {
    fn from(text: String) -> Self {
        let is_sorted = text.split_terminator(SEPARATOR).is_sorted_by(|id, next| id < next);
        if is_sorted { Self(Arc::new(text)) } else { text.split_terminator(SEPARATOR).collect() }
    }
}

impl<'a> FromIterator<&'a str> for RemoteIds {
    fn from_iter<T: IntoIterator<Item = &'a str>>(ids: T) -> Self {
        let mut ids: Vec<&str> = ids.into_iter().collect();
        ids.sort_unstable();
        ids.dedup();
        let mut text = String::with_capacity(ids.iter().map(|id| id.len() + 1).sum());
        for id in ids {
            text.push_str(id);
            text.push(SEPARATOR);
        }
        Self(Arc::new(text))
    }
}

impl Serialize for RemoteIds {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.iter())
    }
}

impl<'de> Deserialize<'de> for RemoteIds {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Vec::<String>::deserialize(deserializer)?.iter().map(String::as_str).collect())
    }
}

impl fmt::Debug for RemoteIds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_large_group_and_its_link_differ_in_a_few_runs() {
        let ids: Vec<String> = (0..100_000).map(|n| format!("user{n:06}")).collect();
        let group: RemoteIds = ids[1..].iter().map(String::as_str).collect();
        let link: RemoteIds = ids[..40_000].iter().map(String::as_str).collect();
        assert_eq!(runs(&group.0, &link.0).count(), 3);
    }

    proptest! {
        #[test]
        fn remote_ids_behave_as_a_sorted_set(there in "[a-cä]{1,3}( [a-cä]{1,3}){0,20}", some in "[a-cä]{1,3}( [a-cä]{1,3}){0,5}") {
            let ids = RemoteIds::from(format!("{}\n", there.replace(' ', "\n")));
            let set: BTreeSet<&str> = there.split(' ').collect();
            prop_assert!(ids.iter().eq(set.iter().copied()));
            let both: BTreeSet<&str> = there.split(' ').chain(some.split(' ')).collect();
            prop_assert!(ids.union(&some.split(' ').collect()).iter().eq(both));
            let others = set.iter().copied().filter(|id| some.split(' ').all(|other| other != *id));
            prop_assert!(ids.without(&some.split(' ').collect()).iter().eq(others));
            for id in some.split(' ') {
                prop_assert_eq!(ids.contains(id), set.contains(id));
            }
        }

        #[test]
        fn remote_ids_with_long_runs_behave_as_a_sorted_set(runs in prop::collection::vec((0..3, 1..300), 0..8)) {
            let sides = runs.into_iter().flat_map(|(side, length)| (0..length).map(move |_| side));
            let all: Vec<(i32, String)> = sides.enumerate().map(|(n, side)| (side, format!("ä{n:04}"))).collect();
            let of = |sides: &[i32]| -> RemoteIds {
                all.iter().filter(|(side, _)| sides.contains(side)).map(|(_, id)| id.as_str()).collect()
            };
            prop_assert_eq!(of(&[0, 1]).union(&of(&[1, 2])), of(&[0, 1, 2]));
            prop_assert_eq!(of(&[0, 1]).without(&of(&[1, 2])), of(&[0]));
        }
    }

    #[test]
    fn remote_ids_serialize_as_json_members_and_database_lines() {
        let ids = RemoteIds::from("a\nd\"e\n".to_owned());
        let json = |ids: &RemoteIds| {
            let mut text = String::new();
            ids.write_json(&mut text);
            text
        };
        assert_eq!(
            (json(&ids), json(&RemoteIds::default())),
            (r#"[{"value":"a"},{"value":"d\"e"}]"#.into(), "[]".into())
        );
        assert_eq!((ids.has_more_than(1), ids.has_more_than(2)), (true, false));
        assert_eq!((ids.lines(), RemoteIds::default().lines()), ("a\nd\"e", ""));
    }
}
