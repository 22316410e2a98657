//! Reads the body of a response part by part. It keeps the few attributes that matter and skips all others, so a
//! group's members cost no memory unless the caller asks for them.

use chrono::{DateTime, Utc};
use json_event_parser::{JsonEvent, LowLevelJsonParser, LowLevelJsonSerializer};
use postrider_actors::{Outcome, Reason};

use super::flat_attributes::FlatAttributes;
use super::subject::Subject;
use crate::model::error_kinds::{ANSWER_TOO_LARGE, COMPRESSED_ANSWER};

/// The maximum size of an id or a version. A host's id has up to 500 characters, of up to four bytes each.
const MAX_ID_BYTES: usize = 2000;
/// The maximum size of one name or value, also of a skipped one. The largest are pictures.
const MAX_VALUE_BYTES: usize = 4 * 1024 * 1024;
const ERROR_SCHEMA: &str = "urn:ietf:params:scim:api:messages:2.0:Error";
const MAX_JSON_DEPTH: usize = 100;
const MAX_EMAILS_PER_RESOURCE: usize = 50;
/// The most bytes that are kept of one page. Each value is kept with its whole path, so this can exceed the body.
const MAX_RETAINED_BYTES: usize = 128 * 1024 * 1024;

/// The parts of a body to keep, besides those that every response is read for.
#[derive(Debug, Clone, Copy)]
pub(super) enum BodySelection<'a> {
    Nothing,
    /// The resource that a search asked for.
    Matching(SearchFilter<'a>),
    /// Every resource with its attributes, but without a group's members.
    Resources,
    /// The members of the group that is the body.
    Members,
    /// Those members, and all other attributes of the body that a client can set.
    Whole,
}

/// The parts of a body that matter.
#[derive(Debug, Default)]
pub(super) struct ParsedBody {
    /// The resource that is the body, or the attributes of the body itself.
    pub(super) resource: Resource,
    /// The resource that a search asked for, and whether others fit too.
    pub(super) found: Option<Resource>,
    pub(super) has_several: bool,
    /// The resources in the body's list, with [`BodySelection::Resources`].
    pub(super) resources: Vec<Resource>,
    /// The ids of the group's members, each followed by a line feed, with [`BodySelection::Members`].
    pub(super) members: String,
    /// A JSON object, with [`BodySelection::Whole`].
    pub(super) attributes: Vec<u8>,
    /// Whether the body has a list of resources, which may be empty.
    pub(super) has_list: bool,
    /// Whether the body says where its page starts, and how many resources it has.
    pub(super) has_start: bool,
    pub(super) has_size: bool,
    /// The cursor of the next page (RFC 9865).
    pub(super) next_cursor: Option<String>,
    /// The number of resources in the body's list.
    pub(super) listed: u64,
    /// The number of resources that have the attribute that is searched for.
    pub(super) comparable: u64,
    /// The number of resources that the destination says it has found.
    pub(super) total: Option<u64>,
    /// The kind of a SCIM error (RFC 7644 3.12).
    pub(super) error: Option<String>,
    /// Whether the body has the schema of a SCIM error.
    pub(super) is_error: bool,
    /// The `active` of the user that is the body, if the destination shows it.
    pub(super) is_active: Option<bool>,
    /// Whether a ServiceProviderConfig declares PATCH.
    pub(super) supports_patch: Option<bool>,
}

impl ParsedBody {
    /// The resource with this id in a list that was read with [`BodySelection::Whole`], as if it were a body.
    pub(super) fn listed_resource(&self, id: &str, selection: BodySelection<'_>) -> Option<Self> {
        let list: serde_json::Value = serde_json::from_slice(&self.attributes).ok()?;
        list["Resources"].as_array()?.iter().find_map(|resource| {
            let mut reader = BodyReader::new(selection);
            reader.read(resource.to_string().as_bytes()).ok()?;
            reader.finish().ok().filter(|body| body.resource.id.as_deref() == Some(id))
        })
    }
}

