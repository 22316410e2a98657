//! Overrides the built-in templates with an operator's templates, for each language, and checks the result.

mod files;
mod language;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::{Map, Value};

use self::files::{TemplateFile, TemplateLayer, TemplatePair};
use super::Content;
use super::check::{self, AvailableFields, Partials};
use super::error::TemplateError;
use super::field_schema::FieldSchema;
use super::render::TemplateRegistries;
use super::templates::{SUBJECT_SUFFIX, embedded_sources, parse, parse_text};
use super::variables::TemplateFormat;

/// The checked templates of a folder.
#[derive(Clone, Default)]
pub(super) struct TemplateFolder {
    /// The empty language has every e-mail.
    languages: BTreeMap<String, LanguageTemplates>,
    /// The e-mails that the operator has added.
    pub(super) added_mails: BTreeMap<String, AddedMail>,
}

#[derive(Clone)]
pub(super) struct AddedMail {
    /// Its made-up fields.
    pub(super) sample: Map<String, Value>,
    /// The shape that its templates need, in all languages together.
    pub(super) schema: FieldSchema,
}

#[derive(Clone)]
pub(super) struct LanguageTemplates {
    pub(super) registries: TemplateRegistries,
    /// A copy of the templates for the result of [`FieldSchema::select`]. It shows a missing field as nothing.
    pub(super) lenient: TemplateRegistries,
    /// Its e-mails. The value is true if the operator has written one of the two templates.
    pub(super) mails: BTreeMap<String, bool>,
}

impl TemplateFolder {
    pub(super) fn read(folder: &Path) -> Result<Self, TemplateError> {
        let mut layers = files::read_layers(folder)?;
        let (built_in, partials) = built_in_layer();
        let is_partial = |name: &str| name.starts_with('_') || partials.contains(name);
        drop_empty_html(&mut layers, is_partial);

        let names: BTreeSet<&String> = layers.values().flat_map(TemplateLayer::keys).collect();
        let added = names.into_iter().filter(|name| !is_partial(name) && !built_in.contains_key(*name));
        let mut read = Self::default();
        for name in added {
            let sample = files::read_sample_fields(folder, name)?;
            read.added_mails.insert(name.clone(), AddedMail { schema: FieldSchema::from_sample(&sample), sample });
        }

        for language in layers.keys() {
            let (templates, mails) = read.merge_layers(language, &built_in, &layers, is_partial);
            let (registries, translatable) = read.compile(folder, &templates, &mails, is_partial)?;
            if !mails.is_empty() && !language.is_empty() && !language::is_english(language) {
                read.warn_untranslated(language, &layers, &mails, translatable);
            }
            read.languages
                .insert(language.clone(), LanguageTemplates { lenient: registries.to_lenient(), registries, mails });
        }

        read.warn_if_default_language_is_unknown();
        Ok(read)
    }

    /// Lays the folders that `language` inherits over the built-in templates. Returns the result, and the names of the
    /// language's e-mails, each with whether a folder has a template for it.
    fn merge_layers(
        &self,
        language: &str,
        built_in: &TemplateLayer,
        layers: &BTreeMap<String, TemplateLayer>,
        is_partial: impl Fn(&str) -> bool,
    ) -> (TemplateLayer, BTreeMap<String, bool>) {
        let mut templates = built_in.clone();
        let mut mails = BTreeMap::new();
        if language.is_empty() {
            let all = Content::NAMES.iter().copied().chain(self.added_mails.keys().map(String::as_str));
            mails.extend(all.map(|name| (name.to_owned(), false)));
        }

        let folders: Vec<&str> = layers.keys().map(String::as_str).collect();
        let inherited = language::inherited_folders(language, &folders);
        for (tag, layer) in inherited.into_iter().rev().filter_map(|tag| layers.get_key_value(tag)) {
            for (name, own) in layer {
                overlay_templates(templates.entry(name.clone()).or_default(), own, is_partial(name));
                // An e-mail without a translation keeps the default layout too.
                if !is_partial(name) && tag.is_empty() == language.is_empty() {
                    mails.insert(name.clone(), true);
                }
            }
        }
        (templates, mails)
    }

    fn warn_if_default_language_is_unknown(&self) {
        let has_own = self.languages.get("").is_some_and(|default| default.mails.values().any(|is_own| *is_own));
        if has_own && self.languages.len() > 1 && self.default_language().is_none() {
            tracing::warn!(
                "the language of the default templates is unknown, so only a reader's first language counts: name it with an \
                 empty folder, such as en"
            );
        }
    }

    /// Names the parts that a language takes from the default one, and the operator's e-mails that it lacks.
    /// `translatable` are the sources of the words in its `mails`.
    fn warn_untranslated(
        &self,
        language: &str,
        layers: &BTreeMap<String, TemplateLayer>,
        mails: &BTreeMap<String, bool>,
        translatable: BTreeSet<String>,
    ) {
        let translated = layers.iter().filter(|(tag, _)| !tag.is_empty()).flat_map(|(_, layer)| layer.values());
        let translated: Vec<&TemplateFile> = translated.flat_map(|pair| pair.text.iter().chain(&pair.html)).collect();
        let is_translated =
            |source: &String| translated.iter().any(|file| file.path == source.trim_end_matches(SUBJECT_SUFFIX));
        for source in translatable.iter().filter(|source| !is_translated(source)) {
            tracing::warn!(
                "e-mails in {language} include {source}, which is not translated: write your own in their folder"
            );
        }

        let default = self.languages.get("").into_iter().flat_map(|default| &default.mails);
        let lacking = default.filter(|(name, is_own)| **is_own && !mails.contains_key(*name));
        let lacking: Vec<&str> = lacking.map(|(name, _)| name.as_str()).collect();
        if !lacking.is_empty() {
            tracing::warn!(
                "{language} has no translation of {}, so the default templates are used",
                lacking.join(", ")
            );
        }
    }

