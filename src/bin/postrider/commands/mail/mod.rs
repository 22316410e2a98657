//! `postrider mail`: renders e-mails with made-up contents, to files or on a local web page.

mod files;
mod page;

use std::path::PathBuf;

use clap::builder::PossibleValuesParser;
use clap::{Args, Subcommand};
use postrider::channels::mail::content::{Content, Letterhead, Rendered, Renderer};

use crate::failure::{Exit, Failure};
use crate::signals::Signals;

#[derive(Debug, Subcommand)]
pub(crate) enum MailCommand {
    /// Write e-mails with made-up contents to files. Without arguments, list the names of all e-mails.
    Preview(PreviewArguments),
}

#[derive(Debug, Args)]
pub(crate) struct PreviewArguments {
    /// The names of the e-mails to write.
    #[arg(value_name = "NAME", value_parser = PossibleValuesParser::new(Content::NAMES), hide_possible_values = true)]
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
}

/// A rendered sample. If an e-mail has several samples, the second is called `name-2`.
struct Preview {
    content: &'static str,
    name: String,
    rendered: Rendered,
}

pub(crate) async fn run(command: &MailCommand, signals: &mut Signals) -> Result<String, Failure> {
    let MailCommand::Preview(arguments) = command;
    if arguments.serve {
        return page::serve(previews(arguments, Content::NAMES)?, signals).await.map(|()| String::new());
    }
    if arguments.all {
        return files::write(&arguments.out, &previews(arguments, Content::NAMES)?);
    }
    if arguments.names.is_empty() {
        return Ok(Content::NAMES.iter().flat_map(|name| [name, "\n"]).collect());
    }
    let names: Vec<&str> = arguments.names.iter().map(String::as_str).collect();
    files::write(&arguments.out, &previews(arguments, &names)?)
}

fn previews(arguments: &PreviewArguments, names: &[&str]) -> Result<Vec<Preview>, Failure> {
    let letterhead = Letterhead { service: arguments.service.clone(), home: "https://id.example.com/".to_owned() };
    let renderer = Renderer::new(&letterhead).map_err(|error| Failure::of(Exit::Usage, &error))?;
    let mut previews: Vec<Preview> = Vec::new();
    for content in Content::samples().iter().filter(|content| names.contains(&content.name())) {
        let rendered = renderer.render(content).map_err(|error| Failure::of(Exit::Failed, &error))?;
        let content = content.name();
        let name = match previews.iter().filter(|preview| preview.content == content).count() {
            0 => content.to_owned(),
            earlier => format!("{content}-{}", earlier + 1),
        };
        previews.push(Preview { content, name, rendered });
    }
    Ok(previews)
}