/// A resource at the destination.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Resource {
    /// `None` if there is none that can be stored and sent back.
    pub(super) id: Option<String>,
    pub(super) external_id: Option<String>,
    pub(super) version: Option<String>,
    pub(super) created: Option<DateTime<Utc>>,
    pub(super) emails: Vec<String>,
    /// The address that is marked as primary.
    pub(super) primary_email: Option<String>,
    /// All attributes, with [`BodySelection::Resources`].
    pub(super) attributes: FlatAttributes,
    pub(super) user_name: Option<String>,
    pub(super) display_name: Option<String>,
}

impl Resource {
    /// The name that users see, if the resource is of the same kind as `subject`.
    pub(super) fn name(&self, subject: Subject) -> Option<&str> {
        match subject {
            Subject::User(_) => self.user_name.as_deref(),
            Subject::Group(_) => self.display_name.as_deref(),
        }
    }

    fn end_email(&mut self, (address, is_primary): (Option<String>, bool)) {
        if is_primary {
            self.primary_email = address;
        }
    }
}

/// The attribute that a search compares, and its value.
#[derive(Debug, Clone, Copy)]
pub(super) struct SearchFilter<'a> {
    pub(super) attribute: &'static str,
    pub(super) value: &'a str,
    /// If several resources fit, the one with this `externalId` is kept, or else the first.
    pub(super) preferred: Option<&'a str>,
}

impl<'a> SearchFilter<'a> {
    pub(super) const fn new(attribute: &'static str, value: &'a str) -> Self {
        Self { attribute, value, preferred: None }
    }

    /// Whether this is the resource. `None` if it lacks the attribute. An externalId is compared exactly, names are not
    /// (RFC 7643 3.1, 4.1.1).
    fn matches(&self, resource: &Resource) -> Option<bool> {
        let name = match self.attribute {
            "userName" => &resource.user_name,
            "displayName" => &resource.display_name,
            "emails.value" if resource.emails.is_empty() => return None,
            "emails.value" => {
                return Some(resource.emails.iter().any(|theirs| theirs.eq_ignore_ascii_case(self.value)));
            }
            _ => return resource.external_id.as_ref().map(|theirs| theirs == self.value),
        };
        name.as_ref().map(|theirs| theirs.to_lowercase() == self.value.to_lowercase())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BodyError {
    /// It is not JSON, or has ended early.
    Invalid,
    TooLarge,
    /// It has a content coding, although the request accepts none.
    Compressed,
    /// The connection or the time ended before the body did.
    Truncated(Reason),
}

impl BodyError {
    /// The outcome if the body is needed. A proxy may be the cause of all faults but the size.
    pub(super) const fn outcome(self) -> Outcome {
        match self {
            Self::Invalid => Outcome::retry(Reason::Protocol),
            Self::TooLarge => Outcome::failed(Reason::declared(&ANSWER_TOO_LARGE)),
            Self::Compressed => Outcome::retry(Reason::declared(&COMPRESSED_ANSWER)),
            Self::Truncated(reason) => Outcome::retry(reason),
        }
    }
}

/// An attribute that matters. Names have no case (RFC 7643 2.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Attribute {
    Resources,
    TotalResults,
    Id,
    ExternalId,
    UserName,
    DisplayName,
    Meta,
    Version,
    Created,
    Emails,
    Value,
    ScimType,
    Patch,
    Supported,
    Active,
    Primary,
    Members,
    Groups,
    StartIndex,
    ItemsPerPage,
    NextCursor,
    Schemas,
    Other,
}

impl Attribute {
    const ALL: [(&str, Self); 22] = [
        ("Resources", Self::Resources),
        ("totalResults", Self::TotalResults),
        ("id", Self::Id),
        ("externalId", Self::ExternalId),
        ("userName", Self::UserName),
        ("displayName", Self::DisplayName),
        ("meta", Self::Meta),
        ("version", Self::Version),
        ("created", Self::Created),
        ("emails", Self::Emails),
        ("value", Self::Value),
        ("scimType", Self::ScimType),
        ("patch", Self::Patch),
        ("supported", Self::Supported),
        ("active", Self::Active),
        ("primary", Self::Primary),
        ("members", Self::Members),
        ("groups", Self::Groups),
        ("startIndex", Self::StartIndex),
        ("itemsPerPage", Self::ItemsPerPage),
        ("nextCursor", Self::NextCursor),
        ("schemas", Self::Schemas),
    ];

