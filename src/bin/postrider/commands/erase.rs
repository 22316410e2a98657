//! `postrider erase`: erases a person, as the SQL function does.

use clap::{ArgGroup, Args};
use postrider::channels::erase::{Erasure, Person};
use postrider::receivers::refusal;

use super::deliveries::bulk::confirm;
use crate::arguments::Global;
use crate::connection::{ANSWER_TIMEOUT, change_for, failed};
use crate::failure::{Exit, Failure};
use crate::json::to_json;
use crate::operator::By;
use crate::tell::tell;

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("person").required(true).multiple(true)))]
pub(crate) struct EraseArguments {
    /// Your id of the person's account. Pass it if she has one, because a later call cannot find it by her address.
    #[arg(long, value_name = "ID", group = "person")]
    account: Option<String>,
    /// Her address, as ada@example.com.
    #[arg(long, value_name = "ADDRESS", group = "person")]
    address: Option<String>,
    /// Also erase in this channel of your own, whose subjects are accounts. Repeat it for several.
    #[arg(long = "channel", value_name = "NAME")]
    channels: Vec<String>,
    /// Print how many deliveries it would erase, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
    /// Print a JSON object with the numbers `erased` and `remaining`.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    by: By,
}

pub(crate) async fn run(global: &Global, arguments: &EraseArguments) -> Result<String, Failure> {
    let EraseArguments { account, address, channels, dry_run, yes, json, by } = arguments;
    let (by, mut person) = (by.or_user()?, Person::default());
    (person.account, person.address, person.channels) = (account.clone(), address.clone(), channels.clone());
    if !dry_run {
        let names: Vec<&str> = account.iter().chain(address).map(String::as_str).collect();
        let what = "with her mail, and remove her account here and at the SCIM destinations? This cannot be undone.";
        confirm(&format!("Erase {} {what}", names.join(" and ")), *yes).await?;
    }
    let erasure = change_for(ANSWER_TIMEOUT, global, "run the command again", async |session| {
        let erasing = session.transact(async |connection| match dry_run {
            true => person.preview(connection).await,
            false => person.erase(connection, &by).await,
        });
        erasing.await.map_err(refused)
    });
    let erasure = erasure.await?;
    let Erasure { erased, remaining, .. } = erasure;
    if remaining > 0 && !dry_run {
        tell("some messages must still be sent, or some rows are in use; repeat the command until nothing remains");
    }
    let deliveries = if erased == 1 { "delivery" } else { "deliveries" };
    match (json, dry_run) {
        (true, _) => to_json(&erasure),
        (_, true) => Ok(format!("would erase {erased} {deliveries}; {remaining} would remain\n")),
        _ => Ok(format!("erased {erased} {deliveries}; {remaining} remaining\n")),
    }
}

fn refused(error: sqlx::Error) -> Failure {
    let is_locked = error.as_database_error().and_then(|error| error.code()).is_some_and(|code| code == "55P03");
    match refusal(&error) {
        _ if is_locked => {
            Failure::new(Exit::Failed, "nothing was erased, because another session uses one of her rows")
                .advise("run the command again")
        }
        Some((why, next)) => Failure::new(Exit::Usage, why).advise(next.unwrap_or("check the flags")),
        None => failed("erasing")(error),
    }
}
