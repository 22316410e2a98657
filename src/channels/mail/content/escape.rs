//! Escapes fields for the place where a template shows them: in HTML, and in the query of a link.

use handlebars::template::{Parameter, TemplateElement};
use handlebars::{Handlebars, JsonRender, Template, handlebars_helper};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use super::sanitize::without_invisible;

/// The helper that percent-encodes. No template can name it or a field like it, because of the space.
const ENCODE_HELPER_NAME: &str = "query value";
/// All but the unreserved characters (RFC 3986 2.3).
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Escapes a text for HTML. Unlike the engine, it keeps `=`, because relays that rewrite links may decode only `&amp;`.
/// That is safe, because the check of templates allows a field in a tag only between quotes.
pub(super) fn escape_html(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;").replace('\'', "&#x27;")
}

/// Percent-encodes the value of a query's parameter, unless the host has done so already.
fn encode_query_value(value: &str) -> String {
    // Some encoders keep these characters.
    let is_kept = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~%+/!*'()".contains(&byte);
    let escapes = value.matches('%').count();
    let decoded = percent_decode_str(value).count();
    let is_encoded = escapes > 0 && decoded + 2 * escapes == value.len() && value.bytes().all(is_kept);
    if is_encoded { value.to_owned() } else { utf8_percent_encode(value, RESERVED).to_string() }
}

/// Lets `registry` render the templates that [`encode_queries`] returns.
pub(super) fn register_encode_helper(registry: &mut Handlebars<'_>) {
    handlebars_helper!(Encode: |value: Json| encode_query_value(&without_invisible(&value.render())));
    registry.register_helper(ENCODE_HELPER_NAME, Box::new(Encode));
}

/// Makes a template percent-encode each field in the value of a parameter, as in `?address={{address}}`.
pub(super) fn encode_queries(mut template: Template) -> Template {
    insert_encode_helpers(&mut template, QueryPosition::Outside);
    template
}

/// Returns the position at the end of the template.
fn insert_encode_helpers(template: &mut Template, mut position: QueryPosition) -> QueryPosition {
    for element in &mut template.elements {
        match element {
            TemplateElement::RawString(raw) => {
                position = raw.replace("&amp;", "&").chars().fold(position, QueryPosition::advance);
            }
            TemplateElement::Expression(expression) if position == QueryPosition::Value => {
                let field = std::mem::replace(&mut expression.name, Parameter::Name(ENCODE_HELPER_NAME.to_owned()));
                expression.params.push(field);
            }
            TemplateElement::HelperBlock(block) => {
                let before = position;
                for branch in [&mut block.inverse, &mut block.template].into_iter().flatten() {
                    position = insert_encode_helpers(branch, before);
                }
            }
            TemplateElement::PartialBlock(part) => {
                if let Some(block) = &mut part.template {
                    insert_encode_helpers(block, QueryPosition::Outside);
                }
            }
            _ => {}
        }
    }
    position
}

/// A position relative to the parameters of a URL. The start of the URL may be a field, so only `?name=`, `&name=` or
/// `#name=` shows that there is one.
#[derive(Clone, Copy, PartialEq, Eq)]
enum QueryPosition {
    Outside,
    Name,
    Value,
}

impl QueryPosition {
    fn advance(self, next: char) -> Self {
        match (self, next) {
            (_, '?' | '&' | '#') => Self::Name,
            (_, '"' | '\'' | '<' | '>') | (Self::Name, ';') => Self::Outside,
            _ if !next.is_ascii_graphic() => Self::Outside,
            (Self::Name, '=') => Self::Value,
            _ => self,
        }
    }
}