    fn from_key(key: &str) -> Self {
        Self::ALL.iter().find(|(name, _)| name.eq_ignore_ascii_case(key)).map_or(Self::Other, |(_, name)| *name)
    }
}

/// Reads one body.
pub(super) struct BodyReader<'a> {
    selection: BodySelection<'a>,
    parser: LowLevelJsonParser,
    serializer: LowLevelJsonSerializer,
    /// The bytes that are not parsed yet: less than a value, and the newest part.
    pending: Vec<u8>,
    /// The length at which `pending` is worth another try, so that a long value is not parsed again with each part.
    reparse_threshold: usize,
    /// The names that lead to the current value, one for each open object. Lists add none, because some destinations
    /// leave the one around a single resource out and others add one.
    path: Vec<Attribute>,
    /// The names of `path` as text, with [`BodySelection::Resources`].
    names: Vec<String>,
    /// Whether the body is a list of resources with nothing around it.
    is_bare_list: bool,
    /// The bytes of attributes that are kept.
    retained_bytes: usize,
    /// The address and the mark of the e-mail that is being read, which come in any order.
    email: (Option<String>, bool),
    item: Resource,
    body: ParsedBody,
}

impl<'a> BodyReader<'a> {
    pub(super) fn new(selection: BodySelection<'a>) -> Self {
        let parser = LowLevelJsonParser::new().with_max_stack_size(MAX_JSON_DEPTH);
        Self {
            selection,
            parser,
            serializer: LowLevelJsonSerializer::new(),
            pending: Vec::new(),
            reparse_threshold: 0,
            path: Vec::new(),
            names: Vec::new(),
            is_bare_list: false,
            retained_bytes: 0,
            email: Default::default(),
            item: Resource::default(),
            body: ParsedBody::default(),
        }
    }

    /// Reads the next part.
    pub(super) fn read(&mut self, part: &[u8]) -> Result<(), BodyError> {
        self.pending.extend_from_slice(part);
        if self.pending.len() < self.reparse_threshold {
            return Ok(());
        }
        self.parse(false)?;
        self.reparse_threshold = self.pending.len() * 2;
        if self.pending.len() > MAX_VALUE_BYTES { Err(BodyError::TooLarge) } else { Ok(()) }
    }

    pub(super) fn finish(mut self) -> Result<ParsedBody, BodyError> {
        self.parse(true)?;
        Ok(self.body)
    }

    fn parse(&mut self, is_ending: bool) -> Result<(), BodyError> {
        let pending = std::mem::take(&mut self.pending);
        let mut rest = pending.as_slice();
        loop {
            let parsed = self.parser.parse_next(rest, is_ending);
            rest = rest.get(parsed.consumed_bytes..).unwrap_or_default();
            match parsed.event {
                None => break,
                Some(Ok(_)) if self.retained_bytes > MAX_RETAINED_BYTES => return Err(BodyError::TooLarge),
                Some(Ok(event)) => {
                    self.handle_event(&event);
                    self.copy_event(event)?;
                }
                Some(Err(_)) => return Err(BodyError::Invalid),
            }
        }
        let parsed = pending.len() - rest.len();
        self.pending = pending;
        self.pending.drain(..parsed);
        Ok(())
    }

    fn copy_event(&mut self, event: JsonEvent<'_>) -> Result<(), BodyError> {
        let is_skipped = matches!(self.path.first(), Some(Attribute::Members | Attribute::Groups | Attribute::Meta));
        if is_skipped || !matches!(self.selection, BodySelection::Whole) {
            return Ok(());
        }
        self.serializer.serialize_event(event, &mut self.body.attributes).map_err(|_| BodyError::Invalid)
    }

