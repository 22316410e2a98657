//! Renders contents with the templates.

use std::fmt;
use std::path::Path;

use chrono::{DateTime, Utc};
use handlebars::{Handlebars, no_escape};
use serde_json::{Map, Value, json};

use super::empty_lines::collapse_empty_lines;
use super::error::{RenderError, TemplateError};
use super::escape::{self, encode_queries};
use super::folder::TemplateFolder;
use super::templates::{
    ParsedTemplate, ParsedTextTemplate, SUBJECT_SUFFIX, TemplateSources, embedded_sources, file_name,
};
use super::variables::{TemplateFormat, is_link};
use super::{Content, FieldValues, check, fields, lists, sanitize};

/// The service that the e-mails come from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Letterhead {
    /// The service's name, as its users know it.
    pub service: String,
    /// The URL of its start page, where users find help.
    pub home: String,
}

/// The rendered parts of an e-mail.
#[derive(Clone, PartialEq, Eq)]
pub struct Rendered {
    /// The subject: one line without controls.
    pub subject: String,
    /// The plain text. Its lines are not wrapped.
    pub text: String,
    /// The HTML page. Empty if an operator's e-mail has only a text.
    pub html: String,
}

impl fmt::Debug for Rendered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Rendered")
    }
}

/// Renders contents. The templates are checked when it is created.
#[derive(Clone)]
pub struct Renderer {
    service: String,
    home: String,
    built_in: TemplateRegistries,
    /// Empty without a folder.
    folder: TemplateFolder,
}

/// The reason why a name and fields give no e-mail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::channels::mail) enum RenderFieldsError {
    MissingTemplate,
    InvalidFields,
}

impl fmt::Debug for Renderer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Renderer").field("service", &self.service).field("home", &self.home).finish_non_exhaustive()
    }
}

impl Renderer {
    /// Uses the templates that are compiled into the program.
    ///
    /// # Errors
    /// The first template found that does not fit its content.
    pub fn new(letterhead: &Letterhead) -> Result<Self, TemplateError> {
        Self::from_sources(letterhead, &embedded_sources())
    }

    /// Uses the templates in `folder` too, which replace built-in ones and add e-mails and languages. docs/templates.md
    /// describes the folder. Logs a warning for each ignored file and untranslated part. Blocks while it reads.
    ///
    /// A mail gets the closest language that has its template: `es-MX` looks in `es-MX/`, `es-419/` and `es/`, and
    /// `zh-TW` in `zh-TW/`, `zh-Hant/` and `zh/`. Other regions with the same script come next, and the default
    /// templates last. English is an exception: `en-US` gets the default templates even if there is `en-GB/`. Letter
    /// case and `_` or `-` do not matter. A language inherits partials in the same way.
    ///
    /// A call must pass each member of an object that the template shows, unless it is shown only under a condition on
    /// the same object. With `{{#each bills}}{{#if paid}}{{date}}{{/if}}{{/each}}`, an unpaid bill needs no `date`.
    /// While replicas have different versions of a template, the fields must fit one of them.
    ///
    /// In a condition, null, `false`, 0, and an empty text, list or object are false. `@first` and `@last` work only as
    /// conditions. HTML also has `{{letter.subject}}`. A value in a link's query is not percent-encoded a second time.
    /// Your versions of the built-in templates get times as `2026-01-31 09:30 UTC`.
    ///
    /// # Errors
    /// The first file found that cannot be read or does not fit its e-mail.
    pub fn from_folder(letterhead: &Letterhead, folder: &Path) -> Result<Self, TemplateError> {
        let renderer = Self { folder: TemplateFolder::read(folder)?, ..Self::new(letterhead)? };
        renderer.folder.languages().try_for_each(|language| renderer.previews(language).map(drop))?;
        Ok(renderer)
    }

    /// Checks the templates and uses them.
    pub(super) fn from_sources(letterhead: &Letterhead, sources: &TemplateSources<'_>) -> Result<Self, TemplateError> {
        let service = sanitize::clean_name(&letterhead.service);
        if service.is_empty() || !is_link(&letterhead.home) {
            return Err(TemplateError::Letterhead);
        }
        check::check_embedded_templates(sources)?;
        let mut built_in = TemplateRegistries::new();
        for partial in &sources.partials {
            for format in [TemplateFormat::Text, TemplateFormat::Html] {
                if let Some(parsed) = partial.parse(format)? {
                    built_in.register_partial(partial.name, format, parsed);
                }
            }
        }
        for content in &sources.contents {
            built_in.register_mail(content.name, content.parse_text()?, content.parse(TemplateFormat::Html)?);
        }
        let renderer = Self { service, home: letterhead.home.clone(), built_in, folder: TemplateFolder::default() };
        renderer.previews("")?;
        Ok(renderer)
    }

