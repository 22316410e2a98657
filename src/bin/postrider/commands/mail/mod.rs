//! `postrider mail`: renders e-mails with made-up contents, to files or on a local web page.

mod files;
mod page;

use std::ffi::OsStr;
use std::path::PathBuf;

use clap::builder::{PossibleValue, StringValueParser, TypedValueParser};
use clap::{Arg, Args, Command, Subcommand};
use postrider::channels::mail::content::{Content, Letterhead, Rendered};
use postrider::internal::build_renderer;

use crate::failure::{Exit, Failure};
use crate::or_fail::OrFail;
use crate::signals::ShutdownSignals;

#[derive(Debug, Subcommand)]
pub(crate) enum MailCommand {
    /// Write e-mails with made-up contents to files. Without arguments, list the names of all e-mails.
    Preview(PreviewArguments),
}

#[derive(Debug, Args)]
pub(crate) struct PreviewArguments {
    /// The names of the e-mails to write.
    #[arg(value_name = "NAME", value_parser = TemplateNameParser, hide_possible_values = true)]
    names: Vec<String>,

    /// Write all e-mails.
    #[arg(long, conflicts_with = "names")]
    all: bool,

    /// The folder for the files. Earlier previews in it are overwritten.
    #[arg(long, value_name = "DIR", default_value = ".")]
    out: PathBuf,

    /// Show all e-mails on a local web page instead, until Ctrl-C.
    #[arg(long, conflicts_with_all = ["names", "all", "out"])]
    serve: bool,

    /// The name of your service in the e-mails.
    #[arg(long, value_name = "NAME", default_value = "Example ID")]
    service: String,

    /// Check and use the templates in this folder, as `serve` does.
    #[arg(long, env = "POSTRIDER_MAIL_TEMPLATES", value_name = "DIR")]
    mail_templates: Option<PathBuf>,

    /// The language of the e-mails, such as de-CH. Default: that of the folder's own templates.
    #[arg(long, value_name = "TAG")]
    language: Option<String>,
}

/// Takes any name, because a folder may add it. Shells complete the built-in ones.
#[derive(Clone)]
struct TemplateNameParser;

impl TypedValueParser for TemplateNameParser {
    type Value = String;

    fn parse_ref(&self, command: &Command, argument: Option<&Arg>, value: &OsStr) -> Result<String, clap::Error> {
        StringValueParser::new().parse_ref(command, argument, value)
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        Some(Box::new(Content::NAMES.iter().copied().map(PossibleValue::new)))
    }
}

/// A rendered sample. If an e-mail has several samples, the second is called `name-2`.
struct Preview {
    template: String,
    name: String,
    rendered: Rendered,
}

pub(crate) async fn run(command: &MailCommand, signals: &mut ShutdownSignals) -> Result<String, Failure> {
    let MailCommand::Preview(arguments) = command;
    let mut previews = render_previews(arguments)?;
    if arguments.serve {
        return page::serve(previews, signals).await.map(|()| String::new());
    }
    if arguments.names.is_empty() && !arguments.all {
        let first = previews.iter().filter(|preview| preview.name == preview.template);
        return Ok(first.flat_map(|preview| [preview.name.as_str(), "\n"]).collect());
    }
    if let Some(unknown) = arguments.names.iter().find(|name| previews.iter().all(|preview| preview.template != **name))
    {
        return Err(Failure::new(Exit::Usage, format!("there is no e-mail {unknown}"))
            .advise("run `postrider mail preview` without names to list them; for your own, pass --mail-templates"));
    }
    previews.retain(|preview| arguments.all || arguments.names.contains(&preview.template));
    files::write(&arguments.out, &previews)
}

fn render_previews(arguments: &PreviewArguments) -> Result<Vec<Preview>, Failure> {
    let letterhead = Letterhead { service: arguments.service.clone(), home: "https://id.example.com/".to_owned() };
    let renderer = build_renderer(&letterhead, arguments.mail_templates.as_deref())?;
    let all = renderer.previews(arguments.language.as_deref().unwrap_or_default());
    let mut previews: Vec<Preview> = Vec::new();
    for (template, rendered) in all.or_exit(Exit::Failed)? {
        let name = match previews.iter().filter(|preview| preview.template == template).count() {
            0 => template.clone(),
            earlier => format!("{template}-{}", earlier + 1),
        };
        previews.push(Preview { template, name, rendered });
    }
    Ok(previews)
}
