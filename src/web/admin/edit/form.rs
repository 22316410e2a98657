//! The inputs of a receiver's form, and the values that an operator typed into them.
//!
//! The form repeats each stored value in a hidden field. Only the inputs that differ from it are saved, so a change
//! that another operator or a customer made meanwhile stays.

use std::fmt::Display;
use std::str::FromStr;

use serde::Serialize;
use serde_json::{Value, json};

use crate::model::diagnosis::to_sentence;
use crate::receivers::AccessChange;
use crate::web::admin::fields::FormFields;

const CHECKED_VALUE: &str = "yes";

#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "snake_case")]
enum InputKind {
    Line,
    Lines,
    Check,
    OneOf,
    /// The field's value is the chosen words in their order, with spaces between them.
    AnyOf,
}

#[derive(Debug, Clone)]
pub(super) struct Input {
    /// The name of the setting, as `ReceiverError::Missing` has it.
    name: &'static str,
    label: &'static str,
    hint: &'static str,
    control: InputKind,
    /// The words to choose from.
    options: Vec<String>,
    /// The stored value, or the default for a new receiver.
    value: String,
    is_required: bool,
    is_advanced: bool,
}

impl Input {
    fn new(name: &'static str, label: &'static str, control: InputKind, value: &str) -> Self {
        // A browser drops line ends from an input, which would look like a change.
        let value = value.replace(char::is_control, " ");
        Self { name, label, hint: "", control, options: Vec::new(), value, is_required: false, is_advanced: false }
    }

    pub(super) fn text(name: &'static str, label: &'static str, value: Option<&str>) -> Self {
        Self::new(name, label, InputKind::Line, value.unwrap_or_default())
    }

    pub(super) fn textarea(name: &'static str, label: &'static str) -> Self {
        Self::new(name, label, InputKind::Lines, "")
    }

    /// A text area with one value on each line.
    pub(super) fn lines(name: &'static str, label: &'static str, values: &[String]) -> Self {
        Self { value: values.join("\n"), ..Self::textarea(name, label) }
    }

    pub(super) fn checkbox(name: &'static str, label: &'static str, is_checked: bool) -> Self {
        Self::new(name, label, InputKind::Check, if is_checked { CHECKED_VALUE } else { "" })
    }

    pub(super) fn select(name: &'static str, label: &'static str, all: &[impl ToString], value: &str) -> Self {
        Self {
            options: all.iter().map(ToString::to_string).collect(),
            ..Self::new(name, label, InputKind::OneOf, value)
        }
    }

    pub(super) fn multi_select(name: &'static str, label: &'static str, all: &[String], chosen: &[String]) -> Self {
        let chosen: Vec<&str> = all.iter().filter(|word| chosen.contains(word)).map(String::as_str).collect();
        Self { options: all.to_vec(), ..Self::new(name, label, InputKind::AnyOf, &chosen.join(" ")) }
    }

    pub(super) fn hint(self, hint: &'static str) -> Self {
        Self { hint, ..self }
    }

    pub(super) fn required(self) -> Self {
        Self { is_required: true, ..self }
    }

    /// Puts it under "More settings".
    pub(super) fn advanced(self) -> Self {
        Self { is_advanced: true, ..self }
    }

    pub(super) fn is_changed(&self, submitted: &SubmittedForm<'_>) -> bool {
        submitted.changed_text(self.name).is_some()
    }

    fn to_view(&self, submitted: Option<&SubmittedForm<'_>>, error: Option<&ValidationError>) -> Value {
        let (value, stored) = match submitted {
            Some(submitted) => (submitted.value(self.name), submitted.stored_value(self.name)),
            None => (self.value.clone(), self.value.as_str()),
        };
        let option = |word: &String| json!({ "word": word, "chosen": value.split(' ').any(|chosen| chosen == word) });
        json!({
            "name": self.name,
            "label": self.label,
            "hint": self.hint,
            "control": self.control,
            "options": self.options.iter().map(option).collect::<Value>(),
            "value": value,
            "stored": stored,
            "required": self.is_required,
            "wrong": error.filter(|error| error.input == Some(self.name)).map(|error| &error.message),
            "first": false,
        })
    }
}

