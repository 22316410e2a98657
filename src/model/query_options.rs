//! Reads options of the form `name=value&name=value`. Any part may be a secret, so no error repeats one.

use percent_encoding::percent_decode_str;

/// The options that have not been taken yet. They keep their spelling, because one may be a path.
pub(crate) struct QueryOptions(Vec<String>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum OptionError {
    #[error("the option {0} is missing or misspelt")]
    Missing(&'static str),
    #[error("the option {0} is repeated")]
    Repeated(&'static str),
    #[error("the option {name} must be {expected}")]
    Invalid { name: &'static str, expected: &'static str },
    #[error("an option is unknown, or a value has an & that is not written as %26")]
    Unknown,
    #[error(
        "the option {0} has a ? or a ; in its value. Join options with &, and URLs with a comma, or else write %3F \
         and %3B"
    )]
    Separator(&'static str),
}

impl QueryOptions {
    pub(crate) fn new(query: Option<&str>) -> Self {
        Self(query.into_iter().flat_map(|query| query.split('&')).map(str::to_owned).collect())
    }

    /// Removes an option, and returns its percent-decoded value. A `+` stays, because secrets often have one.
    pub(crate) fn take(&mut self, name: &'static str) -> Result<Option<String>, OptionError> {
        self.take_with(name, "printable and not empty, with % written as %25", |value| Some(value.to_owned()))
    }

    /// Like [`take`](Self::take). `expected` describes the values that `parse` accepts.
    pub(crate) fn take_with<T>(
        &mut self,
        name: &'static str,
        expected: &'static str,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> Result<Option<T>, OptionError> {
        let prefix = format!("{name}=");
        let named = Vec::from_iter(self.0.extract_if(.., |pair| pair.starts_with(&prefix)));
        let encoded = match named.as_slice() {
            [] => return Ok(None),
            [pair] => &pair[prefix.len()..],
            _ => return Err(OptionError::Repeated(name)),
        };
        let value = percent_decode_str(encoded).decode_utf8().ok();
        let printable = value.filter(|value| !value.is_empty() && !value.contains(char::is_control));
        printable.and_then(|value| parse(&value)).map(Some).ok_or(OptionError::Invalid { name, expected })
    }

    /// After a wrong separator, a value would swallow the next option, or the next URL with its password.
    pub(crate) fn refuse_separators_in(&self, name: &'static str) -> Result<(), OptionError> {
        let mut values = self.0.iter().filter_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
        if values.any(|value| value.contains(['?', ';'])) { Err(OptionError::Separator(name)) } else { Ok(()) }
    }

    /// `None` if all options were taken.
    pub(crate) fn into_rest(self) -> Option<String> {
        (!self.0.is_empty()).then(|| self.0.join("&"))
    }
}
