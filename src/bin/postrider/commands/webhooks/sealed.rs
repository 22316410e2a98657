//! The flags for an endpoint's own headers and secret. They name files, because other users can see a command's
//! arguments.

use std::path::{Path, PathBuf};

use clap::Args;
use postrider::channels::webhook::{EndpointSecret, HeaderChanges};
use postrider::internal::text_file::{self, SMALL};
use postrider::keys::text_file::TextProblem;

use crate::commands::STDIN_PATH;
use crate::failure::{Exit, Failure};
use crate::secret_input::{EndKey, read_secret};

#[derive(Debug, Args)]
pub(super) struct HeaderAndSecretFlags {
    /// Send the headers in this file with each message: one `Name: value` in each line. The endpoint keeps its other
    /// headers. This flag, --basic-file, --bearer-file and --secret-file need --webhook-key, and read standard input if
    /// FILE is -.
    #[arg(long, value_name = "FILE")]
    headers_file: Option<PathBuf>,
    /// Use Basic authentication with the `user:password` in this file.
    #[arg(long, value_name = "FILE")]
    basic_file: Option<PathBuf>,
    /// Authenticate with the Bearer token in this file.
    #[arg(long, value_name = "FILE", conflicts_with = "basic_file")]
    bearer_file: Option<PathBuf>,
    /// Sign with the whsec_ secret in this file, which the receiver has from another service.
    #[arg(long, value_name = "FILE")]
    secret_file: Option<PathBuf>,
    /// Stop sending this header. Basic and Bearer credentials are in the header authorization. Repeat it for several.
    #[arg(long, value_name = "NAME")]
    remove_header: Vec<String>,
}

impl HeaderAndSecretFlags {
    pub(super) fn read(&self) -> Result<(HeaderChanges, Option<EndpointSecret>), Failure> {
        let files = [&self.headers_file, &self.basic_file, &self.bearer_file, &self.secret_file];
        if files.into_iter().flatten().filter(|file| file.as_os_str() == STDIN_PATH).count() > 1 {
            return Err(Failure::new(Exit::Usage, "only one flag can read standard input").advise("name a file"));
        }
        let mut changes = HeaderChanges::default();
        if let Some(login) = read_single_line("--basic-file", self.basic_file.as_deref())? {
            let no_colon = || Failure::new(Exit::Usage, "--basic-file has no colon").advise("write user:password");
            let (user, password) = login.split_once(':').ok_or_else(no_colon)?;
            changes.set_basic(user, password)?;
        }
        if let Some(token) = read_single_line("--bearer-file", self.bearer_file.as_deref())? {
            changes.set_bearer(&token)?;
        }
        if let Some(file) = &self.headers_file {
            add_headers(&mut changes, &read_file("--headers-file", file, EndKey::CtrlD)?)?;
        }
        for name in &self.remove_header {
            changes.name_once(name, None)?;
        }
        let secret = read_single_line("--secret-file", self.secret_file.as_deref())?;
        Ok((changes, secret.map(|secret| secret.parse::<EndpointSecret>()).transpose()?))
    }
}

fn add_headers(changes: &mut HeaderChanges, text: &str) -> Result<(), Failure> {
    if text.trim().is_empty() {
        return Err(file_failure("--headers-file")(TextProblem::Empty));
    }
    for (number, line) in text_file::lines(text) {
        let advice = format!("correct line {number} of --headers-file");
        changes.add_line(line).map_err(|error| Failure::from(error).advise(advice))?;
    }
    Ok(())
}

fn read_single_line(flag: &'static str, file: Option<&Path>) -> Result<Option<String>, Failure> {
    let Some(file) = file else { return Ok(None) };
    let text = read_file(flag, file, EndKey::Enter)?;
    Ok(Some(text_file::only_line(&text).map_err(file_failure(flag))?.to_owned()))
}

fn read_file(flag: &'static str, file: &Path, end: EndKey) -> Result<String, Failure> {
    if file.as_os_str() == STDIN_PATH {
        return read_secret(flag, end, SMALL, file_failure(flag));
    }
    text_file::read(file, SMALL).map_err(|error| file_failure(flag)(error.problem))
}

/// The failure does not show the path, which may be a secret that was typed in its place.
fn file_failure(flag: &'static str) -> impl Fn(TextProblem) -> Failure {
    move |problem| {
        Failure::new(Exit::Usage, format!("cannot use {flag}"))
            .because(&problem)
            .advise("name a file, or - for standard input")
    }
}
