//! Renders contents with the templates.

use std::fmt;
use std::path::Path;

use chrono::{DateTime, Utc};
use handlebars::{Handlebars, no_escape};
use serde_json::{Map, Value, json};

use super::error::{RenderError, TemplateError};
use super::escape::{self, encode_queries};
use super::facts::{Twin, is_link};
use super::folder::Folder;
use super::templates::{OF_SUBJECT, Parsed, ParsedText, Sources, embedded, file};
use super::{Content, Fields, check, fields, harmless, lists, wrap};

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
    /// The text in lines of at most 72 characters. Only a line with a longer word is longer.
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
    built_in: Registries,
    /// Empty without a folder.
    folder: Folder,
}

/// The reason why a name and fields give no e-mail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::channels::mail) enum NotRendered {
    NoTemplate,
    Fields,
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
        Self::with(letterhead, &embedded())
    }

    /// Uses the templates in `folder` too, which replace built-in ones and add e-mails and languages. docs/templates.md
    /// describes the folder. Logs a warning for each ignored file and untranslated part. Blocks while it reads.
    ///
    /// # Errors
    /// The first file found that cannot be read or does not fit its e-mail.
    pub fn from_folder(letterhead: &Letterhead, folder: &Path) -> Result<Self, TemplateError> {
        let renderer = Self { folder: Folder::read(folder)?, ..Self::new(letterhead)? };
        renderer.folder.languages().try_for_each(|language| renderer.previews(language).map(drop))?;
        Ok(renderer)
    }

    /// Checks the templates and uses them.
    pub(super) fn with(letterhead: &Letterhead, sources: &Sources<'_>) -> Result<Self, TemplateError> {
        let service = harmless::word(&letterhead.service);
        if service.is_empty() || !is_link(&letterhead.home) {
            return Err(TemplateError::Letterhead);
        }
        check::check(sources)?;
        let mut built_in = Registries::new();
        for part in &sources.parts {
            for twin in [Twin::Text, Twin::Html] {
                if let Some(parsed) = part.parse(twin)? {
                    built_in.add_part(part.name, twin, parsed);
                }
            }
        }
        for content in &sources.contents {
            built_in.add(content.name, content.parse_text()?, content.parse(Twin::Html)?);
        }
        let renderer = Self { service, home: letterhead.home.clone(), built_in, folder: Folder::default() };
        renderer.previews("")?;
        Ok(renderer)
    }

    /// Renders a content in the default language. Equal contents give equal texts in every attempt, and in every process
    /// with the same templates.
    ///
    /// # Errors
    /// See [`RenderError`].
    pub fn render(&self, content: &Content) -> Result<Rendered, RenderError> {
        self.render_in(content, "")
    }

    /// Renders every e-mail with made-up fields, and returns each with its name. A name may come more than once.
    ///
    /// # Errors
    /// A template cannot render its sample. No renderer is made with such a template.
    pub fn previews(&self, language: &str) -> Result<Vec<(String, Rendered)>, TemplateError> {
        let samples = Content::samples();
        let built_in = samples.iter().map(|sample| (sample.name(), self.render_in(sample, language).ok()));
        let added = self.folder.added.iter();
        let added = added
            .map(|(name, mail)| (name.as_str(), self.render_added(name, &mail.sample.clone().into(), language).ok()));
        let named = |(name, rendered): (&str, Option<Rendered>)| {
            let unrenderable = || TemplateError::Unrenderable { template: file(name, Twin::Text) };
            Ok((name.to_owned(), rendered.ok_or_else(unrenderable)?))
        };
        built_in.map(named).chain(added.map(named)).collect()
    }

    /// The e-mails that the operator has added, as `postrider.check_mail_offered` reads them: the names of each one's
    /// fields, and their shape. Other releases read offers as lists of texts, so a shape is one text of JSON.
    pub(in crate::channels::mail) fn offers(&self) -> impl Iterator<Item = (String, Vec<String>)> {
        self.folder.added.iter().flat_map(|(name, mail)| {
            let names = (format!("template {name}"), mail.sample.keys().cloned().collect());
            [names, (format!("shape {name}"), vec![json!(mail.needs).to_string()])]
        })
    }

    /// Renders the e-mail `name` of a host that recorded it at the time `recorded`.
    pub(in crate::channels::mail) fn render_fields(
        &self,
        name: &str,
        values: &Fields,
        language: &str,
        recorded: DateTime<Utc>,
    ) -> Result<Rendered, NotRendered> {
        if !Content::NAMES.contains(&name) {
            return self.render_added(name, values, language);
        }
        let content = fields::content(name, values.built_in(), recorded).ok_or(NotRendered::Fields)?;
        self.render_in(&content, language).map_err(|_| NotRendered::Fields)
    }

    fn render_added(&self, name: &str, values: &Fields, language: &str) -> Result<Rendered, NotRendered> {
        let language = self.folder.language_of(name, language).ok_or(NotRendered::NoTemplate)?;
        // The call has not checked the fields if no replica ran, or if it saw only a seal. Those that it would refuse
        // must not go out with gaps.
        let (registries, values) = match self.folder.added.get(name).and_then(|mail| mail.needs.select(values.json())) {
            Some(fit) => (&language.lenient, Some(fit)),
            None => (&language.registries, fields::clean_tree(values.json())),
        };
        let Some(Value::Object(values)) = values else { return Err(NotRendered::Fields) };
        self.fill(registries, name, values.clone(), values).ok_or(NotRendered::Fields)
    }

    /// Whether the operator has templates for any language.
    pub(in crate::channels::mail) fn has_languages(&self) -> bool {
        self.folder.languages().any(|language| !language.is_empty())
    }

    pub(in crate::channels::mail) fn render_in(
        &self,
        content: &Content,
        language: &str,
    ) -> Result<Rendered, RenderError> {
        let (facts, name) = (content.facts(), content.name());
        let (mut text, mut html) = (facts.values(Twin::Text)?, facts.values(Twin::Html)?);
        let language = self.folder.language_of(name, language);
        if language.is_some_and(|language| language.mails.get(name) == Some(&true)) {
            text.extend(facts.neutral.clone());
            html.extend(facts.neutral);
        }
        let registries = language.map_or(&self.built_in, |language| &language.registries);
        self.fill(registries, name, text, html).ok_or(RenderError::Template { content: name })
    }

    /// Drops the errors of the template engine, because they may quote a value.
    fn fill(
        &self,
        registries: &Registries,
        name: &str,
        mut of_text: Map<String, Value>,
        mut of_html: Map<String, Value>,
    ) -> Option<Rendered> {
        let mut letter = json!({ "service": self.service, "home": self.home });
        of_text.insert(LETTER.to_owned(), letter.clone());
        // The values are clean already. Keep the direction marks of an administrator's text.
        let subject = harmless::authored_word(&registries.text.render(&subject_of(name), &of_text).ok()?);
        let text = wrap::wrap(&registries.text.render(name, &of_text).ok()?);
        letter["subject"] = json!(subject);
        of_html.insert(LETTER.to_owned(), letter);
        let html = registries.html.has_template(name).then(|| registries.html.render(name, &of_html));
        Some(Rendered { subject, text, html: html.transpose().ok()?.unwrap_or_default() })
    }
}

