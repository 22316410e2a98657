//! Overrides the built-in templates with an operator's templates, for each language, and checks the result.

mod files;
mod language;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::{Map, Value};

use self::files::{File, Layer, Twins};
use super::Content;
use super::check::{self, Fields, Parts};
use super::error::TemplateError;
use super::facts::Twin;
use super::needs::Needs;
use super::render::Registries;
use super::templates::{OF_SUBJECT, embedded, parse, parse_text};

/// The checked templates of a folder.
#[derive(Clone, Default)]
pub(super) struct Folder {
    /// The empty language has every e-mail.
    languages: BTreeMap<String, Language>,
    /// The e-mails that the operator has added.
    pub(super) added: BTreeMap<String, Added>,
}

#[derive(Clone)]
pub(super) struct Added {
    /// Its made-up fields.
    pub(super) sample: Map<String, Value>,
    /// The shape that its templates need, in all languages together.
    pub(super) needs: Needs,
}

#[derive(Clone)]
pub(super) struct Language {
    pub(super) registries: Registries,
    /// A copy of the templates for the result of [`Needs::select`]. It shows a missing field as nothing.
    pub(super) lenient: Registries,
    /// Its e-mails. The value is true if the operator has written one of the two templates.
    pub(super) mails: BTreeMap<String, bool>,
}

impl Folder {
    pub(super) fn read(folder: &Path) -> Result<Self, TemplateError> {
        let mut layers = files::layers(folder)?;
        let (built_in, parts) = built_in();
        let is_part = |name: &str| name.starts_with('_') || parts.contains(name);
        for (_, twins) in layers.values_mut().flatten().filter(|(name, _)| !is_part(name)) {
            // Mail programs would show the empty page in place of the text.
            if let Some(empty) = twins.html.take_if(|html| html.source.trim().is_empty()) {
                files::warn_ignored(Path::new(&empty.path), "it is empty, so the e-mail has only its text");
            }
        }
        let names: BTreeSet<&String> = layers.values().flat_map(Layer::keys).collect();
        let added = names.into_iter().filter(|name| !is_part(name) && !built_in.contains_key(*name));
        let mut read = Self::default();
        for name in added {
            let sample = files::sample(folder, name)?;
            read.added.insert(name.clone(), Added { needs: Needs::of(&sample), sample });
        }
        let folders: Vec<&str> = layers.keys().map(String::as_str).collect();
        for language in layers.keys() {
            let (mut templates, mut mails) = (built_in.clone(), BTreeMap::new());
            if language.is_empty() {
                let all = Content::NAMES.iter().copied().chain(read.added.keys().map(String::as_str));
                mails.extend(all.map(|name| (name.to_owned(), false)));
            }
            let inherited = language::inherited(language, &folders);
            for (tag, layer) in inherited.into_iter().rev().filter_map(|tag| layers.get_key_value(tag)) {
                for (name, own) in layer {
                    lay_over(templates.entry(name.clone()).or_default(), own, is_part(name));
                    // An e-mail without a translation keeps the default layout too.
                    if !is_part(name) && tag.is_empty() == language.is_empty() {
                        mails.insert(name.clone(), true);
                    }
                }
            }
            let (registries, words) = read.compile(folder, &templates, &mails, is_part)?;
            if !mails.is_empty() && !language.is_empty() && !language::is_english(language) {
                read.warn_untranslated(language, &layers, &mails, words);
            }
            read.languages.insert(language.clone(), Language { lenient: registries.lenient(), registries, mails });
        }
        let has_own = read.languages.get("").is_some_and(|default| default.mails.values().any(|is_own| *is_own));
        if has_own && read.languages.len() > 1 && read.named_default().is_none() {
            tracing::warn!(
                "the language of the default templates is unknown, so only a reader's first language counts: name it with an \
                 empty folder, such as en"
            );
        }
        Ok(read)
    }

