//! `postrider demo`: runs the demo. No other command writes to stdout while it runs.

use std::io::{IsTerminal, stdout};
use std::path::PathBuf;

use postrider::host::subsystem::SetupError;
use postrider::local::postgres::default_data_folder;
use postrider::queue::pooler::SessionError;

use crate::arguments::Global;
use crate::database::Database;
use crate::demo;
use crate::demo::{DemoError, DemoOptions};
use crate::failure::{Exit, Failure};

pub(crate) async fn run(global: &Global) -> Result<String, Failure> {
    let mut global = global.clone();
    if global.database_url.is_none() && global.data.is_none() {
        global.data = Some(folder_of_its_own()?);
    }
    let database = Database::existing_or_new(&global).await?;
    let options = DemoOptions {
        redraws_status: stdout().is_terminal(),
        database_arguments: arguments(&global),
        program: std::env::args().next().unwrap_or_else(|| "postrider".into()),
        ..DemoOptions::default()
    };
    let report = demo::run(database.options.clone(), &options, &mut stdout()).await;
    let report = report.map_err(|error| Failure::of(exit(&error), &error))?;
    database.close().await?;
    if report.differs() {
        return Err(Failure::new(Exit::Failed, "the demo had unexpected results: see the lines marked DIFFERS"));
    }
    Ok(String::new())
}

/// A folder beside that of `serve`, so that neither sees the other's deliveries.
fn folder_of_its_own() -> Result<PathBuf, Failure> {
    let mut folder = default_data_folder().map_err(|error| Failure::of(Exit::Failed, &error))?;
    folder.as_mut_os_string().push("-demo");
    Ok(folder)
}

fn exit(error: &DemoError) -> Exit {
    match error {
        DemoError::Session(SessionError::Pooler(_)) | DemoError::Subsystem(SetupError::Pooler(_)) => Exit::Usage,
        DemoError::Unreachable(_) | DemoError::Session(_) => Exit::Unreachable,
        _ => Exit::Failed,
    }
}

/// The arguments that other commands need to find the demo's database.
fn arguments(global: &Global) -> String {
    match &global.data {
        Some(data) => format!("--data {}", data.display()),
        None => String::new(),
    }
}
