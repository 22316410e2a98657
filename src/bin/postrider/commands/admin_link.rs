//! `postrider admin-link`: prints a one-time link to an admin page without accounts.

use std::path::PathBuf;

use clap::Args;
use postrider::internal::admin_link;

use crate::arguments::GlobalArguments;
use crate::connection::{TIMEOUT_HINT, query_failure, with_connection};
use crate::failure::{Exit, Failure};
use crate::operator::OperatorArgument;
use crate::serve_client::ServeClient;
use crate::stderr::print_stderr;

#[derive(Debug, Args)]
pub(crate) struct AdminLinkArguments {
    #[command(flatten)]
    served: ServeClient,
    #[command(flatten)]
    by: OperatorArgument,
    /// The setting of `serve`. A page with accounts accepts no links.
    #[arg(long, env = "POSTRIDER_ADMIN_CREDENTIALS", value_name = "FILE", hide = true)]
    admin_credentials: Option<PathBuf>,
    #[arg(skip)]
    pub(crate) has_accounts_variable: bool,
}

pub(crate) async fn run(global: &GlobalArguments, arguments: &AdminLinkArguments) -> Result<String, Failure> {
    let page = format!("http://{}/admin", arguments.served.address());
    if arguments.admin_credentials.is_some() || arguments.has_accounts_variable {
        let what = "the admin page accepts no links, because POSTRIDER_ADMIN_CREDENTIALS or POSTRIDER_ADMIN_ACCOUNTS \
                    gives it accounts";
        return Err(Failure::new(Exit::Usage, what).advise(format!("open {page}, and sign in with your password")));
    }

    let operator = arguments.by.operator_or_uid()?;
    let secret_path = with_connection(global, TIMEOUT_HINT, async |connection| {
        admin_link::create(connection, &operator).await.map_err(query_failure("storing the link"))
    })
    .await?;

    let minutes = admin_link::LIFETIME.as_secs() / 60;
    print_stderr(format!("open this link in your browser; it works once, within {minutes} minutes"));
    Ok(format!("{page}{secret_path}\n"))
}