    /// Names the parts that a language takes from the default one, and the operator's e-mails that it lacks. `words` are
    /// the sources of the words in its `mails`.
    fn warn_untranslated(
        &self,
        language: &str,
        layers: &BTreeMap<String, Layer>,
        mails: &BTreeMap<String, bool>,
        words: BTreeSet<String>,
    ) {
        let translated = layers.iter().filter(|(tag, _)| !tag.is_empty()).flat_map(|(_, layer)| layer.values());
        let translated: Vec<&File> = translated.flat_map(|twins| twins.text.iter().chain(&twins.html)).collect();
        let is_translated =
            |source: &String| translated.iter().any(|file| file.path == source.trim_end_matches(OF_SUBJECT));
        for source in words.iter().filter(|source| !is_translated(source)) {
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
        templates: &Layer,
        mails: &BTreeMap<String, bool>,
        is_part: impl Fn(&str) -> bool,
    ) -> Result<(Registries, BTreeSet<String>), TemplateError> {
        let parsed =
            |file: &Option<File>| file.as_ref().map(|file| parse(file.path.clone(), &file.source, 0)).transpose();
        let (mut text_parts, mut html_parts, mut registries) = (Parts::new(), Parts::new(), Registries::new());
        for (name, twins) in templates.iter().filter(|(name, _)| is_part(name)) {
            text_parts.extend(parsed(&twins.text)?.map(|part| (name.clone(), part)));
            html_parts.extend(parsed(&twins.html)?.map(|part| (name.clone(), part)));
        }
        let (facts, mut words) = (check::facts_by_name(), BTreeSet::new());
        for name in mails.keys() {
            let missing =
                || TemplateError::Missing { template: folder.join(format!("{name}.txt.hbs")).display().to_string() };
            let Some(Twins { text: Some(text), html }) = templates.get(name) else { return Err(missing()) };
            let (text, html) = (parse_text(text.path.clone(), &text.source)?, parsed(html)?);
            let mut fields = match facts.get(name.as_str()) {
                Some(facts) => Fields::Facts(facts),
                None => {
                    let Added { sample, needs } = self.added.get_mut(name).ok_or_else(missing)?;
                    Fields::Sample(sample, needs)
                }
            };
            words.extend(check::check_authored(
                name,
                &mut fields,
                Twin::Text,
                &[&text.subject, &text.body],
                &text_parts,
            )?);
            if let Some(html) = &html {
                words.extend(check::check_authored(name, &mut fields, Twin::Html, &[html], &html_parts)?);
            }
            registries.add(name, Some(text), html);
        }
        text_parts.into_iter().for_each(|(name, part)| registries.add_part(&name, Twin::Text, part));
        html_parts.into_iter().for_each(|(name, part)| registries.add_part(&name, Twin::Html, part));
        Ok((registries, words))
    }

    /// The templates of the closest language that has the e-mail. `language` is a tag, or a list of them.
    pub(super) fn language_of(&self, mail: &str, language: &str) -> Option<&Language> {
        // A language without any e-mail asks for the default templates, so it keeps other regions from being chosen.
        let counts = |language: &Language| language.mails.is_empty() || language.mails.contains_key(mail);
        let folders: Vec<&str> = self.languages.iter().filter(|(_, one)| counts(one)).map(|(tag, _)| &**tag).collect();
        let is_built_in = self.languages.get("").is_some_and(|default| default.mails.get(mail) == Some(&false));
        let (list, default) = (language::normalised(language), self.named_default().or(is_built_in.then_some("en")));
        let closest = language::closest(language::preferred(&list, &folders, default), &folders);
        closest.into_iter().filter_map(|tag| self.languages.get(tag)).find(|language| language.mails.contains_key(mail))
    }

    /// The language of the default templates, if an empty folder names it.
    fn named_default(&self) -> Option<&str> {
        self.languages.iter().find(|(tag, one)| !tag.is_empty() && one.mails.is_empty()).map(|(tag, _)| &**tag)
    }

    pub(super) fn languages(&self) -> impl Iterator<Item = &str> {
        self.languages.keys().map(String::as_str)
    }
}

fn lay_over(below: &mut Twins, own: &Twins, is_part: bool) {
    if own.text.is_some() {
        below.text.clone_from(&own.text);
    }
    // A new text must not go out beside the HTML of the old one, which may be in another language.
    if own.html.is_some() || !is_part {
        below.html.clone_from(&own.html);
    }
}

/// The built-in templates, and the names of those that others include.
fn built_in() -> (Layer, BTreeSet<&'static str>) {
    let sources = embedded();
    let all = sources.contents.iter().chain(&sources.parts).map(|source| {
        let file = |text: Option<&str>, twin| {
            text.map(|text| File { path: format!("the built-in {}.hbs", source.file(twin)), source: text.to_owned() })
        };
        (source.name.to_owned(), Twins { text: file(source.text, Twin::Text), html: file(source.html, Twin::Html) })
    });
    (all.collect(), sources.parts.iter().map(|part| part.name).collect())
}
