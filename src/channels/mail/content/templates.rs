//! The templates, compiled into the program: for each content a text with its subject, and an HTML page.

use handlebars::Template;

use super::error::TemplateError;
use super::variables::TemplateFormat;

/// The template of a content, or a partial that templates include, before it is parsed.
#[derive(Debug, Clone, Copy)]
pub(super) struct TemplateSource<'a> {
    pub(super) name: &'a str,
    pub(super) text: Option<&'a str>,
    pub(super) html: Option<&'a str>,
}

/// All templates before they are parsed.
#[derive(Debug, Clone)]
pub(super) struct TemplateSources<'a> {
    pub(super) contents: Vec<TemplateSource<'a>>,
    /// Templates that others include: the shared layout and its pieces.
    pub(super) partials: Vec<TemplateSource<'a>>,
}

macro_rules! include_template {
    ($file:expr) => {
        Some(include_str!(concat!("../../../../templates/email/", $file)))
    };
}

macro_rules! include_template_pairs {
    ($($name:literal),*) => {
        vec![$(TemplateSource {
            name: $name,
            text: include_template!(concat!($name, ".txt.hbs")),
            html: include_template!(concat!($name, ".html.hbs")),
        }),*]
    };
}

/// The templates of `templates/email/`.
pub(super) fn embedded_sources() -> TemplateSources<'static> {
    let contents = include_template_pairs!(
        "verification_link",
        "recovery_link",
        "account_secured",
        "account_recovered",
        "address_replaced",
        "address_removed",
        "address_added",
        "passkey_added",
        "passkey_removed",
        "new_sign_in",
        "alert",
        "announcement"
    );
    let html_only = |name, html| TemplateSource { name, text: None, html };
    let mut partials = include_template_pairs!("layout");
    partials.push(html_only("button", include_template!("button.html.hbs")));
    partials.push(html_only("link", include_template!("link.html.hbs")));
    partials.push(html_only("paragraphs", include_template!("paragraphs.html.hbs")));
    TemplateSources { contents, partials }
}

/// A parsed template with the name of its file, without `.hbs`.
pub(super) struct ParsedTemplate {
    pub(super) file: String,
    pub(super) template: Template,
    /// The number of lines before it in its file.
    pub(super) line_offset: usize,
}

/// A parsed text. The first line of its file is the subject.
pub(super) struct ParsedTextTemplate {
    pub(super) subject: ParsedTemplate,
    pub(super) body: ParsedTemplate,
}

pub(super) fn file_name(name: &str, format: TemplateFormat) -> String {
    match format {
        TemplateFormat::Text => format!("{name}.txt"),
        TemplateFormat::Html => format!("{name}.html"),
    }
}

impl TemplateSource<'_> {
    pub(super) fn file_name(&self, format: TemplateFormat) -> String {
        file_name(self.name, format)
    }

    /// The template of this format, if it has one.
    pub(super) fn parse(&self, format: TemplateFormat) -> Result<Option<ParsedTemplate>, TemplateError> {
        let source = match format {
            TemplateFormat::Text => self.text,
            TemplateFormat::Html => self.html,
        };
        source.map(|source| parse(self.file_name(format), source, 0)).transpose()
    }

    /// The parsed text and its subject.
    pub(super) fn parse_text(&self) -> Result<Option<ParsedTextTemplate>, TemplateError> {
        self.text.map(|source| parse_text(self.file_name(TemplateFormat::Text), source)).transpose()
    }
}

/// The end of the name that errors give to the subject of a text.
pub(super) const SUBJECT_SUFFIX: &str = " (subject)";

/// Parses a text and its subject.
pub(super) fn parse_text(template: String, source: &str) -> Result<ParsedTextTemplate, TemplateError> {
    let start = source.trim_start();
    let line_offset = source[..source.len() - start.len()].matches('\n').count();
    let Some((subject, body)) = split_subject(start) else { return Err(TemplateError::Subject { template }) };
    let subject = parse(format!("{template}{SUBJECT_SUFFIX}"), subject, line_offset)?;
    Ok(ParsedTextTemplate { subject, body: parse(template, body, line_offset + 2)? })
}

/// Splits a text as a message is split: `Subject` has no case, and an empty line follows its line.
fn split_subject(source: &str) -> Option<(&str, &str)> {
    let mut lines = source.splitn(3, '\n');
    let (name, subject) = lines.next()?.split_once(':')?;
    let is_subject = name.trim_end().eq_ignore_ascii_case("subject");
    let is_separated = lines.next()?.trim().is_empty();
    (is_subject && is_separated).then_some((subject.trim_start(), lines.next()?))
}

/// Parses a template. `line_offset` is the number of lines before it in its file, so that errors name the right line.
pub(super) fn parse(file: String, source: &str, line_offset: usize) -> Result<ParsedTemplate, TemplateError> {
    match Template::compile(source) {
        Ok(template) => Ok(ParsedTemplate { file, template, line_offset }),
        Err(error) => {
            let line = error.pos().map_or(0, |(line, _)| line + line_offset);
            Err(TemplateError::Syntax { template: file, line })
        }
    }
}
