//! The facts of a content: the values that its templates can use.

use chrono::{DateTime, TimeZone, Utc};
use percent_encoding::{CONTROLS, utf8_percent_encode};
use serde_json::{Map, Value};
use url::Url;

use super::error::RenderError;
use super::{harmless, paragraphs};

/// One of the two templates of a content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Twin {
    Text,
    Html,
}

/// The type of a fact. It decides how a template may use it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FactKind {
    /// A text of one line.
    Word,
    /// An absolute http or https URL.
    Link,
    /// Several texts of one line each.
    Words,
    /// A text of many lines. In HTML it is a list of paragraphs, each a list of lines, each a list of runs.
    Text,
}

/// A content that can list its facts. Implementations destructure the content, so that the compiler finds a forgotten
/// field.
pub(super) trait Stated: Sized {
    fn facts(&self) -> Facts;
    fn samples() -> Vec<Self>;
}

/// Implements [`Stated`] for a content with a handle, a time and a page. It may have one more word, given with its sample.
macro_rules! stated_change {
    ($content:ident $(, $word:ident = $sample:literal)?) => {
        impl Stated for $content {
            fn facts(&self) -> Facts {
                let Self { handle, at, page, $($word)? } = self;
                let facts = Facts::default().word("handle", handle).time("at", *at);
                facts $(.word(stringify!($word), $word))? .link("page", page)
            }

            fn samples() -> Vec<Self> {
                vec![Self { handle: "ada".into(), at: sample_time(), page: sample_page(), $($word: $sample.into())? }]
            }
        }
    };
}
pub(super) use stated_change;

/// A fact. A content always has the same facts, whatever their values: a missing option is a fact without a value.
pub(super) struct Fact {
    pub(super) name: &'static str,
    pub(super) kind: FactKind,
    pub(super) optional: bool,
    value: Value,
}

/// All facts of a content.
#[derive(Default)]
pub(super) struct Facts {
    facts: Vec<Fact>,
    /// Values without English words. An operator's template gets them too, and in place of a fact of the same name.
    pub(super) neutral: Map<String, Value>,
}

impl Facts {
    pub(super) fn word(self, name: &'static str, word: &str) -> Self {
        self.with(name, FactKind::Word, false, harmless::word(word).into())
    }

    pub(super) fn words<'a>(self, name: &'static str, words: impl Iterator<Item = &'a str>) -> Self {
        self.with(name, FactKind::Words, false, words.map(harmless::word).collect())
    }

    pub(super) fn text(self, name: &'static str, text: &str) -> Self {
        self.with(name, FactKind::Text, false, harmless::text(text).into())
    }

    /// A text of one line by an administrator.
    pub(super) fn authored_word(self, name: &'static str, word: &str) -> Self {
        self.with(name, FactKind::Word, false, harmless::authored_word(word).into())
    }

    /// A text of many lines by an administrator.
    pub(super) fn authored_text(self, name: &'static str, text: &str) -> Self {
        self.with(name, FactKind::Text, false, harmless::authored_text(text).into())
    }

    pub(super) fn time(self, name: &'static str, time: DateTime<Utc>) -> Self {
        self.with(name, FactKind::Word, false, time.format("%-d %B %Y at %H:%M UTC").to_string().into())
            .with_neutral(name, time.format("%Y-%m-%d %H:%M UTC").to_string())
    }

    pub(super) fn with_neutral(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.neutral.insert(name.to_owned(), value.into());
        self
    }

    pub(super) fn link(self, name: &'static str, link: &str) -> Self {
        self.with(name, FactKind::Link, false, link.into())
    }

    /// A link that may be empty. Unlike an optional one, it needs no condition, because operators' templates have none.
    pub(super) fn link_or_nothing(self, name: &'static str, link: &str) -> Self {
        self.with(name, FactKind::Link, false, (!link.is_empty()).then_some(link).into())
    }

    pub(super) fn optional_link(self, name: &'static str, link: Option<&str>) -> Self {
        self.with(name, FactKind::Link, true, link.into())
    }

    fn with(mut self, name: &'static str, kind: FactKind, optional: bool, value: Value) -> Self {
        self.facts.push(Fact { name, kind, optional, value });
        self
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Fact> {
        self.facts.iter()
    }

    /// The values to render a template of this twin with.
    ///
    /// # Errors
    /// A link is not an absolute http or https URL, or has a space or another character that would end it.
    pub(super) fn values(&self, twin: Twin) -> Result<Map<String, Value>, RenderError> {
        let value = |fact: &Fact| match (fact.kind, twin, fact.value.as_str()) {
            (FactKind::Link, _, Some(link)) => match in_ascii(link) {
                Some(link) => Ok((fact.name.to_owned(), link.into())),
                None => Err(RenderError::Link { field: fact.name }),
            },
            (FactKind::Text, Twin::Html, Some(text)) => Ok((fact.name.to_owned(), paragraphs::of(text))),
            _ => Ok((fact.name.to_owned(), fact.value.clone())),
        };
        self.iter().map(value).collect()
    }
}

/// A link in visible ASCII: an international domain as A-labels, and other characters percent-encoded.
///
/// It takes every link that `postrider.checked_notice` takes. SQL cannot parse a URL, so that includes malformed hosts.
fn in_ascii(link: &str) -> Option<String> {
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

/// The time of everything that samples tell about.
pub(super) fn sample_time() -> DateTime<Utc> {
    Utc.timestamp_nanos(1_796_109_300_000_000_000)
}

/// The URL of the notification's page in samples.
pub(super) fn sample_page() -> String {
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
