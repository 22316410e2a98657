//! Checks each template against the fields of its content, without rendering it. The template engine's strict mode finds neither a
//! missing name inside a condition nor a field that is never shown. So [`Renderer::new`](super::Renderer::new) runs this check.

mod place;
mod scope;
#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests;
mod walk;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use self::scope::Field;
use self::walk::Walk;
use super::Content;
use super::error::TemplateError;
use super::facts::{FactKind, Facts, Twin};
use super::needs::Needs;
use super::templates::{Parsed, ParsedText, Sources, file};

/// The included templates of one twin, by name.
pub(super) type Parts = BTreeMap<String, Parsed>;

/// Checks all templates.
///
/// # Errors
/// The first fault found.
pub(super) fn check(sources: &Sources<'_>) -> Result<(), TemplateError> {
    if let Some(source) = sources.contents.iter().find(|source| !Content::NAMES.contains(&source.name)) {
        return Err(TemplateError::Unclaimed { template: source.name.to_owned() });
    }
    let (text, html) = (parts(sources, Twin::Text)?, parts(sources, Twin::Html)?);
    let mut included = BTreeSet::new();
    for (name, facts) in facts_by_name() {
        let missing = |twin| TemplateError::Missing { template: file(name, twin) };
        let source = sources.contents.iter().find(|source| source.name == name).ok_or_else(|| missing(Twin::Text))?;
        let ParsedText { subject, body } = source.parse_text()?.ok_or_else(|| missing(Twin::Text))?;
        included.extend(check_built_in(name, &facts, Twin::Text, &[&subject, &body], &text)?);
        let page = source.parse(Twin::Html)?.ok_or_else(|| missing(Twin::Html))?;
        included.extend(check_built_in(name, &facts, Twin::Html, &[&page], &html)?);
    }
    match text.values().chain(html.values()).find(|part| !included.contains(&part.file)) {
        Some(part) => Err(TemplateError::Unclaimed { template: part.file.clone() }),
        None => Ok(()),
    }
}

/// The fields of an e-mail.
pub(super) enum Fields<'a> {
    /// Those of a built-in content.
    Facts(&'a Facts),
    /// Those that an operator has made up for a new e-mail. The check adds what the templates need of them.
    Sample(&'a Map<String, Value>, &'a mut Needs),
}

/// Checks one twin of an e-mail in an operator's folder. It may leave out any field but a secret link.
///
/// Returns the sources of its words: files, and facts that Postrider writes in English.
pub(super) fn check_authored(
    mail: &str,
    fields: &mut Fields<'_>,
    twin: Twin,
    templates: &[&Parsed],
    parts: &Parts,
) -> Result<BTreeSet<String>, TemplateError> {
    const LINK: &str = "link";
    const STEPS: &str = "done";
    let needs_link = matches!(fields, Fields::Facts(facts) if facts.iter().any(|fact| fact.name == LINK));
    let is_built_in = matches!(fields, Fields::Facts(_));
    let (scope, needs) = match fields {
        Fields::Facts(facts) => (Field::root(facts, twin).and_like(&facts.neutral), None),
        Fields::Sample(sample, needs) => (Field::root(&Facts::default(), twin).and_like(sample), Some(&mut **needs)),
    };
    let mut walk = Walk::new(twin, parts).authored(mail, needs);
    templates.iter().try_for_each(|template| walk.template(template, &scope))?;
    if is_built_in && walk.told.said.contains(STEPS) {
        walk.with_words.insert(format!("the field {STEPS}"));
    }
    match templates.last() {
        Some(body) if needs_link && !walk.told.said.contains(LINK) && !walk.told.targets.contains(LINK) => {
            Err(TemplateError::UnusedField { template: body.file.clone(), field: LINK.to_owned() })
        }
        _ => Ok(walk.with_words),
    }
}

fn parts(sources: &Sources<'_>, twin: Twin) -> Result<Parts, TemplateError> {
    let mut parts = Parts::new();
    for part in &sources.parts {
        if let Some(parsed) = part.parse(twin)? {
            parts.insert(part.name.to_owned(), parsed);
        }
    }
    Ok(parts)
}

/// The facts of each content. All samples of a content have the same facts with other values, so one sample is enough.
pub(super) fn facts_by_name() -> BTreeMap<&'static str, Facts> {
    Content::samples().iter().map(|sample| (sample.name(), sample.facts())).collect()
}

/// Checks that one twin of a built-in e-mail shows every fact, in HTML each link also as a target. Returns the files that it
/// includes.
fn check_built_in(
    name: &str,
    facts: &Facts,
    twin: Twin,
    templates: &[&Parsed],
    parts: &Parts,
) -> Result<BTreeSet<String>, TemplateError> {
    let mut walk = Walk::new(twin, parts);
    let scope = Field::root(facts, twin);
    templates.iter().try_for_each(|template| walk.template(template, &scope))?;
    for fact in facts.iter() {
        let needs_target = twin == Twin::Html && fact.kind == FactKind::Link;
        if !walk.told.said.contains(fact.name) || (needs_target && !walk.told.targets.contains(fact.name)) {
            return Err(TemplateError::UnusedField { template: file(name, twin), field: fact.name.to_owned() });
        }
    }
    Ok(walk.included)
}