    /// Checks and registers the templates of one language. Also returns the sources of the words in its e-mails.
    fn compile(
        &mut self,
        folder: &Path,
        templates: &TemplateLayer,
        mails: &BTreeMap<String, bool>,
        is_partial: impl Fn(&str) -> bool,
    ) -> Result<(TemplateRegistries, BTreeSet<String>), TemplateError> {
        let line_offset = 0;
        let parse_optional = |file: &Option<TemplateFile>| {
            file.as_ref().map(|file| parse(file.path.clone(), &file.source, line_offset)).transpose()
        };
        let mut text_partials = Partials::new();
        let mut html_partials = Partials::new();
        let mut registries = TemplateRegistries::new();
        for (name, pair) in templates.iter().filter(|(name, _)| is_partial(name)) {
            text_partials.extend(parse_optional(&pair.text)?.map(|partial| (name.clone(), partial)));
            html_partials.extend(parse_optional(&pair.html)?.map(|partial| (name.clone(), partial)));
        }

        let variables = check::variables_by_content();
        let mut translatable = BTreeSet::new();
        for name in mails.keys() {
            let missing =
                || TemplateError::Missing { template: folder.join(format!("{name}.txt.hbs")).display().to_string() };
            let Some(TemplatePair { text: Some(text), html }) = templates.get(name) else { return Err(missing()) };
            let text = parse_text(text.path.clone(), &text.source)?;
            let html = parse_optional(html)?;

            let mut fields = match variables.get(name.as_str()) {
                Some(variables) => AvailableFields::BuiltIn(variables),
                None => {
                    let AddedMail { sample, schema } = self.added_mails.get_mut(name).ok_or_else(missing)?;
                    AvailableFields::Sample(sample, schema)
                }
            };
            translatable.extend(check::check_custom_template(
                name,
                &mut fields,
                TemplateFormat::Text,
                &[&text.subject, &text.body],
                &text_partials,
            )?);
            if let Some(html) = &html {
                translatable.extend(check::check_custom_template(
                    name,
                    &mut fields,
                    TemplateFormat::Html,
                    &[html],
                    &html_partials,
                )?);
            }

            registries.register_mail(name, Some(text), html);
        }

        text_partials
            .into_iter()
            .for_each(|(name, partial)| registries.register_partial(&name, TemplateFormat::Text, partial));
        html_partials
            .into_iter()
            .for_each(|(name, partial)| registries.register_partial(&name, TemplateFormat::Html, partial));
        Ok((registries, translatable))
    }

    /// The templates of the closest language that has the e-mail. `language` is a tag, or a list of them.
    pub(super) fn find_templates(&self, mail: &str, language: &str) -> Option<&LanguageTemplates> {
        // A language without any e-mail asks for the default templates, so it keeps other regions from being chosen.
        let counts = |language: &LanguageTemplates| language.mails.is_empty() || language.mails.contains_key(mail);
        let folders: Vec<&str> =
            self.languages.iter().filter(|(_, templates)| counts(templates)).map(|(tag, _)| &**tag).collect();
        let is_built_in = self.languages.get("").is_some_and(|default| default.mails.get(mail) == Some(&false));
        let list = language::normalise_tag(language);
        let default = self.default_language().or(is_built_in.then_some("en"));
        let closest = language::closest_folders(language::preferred_tag(&list, &folders, default), &folders);
        closest.into_iter().filter_map(|tag| self.languages.get(tag)).find(|language| language.mails.contains_key(mail))
    }

    /// The language of the default templates, if an empty folder names it.
    fn default_language(&self) -> Option<&str> {
        self.languages
            .iter()
            .find(|(tag, templates)| !tag.is_empty() && templates.mails.is_empty())
            .map(|(tag, _)| &**tag)
    }

    pub(super) fn languages(&self) -> impl Iterator<Item = &str> {
        self.languages.keys().map(String::as_str)
    }
}

/// Mail programs would show an empty page in place of the text.
fn drop_empty_html(layers: &mut BTreeMap<String, TemplateLayer>, is_partial: impl Fn(&str) -> bool) {
    for (_, pair) in layers.values_mut().flatten().filter(|(name, _)| !is_partial(name)) {
        if let Some(empty) = pair.html.take_if(|html| html.source.trim().is_empty()) {
            files::warn_ignored(Path::new(&empty.path), "it is empty, so the e-mail has only its text");
        }
    }
}

fn overlay_templates(below: &mut TemplatePair, own: &TemplatePair, is_partial: bool) {
    if own.text.is_some() {
        below.text.clone_from(&own.text);
    }
    // A new text must not go out beside the HTML of the old one, which may be in another language.
    if own.html.is_some() || !is_partial {
        below.html.clone_from(&own.html);
    }
}

/// The built-in templates, and the names of those that others include.
fn built_in_layer() -> (TemplateLayer, BTreeSet<&'static str>) {
    let sources = embedded_sources();
    let all = sources.contents.iter().chain(&sources.partials).map(|source| {
        let file = |text: Option<&str>, format| {
            text.map(|text| TemplateFile {
                path: format!("the built-in {}.hbs", source.file_name(format)),
                source: text.to_owned(),
            })
        };
        (
            source.name.to_owned(),
            TemplatePair {
                text: file(source.text, TemplateFormat::Text),
                html: file(source.html, TemplateFormat::Html),
            },
        )
    });
    (all.collect(), sources.partials.iter().map(|partial| partial.name).collect())
}