    /// Renders a content in the default language. Equal contents give equal texts in every attempt, and in every
    /// process with the same templates.
    ///
    /// # Errors
    /// See [`RenderError`].
    pub fn render(&self, content: &Content) -> Result<Rendered, RenderError> {
        self.render_in_language(content, "")
    }

    /// Renders every e-mail with made-up fields, and returns each with its name. A name may come more than once.
    ///
    /// # Errors
    /// A template cannot render its sample. No renderer is made with such a template.
    pub fn previews(&self, language: &str) -> Result<Vec<(String, Rendered)>, TemplateError> {
        let samples = Content::samples();
        let built_in = samples.iter().map(|sample| (sample.name(), self.render_in_language(sample, language).ok()));
        let added = self.folder.added_mails.iter();
        let added = added.map(|(name, mail)| {
            (name.as_str(), self.render_added_mail(name, &mail.sample.clone().into(), language).ok())
        });
        let named = |(name, rendered): (&str, Option<Rendered>)| {
            let unrenderable = || TemplateError::Unrenderable { template: file_name(name, TemplateFormat::Text) };
            Ok((name.to_owned(), rendered.ok_or_else(unrenderable)?))
        };
        built_in.map(named).chain(added.map(named)).collect()
    }

    /// The e-mails that the operator has added, as `postrider.check_mail_offered` reads them: the names of each one's
    /// fields, and their shape. Other releases read offers as lists of texts, so a shape is one text of JSON.
    pub(in crate::channels::mail) fn advertised_templates(&self) -> impl Iterator<Item = (String, Vec<String>)> {
        self.folder.added_mails.iter().flat_map(|(name, mail)| {
            let names = (format!("template {name}"), mail.sample.keys().cloned().collect());
            [names, (format!("shape {name}"), vec![json!(mail.schema).to_string()])]
        })
    }

    /// Renders the e-mail `name` of a host that recorded it at the time `recorded_at`.
    pub(in crate::channels::mail) fn render_fields(
        &self,
        name: &str,
        values: &FieldValues,
        language: &str,
        recorded_at: DateTime<Utc>,
    ) -> Result<Rendered, RenderFieldsError> {
        if !Content::NAMES.contains(&name) {
            return self.render_added_mail(name, values, language);
        }
        let content = fields::parse_built_in_content(name, values.built_in_fields(), recorded_at)
            .ok_or(RenderFieldsError::InvalidFields)?;
        self.render_in_language(&content, language).map_err(|_| RenderFieldsError::InvalidFields)
    }

    fn render_added_mail(
        &self,
        name: &str,
        values: &FieldValues,
        language: &str,
    ) -> Result<Rendered, RenderFieldsError> {
        let language = self.folder.find_templates(name, language).ok_or(RenderFieldsError::MissingTemplate)?;
        // The call has not checked the fields if no replica ran, or if it saw only a seal. Those that it would refuse
        // must not go out with gaps.
        let (registries, values) = match self
            .folder
            .added_mails
            .get(name)
            .and_then(|mail| mail.schema.extract_used_fields(values.as_json()))
        {
            Some(fit) => (&language.lenient, Some(fit)),
            None => (&language.registries, fields::parse_sanitized_tree(values.as_json())),
        };
        let Some(Value::Object(values)) = values else { return Err(RenderFieldsError::InvalidFields) };
        self.render_templates(registries, name, values.clone(), values).ok_or(RenderFieldsError::InvalidFields)
    }

    /// Whether the operator has templates for any language.
    pub(in crate::channels::mail) fn has_languages(&self) -> bool {
        self.folder.languages().any(|language| !language.is_empty())
    }

    pub(in crate::channels::mail) fn render_in_language(
        &self,
        content: &Content,
        language: &str,
    ) -> Result<Rendered, RenderError> {
        let variables = content.variables();
        let name = content.name();
        let mut text = variables.values(TemplateFormat::Text)?;
        let mut html = variables.values(TemplateFormat::Html)?;
        let language = self.folder.find_templates(name, language);
        if language.is_some_and(|language| language.mails.get(name) == Some(&true)) {
            text.extend(variables.language_neutral.clone());
            html.extend(variables.language_neutral);
        }
        let registries = language.map_or(&self.built_in, |language| &language.registries);
        self.render_templates(registries, name, text, html).ok_or(RenderError::Template { content: name })
    }

