//! The conditions that callers add to a search. The queue knows nothing of payloads, so channels bring their own SQL.

/// An index of deliveries `d` over `postrider.index_key` and the id.
#[derive(Debug)]
pub(crate) struct SearchIndex {
    /// The text that `index_key` hashes.
    pub(crate) key: &'static str,
    /// The condition of the index.
    pub(crate) predicate: &'static str,
}

/// A condition, and the indexes that hold all its matches.
#[derive(Debug, Clone)]
pub(crate) struct SearchTerm {
    /// SQL about a delivery `d`. `$0` stands for `values`.
    pub(super) condition: String,
    pub(super) values: Vec<String>,
    /// Matches are in this index, under one of `values`.
    pub(super) index: Option<&'static SearchIndex>,
    /// Matches that are not in `index` belong to these owners. Without either, no index helps.
    pub(super) owners: Option<Vec<String>>,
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
        let SearchIndex { key, predicate } = index;
        let condition = format!(
            "{predicate} and {key} = any (array(select pg_catalog.unnest(postrider.lower_forms(words => k.key)) from pg_catalog.unnest($0) as k (key)))"
        );
        Self { index: Some(index), ..Self::without_index(&condition, keys) }
    }

    /// The deliveries `d` that meet a condition in SQL. `$0` stands for `values`, a `text[]`.
    pub(crate) fn without_index(condition: &str, values: Vec<String>) -> Self {
        Self { condition: condition.to_owned(), values, index: None, owners: None }
    }

    /// Narrows a term by a condition in SQL.
    pub(crate) fn and_where(self, condition: &str) -> Self {
        Self { condition: format!("({}) and {condition}", self.condition), ..self }
    }

    /// Adds to a term of [`SearchTerm::from_index_keys`] the deliveries of these owners that meet `condition`.
    pub(crate) fn or_owners_where(mut self, owners: Vec<String>, condition: &str) -> Self {
        let first = self.values.len() + 1;
        self.condition = format!("({}) or (d.owner = any ($0[{first}:]) and {condition})", self.condition);
        self.values.extend(owners.iter().cloned());
        Self { owners: Some(owners), ..self }
    }

    /// The values to look up in `index`. The owners follow them in `values`.
    pub(super) fn index_keys(&self) -> &[String] {
        let owners = self.owners.as_ref().map_or(0, Vec::len);
        if self.index.is_some() { &self.values[..self.values.len() - owners] } else { &[] }
    }

    pub(super) const fn has_index(&self) -> bool {
        self.index.is_some() || self.owners.is_some()
    }
}
