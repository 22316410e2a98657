//! Goes through a template and all templates that it includes, in the order of rendering.

use std::collections::{BTreeSet, HashMap};

use handlebars::Template;
use handlebars::template::{DecoratorTemplate, HelperTemplate, Parameter, TemplateElement};

use super::Partials;
use super::html_scanner::{HtmlPosition, HtmlScanner};
use super::scope::{Binding, BindingShape};
use crate::channels::mail::content::error::TemplateError;
use crate::channels::mail::content::field_schema::{FieldKind, FieldSchema};
use crate::channels::mail::content::templates::{ParsedTemplate, SUBJECT_SUFFIX};
use crate::channels::mail::content::variables::TemplateFormat;

const MAX_INCLUDE_DEPTH: usize = 8;
const PARTIAL_BLOCK: &str = "@partial-block";

/// A walk through one template, with its findings so far.
pub(super) struct TemplateWalker<'a> {
    format: TemplateFormat,
    partials: &'a Partials,
    scanner: HtmlScanner,
    /// The variables that are shown whichever way the conditions go.
    pub(super) used: UsedVariables,
    /// The files of the partials that were included.
    pub(super) included: BTreeSet<String>,
    /// The files that have words of their own, which a translation must replace.
    pub(super) translatable: BTreeSet<String>,
    /// The files that show the content of the block that includes them.
    layouts: BTreeSet<String>,
    /// The variables that a surrounding condition has checked to be there.
    guards: Vec<String>,
    /// The e-mail, if an operator's templates take part in it. Errors then name the line, and a field may stand in any
    /// attribute.
    custom_mail: Option<&'a str>,
    /// Collects how the templates use the fields of an example.
    schema: Option<&'a mut FieldSchema>,
    /// The paths in that example that the surrounding conditions test.
    conditions: Vec<Vec<String>>,
}

/// The variables that a template shows.
#[derive(Debug, Clone, Default)]
pub(super) struct UsedVariables {
    /// Variables in readable text.
    pub(super) in_text: BTreeSet<String>,
    /// Variables as the target of a link.
    pub(super) in_href: BTreeSet<String>,
}

impl UsedVariables {
    /// The variables that are shown in both branches of a condition: `present` if `variable` is there, `absent` if it
    /// is not. `variable` itself needs to be shown only in `present`.
    fn merge_branches(present: &Self, absent: &Self, variable: Option<&String>) -> Self {
        let either = |present: &BTreeSet<String>, absent: &BTreeSet<String>| {
            let tested = variable.filter(|variable| present.contains(*variable)).into_iter();
            present.intersection(absent).chain(tested).cloned().collect()
        };
        Self { in_text: either(&present.in_text, &absent.in_text), in_href: either(&present.in_href, &absent.in_href) }
    }
}

#[derive(Clone, Copy)]
struct WalkPosition<'a> {
    file: &'a str,
    scope: &'a Binding,
    /// The content of the including block, for `@partial-block`.
    block: Option<(&'a Template, &'a ParsedTemplate)>,
    /// The template that the position is in.
    within: &'a ParsedTemplate,
    in_list: bool,
    depth: usize,
}

impl WalkPosition<'_> {
    fn unsupported_error(&self, construct: impl Into<String>) -> TemplateError {
        TemplateError::Unsupported { template: self.file.to_owned(), construct: construct.into() }
    }

    fn resolve(&self, path: &str) -> Result<&Binding, TemplateError> {
        self.scope.find(path).ok_or_else(|| {
            if path.starts_with('@') || path.contains(['/', '[']) {
                return self.unsupported_error(path);
            }
            TemplateError::UnknownField { template: self.file.to_owned(), field: path.to_owned() }
        })
    }
}

impl<'a> TemplateWalker<'a> {
    pub(super) fn new(format: TemplateFormat, partials: &'a Partials) -> Self {
        Self {
            format,
            partials,
            scanner: HtmlScanner::new(),
            used: UsedVariables::default(),
            included: BTreeSet::default(),
            translatable: BTreeSet::default(),
            layouts: BTreeSet::default(),
            guards: Vec::new(),
            custom_mail: None,
            schema: None,
            conditions: Vec::new(),
        }
    }

    pub(super) fn for_custom_mail(self, mail: &'a str, schema: Option<&'a mut FieldSchema>) -> Self {
        Self { custom_mail: Some(mail), schema, ..self }
    }

    fn note_field_use(&mut self, field: &Binding, kind: Option<FieldKind>) {
        if let Some(schema) = self.schema.as_mut().filter(|_| !field.path.is_empty()) {
            schema.note_use(&field.path, kind, &self.conditions);
        }
    }

