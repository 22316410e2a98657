//! Reads an operator's folder of templates.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::{Map, Value};

use super::language::normalise_tag;
use crate::channels::mail::content::error::TemplateError;
use crate::keys::text_file::{TextProblem, reading};

const MAX_TEMPLATE_BYTES: u64 = 256 * 1024;
/// How deep misplaced templates are looked for.
const MAX_SEARCH_DEPTH: usize = 4;
const NAMING_ADVICE: &str = "name it NAME.txt.hbs or NAME.html.hbs, with a-z, 0-9, _ and - in NAME";

/// The text of a template, and the name that errors give it.
#[derive(Clone)]
pub(super) struct TemplateFile {
    pub(super) path: String,
    pub(super) source: String,
}

/// The two templates of one name.
#[derive(Clone, Default)]
pub(super) struct TemplatePair {
    pub(super) text: Option<TemplateFile>,
    pub(super) html: Option<TemplateFile>,
}

/// The templates of one folder, by name.
pub(super) type TemplateLayer = BTreeMap<String, TemplatePair>;

pub(super) fn file_error(path: &Path, problem: impl ToString) -> TemplateError {
    TemplateError::File { path: path.display().to_string(), problem: problem.to_string() }
}

/// The templates by language. Those of the folder itself have the empty language.
pub(super) fn read_layers(folder: &Path) -> Result<BTreeMap<String, TemplateLayer>, TemplateError> {
    let mut layers = BTreeMap::from([(String::new(), read_layer(folder)?)]);
    for (name, path) in list_visible_entries(folder)?.into_iter().filter(|(_, path)| path.is_dir()) {
        let language = normalise_tag(&name);
        let layer = read_layer(&path)?;
        let inside = list_visible_entries(&path)?;
        for deeper in inside.values().filter(|deeper| deeper.is_dir() && has_templates(deeper, MAX_SEARCH_DEPTH)) {
            warn_ignored(deeper, "put templates directly into the folder, or into one folder in it for each language");
        }
        // An empty folder says that the default templates are for its language.
        if layer.is_empty() && !(inside.is_empty() && is_language_tag(&language)) {
            continue;
        }
        if !is_language_tag(&language) || layers.insert(language, layer).is_some() {
            return Err(file_error(
                &path,
                "give each folder of templates the name of one language, such as de or de-CH",
            ));
        }
    }
    Ok(layers)
}

/// The made-up fields of an e-mail that the operator has added.
pub(super) fn read_sample_fields(folder: &Path, name: &str) -> Result<Map<String, Value>, TemplateError> {
    let path = folder.join(format!("{name}.json"));
    let advised = |problem: String| {
        file_error(
            &path,
            format!("{problem}; a new e-mail needs this file, with an example of its fields as a JSON object"),
        )
    };
    let text = reading::read(&path, MAX_TEMPLATE_BYTES).map_err(|error| advised(error.problem.to_string()))?;
    serde_json::from_str(&text).map_err(|error| advised(error.to_string()))
}

fn read_layer(folder: &Path) -> Result<TemplateLayer, TemplateError> {
    let mut layer = TemplateLayer::new();
    for (file, path) in list_visible_entries(folder)? {
        let Some(stem) = file.strip_suffix(".hbs") else {
            if looks_like_template(&file) && path.is_file() {
                warn_ignored(&path, &format!("if it is a template, {NAMING_ADVICE}"));
            }
            continue;
        };
        let named = stem
            .rsplit_once('.')
            .filter(|(name, extension)| is_template_name(name) && matches!(*extension, "txt" | "html"));
        let Some((name, extension)) = named else { return Err(file_error(&path, NAMING_ADVICE)) };
        let source = reading::read(&path, MAX_TEMPLATE_BYTES).map_err(|error| file_error(&path, error.problem))?;
        if let Some(problem) = find_control_character(&source) {
            return Err(file_error(&path, problem));
        }
        let pair = layer.entry(name.to_owned()).or_default();
        let slot = if extension == "txt" { &mut pair.text } else { &mut pair.html };
        *slot = Some(TemplateFile { path: path.display().to_string(), source });
    }
    Ok(layer)
}

/// A warning and no error, because the folder may also have the sources of its templates, or previews.
pub(super) fn warn_ignored(path: &Path, advice: &str) {
    tracing::warn!("{} is ignored: {advice}", path.display());
}

/// The first character that would reach the reader as garbage, such as a NUL or a terminal's colour code.
fn find_control_character(source: &str) -> Option<TextProblem> {
    source.lines().zip(1..).find_map(|(text, line)| {
        let character = text.chars().find(|c| c.is_control() && !c.is_whitespace())?;
        Some(TextProblem::Control { line, character })
    })
}

fn looks_like_template(file: &str) -> bool {
    const EXTENSIONS: [&str; 8] = ["hbs", "hb", "handlebars", "mustache", "txt", "text", "html", "htm"];
    let is_backup = file.ends_with(['~', '#']);
    !is_backup && file.to_ascii_lowercase().split('.').skip(1).any(|ending| EXTENSIONS.contains(&ending.trim()))
}

fn has_templates(folder: &Path, depth: usize) -> bool {
    list_visible_entries(folder).unwrap_or_default().iter().any(|(name, path)| match path.is_dir() {
        true => depth > 0 && has_templates(path, depth - 1),
        false => looks_like_template(name),
    })
}

/// Leaves out hidden entries, which editors, git and Kubernetes add.
fn list_visible_entries(folder: &Path) -> Result<BTreeMap<String, PathBuf>, TemplateError> {
    let listed = std::fs::read_dir(folder).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let listed = listed.map_err(|error| file_error(folder, format!("cannot list the folder: {}", error.kind())))?;
    let named = listed.iter().map(|entry| (entry.file_name().to_string_lossy().into_owned(), entry.path()));
    Ok(named.filter(|(name, _)| !name.starts_with('.')).collect())
}

fn is_template_name(name: &str) -> bool {
    let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_' | b'-');
    (1..=64).contains(&name.len()) && !name.starts_with('-') && name.bytes().all(is_allowed)
}

/// A language of two or three letters, and any further subtags (RFC 5646 2.1).
fn is_language_tag(tag: &str) -> bool {
    let is_subtag = |subtag: &str| !subtag.is_empty() && subtag.bytes().all(|byte| byte.is_ascii_alphanumeric());
    tag.split('-').next().is_some_and(|first| (2..=3).contains(&first.len())) && tag.split('-').all(is_subtag)
}
