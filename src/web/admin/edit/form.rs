//! The inputs of a receiver's form, and the values that an operator typed into them.
//!
//! The form repeats each stored value in a hidden field. Only the inputs that differ from it are saved, so a change that
//! another operator or a customer made meanwhile stays.

use std::fmt::Display;
use std::str::FromStr;

use serde::Serialize;
use serde_json::{Value, json};

use crate::model::diagnosis::to_sentence;
use crate::web::admin::fields::Fields;

/// The value of a checked box.
const CHECKED: &str = "yes";

#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "snake_case")]
enum Control {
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
    control: Control,
    /// The words to choose from.
    options: Vec<String>,
    /// The stored value, or the default for a new receiver.
    value: String,
    is_required: bool,
    is_folded: bool,
}

impl Input {
    fn new(name: &'static str, label: &'static str, control: Control, value: &str) -> Self {
        // A browser drops line ends from an input, which would look like a change.
        let value = value.replace(char::is_control, " ");
        Self { name, label, hint: "", control, options: Vec::new(), value, is_required: false, is_folded: false }
    }

    pub(super) fn line(name: &'static str, label: &'static str, value: Option<&str>) -> Self {
        Self::new(name, label, Control::Line, value.unwrap_or_default())
    }

    pub(super) fn lines(name: &'static str, label: &'static str) -> Self {
        Self::new(name, label, Control::Lines, "")
    }

    pub(super) fn check(name: &'static str, label: &'static str, is_checked: bool) -> Self {
        Self::new(name, label, Control::Check, if is_checked { CHECKED } else { "" })
    }

    pub(super) fn one_of(name: &'static str, label: &'static str, all: &[impl ToString], value: &str) -> Self {
        Self { options: all.iter().map(ToString::to_string).collect(), ..Self::new(name, label, Control::OneOf, value) }
    }

    pub(super) fn any_of(name: &'static str, label: &'static str, all: &[String], chosen: &[String]) -> Self {
        let chosen: Vec<&str> = all.iter().filter(|word| chosen.contains(word)).map(String::as_str).collect();
        Self { options: all.to_vec(), ..Self::new(name, label, Control::AnyOf, &chosen.join(" ")) }
    }

    pub(super) fn hint(self, hint: &'static str) -> Self {
        Self { hint, ..self }
    }

    pub(super) fn required(self) -> Self {
        Self { is_required: true, ..self }
    }

    /// Puts it under "More settings".
    pub(super) fn folded(self) -> Self {
        Self { is_folded: true, ..self }
    }

    pub(super) fn is_changed(&self, typed: &Typed<'_>) -> bool {
        typed.text(self.name).is_some()
    }

    fn shown(&self, typed: Option<&Typed<'_>>, mistake: Option<&Mistake>) -> Value {
        let (value, stored) = match typed {
            Some(typed) => (typed.value(self.name), typed.stored(self.name)),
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
            "wrong": mistake.filter(|mistake| mistake.input == Some(self.name)).map(|mistake| &mistake.words),
            "first": false,
        })
    }
}

/// The values for the template `edit`: the inputs with their stored values, or as they were typed.
pub(super) fn shown(inputs: &[Input], typed: Option<&Typed<'_>>, mistake: Option<&Mistake>) -> Value {
    let part = |is_folded| -> Vec<Value> {
        inputs.iter().filter(|input| input.is_folded == is_folded).map(|input| input.shown(typed, mistake)).collect()
    };
    let (mut plain, folded) = (part(false), part(true));
    if let Some(first) = plain.first_mut().filter(|_| mistake.is_none()) {
        first["first"] = true.into();
    }
    let is_marked = plain.iter().chain(&folded).any(|input| !input["wrong"].is_null());
    json!({
        "unfolded": folded.iter().any(|input| !input["wrong"].is_null() || input["value"] != input["stored"]),
        "plain": plain,
        "folded": folded,
        "wrong": mistake.map(|mistake| if is_marked { "Correct the marked field." } else { &mistake.words }),
    })
}

/// The reason that a form was not saved, and the input to correct if it is known.
#[derive(Debug)]
pub(super) struct Mistake {
    input: Option<&'static str>,
    words: String,
}

impl Mistake {
    pub(super) fn at(input: &'static str, why: impl Display) -> Self {
        Self { input: Some(input), ..Self::new(why) }
    }

    pub(super) fn new(why: impl Display) -> Self {
        Self { input: None, words: to_sentence(why.to_string().trim_end_matches('.')) }
    }

    pub(super) fn missing(input: &'static str) -> Self {
        Self::at(input, "this must not be empty")
    }
}

/// A form as an operator sent it.
pub(super) struct Typed<'a> {
    pub(super) form: &'a Fields,
    pub(super) is_new: bool,
}

impl Typed<'_> {
    fn value(&self, name: &str) -> String {
        self.form.all(name).collect::<Vec<_>>().join(" ")
    }

    fn stored(&self, name: &str) -> &str {
        self.form.get(&format!("stored_{name}")).unwrap_or_default()
    }

    /// The value of an input, if the operator changed it. It is empty if they cleared it.
    pub(super) fn text(&self, name: &str) -> Option<String> {
        let value = self.value(name);
        (value != if self.is_new { "" } else { self.stored(name) }).then_some(value)
    }

    pub(super) fn check(&self, name: &str) -> Option<bool> {
        self.text(name).map(|value| value == CHECKED)
    }

    /// The words of an input that the operator changed. Spaces or commas separate them.
    pub(super) fn words(&self, name: &str) -> Option<Vec<String>> {
        let words = |text: String| text.split([' ', ',']).filter(|word| !word.is_empty()).map(str::to_owned).collect();
        self.text(name).map(words)
    }

    pub(super) fn parsed<T: FromStr<Err: Display>>(&self, name: &'static str) -> Result<Option<T>, Mistake> {
        self.text(name).map(|text| text.parse()).transpose().map_err(|error| Mistake::at(name, error))
    }

    /// Refuses a required input that is empty. An empty value that was stored so may stay.
    pub(super) fn check_required(&self, inputs: &[Input]) -> Result<(), Mistake> {
        let is_missing = |input: &&Input| {
            input.is_required && self.value(input.name).is_empty() && (self.is_new || self.text(input.name).is_some())
        };
        inputs.iter().find(is_missing).map_or(Ok(()), |input| Err(Mistake::missing(input.name)))
    }
}