    pub(super) fn walk_template(&mut self, parsed: &ParsedTemplate, scope: &Binding) -> Result<(), TemplateError> {
        let at = WalkPosition { file: &parsed.file, scope, block: None, within: parsed, in_list: false, depth: 0 };
        self.walk_elements(&parsed.template, at)
    }

    fn walk_elements(&mut self, template: &Template, at: WalkPosition<'_>) -> Result<(), TemplateError> {
        template.elements.iter().enumerate().try_for_each(|(index, element)| {
            let line = self.custom_mail.zip(template.mapping.get(index)).map(|(mail, position)| {
                let ParsedTemplate { file, line_offset, .. } = at.within;
                format!("{}:{} (for {mail})", file.trim_end_matches(SUBJECT_SUFFIX), position.0 + line_offset)
            });
            self.walk_element(element, WalkPosition { file: line.as_deref().unwrap_or(at.file), ..at })
        })
    }

    fn walk_element(&mut self, element: &TemplateElement, at: WalkPosition<'_>) -> Result<(), TemplateError> {
        match element {
            TemplateElement::RawString(raw) => {
                if self.scanner.is_href_continued_by(raw) && self.custom_mail.is_none() {
                    return Err(at.unsupported_error("a link target that is not exactly one field"));
                }
                let text = if self.format == TemplateFormat::Html { self.scanner.read(raw) } else { raw.clone() };
                if text.split_whitespace().any(is_word) {
                    self.translatable.insert(at.within.file.clone());
                }
                Ok(())
            }
            TemplateElement::Comment(_) => Ok(()),
            TemplateElement::Expression(expression) => self.walk_expression(expression, at),
            TemplateElement::HtmlExpression(expression) => {
                let field = expression.name.as_name().unwrap_or("an expression").to_owned();
                Err(TemplateError::Unescaped { template: at.file.to_owned(), field })
            }
            TemplateElement::HelperBlock(helper) => self.walk_helper(helper, at),
            TemplateElement::PartialExpression(partial) | TemplateElement::PartialBlock(partial) => {
                self.walk_partial(partial, at)
            }
            _ => Err(at.unsupported_error("a decorator")),
        }
    }

    fn walk_expression(&mut self, expression: &HelperTemplate, at: WalkPosition<'_>) -> Result<(), TemplateError> {
        let path = parameter_name(&expression.name, at)?;
        // The engine would take a field with the name of a helper for that helper.
        if !expression.params.is_empty() || !expression.hash.is_empty() || matches!(path, "if" | "unless" | "each") {
            return Err(at.unsupported_error(path));
        }

        let field = at.resolve(path)?;
        let BindingShape::Scalar { is_link } = field.shape else {
            return Err(at.unsupported_error(format!("the whole of {path}")));
        };
        if field.optional && !self.guards.contains(&field.variable) {
            return Err(TemplateError::Unguarded { template: at.file.to_owned(), field: path.to_owned() });
        }

        match (self.format, self.scanner.position) {
            (TemplateFormat::Text, _) | (TemplateFormat::Html, HtmlPosition::Text) => {
                self.used.in_text.insert(field.variable.clone())
            }
            (TemplateFormat::Html, HtmlPosition::HrefStart) if is_link => {
                self.used.in_href.insert(field.variable.clone())
            }
            (TemplateFormat::Html, _) if self.custom_mail.is_some() && self.scanner.is_in_attribute() => {
                self.used.in_href.insert(field.variable.clone())
            }
            (TemplateFormat::Html, _) => return Err(at.unsupported_error(format!("{path} in a tag"))),
        };

        self.scanner.advance_past_field();
        self.note_field_use(field, Some(FieldKind::Value));
        Ok(())
    }

    fn walk_helper(&mut self, helper: &HelperTemplate, at: WalkPosition<'_>) -> Result<(), TemplateError> {
        let name = parameter_name(&helper.name, at)?;
        let [parameter] = helper.params.as_slice() else { return Err(at.unsupported_error(name)) };
        if !helper.hash.is_empty() || helper.block_param.is_some() {
            return Err(at.unsupported_error(name));
        }

        let path = parameter_name(parameter, at)?;
        let is_loop_variable = at.in_list && matches!(path, "@first" | "@last");
        let template = helper.template.as_ref();
        let inverse = helper.inverse.as_ref();

        match name {
            "if" | "unless" if is_loop_variable => self.walk_branches([(template, at), (inverse, at)], None),
            "if" | "unless" => {
                let field = at.resolve(path)?;
                let (present, absent) = if name == "if" { (template, inverse) } else { (inverse, template) };

                self.note_field_use(field, None);
                self.conditions.push(field.path.clone());
                let walked = self.walk_branches([(present, at), (absent, at)], Some(&field.variable));
                self.conditions.pop();
                walked
            }
            "each" => {
                let field = at.resolve(path)?;
                let BindingShape::List(item) = &field.shape else {
                    return Err(at.unsupported_error(format!("each of {path}")));
                };

                // An `else` makes the list a condition.
                let outer_condition_count = self.conditions.len();
                self.conditions.extend(inverse.map(|_| field.path.clone()));
                self.note_field_use(field, Some(FieldKind::List));
                let inside = WalkPosition { scope: item, in_list: true, ..at };
                let walked = self.walk_branches([(template, inside), (inverse, at)], Some(&item.variable));
                self.conditions.truncate(outer_condition_count);
                walked
            }
            _ => Err(at.unsupported_error(name)),
        }
    }