    /// Drops the errors of the template engine, because they may quote a value.
    fn render_templates(
        &self,
        registries: &TemplateRegistries,
        name: &str,
        mut text_values: Map<String, Value>,
        mut html_values: Map<String, Value>,
    ) -> Option<Rendered> {
        let mut letter = json!({ "service": self.service, "home": self.home });
        text_values.insert(LETTERHEAD_VARIABLE.to_owned(), letter.clone());
        // The values are clean already. Keep their direction marks.
        let subject = sanitize::clean_line(&registries.text.render(&subject_template_name(name), &text_values).ok()?);
        let text = collapse_empty_lines(&registries.text.render(name, &text_values).ok()?);
        letter["subject"] = json!(subject);
        html_values.insert(LETTERHEAD_VARIABLE.to_owned(), letter);
        let html = registries.html.has_template(name).then(|| registries.html.render(name, &html_values));
        Some(Rendered { subject, text, html: html.transpose().ok()?.unwrap_or_default() })
    }
}

/// The templates of one language, ready to render.
#[derive(Clone)]
pub(super) struct TemplateRegistries {
    text: Handlebars<'static>,
    html: Handlebars<'static>,
}

impl TemplateRegistries {
    pub(super) fn new() -> Self {
        Self { text: build_registry(no_escape), html: build_registry(escape::escape_html) }
    }

    pub(super) fn to_lenient(&self) -> Self {
        let mut lenient = self.clone();
        for registry in [&mut lenient.text, &mut lenient.html] {
            registry.set_strict_mode(false);
            registry.register_helper("each", Box::new(lists::EachHelper));
        }
        lenient
    }

    pub(super) fn register_mail(&mut self, name: &str, text: Option<ParsedTextTemplate>, html: Option<ParsedTemplate>) {
        if let Some(ParsedTextTemplate { subject, body }) = text {
            self.text.register_template(&subject_template_name(name), encode_queries(subject.template));
            self.text.register_template(name, encode_queries(body.template));
        }
        if let Some(html) = html {
            self.html.register_template(name, encode_queries(html.template));
        }
    }

    pub(super) fn register_partial(&mut self, name: &str, format: TemplateFormat, partial: ParsedTemplate) {
        let registry = if format == TemplateFormat::Text { &mut self.text } else { &mut self.html };
        registry.register_template(name, encode_queries(partial.template));
    }
}

/// The name of the values that every template can use in addition to its content's variables: `service` and `home`, and
/// in HTML the message's `subject`.
pub(super) const LETTERHEAD_VARIABLE: &str = "letter";

fn subject_template_name(name: &str) -> String {
    format!("{name}{SUBJECT_SUFFIX}")
}

fn build_registry(escape_text: fn(&str) -> String) -> Handlebars<'static> {
    let mut registry = Handlebars::new();
    registry.set_strict_mode(true);
    registry.register_escape_fn(escape_text);
    escape::register_encode_helper(&mut registry);
    // Templates may not use these, and each would hide a field of its name.
    for helper in ["with", "lookup", "raw", "log", "eq", "ne", "gt", "gte", "lt", "lte", "and", "or", "not", "len"] {
        registry.unregister_helper(helper);
    }
    registry
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    /// The renderer with the text of an alert replaced.
    fn renderer_with_alert(text: &str) -> Result<Renderer, TemplateError> {
        let mut sources = embedded_sources();
        sources.contents.iter_mut().filter(|source| source.name == "alert").for_each(|source| source.text = Some(text));
        Renderer::from_sources(&Letterhead { service: "S".into(), home: "https://a.example/".into() }, &sources)
    }

    const BODY: &str =
        "\n\n{{#> layout reason=\"x\"}}{{title}}{{text}}{{page}}{{#if alerts}}{{alerts}}{{/if}}{{/layout}}";

    #[test]
    fn whatever_its_template_says_a_subject_is_one_line() {
        let renderer = renderer_with_alert(&format!("Subject: {{{{text}}}}{BODY}")).unwrap();
        let alert = Content::samples().into_iter().find(|sample| sample.name() == "alert").unwrap();
        let rendered = renderer.render(&alert).unwrap();
        assert!(rendered.subject.ends_with(" that you do not recognize.") && !rendered.subject.contains('\n'));
    }

    #[test]
    fn a_renderer_with_a_template_that_does_not_fit_is_never_made() {
        let unescaped = renderer_with_alert(&format!("Subject: {{{{{{title}}}}}}{BODY}")).unwrap_err();
        assert_eq!(unescaped.to_string(), "alert.txt (subject) uses title without escaping it");
        let left_out = renderer_with_alert(&format!("Subject: x{}", BODY.replace("{{page}}", ""))).unwrap_err();
        assert_eq!(left_out.to_string(), "alert.txt does not use page");
    }
}
