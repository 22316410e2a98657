//! Finds out where in an HTML page a field is shown.

/// The position in the page that the next field is written to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    /// Text between tags.
    Text,
    /// The start of an `href` value. The field must be the whole value.
    Target,
    /// Right after a field in an `href`, where the value must end.
    AfterTarget,
    /// Any other position in a tag, or a style or script.
    Elsewhere,
}

/// Reads a page from its beginning and tracks the position.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Reader {
    pub(super) place: Place,
    in_style: bool,
    in_tag: bool,
    in_quotes: bool,
}

impl Reader {
    pub(super) fn new() -> Self {
        Self { place: Place::Text, in_style: false, in_tag: false, in_quotes: false }
    }

    /// Reads the next piece of the page. False if an `href` value that must end here goes on.
    pub(super) fn read(&mut self, raw: &str) -> bool {
        let ends = self.place != Place::AfterTarget || raw.starts_with('"');
        self.in_style = match (raw.rfind("<style").max(raw.rfind("<script")), raw.rfind("</style")) {
            (None, None) => self.in_style,
            (begin, end) => begin > end,
        };
        self.in_tag = match (raw.rfind('<'), raw.rfind('>')) {
            (None, None) => self.in_tag,
            (begin, end) => begin > end,
        };
        let (tag, were_open) = raw.rsplit_once('<').map_or((raw, self.in_quotes), |(_, tag)| (tag, false));
        self.in_quotes = self.in_tag && were_open == tag.matches('"').count().is_multiple_of(2);
        self.place = match (self.in_style, self.in_tag) {
            (false, false) => Place::Text,
            (false, true) if raw.ends_with(" href=\"") => Place::Target,
            _ => Place::Elsewhere,
        };
        ends
    }

    /// Whether this is inside the double quotes of an attribute, which an escaped value cannot leave.
    pub(super) fn is_in_attribute(&self) -> bool {
        self.in_quotes && !self.in_style
    }

    /// Notes that a field is shown at this position.
    pub(super) fn said(&mut self) {
        if self.place == Place::Target {
            self.place = Place::AfterTarget;
        }
    }
}
