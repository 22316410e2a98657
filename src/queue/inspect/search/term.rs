//! The conditions that callers add to a search. The queue knows nothing of payloads, so channels bring their own SQL.

/// An index of deliveries `d` over `postrider.index_key` and the id.
#[derive(Debug)]
pub(crate) struct SearchIndex {
    /// The text that `index_key` hashes.
    pub(crate) key: &'static str,
    /// The condition of the index.
    pub(crate) predicate: &'static str,
    /// Whether `key` is in lower case, so that a search ignores the letter case.
    pub(crate) is_lower_case: bool,
}

/// A condition, and the indexes that hold all its matches.
#[derive(Debug, Clone)]
pub(crate) struct SearchTerm {
    /// SQL about a delivery `d`. `$0` stands for `values`.
    pub(super) condition: String,
    pub(super) values: Vec<String>,
    /// Matches are in one of these indexes, under one of `values`.
    pub(super) indexes: Vec<&'static SearchIndex>,
    /// Matches that are not in `indexes` belong to these owners. Without either, no index helps.
    pub(super) owners: Option<Vec<String>>,
    /// The matches in this channel are neither in `indexes` nor of `owners`, so only a scan finds them.
    pub(super) unindexed_channel: Option<&'static str>,
}

impl SearchTerm {
    /// The deliveries of these owners.
    pub(crate) fn from_owners(mut owners: Vec<String>) -> Self {
        owners.sort_unstable();
        owners.dedup();
        Self { owners: Some(owners.clone()), ..Self::without_index("d.owner = any ($0)", owners) }
    }

    /// The deliveries that have one of `keys` in this index, in any letter case. The index's key must be in lower case.
    pub(crate) fn from_index_keys(index: &'static SearchIndex, keys: Vec<String>) -> Self {
        let SearchIndex { key, predicate, .. } = index;
        let condition = format!(
            "{predicate} and {key} = any (array(select pg_catalog.unnest(postrider.lower_forms(words => k.key)) from pg_catalog.unnest($0) as k (key)))"
        );
        Self { indexes: vec![index], ..Self::without_index(&condition, keys) }
    }

    /// Adds no condition, but says where the matches of the search's filter are: in `index` under one of `keys`, or
    /// among the deliveries of `owner`, or else in `unindexed_channel`.
    pub(crate) fn locating_filter(
        index: &'static SearchIndex,
        keys: Vec<String>,
        owner: String,
        unindexed_channel: &'static str,
    ) -> Self {
        Self {
            condition: "true".to_owned(),
            values: [keys, vec![owner.clone()]].concat(),
            indexes: vec![index],
            owners: Some(vec![owner]),
            unindexed_channel: Some(unindexed_channel),
        }
    }

    /// The deliveries `d` that meet a condition in SQL. `$0` stands for `values`, a `text[]`.
    pub(crate) fn without_index(condition: &str, values: Vec<String>) -> Self {
        Self { condition: condition.to_owned(), values, indexes: Vec::new(), owners: None, unindexed_channel: None }
    }

    /// Narrows a term by a condition in SQL.
    pub(crate) fn and_where(self, condition: &str) -> Self {
        Self { condition: format!("({}) and {condition}", self.condition), ..self }
    }

    /// Adds to a term of [`SearchTerm::from_index_keys`] the deliveries that meet `condition`. They must be in `index`,
    /// under one of the term's keys.
    pub(crate) fn or_in_index_where(mut self, index: &'static SearchIndex, condition: &str) -> Self {
        self.indexes.push(index);
        Self { condition: format!("({}) or ({condition})", self.condition), ..self }
    }

    /// Adds to a term of [`SearchTerm::from_index_keys`] the deliveries of these owners that meet `condition`.
    pub(crate) fn or_owners_where(mut self, owners: Vec<String>, condition: &str) -> Self {
        let first = self.values.len() + 1;
        self.condition = format!("({}) or (d.owner = any ($0[{first}:]) and {condition})", self.condition);
        self.values.extend(owners.iter().cloned());
        Self { owners: Some(owners), ..self }
    }

    /// The values to look up in `indexes`. The owners follow them in `values`.
    pub(super) fn index_keys(&self) -> &[String] {
        let owners = self.owners.as_ref().map_or(0, Vec::len);
        if self.indexes.is_empty() { &[] } else { &self.values[..self.values.len() - owners] }
    }

    /// Whether indexes hold all its matches in these channels.
    pub(super) fn has_index_for(&self, channels: &[String]) -> bool {
        (!self.indexes.is_empty() || self.owners.is_some())
            && channels.iter().all(|channel| Some(channel.as_str()) != self.unindexed_channel)
    }
}
