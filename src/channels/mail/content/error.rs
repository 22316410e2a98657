//! The faults of a template, and of a message that cannot be rendered.

/// A template that does not fit its content, or a letterhead that cannot be used. The error names templates, fields and
/// constructs, never a value.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TemplateError {
    /// The template cannot be parsed.
    #[error("{template} has a syntax error near line {line}")]
    Syntax {
        /// The template.
        template: String,
        /// The line of the fault, or 0 if it is not known.
        line: usize,
    },
    /// The first line of a text does not begin with `Subject:`, or no empty line and text follow it.
    #[error(
        "{template} must begin with the subject and an empty line: write `Subject: Welcome`, an empty line, and the text, \
         and put no comment or invisible mark before them"
    )]
    Subject {
        /// The template.
        template: String,
    },
    /// A content has no template, or only one for text or HTML.
    #[error("{template} is missing")]
    Missing {
        /// The template.
        template: String,
    },
    /// No content uses the template.
    #[error("{template} does not belong to any e-mail")]
    Unclaimed {
        /// The template.
        template: String,
    },
    /// The template names a field that its content lacks.
    #[error("{template} uses {field}, which this e-mail does not have")]
    UnknownField {
        /// The template.
        template: String,
        /// The field.
        field: String,
    },
    /// The template does not always show a field of its content. HTML must show a link both as a target and as readable
    /// text.
    #[error("{template} does not use {field}")]
    UnusedField {
        /// The template.
        template: String,
        /// The field.
        field: String,
    },
    /// The template shows an optional field without checking first that it is there.
    #[error("{template} uses {field}, which can be missing, without an {{{{#if}}}}")]
    Unguarded {
        /// The template.
        template: String,
        /// The field.
        field: String,
    },
    /// The template shows a field unescaped.
    #[error("{template} uses {field} without escaping it")]
    Unescaped {
        /// The template.
        template: String,
        /// The field.
        field: String,
    },
    /// The template includes another one that does not exist.
    #[error("{template} includes {partial}, which does not exist")]
    UnknownPartial {
        /// The template.
        template: String,
        /// The missing template.
        partial: String,
    },
    /// The template uses a construct that templates of e-mails may not use.
    #[error("{template} uses {construct}, which is not allowed")]
    Unsupported {
        /// The template.
        template: String,
        /// The construct.
        construct: String,
    },
    /// The template cannot render a sample of its content.
    #[error("{template} cannot render its sample")]
    Unrenderable {
        /// The template.
        template: String,
    },
    /// A file or folder of an operator's templates cannot be used.
    #[error("{path}: {problem}")]
    File {
        /// The file or folder.
        path: String,
        /// The problem with it.
        problem: String,
    },
    /// The service has no name, or its home is not an absolute http or https URL.
    #[error("the letterhead needs the service's name and an absolute https URL as its home")]
    Letterhead,
}

/// The reason that a message cannot be rendered. It never shows any part of the message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RenderError {
    /// A link is not an absolute http or https URL, or has a space, `<`, `>` or `"`.
    #[error("{field} is not an absolute https URL")]
    Link {
        /// The content's field.
        field: &'static str,
    },
    /// The template failed while it was rendered.
    #[error("cannot render the template of {content}")]
    Template {
        /// The content's name.
        content: &'static str,
    },
}