/// The values for the template `edit`: the inputs with their stored values, or as they were typed.
pub(super) fn form_view(
    inputs: &[Input],
    submitted: Option<&SubmittedForm<'_>>,
    error: Option<&ValidationError>,
) -> Value {
    let part = |is_advanced| -> Vec<Value> {
        inputs
            .iter()
            .filter(|input| input.is_advanced == is_advanced)
            .map(|input| input.to_view(submitted, error))
            .collect()
    };
    let mut plain = part(false);
    let folded = part(true);
    if let Some(first) = plain.first_mut().filter(|_| error.is_none()) {
        first["first"] = true.into();
    }
    let is_marked = plain.iter().chain(&folded).any(|input| !input["wrong"].is_null());
    json!({
        "unfolded": folded.iter().any(|input| !input["wrong"].is_null() || input["value"] != input["stored"]),
        "plain": plain,
        "folded": folded,
        "unconfirmed": error.and_then(|error| error.unconfirmed).map(|change| format!("{} {}", change.added, change.disabled)),
        "wrong": error.map(|error| if is_marked { "Correct the marked field." } else { &error.message }),
    })
}

/// The reason that a form was not saved, and the input to correct if it is known.
#[derive(Debug)]
pub(super) struct ValidationError {
    input: Option<&'static str>,
    message: String,
    /// The form offers a button that confirms this.
    unconfirmed: Option<AccessChange>,
}

impl ValidationError {
    pub(super) fn for_input(input: &'static str, why: impl Display) -> Self {
        Self { input: Some(input), ..Self::new(why) }
    }

    pub(super) fn new(why: impl Display) -> Self {
        Self { input: None, message: to_sentence(why.to_string().trim_end_matches('.')), unconfirmed: None }
    }

    pub(super) fn unconfirmed(change: AccessChange, why: impl Display) -> Self {
        Self { unconfirmed: Some(change), ..Self::new(why) }
    }

    pub(super) fn missing(input: &'static str) -> Self {
        Self::for_input(input, "this must not be empty")
    }
}

/// A form as an operator sent it.
pub(super) struct SubmittedForm<'a> {
    pub(super) form: &'a FormFields,
    pub(super) is_new: bool,
}

impl SubmittedForm<'_> {
    fn value(&self, name: &str) -> String {
        self.form.get_all(name).collect::<Vec<_>>().join(" ")
    }

    fn stored_value(&self, name: &str) -> &str {
        self.form.get(&format!("stored_{name}")).unwrap_or_default()
    }

    /// The value of an input, if the operator changed it. It is empty if they cleared it.
    pub(super) fn changed_text(&self, name: &str) -> Option<String> {
        let value = self.value(name);
        (value != if self.is_new { "" } else { self.stored_value(name) }).then_some(value)
    }

    pub(super) fn changed_checkbox(&self, name: &str) -> Option<bool> {
        self.changed_text(name).map(|value| value == CHECKED_VALUE)
    }

    /// The change whose button the operator has pressed, or else one of nobody.
    pub(super) fn confirmed_change(&self) -> AccessChange {
        let (added, disabled) = self.form.get("confirmed").and_then(|text| text.split_once(' ')).unwrap_or_default();
        AccessChange::new(added.parse().unwrap_or_default(), disabled.parse().unwrap_or_default())
    }

    /// The words of an input that the operator changed. Spaces or commas separate them.
    pub(super) fn changed_list(&self, name: &str) -> Option<Vec<String>> {
        let words = |text: String| text.split([' ', ',']).filter(|word| !word.is_empty()).map(str::to_owned).collect();
        self.changed_text(name).map(words)
    }

    pub(super) fn parse_changed<T: FromStr<Err: Display>>(
        &self,
        name: &'static str,
    ) -> Result<Option<T>, ValidationError> {
        self.changed_text(name)
            .map(|text| text.parse())
            .transpose()
            .map_err(|error| ValidationError::for_input(name, error))
    }

    /// Refuses a required input that is empty. An empty value that was stored so may stay.
    pub(super) fn check_required(&self, inputs: &[Input]) -> Result<(), ValidationError> {
        let is_missing = |input: &&Input| {
            input.is_required
                && self.value(input.name).is_empty()
                && (self.is_new || self.changed_text(input.name).is_some())
        };
        inputs.iter().find(is_missing).map_or(Ok(()), |input| Err(ValidationError::missing(input.name)))
    }
}