/// The templates of one language, ready to render.
#[derive(Clone)]
pub(super) struct Registries {
    text: Handlebars<'static>,
    html: Handlebars<'static>,
}

impl Registries {
    pub(super) fn new() -> Self {
        Self { text: registry(no_escape), html: registry(escape::html) }
    }

    pub(super) fn lenient(&self) -> Self {
        let mut lenient = self.clone();
        for registry in [&mut lenient.text, &mut lenient.html] {
            registry.set_strict_mode(false);
            registry.register_helper("each", Box::new(lists::Each));
        }
        lenient
    }

    pub(super) fn add(&mut self, name: &str, text: Option<ParsedText>, html: Option<Parsed>) {
        if let Some(ParsedText { subject, body }) = text {
            self.text.register_template(&subject_of(name), encode_queries(subject.template));
            self.text.register_template(name, encode_queries(body.template));
        }
        if let Some(html) = html {
            self.html.register_template(name, encode_queries(html.template));
        }
    }

    pub(super) fn add_part(&mut self, name: &str, twin: Twin, part: Parsed) {
        let registry = if twin == Twin::Text { &mut self.text } else { &mut self.html };
        registry.register_template(name, encode_queries(part.template));
    }
}

/// The name of the values that every template can use in addition to its content's facts: `service` and `home`, and in
/// HTML the message's `subject`.
pub(super) const LETTER: &str = "letter";

fn subject_of(name: &str) -> String {
    format!("{name}{OF_SUBJECT}")
}

fn registry(escape_text: fn(&str) -> String) -> Handlebars<'static> {
    let mut registry = Handlebars::new();
    registry.set_strict_mode(true);
    registry.register_escape_fn(escape_text);
    escape::register(&mut registry);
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
    fn with_alert(text: &str) -> Result<Renderer, TemplateError> {
        let mut sources = embedded();
        sources.contents.iter_mut().filter(|source| source.name == "alert").for_each(|source| source.text = Some(text));
        Renderer::with(&Letterhead { service: "S".into(), home: "https://a.example/".into() }, &sources)
    }

    const BODY: &str =
        "\n\n{{#> layout reason=\"x\"}}{{title}}{{text}}{{page}}{{#if alerts}}{{alerts}}{{/if}}{{/layout}}";

    #[test]
    fn whatever_its_template_says_a_subject_is_one_line() {
        let renderer = with_alert(&format!("Subject: {{{{text}}}}{BODY}")).unwrap();
        let alert = Content::samples().into_iter().find(|sample| sample.name() == "alert").unwrap();
        let rendered = renderer.render(&alert).unwrap();
        assert!(rendered.subject.ends_with(" that you do not recognize.") && !rendered.subject.contains('\n'));
    }

    #[test]
    fn a_renderer_with_a_template_that_does_not_fit_is_never_made() {
        let unescaped = with_alert(&format!("Subject: {{{{{{title}}}}}}{BODY}")).unwrap_err();
        assert_eq!(unescaped.to_string(), "alert.txt (subject) uses title without escaping it");
        let left_out = with_alert(&format!("Subject: x{}", BODY.replace("{{page}}", ""))).unwrap_err();
        assert_eq!(left_out.to_string(), "alert.txt does not use page");
    }
}