    /// Walks both branches of a condition: the one for a variable that is there, and the one for a variable that is
    /// missing.
    fn walk_branches(
        &mut self,
        [(present, inside), (absent, at)]: [(Option<&Template>, WalkPosition<'_>); 2],
        variable: Option<&String>,
    ) -> Result<(), TemplateError> {
        let before = (self.used.clone(), self.scanner.clone());
        self.guards.extend(variable.cloned());
        let walked = present.map_or(Ok(()), |present| self.walk_elements(present, inside));
        self.guards.truncate(self.guards.len() - usize::from(variable.is_some()));
        walked?;
        let used = std::mem::replace(&mut self.used, before.0);
        let scanner = std::mem::replace(&mut self.scanner, before.1);
        absent.map_or(Ok(()), |absent| self.walk_elements(absent, at))?;
        self.used = UsedVariables::merge_branches(&used, &self.used, variable);
        if self.scanner != scanner {
            return Err(at.unsupported_error("a tag that begins or ends in only one branch"));
        }
        Ok(())
    }

    fn walk_partial(&mut self, partial: &DecoratorTemplate, at: WalkPosition<'_>) -> Result<(), TemplateError> {
        let name = parameter_name(&partial.name, at)?;
        if !partial.params.is_empty() || at.depth == MAX_INCLUDE_DEPTH {
            return Err(at.unsupported_error(format!("{name} with these arguments")));
        }
        if name == PARTIAL_BLOCK {
            let Some((block, within)) = at.block else { return Err(at.unsupported_error(PARTIAL_BLOCK)) };
            self.layouts.insert(at.within.file.clone());
            return self.walk_elements(block, WalkPosition { block: None, within, depth: at.depth + 1, ..at });
        }

        let Some(part) = self.partials.get(name) else {
            return Err(TemplateError::UnknownPartial { template: at.file.to_owned(), partial: name.to_owned() });
        };
        let arguments = resolve_arguments(&partial.hash, at)?;
        let scope = at
            .scope
            .with_arguments(arguments)
            .ok_or_else(|| at.unsupported_error(format!("these arguments of {name}")))?;
        self.included.insert(part.file.clone());

        let file = if partial.template.is_some() { at.file } else { &part.file };
        let block = partial.template.as_ref().map(|block| (block, at.within));
        let inside = WalkPosition { file, scope: &scope, block, within: part, depth: at.depth + 1, ..at };
        self.walk_elements(&part.template, inside)?;

        let has_content = partial.template.as_ref().is_some_and(|block| !block.elements.is_empty());
        if has_content && !self.layouts.contains(&part.file) {
            let problem = "this layout leaves out the e-mail's content; write {{> @partial-block}} where it belongs";
            return Err(TemplateError::File { path: part.file.clone(), problem: problem.to_owned() });
        }
        Ok(())
    }
}

/// Whether a run of characters is a word, and not a URL, an entity or a sign.
fn is_word(run: &str) -> bool {
    let word = run.trim_end_matches(|c: char| !c.is_alphabetic());
    word.len() > 1 && !word.contains(|c: char| c.is_ascii() && !c.is_ascii_alphabetic())
}

/// The arguments of a partial: fields, or literal texts of the template.
fn resolve_arguments(
    hash: &HashMap<String, Parameter>,
    at: WalkPosition<'_>,
) -> Result<Vec<(String, Binding)>, TemplateError> {
    let argument = |(name, value): (&String, &Parameter)| match value {
        Parameter::Literal(_) => Ok((name.clone(), Binding::scalar("a text of the template"))),
        value => Ok((name.clone(), at.resolve(parameter_name(value, at)?)?.clone())),
    };
    hash.iter().map(argument).collect()
}

fn parameter_name<'p>(parameter: &'p Parameter, at: WalkPosition<'_>) -> Result<&'p str, TemplateError> {
    parameter.as_name().ok_or_else(|| at.unsupported_error("a nested expression"))
}
