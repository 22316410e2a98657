//! Works out which filters an operator means by one text.

use std::collections::HashMap;
use std::fmt;

use sqlx::PgConnection;

use super::Criterion;
use super::candidates::{CandidateFilter, MatchedNames, find_known_filters, guess_filters, has_matches};
use super::input::{normalize, two_way_splits};
use crate::model::boxed::BoxFuture;

/// One meaning of a text: the filters that it stands for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Interpretation(Vec<(Criterion, String)>);

impl Interpretation {
    /// The filters and their values.
    pub fn filters(&self) -> &[(Criterion, String)] {
        &self.0
    }

    fn delivery_id(&self) -> Option<&str> {
        self.0.iter().find(|(criterion, _)| *criterion == Criterion::Id).map(|(_, id)| id.as_str())
    }
}

impl fmt::Display for Interpretation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts: Vec<_> =
            self.0.iter().map(|(criterion, value)| format!("{} “{value}”", criterion.label())).collect();
        f.write_str(&parts.join(" and "))
    }
}

/// The meanings of a text, the most likely first. There is at least one. A text may name two things in either order, as
/// `acme invoice 7` does.
///
/// # Errors
/// The database failed.
pub fn interpret<'a>(
    connection: &'a mut PgConnection,
    text: &'a str,
) -> BoxFuture<'a, Result<Vec<Interpretation>, sqlx::Error>> {
    Box::pin(async move {
        let text = text.trim();
        let splits = two_way_splits(text);
        let names = MatchedNames::load(connection, &[&[text], splits.as_flattened()].concat()).await?;
        let mut interpreter =
            Interpreter { connection, names, cache: HashMap::new(), found: Vec::new(), not_found: Vec::new() };

        let of_whole_text = single_filter_interpretations(interpreter.cached_filters(text).await?);
        if of_whole_text.len() == 1 && splits.is_empty() {
            return Ok(of_whole_text);
        }

        interpreter.try_all(of_whole_text.clone()).await?;
        interpreter.try_known_pairs(&splits).await?;
        if interpreter.found.is_empty() {
            interpreter.try_guesses(text, &splits).await?;
        }

        let Interpreter { mut found, mut not_found, .. } = interpreter;
        // A delivery's id makes other meanings needless, because the page goes straight to that delivery.
        if found.first().is_some_and(|first| first.delivery_id().is_some()) {
            found.retain(|interpretation| interpretation.delivery_id().is_some());
            found.dedup_by(|later, other| later.delivery_id() == other.delivery_id());
            return Ok(found);
        }

        // Nothing matched, so offer the most likely meaning. It may still be right, because a search without an index
        // has seen only the latest deliveries.
        if found.is_empty() {
            let most_likely = not_found.remove(0); // `try_guesses` has tried at least one
            let has_several_filters = most_likely.0.len() > 1;
            found.push(most_likely);
            if has_several_filters {
                let best_guess_for_whole_text = single_filter_interpretations(guess_filters(text)).into_iter().next();
                found.extend(best_guess_for_whole_text);
            }
        }

        let others: Vec<Interpretation> =
            of_whole_text.into_iter().filter(|interpretation| !found.contains(interpretation)).collect();
        Ok([found, others].concat())
    })
}

fn single_filter_interpretations(candidates: Vec<CandidateFilter>) -> Vec<Interpretation> {
    candidates.into_iter().map(|candidate| Interpretation(vec![candidate])).collect()
}

/// Each candidate of the first half with each of the second. A search has only one value for each filter.
fn pair_candidates(firsts: &[CandidateFilter], seconds: &[CandidateFilter]) -> Vec<Interpretation> {
    let all = firsts.iter().flat_map(|first| seconds.iter().map(move |second| (first, second)));
    all.filter(|(first, second)| first.0 != second.0)
        .map(|(first, second)| Interpretation(vec![first.clone(), second.clone()]))
        .collect()
}

/// Tries interpretations from the most likely to the least, and sorts them by whether they find a delivery.
struct Interpreter<'a> {
    connection: &'a mut PgConnection,
    names: MatchedNames,
    cache: HashMap<&'a str, Vec<CandidateFilter>>,
    found: Vec<Interpretation>,
    not_found: Vec<Interpretation>,
}

impl<'a> Interpreter<'a> {
    async fn cached_filters(&mut self, text: &'a str) -> Result<Vec<CandidateFilter>, sqlx::Error> {
        if let Some(candidates) = self.cache.get(text) {
            return Ok(candidates.clone());
        }
        let candidates = find_known_filters(self.connection, &self.names, text).await?;
        self.cache.insert(text, candidates.clone());
        Ok(candidates)
    }

    async fn try_all(&mut self, interpretations: Vec<Interpretation>) -> Result<(), sqlx::Error> {
        for interpretation in interpretations {
            if !self.found.contains(&interpretation) && !self.not_found.contains(&interpretation) {
                let list = if has_matches(self.connection, &interpretation.0).await? {
                    &mut self.found
                } else {
                    &mut self.not_found
                };
                list.push(interpretation);
            }
        }
        Ok(())
    }

    /// Tries the splits whose halves both name something that exists.
    async fn try_known_pairs(&mut self, splits: &[[&'a str; 2]]) -> Result<(), sqlx::Error> {
        for &[first, second] in splits {
            // The longer half is less likely to exist, and it is cheaper to look for among the names of receivers.
            if !self.cached_filters(if first.len() > second.len() { first } else { second }).await?.is_empty() {
                let both = pair_candidates(&self.cached_filters(first).await?, &self.cached_filters(second).await?);
                self.try_all(both).await?;
            }
        }
        Ok(())
    }

    /// Tries the interpretations with a value that no index knows. It tries at least one.
    async fn try_guesses(&mut self, text: &str, splits: &[[&'a str; 2]]) -> Result<(), sqlx::Error> {
        let mut half_known = Vec::new();
        let mut with_shared_criterion = Vec::new();
        let mut unknown = single_filter_interpretations(guess_filters(text));

        for &[first, second] in splits {
            let first_filters = self.cached_filters(first).await?;
            let second_filters = self.cached_filters(second).await?;
            half_known.push((first.len(), pair_candidates(&first_filters, &guess_filters(second))));
            half_known.push((second.len(), pair_candidates(&guess_filters(first), &second_filters)));

            // An address and its account's handle are both the filter `to`.
            let shares_criterion = |candidate: &CandidateFilter, others: &[CandidateFilter]| {
                others.iter().any(|other| other.0 == candidate.0)
            };
            with_shared_criterion
                .extend(first_filters.iter().filter(|candidate| shares_criterion(candidate, &second_filters)).cloned());
            with_shared_criterion
                .extend(second_filters.iter().filter(|candidate| shares_criterion(candidate, &first_filters)).cloned());
            // The filter `text` takes two values itself.
            unknown
                .push(Interpretation(vec![(Criterion::Text, format!("{} {}", normalize(first), normalize(second)))]));
        }

        // These pair a known half of the text with a guess for the other. Try the longest known half first.
        half_known.sort_by_key(|(known_length, _)| std::cmp::Reverse(*known_length));
        with_shared_criterion.retain(|(criterion, _)| *criterion != Criterion::Text);

        let half_known = half_known.into_iter().map(|(_, interpretations)| interpretations);
        for interpretations in half_known.chain([unknown, single_filter_interpretations(with_shared_criterion)]) {
            if self.found.is_empty() {
                self.try_all(interpretations).await?;
            }
        }
        Ok(())
    }
}