    fn handle_event(&mut self, event: &JsonEvent<'_>) {
        match event {
            JsonEvent::StartObject => {
                match *self.path {
                    [] => self.body.resource = Resource::default(),
                    [Attribute::Resources] => self.item = Resource::default(),
                    _ => {}
                }
                self.path.push(Attribute::Other);
                self.names.push(String::new());
            }
            JsonEvent::ObjectKey(key) => {
                if let Some(attribute) = self.path.last_mut() {
                    *attribute = Attribute::from_key(key);
                }
                if matches!(self.selection, BodySelection::Resources)
                    && let Some(name) = self.names.last_mut()
                {
                    *name = key.to_string();
                }
                self.body.has_list |= self.path == [Attribute::Resources];
            }
            JsonEvent::EndObject => {
                self.path.pop();
                self.names.pop();
                match *self.path {
                    [] => self.end_resource(self.body.resource.clone(), self.is_bare_list),
                    [Attribute::Resources] => {
                        self.body.listed += 1;
                        let item = std::mem::take(&mut self.item);
                        let is_listed = true;
                        self.end_resource(item, is_listed);
                    }
                    [Attribute::Emails] => self.body.resource.end_email(std::mem::take(&mut self.email)),
                    [Attribute::Resources, Attribute::Emails] => self.item.end_email(std::mem::take(&mut self.email)),
                    _ => {}
                }
            }
            JsonEvent::String(text) => self.handle_value(text),
            JsonEvent::Number(number) => self.handle_value(&normalize_number(number)),
            JsonEvent::Boolean(value) => self.handle_value(if *value { "true" } else { "false" }),
            JsonEvent::StartArray if self.path.is_empty() => (self.is_bare_list, self.body.has_list) = (true, true),
            JsonEvent::Null | JsonEvent::StartArray | JsonEvent::EndArray => {}
        }
    }

    fn end_resource(&mut self, resource: Resource, is_listed: bool) {
        match self.selection {
            BodySelection::Matching(wanted) => {
                let is_wanted = wanted.matches(&resource);
                self.body.comparable += u64::from(is_wanted.is_some());
                if is_wanted == Some(true) {
                    self.body.has_several |= self.body.found.as_ref().is_some_and(|other| other.id != resource.id);
                    let is_preferred =
                        wanted.preferred.is_some() && resource.external_id.as_deref() == wanted.preferred;
                    self.body.found = self.body.found.take().filter(|_| !is_preferred).or(Some(resource));
                }
            }
            BodySelection::Resources if is_listed => {
                self.retained_bytes += size_of::<Resource>();
                self.body.resources.push(resource);
            }
            BodySelection::Resources | BodySelection::Members | BodySelection::Whole | BodySelection::Nothing => {}
        }
    }

    /// Stores the JSON value `text` if the current path is one that Postrider reads.
    fn handle_value(&mut self, text: &str) {
        let (resource, path) = match self.path.as_slice() {
            [Attribute::Resources, path @ ..] => (&mut self.item, path),
            path => (&mut self.body.resource, path),
        };

        let is_plain_attribute = !matches!(path, [] | [Attribute::Members | Attribute::Groups | Attribute::Meta, ..]);
        if is_plain_attribute && matches!(self.selection, BodySelection::Resources) {
            self.retained_bytes += resource.attributes.add(&self.names[self.names.len() - path.len()..], text);
        }

        match path {
            [Attribute::Id] => resource.id = validate_identifier(text),
            [Attribute::ExternalId] => resource.external_id = validate_identifier(text),
            [Attribute::Meta, Attribute::Version] => resource.version = validate_identifier(text),
            [Attribute::Meta, Attribute::Created] => resource.created = text.parse().ok(),
            [Attribute::Emails] | [Attribute::Emails, Attribute::Value]
                if resource.emails.len() < MAX_EMAILS_PER_RESOURCE =>
            {
                self.email.0 = validate_identifier(text);
                resource.emails.extend(self.email.0.clone());
            }
            [Attribute::Emails, Attribute::Primary] => self.email.1 = text.eq_ignore_ascii_case("true"),
            [Attribute::Members] | [Attribute::Members, Attribute::Value]
                if matches!(self.selection, BodySelection::Members | BodySelection::Whole) =>
            {
                self.body.members.extend(validate_identifier(text).map(|id| id + "\n"));
            }
            [Attribute::StartIndex] => self.body.has_start = true,
            [Attribute::ItemsPerPage] => self.body.has_size = true,
            [Attribute::NextCursor] if !text.is_empty() => self.body.next_cursor = Some(text.to_owned()),
            [Attribute::UserName] => resource.user_name = Some(text.to_owned()),
            [Attribute::DisplayName] => resource.display_name = Some(text.to_owned()),
            [Attribute::TotalResults] => self.body.total = text.trim().parse().ok(),
            [Attribute::ScimType] => self.body.error = validate_identifier(text),
            [Attribute::Schemas] => self.body.is_error |= text.eq_ignore_ascii_case(ERROR_SCHEMA),
            [Attribute::Active] => self.body.is_active = text.to_ascii_lowercase().parse().ok(),
            [Attribute::Patch, Attribute::Supported] => {
                self.body.supports_patch = Some(text.eq_ignore_ascii_case("true"))
            }
            _ => {}
        }
    }
}

