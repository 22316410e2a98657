//! Checks each template against the fields of its content, without rendering it. The template engine's strict mode
//! finds neither a missing name inside a condition nor a field that is never shown. So
//! [`Renderer::new`](super::Renderer::new) runs this check.

mod html_scanner;
mod scope;
#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests;
mod walk;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use self::scope::Binding;
use self::walk::TemplateWalker;
use super::Content;
use super::error::TemplateError;
use super::field_schema::FieldSchema;
use super::templates::{ParsedTemplate, ParsedTextTemplate, TemplateSources, file_name};
use super::variables::{TemplateFormat, TemplateVariables, VariableKind};

/// The included templates of one format, by name.
pub(super) type Partials = BTreeMap<String, ParsedTemplate>;

/// Checks all templates.
///
/// # Errors
/// The first error found.
pub(super) fn check_embedded_templates(sources: &TemplateSources<'_>) -> Result<(), TemplateError> {
    if let Some(source) = sources.contents.iter().find(|source| !Content::NAMES.contains(&source.name)) {
        return Err(TemplateError::Unclaimed { template: source.name.to_owned() });
    }
    let text = parse_partials(sources, TemplateFormat::Text)?;
    let html = parse_partials(sources, TemplateFormat::Html)?;
    let mut included = BTreeSet::new();
    for (name, variables) in variables_by_content() {
        let missing = |format| TemplateError::Missing { template: file_name(name, format) };
        let source =
            sources.contents.iter().find(|source| source.name == name).ok_or_else(|| missing(TemplateFormat::Text))?;
        let ParsedTextTemplate { subject, body } = source.parse_text()?.ok_or_else(|| missing(TemplateFormat::Text))?;
        included.extend(check_built_in_template(name, &variables, TemplateFormat::Text, &[&subject, &body], &text)?);
        let page = source.parse(TemplateFormat::Html)?.ok_or_else(|| missing(TemplateFormat::Html))?;
        included.extend(check_built_in_template(name, &variables, TemplateFormat::Html, &[&page], &html)?);
    }
    match text.values().chain(html.values()).find(|partial| !included.contains(&partial.file)) {
        Some(partial) => Err(TemplateError::Unclaimed { template: partial.file.clone() }),
        None => Ok(()),
    }
}

/// The fields of an e-mail.
pub(super) enum AvailableFields<'a> {
    /// Those of a built-in content.
    BuiltIn(&'a TemplateVariables),
    /// Those that an operator has made up for a new e-mail. The check adds what the templates need of them.
    Sample(&'a Map<String, Value>, &'a mut FieldSchema),
}

/// Checks one format of an e-mail in an operator's folder. The template may leave out any field but a secret link.
///
/// Returns the sources of its translatable text: files, and variables that Postrider writes in English.
pub(super) fn check_custom_template(
    mail: &str,
    fields: &mut AvailableFields<'_>,
    format: TemplateFormat,
    templates: &[&ParsedTemplate],
    partials: &Partials,
) -> Result<BTreeSet<String>, TemplateError> {
    const LINK_FIELD: &str = "link";
    /// What was done to secure an account. Postrider fills it with English sentences.
    const ENGLISH_STEPS_FIELD: &str = "done";

    let needs_link = match fields {
        AvailableFields::BuiltIn(variables) => variables.iter().any(|variable| variable.name == LINK_FIELD),
        AvailableFields::Sample(..) => false,
    };
    let is_built_in = matches!(fields, AvailableFields::BuiltIn(_));
    let (scope, schema) = match fields {
        AvailableFields::BuiltIn(variables) => {
            (Binding::root(variables, format).with_sample_fields(&variables.language_neutral), None)
        }
        AvailableFields::Sample(sample, schema) => {
            (Binding::root(&TemplateVariables::default(), format).with_sample_fields(sample), Some(&mut **schema))
        }
    };

    let mut walker = TemplateWalker::new(format, partials).for_custom_mail(mail, schema);
    templates.iter().try_for_each(|template| walker.walk_template(template, &scope))?;
    if is_built_in && walker.used.in_text.contains(ENGLISH_STEPS_FIELD) {
        walker.translatable.insert(format!("the field {ENGLISH_STEPS_FIELD}"));
    }

    let uses_link = walker.used.in_text.contains(LINK_FIELD) || walker.used.in_href.contains(LINK_FIELD);
    if needs_link
        && !uses_link
        && let Some(body) = templates.last()
    {
        return Err(TemplateError::UnusedField { template: body.file.clone(), field: LINK_FIELD.to_owned() });
    }
    Ok(walker.translatable)
}

fn parse_partials(sources: &TemplateSources<'_>, format: TemplateFormat) -> Result<Partials, TemplateError> {
    let mut partials = Partials::new();
    for partial in &sources.partials {
        if let Some(parsed) = partial.parse(format)? {
            partials.insert(partial.name.to_owned(), parsed);
        }
    }
    Ok(partials)
}

/// The variables of each content. All samples of a content have the same variables with other values, so one sample is
/// enough.
pub(super) fn variables_by_content() -> BTreeMap<&'static str, TemplateVariables> {
    Content::samples().iter().map(|sample| (sample.name(), sample.variables())).collect()
}

/// Checks that one format of a built-in e-mail shows every variable, in HTML each link also as a target. Returns the
/// files that it includes.
fn check_built_in_template(
    name: &str,
    variables: &TemplateVariables,
    format: TemplateFormat,
    templates: &[&ParsedTemplate],
    partials: &Partials,
) -> Result<BTreeSet<String>, TemplateError> {
    let mut walker = TemplateWalker::new(format, partials);
    let scope = Binding::root(variables, format);
    templates.iter().try_for_each(|template| walker.walk_template(template, &scope))?;
    for variable in variables.iter() {
        let needs_target = format == TemplateFormat::Html && variable.kind == VariableKind::Link;
        if !walker.used.in_text.contains(variable.name)
            || (needs_target && !walker.used.in_href.contains(variable.name))
        {
            return Err(TemplateError::UnusedField {
                template: file_name(name, format),
                field: variable.name.to_owned(),
            });
        }
    }
    Ok(walker.included)
}
