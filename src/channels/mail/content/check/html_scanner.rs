//! Finds out where in an HTML page a field is shown.

/// The position in the page that the next field is written to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum HtmlPosition {
    /// Text between tags.
    Text,
    /// The start of an `href` value. The field must be the whole value.
    HrefStart,
    /// Right after a field in an `href`, where the value must end.
    HrefEnd,
    /// Any other position in a tag, or a style or script.
    Elsewhere,
}

/// The states of HTML's tokenizer that decide whether an escaped value is harmless.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TokenizerState {
    Text,
    Tag,
    BeforeValue,
    Unquoted,
    Quoted(char),
    /// It ends at the first `>`, because Outlook reads the tags in a conditional comment.
    Comment,
    /// The content of a style or script.
    Code,
}

/// Reads a page from its beginning and tracks the position.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct HtmlScanner {
    pub(super) position: HtmlPosition,
    state: TokenizerState,
    /// `style` or `script`, from the start tag of that element until its end tag.
    code: Option<&'static str>,
}

impl HtmlScanner {
    pub(super) fn new() -> Self {
        Self { position: HtmlPosition::Text, state: TokenizerState::Text, code: None }
    }

    /// Whether an `href` value that must end here goes on with `raw`.
    pub(super) fn is_href_continued_by(&self, raw: &str) -> bool {
        self.position == HtmlPosition::HrefEnd && !raw.starts_with('"')
    }

    /// Reads the next piece of the page, and returns the text between its tags.
    pub(super) fn read(&mut self, raw: &str) -> String {
        let raw = raw.to_ascii_lowercase();
        let mut text = String::new();
        for (at, next) in raw.char_indices() {
            self.state = self.next_state(next, &raw[at + next.len_utf8()..]);
            text.push(if self.state == TokenizerState::Text && next != '>' { next } else { ' ' });
        }
        // Either branch of a condition may end with such a value.
        if self.state == TokenizerState::Unquoted {
            self.state = TokenizerState::Tag;
        }
        self.position = match self.state {
            TokenizerState::Text => HtmlPosition::Text,
            TokenizerState::Quoted('"') if raw.ends_with(" href=\"") => HtmlPosition::HrefStart,
            _ => HtmlPosition::Elsewhere,
        };
        text
    }

    /// The state after the character `next`, which `rest` follows.
    fn next_state(&mut self, next: char, rest: &str) -> TokenizerState {
        match (self.state, next) {
            (TokenizerState::Text, '<') if rest.starts_with('!') => TokenizerState::Comment,
            (TokenizerState::Text, '<')
                if !rest.starts_with(|c: char| !c.is_ascii_alphabetic() && !"/?".contains(c)) =>
            {
                self.code = ["style", "script"].into_iter().find(|name| rest.starts_with(name));
                TokenizerState::Tag
            }
            (TokenizerState::Code, '<')
                if rest.strip_prefix('/').zip(self.code).is_some_and(|(end, of)| end.starts_with(of)) =>
            {
                self.code = None;
                TokenizerState::Tag
            }
            (TokenizerState::Quoted(quote), _) if next == quote => TokenizerState::Tag,
            (TokenizerState::Text | TokenizerState::Code | TokenizerState::Quoted(_), _) => self.state,
            (_, '>') if self.code.is_some() => TokenizerState::Code,
            (_, '>') => TokenizerState::Text,
            (TokenizerState::Tag, '=') => TokenizerState::BeforeValue,
            (TokenizerState::BeforeValue, '"' | '\'') => TokenizerState::Quoted(next),
            (TokenizerState::BeforeValue, _) if !next.is_ascii_whitespace() => TokenizerState::Unquoted,
            (TokenizerState::Unquoted, _) if next.is_ascii_whitespace() => TokenizerState::Tag,
            _ => self.state,
        }
    }

    /// Whether this is inside the quotes of an attribute, which an escaped value cannot leave.
    pub(super) fn is_in_attribute(&self) -> bool {
        matches!(self.state, TokenizerState::Quoted(_)) && self.code.is_none()
    }

    pub(super) fn advance_past_field(&mut self) {
        if self.position == HtmlPosition::HrefStart {
            self.position = HtmlPosition::HrefEnd;
        }
    }
}