/// The text if it can be stored and sent back.
pub(super) fn validate_identifier(text: &str) -> Option<String> {
    let fits = !text.is_empty() && text.len() <= MAX_ID_BYTES && !text.chars().any(char::is_control);
    fits.then(|| text.to_owned())
}

/// The text that a number stands for. Some destinations write ids as numbers, and some of these a whole one as `53.0`.
pub(super) fn normalize_number(number: &str) -> String {
    /// Above this, a float no longer holds every whole number.
    const MAX_EXACT_INTEGER: f64 = 9_007_199_254_740_992.0;
    match number.parse::<f64>() {
        Ok(value) if number.contains(['.', 'e', 'E']) && value.fract() == 0.0 && value.abs() < MAX_EXACT_INTEGER => {
            format!("{value:.0}")
        }
        _ => number.to_owned(),
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn read_in_parts(text: &str, size: usize, wanted: Option<SearchFilter<'_>>) -> Result<ParsedBody, BodyError> {
        let mut reader = BodyReader::new(wanted.map_or(BodySelection::Nothing, BodySelection::Matching));
        text.as_bytes().chunks(size).try_for_each(|part| reader.read(part))?;
        reader.finish()
    }

    #[test]
    fn numbers_count_as_their_decimal_text() {
        for (written, id) in [
            ("53", Some("53")),
            ("53.0", Some("53")),
            ("5.3e1", Some("53")),
            ("123456789012345678901234567890", Some("123456789012345678901234567890")),
            ("\"53\"", Some("53")),
            ("\"\"", None),
            ("null", None),
            ("{\"value\":53}", None),
        ] {
            let text = format!("{{\"ID\":{written},\"meta\":{{\"version\":7}},\"externalId\":8}}");
            let resource = read_in_parts(&text, 3, None).unwrap().resource;
            assert_eq!(resource.id.as_deref(), id, "{written}");
            assert_eq!((resource.version.as_deref(), resource.external_id.as_deref()), (Some("7"), Some("8")));
        }
    }

    #[test]
    fn a_resource_is_found_in_a_list_a_bare_list_and_alone_however_the_body_is_cut() {
        let resource = r#"{"members":[{"id":"1","externalId":"e"}],"id":2,"externalId":"e"}"#;
        let other = r#"{"id":3,"externalId":"E","userName":"e"}"#;
        for text in [
            format!(r#"{{"totalResults":"2","resources":[{other},{resource}]}}"#),
            format!(r#"{{"Resources":{resource}}}"#),
            format!("[{other},{resource}]"),
            resource.to_owned(),
            format!("\u{feff}{resource}"),
        ] {
            for size in 1..text.len() {
                let body = read_in_parts(&text, size, Some(SearchFilter::new("externalId", "e"))).unwrap();
                assert_eq!(body.found.and_then(|found| found.id).as_deref(), Some("2"), "{text} by {size}");
            }
        }
    }

    #[test]
    fn skipped_values_are_not_buffered_and_truncated_or_endless_bodies_fail() {
        let mut reader = BodyReader::new(BodySelection::Nothing);
        reader.read(b"{\"members\":[").unwrap();
        for _ in 0..10_000 {
            reader.read(b"{\"value\":\"1234567890\"},").unwrap();
            assert!(reader.pending.capacity() < 1000);
        }
        assert_eq!(reader.finish().unwrap_err(), BodyError::Invalid);
        let mut reader = BodyReader::new(BodySelection::Nothing);
        let endless = std::iter::repeat_n([b'x'; 100_000], 100);
        reader.read(b"\"").unwrap();
        assert_eq!(endless.map(|part| reader.read(&part)).find(Result::is_err), Some(Err(BodyError::TooLarge)));
        assert_eq!(read_in_parts(&"[".repeat(1000), 100, None).unwrap_err(), BodyError::Invalid);
    }
}
