//! Works out which filters an operator means by one text.

use std::collections::HashMap;
use std::fmt;

use sqlx::PgConnection;

use super::Criterion;
use super::meaning::{Meaning, Names, finds, guesses, known};
use super::typed::{halves, plain};
use crate::model::boxed::BoxFuture;

/// One meaning of a text: the filters that it stands for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reading(Vec<(Criterion, String)>);

impl Reading {
    /// The filters and their values.
    pub fn filters(&self) -> &[(Criterion, String)] {
        &self.0
    }

    fn id(&self) -> Option<&str> {
        self.0.iter().find(|(criterion, _)| *criterion == Criterion::Id).map(|(_, id)| id.as_str())
    }
}

impl fmt::Display for Reading {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts: Vec<_> =
            self.0.iter().map(|(criterion, value)| format!("{} “{value}”", criterion.words())).collect();
        f.write_str(&parts.join(" and "))
    }
}

/// The meanings of a text, the most likely first. There is at least one. A text may name two things in either order, as
/// `acme invoice 7` does.
///
/// # Errors
/// The database failed.
pub fn readings<'a>(
    connection: &'a mut PgConnection,
    text: &'a str,
) -> BoxFuture<'a, Result<Vec<Reading>, sqlx::Error>> {
    Box::pin(async move {
        let text = text.trim();
        let cuts = halves(text);
        let names = Names::among(connection, &[&[text], cuts.as_flattened()].concat()).await?;
        let mut reader = Reader { connection, names, known: HashMap::new(), found: Vec::new(), not_found: Vec::new() };
        let whole = alone(reader.known(text).await?);
        if whole.len() == 1 && cuts.is_empty() {
            return Ok(whole);
        }
        reader.try_all(whole.clone()).await?;
        reader.pairs_of_known(&cuts).await?;
        if reader.found.is_empty() {
            reader.guess(text, &cuts).await?;
        }
        let Reader { mut found, mut not_found, .. } = reader;
        // A delivery's id says everything, and the page leads straight to it.
        if found.first().is_some_and(|first| first.id().is_some()) {
            found.retain(|reading| reading.id().is_some());
            found.dedup_by(|one, other| one.id() == other.id());
            return Ok(found);
        }
        // A search without an index has seen only the latest deliveries, so a reading that found nothing may still be right.
        if found.is_empty() {
            found.push(not_found.remove(0));
            found.extend(alone(guesses(text)).into_iter().take(usize::from(found[0].0.len() > 1)));
        }
        let others: Vec<Reading> = whole.into_iter().filter(|reading| !found.contains(reading)).collect();
        Ok([found, others].concat())
    })
}

fn alone(meanings: Vec<Meaning>) -> Vec<Reading> {
    meanings.into_iter().map(|meaning| Reading(vec![meaning])).collect()
}

/// Each meaning of the first half with each of the second. A search has only one value for each filter.
fn pairs(firsts: &[Meaning], seconds: &[Meaning]) -> Vec<Reading> {
    let all = firsts.iter().flat_map(|first| seconds.iter().map(move |second| (first, second)));
    all.filter(|(first, second)| first.0 != second.0)
        .map(|(first, second)| Reading(vec![first.clone(), second.clone()]))
        .collect()
}

/// Tries readings from the most likely to the least, and sorts them by whether they find a delivery.
struct Reader<'a> {
    connection: &'a mut PgConnection,
    names: Names,
    known: HashMap<&'a str, Vec<Meaning>>,
    found: Vec<Reading>,
    not_found: Vec<Reading>,
}

impl<'a> Reader<'a> {
    async fn known(&mut self, text: &'a str) -> Result<Vec<Meaning>, sqlx::Error> {
        if let Some(meanings) = self.known.get(text) {
            return Ok(meanings.clone());
        }
        let meanings = known(self.connection, &self.names, text).await?;
        self.known.insert(text, meanings.clone());
        Ok(meanings)
    }

    async fn try_all(&mut self, readings: Vec<Reading>) -> Result<(), sqlx::Error> {
        for reading in readings {
            if !self.found.contains(&reading) && !self.not_found.contains(&reading) {
                let list =
                    if finds(self.connection, &reading.0).await? { &mut self.found } else { &mut self.not_found };
                list.push(reading);
            }
        }
        Ok(())
    }

    /// Tries the cuts whose halves both name something that exists.
    async fn pairs_of_known(&mut self, cuts: &[[&'a str; 2]]) -> Result<(), sqlx::Error> {
        for &[first, second] in cuts {
            // The longer half is less likely to exist, and it is cheaper to look for among the names of receivers.
            if !self.known(if first.len() > second.len() { first } else { second }).await?.is_empty() {
                let both = pairs(&self.known(first).await?, &self.known(second).await?);
                self.try_all(both).await?;
            }
        }
        Ok(())
    }

    /// Tries the readings with a value that no index knows. It tries at least one.
    async fn guess(&mut self, text: &str, cuts: &[[&'a str; 2]]) -> Result<(), sqlx::Error> {
        let (mut half_known, mut of_one_filter, mut unknown) = (Vec::new(), Vec::new(), alone(guesses(text)));
        for &[first, second] in cuts {
            let (firsts, seconds) = (self.known(first).await?, self.known(second).await?);
            half_known.push((first.len(), pairs(&firsts, &guesses(second))));
            half_known.push((second.len(), pairs(&guesses(first), &seconds)));
            // An address and its account's handle are both the filter `to`.
            let shared = |one: &Meaning, others: &[Meaning]| others.iter().any(|other| other.0 == one.0);
            of_one_filter.extend(firsts.iter().filter(|one| shared(one, &seconds)).cloned());
            of_one_filter.extend(seconds.iter().filter(|one| shared(one, &firsts)).cloned());
            // The filter `text` takes two values itself.
            unknown.push(Reading(vec![(Criterion::Text, format!("{} {}", plain(first), plain(second)))]));
        }
        half_known.sort_by_key(|(known_length, _)| std::cmp::Reverse(*known_length));
        of_one_filter.retain(|(criterion, _)| *criterion != Criterion::Text);
        for readings in half_known.into_iter().map(|(_, readings)| readings).chain([unknown, alone(of_one_filter)]) {
            if self.found.is_empty() {
                self.try_all(readings).await?;
            }
        }
        Ok(())
    }
}
