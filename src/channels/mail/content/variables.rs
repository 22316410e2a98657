//! The variables of a content: the values that its templates can use.

use chrono::{DateTime, TimeZone, Utc};
use percent_encoding::{CONTROLS, utf8_percent_encode};
use serde_json::{Map, Value};
use url::Url;

use super::error::RenderError;
use super::{paragraphs, sanitize};

/// One of the two templates of a content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TemplateFormat {
    Text,
    Html,
}

/// The type of a variable. It decides how a template may use it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum VariableKind {
    /// A text of one line.
    Line,
    /// An absolute http or https URL.
    Link,
    /// Several texts of one line each.
    Lines,
    /// A text of many lines. In HTML it is a list of paragraphs, each a list of lines, each a list of runs.
    Text,
}

/// A content that can list its variables. Implementations destructure the content, so that the compiler finds a
/// forgotten field.
pub(super) trait TemplateData: Sized {
    fn variables(&self) -> TemplateVariables;
    fn samples() -> Vec<Self>;
}

/// Implements [`TemplateData`] for a content with a handle, a time and a page. It may have one more field, given with
/// its sample.
macro_rules! impl_template_data {
    ($content:ident $(, $word:ident = $sample:literal)?) => {
        impl TemplateData for $content {
            fn variables(&self) -> TemplateVariables {
                let Self { handle, at, page, $($word)? } = self;
                let variables = TemplateVariables::default().with_name("handle", handle).with_time("at", *at);
                variables $(.with_name(stringify!($word), $word))? .with_link("page", page)
            }

            fn samples() -> Vec<Self> {
                vec![Self { handle: "ada".into(), at: sample_time(), page: sample_page_url(), $($word: $sample.into())? }]
            }
        }
    };
}
pub(super) use impl_template_data;

/// A content always has the same variables, whatever their values: a missing option is a variable without a value.
pub(super) struct TemplateVariable {
    pub(super) name: &'static str,
    pub(super) kind: VariableKind,
    pub(super) optional: bool,
    value: Value,
}

/// All variables of a content.
#[derive(Default)]
pub(super) struct TemplateVariables {
    variables: Vec<TemplateVariable>,
    /// Values without English words. An operator's template gets them too, and in place of a variable of the same name.
    pub(super) language_neutral: Map<String, Value>,
}

impl TemplateVariables {
    /// A name that anyone may have chosen.
    pub(super) fn with_name(self, name: &'static str, value: &str) -> Self {
        self.with_variable(name, VariableKind::Line, false, sanitize::clean_name(value).into())
    }

    pub(super) fn with_line(self, name: &'static str, line: &str) -> Self {
        self.with_variable(name, VariableKind::Line, false, sanitize::clean_line(line).into())
    }

    pub(super) fn with_lines<'a>(self, name: &'static str, lines: impl Iterator<Item = &'a str>) -> Self {
        self.with_variable(name, VariableKind::Lines, false, lines.map(sanitize::clean_line).collect())
    }

    pub(super) fn with_text(self, name: &'static str, text: &str) -> Self {
        self.with_variable(name, VariableKind::Text, false, sanitize::clean_text(text).into())
    }

    pub(super) fn with_time(self, name: &'static str, time: DateTime<Utc>) -> Self {
        self.with_variable(name, VariableKind::Line, false, time.format("%-d %B %Y at %H:%M UTC").to_string().into())
            .with_language_neutral(name, time.format("%Y-%m-%d %H:%M UTC").to_string())
    }

    pub(super) fn with_language_neutral(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.language_neutral.insert(name.to_owned(), value.into());
        self
    }

    pub(super) fn with_link(self, name: &'static str, link: &str) -> Self {
        self.with_variable(name, VariableKind::Link, false, link.into())
    }

    /// A link that may be empty. Unlike an optional one, it needs no condition, because operators' templates have none.
    pub(super) fn with_link_or_empty(self, name: &'static str, link: &str) -> Self {
        self.with_variable(name, VariableKind::Link, false, (!link.is_empty()).then_some(link).into())
    }

    pub(super) fn with_optional_link(self, name: &'static str, link: Option<&str>) -> Self {
        self.with_variable(name, VariableKind::Link, true, link.into())
    }

    fn with_variable(mut self, name: &'static str, kind: VariableKind, optional: bool, value: Value) -> Self {
        self.variables.push(TemplateVariable { name, kind, optional, value });
        self
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &TemplateVariable> {
        self.variables.iter()
    }

    /// The values to render a template of this format with.
    ///
    /// # Errors
    /// A link is not an absolute http or https URL, or has a space or another character that would end it.
    pub(super) fn values(&self, format: TemplateFormat) -> Result<Map<String, Value>, RenderError> {
        let value = |variable: &TemplateVariable| match (variable.kind, format, variable.value.as_str()) {
            (VariableKind::Link, _, Some(link)) => match link_to_ascii(link) {
                Some(link) => Ok((variable.name.to_owned(), link.into())),
                None => Err(RenderError::Link { field: variable.name }),
            },
            (VariableKind::Text, TemplateFormat::Html, Some(text)) => {
                Ok((variable.name.to_owned(), paragraphs::split_paragraphs(text)))
            }
            _ => Ok((variable.name.to_owned(), variable.value.clone())),
        };
        self.iter().map(value).collect()
    }
}

/// A link in visible ASCII: an international domain as A-labels, and other characters percent-encoded.
///
/// It takes every link that `postrider.checked_notice` takes. SQL cannot parse a URL, so that includes malformed hosts.
fn link_to_ascii(link: &str) -> Option<String> {
    if is_link(link) {
        return Some(link.to_owned());
    }
    let rest = link.strip_prefix("https://").or_else(|| link.strip_prefix("http://"))?;
    if rest.is_empty() || rest.contains([' ', '\t', '\n', '\r', '<', '>', '"']) {
        return None;
    }
    let parsed = Url::parse(link).map(String::from).ok().filter(|parsed| is_link(parsed));
    Some(parsed.unwrap_or_else(|| utf8_percent_encode(link, CONTROLS).to_string()))
}

/// Whether `link` is an absolute URL of visible ASCII, so that it stays on one line and every client reads it the same.
pub(super) fn is_link(link: &str) -> bool {
    let plain = link.bytes().all(|byte| byte.is_ascii_graphic() && !matches!(byte, b'<' | b'>' | b'"'));
    plain && Url::parse(link).is_ok_and(|url| matches!(url.scheme(), "https" | "http") && url.has_host())
}

/// The time of everything that samples describe.
pub(super) fn sample_time() -> DateTime<Utc> {
    Utc.timestamp_nanos(1_796_109_300_000_000_000)
}

pub(super) fn sample_page_url() -> String {
    "https://id.example.com/notifications/0190b5a4".into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_are_absolute_and_of_one_line() {
        for link in ["https://id.example.com/verify#a", "http://127.0.0.1:8080/x?y=z&k=%20"] {
            assert!(is_link(link), "{link}");
        }
        let strange = ["", "/inbox", "javascript:alert(1)", "data:text/html,x", "https://a/ b", "https://a/\r\nx"];
        for link in strange.into_iter().chain(["https://a/\"x", "https://a/<b>", "mailto:a@b.example", "https://ü/"]) {
            assert!(!is_link(link), "{link}");
        }
    }
}
